//! How many default faults a seed of executables has (`docs/simulating/steering.md`, "The default faults").
//!
//! The density follows from the seed's place in a short cycle. So a plan depends on its seed alone, and a campaign meets
//! every density within its first seeds, whatever its base.

use crate::cluster::Cluster;
use crate::cluster::plan::crashes::loss_of;
use seedfast_harness::rules::FaultShape::{
    self, Isolation, Kill, KillInWrite, Minority, Pause, PowerLoss, PowerLossInWrite,
};
use seedfast_harness::rules::HostKind;
use seedfast_harness::sampler::environment::calm_disk;
use seedfast_harness::sampler::{Draw, Draws, MILLI};
use seedfast_harness::{RuleSurface, SEED_CYCLE, default_strike, default_targets, is_quiet};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Network, Schedule, Target, Timed};
use std::collections::BTreeMap;

/// What a seed may spend on restarts.
#[derive(Clone, Copy)]
struct RestartBudget {
    /// The cost of all restarts in system calls, of which each server has an equal share.
    cost: u64,
    /// The number of restarts that a server may have at any cost.
    min_restarts: u64,
}

/// The small budget is about ten starts of Redis, one of PostgreSQL, or half a start of FastAPI.
const SMALL: RestartBudget = RestartBudget { cost: 10_000, min_restarts: 1 };
const MEDIUM: RestartBudget = RestartBudget { cost: 20_000, min_restarts: 2 };
const LARGE: RestartBudget = RestartBudget { cost: 80_000, min_restarts: 3 };

/// The faults of a light seed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LightFaults {
    /// Servers stall in turn for longer than their clients wait, and then get the requests and their retries at once.
    Pauses,
    /// Servers are cut off in turn for as long.
    Partitions,
    /// One program crashes. The others keep running, so that no restart repairs what they make of it.
    Crashes,
}

/// The light faults of consecutive seeds, of which each takes the first that the cluster allows, and their budgets.
/// Rolling and long outages replace the faults of some of the others.
const CYCLE: [(&[LightFaults], RestartBudget); SEED_CYCLE as usize] = [
    (&[LightFaults::Pauses, LightFaults::Partitions, LightFaults::Crashes], SMALL),
    (&[], SMALL),
    (&[LightFaults::Crashes, LightFaults::Partitions], MEDIUM),
    (&[], MEDIUM),
    (&[], SMALL),
    (&[], LARGE),
    (&[], SMALL),
];
/// One seed in seven cycles has no budget instead of the large one, for the bugs that take a storm of restarts.
const UNLIMITED_PERIOD: u64 = 7 * SEED_CYCLE;
const UNLIMITED_PLACE: u64 = UNLIMITED_PERIOD - 2;
/// A budget is for this much of `faults_for`. Longer runs get several, as they have several dense rounds.
const BUDGET_SECONDS: u64 = 10;
const MAX_BUDGETS: u64 = 4;
/// How often the time before the first light fault may be halved, because a short workload may soon be over.
const MAX_HALVINGS: u64 = 6;

impl LightFaults {
    /// Returns the shapes, each as often as it is to be drawn.
    fn shapes(self) -> &'static [FaultShape] {
        match self {
            Self::Pauses => &[Pause],
            Self::Partitions => &[Minority, Minority, Isolation],
            // A program may never write, so every other crash does not wait for that.
            Self::Crashes => &[Kill, PowerLossInWrite, PowerLoss, KillInWrite],
        }
    }

    fn draw_count(self, draw: &mut Draw) -> u64 {
        match self {
            Self::Pauses | Self::Partitions => draw.between(2, 3),
            Self::Crashes => draw.between(3, 4),
        }
    }
}

/// Returns the items in a circle that begins at a drawn one.
fn rotated<T>(mut items: Vec<T>, draw: &mut Draw) -> Vec<T> {
    let first = draw.between(0, items.len().saturating_sub(1) as u64);
    items.rotate_left(first as usize);
    items
}

fn is_crash(fault: &Fault) -> bool {
    loss_of(fault).is_some()
}

fn is_disk_error(fault: &Fault) -> bool {
    matches!(fault, Fault::FailWrite { .. } | Fault::FailSync { .. } | Fault::DiskFull { .. })
}

/// Removes the faults of one kind beyond the number that each node is allowed. Other nodes keep all of theirs.
///
/// Those that remain follow each other from a drawn one on, so that crashes still overlap and meet recoveries. Faults of
/// one instant, such as a blackout, are kept or removed together.
fn thin(
    schedule: &mut Schedule,
    is_kind: fn(&Fault) -> bool,
    mut allowed: BTreeMap<u8, u64>,
    draw: &mut Draw,
) {
    let mut instants = BTreeMap::<u64, Vec<u8>>::new();
    for timed in schedule.faults.iter().filter(|timed| is_kind(&timed.fault)) {
        if let Some(Target::Node(node)) = timed.fault.target() {
            instants.entry(timed.at).or_default().push(node);
        }
    }
    for at in rotated(instants.keys().copied().collect(), draw) {
        if instants[&at].iter().all(|node| allowed.get(node) != Some(&0)) {
            for node in instants.remove(&at).unwrap_or_default() {
                allowed.entry(node).and_modify(|left| *left = left.saturating_sub(1));
            }
        }
    }
    schedule.faults.retain(|timed| !(is_kind(&timed.fault) && instants.contains_key(&timed.at)));
}

impl Cluster {
    /// Whether seeds differ in density. A seed of functions takes milliseconds, however many faults it has.
    pub(super) fn varies_density(&self) -> bool {
        self.draws_own_faults() && self.has_executables()
    }

