//! The timers of a driven process. Each operation takes logarithmic time.

use crate::ensures;
use crate::id::TimerId;
use crate::time::Instant;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

#[derive(Default)]
pub(super) struct ProcessTimers {
    /// The instant of each timer, indexed by its id.
    instants: Vec<Option<Instant>>,
    /// The timers that are set, in the order in which they fire.
    queue: BTreeSet<(Instant, u16)>,
}

impl ProcessTimers {
    pub(super) fn set(&mut self, id: TimerId, at: Option<Instant>) {
        let index = usize::from(id.0);
        if self.instants.len() <= index {
            self.instants.resize(index + 1, None);
        }
        if let Some(former) = core::mem::replace(&mut self.instants[index], at) {
            self.queue.remove(&(former, id.0));
            ensures!(
                "I18",
                !self.queue.contains(&(former, id.0)),
                "timer {} is set to several times at once",
                id.0
            );
        }
        self.queue.extend(at.map(|at| (at, id.0)));
    }

    pub(super) fn earliest(&self) -> Option<Instant> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest timer that is due at `now`.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<TimerId> {
        if self.earliest()? > now {
            return None;
        }
        let (_, id) = self.queue.pop_first()?;
        self.instants[usize::from(id)] = None;
        Some(TimerId(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_that_was_set_again_is_due_once_and_at_its_new_time() {
        let mut timers = ProcessTimers::default();
        let at = Instant::from_nanos;
        timers.set(TimerId(1), Some(at(5)));
        timers.set(TimerId(2), Some(at(3)));
        timers.set(TimerId(1), Some(at(9)));
        assert_eq!(timers.earliest(), Some(at(3)));
        assert_eq!(timers.take_due(at(8)), Some(TimerId(2)));
        assert_eq!(timers.take_due(at(8)), None);
        timers.set(TimerId(1), None);
        assert_eq!((timers.take_due(at(99)), timers.earliest()), (None, None));
    }

    #[test]
    fn timers_due_together_fire_in_the_order_of_instants_then_ids() {
        let mut timers = ProcessTimers::default();
        for (id, at) in [(4, 7), (3, 7), (9, 2)] {
            timers.set(TimerId(id), Some(Instant::from_nanos(at)));
        }
        let due: Vec<_> = core::iter::from_fn(|| timers.take_due(Instant::from_nanos(7))).collect();
        assert_eq!(due, [TimerId(9), TimerId(3), TimerId(4)]);
    }
}
