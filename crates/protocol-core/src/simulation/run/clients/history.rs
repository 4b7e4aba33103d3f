//! Completes the history with what only the simulator knows about the attempts, and judges it.

use super::ProtocolClients;
use seedfast_harness::set_wording;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeSet, FailureRecord};
use seedfast_typed::{Disposition, TypedService, decode};

impl<S: TypedService> ProtocolClients<S> {
    pub(super) fn judge_history(&mut self) -> Vec<FailureRecord> {
        self.record_pending_calls();
        let responses = self.arrivals.responses.take();
        let completed: BTreeSet<u64> = responses
            .iter()
            .filter_map(|bytes| decode::<(u64, S::Response)>(bytes).ok())
            .filter(|(_, response)| matches!(S::disposition(response), Disposition::Completed))
            .map(|(sequence, _)| sequence)
            .collect();
        for issued in self.issued.iter().filter(|_| self.arrivals.keeps_responses.get()) {
            if issued.sequences.iter().any(|sequence| completed.contains(sequence)) {
                self.log.executed.extend(issued.operation);
            }
            let rank = issued.sequences.iter().filter_map(|sequence| self.arrivals.rank(*sequence)).max();
            self.log.arrivals.extend(issued.operation.zip(rank));
        }
        if self.source.judge(&self.log, &mut self.evidence).is_empty() {
            return Vec::new();
        }
        // Only a run that fails pays for the words.
        for issued in &self.issued {
            if let Some(operation) = issued.operation {
                set_wording(&mut self.log.history, operation, issued.wording());
            }
        }
        self.source.judge(&self.log, &mut Evidence::default())
    }
}
