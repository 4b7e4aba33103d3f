//! The limit on all connections of one client, so that it leaves most of the usual 1,024 files to its application.
//!
//! It has two shares. That of attempts also holds the idle connections, which make room for new ones, so each of the
//! 256 calls of a `TokioClient` can always connect. Overdue attempts and surveys cannot be closed at will, and wait for
//! the other share.

use std::sync::Arc;

/// Maximum number of connections of a client.
const MAX_CONNECTIONS: usize = 384;
/// The share of overdue attempts and surveys.
const MAX_AUXILIARY: usize = 96;

#[derive(Default)]
pub(crate) struct ConnectionBudget {
    attempts: Arc<()>,
    auxiliary: Arc<()>,
}

/// The right to one connection, which is returned when this is dropped.
pub(super) struct ConnectionSlot(Arc<()>);

impl ConnectionBudget {
    pub(super) fn for_attempt(&self) -> Option<ConnectionSlot> {
        take_slot(&self.attempts, MAX_CONNECTIONS - MAX_AUXILIARY)
    }

    pub(super) fn for_auxiliary(&self) -> Option<ConnectionSlot> {
        take_slot(&self.auxiliary, MAX_AUXILIARY)
    }
}

/// The references to a share count its slots, except for the one of the budget itself.
fn take_slot(share: &Arc<()>, limit: usize) -> Option<ConnectionSlot> {
    let slot = ConnectionSlot(share.clone());
    (Arc::strong_count(&slot.0) - 1 <= limit).then_some(slot)
}
