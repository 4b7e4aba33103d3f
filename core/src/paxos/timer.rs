//! The timers of a replica: every reason to run a turn without an input from outside.

use crate::id::TimerId;

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// A follower or a candidate received nothing from a leader for its election timeout.
    Election,
    /// A leader sends its next heartbeat, and checks that it still receives replies from a quorum.
    Heartbeat,
    /// A candidate's prepare or a leader's accept got no reply.
    Retransmit,
    /// A gap in the decided prefix did not close by itself.
    Repair,
    /// A write that found the device full is repeated.
    Storage,
    /// A snapshot task continues, or a peer that sends its snapshot does not respond.
    Snapshot,
    /// The journal has been idle for a while, and its durable mark is written.
    Rest,
    /// The open batch has waited long enough for more commands.
    Gather,
    /// Requests have waited long enough for the leader that a transfer should have brought.
    Transfer,
}

impl Timer {
    /// All timers.
    pub const ALL: [Timer; 9] = [
        Timer::Election,
        Timer::Heartbeat,
        Timer::Retransmit,
        Timer::Repair,
        Timer::Storage,
        Timer::Snapshot,
        Timer::Rest,
        Timer::Gather,
        Timer::Transfer,
    ];

    /// The id of this timer in inputs and outputs.
    pub const fn id(self) -> TimerId {
        TimerId(self as u16)
    }

    /// Returns the timer with this id.
    #[inline]
    pub fn of(id: TimerId) -> Option<Self> {
        Self::ALL.into_iter().find(|timer| timer.id() == id)
    }
}
