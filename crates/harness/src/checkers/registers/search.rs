//! A depth-first search for a legal order, as in [`general`](crate::linearizable::general), with the reductions that a
//! register allows:
//!
//! - A pending read that matches takes effect at once, because it changes nothing.
//! - Of equal pending steps, only that with the first deadline is tried. Values that no step observes are equal.
//! - A value is not replaced while a step needs it and none can restore it.
//! - Steps in doubt are counted by action, and one is used only if the next step depends on it.
//! - A dead end is stored with the steps in doubt whose lack caused it, so that it also covers every other way of having
//!   spent the rest.

use super::RegisterAction::{Append, Clear, Differs, Read, Swap, Write};
use super::renaming::rename;
use super::{EMPTY, NEVER, RegisterAction, RegisterHistory, RegisterStep, UNOBSERVED};
use seedfast_sim::BTreeMap;
use seedfast_sim::draw::KeyedDraws;
use std::ops::Range;

/// Approximate bound of the bytes that dead ends occupy. When it is reached they are discarded, which costs only time.
const DEAD_END_BYTES: usize = 256 << 20;

pub(super) enum OrderVerdict {
    Linearizable,
    /// There is no order. Some order explains everything before this entry.
    Stuck(u32),
    OverBudget,
}

/// The steps in doubt that have the same action.
struct DoubtPool {
    action: RegisterAction,
    invocations: Vec<u32>,
    used: u32,
}

/// The condition under which a configuration is a dead end: of each of these pools, at least this number is used.
type PoolShortage = Vec<(u32, u32)>;

#[derive(Clone, Copy)]
enum SearchMove {
    Step(u32),
    Pool(u32),
}

/// A configuration on the current path.
struct SearchFrame {
    value: u32,
    /// The remaining step with the first deadline.
    due: u32,
    /// The lengths of `taken` and `moves` before this frame.
    taken: u32,
    moves: u32,
    /// The pool of the step that led here, if that was in doubt.
    pool: Option<u32>,
    /// Whether that step is not yet justified by one that depends on it.
    is_speculative: bool,
    /// The next of the pools that apply to any value; `None` while no pool was considered.
    cursor: Option<u32>,
    shortage: PoolShortage,
}

/// The steps that must take effect and have not yet. Their entries form a ring in real-time order, in which `2k`
/// invokes step k, `2k + 1` is its deadline, and the last is the head.
struct RemainingSteps {
    steps: Vec<RegisterStep>,
    next: Vec<u32>,
    previous: Vec<u32>,
    taken: Vec<u32>,
    /// Identifies the set of taken steps. With 128 bits, a collision within the budget is less likely than 2^-64.
    hash: [u64; 2],
    /// For each value, how many steps need it, and how many can store it.
    demand: Vec<i32>,
    supply: Vec<i32>,
}

impl RemainingSteps {
    fn new(steps: Vec<RegisterStep>, supply: Vec<i32>) -> RemainingSteps {
        let head = 2 * steps.len() as u32;
        let mut entries = Vec::with_capacity(head as usize + 1);
        for (step, place) in steps.iter().zip(0..) {
            entries.extend([(step.invoked, 2 * place), (step.deadline, 2 * place + 1)]);
        }
        entries.push((NEVER, head));
        entries.sort_unstable();
        let mut next = vec![0; entries.len()];
        let mut previous = next.clone();
        let mut last = head;
        for (_, entry) in entries {
            next[last as usize] = entry;
            previous[entry as usize] = last;
            last = entry;
        }
        let mut remaining = RemainingSteps {
            steps,
            next,
            previous,
            taken: Vec::new(),
            hash: [0; 2],
            demand: vec![0; supply.len()],
            supply,
        };
        (0..head / 2).for_each(|place| remaining.count(place, 1));
        remaining
    }

    fn head(&self) -> u32 {
        2 * self.steps.len() as u32
    }

    fn count(&mut self, place: u32, change: i32) {
        let action = self.steps[place as usize].action;
        if let Some(value) = action.needs() {
            self.demand[value as usize] += change;
        }
        if let Some(value) = action.stores() {
            self.supply[value as usize] += change;
        }
        let draws = KeyedDraws::of(1, place.into());
        self.hash[0] ^= draws.bits(0);
        self.hash[1] ^= draws.bits(1);
    }

