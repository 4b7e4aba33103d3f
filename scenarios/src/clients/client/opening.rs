//! Opens sessions: the client's own, and surplus ones that evict those of others.

use super::call::Call;
use super::{ClientRole, ClientTurn, MILLI, WorkloadClient};

/// Maximum number of requests for sessions in flight while a client opens surplus sessions.
const OPENINGS_AT_ONCE: usize = 8;

impl WorkloadClient {
    pub(super) fn open(&mut self, turn: &mut ClientTurn<'_>) {
        self.opened += 1;
        self.calls.push(Call::open(self.number, self.opened));
        self.attempt(self.calls.len() - 1, turn);
    }

    /// Opens the next surplus sessions, until faults end. They follow each other without a pause, so they can take every
    /// slot of a slow group from the commands by which its service is judged.
    pub(super) fn open_surplus(&mut self, turn: &mut ClientTurn<'_>) {
        if let ClientRole::Worker { until, .. } = self.part
            && turn.now.as_nanos() + self.workload.after_heal_millis * MILLI >= until
        {
            self.spare = 0;
        }
        while self.spare > 0 && self.calls.len() < OPENINGS_AT_ONCE {
            self.spare -= 1;
            self.open(turn);
        }
    }
}
