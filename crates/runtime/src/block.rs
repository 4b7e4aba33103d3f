//! Lowers storage chains to operations on a block device: concurrent writes, syncs, and the continuation of short
//! writes.
//!
//! This is the counterpart of [`nvm`](seedfast_boundary::nvm) for disks. It is safe code without allocations and system calls: a
//! host gets the next action from a [`Lowering`], executes it by any means that it has, and reports the result.
//!
//! | step | becomes |
//! |---|---|
//! | [`Step::Write`] | a write, concurrent with its neighbours up to the next step of another kind |
//! | [`Step::Barrier`], [`Step::Persist`] | a sync once everything before is written; consecutive ones share one sync |
//! | the end of a [`Durability::Durable`] chain | the same |
//! | [`Step::Drain`] | nothing: a host opens a device for exclusive use, and with nothing in flight |
//!
//! A single write before a sync is marked ([`Action::Write::then_sync`]), so that a host may submit both to the device
//! together. A short write is continued at the last multiple of the alignment. After a failure nothing new is started:
//! the operations in flight are awaited, and no sync is tried.

use crate::storage::{Completion, Durability, Failure, Step};

/// The next operation for the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Write the bytes `from..` of the buffer of step `step`, at `from` bytes after the step's own offset.
    Write {
        /// The index of the step in the chain.
        step: usize,
        /// Number of bytes of the step that were written already.
        from: usize,
        /// A sync follows, for this write alone. A host that has done both reports [`Lowering::written_and_synced`].
        then_sync: bool,
    },
    /// Make everything that was written so far durable.
    Sync,
}

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wrote {
    /// This many bytes were written, possibly fewer than requested.
    Bytes(usize),
    /// Nothing was written, and the write may be retried (interrupted, cancelled, temporarily out of resources).
    Nothing,
    /// The write failed.
    Failed(Failure),
}

/// Maximum number of results without progress in one submission. One more is treated as an error of the device.
const MAX_RETRIES: u32 = 100;

/// The progress of a submission. The chain must be the same in every call.
#[derive(Clone, Debug)]
pub struct Lowering {
    durability: Durability,
    alignment: u32,
    /// The first step that was not started.
    step: usize,
    in_flight: usize,
    syncing: bool,
    /// Whether everything that was written is synced.
    clean: bool,
    ended: bool,
    failed: Option<Failure>,
    idle: u32,
}

impl Lowering {
    /// Creates the state of a submission that has not started. `alignment` is the device's, in bytes.
    pub fn new(durability: Durability, alignment: u32) -> Self {
        Lowering {
            durability,
            alignment,
            step: 0,
            in_flight: 0,
            syncing: false,
            clean: false,
            ended: false,
            failed: None,
            idle: 0,
        }
    }

    /// Returns the next action to start; `None` when everything is done, or must wait for operations in flight.
    pub fn next(&mut self, chain: &[Step]) -> Option<Action> {
        loop {
            if self.failed.is_some() || self.syncing || self.ended {
                return None;
            }
            match chain.get(self.step) {
                Some(Step::Write { buffer, .. }) => {
                    let step = self.step;
                    self.step += 1;
                    if !buffer.is_empty() {
                        self.clean = false;
                        let then_sync = self.in_flight == 0 && self.synced_next(chain);
                        self.in_flight += 1;
                        return Some(Action::Write { step, from: 0, then_sync });
                    }
                }
                _ if self.in_flight > 0 => return None,
                Some(Step::Drain) => self.step += 1,
                Some(Step::Barrier | Step::Persist(_)) => {
                    self.step += 1;
                    if !self.clean {
                        return Some(self.sync());
                    }
                }
                None if self.durability == Durability::Durable && !self.clean => return Some(self.sync()),
                None => self.ended = true,
            }
        }
    }

    fn sync(&mut self) -> Action {
        self.syncing = true;
        Action::Sync
    }

    /// Whether a sync directly follows the steps that were started.
    fn synced_next(&self, chain: &[Step]) -> bool {
        match chain.get(self.step) {
            Some(Step::Barrier | Step::Persist(_)) => true,
            Some(_) => false,
            None => self.durability == Durability::Durable,
        }
    }

    /// Reports the result of the write `(step, from)`. Returns the write of the remaining bytes, if there are any.
    ///
    /// # Panics
    /// If no write is in flight, or more was written than requested.
    pub fn written(&mut self, chain: &[Step], step: usize, from: usize, wrote: Wrote) -> Option<Action> {
        self.in_flight = self.in_flight.checked_sub(1).expect("a write ended that had not begun");
        let length = match &chain[step] {
            Step::Write { buffer, .. } => buffer.len(),
            other => panic!("{other:?} is not a write"),
        };
        let progress = match wrote {
            Wrote::Failed(why) => {
                self.failed.get_or_insert(why);
                return None;
            }
            Wrote::Nothing => 0,
            Wrote::Bytes(count) => count,
        };
        assert!(from + progress <= length, "a device wrote more than it was given");
        if from + progress == length {
            return None;
        }
        // Continue at a multiple of the alignment, because direct writes cannot start elsewhere.
        let next = (from + progress) / self.alignment as usize * self.alignment as usize;
        if next == from {
            self.idle += 1;
        }
        if self.idle > MAX_RETRIES {
            self.failed.get_or_insert(Failure::Device);
        }
        if self.failed.is_some() {
            return None;
        }
        let then_sync = self.in_flight == 0 && self.synced_next(chain);
        self.in_flight += 1;
        Some(Action::Write { step, from: next, then_sync })
    }

