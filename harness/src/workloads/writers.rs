//! Decides which clients have to get a write accepted after the faults.
//!
//! A client may be connected to a read-only replica, or to a primary that has been demoted, and a correct store refuses its
//! writes. So a client has to write only if it used to write side by side with one whose final write has been accepted.

use crate::sampler::MILLI;
use seedfast_sim::Nanos;
use std::collections::BTreeSet;

/// The time within which two writes count as side by side. An election takes longer.
const SIDE_BY_SIDE: Nanos = 100 * MILLI;

/// How the latest write of a client has ended.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum LatestWrite {
    #[default]
    None,
    Refused,
    Accepted {
        invoked: Nanos,
    },
}

#[derive(Clone, Default)]
struct WriterRecord {
    latest: LatestWrite,
    /// The clients that have written side by side with it.
    peers: BTreeSet<usize>,
    has_final_write: bool,
}

pub(super) struct WriterRoles(Vec<WriterRecord>);

impl WriterRoles {
    pub(super) fn new(clients: usize) -> Self {
        WriterRoles(vec![WriterRecord::default(); clients])
    }

    pub(super) fn refused(&mut self, client: usize) {
        self.0[client].latest = LatestWrite::Refused;
    }

    pub(super) fn accepted(&mut self, client: usize, invoked: Nanos, now: Nanos) {
        // The first success after a refusal may be that of a new primary, right after a handover.
        if std::mem::replace(&mut self.0[client].latest, LatestWrite::Accepted { invoked })
            == LatestWrite::Refused
        {
            return;
        }
        for other in (0..self.0.len()).filter(|other| *other != client) {
            if let LatestWrite::Accepted { invoked: other_invoked } = self.0[other].latest
                && now <= invoked.min(other_invoked) + SIDE_BY_SIDE
            {
                self.0[client].peers.insert(other);
                self.0[other].peers.insert(client);
            }
        }
    }

    pub(super) fn accepted_finally(&mut self, client: usize) {
        self.0[client].has_final_write = true;
    }

    pub(super) fn has_final_write(&self) -> bool {
        self.0.iter().any(|record| record.has_final_write)
    }

    /// Whether the store accepts writes again, and may rightly refuse those of this client.
    pub(super) fn may_be_read_only(&self, client: usize) -> bool {
        self.has_final_write() && !self.0[client].peers.iter().any(|peer| self.0[*peer].has_final_write)
    }
}
