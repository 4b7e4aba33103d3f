//! When progress can be required after the faults (`docs/simulating/faults.md`, "Healing").
//!
//! The heal sets the wall clocks right. But a program may have stored an expiry that it read from a clock that was ahead,
//! or begun a sleep that it computed from a clock that was behind. Either is late by at most the spread of the clocks, so
//! the run has *settled* once that much time has passed. Deadlines count from then, and final checks start then.
//!
//! A long outage delays the heal, and the end of the run with it. A program that doubles its pause after each attempt may
//! then sleep for as long as the outage has lasted, so the run has settled only after that time too.
//! The same wait covers the restart of a container that ignores its stop signal, and is yet to be killed.

use crate::cluster::Cluster;
use crate::cluster::suites::heal_delay;
use crate::kernel::ProgramRole;
use seedfast_boundary::Instant;
use seedfast_harness::sampler::{Draws, MILLI, SECOND};
use seedfast_sim::{Fault, Nanos, Plan, Schedule};
use std::cell::Cell;
use std::ops::Range;

/// What the drawn offsets and steps of a seed are divided by, if a final check has to wait them out. Full steps take
/// minutes, in which idle servers cost more than the rest of the seed, so only one seed in five has them.
const STEP_DIVISORS: [i64; 5] = [1, 10, 10, 100, 100];
/// A time in which a program fails twice more, even at the longest delay of a restart policy.
const LAST_CHANCE: Nanos = 10_000 * MILLI;
/// The cost, in system calls, of a long outage and of the wait after it, and the interval in which that is checked.
const OUTAGE_BUDGET: u64 = 100_000;
const OUTAGE_CHECK: Nanos = 100 * MILLI;
/// The most that a second of that wait is expected to cost. The estimate stems from a short time under load, and must not
/// by itself end an outage before the minute after which drivers give up.
const MAX_WAIT_RATE: u64 = 1_000;

impl Cluster {
    /// Whether anything begins only when the run has settled.
    fn has_final_checks(&self) -> bool {
        let is_final = |role| matches!(role, ProgramRole::AfterHeal | ProgramRole::Judge);
        self.programs.iter().any(|program| is_final(program.role))
            || !self.workloads.is_empty()
            || !self.crashes.audits.is_empty()
            || !self.tests().openings.is_empty()
    }

    /// Makes the clock steps of the default rules smaller in most seeds. Those of named rules are strikes, and stay.
    pub(crate) fn scale_clock_steps(&self, schedule: &mut Schedule, draws: &Draws) {
        if self.outer.is_some() || !self.has_final_checks() {
            return;
        }
        let divisor = draws.of("clock steps").one_of(&STEP_DIVISORS);
        for clock in &mut schedule.clocks {
            clock.wall_offset /= divisor;
        }
        for timed in &mut schedule.faults {
            if let Fault::Step { by, .. } = &mut timed.fault {
                *by /= divisor;
            }
        }
    }
}

/// The times that follow the faults of one run.
pub(crate) struct RunHealing {
    /// The time that programs have for their recovery.
    settle: Nanos,
    planned_end: Nanos,
    healed: Option<Nanos>,
    /// The time by which the heal is yet to be postponed for a held reply.
    pub(crate) delay: Nanos,
    /// The planned times of the long outage, once it has begun.
    outage: Range<Nanos>,
    /// Whether [`OUTAGE_BUDGET`] applies. A length that the user has stated is kept whatever it costs.
    has_budget: bool,
    /// What a second of the wait after the outage is expected to cost.
    wait_rate: u64,
    /// The time from the heal until the run has settled.
    settling: Nanos,
    /// What clients that need long even without faults have been granted.
    overtime: Nanos,
    /// The spread of the wall clocks when their steps were last undone.
    pub(crate) clock_spread: Nanos,
    /// The time from the heal until the containers that ignore their stop signals have started again.
    pub(crate) forced_restart: Nanos,
    /// The length of the quiet stretch that is about to begin.
    pub(crate) next_quiet: Option<Nanos>,
    /// Whether any fault has been injected.
    pub(crate) has_faults: bool,
}

impl RunHealing {
    pub(crate) fn new(cluster: &Cluster, plan: &Plan) -> Self {
        RunHealing {
            settle: cluster.settle_time(),
            planned_end: plan.schedule.end,
            delay: heal_delay(plan),
            healed: None,
            outage: 0..0,
            has_budget: cluster.default_faults.longest_outage.is_none(),
            wait_rate: 0,
            settling: 0,
            overtime: 0,
            clock_spread: 0,
            forced_restart: 0,
            next_quiet: None,
            has_faults: false,
        }
    }