    /// Reports that a write marked with `then_sync` was written completely, and the result of its sync.
    ///
    /// # Panics
    /// If there is no such write.
    pub fn written_and_synced(&mut self, result: Result<(), Failure>) {
        assert_eq!(self.in_flight, 1, "a write that is synced with its sync stands alone");
        self.in_flight = 0;
        // `next` finds its barrier after it and has nothing left to do there.
        self.synced(result);
    }

    /// Reports the result of a sync. Every error counts as [`Failure::Device`].
    pub fn synced(&mut self, result: Result<(), Failure>) {
        self.syncing = false;
        match result {
            Ok(()) => self.clean = true,
            Err(_) => {
                self.failed.get_or_insert(Failure::Device);
            }
        }
    }

    /// Returns the result of the submission, once [`next`](Self::next) has nothing to start and nothing is in flight.
    pub fn completion(&self) -> Option<Completion> {
        match self.failed {
            _ if self.in_flight > 0 || self.syncing => None,
            Some(why) => Some(Completion::Failed(why)),
            None => self.ended.then_some(Completion::Done),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::buffer::Buffer;
    use crate::storage::Range;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn write(at: u64, units: usize) -> Step {
        Step::Write { at, buffer: Buffer::from(vec![1; units * 512]) }
    }

    fn durable() -> Lowering {
        Lowering::new(Durability::Durable, 512)
    }

    fn begin(step: usize, from: usize, then_sync: bool) -> Option<Action> {
        Some(Action::Write { step, from, then_sync })
    }

    #[test]
    fn a_durable_append_is_one_write_with_its_sync() {
        let chain = [write(0, 2)];
        let mut lowering = durable();
        assert_eq!(lowering.next(&chain), begin(0, 0, true));
        assert_eq!((lowering.next(&chain), lowering.completion()), (None, None));
        lowering.written_and_synced(Ok(()));
        assert_eq!((lowering.next(&chain), lowering.completion()), (None, Some(Completion::Done)));
    }

    #[test]
    fn writes_between_barriers_run_together_and_a_barrier_waits_for_all_of_them() {
        let chain = [write(0, 1), write(512, 1), Step::Barrier, write(1024, 1)];
        let mut lowering = durable();
        assert_eq!(lowering.next(&chain), begin(0, 0, false));
        assert_eq!(lowering.next(&chain), begin(1, 0, false));
        assert_eq!(lowering.next(&chain), None);
        assert_eq!(lowering.written(&chain, 1, 0, Wrote::Bytes(512)), None);
        assert_eq!(lowering.next(&chain), None, "one is still in flight");
        assert_eq!(lowering.written(&chain, 0, 0, Wrote::Bytes(512)), None);
        assert_eq!(lowering.next(&chain), Some(Action::Sync));
        assert_eq!(lowering.next(&chain), None, "nothing overtakes a barrier");
        lowering.synced(Ok(()));
        assert_eq!(lowering.next(&chain), begin(3, 0, true));
        lowering.written_and_synced(Ok(()));
        assert_eq!((lowering.next(&chain), lowering.completion()), (None, Some(Completion::Done)));
    }

    #[test]
    fn a_short_write_is_continued_at_a_whole_unit_and_its_sync_with_it() {
        let chain = [write(0, 4)];
        let mut lowering = durable();
        assert_eq!(lowering.next(&chain), begin(0, 0, true));
        assert_eq!(lowering.written(&chain, 0, 0, Wrote::Bytes(1100)), begin(0, 1024, true));
        assert_eq!(lowering.written(&chain, 0, 1024, Wrote::Nothing), begin(0, 1024, true));
        assert_eq!(lowering.completion(), None);
        lowering.written_and_synced(Ok(()));
        assert_eq!((lowering.next(&chain), lowering.completion()), (None, Some(Completion::Done)));
    }

    #[test]
    fn a_device_without_progress_is_treated_as_failed() {
        let chain = [write(0, 1)];
        let mut lowering = durable();
        let mut action = lowering.next(&chain);
        let mut tries = 0;
        while action.is_some() {
            tries += 1;
            action = lowering.written(&chain, 0, 0, Wrote::Bytes(100));
        }
        assert_eq!(tries, MAX_RETRIES + 1);
        assert_eq!(lowering.completion(), Some(Completion::Failed(Failure::Device)));
    }

    #[test]
    fn after_a_failed_write_no_sync_starts_and_operations_in_flight_complete() {
        let chain = [write(0, 1), write(512, 2), Step::Barrier, write(2048, 1)];
        let mut lowering = durable();
        while lowering.next(&chain).is_some() {}
        assert_eq!(lowering.written(&chain, 0, 0, Wrote::Failed(Failure::NoSpace)), None);
        assert_eq!((lowering.next(&chain), lowering.completion()), (None, None));
        assert_eq!(lowering.written(&chain, 1, 0, Wrote::Bytes(512)), None, "not even the rest of it");
        assert_eq!(lowering.next(&chain), None);
        assert_eq!(lowering.completion(), Some(Completion::Failed(Failure::NoSpace)));
    }

    #[test]
    fn a_failed_sync_is_reported_as_a_failed_device() {
        let chain = [Step::Barrier, write(0, 1)];
        let mut lowering = durable();
        assert_eq!(lowering.next(&chain), Some(Action::Sync));
        lowering.synced(Err(Failure::NoSpace));
        assert_eq!(lowering.next(&chain), None);
        assert_eq!(lowering.completion(), Some(Completion::Failed(Failure::Device)));
    }

    #[test]
    fn recovery_costs_one_sync_and_a_plain_sync_is_one() {
        let range = Range { at: 0, length: 4096 };
        for chain in [&[Step::Drain, Step::Persist(range), Step::Barrier][..], &[]] {
            let mut lowering = durable();
            assert_eq!(lowering.next(chain), Some(Action::Sync));
            lowering.synced(Ok(()));
            assert_eq!((lowering.next(chain), lowering.completion()), (None, Some(Completion::Done)));
        }
        let mut visible = Lowering::new(Durability::Visible, 512);
        assert_eq!((visible.next(&[]), visible.completion()), (None, Some(Completion::Done)));
    }

    #[derive(Clone, Debug)]
    enum Piece {
        Write(usize),
        Barrier,
        Persist,
        Drain,
    }

    fn pieces() -> impl Strategy<Value = Vec<Piece>> {
        let piece = prop_oneof![
            4 => (0usize..4).prop_map(Piece::Write),
            1 => Just(Piece::Barrier),
            1 => Just(Piece::Persist),
            1 => Just(Piece::Drain),
        ];
        prop::collection::vec(piece, 0..10)
    }

    proptest! {
        /// A device that completes operations in any order and cuts writes short anywhere: at every sync each earlier
        /// write is complete and no later one has started, and in the end every byte was written and, if requested,
        /// synced.
        #[test]
        fn every_order_of_completions_preserves_the_chain(
            pieces in pieces(),
            durable in any::<bool>(),
            linked in any::<bool>(),
            choices in prop::collection::vec(any::<u16>(), 64),
        ) {
            let mut at = 0;
            let mut chain = Vec::new();
            for piece in &pieces {
                chain.push(match piece {
                    Piece::Write(units) => {
                        at += *units as u64 * 512;
                        write(at - *units as u64 * 512, *units)
                    }
                    Piece::Barrier => Step::Barrier,
                    Piece::Persist => Step::Persist(Range { at: 0, length: 512 }),
                    Piece::Drain => Step::Drain,
                });
            }
            let durability = if durable { Durability::Durable } else { Durability::Visible };
            let mut lowering = Lowering::new(durability, 512);
            let mut choices = choices.into_iter().cycle();
            let (mut in_flight, mut done, mut synced) = (Vec::new(), vec![0; chain.len()], vec![false; chain.len()]);
            loop {
                while let Some(action) = lowering.next(&chain) {
                    in_flight.push(action);
                }
                if in_flight.is_empty() {
                    break;
                }
                let choice = usize::from(choices.next().unwrap_or(0));
                match in_flight.swap_remove(choice % in_flight.len()) {
                    Action::Sync => {
                        prop_assert!(in_flight.is_empty(), "a sync runs alone");
                        synced.iter_mut().zip(&done).for_each(|(synced, done)| *synced |= *done > 0);
                        lowering.synced(Ok(()));
                    }
                    Action::Write { step, from, then_sync } => {
                        let Step::Write { buffer, .. } = &chain[step] else { panic!("no write") };
                        prop_assert!(from <= done[step] && from % 512 == 0);
                        let left = buffer.len() - from;
                        let count = if choice % 3 == 0 { choice % (left + 1) } else { left };
                        done[step] = from + count;
                        if count == left && then_sync && linked {
                            prop_assert!(in_flight.is_empty());
                            synced.iter_mut().zip(&done).for_each(|(synced, done)| *synced |= *done > 0);
                            lowering.written_and_synced(Ok(()));
                        } else {
                            in_flight.extend(lowering.written(&chain, step, from, Wrote::Bytes(count)));
                        }
                    }
                }
                // The steps after a barrier start only when everything before it is synced.
                for (index, _) in chain.iter().enumerate().filter(|(_, step)| **step == Step::Barrier) {
                    if done[index + 1..].iter().any(|done| *done > 0) {
                        prop_assert!((0..index).all(|step| synced[step] || done[step] == 0));
                    }
                }
            }
            prop_assert_eq!(lowering.completion(), Some(Completion::Done));
            for (step, done) in chain.iter().zip(&done) {
                if let Step::Write { buffer, .. } = step {
                    prop_assert_eq!(buffer.len(), *done);
                }
            }
            if durable {
                prop_assert!(synced.iter().zip(&done).all(|(synced, done)| *synced || *done == 0));
            }
        }
    }
}
