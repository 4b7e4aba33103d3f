//! Decides which rare branches the nodes take (`docs/protocols/search.md`).
//!
//! A branch is identified by its node, its name, its instant, and the number of earlier calls in that instant. So a plan
//! that lists those which a run has drawn repeats that run.
//!
//! A shrunk bundle lists each branch as `{ at = "1.2s", kind = "branch", node = 1, name = "short-batch", skip = 0 }`. The
//! node takes that branch when it next asks for the name, after `skip` further calls.

use seedfast_boundary::{Instant, NodeId};
use seedfast_harness::sampler::{Draw, Draws};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{BTreeMap, Nanos, Plan, PlanKey, Timed};
use seedfast_typed::BranchOracle;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The chances that a call takes its branch. With 0, a name is off in its seed, so that no branch hides another in all seeds.
const CHANCES: [u64; 6] = [0, 0, 0, 5, 25, 75];
/// After half of the times that it is taken, a name rests for up to this fraction of the faults. So one that is asked for at every
/// message gets a few dozen, spread over the run.
const RESTS_PER_RUN: u64 = 8;

/// One name in one run.
struct NamedBranch {
    draw: Draw,
    percent: u64,
    rests_until: Nanos,
    taken: u64,
}

/// A branch of the plan whose time has come.
struct ArmedBranch {
    number: u32,
    strike: PlannedStrike,
    /// The number of calls that it has let pass.
    skipped: u32,
}

struct BranchTable {
    /// `None` if only the plan's entries are taken.
    draws: Option<Draws>,
    window: Nanos,
    /// The time of the last call.
    now: Nanos,
    /// The end of a quiet stretch, or never after the heal.
    silent_until: Nanos,
    names: BTreeMap<&'static str, NamedBranch>,
    /// The calls of the present instant.
    asked: Vec<(NodeId, &'static str)>,
    armed: Vec<ArmedBranch>,
    unrecorded: VecDeque<(Option<u32>, PlannedStrike)>,
}

impl BranchTable {
    fn answer(&mut self, now: Nanos, node: NodeId, name: &'static str) -> bool {
        if std::mem::replace(&mut self.now, now) != now {
            self.asked.clear();
        }
        if self.now < self.silent_until {
            return false;
        }
        let taken = self.take_armed(node, name).or_else(|| self.draw(node, name));
        self.asked.push((node, name));
        let is_taken = taken.is_some();
        self.named(name).taken += u64::from(is_taken);
        self.unrecorded.extend(taken);
        is_taken
    }

    fn named(&mut self, name: &'static str) -> &mut NamedBranch {
        self.names.entry(name).or_insert_with(|| {
            let draws = self.draws.as_ref();
            let mut draw = draws.unwrap_or(&Draws::new("", 0)).of(&format!("branch {name}"));
            let percent = if draws.is_some() { draw.one_of(&CHANCES) } else { 0 };
            NamedBranch { draw, percent, rests_until: 0, taken: 0 }
        })
    }

    fn take_armed(&mut self, node: NodeId, name: &str) -> Option<(Option<u32>, PlannedStrike)> {
        let mut due = None;
        for (index, armed) in self.armed.iter_mut().enumerate() {
            if let StrikeEffect::Branch { name: own, skip } = &armed.strike.effect
                && (armed.strike.node, own.as_str()) == (node.0, name)
            {
                due = due.or((armed.skipped >= *skip).then_some(index));
                armed.skipped += 1;
            }
        }
        let ArmedBranch { number, strike, .. } = self.armed.remove(due?);
        Some((Some(number), strike))
    }

    fn draw(&mut self, node: NodeId, name: &'static str) -> Option<(Option<u32>, PlannedStrike)> {
        let (now, longest_rest) = (self.now, self.window / RESTS_PER_RUN);
        let branch = self.named(name);
        if now < branch.rests_until || !branch.draw.percent(branch.percent) {
            return None;
        }
        if branch.draw.percent(50) {
            branch.rests_until = now + branch.draw.between(1, longest_rest.max(1));
        }
        let skip = self.asked.iter().filter(|earlier| **earlier == (node, name)).count() as u32;
        Some((None, PlannedStrike::new(node.0, StrikeEffect::Branch { name: name.to_owned(), skip })))
    }
}

/// The tasks of a node on Tokio share the table, so it is behind a lock. A turn without a call does not take that.
struct SharedBranches {
    now: AtomicU64,
    has_unrecorded: AtomicBool,
    table: Mutex<BranchTable>,
}

/// The rare branches of one run.
pub(super) struct RareBranches(Arc<SharedBranches>);

impl RareBranches {
    /// Returns `None` if the plan neither draws nor lists any.
    pub(super) fn of_run(plan: &Plan, draws: Draws, window: Nanos) -> Option<Self> {
        let is_drawn = plan.get(&PlanKey::RareBranches) > Some(0);
        let is_branch = |timed: &Timed| matches!(timed.fault.effect(), Some(StrikeEffect::Branch { .. }));
        (is_drawn || plan.schedule.faults.iter().any(is_branch)).then(|| {
            let table = BranchTable {
                draws: is_drawn.then_some(draws),
                window,
                now: 0,
                silent_until: 0,
                names: BTreeMap::new(),
                asked: Vec::new(),
                armed: Vec::new(),
                unrecorded: VecDeque::new(),
            };
            RareBranches(Arc::new(SharedBranches {
                now: 0.into(),
                has_unrecorded: false.into(),
                table: table.into(),
            }))
        })
    }

    fn table(&self) -> MutexGuard<'_, BranchTable> {
        self.0.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn oracle(&self, node: NodeId) -> BranchOracle {
        let shared = RareBranches(self.0.clone());
        Arc::new(move |name| {
            let is_taken = shared.table().answer(shared.0.now.load(Relaxed), node, name);
            shared.0.has_unrecorded.fetch_or(is_taken, Relaxed);
            is_taken
        })
    }

    pub(super) fn set_time(&self, at: Instant) {
        self.0.now.store(at.as_nanos(), Relaxed);
    }

    pub(super) fn arm(&self, number: u32, strike: &PlannedStrike) {
        self.table().armed.push(ArmedBranch { number, strike: strike.clone(), skipped: 0 });
    }

    pub(super) fn silence(&self, until: Nanos) {
        let mut table = self.table();
        table.silent_until = table.silent_until.max(until);
        table.armed.clear();
    }

    pub(super) fn take_unrecorded(&self) -> Option<(Option<u32>, PlannedStrike)> {
        if !self.0.has_unrecorded.load(Relaxed) {
            return None;
        }
        let mut table = self.table();
        self.0.has_unrecorded.store(table.unrecorded.len() > 1, Relaxed);
        table.unrecorded.pop_front()
    }

    pub(super) fn has_taken_any(&self) -> bool {
        self.table().names.values().any(|branch| branch.taken > 0)
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for (name, branch) in &self.table().names {
            evidence.of("rare branches").count(&format!("of `{name}`"), branch.taken);
        }
    }
}
