//! Collects the failures of a run from its kernels and judges, and judges its progress at the end.

use super::ProgramScene;
use crate::kernel::ProgramRole;
use crate::kernel::progress::TestKind;
use crate::platform::{in_kernel, leave_nodes};
use seedfast_harness::add_final_failures;
use seedfast_sim::{
    FailureClass, FailureName, FailureRecord, FailureRule, KernelNotice, NOTICE, Progress, Seen, Violation,
};
use std::time::Duration;

fn hang(invariant: FailureName, what: String) -> FailureRecord {
    FailureRecord { class: FailureClass::Hang, ..FailureRecord::new(invariant, what) }
}

impl ProgramScene {
    /// Returns the verdict for the world, and keeps the records if they are the first.
    pub(super) fn conclude(&mut self, failures: Vec<FailureRecord>) -> Result<(), Violation> {
        let verdict = FailureRecord::verdict(&failures);
        if self.failures.is_empty() {
            self.failures = failures;
        }
        verdict
    }

    /// Concludes as [`conclude`](Self::conclude) does, without the panics that their programs have declared.
    pub(super) fn conclude_unless_declared(
        &mut self,
        mut failures: Vec<FailureRecord>,
    ) -> Result<(), Violation> {
        failures.retain(|failure| !self.watch.accept_declared(failure, &self.kernels));
        self.conclude(failures)
    }

    /// Attributes a failure to a node.
    fn at_node(&self, node: u8, mut failure: FailureRecord) -> FailureRecord {
        let host = &self.settings.names[usize::from(node)];
        failure.what = format!("{host}: {}", failure.what);
        failure.headline = failure.headline.map(|headline| format!("{host}: {headline}"));
        failure.node = Some(node);
        failure.identity.program = self.watch.program_of(node).to_owned();
        failure
    }

    pub(super) fn judge_line(&mut self, seen: Seen<'_>) -> Vec<FailureRecord> {
        let mut failures = self.watch.line(seen, &self.kernels[usize::from(seen.node.0)]);
        if self.drivers.suites.iter().any(|suite| suite.is_running())
            && self.kernel(seen.node).borrow().role() == ProgramRole::Server
            && matches!(
                KernelNotice::decode(&String::from_utf8_lossy(seen.bytes)),
                Some(KernelNotice::Exited(_))
            )
        {
            self.progress.activity.borrow_mut().exits.push(seen.node.0);
        }
        // A driver ends its turn with a notice, so the lines of the test are in the trace by then.
        if let Some(suite) = self.drivers.suites.iter().find(|suite| suite.node == seen.node.0)
            && seen.bytes.starts_with(NOTICE.as_bytes())
        {
            failures.extend(suite.judge(
                &self.progress,
                self.healing.has_faults,
                self.had_time(),
                &self.settings.names,
            ));
        }
        if failures.is_empty() {
            return self.lines.line(seen, &self.settings.names, &self.progress);
        }
        failures.into_iter().map(|failure| self.at_node(seen.node.0, failure)).collect()
    }

    pub(super) fn judge_assertion(&mut self, seen: Seen<'_>) -> Option<FailureRecord> {
        let failure = self.lines.assertions.line(&String::from_utf8_lossy(seen.bytes), &self.progress)?;
        Some(self.at_node(seen.node.0, failure))
    }

    /// Returns the failure that a kernel reports, or the watchdog in its place.
    pub(super) fn reported_failure(&self, seen: Seen<'_>) -> Option<FailureRecord> {
        let observed = String::from_utf8_lossy(seen.bytes);
        let (_, what) = observed.split_once('\n')?;
        let record = self.kernel(seen.node).borrow_mut().take_failure();
        let mut failure = record.unwrap_or_else(|| FailureRecord::new(FailureName::Stuck, what));
        self.watch.add_output(seen.node.0, seen.at.as_nanos(), &mut failure);
        Some(self.at_node(seen.node.0, failure))
    }

    /// Whether a verdict can depend on the time that programs get to recover from wrong clocks or a long outage.
    pub(super) fn has_reason_to_settle(&self) -> bool {
        self.ending.demands_progress
            || self.healing.has_outage()
            || self.healing.end_of_backoff().is_some()
            || self.progress.recovery.has_suspect_server.get()
            || !self.progress.readiness.pending.get().is_empty()
    }

    /// Whether the run may end before its time is up, provided that no program and no judge waits for anything.
    pub(super) fn may_end(&self) -> bool {
        let has_tests = !self.progress.operations.tests.borrow().hosts.is_empty();
        let is_usual_end =
            if has_tests { self.progress.recovery.is_healed.get() } else { self.ending.has_clients };
        is_usual_end || self.may_end_early()
    }

    fn may_end_early(&self) -> bool {
        // The rest of the run may still satisfy a final check or a sign of readiness, so ending now could be a false alarm.
        self.lines.early_end.as_ref().is_some_and(|early_end| early_end.is_met())
            && self.progress.readiness.pending.get().is_empty()
            && self.final_lines_hold()
    }

    /// Whether the judges of lines would pass if the run ended now.
    fn final_lines_hold(&self) -> bool {
        let mut failures = Vec::new();
        if let Some(rules) = &self.lines.rules {
            leave_nodes();
            add_final_failures(rules, self.healing.end(), &mut failures);
        }
        failures.is_empty()
    }

