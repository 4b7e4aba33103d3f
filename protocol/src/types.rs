//! The shapes of a protocol's types, and the test that detects an incompatible change before it is deployed.

use crate::Protocol;
use crate::definition::{NodeConfig, NodeOrigin, ProtocolDefinition};
use seedfast_boundary::{
    ClusterId, Geometry, HostNote, Incarnation, Input, NodeId, Now, Outbox, PeerSet, Start, with_notes,
};
use seedfast_runtime::transport::Limits;
use seedfast_typed::{TypeShapes, TypedService};
use std::io::Write;
use std::path::Path;
use std::{fs, io};

/// The next step after a difference between two shapes.
pub(crate) const ADVICE: &str =
    "undo the change and append a variant instead, or confirm a rename with `#[serde(alias = \"OLD\")]`";
const HEADING: &str =
    "# The shapes of a protocol's types, format 1. `Protocol::check_types` maintains this file.";

pub(crate) fn peer_shapes<S: TypedService>() -> TypeShapes {
    TypeShapes::default().with::<S::Message>("messages")
}

pub(crate) fn client_shapes<S: TypedService>() -> TypeShapes {
    TypeShapes::default().with::<S::Request>("requests").with::<S::Response>("responses")
}

/// Returns the shapes in the note of a log.
pub(crate) fn log_shapes(text: fn() -> String) -> TypeShapes {
    text().parse().expect("the text of a shape parses")
}

impl<S: TypedService> Protocol<S> {
    /// Compares the types of messages, requests, responses, records and checkpoints with those in `file`. Call it in a
    /// test, and commit the file. The first call creates it, and a compatible change updates it. A log is found if its node
    /// opens it in `start`.
    ///
    /// Some parts of a type cannot be compared: those beyond 48 levels or 4,000 parts, and the elements of a tuple after one
    /// whose `Deserialize` rejects the sample values. With `panic = "abort"`, neither can the elements of a tuple after a
    /// type of your own, nor the values of a map whose keys have such a type. A node names the first skipped part in a
    /// warning.
    ///
    /// A real node keeps the shapes of its log in the file `types` of its data directory. If your own `Deserialize` reads
    /// several versions, delete that file when you deploy it.
    ///
    /// # Panics
    /// If this build would misread or refuse a value of the types in the file; the message names the difference. Also if
    /// the file is missing while the variable `CI` is set, because then nothing would ever be compared.
    #[track_caller]
    pub fn check_types(&self, file: impl AsRef<Path>) {
        if let Err(why) = check_file(&all_shapes(&self.definition), file.as_ref()) {
            panic!("{}: {why}", file.as_ref().display());
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]
fn check_file(current: &TypeShapes, file: &Path) -> Result<(), String> {
    let saved = match fs::read_to_string(file) {
        Ok(text) => text.parse().and_then(|saved| match saved == TypeShapes::default() {
            true => Err("it has no shapes".to_owned()),
            false => Ok(saved),
        }),
        Err(why) if why.kind() != io::ErrorKind::NotFound => Err(format!("it cannot be read ({why})")),
        Err(_) if std::env::var_os("CI").is_some() => {
            return Err("the file is missing: run this test outside of CI, and commit the file".to_owned());
        }
        Err(_) => Ok(TypeShapes::default()),
    };
    let saved = saved.map_err(|why| format!("{why}: restore the file from version control"))?;
    if let Ok(Some(difference)) | Err(difference) = current.compare(&saved) {
        return Err(format!(
            "this file has other types than the program ({difference}): {ADVICE}; if they were never deployed, delete the file"
        ));
    }
    if let Some(place) = current.untraceable() {
        // Unlike `eprintln`, this is shown by a test that passes.
        let _ = writeln!(
            io::stderr(),
            "note: the type at `{place}` cannot be traced, so a change of it would go undetected"
        );
    }
    let updated = current.succeeding(&saved);
    if updated == saved {
        return Ok(());
    }
    fs::create_dir_all(file.parent().unwrap_or(file))
        .and_then(|()| fs::write(file, format!("{HEADING}\n{updated}")))
        .map_err(|why| format!("it cannot be written: {why}"))
}

pub(crate) fn all_shapes(definition: &ProtocolDefinition) -> TypeShapes {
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
