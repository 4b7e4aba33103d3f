//! Adds triggers to a schedule, within the faults that its scenario allows. They strike a node right after it has done
//! something rare.

mod distributions;
#[cfg(test)]
mod tests;

use super::defaults::ROUND;
use super::drawing::ScheduleDraft;
use super::programs::default_targets;
use super::{FaultShape, HostKind, RuleSurface};
use crate::sampler::generic::FaultFamily;
use crate::sampler::{Draw, Draws, MILLI, environment};
pub(super) use distributions::TriggerPattern;
use distributions::{draw_rule, late_copies, of_programs};
use seedfast_sim::TriggerAction::{
    self, Crash, CrashAll, CrashAndDelay, CrashInWrite, Delay, Hold, Isolate, IsolateAndStall, Mute, Pause,
    Stall,
};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, Disk, Fault, Loss, Nanos, Network, Schedule, Target, Timed, TriggerRule};

/// The greatest latency, whatever the timeout is.
const LONGEST_LATENCY: Nanos = 100 * MILLI;
/// The longest sync, as in other seeds. One that is in flight outlasts the heal.
const LONGEST_SYNC: Nanos = 600 * MILLI;
/// The time from the end of the triggers to the end of their phase. An edit of the schedule sees the limits at
/// that instant, so it is not a round number at which the edit might add a fault.
const MARGIN: Nanos = 137;

/// The share of the seeds whose clocks differ, and of those whose network also loses or damages messages.
const ENVIRONMENTS: [(FaultShape, u64); 2] = [(FaultShape::ClockDrift, 45), (FaultShape::LossyNetwork, 10)];
/// A power loss destroys more, but only a kill lets old writes land during a recovery.
const POWER_LOSS_PERCENT: u64 = 80;
/// The share of the seeds whose triggers prefer short timers.
const SHORT_TIMERS_PERCENT: u64 = 80;

impl RuleSurface<'_> {
    /// Returns the nodes that the default rules may strike with a shape.
    pub(super) fn exposed_to(&self, shape: FaultShape) -> Vec<u8> {
        let family = shape.family();
        let needs_peers = matches!(family, FaultFamily::Partitions | FaultFamily::Messages);
        if !self.mix.families.contains(&family) || (needs_peers && self.mix.nodes < 2) {
            return Vec::new();
        }
        default_targets(self, shape, HostKind::Server, &[family])
    }

    /// Whether all links may be slow.
    pub(super) fn allows_latency(&self) -> bool {
        let exposed = self.exposed_to(FaultShape::SlowNetwork);
        !exposed.is_empty() && exposed == self.servers(None)
    }

    /// Whether messages may be very late. Timeouts in a test without partitions may rely on a bound.
    pub(super) fn allows_late_messages(&self) -> bool {
        self.allows_latency() && self.exposed_to(FaultShape::Clog) == self.servers(None)
    }

    fn has_target(&self, shape: FaultShape) -> bool {
        !self.exposed_to(shape).is_empty()
    }

    fn allows(&self, action: TriggerAction, crash: FaultShape) -> bool {
        match action {
            Crash | CrashInWrite | CrashAll => self.has_target(crash),
            CrashAndDelay => self.has_target(crash) && self.allows_late_messages(),
            TriggerAction::Operate => true,
            Delay => self.allows_late_messages(),
            Isolate | Hold | Mute => self.has_target(FaultShape::Isolation),
            Pause => self.has_target(FaultShape::Pause),
            Stall => self.has_target(FaultShape::SlowDisk),
            IsolateAndStall => self.allows(Isolate, crash) && self.allows(Stall, crash),
        }
    }

    /// Returns the worst faults that a rule may inject. Of a probability, only whether it is 0 matters.
    fn limits(&self, rule: &TriggerRule, crash: FaultShape) -> Vec<Fault> {
        let lasts = rule.lasts;
        let follow_up = rule.follow_up.map(|follow_up| follow_up.action);
        let has = |actions: &[TriggerAction]| {
            rule.actions.iter().chain(&follow_up).any(|own| actions.contains(own))
        };
        let has_late_messages = rule.late.is_some() || has(&[Delay, CrashAndDelay]);
        let next = |node: u8| (node + 1) % self.mix.nodes;
        let mut limits = Vec::new();
        let mut add = |is_needed: bool, shape, limit: &dyn Fn(u8) -> Fault| {
            if is_needed {
                limits.extend(self.exposed_to(shape).into_iter().map(limit));
            }
        };
        let loss = if crash == FaultShape::Kill { Loss::Process } else { Loss::Power };
        // A kernel outlasts its program and restarts it, so the world must not keep it down.
        let downtime = if self.kernel_faults.is_some() && loss == Loss::Process { 0 } else { lasts };
        add(has(&[Crash, CrashInWrite, CrashAll, CrashAndDelay]), crash, &|node| Fault::Crash {
            target: Target::Node(node),
            loss,
            cut: Cut::Now,
            restart_after: Some(downtime),
        });
        add(has(&[Isolate, IsolateAndStall]), FaultShape::Isolation, &|node| Fault::Isolate {
            target: Target::Node(node),
            clients_too: false,
            lasts,
        });
        add(has(&[Hold]) || has_late_messages, FaultShape::Clog, &|from| Fault::Clog {
            from,
            to: next(from),
            lasts,
        });
        add(has(&[Mute]), FaultShape::OneWay, &|from| Fault::Sever { from, to: next(from), lasts });
        add(has(&[Pause]), FaultShape::Pause, &|node| Fault::Pause {
            target: Target::Node(node),
            lasts,
            sampled: rule.salt.is_multiple_of(2),
        });
        let disk = Disk { sync_max: LONGEST_SYNC, stall: 1, stall_max: lasts, ..environment::calm_disk() };
        add(true, FaultShape::SlowDisk, &|node| Fault::DiskDegrade {
            target: Target::Node(node),
            disk,
            lasts,
        });
        if self.allows_latency() {
            let mut network = Network::between(0, LONGEST_LATENCY);
            if has_late_messages {
                network = Network { tail: 1, tail_max: lasts, duplication: 1, ..network };
            }
            limits.push(Fault::Degrade { from: None, to: None, network, lasts });
        }
        limits
    }
}