    /// Ends a run whose clients are done, unless it has an epilogue. The judges of the final lines decide before that,
    /// because it may end between any two lines.
    pub(super) fn end_or_begin_epilogue(&self) -> Progress {
        if !self.ending.has_epilogue.get() {
            return Progress::Done;
        }
        // A server may rightly give up on a mock or a webhook that has ended with its client.
        let mut kernels = self.kernels.iter().map(|kernel| kernel.borrow());
        if kernels.any(|kernel| kernel.role() != ProgramRole::Server && kernel.network_use().has_listened) {
            return Progress::Done;
        }
        if !self.final_lines_hold() {
            return Progress::Done;
        }
        self.ending.begin_epilogue();
        Progress::Continue
    }

    /// Asks all judges, so that a failure which is known hides no other.
    pub(super) fn judge_end(&mut self) -> Vec<FailureRecord> {
        if self.settings.supervision.readiness.ends_the_run {
            let unready = self.judge_readiness();
            return if unready.is_empty() {
                Vec::from_iter(self.judge_test(TestKind::First))
            } else {
                unready
            };
        }
        let mut deadlocks = self.judge_locks();
        self.watch.find_unflushed(&self.kernels, &self.settings.names, self.healing.end());
        let mut failures = self.lines.history.failures();
        // An anomaly is the better account of the same loss.
        if failures.is_empty()
            && let Some((node, loss)) =
                self.drivers.adapters.iter().find_map(|adapter| adapter.judge_durability())
        {
            failures.push(self.at_node(node, loss));
        }
        // Shrinking may have cut the run short. The final state was not examined then, and nothing is overdue.
        let overdue = if self.had_time() { self.judge_progress() } else { Vec::new() };
        if overdue.is_empty()
            && self.progress.unfinished.borrow().is_empty()
            && !self.ending.is_in_epilogue()
            && let Some(rules) = self.lines.loaded_rules()
        {
            add_final_failures(rules, self.healing.end(), &mut failures);
        }
        // The hang of a node already names the functions of its deadlock.
        deadlocks.retain(|deadlock| overdue.iter().all(|hang| hang.node != deadlock.node));
        [failures, overdue, deadlocks].concat()
    }

    fn judge_progress(&self) -> Vec<FailureRecord> {
        if let Some(failure) = self.judge_test(TestKind::Eventually) {
            return vec![failure];
        }
        let mut stuck = self.progress.unfinished.borrow().clone();
        let Some(&(first, _)) = stuck.first() else { return Vec::new() };
        let unready = self.judge_readiness();
        if !unready.is_empty() {
            return unready;
        }
        // The others only wait for their turn.
        stuck.retain(|&(node, role)| {
            node == first
                || (matches!(role, ProgramRole::Client | ProgramRole::AfterHeal)
                    && self.watch.has_started(node))
        });
        stuck.dedup_by_key(|(node, _)| self.watch.program_of(*node));
        let waited = Duration::from_nanos(self.healing.patience());
        let hang = hang(
            FailureName::ClientsFinish,
            format!("had not succeeded {waited:?} after all faults had ended"),
        );
        let mut failures = Vec::new();
        for (node, _) in stuck {
            failures.extend(
                self.watch
                    .unfinished(node, hang.clone())
                    .into_iter()
                    .map(|failure| self.at_node(node, failure)),
            );
        }
        failures
    }

    /// Fails a run whose time is up while a test command of this kind still runs.
    fn judge_test(&self, kind: TestKind) -> Option<FailureRecord> {
        let tests = self.progress.operations.tests.borrow();
        let (node, command) = tests.unfinished(kind)?;
        let mut failure =
            hang(FailureName::user(command), format!("{command} did not end, although no fault was left"));
        failure.identity.rule = FailureRule::Hang;
        Some(self.at_node(node, failure))
    }

    /// Judges whether the threads of a program wait for each other, or asks for a second run that can decide it.
    fn judge_locks(&self) -> Vec<FailureRecord> {
        let mut deadlocks = Vec::new();
        for (kernel, node) in self.kernels.iter().zip(0..) {
            match in_kernel(node, || kernel.borrow_mut().deadlock()) {
                Ok(found) => deadlocks.extend(found.map(|failure| self.at_node(node, failure))),
                Err(locks) => self.progress.findings.suspect_locks.borrow_mut().push((node.into(), locks)),
            }
        }
        deadlocks
    }

    /// Names the adapters that are stuck, or else the servers that have never been ready and wait for no other.
    pub(crate) fn judge_readiness(&self) -> Vec<FailureRecord> {
        let overdue = self.drivers.adapters.iter().filter_map(|adapter| adapter.judge_overdue());
        let mut failures = Vec::from_iter(overdue.map(|(node, failure)| self.at_node(node, failure)));
        let unready = self.kernels.iter().zip(0..).filter_map(|(kernel, node)| {
            let kernel = kernel.borrow();
            let sign = kernel.missing_sign().filter(|_| !kernel.is_held_back())?;
            let failure = kernel.health_failure();
            let cause = failure.map(|failure| format!(", which {failure}")).unwrap_or_default();
            Some(self.at_node(node, hang(FailureName::Ready, format!("has never {sign}{cause}"))))
        });
        if failures.is_empty() {
            failures.extend(unready);
        }
        failures.dedup_by(|one, other| one.identity == other.identity);
        failures
    }
}
