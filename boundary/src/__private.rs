//! What only the crates of Seedfast need of this one. It may change in any release.

use crate::{Incarnation, OperationId, Outbox};
use alloc::string::String;
use alloc::vec::Vec;

/// The operation under which a turn describes the messages that it receives from its own node. Incarnations begin at 1.
pub const OWN_MESSAGES: OperationId = OperationId { incarnation: Incarnation(0), number: 0 };

/// The description of the write with which an idle log marks its end. Timelines leave it out.
pub const IDLE_MARK: &str = "idle mark";

/// Runs `turn`, and returns what it has passed to [`Outbox::describe_write`].
pub fn described_writes(out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) -> Vec<(OperationId, String)> {
    out.descriptions = Some(Vec::new());
    turn(out);
    out.descriptions.take().unwrap_or_default()
}