    fn take(&mut self, place: u32) {
        for entry in [2 * place as usize, 2 * place as usize + 1] {
            self.next[self.previous[entry] as usize] = self.next[entry];
            self.previous[self.next[entry] as usize] = self.previous[entry];
        }
        self.count(place, -1);
        self.taken.push(place);
    }

    fn restore(&mut self, taken: u32) {
        while self.taken.len() > taken as usize
            && let Some(place) = self.taken.pop()
        {
            for entry in [2 * place + 1, 2 * place] {
                self.next[self.previous[entry as usize] as usize] = entry;
                self.previous[self.next[entry as usize] as usize] = entry;
            }
            self.count(place, 1);
        }
    }

    /// Takes the pending reads that match, and returns the step that is due then; `None` if no step remains.
    fn take_reads(&mut self, value: u32) -> Option<u32> {
        let mut kept = self.head();
        loop {
            let entry = self.next[kept as usize];
            match self.steps.get(entry as usize / 2)?.action {
                _ if entry % 2 == 1 => return Some(entry / 2),
                Read(read) if read == value => self.take(entry / 2),
                Differs(other) if other != value => self.take(entry / 2),
                _ => kept = entry,
            }
        }
    }

    /// Returns the steps that were invoked before the first deadline. At least one step must remain.
    fn pending(&self) -> impl Iterator<Item = (u32, &RegisterStep)> {
        let entries =
            std::iter::successors(Some(self.head()), |entry| Some(self.next[*entry as usize])).skip(1);
        entries
            .take_while(|entry| entry.is_multiple_of(2))
            .map(|entry| (entry / 2, &self.steps[entry as usize / 2]))
    }

    /// Returns how many steps could never take effect if the value were replaced now.
    fn stranded(&self, value: u32) -> i32 {
        if self.supply[value as usize] == 0 { self.demand[value as usize] } else { 0 }
    }
}

struct OrderSearch<'a> {
    appends: &'a BTreeMap<(u32, u32), u32>,
    /// Whether a step requires only that the value differs from some other.
    has_mismatches: bool,
    remaining: RemainingSteps,
    /// Sorted by action.
    pools: Vec<DoubtPool>,
    /// The first invocations and the places of the pools that need no particular value, in ascending order.
    blind_pools: Vec<(u32, u32)>,
    path: Vec<SearchFrame>,
    /// The moves that the frames of the path have yet to try, the next one last.
    moves: Vec<SearchMove>,
    /// Scratch space for ordering moves: the rank of a step and its place.
    ranked: Vec<(u32, u32)>,
    dead_ends: BTreeMap<(u32, u32, [u64; 2]), Vec<PoolShortage>>,
    dead_end_bytes: usize,
    furthest: u32,
    spent: u64,
}

pub(super) fn run(register: &RegisterHistory, steps: Vec<RegisterStep>, budget: &mut u64) -> OrderVerdict {
    if *budget == 0 {
        return OrderVerdict::OverBudget;
    }
    let mut search = OrderSearch::new(register, steps);
    let mut is_complete = search.enter(EMPTY, None);
    while !is_complete && !search.path.is_empty() && search.spent < *budget {
        search.spent += 1;
        match search.next_move() {
            Some((next, value)) => is_complete = search.enter(value, Some(next)),
            None => search.leave(true),
        }
    }
    *budget = budget.saturating_sub(search.spent);
    if is_complete {
        OrderVerdict::Linearizable
    } else if search.path.is_empty() {
        OrderVerdict::Stuck(search.furthest)
    } else {
        OrderVerdict::OverBudget
    }
}

/// Adds to a shortage that at least `used` steps of a pool are used.
fn require(shortage: &mut PoolShortage, pool: u32, used: u32) {
    match shortage.binary_search_by_key(&pool, |(pool, _)| *pool) {
        Ok(place) => shortage[place].1 = used.max(shortage[place].1),
        Err(place) if used > 0 => shortage.insert(place, (pool, used)),
        Err(_) => {}
    }
}

