//! Refuses the data and the peers whose types a node could misread.
//!
//! The file `types` of a data directory has the shapes of what its log stores (`protocol/tests/fixtures/types-1`). Peers
//! begin each connection with the shape of their messages.

use super::fixed::FixedValues;
use crate::definition::ProtocolDefinition;
use seedfast_boundary::NodeId;
use seedfast_node::exit_error::ExitError;
use seedfast_node::identity::{IdentityFormat, UnusableIdentity, with_checksum};
use seedfast_node::security::SecureRuntime;
use seedfast_protocol_core::types::ADVICE;
use seedfast_runtime::check_announcements;
use seedfast_runtime::transport::Mesh;
use seedfast_typed::TypeShapes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::{fs, io};
use tracing::warn;

pub(super) const FILE: &str = "types";
const FORMAT: IdentityFormat = IdentityFormat { title: "seedfast types", owner: "this program", newest: 1 };
const ANNOUNCEMENT: &str = "# seedfast types, format 1\n";

/// The line of an announcement that declares ordered links.
const ORDERED: &str = "# ordered links, format 1\n";

/// Why the latest connection of a peer was refused, as a sentence without its subject.
pub(super) type PeerDifferences = Rc<RefCell<BTreeMap<NodeId, String>>>;

/// Logs, at most once in a process, that a change of some type would go undetected.
pub(super) fn warn_if_untraceable(shapes: &TypeShapes) {
    static NOTICE: std::sync::Once = std::sync::Once::new();
    if let Some(place) = shapes.untraceable() {
        NOTICE.call_once(|| {
            warn!("the type at `{place}` cannot be traced, so a change of it would go undetected")
        });
    }
}

/// Makes the transport exchange the shapes of messages, and refuse incompatible peers.
pub(super) fn check_peers(
    mesh: &mut Mesh<SecureRuntime>,
    definition: &ProtocolDefinition,
    fixed: FixedValues,
) -> PeerDifferences {
    let (shapes, is_ordered) = ((definition.peer_shapes)(), definition.messaging.is_ordered);
    warn_if_untraceable(&shapes);
    mesh.announce(&format!("{ANNOUNCEMENT}{}{fixed}{shapes}", if is_ordered { ORDERED } else { "" }));
    let differences = PeerDifferences::default();
    let refused = differences.clone();
    let check = move |peer: NodeId, text: &str| {
        refused.borrow_mut().remove(&peer);
        if text.contains(ORDERED) != is_ordered {
            let verb = if is_ordered { "lacks" } else { "has" };
            let why = format!("{verb} `ordered_links`, unlike this node: run builds that agree on all nodes");
            refused.borrow_mut().insert(peer, why);
            return false;
        }
        if let Err(why) = fixed.check_peer(text) {
            refused.borrow_mut().insert(peer, why);
            return false;
        }
        let compared = text.parse().and_then(|theirs| shapes.compare(&theirs));
        compared
            .map_err(|difference| {
                refused.borrow_mut().insert(peer, format!("has other types ({difference}): {ADVICE}"))
            })
            .is_ok()
    };
    check_announcements(mesh, Box::new(check));
    differences
}

/// Checks the types of a log before it reads any value. Returns the stored shapes, if there are any.
pub(super) fn check_stored(data: &Path, current: &TypeShapes) -> Result<Option<TypeShapes>, ExitError> {
    let path = data.join(FILE);
    let stored = match fs::read(&path) {
        Ok(bytes) => decode(&bytes).map_err(|why| ExitError::usage(format!("{} {why}", path.display())))?,
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(why) => return Err(ExitError::unreadable(&path, &why)),
    };
    match current.compare(&stored) {
        Ok(_) => Ok(Some(stored)),
        Err(difference) => Err(ExitError::usage(format!(
            "{} was written with other types ({difference}): {ADVICE}",
            data.display()
        ))),
    }
}

/// Replaces the file durably and atomically.
pub(super) fn store(data: &Path, shapes: &TypeShapes) -> io::Result<()> {
    super::data::replace_file(data, FILE, &encode(shapes))
}

fn encode(shapes: &TypeShapes) -> String {
    with_checksum(format!("{}\nformat: {}\n\n{shapes}", FORMAT.title, FORMAT.newest))
}

fn decode(bytes: &[u8]) -> Result<TypeShapes, String> {
    let shapes = match FORMAT.verify(bytes) {
        Err(newer @ UnusableIdentity::Newer(..)) => return Err(newer.to_string()),
        Err(_) => None,
        Ok(body) => body.split_once("\n\n").and_then(|(_, shapes)| shapes.parse().ok()),
    };
    shapes.ok_or_else(|| "is damaged: delete it, and start the program that wrote the data".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned_and_a_damaged_or_newer_file_is_refused() {
        let text = include_str!("../../tests/fixtures/types-1");
        let shapes = TypeShapes::default().with::<u64>("records").with::<()>("checkpoints");
        assert_eq!(encode(&shapes), text);
        assert_eq!(decode(text.as_bytes()), Ok(shapes));
        assert!(decode(text.replace("u64", "i64").as_bytes()).unwrap_err().contains("damaged"));
        assert!(decode(text.replace("format: 1", "format: 2").as_bytes()).unwrap_err().contains("newer"));
    }
}
