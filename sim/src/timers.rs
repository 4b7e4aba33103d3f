//! The timers of one endpoint, which are cheap to set repeatedly.
//!
//! A heartbeat resets an election timer thousands of times before it fires once. Setting a timer therefore only
//! writes a number into a small table. The queue holds at most one valid *check* per timer, which reads the table
//! when it is due and is queued again if the timer was moved meanwhile.

use crate::BTreeMap;

/// One timer.
#[derive(Clone, Copy, Debug)]
struct TimerSlot {
    id: u16,
    /// Changes with every set and cancel, so that a timer that is due but still waits in an inbox is recognised as
    /// replaced.
    generation: u32,
    /// When the timer is due on the endpoint's own clock; `NEVER` if it is not set.
    due: u64,
    /// True time of the valid check; `NEVER` if there is none.
    check: u64,
}

/// Stands for no time.
pub(crate) const NEVER: u64 = u64::MAX;

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerCheck {
    /// Nothing to do.
    Stale,
    /// The timer is due; its identifier and generation.
    Due(u16, u32),
    /// Check again when the clock reads this.
    Later(u64),
}

/// Number of timers that are found by a scan. Most endpoints have no more.
const SCANNED: usize = 16;

/// A table of timers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    slots: Vec<TimerSlot>,
    /// The slots of the timers beyond [`SCANNED`].
    further: BTreeMap<u16, usize>,
}

impl Timers {
    pub(crate) fn clear(&mut self) {
        self.slots.clear();
        self.further.clear();
    }

    #[inline]
    fn find(&self, id: u16) -> Option<usize> {
        self.slots
            .iter()
            .take(SCANNED)
            .position(|slot| slot.id == id)
            .or_else(|| self.further.get(&id).copied())
    }

    #[inline]
    fn slot(&mut self, id: u16) -> usize {
        match self.find(id) {
            Some(index) => index,
            None => {
                if self.slots.len() >= SCANNED {
                    self.further.insert(id, self.slots.len());
                }
                self.slots.push(TimerSlot { id, generation: 0, due: NEVER, check: NEVER });
                self.slots.len() - 1
            }
        }
    }

    /// Sets a timer, or cancels it with `NEVER`; returns its slot.
    #[inline]
    pub(crate) fn set(&mut self, id: u16, due: u64) -> u16 {
        let index = self.slot(id);
        let slot = &mut self.slots[index];
        slot.due = due;
        slot.generation = slot.generation.wrapping_add(1);
        index as u16
    }

    /// True time of a slot's valid check.
    #[inline]
    pub(crate) fn check_at(&self, slot: u16) -> u64 {
        self.slots[slot as usize].check
    }

    /// Records that a check was queued.
    #[inline]
    pub(crate) fn checking(&mut self, slot: u16, at: u64) {
        self.slots[slot as usize].check = at;
    }

    /// Handles a check queued for true time `now` while the endpoint's clock reads `local`.
    #[inline]
    pub(crate) fn on_check(&mut self, slot: u16, now: u64, local: u64) -> TimerCheck {
        let Some(slot) = self.slots.get_mut(slot as usize) else { return TimerCheck::Stale };
        if slot.check != now {
            return TimerCheck::Stale;
        }
        slot.check = NEVER;
        if slot.due == NEVER {
            TimerCheck::Stale
        } else if slot.due <= local {
            slot.due = NEVER;
            TimerCheck::Due(slot.id, slot.generation)
        } else {
            TimerCheck::Later(slot.due)
        }
    }

    /// Returns the timers that are due no later than timer `id`, in that order: time, identifier and generation.
    pub(crate) fn take_until(&mut self, id: u16) -> Vec<(u64, u16, u32)> {
        let last = self.slots.iter().find(|slot| slot.id == id && slot.due != NEVER).map(|slot| slot.due);
        let due = self.slots.iter_mut().filter(|slot| Some(slot.due) <= last);
        let mut due: Vec<_> =
            due.map(|slot| (core::mem::replace(&mut slot.due, NEVER), slot.id, slot.generation)).collect();
        due.sort_unstable();
        due
    }

    pub(crate) fn is_set(&self, id: u16) -> bool {
        self.find(id).is_some_and(|index| self.slots[index].due != NEVER)
    }

    /// Whether a timer that became due in this generation was neither set nor cancelled since.
    pub(crate) fn is_current(&self, id: u16, generation: u32) -> bool {
        self.find(id).is_some_and(|index| self.slots[index].generation == generation)
    }

    /// All timers that are set, each with its slot and due time.
    pub(crate) fn armed(&self) -> impl Iterator<Item = (u16, u64)> + '_ {
        let armed =
            |(index, slot): (usize, &TimerSlot)| (slot.due != NEVER).then_some((index as u16, slot.due));
        self.slots.iter().enumerate().filter_map(armed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_keeps_its_slot() {
        let mut timers = Timers::default();
        for due in [1, NEVER] {
            for id in (0..=u16::MAX).rev() {
                assert_eq!(timers.set(id, due), u16::MAX - id);
                assert_eq!(timers.is_set(id), due != NEVER);
            }
        }
        assert!(timers.is_current(0, 2) && !timers.is_current(0, 1));
    }
}