impl<'a> OrderSearch<'a> {
    fn new(register: &'a RegisterHistory, mut steps: Vec<RegisterStep>) -> Self {
        let values = rename(register, &mut steps);
        let mut in_doubt = BTreeMap::<RegisterAction, Vec<u32>>::new();
        let mut suffixes = Vec::new();
        steps.retain(|step| {
            if let Append(suffix) = step.action {
                suffixes.push(suffix);
            }
            if step.deadline == NEVER {
                in_doubt.entry(step.action).or_default().push(step.invoked);
            }
            step.deadline != NEVER
        });
        suffixes.sort_unstable();
        // These values always count as restorable, so that only a shortage makes a dead end depend on the pools.
        let mut supply = vec![0; values];
        let appended =
            register.appends.iter().filter(|((_, suffix), _)| suffixes.binary_search(suffix).is_ok());
        for value in
            in_doubt.keys().filter_map(|action| action.stores()).chain(appended.map(|(_, value)| *value))
        {
            supply[value as usize] = 1;
        }
        let pools: Vec<DoubtPool> = in_doubt
            .into_iter()
            .map(|(action, invocations)| DoubtPool { action, invocations, used: 0 })
            .collect();
        let blind = pools.iter().zip(0..).filter(|(pool, _)| pool.action.needs().is_none());
        let mut blind_pools: Vec<(u32, u32)> =
            blind.map(|(pool, place)| (pool.invocations[0], place)).collect();
        blind_pools.sort_unstable();
        OrderSearch {
            appends: &register.appends,
            has_mismatches: steps.iter().any(|step| matches!(step.action, Differs(_) | Clear)),
            remaining: RemainingSteps::new(steps, supply),
            pools,
            blind_pools,
            path: Vec::new(),
            moves: Vec::new(),
            ranked: Vec::new(),
            dead_ends: BTreeMap::new(),
            dead_end_bytes: 0,
            furthest: 0,
            spent: 0,
        }
    }

    /// Returns the value after an action, if it is a write that may follow the frame.
    fn apply(&self, frame: &SearchFrame, action: RegisterAction) -> Option<u32> {
        match action {
            Write(value) if !frame.is_speculative => Some(value),
            Swap(old, new) if old == frame.value => Some(new),
            Clear if frame.value != EMPTY => Some(EMPTY),
            Append(suffix) => Some(self.appends.get(&(frame.value, suffix)).copied().unwrap_or(UNOBSERVED)),
            _ => None,
        }
    }

    /// Makes a move, and returns whether that completes the order.
    fn enter(&mut self, value: u32, by: Option<SearchMove>) -> bool {
        let taken = self.remaining.taken.len() as u32;
        let mut pool = None;
        match by {
            Some(SearchMove::Step(place)) => self.remaining.take(place),
            Some(SearchMove::Pool(place)) => {
                self.pools[place as usize].used += 1;
                pool = Some(place);
            }
            None => {}
        }
        let Some(due) = self.remaining.take_reads(value) else { return true };
        self.furthest = self.furthest.max(self.remaining.steps[due as usize].deadline);
        let is_speculative = pool.is_some() && self.remaining.taken.len() as u32 == taken;
        let mut frame = SearchFrame {
            value,
            due,
            taken,
            moves: self.moves.len() as u32,
            pool,
            is_speculative,
            cursor: None,
            shortage: Vec::new(),
        };
        let known = self.dead_ends.get(&(due, value, self.remaining.hash)).map_or(&[][..], Vec::as_slice);
        self.spent += known.len() as u64 / 16;
        let applies = |shortage: &&PoolShortage| {
            shortage.iter().all(|(pool, used)| self.pools[*pool as usize].used >= *used)
        };
        let is_dead = match known.iter().rfind(applies) {
            Some(shortage) => {
                frame.shortage.clone_from(shortage);
                true
            }
            None => {
                self.push_steps(&frame);
                self.moves.len() as u32 == frame.moves && self.remaining.stranded(value) > 0
            }
        };
        self.path.push(frame);
        if is_dead {
            self.leave(false);
        }
        false
    }

    /// Adds the moves of the pending steps: first what the due step needs, then by deadline.
    fn push_steps(&mut self, frame: &SearchFrame) {
        let steps = &self.remaining.steps;
        let wanted = steps[frame.due as usize].action.needs();
        let stranded = self.remaining.stranded(frame.value);
        let mut ranked = std::mem::take(&mut self.ranked);
        ranked.clear();
        for (place, step) in self.remaining.pending() {
            if stranded > i32::from(step.action.needs().is_some()) || self.apply(frame, step.action).is_none()
            {
                continue;
            }
            match ranked.iter_mut().find(|(_, other)| steps[*other as usize].action == step.action) {
                Some(equal) => *equal = (step.deadline, place).min(*equal),
                None => ranked.push((step.deadline, place)),
            }
        }
        ranked.sort_unstable_by_key(|&(deadline, place)| {
            (self.apply(frame, steps[place as usize].action) != wanted, deadline, place)
        });
        self.moves.extend(ranked.iter().rev().map(|(_, place)| SearchMove::Step(*place)));
        self.ranked = ranked;
    }

