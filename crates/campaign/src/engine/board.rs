//! State that workers share: the next seed, the seeds to run again, and what each worker is doing.
//!
//! Workers receive seeds in ascending order. A seed that is run twice goes back onto the board with the first run's
//! trace, and another worker takes it before any new seed. With one worker, it is run again after some other seeds.

use seedfast_sim::Scenario;
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::base::seeds::{SeedRange, deal};

/// Maximum number of seeds by which the fastest worker may be ahead of the slowest. It bounds memory while one seed
/// takes long.
const WINDOW: u64 = 1 << 14;
/// Number of other seeds that a single worker runs before it runs a seed again.
const APART: u64 = 16;
/// Maximum time for those seeds. None of them is saved before the second run, so a resumed campaign has to repeat them.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// Maximum size in bytes of the traces that wait for their second run.
const ROOM: usize = 64 << 20;

/// A seed with its scenario and its index in the campaign.
#[derive(Clone, Copy)]
pub(crate) struct SeedItem {
    pub(crate) index: u64,
    pub(crate) place: usize,
    pub(crate) scenario: &'static dyn Scenario,
    pub(crate) seed: u64,
    /// Whether this is the first seed of its scenario in the campaign.
    pub(crate) is_first: bool,
}

/// A seed to run again, with the results that must be equal.
pub(crate) struct Recheck {
    pub(crate) item: SeedItem,
    pub(crate) bytes: Option<Vec<u8>>,
    pub(crate) hash: u128,
    origin: usize,
    due: u64,
    deadline: Instant,
}

/// The next task of a worker.
pub(crate) enum WorkerTask {
    Run(SeedItem),
    Again(Recheck),
    End,
}

/// The board that workers share.
pub(crate) struct Board {
    /// The scenarios of one block of seeds, by their indices.
    block: Vec<usize>,
    scenarios: Vec<&'static dyn Scenario>,
    span: SeedRange,
    /// For each scenario, the index of its first seed.
    firsts: Vec<Option<u64>>,
    jobs: usize,
    deadline: Option<Instant>,
    state: Mutex<BoardState>,
    wake: Condvar,
    slots: Vec<Mutex<Option<(SeedItem, Instant)>>>,
}

#[derive(Default)]
struct BoardState {
    next: u64,
    /// No seed after this index is started or run again.
    last: u64,
    /// All seeds below this index have been merged.
    settled: u64,
    running: usize,
    waiting: VecDeque<Recheck>,
    kept: usize,
    closed: bool,
}

/// Returns the indices of the scenarios that one block of seeds runs.
pub(crate) fn block_of(scenarios: &[&dyn Scenario]) -> Vec<usize> {
    let costs: Vec<u8> = scenarios.iter().map(|scenario| scenario.relative_cost()).collect();
    weighted_block(&costs, scenarios.iter().position(|scenario| scenario.is_primary()))
}

/// Returns a block of several rounds. A scenario of cost `n` runs in every `n`th round, and the `primary` one is repeated
/// so often that it has at least about a third of each.
fn weighted_block(costs: &[u8], primary: Option<usize>) -> Vec<usize> {
    // Powers of two divide the number of rounds.
    let period = |place: usize| usize::from(costs[place]).next_power_of_two();
    let rounds = (0..costs.len()).map(period).max().unwrap_or(1);
    let mut block = Vec::new();
    for round in 0..rounds {
        // The offset spreads the expensive scenarios over the rounds.
        block.extend((0..costs.len()).filter(|place| (round + place).is_multiple_of(period(*place))));
        block.extend(primary.into_iter().cycle().take(costs.len().saturating_sub(3) / 2));
    }
    block
}

/// Returns, for each of `count` scenarios, the index of its first seed in `span`. A shard may have to search several
/// blocks for one. A scenario without a seed in the first thousand blocks has none.
fn firsts(span: SeedRange, count: usize, block: &[usize]) -> Vec<Option<u64>> {
    let mut firsts = vec![None; count];
    let mut missing = count;
    for index in 0..1000 * block.len() as u64 {
        let Some(seed) = span.get(index).filter(|_| missing > 0) else { break };
        let first = &mut firsts[block[deal(seed, block.len())]];
        if first.is_none() {
            *first = Some(index);
            missing -= 1;
        }
    }
    firsts
}

