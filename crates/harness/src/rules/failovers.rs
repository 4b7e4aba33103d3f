//! Rolling outages, which force failovers (`docs/simulating/steering.md`).
//!
//! The episodes of the default rules are short, take any server, and leave time to recover. So they seldom outlast the
//! lease of a primary, and nearly never interrupt several leaders in a row. In a rolling outage the replicas of one group
//! take *turns*: a minority is out of service at any time, and returns at the instant at which the next one leaves.

use super::programs::{SEED_CYCLE, default_strike, default_targets, is_quiet};
use super::shapes::shuffle;
use super::{FaultShape, HostKind, RuleSurface};
use crate::sampler::environment::calm_disk;
use crate::sampler::generic::FaultFamily;
use crate::sampler::{Draw, Draws, MILLI};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Nanos, Network, Schedule, Timed};
use std::ops::{Range, RangeInclusive};

/// The places in the cycle of the seeds with a rolling outage.
const SLOW_SEED: u64 = 1;
const FAST_SEED: u64 = 4;
/// In a larger group few turns would meet the leader, and each would cut many links.
const GROUP_SIZES: RangeInclusive<usize> = 2..=12;
/// The shapes of slow turns, with their weights. A deposed primary does most harm while its clients still reach it.
const SLOW_SHAPES: &[(FaultShape, usize)] = &[(FaultShape::Minority, 7), (FaultShape::Pause, 1)];
/// The shapes of fast turns. Restarts are rare, because they cost real time and often take longer than a turn.
const FAST_SHAPES: &[(FaultShape, usize)] = &[
    (FaultShape::Minority, 4),
    (FaultShape::OneWay, 4),
    (FaultShape::Isolation, 1),
    (FaultShape::Pause, 1),
    (FaultShape::Kill, 2),
    (FaultShape::PowerLoss, 1),
];
/// The share of the outages that only cut links, with a calm network and calm disks. Logs diverge most if a deposed leader
/// keeps running and each election is quick.
const ONLY_CUTS_PERCENT: u64 = 67;
/// The share of the outages in which each turn draws its own shape.
const MIXED_PERCENT: u64 = 50;
/// The share of the outages that leave a bare majority. The others take one replica at a time.
const BARE_MAJORITY_PERCENT: u64 = 70;
/// Few programs detect a failure sooner than this.
const SHORTEST_TURN: Nanos = 100 * MILLI;
/// The number of fast turns that have to fit, so that three leaders can fail and a fourth can follow.
const FEWEST_FAST_TURNS: u64 = 4;
/// An outage ends at these numbers of turns and of restarts, so that its plan stays small and cheap.
const MOST_TURNS: usize = 64;
const MOST_RESTARTS: usize = 8;
/// The probabilities that a cut also separates the replicas from another program. That may be the lock service, which has
/// to notice the loss, or a proxy, which has to go on sending requests.
const FAR_PERCENTS: [u64; 3] = [100, 100, 50];

/// Replaces the default faults of a schedule by a rolling outage of one of these groups of replicas, if the seed is due
/// for one and the scenario allows it. Returns whether it did.
pub fn add_rolling_outage(
    surface: &RuleSurface<'_>,
    groups: &[Vec<u8>],
    schedule: &mut Schedule,
    seed: u64,
    draws: &Draws,
) -> bool {
    let is_fast = match seed % SEED_CYCLE {
        SLOW_SEED => false,
        FAST_SEED => true,
        _ => return false,
    };
    replace_by_outage(surface, groups, schedule, is_fast, draws)
}

/// Does the same for any seed.
pub(super) fn replace_by_outage(
    surface: &RuleSurface<'_>,
    groups: &[Vec<u8>],
    schedule: &mut Schedule,
    is_fast: bool,
    draws: &Draws,
) -> bool {
    let mut draw = draws.of("rolling outage");
    let outages =
        Vec::from_iter(groups.iter().filter_map(|group| RollingOutage::new(surface, group, is_fast)));
    if outages.is_empty() {
        return false;
    }
    let mut outage = draw.one_of(&Vec::from_iter(&outages)).clone();
    let is_cut = |shape: &FaultShape| shape.family() == FaultFamily::Partitions;
    let has_only_cuts = outage.shapes.iter().any(is_cut) && draw.percent(ONLY_CUTS_PERCENT);
    if has_only_cuts {
        outage.shapes.retain(is_cut);
    }
    let mut faults = outage.faults(&mut draw);
    faults.retain(|timed| !is_quiet(schedule, timed.at));
    if faults.is_empty() {
        return false;
    }
    // Any further outage would take the majority away. Slow links and disks only prolong each step of a failover.
    schedule.faults.retain(|timed| match timed.fault.strike() {
        Some(strike) => !strike.rule.is_empty() || matches!(strike.effect, StrikeEffect::Quiet { .. }),
        None if has_only_cuts => timed.fault == Fault::Heal,
        None => matches!(timed.fault, Fault::Heal | Fault::Degrade { .. } | Fault::DiskDegrade { .. }),
    });
    if has_only_cuts {
        schedule.network = Network::lan();
        schedule.disk = calm_disk();
    }
    schedule.faults.extend(faults);
    schedule.faults.shared_sort_by_key(|timed| timed.at);
    true
}

/// Draws a cut between some replicas and the rest of their group. Clients reach both sides.
pub fn replica_cut(
    surface: &RuleSurface<'_>,
    group: &[u8],
    near: &[u8],
    lasts: Nanos,
    draw: &mut Draw,
) -> PlannedStrike {
    let sides = [near.to_vec(), far_side(surface, group, near, draw)];
    PlannedStrike::new(near[0], StrikeEffect::Split { sides, lasts })
}