    /// Replaces the default faults of a light seed, and returns whether it is one.
    pub(crate) fn lighten(
        &self,
        schedule: &mut Schedule,
        surface: &RuleSurface<'_>,
        seed: u64,
        draws: &Draws,
    ) -> bool {
        // The faults of a suite fit into one test, and are too short to outlast a timeout.
        if !self.varies_density() || !self.suites.is_empty() {
            return false;
        }
        let (choices, _) = CYCLE[(seed % SEED_CYCLE) as usize];
        // Rare bugs need many faults of several families, so every other cycle gives them the place of the other kinds.
        let is_due =
            |light: LightFaults| light == LightFaults::Pauses || (seed / SEED_CYCLE).is_multiple_of(2);
        let drawn = choices.iter().filter(|light| is_due(**light)).find_map(|light| {
            let mut faults = self.draw_light_faults(*light, surface, &mut draws.of("light faults"));
            faults.retain(|timed| !is_quiet(schedule, timed.at));
            (!faults.is_empty()).then_some((*light, faults))
        });
        let Some((light, faults)) = drawn else { return false };
        let stays = |strike: &PlannedStrike| {
            !strike.rule.is_empty() || matches!(strike.effect, StrikeEffect::Quiet { .. })
        };
        schedule.faults.retain(|timed| timed.fault == Fault::Heal || timed.fault.strike().is_some_and(stays));
        schedule.network = Network::lan();
        schedule.clocks.clear();
        // A slow disk widens the time in which a crash loses data.
        if light != LightFaults::Crashes {
            schedule.disk = calm_disk();
        }
        schedule.faults.splice(0..0, faults);
        schedule.faults.shared_sort_by_key(|timed| timed.at);
        true
    }

    /// Draws one fault for each part of the window. Shapes and targets take turns, so that few faults cover most of them.
    fn draw_light_faults(
        &self,
        light: LightFaults,
        surface: &RuleSurface<'_>,
        draw: &mut Draw,
    ) -> Vec<Timed> {
        let targets_of =
            |shape: FaultShape| default_targets(surface, shape, HostKind::Server, &[shape.family()]);
        let mut shapes = rotated(light.shapes().to_vec(), draw);
        shapes
            .retain(|shape| self.faults.families.contains(&shape.family()) && !targets_of(*shape).is_empty());
        let Some(first_shape) = shapes.first() else { return Vec::new() };
        let mut nodes = rotated(targets_of(*first_shape), draw);
        if light == LightFaults::Crashes {
            let program_of = |node: u8| surface.hosts[usize::from(node)].program;
            let program = program_of(nodes[0]);
            nodes.retain(|node| program_of(*node) == program);
        }
        let window = &surface.mix.window;
        let count = light.draw_count(draw);
        let part = (window.end - window.start) / count;
        let turns = shapes.into_iter().cycle().zip(nodes.into_iter().cycle()).zip(0..count);
        let allowed = turns.filter(|((shape, node), _)| targets_of(*shape).contains(node));
        Vec::from_iter(allowed.filter_map(|((shape, node), index)| {
            let lasts = match light {
                LightFaults::Pauses | LightFaults::Partitions => draw.between(part / 3 * 2, part / 8 * 7),
                // The program has to work again before its next crash.
                LightFaults::Crashes => draw.between(0, part / 4),
            };
            let mut offset = draw.between(0, part - lasts);
            if index == 0 {
                offset >>= draw.between(0, MAX_HALVINGS);
            }
            let strike = default_strike(surface, shape, node, lasts.max(MILLI), draw)?;
            Some(Timed { at: window.start + index * part + offset, fault: plain_fault(strike) })
        }))
    }

    /// Keeps the costs that a boot has measured for the servers.
    pub(crate) fn note_start_costs(&mut self, costs: &[(u8, u64)]) {
        let hosts = self.fault_surface().hosts;
        let servers = costs.iter().filter(|(node, _)| hosts[usize::from(*node)].kind == HostKind::Server);
        self.crashes.start_costs.extend(servers.copied());
    }

    /// Removes the default faults whose restarts exceed the seed's budget. Those of rules and scripts stay.
    pub(crate) fn limit_restarts(&self, schedule: &mut Schedule, seed: u64, draws: &Draws) {
        if !self.varies_density() || seed % UNLIMITED_PERIOD == UNLIMITED_PLACE {
            return;
        }
        let (_, budget) = CYCLE[(seed % SEED_CYCLE) as usize];
        let budgets = (self.faults.duration.as_secs() / BUDGET_SECONDS).clamp(1, MAX_BUDGETS);
        let costs = &self.crashes.start_costs;
        let mut allowed = BTreeMap::new();
        for (node, cost) in costs {
            let share = budgets * budget.cost / costs.len() as u64;
            // With the rounding, a small change of a program seldom changes its plans.
            allowed.insert(*node, (share >> cost.max(&1).ilog2()).max(budget.min_restarts));
        }
        let mut draw = draws.of("restart budget");
        thin(schedule, is_crash, allowed.clone(), &mut draw);
        // Many servers exit at a disk error. It counts separately, because its damage often shows only after a crash.
        thin(schedule, is_disk_error, allowed, &mut draw);
    }
}

/// Returns a strike in the form that the default rules give it, by which crashes are recognised.
fn plain_fault(strike: PlannedStrike) -> Fault {
    match &strike.effect.parts()[..] {
        [only] => only.clone(),
        _ => strike.into(),
    }
}