    /// Returns the places of the pools that swap this value.
    fn swaps_of(&self, value: u32) -> Range<u32> {
        let first = |value| self.pools.partition_point(|pool| pool.action < Swap(value, 0)) as u32;
        first(value)..first(value + 1)
    }

    /// Returns the next move of the last frame, and the value after it.
    fn next_move(&mut self) -> Option<(SearchMove, u32)> {
        loop {
            let next = self.next_candidate()?;
            let frame = self.path.last()?;
            let place = match next {
                SearchMove::Step(place) => {
                    return Some((next, self.apply(frame, self.remaining.steps[place as usize].action)?));
                }
                SearchMove::Pool(place) => place,
            };
            self.spent += 1;
            let pool = &self.pools[place as usize];
            let Some(value) =
                self.apply(frame, pool.action).filter(|value| self.is_useful(pool.action, *value))
            else {
                continue;
            };
            let now = self.remaining.steps[frame.due as usize].deadline;
            if pool.invocations.get(pool.used as usize).is_some_and(|invoked| *invoked < now) {
                return Some((next, value));
            }
            require(&mut self.path.last_mut()?.shortage, place, pool.used);
        }
    }

    /// Enumerates the pending steps, then the pools that store what the due step needs, then the other pools.
    fn next_candidate(&mut self) -> Option<SearchMove> {
        let &SearchFrame { value, due, moves, cursor, .. } = self.path.last()?;
        if self.moves.len() as u32 > moves {
            return self.moves.pop();
        }
        if self.remaining.stranded(value) > 0 {
            return None;
        }
        let due = self.remaining.steps[due as usize];
        let wanted = due.action.needs().unwrap_or(UNOBSERVED);
        let preferred = [Write(wanted), Swap(value, wanted)];
        let is_other = |place: &u32| !preferred.contains(&self.pools[*place as usize].action);
        self.path.last_mut()?.cursor = Some(cursor.map_or(0, |cursor| cursor + 1));
        if let Some(cursor) = cursor {
            let (_, place) =
                self.blind_pools.get(cursor as usize).filter(|(invoked, _)| *invoked < due.deadline)?;
            if is_other(place) {
                return Some(SearchMove::Pool(*place));
            }
        } else {
            let preferred = preferred
                .iter()
                .filter_map(|action| self.pools.binary_search_by_key(action, |pool| pool.action).ok());
            let places = self.swaps_of(value).filter(is_other).chain(preferred.map(|place| place as u32));
            self.moves.extend(places.map(SearchMove::Pool));
        }
        self.next_candidate()
    }

    /// Returns whether an order that uses the fewest steps in doubt could continue with this one, which stores `value`.
    fn is_useful(&self, action: RegisterAction, value: u32) -> bool {
        let speculative = self.path.iter().rev().take_while(|frame| frame.is_speculative).count();
        if self.path.iter().rev().take(speculative + 1).any(|frame| frame.value == value) {
            return false;
        }
        let mut is_needed = !self.swaps_of(value).is_empty()
            || self.appends.range((value, 0)..(value + 1, 0)).next().is_some();
        for (_, step) in self.remaining.pending() {
            if step.action == action {
                return false;
            }
            is_needed |= match step.action {
                Read(needed) | Swap(needed, _) => needed == value,
                Differs(_) | Clear | Append(_) => self.has_mismatches,
                Write(_) => false,
            };
        }
        is_needed
    }

    /// Returns from a dead end, and stores it if it `was_searched`.
    fn leave(&mut self, was_searched: bool) {
        let Some(frame) = self.path.pop() else { return };
        if let Some(parent) = self.path.last_mut() {
            for &(pool, used) in &frame.shortage {
                require(&mut parent.shortage, pool, used - u32::from(frame.pool == Some(pool)));
            }
        }
        // A speculative frame has not tried every move.
        if was_searched && !frame.is_speculative {
            self.dead_end_bytes += 144 + 8 * frame.shortage.capacity();
            if self.dead_end_bytes > DEAD_END_BYTES {
                self.dead_ends.clear();
                self.dead_end_bytes = 0;
            }
            let key = (frame.due, frame.value, self.remaining.hash);
            self.dead_ends.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(frame.shortage);
        }
        self.remaining.restore(frame.taken);
        if let Some(pool) = frame.pool {
            self.pools[pool as usize].used -= 1;
        }
    }
}
