//! The limit on all connections of one client, so that it leaves most of the usual 1,024 files to its application.
//!
//! It has two shares. That of attempts also holds the idle connections, which make room for new ones, so each call that a
//! `TokioClient` runs can always connect. Overdue attempts and surveys cannot be closed at will, and use the other share.
//! Long polls are overdue for most of their time, so each [use](AuxiliaryUse) leaves room for the more urgent ones.

use std::sync::Arc;

/// Maximum number of connections of a client.
const MAX_CONNECTIONS: usize = 384;
/// The share of overdue attempts and surveys.
const MAX_AUXILIARY: usize = 96;
/// The share of attempts.
pub const MAX_ATTEMPTS: usize = MAX_CONNECTIONS - MAX_AUXILIARY;

#[derive(Default)]
pub(crate) struct ConnectionBudget {
    attempts: Arc<()>,
    auxiliary: Arc<()>,
}

/// What a connection of the second share is for.
pub(super) enum AuxiliaryUse {
    Survey,
    /// The first attempt of a call, which has just timed out.
    FirstOverdue,
    /// Any later overdue attempt. Its request is probably a long poll.
    LaterOverdue,
}

/// The right to one connection, which is returned when this is dropped.
pub(super) struct ConnectionSlot(Arc<()>);

impl ConnectionBudget {
    pub(super) fn for_attempt(&self) -> Option<ConnectionSlot> {
        take_slot(&self.attempts, MAX_ATTEMPTS)
    }

    pub(super) fn for_auxiliary(&self, purpose: AuxiliaryUse) -> Option<ConnectionSlot> {
        let limit = match purpose {
            AuxiliaryUse::Survey => MAX_AUXILIARY,
            AuxiliaryUse::FirstOverdue => MAX_AUXILIARY * 5 / 6,
            AuxiliaryUse::LaterOverdue => MAX_AUXILIARY / 2,
        };
        take_slot(&self.auxiliary, limit)
    }
}

/// The references to a share count its slots, except for the one of the budget itself.
fn take_slot(share: &Arc<()>, limit: usize) -> Option<ConnectionSlot> {
    let slot = ConnectionSlot(share.clone());
    (Arc::strong_count(&slot.0) - 1 <= limit).then_some(slot)
}
