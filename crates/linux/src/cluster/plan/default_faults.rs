//! The default faults that only programs have: resets of connections, slow threads of tests, and long outages
//! (`docs/simulating/steering.md`). Each has its own draws, so a seed that gets none of them keeps its plan.
//!
//! # Rolling outages
//!
//! Seedfast treats 2 to 12 servers as replicas if they are instances of one program, if their names differ only in a
//! final number, or if they have the same image and the same command up to its first long option. Clusters with a suite
//! get no rolling outages.
//!
//! # Long outages
//!
//! Many drivers give up only after a minute, so every seventh seed takes one server out of service for 90 s to 3 min.
//! The heal is postponed until the outage ends, or until its cost reaches 100,000 system calls.
//! `longest_outage = "10m"` draws outages of five to ten minutes in any cluster and at any cost.
//!
//! In some clusters, such a long outage could fail a correct program. Unless you set `longest_outage`, their outage
//! ends with `faults_for`, and is skipped if it would last under 5 s. These are the clusters with:
//!
//! - a test, a suite, or a Rust function as a client without a workload;
//! - a judge that may need a running client, such as `eventually`;
//! - actions, test templates, or a `restart` policy that gives up;
//! - a limit such as `max_memory`, or only one program.
//!
//! If all programs are functions and the first boot is durable, triggered crashes replace half of the rolling outages.
//! They also replace half of the long outages, unless you set `longest_outage`.
//!
//! # Slow threads
//!
//! Naming `slow_threads`, `pauses` or `preemption` in `without` turns slow threads off.

use crate::RestartPolicy;
use crate::cluster::plan::nanos;
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::ProgramRole;
use crate::platform::ProgramMain;
use seedfast_harness::rules::{FaultShape, HostKind};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::sampler::{Draw, Draws, SECOND};
use seedfast_harness::{
    RuleSurface, SEED_CYCLE, add_rolling_outage, default_strike, default_targets, demands_lines, is_quiet,
    replica_cut,
};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, Nanos, Schedule, Timed};
use std::time::Duration;

/// The shares of the seeds with resets, and with slow threads.
const RESET_PERCENT: u64 = 25;
const SLOW_PERCENT: u64 = 30;
/// The numbers of resets in such a seed.
const RESET_COUNTS: [u64; 4] = [2, 4, 8, 16];
/// The same for one test of a suite, which has few requests, and few other faults that can show a bug.
const SUITE_RESET_PERCENT: u64 = 60;
const SUITE_RESET_COUNTS: [u64; 3] = [1, 1, 2];
/// A program that is tested without one of these families may rely on connections that never break.
const RESET_FAMILIES: [FaultFamily; 3] =
    [FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Crashes];
const LONGEST_OUTAGE: Nanos = 180 * SECOND;
/// An outage that has to end sooner than this is not worth a seed of its own.
const SHORTEST_OUTAGE: Nanos = 5 * SECOND;
/// The forms of a long outage, with their weights. Refused connections use up the retries of a driver soonest.
const OUTAGES: [(FaultShape, usize); 4] =
    [(FaultShape::Kill, 10), (FaultShape::Isolation, 2), (FaultShape::PowerLoss, 1), (FaultShape::Pause, 1)];
/// The share of the long outages that take a server which another one names in its `after`, if there is any.
const DEPENDENCY_PERCENT: u64 = 90;
/// The share that instead cut a replica off from its peers but not from its clients. Leases often outlast `faults_for`.
const REPLICA_CUT_PERCENT: u64 = 33;

/// Which of these faults seeds draw.
pub(crate) struct DefaultFaults {
    has_resets: bool,
    has_slow_threads: bool,
    pub(crate) longest_outage: Option<Duration>,
}

impl Default for DefaultFaults {
    fn default() -> Self {
        DefaultFaults { has_resets: true, has_slow_threads: true, longest_outage: None }
    }
}

impl DefaultFaults {
    /// Turns off what a test without a family does not expect.
    pub(crate) fn leave_out(&mut self, family: FaultFamily) {
        self.has_resets &= !RESET_FAMILIES.contains(&family);
        self.has_slow_threads &= family != FaultFamily::Pauses;
    }
}

