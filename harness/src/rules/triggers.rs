//! Draws the triggers of a seed, which strike a node right after it has done something rare.
//!
//! Each value is drawn from a list, because different bugs need different ones. Times are in thousandths of the protocol's
//! timeout, which the world learns during the run.

#[cfg(test)]
mod tests;

use super::drawing::ScheduleDraft;
use super::programs::default_targets;
use super::shares::SeedKind;
use super::{FaultShape, FaultSurface, HostKind};
use crate::sampler::generic::FaultFamily;
use crate::sampler::{Draw, MILLI, environment};
use seedfast_sim::__private::TriggerAction::{
    self, Crash, CrashAll, CrashAndDelay, Delay, Hold, Isolate, IsolateAndStall, Mute, Pause, Stall,
};
use seedfast_sim::__private::{LateSelection, RelativeTime, TriggerRule, TriggerTimes};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, Disk, Fault, Loss, Nanos, Network, Target, Timed};

/// The greatest latency, whatever the timeout is.
const LONGEST_LATENCY: Nanos = 100 * MILLI;
/// The longest sync, as in other seeds. One that is in flight outlasts the heal.
const LONGEST_SYNC: Nanos = 600 * MILLI;
/// The time from the end of the triggers to the end of their phase. Any other fault of that instant would be taken for a
/// limit, so it is not a round number.
const MARGIN: Nanos = 137;

/// The share of the seeds whose clocks differ, and of those whose network also loses or damages messages.
const ENVIRONMENTS: [(FaultShape, u64); 2] = [(FaultShape::ClockDrift, 45), (FaultShape::LossyNetwork, 10)];
/// A power loss destroys more, but only a kill lets old writes land during a recovery.
const POWER_LOSS_PERCENT: u64 = 80;

/// The sets of actions of each kind of seed. They are small, because a deep bug needs the same action several times, and
/// any other one tends to undo what those have prepared.
const CUT_ACTIONS: &[&[TriggerAction]] =
    &[&[Isolate], &[Isolate], &[Hold], &[Isolate, Hold], &[Isolate, Hold], &[Isolate, Mute], &[Hold, Pause]];
const CRASH_ACTIONS: &[&[TriggerAction]] = &[
    &[Crash],
    &[Crash, Isolate],
    &[Crash, Hold],
    &[Crash, Crash, Delay],
    &[Crash, CrashAll, Isolate],
    &[CrashAndDelay, Isolate],
];
const DISK_ACTIONS: &[&[TriggerAction]] =
    &[&[IsolateAndStall], &[IsolateAndStall, Isolate], &[Isolate], &[Stall, Hold]];
const BUSY_ACTIONS: &[&[TriggerAction]] = &[&[CrashAll], &[Crash], &[Crash, Crash]];
const LATE_ACTIONS: &[&[TriggerAction]] =
    &[&[Isolate], &[Isolate], &[Isolate, Hold], &[Crash, Isolate], &[CrashAndDelay]];

/// Draws a rule without its duration and its limits, unless this kind of seed has no triggers.
fn draw_rule(kind: SeedKind, nodes: u8, draw: &mut Draw) -> Option<TriggerRule> {
    let (actions, syncs): (_, &[RelativeTime]) = match kind {
        SeedKind::TriggeredCuts => (CUT_ACTIONS, &[0, 30]),
        SeedKind::TriggeredCrashes => (CRASH_ACTIONS, &[0, 30, 150]),
        SeedKind::TriggeredStalls => (DISK_ACTIONS, &[150, 300]),
        SeedKind::LateMessages => (LATE_ACTIONS, &[0, 30]),
        _ => return None,
    };
    // Several elections have to fit into a run with cuts, whereas a crash has to fall between two messages.
    let latency =
        draw.one_of(if kind == SeedKind::TriggeredCuts { &[10, 10, 30, 60] } else { &[10, 30, 60, 120] });
    let mut rule = TriggerRule {
        ticks: draw.one_of(&[1, 4, 10, 20]),
        salt: draw.between(0, u32::MAX.into()) as u32,
        armed: draw.one_of(&[300_000, 300_000, 500_000, 500_000, 1_000_000]),
        actions: draw.one_of(actions).to_vec(),
        interval: draw.one_of(&[300, 500, 700, 700, 1_000, 2_000]),
        times: TriggerTimes {
            // With a delay, some of the node's last messages still arrive.
            delay: draw.one_of(&[0, 0, 0, 0, 2 * latency]),
            outage: draw.one_of(if kind == SeedKind::TriggeredStalls {
                &[1_200, 2_500, 8_000]
            } else {
                &[2_500, 8_000, 8_000]
            }),
            downtime: draw.one_of(&[20, 20, 200, 1_000]),
            lateness: draw.one_of(&[1_000, 4_000, 8_000, 8_000]),
        },
        latency,
        syncs: vec![draw.one_of(syncs); nodes.into()],
        ..TriggerRule::default()
    };
    if kind == SeedKind::TriggeredStalls {
        rule.busy_actions = draw.one_of(BUSY_ACTIONS).to_vec();
        // One disk may be slower than the others.
        *rule.syncs.get_mut(usize::from(draw.node(nodes)))? *= draw.one_of(&[1, 3]);
    } else if kind == SeedKind::LateMessages {
        // A protocol makes no progress if most of its messages are missing, but any number may arrive twice.
        let (share, is_copy) = draw.one_of(&[
            (50_000, false),
            (250_000, false),
            (300_000, true),
            (1_000_000, true),
            (1_000_000, true),
        ]);
        rule.late = Some(LateSelection { share, is_copy });
    }
    Some(rule)
}

