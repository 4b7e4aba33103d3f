//! The numbered schedules of an exploration.
//!
//! Schedule 0 has no deviation, and the children of a schedule have one more than it. Schedules are numbered
//! breadth-first, so the lowest one that fails has the fewest deviations. Only the number of children is stored for each
//! inner schedule; the children themselves are found by running it again.

use super::NumberedSchedules;
use super::options::ExplorationBounds;
use super::points::{self, DeviationCause, DeviationPoint};
use crate::base::user_error::UserError;
use crate::run::rerun::Subject;
use crate::run::trial::Trial;
use seedfast_sim::scope::{DeviationKind, ExplorationScope};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, Plan, Scenario, Timed, World};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Maximum number of expansions that are kept. Workers take schedules in order, so they need only the latest ones.
const CACHED: usize = 256;

/// A schedule that was run, and its children.
pub(super) struct Expansion {
    deviations: Vec<DeviationPoint>,
    /// The further deviation of each child.
    pub(super) children: Vec<DeviationPoint>,
    /// Number of children that were left out as equivalent.
    pub(super) skipped: u64,
    /// Whether it broke an invariant. It has no children then.
    pub(super) is_broken: bool,
}

pub(crate) struct ScheduleSpace {
    pub(super) scenario: &'static dyn Scenario,
    pub(super) bounds: ExplorationBounds,
    /// The run from which all others deviate.
    undisturbed: Plan,
    request_for_offers: Option<Timed>,
    tree: Mutex<ScheduleTree>,
}

struct ScheduleTree {
    /// The children of schedule `n` have the numbers `first_child[n]..first_child[n + 1]`.
    first_child: Vec<u64>,
    cache: BTreeMap<usize, Arc<Expansion>>,
}

impl ScheduleSpace {
    /// Creates a space in which only schedule 0 has a number yet.
    pub(crate) fn new(
        scenario: &'static dyn Scenario,
        scope: ExplorationScope,
        bounds: ExplorationBounds,
    ) -> Self {
        let tree = Mutex::new(ScheduleTree { first_child: vec![1], cache: BTreeMap::new() });
        ScheduleSpace {
            scenario,
            bounds,
            undisturbed: scope.plan.clone(),
            request_for_offers: scope.request_for_offers.clone(),
            tree,
        }
    }

    fn tree(&self) -> MutexGuard<'_, ScheduleTree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Numbers the children of the next schedules, given how many each of them has.
    pub(super) fn number_children(&self, counts: &[u64]) {
        let first_child = &mut self.tree().first_child;
        for count in counts {
            first_child.push(first_child[first_child.len() - 1] + count);
        }
    }

    /// Runs a schedule and finds its children.
    pub(super) fn expand(&self, world: &mut World, number: u64) -> Result<Expansion, UserError> {
        let deviations = self.deviations(world, number)?;
        let mut plan = self.plan(&deviations);
        plan.schedule.faults.extend(self.request_for_offers.clone());
        let (outcome, trace) =
            Subject { scenario: self.scenario, seed: self.bounds.seed, plan: &plan }.record(world)?;
        if outcome.broken.is_some() {
            return Ok(Expansion { deviations, children: Vec::new(), skipped: 0, is_broken: true });
        }
        let after = deviations.last().map(|last| last.position);
        let mut children = points::find(&trace, plan.schedule.nodes, &self.bounds, after);
        let skipped =
            children.extract_if(.., |child| child.is_equivalent && self.bounds.skips_equivalent).count();
        Ok(Expansion { deviations, children, skipped: skipped as u64, is_broken: false })
    }

    pub(super) fn deviations(
        &self,
        world: &mut World,
        number: u64,
    ) -> Result<Vec<DeviationPoint>, UserError> {
        if number == 0 {
            return Ok(Vec::new());
        }
        let (parent, siblings) = {
            let first_child = &self.tree().first_child;
            let parent = first_child.partition_point(|first| *first <= number) - 1;
            (parent, first_child[parent]..first_child[parent + 1])
        };
        let expansion = self.cached(world, parent)?;
        if expansion.children.len() as u64 != siblings.end - siblings.start {
            return Err(UserError::new(format!(
                "two runs of schedule {parent} of `{}` differed, so those that extend it are unknown; --rerun 100 shows \
                 the difference",
                self.scenario.name()
            )));
        }
        let last = &expansion.children[(number - siblings.start) as usize];
        Ok(expansion.deviations.iter().chain([last]).cloned().collect())
    }

    fn cached(&self, world: &mut World, number: usize) -> Result<Arc<Expansion>, UserError> {
        if let Some(expansion) = self.tree().cache.get(&number) {
            return Ok(expansion.clone());
        }
        let expansion = Arc::new(self.expand(world, number as u64)?);
        // A run that was cancelled lacks its children.
        if crate::run::executor::is_overdue() {
            return Ok(expansion);
        }
        let cache = &mut self.tree().cache;
        if cache.len() >= CACHED {
            cache.clear();
        }
        cache.insert(number, expansion.clone());
        Ok(expansion)
    }

    fn plan(&self, deviations: &[DeviationPoint]) -> Plan {
        let (mut of_world, offered): (Vec<_>, Vec<_>) =
            deviations.iter().partition(|point| matches!(point.cause, DeviationCause::World(_)));
        // Early timers and commands cause turns. Deviations of the same instant count those, so they strike first.
        of_world.shared_sort_by_key(|point| point.kind == DeviationKind::Timer);
        let mut plan = self.undisturbed.clone();
        let faults = &mut plan.schedule.faults;
        faults.splice(0..0, of_world.into_iter().map(DeviationPoint::fault));
        faults.shared_sort_by_key(|timed| timed.at);
        // The world never sees these. As the last faults, they do not change the numbers of the others in the trace.
        faults.extend(offered.into_iter().map(DeviationPoint::fault));
        plan
    }
}

impl NumberedSchedules for ScheduleSpace {
    fn trial(&self, world: &mut World, number: u64) -> Result<Trial, UserError> {
        Ok(Trial { seed: self.bounds.seed, plan: self.plan(&self.deviations(world, number)?) })
    }
}