impl ProgramSpec {
    pub(super) fn has_few_restarts(&self) -> bool {
        self.role != ProgramRole::OneShot
            && matches!(
                self.lifecycle.policy.restart,
                Some(RestartPolicy::Never | RestartPolicy::OnFailureAtMost(_))
            )
    }
}

impl Cluster {
    /// Sets whether seeds reset single connections to servers. They do, unless [`faults`](Self::faults) has replaced the
    /// families, or [`without`](Self::without) has removed messages, partitions or crashes.
    pub fn resets(mut self, are_drawn: bool) -> Self {
        self.default_faults.has_resets = are_drawn;
        self.changed()
    }

    /// Sets whether seeds slow down the threads and child processes of [tests](Self::test). They do, unless
    /// [`faults`](Self::faults) has replaced the families, or pauses or preemption were removed.
    pub fn slow_threads(mut self, are_drawn: bool) -> Self {
        self.default_faults.has_slow_threads = are_drawn;
        self.changed()
    }

    /// Sets the longest time for which every seventh seed takes one server out of service, even beyond
    /// [`faults_for`](Self::faults_for). Zero turns these outages off.
    ///
    /// By default it is three minutes, or less if the programs are busy meanwhile. The outage ends with `faults_for` instead,
    /// if a test, a function as a client, a judge, an operator or a limit may rely on that time.
    pub fn longest_outage(mut self, time: Duration) -> Self {
        self.default_faults.longest_outage = Some(time);
        self.changed()
    }

    pub(crate) fn add_default_faults(
        &self,
        schedule: &mut Schedule,
        surface: RuleSurface<'_>,
        seed: u64,
        draws: &Draws,
    ) {
        if !self.draws_own_faults() {
            return;
        }
        // The faults of a suite are fitted into one test, which ends sooner than a failover.
        if self.suites.is_empty()
            && add_rolling_outage(&surface, &self.replica_groups(), schedule, seed, draws)
        {
            return;
        }
        // The last seed of each cycle has a long outage.
        if seed % SEED_CYCLE == SEED_CYCLE - 1
            && let Some(outage) = self.draw_outage(&surface, &mut draws.of("default outage"))
        {
            // Other faults would hide its effect. An earlier one disconnects a driver, and a later one restarts it.
            schedule.faults.retain(|timed| {
                timed.fault == Fault::Heal
                    || timed.fault.strike().is_some_and(|strike| !strike.rule.is_empty())
            });
            schedule.faults.push(outage);
        } else {
            self.add_resets(schedule, &surface, &mut draws.of("default resets"));
            self.add_slow_threads(schedule, &surface, &mut draws.of("default slow threads"));
        }
        schedule.faults.shared_sort_by_key(|timed| timed.at);
    }

    fn add_resets(&self, schedule: &mut Schedule, surface: &RuleSurface<'_>, draw: &mut Draw) {
        let targets = default_targets(surface, FaultShape::Reset, HostKind::Server, &RESET_FAMILIES);
        let is_possible = self.default_faults.has_resets && !targets.is_empty() && surface.hosts.len() > 1;
        let is_for_suite = !self.suites.is_empty();
        if !is_possible || !draw.percent(if is_for_suite { SUITE_RESET_PERCENT } else { RESET_PERCENT }) {
            return;
        }
        let count = draw.one_of(if is_for_suite { &SUITE_RESET_COUNTS } else { &RESET_COUNTS });
        let resets = Vec::from_iter((0..count).filter_map(|_| {
            let mut strike = default_strike(surface, FaultShape::Reset, draw.one_of(&targets), 0, draw)?;
            let at = if is_for_suite { draw.time(&surface.mix.window) } else { surface.mix.time(draw) };
            if is_for_suite && let StrikeEffect::Reset { skip, .. } = &mut strike.effect {
                *skip = 0;
            }
            (!is_quiet(schedule, at)).then(|| Timed::new(at, strike))
        }));
        schedule.faults.extend(resets);
    }

