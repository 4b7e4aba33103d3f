//! What `replay --events` writes: the events, steps and lines of the nodes, and their starts and stops.
//!
//! A step also has its `Debug` form as `text`, and has a `value` only if a specification takes it. A value that JSON cannot
//! express, such as a map with tuples as keys, has an `error` in place of its `value`.

use super::nodes::TYPED_EVENT;
use super::steps::SpecificationSet;
use seedfast_boundary::{Buffer, Incarnation, Instant, NodeId, ObservationKind};
use seedfast_sim::{BTreeMap, Seen};
use seedfast_typed::STEP;
use serde_json::json;
use std::collections::VecDeque;

/// The encoding of an event, and its JSON or the reason why it has none.
type PendingEvent = (Buffer, Result<String, String>);

#[derive(Default)]
pub(super) struct EventExport {
    pub(super) lines: String,
    /// The events that have not taken effect yet. A crash within their turn discards them.
    pending: BTreeMap<NodeId, VecDeque<PendingEvent>>,
}

impl EventExport {
    pub(super) fn describe(&mut self, node: NodeId, event: PendingEvent) {
        self.pending.entry(node).or_default().push_back(event);
    }

    pub(super) fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, is_up: bool) {
        self.pending.remove(&node);
        self.add(at, node, incarnation, if is_up { r#""start""# } else { r#""stop""# });
    }

    pub(super) fn observe(&mut self, seen: Seen<'_>, specifications: &SpecificationSet) {
        let rest = match seen.kind {
            ObservationKind::LOG => {
                format!(r#""line","value":{}"#, json!(String::from_utf8_lossy(seen.bytes)))
            }
            TYPED_EVENT => {
                let pending = self.pending.entry(seen.node).or_default();
                let described = pending.pop_front_if(|(bytes, _)| **bytes == *seen.bytes);
                let json =
                    described.map_or_else(|| Err("it is not from `cx.observe`".to_owned()), |(_, json)| json);
                format!(r#""event",{}"#, value_field(json))
            }
            STEP if let Some(text) = specifications.describe(seen.bytes) => {
                format!(
                    r#""step",{},"text":{}"#,
                    value_field(specifications.to_json(seen.bytes)),
                    json!(text)
                )
            }
            _ => return,
        };
        self.add(seen.at, seen.node, seen.incarnation, &rest);
    }

    /// Adds a line. `rest` begins with the value of its field `type`.
    fn add(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, rest: &str) {
        let (time, node, incarnation) = (at.as_nanos(), node.0, incarnation.0);
        self.lines +=
            &format!(r#"{{"time":{time},"node":{node},"incarnation":{incarnation},"type":{rest}}}"#);
        self.lines.push('\n');
    }
}

fn value_field(json: Result<String, String>) -> String {
    match json {
        Ok(value) => format!(r#""value":{value}"#),
        Err(why) => format!(r#""error":{}"#, json!(why)),
    }
}
