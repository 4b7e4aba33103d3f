//! What the operator of a protocol does. The world only switches machines, and the scene sends the requests.

use crate::scene::ClientId;
use crate::schedule::Nanos;
use seedfast_boundary::PeerSet;
use serde::{Deserialize, Serialize};

/// One step of an operator. The node of its strike is the first to receive the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorStep {
    /// What the operator does.
    pub does: OperatorVerb,
    /// The name of an action.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The nodes to which it applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<u8>,
    /// Whether a change of members is requested only once, and need not complete.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub once: bool,
    /// The time until a joining node starts, if it is switched off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Nanos>,
}

/// The kinds of [`OperatorStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorVerb {
    /// Adds a member.
    Add,
    /// Removes a member.
    Remove,
    /// Requests a whole set of members.
    SetMembers,
    /// Sends any other request.
    Action,
    /// Stops a node that is no member, and keeps it down.
    SwitchOff,
    /// Starts a node that is switched off.
    SwitchOn,
}

/// What the world has to do for a scene that has accepted a step or a lost disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct OperatorWork {
    /// The nodes that start after the duration of the strike.
    pub starts: PeerSet,
    /// The client that has a new request, and the timer that gives it a turn.
    pub wakes: Option<(ClientId, u16)>,
}

impl OperatorStep {
    /// Creates a step without options.
    pub fn new(does: OperatorVerb, nodes: PeerSet) -> Self {
        let nodes = nodes.iter().map(|node| node.0).collect();
        OperatorStep { does, name: String::new(), nodes, once: false, delay: None }
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        match (self.does, self.nodes.len()) {
            (_, 1) | (OperatorVerb::Action, 0) | (OperatorVerb::SetMembers, 2..) => Ok(()),
            (_, count) => Err(format!("`nodes` has {count} entries: name one node")),
        }
    }

    /// Describes it, given the receiver and its nodes in words.
    pub(super) fn sentence(&self, host: &str, nodes: &str) -> String {
        let (name, once) = (&self.name, if self.once { " once" } else { "" });
        match self.does {
            OperatorVerb::Add => format!("the operator asks {host}{once} to add {nodes}"),
            OperatorVerb::Remove => format!("the operator asks {host}{once} to remove {nodes}"),
            OperatorVerb::SetMembers => {
                format!("the operator asks {host}{once} to change the members to {nodes}")
            }
            OperatorVerb::Action if nodes.is_empty() => format!("the operator sends `{name}` to {host}"),
            OperatorVerb::Action => format!("the operator sends `{name}` for {nodes} to {host}"),
            OperatorVerb::SwitchOff => format!("the operator switches {nodes} off"),
            OperatorVerb::SwitchOn => format!("the operator switches {nodes} on"),
        }
    }
}
