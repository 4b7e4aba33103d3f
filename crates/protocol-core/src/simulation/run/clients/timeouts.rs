//! How long an attempt waits for its response.

use super::ProtocolClients;
use seedfast_sim::Nanos;
use seedfast_typed::TypedService;

/// During the faults, an attempt waits for one of these fractions of the workload's timeout. Short waits keep clients
/// busy during an outage, and long ones let late responses be judged.
const TIMEOUT_DIVISORS: [u64; 4] = [40, 10, 10, 2];
/// Those of clients that pace their requests. Leaders then change every few requests, and seldom respond afterwards.
const PACED_DIVISORS: [u64; 4] = [200, 100, 100, 20];
/// The chance that a patient client waits for a further timeout. With certainty, one lost request would idle it until the heal.
const FURTHER_WAIT_PERCENT: u64 = 50;

impl<S: TypedService> ProtocolClients<S> {
    /// During the faults, a control run has to repeat the run that has stalled.
    pub(super) fn current_patience(&self) -> Nanos {
        if self.log.is_healed { self.patience } else { 0 }
    }

    pub(super) fn draw_attempt_timeout(&mut self, id: usize) -> Nanos {
        let client = &mut self.clients[id];
        let divisors = if client.pace.is_some() { &PACED_DIVISORS } else { &TIMEOUT_DIVISORS };
        let waits_in_full = self.log.is_healed || self.log.is_patient || self.is_patient;
        let divisor = if waits_in_full { 1 } else { client.draw.one_of(divisors) };
        self.timeout / divisor
    }

    /// Whether a client whose attempt has timed out keeps waiting, because the node may give up later than the workload.
    pub(super) fn waits_longer(&mut self, id: usize) -> bool {
        self.is_patient && !self.log.is_healed && self.clients[id].draw.percent(FURTHER_WAIT_PERCENT)
    }
}