    fn add_slow_threads(&self, schedule: &mut Schedule, surface: &RuleSurface<'_>, draw: &mut Draw) {
        let tests = default_targets(surface, FaultShape::SlowThreads, HostKind::Test, &[FaultFamily::Pauses]);
        if !self.default_faults.has_slow_threads || tests.is_empty() || !draw.percent(SLOW_PERCENT) {
            return;
        }
        // The faults of a suite are fitted into the usual time of its test, which the first stall could use up.
        let window = &surface.mix.window;
        let end = window.end.max(window.start + nanos(self.faults.duration));
        schedule.faults.iter_mut().filter(|timed| timed.fault == Fault::Heal).for_each(|heal| heal.at = end);
        schedule.end += end - window.end;
        for node in tests {
            let strike = default_strike(surface, FaultShape::SlowThreads, node, end - window.start, draw);
            schedule.faults.extend(strike.map(|strike| Timed::new(window.start, strike)));
        }
    }

    /// Whether a correct cluster may fail merely because its faults last longer than `faults_for`.
    fn relies_on_fault_time(&self) -> bool {
        // A client may end at its usual time, before it has caused the line that a judge awaits.
        let has_final_reader = self.programs.iter().any(|program| program.role == ProgramRole::AfterHeal);
        let awaits_lines = demands_lines(&self.judges) || self.has_judge_programs();
        let needs_clients = !self.judges.longest_wait().is_zero() || (awaits_lines && !has_final_reader);
        let is_reliant = |program: &ProgramSpec| {
            // A test that gives up is a violation, as is a function that panics. Other clients start again.
            let has_one_attempt = program.runs_once
                || (matches!(program.main, ProgramMain::Function(_))
                    && !self.workloads.contains_key(program.name));
            program.has_few_restarts()
                || (program.role == ProgramRole::Client && (has_one_attempt || needs_clients))
        };
        // Requests pile up during an outage.
        let limits = [self.growth.descriptors, self.growth.threads, self.growth.memory, self.growth.output];
        self.programs.iter().any(is_reliant) || self.has_operators() || limits.iter().any(Option::is_some)
    }

    fn draw_outage(&self, surface: &RuleSurface<'_>, draw: &mut Draw) -> Option<Timed> {
        let targets_of =
            |shape: FaultShape| default_targets(surface, shape, HostKind::Server, &[shape.family()]);
        let possible = OUTAGES.into_iter().filter(|(shape, _)| {
            self.faults.families.contains(&shape.family()) && !targets_of(*shape).is_empty()
        });
        let shapes = Vec::from_iter(possible.flat_map(|(shape, weight)| vec![shape; weight]));
        let longest = self.default_faults.longest_outage.map(nanos);
        let has_peer = surface.hosts.iter().filter(|host| host.kind != HostKind::Idle).count() > 1;
        if shapes.is_empty() || longest == Some(0) || !has_peer {
            return None;
        }
        let shape = draw.one_of(&shapes);
        let mut targets = targets_of(shape);
        let is_dependency = |node: &u8| {
            let mut awaited = self.programs.iter().flat_map(|program| &program.lifecycle.after);
            awaited.any(|(name, _)| *name == surface.hosts[usize::from(*node)].program)
        };
        if targets.iter().any(is_dependency) && draw.percent(DEPENDENCY_PERCENT) {
            targets.retain(is_dependency);
        }
        let window = &surface.mix.window;
        // It begins when the clients have done some of their work, which judges may expect, and have more to do.
        let length = window.end - window.start;
        let at = window.start + draw.between(length / 10, length / 3);
        let most = longest.unwrap_or(LONGEST_OUTAGE);
        let mut lasts = draw.between(most / 2, most);
        // A program by itself has no driver that could give up, and minutes of it cost more than all other seeds.
        if longest.is_none() && (self.relies_on_fault_time() || self.programs.len() == 1) {
            lasts = lasts.min(window.end - at);
            if lasts < SHORTEST_OUTAGE {
                return None;
            }
        }
        let mut strike = default_strike(surface, shape, draw.one_of(&targets), lasts, draw)?;
        let mut groups = self.replica_groups();
        groups.retain(|group| group.iter().all(|node| targets_of(FaultShape::Minority).contains(node)));
        if !groups.is_empty()
            && self.faults.families.contains(&FaultFamily::Partitions)
            && draw.percent(REPLICA_CUT_PERCENT)
        {
            let group = draw.one_of(&Vec::from_iter(&groups));
            strike = replica_cut(surface, group, &[draw.one_of(group)], lasts, draw);
        }
        strike.delays_heal = true;
        Some(Timed::new(at, strike))
    }
}