/// Draws the servers that some replicas do not reach: their peers, and all instances of some other programs.
fn far_side(surface: &RuleSurface<'_>, group: &[u8], near: &[u8], draw: &mut Draw) -> Vec<u8> {
    let percent = draw.one_of(&FAR_PERCENTS);
    let mut programs = Vec::from_iter(surface.hosts.iter().map(|host| host.program));
    programs.dedup();
    programs.retain(|_| draw.percent(percent));
    surface.nodes(&|node, host| {
        let is_far = group.contains(&node) || programs.contains(&host.program);
        host.kind == HostKind::Server && is_far && !near.contains(&node)
    })
}

/// A rolling outage that a scenario allows.
#[derive(Clone)]
struct RollingOutage<'a> {
    surface: &'a RuleSurface<'a>,
    group: &'a [u8],
    /// Whether a turn is meant to interrupt a failover, and not to outlast it.
    is_fast: bool,
    /// The shapes from which no replica is spared, each as often as it is to be drawn.
    shapes: Vec<FaultShape>,
}

impl<'a> RollingOutage<'a> {
    fn new(surface: &'a RuleSurface<'a>, group: &'a [u8], is_fast: bool) -> Option<Self> {
        let mut shapes = Vec::new();
        for &(shape, weight) in if is_fast { FAST_SHAPES } else { SLOW_SHAPES } {
            let targets = default_targets(surface, shape, HostKind::Server, &[shape.family()]);
            if surface.mix.families.contains(&shape.family())
                && group.iter().all(|node| targets.contains(node))
            {
                shapes.extend(vec![shape; weight]);
            }
        }
        let has_time = surface.length() >= FEWEST_FAST_TURNS * SHORTEST_TURN;
        (has_time && GROUP_SIZES.contains(&group.len()) && !shapes.is_empty()).then_some(RollingOutage {
            surface,
            group,
            is_fast,
            shapes,
        })
    }

    /// Draws the times of the turns.
    fn turns(&self, draw: &mut Draw) -> Vec<Range<Nanos>> {
        let window = &self.surface.mix.window;
        let whole = self.surface.length();
        // It begins when the clients have done some of their work, which judges may expect.
        let mut start = window.start + draw.between(whole / 10, whole / 6);
        if !self.is_fast {
            // One turn outlasts the longest lease, and one for each replica is sure to meet the primary.
            let count = draw.one_of(&[1, 2, self.group.len() as u64, self.group.len() as u64]);
            let length = (window.end - start) / count;
            return (0..count).map(|turn| start + turn * length..start + (turn + 1) * length).collect();
        }
        // A turn has to take about as long as a failover. That time is unknown, so each magnitude is equally likely.
        let lengths = std::iter::successors(Some(SHORTEST_TURN), |length| Some(length + length / 8));
        let usual =
            draw.one_of(&Vec::from_iter(lengths.take_while(|length| *length <= whole / FEWEST_FAST_TURNS)));
        let mut turns = Vec::new();
        while start < window.end && turns.len() < MOST_TURNS {
            let end = window.end.min(start + draw.between(usual - usual / 8, usual + usual / 8));
            turns.push(start..end);
            start = end;
        }
        turns
    }

    fn faults(&self, draw: &mut Draw) -> Vec<Timed> {
        let size = if draw.percent(BARE_MAJORITY_PERCENT) { ((self.group.len() - 1) / 2).max(1) } else { 1 };
        let only_shape = (!draw.percent(MIXED_PERCENT)).then(|| draw.one_of(&self.shapes));
        let mut order = self.group.to_vec();
        shuffle(&mut order, draw);
        let mut faults = Vec::new();
        let mut restarts = 0;
        for turn in self.turns(draw) {
            let shape = only_shape.unwrap_or_else(|| draw.one_of(&self.shapes));
            if matches!(shape, FaultShape::Kill | FaultShape::PowerLoss) {
                restarts += size;
            }
            if restarts > MOST_RESTARTS {
                break;
            }
            for strike in self.strikes(shape, &order[..size], turn.end - turn.start, draw) {
                // Scenarios of protocols edit what was drawn, and expect plain faults.
                let plain = strike.effect.parts();
                let is_plain = self.surface.kernel_faults.is_none() || plain.len() == 1;
                let entries = if is_plain { plain } else { vec![strike.into()] };
                faults.extend(entries.into_iter().map(|fault| Timed::new(turn.start, fault)));
            }
            // Any of the others may lead by now, including the one that has led before.
            if self.is_fast {
                shuffle(&mut order[size..], draw);
            }
            order.rotate_left(size);
        }
        faults
    }

    /// Draws the strikes that take some replicas out of service.
    fn strikes(&self, shape: FaultShape, near: &[u8], lasts: Nanos, draw: &mut Draw) -> Vec<PlannedStrike> {
        let &RollingOutage { surface, group, .. } = self;
        let shape = match shape {
            // Processes have no clients to keep, so one fault does the same as many cut links.
            FaultShape::Minority if surface.kernel_faults.is_none() => FaultShape::Isolation,
            FaultShape::Minority => return vec![replica_cut(surface, group, near, lasts, draw)],
            // A replica that still receives follows the elections, and so can win the next one as soon as it returns.
            FaultShape::OneWay => {
                let far = far_side(surface, group, near, draw);
                let mute = |&from: &u8| {
                    let cuts = far.iter().map(|&to| Fault::Sever { from, to, lasts });
                    PlannedStrike::new(from, StrikeEffect::Faults(cuts.collect()))
                };
                return near.iter().map(mute).collect();
            }
            _ => shape,
        };
        near.iter().filter_map(|node| default_strike(surface, shape, *node, lasts, draw)).collect()
    }
}
