//! What only the crates of Seedfast need of this one. It may change in any release.

use crate::{OperationId, Outbox};
use alloc::string::String;
use alloc::vec::Vec;

/// Runs `turn`, and returns what it has passed to [`Outbox::describe_write`].
pub fn described_writes(out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) -> Vec<(OperationId, String)> {
    out.descriptions = Some(Vec::new());
    turn(out);
    out.descriptions.take().unwrap_or_default()
}
