//! The verdict of a run: what it still waits for, its final checks, and the failures that slow settings excuse.

use super::scene::ProtocolScene;
use super::slow_settings::{SlowSettings, TimeDependence};
use super::{costs, workload};
use seedfast_boundary::{Instant, one_line};
use seedfast_sim::{FailureClass, FailureName, FailureRecord, Seen, Violation};

impl ProtocolScene {
    /// Returns what has failed within a turn.
    pub(super) fn verdict_of_turns(&mut self) -> Result<(), Violation> {
        match self.running.failure.get().or_else(|| self.running.builds.get()?.failure()) {
            Some(failure) => self.fail(Some(failure.clone())),
            None => Ok(()),
        }
    }

    /// Returns what the run still waits for after the faults, as the failure that it is if the wait is in vain.
    pub(super) fn outstanding(&mut self) -> Option<(FailureRecord, TimeDependence)> {
        self.healed.filter(|_| !self.running.is_cut_short())?;
        let recovery = std::time::Duration::from_nanos(self.recovery);
        let named_nodes = self.running.impaired.get();
        let impaired: Vec<String> = named_nodes.iter().map(|node| node.to_string()).collect();
        let causes = self.budget.describe_lasting().map(|causes| format!(" ({causes})")).unwrap_or_default();
        let lasting =
            (!impaired.is_empty()).then(|| format!("with only {} impaired{causes}", impaired.join(" and ")));
        let faults = lasting.as_deref().unwrap_or("without any fault");
        if let Some(failure) =
            self.operated.as_ref().and_then(|cluster| cluster.outstanding(recovery, faults))
        {
            return Some((failure.naming(named_nodes.iter()), TimeDependence::Stall));
        }
        if let Some(awaited) = self
            .clients
            .as_ref()
            .filter(|clients| !clients.is_idle())
            .and_then(|clients| clients.unfinished())
        {
            let nodes = match self.running.members().len() {
                1 => "the node".to_owned(),
                count => format!("the cluster of {count} nodes"),
            };

            let mut what = format!("{nodes} stalled for {recovery:?} {faults}: {awaited}");
            if !self.running.has_written() {
                what +=
                    "; no node has written to its device (a log needs `open` in `start`, and every input)";
            }
            let failure = FailureRecord::new(FailureName::Progress, what).quoting(&awaited);
            return Some((failure.naming(named_nodes.iter()), TimeDependence::Stall));
        }
        if self.running.is_any_starting() {
            let what = format!("a node is still starting after {recovery:?}");
            return Some((FailureRecord::new(FailureName::Progress, what), TimeDependence::Stall));
        }
        let mut state = self.running.state();
        state.impaired = self.excused();
        let of_digests = || self.digests.check(&self.running, &state, &self.budget.groups);
        let of_states = self
            .running
            .judges
            .borrow_mut()
            .of_states
            .iter_mut()
            .find_map(|judge| judge.check_converged(&state));
        let Some(mut failure) = of_states.or_else(of_digests) else {
            let (node, why) = self.unready_member()?;
            let what =
                format!("the member {node} is not ready after {recovery:?} {faults}: {}", one_line(&why));
            let remark = "\nif a healthy member may stay unready, declare `allow_unready_members`".to_owned();
            let failure = FailureRecord {
                node: Some(node.0),
                remark,
                ..FailureRecord::new(FailureName::Readiness, what).quoting(&why)
            };
            return Some((failure.naming(named_nodes.iter()), TimeDependence::Stall));
        };
        let calm =
            lasting.map_or("without faults or requests".to_owned(), |faults| faults + " and no requests");
        failure.what = format!("after {recovery:?} {calm}, {}", failure.what);
        // Nodes that never converge may have lost data.
        Some((failure.naming(named_nodes.iter()), TimeDependence::Missing))
    }

