//! Judges what the clients have written to their ledger: after each turn, and as a history at the end of the run.

use super::PaxosScene;
use crate::client::{Ledger, rejection};
use crate::history::{Key, OperationIndex};
use crate::linearizable;
use seedfast_core::Instant;
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_sim::{ClientId, FailureRecord, Violation};

/// One seed in `SAMPLE` has one of its lists judged by the general linearizability search too.
const SAMPLE: u64 = 16;

impl PaxosScene {
    /// Passes the ledger entries of a client's turn to the oracles.
    pub(super) fn settle(&mut self, client: usize, now: Instant) {
        let probe = client + 1 == self.clients.len();
        self.replay.now = now;
        self.replay.client = client as u8;
        for sent in self.ledger.sent.drain(..) {
            if sent.verb != Verb::Query {
                self.judge.sent(sent.command);
            }
            if probe && sent.verb == Verb::Command {
                self.judge.fresh(sent.command);
            }
            if let Err(violation) = self.replay.sent(sent, self.calm.and_then(|calm| calm.wall_time(now))) {
                self.pending.get_or_insert(violation);
            }
        }
        for answered in self.ledger.answered.drain(..) {
            let is_carried_out = answered.status == Status::Done && self.replay.is_command(answered.command);
            let acknowledged = if is_carried_out { self.judge.acknowledge(answered.command) } else { Ok(()) };
            let command = answered.command;
            if let Err(violation) = acknowledged.and_then(|()| self.replay.answered(answered)) {
                self.ledger.rejected.get_or_insert(rejection(client as u8, command, &violation));
                self.pending.get_or_insert(violation);
            }
        }
        let served = core::mem::take(&mut self.ledger.served);
        if let Err(violation) = self.judge.client_moved(now, self.ledger.in_flight > 0, served) {
            let answers = self.judge.service.answers.as_ref();
            let client = answers.and_then(|answers| answers.client_of(&violation, now));
            self.defer(violation, client);
        }
        if let Some(trouble) = self.ledger.problem.take() {
            let client = self.ledger.reporting_client.take();
            self.defer(trouble, client);
        }
    }

    /// Keeps a violation for the next observation, unless one is pending. `client` is the client that has revealed it.
    fn defer(&mut self, violation: Violation, client: Option<u8>) {
        if self.pending.is_none() {
            let record = FailureRecord { client, ..FailureRecord::of_violation(&violation) };
            self.deferred_record.get_or_insert(record);
            self.pending = Some(violation);
        }
    }

    /// Lets code that runs beside `client` write to the ledger, and judges what it wrote.
    pub fn note(&mut self, client: ClientId, now: Instant, write: impl FnOnce(&mut Ledger)) {
        write(&mut self.ledger);
        self.settle(client.0.into(), now);
    }

    /// Names the request of an operation. Unlike [`note`](Self::note), it is no turn of the client for the oracles.
    pub(crate) fn name_request(&mut self, operation: OperationIndex, client: ClientId, command: CommandSeen) {
        self.ledger.history.set_request(operation, client.0, command);
    }

    pub(super) fn judge_history(&mut self) -> Result<(), Violation> {
        // A flush is not in the history of the keys that it removes. The log has been the witness of every read instead.
        if self.workload.flush_percent > 0 {
            return Ok(());
        }
        let verdict = linearizable::judge(&self.ledger.history, |key| self.sampled(key));
        if let Err(violation) = &verdict
            && violation.invariant == "I14"
        {
            let request = linearizable::first_illegal(&self.ledger.history).and_then(|first| first.request);
            self.ledger.rejected = request.map(|(client, command)| rejection(client, command, violation));
        }
        verdict
    }

    fn sampled(&self, key: Key) -> bool {
        let list = (self.seed / SAMPLE % (self.workload.lists + 1)) as u16;
        self.seed.is_multiple_of(SAMPLE) && key == Key::List(list)
    }
}