impl Board {
    /// Creates a board; `next` is the index of the first seed to run.
    pub(crate) fn new(
        scenarios: Vec<&'static dyn Scenario>,
        span: SeedRange,
        jobs: usize,
        deadline: Option<Instant>,
        next: u64,
    ) -> Self {
        let state = BoardState { next, last: u64::MAX, settled: next, ..BoardState::default() };
        let slots = (0..jobs).map(|_| Mutex::new(None)).collect();
        let block = block_of(&scenarios);
        let firsts = firsts(span, scenarios.len(), &block);
        Board {
            block,
            scenarios,
            span,
            firsts,
            jobs,
            deadline,
            state: Mutex::new(state),
            wake: Condvar::new(),
            slots,
        }
    }

    fn lock(&self) -> MutexGuard<'_, BoardState> {
        // A worker's panic is reported elsewhere, and the counters are consistent between any two statements.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn item(&self, index: u64) -> Option<SeedItem> {
        let seed = self.span.get(index)?;
        let place = self.block[deal(seed, self.block.len())];
        let is_first = self.firsts[place] == Some(index);
        Some(SeedItem { index, place, scenario: self.scenarios[place], seed, is_first })
    }

    /// Returns the next task of `worker`. Blocks while there is no task but other workers may still add one, and calls
    /// `idle` before it does.
    pub(crate) fn next(&self, worker: usize, idle: &mut dyn FnMut()) -> WorkerTask {
        let mut state = self.lock();
        loop {
            if state.closed {
                return WorkerTask::End;
            }
            let in_time = self.deadline.is_none_or(|deadline| Instant::now() < deadline);
            let fresh = if in_time && state.next <= state.last { self.item(state.next) } else { None };
            let alone = self.jobs == 1;
            let now = if fresh.is_some() { state.next } else { u64::MAX };
            let last = state.last;
            state.waiting.retain(|recheck| recheck.item.index <= last);
            let is_due = |recheck: &Recheck| recheck.due <= now || recheck.deadline <= Instant::now();
            let chosen =
                state.waiting.iter().position(|r| if alone { is_due(r) } else { r.origin != worker });
            if let Some(recheck) = chosen.and_then(|at| state.waiting.remove(at)) {
                state.running += 1;
                return WorkerTask::Again(recheck);
            }
            match fresh {
                Some(item) if state.next < state.settled + WINDOW => {
                    state.next += 1;
                    state.running += 1;
                    return WorkerTask::Run(item);
                }
                None if state.running == 0 && state.waiting.is_empty() => {
                    state.closed = true;
                    self.wake.notify_all();
                    return WorkerTask::End;
                }
                // No notification is sent when the deadline passes, hence the timeout.
                _ => {
                    idle();
                    let wait = Duration::from_millis(50);
                    let woken = self.wake.wait_timeout(state, wait);
                    state = woken.unwrap_or_else(PoisonError::into_inner).0;
                }
            }
        }
    }

    /// Returns how many bytes of a trace may be kept now.
    pub(crate) fn room(&self) -> usize {
        ROOM.saturating_sub(self.lock().kept)
    }

    /// Reports that a task has ended; `again` is a seed that another worker is to run again.
    pub(crate) fn done(&self, worker: usize, again: Option<(SeedItem, Option<Vec<u8>>, u128)>) {
        let mut state = self.lock();
        state.running -= 1;
        if let Some((item, bytes, hash)) = again {
            state.kept += bytes.as_ref().map_or(0, Vec::len);
            let due = state.next + APART;
            let deadline = Instant::now() + MAX_DELAY;
            state.waiting.push_back(Recheck { item, bytes, hash, origin: worker, due, deadline });
        }
        if self.jobs > 1 {
            self.wake.notify_all();
        }
    }

    /// Frees the trace of a recheck, which is no longer needed.
    pub(crate) fn release(&self, recheck: &Recheck) {
        let bytes = recheck.bytes.as_ref().map_or(0, Vec::len);
        if bytes > 0 {
            self.lock().kept -= bytes;
        }
    }

    /// Reports that all seeds below `index` have been merged.
    pub(crate) fn settle(&self, index: u64) {
        self.lock().settled = index;
        self.wake.notify_all();
    }

    /// Discards all tasks after `index`.
    pub(crate) fn stop_after(&self, index: u64) {
        let mut state = self.lock();
        state.last = state.last.min(index);
        drop(state);
        self.wake.notify_all();
    }

    /// Whether the result of the seed with this index may still be merged.
    pub(crate) fn is_wanted(&self, index: u64) -> bool {
        let state = self.lock();
        !state.closed && index <= state.last
    }

    /// Makes all workers stop as soon as their present task has ended.
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.wake.notify_all();
    }

    /// Records that `worker` starts a seed, or with `None` that it has ended one.
    pub(crate) fn watch(&self, worker: usize, item: Option<SeedItem>) {
        let doing = item.map(|item| (item, Instant::now()));
        *self.slots[worker].lock().unwrap_or_else(PoisonError::into_inner) = doing;
    }

    /// Returns the seed that `worker` is running, and when it started.
    pub(crate) fn doing(&self, worker: usize) -> Option<(SeedItem, Instant)> {
        *self.slots[worker].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::seeds::Shard;

    #[test]
    fn a_resumed_campaign_continues_at_its_next_seed() {
        let span = SeedRange { first: 100, end: 110, shard: Shard::WHOLE };
        let board = Board::new(vec![&seedfast_scenarios::toy::TOY], span, 1, None, 7);
        let mut indices = Vec::new();
        while let WorkerTask::Run(item) = board.next(0, &mut || {}) {
            indices.push(item.index);
            board.done(0, None);
        }
        assert_eq!(indices, [7, 8, 9]);
    }

    #[test]
    fn a_second_run_does_not_wait_for_many_slow_seeds() {
        let span = SeedRange { first: 0, end: 100, shard: Shard::WHOLE };
        let board = Board::new(vec![&seedfast_scenarios::toy::TOY], span, 1, None, 0);
        let WorkerTask::Run(item) = board.next(0, &mut || {}) else { panic!("no seed") };
        board.done(0, Some((item, None, 0)));
        board.lock().waiting[0].deadline -= MAX_DELAY;
        assert!(matches!(board.next(0, &mut || {}), WorkerTask::Again(_)));
    }

    #[test]
    fn every_scenario_has_one_first_seed_in_every_shard() {
        for index in 0..6 {
            let span = SeedRange { first: 100, end: 5_000, shard: Shard { index, count: 6 } };
            for (place, first) in firsts(span, 6, &weighted_block(&[1; 6], None)).into_iter().enumerate() {
                let first = first.expect("a first seed");
                let of = |index| span.get(index).map(|seed| deal(seed, 6));
                assert_eq!(of(first), Some(place));
                assert!((0..first).all(|earlier| of(earlier) != Some(place)));
            }
        }
        let short = SeedRange { first: 3, end: 4, shard: Shard::WHOLE };
        assert_eq!(firsts(short, 2, &[0, 1]).into_iter().flatten().collect::<Vec<_>>(), [0]);
    }

    #[test]
    fn the_primary_scenario_gets_a_third_of_a_large_mix() {
        assert_eq!(weighted_block(&[1; 2], Some(1)), [0, 1]);
        assert_eq!(weighted_block(&[1; 7], Some(2)), [0, 1, 2, 3, 4, 5, 6, 2, 2]);
        assert_eq!(weighted_block(&[1; 7], None).len(), 7);
    }

    #[test]
    fn a_scenario_gets_seeds_in_inverse_proportion_to_its_cost() {
        let block = weighted_block(&[1, 2, 4, 3, 0], None);
        let seeds = |place| block.iter().filter(|own| **own == place).count();
        assert_eq!([0, 1, 2, 3, 4].map(seeds), [4, 2, 1, 1, 4]);
        assert_eq!(weighted_block(&[255], None), [0]);
    }
}