impl ScheduleDraft<'_> {
    /// Adds the triggers of a kind of seed to each phase. Returns false if it has none that the scenario allows.
    pub(super) fn add_triggers(&mut self, pattern: TriggerPattern, draw: &mut Draw) -> bool {
        self.add_trigger_rule(draw_rule(pattern, self.surface.mix.nodes, draw), draw)
    }

    fn add_trigger_rule(&mut self, mut rule: TriggerRule, draw: &mut Draw) -> bool {
        let surface = self.surface;
        let prefers_power_loss = draw.percent(POWER_LOSS_PERCENT) || !surface.has_target(FaultShape::Kill);
        let is_power_loss = prefers_power_loss && surface.has_target(FaultShape::PowerLoss);
        let crash = if is_power_loss { FaultShape::PowerLoss } else { FaultShape::Kill };
        rule.actions.retain(|action| surface.allows(*action, crash));
        rule.follow_up = rule.follow_up.filter(|follow_up| surface.allows(follow_up.action, crash));
        rule.late = rule.late.filter(|_| surface.allows_late_messages());
        if rule.actions.is_empty() {
            return false;
        }
        for (shape, percent) in ENVIRONMENTS {
            if draw.percent(percent) && surface.has_target(shape) {
                self.draw_environment(shape.family(), draw);
            }
        }
        self.add_to_phases(rule, crash);
        true
    }

    /// Lets messages arrive a second time, and adds no other fault. Returns false if the scenario does not allow that.
    ///
    /// It is a rule without actions, so that an edit of the schedule can bound the copies as it does those of other rules.
    pub(super) fn add_late_copies(&mut self, timeout: Nanos, draw: &mut Draw) -> bool {
        let is_allowed = self.surface.allows_late_messages();
        if is_allowed {
            self.add_to_phases(late_copies(timeout, draw), FaultShape::Kill);
        }
        is_allowed
    }

    fn add_to_phases(&mut self, mut rule: TriggerRule, crash: FaultShape) {
        let surface = self.surface;
        for phase in self.phases.iter().filter(|phase| phase.end - phase.start > MARGIN) {
            rule.lasts = phase.end - MARGIN - phase.start;
            // Each restart of a program costs real time.
            rule.is_renewed = rule.lasts > ROUND && surface.kernel_faults.is_none();
            rule.limits = surface.limits(&rule, crash);
            let strike =
                PlannedStrike::new(surface.servers(None)[0], StrikeEffect::Triggers(Box::new(rule.clone())));
            self.schedule.faults.push(Timed::new(phase.start, strike));
        }
    }
}

/// Draws which timers set the pace of triggers that learn it during the run. A long timer is more often for housekeeping
/// than a timeout, and few strikes fit into a run at its pace.
pub(crate) fn draw_pace(schedule: &mut Schedule, draws: &Draws) {
    let prefers_short_timers = draws.of("pace").percent(SHORT_TIMERS_PERCENT);
    for rule in schedule.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
        rule.prefers_short_timers = prefers_short_timers;
    }
}

/// Draws a schedule for programs with triggers as its default faults, if the cluster allows any.
pub fn triggered_schedule(surface: &RuleSurface<'_>, draws: &Draws, has_crashes: bool) -> Option<Schedule> {
    let schedule = surface.schedule_with(draws, &|draft| {
        let mut draw = draws.of("triggers");
        draft.add_trigger_rule(of_programs(has_crashes, &mut draw), &mut draw);
    });
    schedule.has_triggers().then_some(schedule)
}
