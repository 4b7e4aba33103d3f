//! The shapes of a protocol's types.

use crate::definition::{NodeConfig, NodeOrigin, ProtocolDefinition};
use seedfast_boundary::{
    ClusterId, Geometry, HostNote, Incarnation, Input, NodeId, Now, Outbox, PeerSet, Start, with_notes,
};
use seedfast_runtime::transport::Limits;
use seedfast_typed::{TypeShapes, TypedService};

/// The next step after a difference between two shapes.
pub const ADVICE: &str =
    "undo the change and append a variant instead, or confirm a rename with `#[serde(alias = \"OLD\")]`";

pub(crate) fn peer_shapes<S: TypedService>() -> TypeShapes {
    TypeShapes::default().with::<S::Message>("messages")
}

/// Returns the shapes of the requests and responses of `S`.
pub fn client_shapes<S: TypedService>() -> TypeShapes {
    TypeShapes::default().with::<S::Request>("requests").with::<S::Response>("responses")
}

/// Returns the shapes in the note of a log.
pub fn log_shapes(text: fn() -> String) -> TypeShapes {
    text().parse().expect("the text of a shape parses")
}

/// Returns the shapes of all that a protocol sends and stores.
pub fn all_shapes(definition: &ProtocolDefinition) -> TypeShapes {
    let mut shapes = (definition.peer_shapes)();
    shapes.extend((definition.client_shapes)(), "");
    let mut first = 0;
    for (index, group) in definition.groups.iter().enumerate() {
        let suffix = if index == 0 { String::new() } else { format!(" of node type {}", index + 1) };
        shapes.extend(stored_shapes(definition, NodeId(first)), &suffix);
        first += group.count;
    }
    shapes
}

/// Starts a node without any device behind it, to find the types of the log that it opens.
fn stored_shapes(definition: &ProtocolDefinition, node: NodeId) -> TypeShapes {
    let nodes = PeerSet::first(definition.size());
    let config = NodeConfig {
        origin: NodeOrigin::Founder,
        refounding: None,
        node,
        nodes,
        present_members: nodes,
        settings: definition.default_settings(),
        has_transport: false,
    };
    let start = Start {
        incarnation: Incarnation(1),
        entropy: [0; 32],
        cluster: ClusterId(1),
        node,
        devices: vec![Geometry::disk(64 << 20)],
        queue_depth: 128,
        frame_limit: Limits::DEFAULT.frame,
    };
    let mut process = definition.process(&config);
    let notes = with_notes(&mut Outbox::new(false), |out| {
        process.turn(Now::default(), Input::Start(start), out);
        process.turn(Now::default(), Input::EndOfBurst, out);
    });
    let opened = notes.into_iter().find_map(|note| match note {
        HostNote::LogOpened(text) => Some(log_shapes(text)),
        _ => None,
    });
    opened.unwrap_or_default()
}
