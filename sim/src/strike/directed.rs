//! The steps of a directed test that no other fault expresses. Their ends are later steps, so they have no durations.

use crate::failure::FailureName;
use crate::scene::Violation;
use serde::{Deserialize, Serialize};

/// One step of a directed test. Its `text` is only for readers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "does", rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum DirectedStep {
    /// The links between two sides are cut, or only those from the first side to the second.
    Cut { sides: [Vec<u8>; 2], is_one_way: bool },
    /// All of these cuts end.
    Reconnect,
    /// The next power loss of the node loses all writes that are not durable.
    LoseUnsynced,
    /// A client sends a request to the node. Its bytes are hexadecimal.
    Request { client: u8, sequence: u64, bytes: String, text: String },
    /// The message with this number in the trace is held when it arrives at the node.
    Hold { from: u8, message: u64, text: String },
    /// That message arrives now, or is dropped.
    Release { from: u8, message: u64, is_dropped: bool, text: String },
    /// The test's own code has failed.
    Fail { what: String },
    /// A copy of a held message arrives now.
    Duplicate { from: u8, message: u64, text: String },
    /// A Byzantine node sends a message of the test. Its bytes are hexadecimal.
    Forge { to: Vec<u8>, bytes: String, text: String },
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl DirectedStep {
    /// The command with which the world gives a node the turn in which it sends a forged message.
    pub const FORGE_COMMAND: &[u8] = b"send the forged message";

    /// Creates the step that sends a forged message.
    pub fn forge(to: Vec<u8>, bytes: &[u8], text: String) -> Self {
        Self::Forge { to, bytes: to_hex(bytes), text }
    }

    /// Creates the step that sends a request.
    pub fn request(client: u8, sequence: u64, bytes: &[u8], text: String) -> Self {
        Self::Request { client, sequence, bytes: to_hex(bytes), text }
    }

    /// Returns the violation with which [`Fail`](Self::Fail) ends the run.
    pub(crate) fn violation(what: &str) -> Violation {
        Violation { invariant: FailureName::DirectedTest.to_string(), what: what.to_owned() }
    }

    pub(crate) fn check(&self, clients: u8) -> Result<(), String> {
        match self {
            Self::Request { client, .. } if *client >= clients => Err(format!("there is no client {client}")),
            Self::Request { bytes, .. } | Self::Forge { bytes, .. } if from_hex(bytes).is_none() => {
                Err("`bytes` needs two hexadecimal digits for each byte".to_owned())
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn each_endpoint(&mut self, visit: &mut dyn FnMut(&mut u8)) {
        match self {
            Self::Cut { sides, .. } => sides.iter_mut().flatten().for_each(visit),
            Self::Hold { from, .. } | Self::Release { from, .. } | Self::Duplicate { from, .. } => {
                visit(from)
            }
            Self::Forge { to, .. } => to.iter_mut().for_each(visit),
            Self::Reconnect | Self::LoseUnsynced | Self::Request { .. } | Self::Fail { .. } => {}
        }
    }

    pub(super) fn sentence(&self, host: &str, list: &dyn Fn(&[u8]) -> String) -> String {
        match self {
            Self::Cut { sides: [near, far], is_one_way: false } => {
                format!("the test cuts {} off from {}", list(near), list(far))
            }
            Self::Cut { sides: [near, far], .. } => {
                format!("the test drops all messages from {} to {}", list(near), list(far))
            }
            Self::Reconnect => "the test heals its cuts".to_owned(),
            Self::LoseUnsynced => format!("no unsynced write of {host} survives its next power loss"),
            Self::Request { text, .. } => format!("the test sends {text} to {host}"),
            Self::Hold { from, text, .. } => {
                format!("the test holds {text} from {} to {host}", list(&[*from]))
            }
            Self::Release { from, is_dropped, text, .. } => {
                let verb = if *is_dropped { "drops" } else { "releases" };
                format!("the test {verb} {text} from {} to {host}", list(&[*from]))
            }
            Self::Duplicate { from, text, .. } => {
                format!("the test duplicates {text} from {} to {host}", list(&[*from]))
            }
            Self::Fail { .. } => "the test fails".to_owned(),
            Self::Forge { to, text, .. } => format!("the test makes {host} send {} {text}", list(to)),
        }
    }
}