    /// Returns the failures that remain without those which only slow deployed settings have caused.
    fn unexcused(
        &mut self,
        mut failures: Vec<FailureRecord>,
        dependence: impl Fn(&FailureRecord) -> Option<TimeDependence>,
    ) -> Vec<FailureRecord> {
        if self.judges_only_stalls {
            failures.retain(|failure| dependence(failure) == Some(TimeDependence::Stall));
        }
        if let Some(slow) = &mut self.slow_settings {
            failures.retain(|failure| !dependence(failure).is_some_and(|way| slow.excuses(failure, way)));
        }
        failures
    }

    pub(super) fn was_too_slow(&self) -> bool {
        self.slow_settings.as_ref().is_some_and(SlowSettings::has_excused)
    }

    /// Judges a logged line, and the deadlines that have passed before it.
    pub(super) fn judge_line(&mut self, seen: Seen<'_>) -> Vec<FailureRecord> {
        let failures = self.observer.observe(seen);
        if !failures.iter().any(|failure| failure.class == FailureClass::Deadline) {
            return failures;
        }
        let failures = self.unexcused(failures, |_| Some(TimeDependence::Stall));
        if failures.is_empty() { self.observer.waive_deadlines(seen) } else { failures }
    }

    /// Records a failure with the state of the nodes. That is no part of the trace, so a user can add to it.
    pub(super) fn fail(&mut self, failure: Option<FailureRecord>) -> Result<(), Violation> {
        if let Some(failure) = failure.filter(|_| self.failures.is_empty()) {
            let mut remark = failure.remark.clone()
                + &self.running.state().describe()
                + &self.running.decided.borrow().describe();
            if let Some((from, to)) = self.running.inner.borrow().overflow {
                remark += &format!(
                    "\nthe queue from {from} to {to} was full and has dropped messages: see `cx.room_towards`"
                );
            }
            self.failures.push(FailureRecord { remark, ..failure });
        }
        FailureRecord::verdict(&self.failures)
    }

    /// Makes the final checks.
    pub(super) fn judge_end(&mut self, at: Instant) -> Result<(), Violation> {
        FailureRecord::verdict(&self.failures)?;
        self.verdict_of_turns()?;
        // Safety comes first, because a lost write often stalls the final reads too.
        if let Some(clients) = &mut self.clients {
            let failures = clients.judge();
            self.failures = self.unexcused(failures, workload::time_dependence);
        }
        if self.running.is_cut_short() {
            return FailureRecord::verdict(&self.failures);
        }
        if let Some((node, why)) = self.healed.and(self.running.restart_loop()) {
            let mut failure = FailureRecord::new(
                FailureName::RestartLoop,
                format!("{node} halts again and again without any fault: {why}"),
            )
            .quoting(&why)
            .naming([node]);
            failure.identity.error = why;
            self.failures.push(failure);
        }
        self.excuse_impaired();
        if self.early_end.is_some() && self.healed.is_some() {
            self.observer.end_early(at);
        }
        let of_lines = self.unexcused(self.observer.final_failures(), |failure| match failure.class {
            FailureClass::Deadline => Some(TimeDependence::Stall),
            _ => Some(TimeDependence::Missing),
        });
        self.failures.extend(of_lines);
        FailureRecord::verdict(&self.failures)?;

        if let Some((mut failure, dependence)) = self.outstanding()
            && !self
                .running
                .builds
                .get()
                .is_some_and(|builds| builds.excuses(&failure, self.running.members()))
        {
            if self.clients.as_ref().is_some_and(|clients| clients.is_idle()) {
                failure.remark += "\nthe clients were idle after the faults; if only requests repair a node, declare `needs_requests_to_converge`";
            }
            let unexcused = self.unexcused(vec![failure], |_| Some(dependence)).pop();
            self.fail(unexcused)?;
        } else if self.slow_settings.is_none() {
            // With slow deployed settings, a recovery may only be late.
            self.digests.give_up();
        }

        // The heartbeats of a run that has waited in vain are no cost of its requests.
        self.costs.is_left_out |= self.was_too_slow();
        let exceeded = self.costs.finish(at.as_nanos(), self.clients.as_mut().map(|clients| clients.meter()));
        self.failures = self.unexcused(exceeded, costs::time_dependence);
        FailureRecord::verdict(&self.failures)
    }
}
