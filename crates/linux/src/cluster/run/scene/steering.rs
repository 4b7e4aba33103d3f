//! How a run of programs adapts its schedule: the targets of faults, the quiet stretches, the heal and the end.

use super::ProgramScene;
use crate::kernel::ProgramRole;
use seedfast_boundary::{Instant, NodeId};
use seedfast_harness::sampler::SECOND;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, FaultDescription, FaultExecutor, HealTiming, Nanos, ScheduleSteering};

impl ScheduleSteering for ProgramScene {
    fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        self.healing.next_quiet = self.steering.tracker.quiet_time(at, strike).filter(|_| self.is_complete);
        self.steering.aim(at, number, strike, &self.progress)
    }

    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        let due = self.steering.tracker.due_strike().inspect(|_| self.steering.publish(&self.progress));
        due.or_else(|| self.steering.due_last_strike(&self.progress))
    }

    fn tolerates(&mut self, fault: &Fault) -> bool {
        let Some(strike) = fault.strike() else { return true };
        !self.ending.is_in_epilogue() && self.steering.admits(strike, &self.progress)
    }

    fn struck(&mut self, at: Instant, strike: &PlannedStrike) {
        if strike.delays_heal {
            let background = self.servers().map(|node| self.progress.recovery.costs.background(node)).sum();
            let warm_up = self.settings.supervision.warm_up;
            self.healing.begin_outage(at, strike.lasts().unwrap_or_default(), warm_up, background);
        }
        if let StrikeEffect::Action { action, lasts } = &strike.effect {
            self.kernel(NodeId(strike.node)).borrow_mut().accept_action(action, *lasts);
        }
        if let StrikeEffect::Quiet { .. } = strike.effect {
            return self.kernels.iter().for_each(|kernel| kernel.borrow_mut().end_strikes());
        }
        match FaultDescription::of_effect(&strike.effect).executor {
            FaultExecutor::World => self.steering.tracker.struck(strike),
            // It counts only once the kernel has found its file, program, connection or thread.
            FaultExecutor::Kernel(_) => {}
            // Only a protocol has these.
            FaultExecutor::Scene(_) => {}
        }
    }

    fn later_end(&mut self, at: Instant) -> Option<Instant> {
        if self.drivers.suites.iter().any(|suite| suite.is_running()) {
            return Some(Instant::from_nanos(at.as_nanos() + self.healing.patience().max(SECOND)));
        }
        // Waiting out wrong clocks can take many times as long as the rest of a run.
        if !self.has_reason_to_settle() {
            return None;
        }
        if at >= self.healing.end() && self.had_time() && !self.progress.unfinished.borrow().is_empty() {
            self.progress.findings.has_late_clients.set(true);
            self.healing.grant_overtime(self.settings.supervision.overtime);
        }
        Some(self.healing.end())
    }

    fn heal_timing(&mut self) -> Option<&mut dyn HealTiming> {
        Some(self)
    }
}

impl HealTiming for ProgramScene {
    fn begin_fault(&mut self, at: Instant) -> bool {
        if self.ending.is_in_epilogue() {
            return false;
        }
        let is_quiet = at.as_nanos() < self.steering.quiet.until && !self.progress.recovery.is_healed.get();
        self.progress.strikes.is_quiet.set(is_quiet);
        if !is_quiet {
            self.healing.has_faults = true;
            self.progress.recovery.has_had_fault.set(true);
            self.watch.fault_begins(at.as_nanos(), &self.kernels);
        }
        !is_quiet
    }

    fn take_quiet_request(&mut self) -> bool {
        let is_requested = std::mem::take(&mut self.steering.quiet.is_new);
        if is_requested {
            self.kernels.iter().for_each(|kernel| kernel.borrow_mut().end_strikes());
        }
        is_requested
    }

    fn postpone_heal(&mut self, at: Instant) -> Option<Instant> {
        let has_client =
            self.progress.unfinished.borrow().iter().any(|(_, role)| *role == ProgramRole::Client);
        let is_alone = !has_client && self.servers().count() == 1;
        self.healing.postpone(at, &self.progress.recovery.costs.outage, is_alone)
    }

    fn end_of_backoff(&self) -> Option<Instant> {
        self.healing.end_of_backoff()
    }

    fn clock_steps_undone(&mut self, at: Instant, spread: Nanos) {
        self.healing.clock_spread = spread;
        let lasts = self.healing.next_quiet.take().and_then(|lasts| lasts.checked_sub(spread));
        if let (Some(judge), Some(lasts)) = (&mut self.lines.rules, lasts) {
            judge.quiet(Instant::from_nanos(at.as_nanos() + spread), lasts);
        }
    }

    fn clocks_settled(&mut self, at: Instant) {
        self.progress.recovery.has_settled.set(self.healing.has_settled(at));
    }
}
