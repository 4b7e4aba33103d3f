//! What the adapters of one workload share during a run, and the evidence about them.

use seedfast_harness::WorkloadSource;
use seedfast_harness::workloads::ReadyWorkload;
use seedfast_sim::Nanos;
use seedfast_sim::evidence::{Doubt, Evidence, SubjectKind, WarningKind};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct WorkloadRun {
    pub(super) name: &'static str,
    pub(super) workload: ReadyWorkload,
    pub(super) source: WorkloadSource,
    pub(super) clients: usize,
    /// Number of adapters whose `setup` has succeeded.
    pub(super) prepared: usize,
    /// Number of adapters that are past their drawn operations.
    pub(super) idle: usize,
    /// Number of adapters that are past their final write.
    pub(super) written: usize,
    /// Number of adapters that are past their final read.
    pub(super) finished: usize,

    /// The time of the workload from which late operations are discarded, so that the final read has most of `settle`.
    pub(super) cutoff: Nanos,
    pub(super) tally: WorkloadTally,
}

#[derive(Default)]
pub(super) struct WorkloadTally {
    /// For each function of the drawn operations, its number of successes and the first reason of a failure.
    pub(super) functions: BTreeMap<&'static str, (u64, Option<String>)>,
    pub(super) invoked: u64,
    pub(super) discarded: u64,
    pub(super) timeouts: u64,
    /// The functions for which an adapter has returned data in the right form.
    pub(super) well_formed: BTreeSet<&'static str>,
    /// The first line of a standard output that was no result.
    pub(super) stray_line: Option<String>,
}

impl WorkloadRun {
    fn subject(&self) -> String {
        format!("workload {}", self.name)
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        let tally = &self.tally;
        let subject = evidence.of_kind(SubjectKind::Activity, &self.subject());
        subject.count("operations", tally.invoked).count("timeouts", tally.timeouts);
        subject.count("complete final reads", (self.finished == self.clients).into());
        let excused = self.source.ending.excused().count() as u64;
        if excused > 0 {
            subject.count("adapters without a final write", excused);
        }
        if self.source.ending.excused().any(|had_written| had_written) {
            let doubt = Doubt::new(
                "an adapter that had written could not write after the faults, which is right only if its server was demoted",
                "let the adapter find the primary, or raise `operations` if every server accepts writes",
            );
            subject.warn(WarningKind::NoFinalWrite, doubt);
        }
        subject.weigh(WarningKind::OperationsDiscarded, tally.discarded, tally.invoked, || {
            Doubt::new(
                "most operations were not invoked in time",
                "lower `operations`, or raise `faults_for`",
            )
        });
        if let Some(line) = &tally.stray_line {
            let doubt = Doubt::new(
                "the adapter printed a line that is no result",
                "print each result as one line of JSON with a \"type\", and all else to standard error",
            );
            subject.warn(WarningKind::StrayOutput, doubt.with_example(line));
        }
        for (f, (successes, failure)) in &tally.functions {
            subject.expect(WarningKind::no_successful(f), *successes > 0, || {
                Doubt::new(format!("no `{f}` succeeded"), "correct that operation in the adapter")
                    .with_example(failure.as_deref().unwrap_or_default())
            });
        }
    }
}