impl FaultSurface<'_> {
    /// Returns the nodes that the default rules may strike with a shape.
    fn exposed_to(&self, shape: FaultShape) -> Vec<u8> {
        let family = shape.family();
        let needs_peers = matches!(family, FaultFamily::Partitions | FaultFamily::Messages);
        if !self.mix.families.contains(&family) || (needs_peers && self.mix.nodes < 2) {
            return Vec::new();
        }
        default_targets(self, shape, HostKind::Server, &[family])
    }

    /// Whether all links may be slow.
    fn allows_latency(&self) -> bool {
        let exposed = self.exposed_to(FaultShape::SlowNetwork);
        !exposed.is_empty() && exposed == self.servers(None)
    }

    /// Whether messages may be very late. Timeouts in a test without partitions may rely on a bound.
    fn allows_late_messages(&self) -> bool {
        self.allows_latency() && self.exposed_to(FaultShape::Clog) == self.servers(None)
    }

    fn has_target(&self, shape: FaultShape) -> bool {
        !self.exposed_to(shape).is_empty()
    }

    fn allows(&self, action: TriggerAction, crash: FaultShape) -> bool {
        match action {
            Crash | CrashAll => self.has_target(crash),
            CrashAndDelay => self.has_target(crash) && self.allows_late_messages(),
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
        let has = |actions: &[TriggerAction]| {
            rule.actions.iter().chain(&rule.busy_actions).any(|own| actions.contains(own))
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
        add(has(&[Crash, CrashAll, CrashAndDelay]), crash, &|node| Fault::Crash {
            target: Target::Node(node),
            loss,
            cut: Cut::Now,
            restart_after: Some(lasts),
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
    pub(super) fn add_triggers(&mut self, kind: SeedKind, draw: &mut Draw) -> bool {
        let surface = self.surface;
        let Some(mut rule) = draw_rule(kind, surface.mix.nodes, draw) else { return false };
        let prefers_power_loss = draw.percent(POWER_LOSS_PERCENT) || !surface.has_target(FaultShape::Kill);
        let is_power_loss = prefers_power_loss && surface.has_target(FaultShape::PowerLoss);
        let crash = if is_power_loss { FaultShape::PowerLoss } else { FaultShape::Kill };
        rule.actions.retain(|action| surface.allows(*action, crash));
        rule.busy_actions.retain(|action| surface.allows(*action, crash));
        rule.late = rule.late.filter(|_| surface.allows_late_messages());
        if rule.actions.is_empty() {
            return false;
        }
        for (shape, percent) in ENVIRONMENTS {
            if draw.percent(percent) && surface.has_target(shape) {
                self.draw_environment(shape.family(), draw);
            }
        }
        for phase in self.phases.iter().filter(|phase| phase.end - phase.start > MARGIN) {
            let end = phase.end - MARGIN;
            rule.lasts = end - phase.start;
            let limits = surface.limits(&rule, crash);
            rule.limits = limits.len();
            let strike =
                PlannedStrike::new(surface.servers(None)[0], StrikeEffect::Triggers(Box::new(rule.clone())));
            self.schedule.faults.push(Timed { at: phase.start, fault: strike.fault() });
            self.schedule.faults.extend(limits.into_iter().map(|fault| Timed { at: end, fault }));
        }
        true
    }
}
