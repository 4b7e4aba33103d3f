//! Which countdowns a thread of a function decrements at its sites, and what an expired one means.
//!
//! Each expiry costs a signal. A switch shows nothing if no other thread can run meanwhile, as in a runtime whose pool
//! is idle. So such a thread counts its passes apart, and is only checked for spinning.

use super::preemption::QUANTUM;
use crate::kernel::Kernel;
use crate::kernel::processes::NodeProcess;
use std::cell::Cell;
use std::rc::Rc;

/// No drawn hold is longer, in nanoseconds.
const LONGEST_HOLD: u64 = 4_096_000;

/// One set of countdowns. They follow each other in this order.
#[derive(Clone, Copy)]
pub(super) enum CountdownSet {
    /// One for each site, and then one for each call. They lead to switches.
    Points,
    /// They stay at 1, for a thread that is [followed](super::between).
    Followed,
    /// They lead only to checks for spinning, for a thread without a rival.
    Unrivalled,
}

/// The countdowns that the threads of a program share.
#[derive(Clone)]
pub(super) struct Countdowns {
    pub(super) cells: Rc<[Cell<u32>]>,
    sites: usize,
    points: usize,
}

impl Countdowns {
    pub(super) fn new(sites: usize, points: usize) -> Self {
        let all = |value: u32, count: usize| std::iter::repeat_n(Cell::new(value), count);
        let cells = all(QUANTUM, points).chain(all(1, sites)).chain(all(QUANTUM, sites)).collect();
        Countdowns { cells, sites, points }
    }

    fn first(&self, set: CountdownSet) -> usize {
        match set {
            CountdownSet::Points => 0,
            CountdownSet::Followed => self.points,
            CountdownSet::Unrivalled => self.points + self.sites,
        }
    }

    pub(super) fn of(&self, set: CountdownSet, point: usize) -> &Cell<u32> {
        &self.cells[self.first(set) + point]
    }

    /// Counts a pass of a point that no trampoline has counted, and returns whether its countdown has expired.
    pub(super) fn pass(&self, point: usize) -> bool {
        let left = self.of(CountdownSet::Points, point);
        left.update(|left| left - 1);
        left.get() == 0
    }

    /// Returns the set whose countdown has stopped a thread at a site.
    pub(super) fn expired(&self, site: usize) -> CountdownSet {
        let mut others = [CountdownSet::Followed, CountdownSet::Unrivalled].into_iter();
        others.find(|set| self.of(*set, site).get() == 0).unwrap_or(CountdownSet::Points)
    }
}

impl Kernel {
    /// Whether another thread could run while the present one is held.
    #[inline]
    pub(super) fn has_rival(&self) -> bool {
        self.has_other_processes()
            || !self.caller.process.threads.are_others_parked(self.caller.now() + LONGEST_HOLD)
    }

    /// Sets the countdowns of a thread that continues after a call or a hold.
    ///
    /// Other stops must not do this, because they differ between a run and its replay with listed switches.
    #[inline]
    pub(super) fn choose_countdowns(&mut self, thread: usize) {
        let NodeProcess { space, threads, .. } = &*self.caller.process;
        if threads.points.is_none() || space.has_own_runtime() || !space.is_counting(thread) {
            return;
        }
        // The rival decides first, because a replay with listed switches does not follow a thread that never switched.
        let set = if !self.has_rival() {
            CountdownSet::Unrivalled
        } else if self.caller.process.threads.get(thread).holds.followed.is_some() {
            CountdownSet::Followed
        } else {
            CountdownSet::Points
        };
        let first = self.points().countdowns.first(set);
        self.caller.process.space.function().use_countdowns(thread, first);
    }
}