    /// Notes a long outage. The timers of the servers have cost `background` since the warm-up.
    pub(crate) fn begin_outage(&mut self, at: Instant, lasts: Nanos, warm_up: Nanos, background: u64) {
        self.outage = at.as_nanos()..at.as_nanos().saturating_add(lasts);
        let observed = at.as_nanos().saturating_sub(warm_up).max(1);
        self.wait_rate = (background.saturating_mul(SECOND) / observed).min(MAX_WAIT_RATE);
    }

    /// Whether a long outage has begun.
    pub(crate) fn has_outage(&self) -> bool {
        !self.outage.is_empty()
    }

    /// Returns when to try the heal again, if a long outage still lasts and is worth its cost. It is not if its server
    /// `is_alone`, so that no program is left to give up.
    pub(crate) fn postpone(
        &mut self,
        at: Instant,
        cost: &Cell<Option<u64>>,
        is_alone: bool,
    ) -> Option<Instant> {
        if let held @ 1.. = std::mem::take(&mut self.delay) {
            self.planned_end = self.planned_end.saturating_add(held);
            return Some(Instant::from_nanos(at.as_nanos().saturating_add(held)));
        }
        let delay = self.outage.end.saturating_sub(at.as_nanos()).min(OUTAGE_CHECK);
        let spent = cost.get().unwrap_or_default();
        // A wait that was cut short would blame a program that backs off, so its cost shortens the outage instead.
        let wait = at.as_nanos().saturating_sub(self.outage.start) / SECOND * self.wait_rate;
        if delay == 0 || (self.has_budget && (is_alone || spent + wait >= OUTAGE_BUDGET)) {
            return None;
        }
        cost.set(Some(spent));
        self.planned_end = self.planned_end.saturating_add(delay);
        Some(Instant::from_nanos(at.as_nanos() + delay))
    }

    /// Returns when no pause that a program has begun in the long outage lasts any more and no forced restart is
    /// pending, if that is after the heal.
    pub(crate) fn end_of_backoff(&self) -> Option<Instant> {
        let healed = self.healed?;
        let ended = self.outage.end.min(healed);
        let end = ended + ended.saturating_sub(self.outage.start);
        let end = end.max(healed.saturating_add(self.forced_restart));
        (end > healed).then(|| Instant::from_nanos(end))
    }

    /// Notes the heal, and returns when the run will have settled.
    pub(crate) fn heal(&mut self, at: Instant) -> Instant {
        self.healed = Some(at.as_nanos());
        let backoff = self.end_of_backoff().map_or(0, |end| end.as_nanos() - at.as_nanos());
        self.settling = self.clock_spread.max(backoff);
        Instant::from_nanos(at.as_nanos().saturating_add(self.settling))
    }

    pub(crate) fn has_settled(&self, now: Instant) -> bool {
        self.healed.is_some_and(|healed| healed.saturating_add(self.settling) <= now.as_nanos())
    }

    /// Whether no more than [`LAST_CHANCE`], or half of a shorter time for recovery, is left of that time.
    pub(crate) fn is_nearly_over(&self, now: Instant) -> bool {
        let patience = self.settling.saturating_add(self.settle - (self.settle / 2).min(LAST_CHANCE));
        self.healed.is_some_and(|healed| healed.saturating_add(patience) <= now.as_nanos())
    }

    /// Whether the plan leaves the whole time for the recovery. Shrinking may have cut it short.
    pub(crate) fn lasts_long_enough(&self) -> bool {
        self.healed.is_some_and(|healed| self.settle <= self.planned_end.saturating_sub(healed))
    }

    /// Returns the end of the run, with all that it has gained.
    pub(crate) fn end(&self) -> Instant {
        Instant::from_nanos(self.planned_end.saturating_add(self.settling).saturating_add(self.overtime))
    }

    /// Returns the time that clients have after the heal, in whole milliseconds.
    pub(crate) fn patience(&self) -> Nanos {
        self.settle.saturating_add(self.settling / MILLI * MILLI).saturating_add(self.overtime)
    }

    /// Moves the end for clients that have not succeeded in time. A second call changes nothing.
    pub(crate) fn grant_overtime(&mut self, overtime: u64) {
        self.overtime = overtime;
    }
}
