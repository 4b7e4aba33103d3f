//! The triggers of each kind of seed.
//!
//! Each value is drawn from a list, because different bugs need different ones. Times are in thousandths of the protocol's
//! timeout, which the world learns during the run. The sets of actions are small, because a deep bug needs the same action
//! several times, and any other one tends to undo what those have prepared.

use crate::sampler::Draw;
use seedfast_sim::TriggerAction::{
    self, Crash, CrashAll, CrashAndDelay, CrashInWrite, Delay, Hold, Isolate, IsolateAndStall, Mute, Pause,
    Stall,
};
use seedfast_sim::{FollowUp, LateSelection, Nanos, RelativeTime, TriggerRule, TriggerTimes};

type ActionSets = &'static [&'static [TriggerAction]];

const CUT_ACTIONS: ActionSets = &[
    &[Isolate],
    &[Isolate],
    &[Isolate],
    &[Hold],
    &[Isolate, Hold],
    &[Isolate, Hold],
    &[Isolate, Mute],
    &[Hold, Pause],
];
const CRASH_ACTIONS: ActionSets = &[
    &[Crash],
    &[Crash, Isolate],
    &[Crash, Hold],
    &[Crash, Crash, Delay],
    &[Crash, CrashAll, Isolate],
    &[CrashAndDelay, Isolate],
];
const LATE_ACTIONS: ActionSets =
    &[&[Isolate], &[Isolate], &[Isolate, Hold], &[Crash, Isolate], &[CrashAndDelay]];
const PROGRAM_CRASH_ACTIONS: ActionSets =
    &[&[CrashInWrite], &[Crash, CrashInWrite, CrashInWrite], &[Crash, CrashInWrite, Isolate]];
/// The share of the seeds whose strikes are delayed, so that some of the node's last messages still arrive.
const DELAYED_PERCENT: u64 = 12;
/// The share of the seeds with stalls in which the node is also cut off.
const ISOLATED_STALL_PERCENT: u64 = 85;

/// What the triggers of a seed mostly do.
#[derive(Clone, Copy)]
pub(in crate::rules) enum TriggerPattern {
    Cuts,
    Crashes,
    Stalls,
    LateMessages,
}

/// Draws a rule without its duration and its limits.
pub(super) fn draw_rule(pattern: TriggerPattern, nodes: u8, draw: &mut Draw) -> TriggerRule {
    let (mut rule, syncs): (_, &[RelativeTime]) = match pattern {
        TriggerPattern::Cuts => (cuts(draw), &[0, 30]),
        TriggerPattern::Crashes => (crashes(draw), &[0, 30, 150]),
        TriggerPattern::Stalls => (stalls(draw), &[150, 150, 300]),
        TriggerPattern::LateMessages => (late_messages(draw), &[0, 30]),
    };
    rule.syncs = vec![draw.one_of(syncs); nodes.into()];
    if draw.percent(DELAYED_PERCENT) {
        rule.times.delay = 2 * rule.latency;
    }
    rule
}

/// The timers of a program say little about the delays that it tolerates, so links and disks keep their speed.
pub(super) fn of_programs(has_crashes: bool, draw: &mut Draw) -> TriggerRule {
    if !has_crashes {
        return TriggerRule { latency: 0, ..cuts(draw) };
    }
    let mut rule = usual(PROGRAM_CRASH_ACTIONS, draw);
    // Restarts cost real time, so a short timer must not set their pace.
    rule.ticks = u8::MAX;
    rule.interval = draw.one_of(&[300, 500, 700]);
    rule.times.downtime = 20;
    rule.latency = 0;
    rule
}

/// The copies of some seeds arrive while a procedure still runs, and those of others long after it.
pub(super) fn late_copies(timeout: Nanos, draw: &mut Draw) -> TriggerRule {
    TriggerRule {
        timeout: Some(timeout),
        late: Some(LateSelection { share: draw.one_of(&[300_000, 1_000_000, 1_000_000]), is_copy: true }),
        times: TriggerTimes { lateness: draw.one_of(&[100, 1_000, 4_000, 8_000]), ..TriggerTimes::default() },
        ..TriggerRule::default()
    }
}

fn usual(actions: ActionSets, draw: &mut Draw) -> TriggerRule {
    TriggerRule {
        ticks: draw.one_of(&[1, 4, 10, 20]),
        salt: draw.between(0, u32::MAX.into()) as u32,
        armed: draw.one_of(&[300_000, 300_000, 500_000, 500_000, 1_000_000]),
        actions: draw.one_of(actions).to_vec(),
        interval: draw.one_of(&[300, 500, 700, 1_000, 1_000, 2_000]),
        times: TriggerTimes {
            outage: draw.one_of(&[2_500, 8_000, 8_000]),
            downtime: draw.one_of(&[20, 20, 200, 1_000]),
            lateness: draw.one_of(&[1_000, 4_000, 8_000, 8_000]),
            ..TriggerTimes::default()
        },
        latency: draw.one_of(&[10, 30, 60, 120]),
        ..TriggerRule::default()
    }
}

/// Several elections have to fit into the run, so links are fast and strikes frequent.
fn cuts(draw: &mut Draw) -> TriggerRule {
    let mut rule = usual(CUT_ACTIONS, draw);
    rule.latency = draw.one_of(&[10, 10, 30]);
    rule.interval = draw.one_of(&[300, 300, 500, 700, 700, 1_000]);
    rule
}

fn crashes(draw: &mut Draw) -> TriggerRule {
    let mut rule = usual(CRASH_ACTIONS, draw);
    rule.times.stall_before_crash = draw.one_of(&[0, 0, 300]);
    rule
}

/// A node returns with outdated writes in flight, and the cluster crashes while it replaces them.
fn stalls(draw: &mut Draw) -> TriggerRule {
    let is_isolated = draw.percent(ISOLATED_STALL_PERCENT);
    let mut rule = usual(if is_isolated { &[&[IsolateAndStall]] } else { &[&[Stall, Hold]] }, draw);
    rule.follow_up = Some(FollowUp { action: CrashAll, chance: 200_000 });
    rule.latency = draw.one_of(&[10, 20]);
    rule.interval = draw.one_of(&[700, 1_200]);
    rule.times.outage = draw.one_of(&[1_200, 1_800, 2_500]);
    rule.times.stall_before_crash = 500;
    rule
}

fn late_messages(draw: &mut Draw) -> TriggerRule {
    let mut rule = usual(LATE_ACTIONS, draw);
    // A protocol makes no progress if most of its messages are missing, but any number may arrive twice.
    let (share, is_copy) = draw.one_of(&[
        (50_000, false),
        (250_000, false),
        (300_000, true),
        (1_000_000, true),
        (1_000_000, true),
    ]);
    rule.late = Some(LateSelection { share, is_copy });
    rule
}
