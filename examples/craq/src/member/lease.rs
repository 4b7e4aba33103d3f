//! A member's lease, and the heartbeats that can extend it.

use crate::LEASE;
use crate::chain::LocalState;
use seedfast_core::Instant;
use std::collections::VecDeque;

/// Number of recent heartbeats whose replies are accepted.
const MAX_HEARTBEATS: usize = 16;

struct SentHeartbeat {
    id: u64,
    local: LocalState,
    at: Instant,
}

#[derive(Default)]
pub(super) struct MemberLease {
    heartbeats: VecDeque<SentHeartbeat>,
    expiry: Instant,
    pub(super) last_reply: Instant,
}

impl MemberLease {
    pub(super) fn is_valid(&self, now: Instant) -> bool {
        now < self.expiry
    }

    pub(super) fn record_heartbeat(&mut self, id: u64, local: LocalState, now: Instant) {
        self.heartbeats.push_front(SentHeartbeat { id, local, at: now });
        self.heartbeats.truncate(MAX_HEARTBEATS);
    }

    /// Processes a reply, and returns whether it belongs to a recent heartbeat of this incarnation.
    pub(super) fn confirm(&mut self, id: u64, now: Instant) -> bool {
        let Some(sent) = self.heartbeats.iter().find(|sent| sent.id == id) else { return false };
        if sent.local != LocalState::Offline {
            // The managers' timeout began after the heartbeat was sent, but perhaps long before this reply arrived.
            self.expiry = self.expiry.max(sent.at + LEASE);
        }
        self.last_reply = now;
        true
    }
}
