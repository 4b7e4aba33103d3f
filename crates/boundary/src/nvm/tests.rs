//! Which stores, flushes and fences a chain becomes.

use super::*;
use crate::buffer::Buffer;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

/// A memory that counts operations and tracks what is durable.
#[derive(Default)]
struct Counting {
    visible: BTreeMap<u64, u64>,
    /// Words stored since their line was last flushed.
    dirty: BTreeSet<u64>,
    flushed: BTreeMap<u64, u64>,
    durable: BTreeMap<u64, u64>,
    /// Every line flushed, in order.
    lines: Vec<u64>,
    stores: usize,
    fences: usize,
}

impl PersistentMemory for Counting {
    fn store_u64(&mut self, at: u64, value: u64) {
        assert!(at.is_multiple_of(WORD));
        self.visible.insert(at, value);
        self.dirty.insert(at);
        self.stores += 1;
    }

    fn flush(&mut self, range: Range) {
        assert!(range.at.is_multiple_of(LINE) && range.length.is_multiple_of(LINE) && range.length > 0);
        for line in (range.at..range.at + range.length).step_by(LINE as usize) {
            self.lines.push(line / LINE);
            for at in (line..line + LINE).step_by(WORD as usize) {
                if self.dirty.remove(&at) {
                    self.flushed.insert(at, self.visible[&at]);
                }
            }
        }
    }

    fn fence(&mut self) {
        self.durable.append(&mut self.flushed);
        self.fences += 1;
    }
}

impl Counting {
    /// Carries out a chain; returns the stores, the lines flushed and the fences that it cost.
    fn run(
        &mut self,
        lines: &mut DirtyLines,
        chain: &[Step],
        durability: Durability,
    ) -> (usize, Vec<u64>, usize) {
        (self.stores, self.fences) = (0, 0);
        self.lines.clear();
        run(chain, durability, lines, self);
        (self.stores, self.lines.clone(), self.fences)
    }

    fn all_durable(&self) -> bool {
        self.visible == self.durable
    }
}

fn write(at: u64, length: usize, byte: u8) -> Step {
    Step::Write { at, buffer: Buffer::copy_from(&vec![byte; length]) }
}

fn fresh() -> (Counting, DirtyLines) {
    (Counting::default(), DirtyLines::default())
}

#[test]
fn a_durable_append_is_its_words_its_lines_and_one_fence() {
    let (mut memory, mut lines) = fresh();
    let cost = memory.run(&mut lines, &[write(128, 192, 7)], Durability::Durable);
    assert_eq!(cost, (24, vec![2, 3, 4], 1));
    assert!(memory.all_durable());
    // A write within one line flushes that line, and a write across two lines flushes both.
    assert_eq!(memory.run(&mut lines, &[write(8, 8, 1)], Durability::Durable), (1, vec![0], 1));
    assert_eq!(memory.run(&mut lines, &[write(56, 16, 1)], Durability::Durable), (2, vec![0, 1], 1));
}

#[test]
fn bytes_keep_their_places() {
    let (mut memory, mut lines) = fresh();
    let bytes: Vec<u8> = (0..16).collect();
    run(&[Step::Write { at: 64, buffer: Buffer::from(bytes) }], Durability::Visible, &mut lines, &mut memory);
    assert_eq!(memory.visible[&64].to_le_bytes(), [0, 1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(memory.visible[&72].to_le_bytes(), [8, 9, 10, 11, 12, 13, 14, 15]);
}

#[test]
fn redundant_fences_are_left_out() {
    let (mut memory, mut lines) = fresh();
    assert_eq!(memory.run(&mut lines, &[], Durability::Durable), (0, vec![], 0), "nothing to make durable");
    let cost = memory.run(&mut lines, &[write(0, 64, 1), Step::Barrier, Step::Barrier], Durability::Durable);
    assert_eq!(cost, (8, vec![0], 1), "three barriers with nothing between them");
    let cost = memory.run(&mut lines, &[Step::Barrier, write(0, 8, 2), Step::Drain], Durability::Durable);
    assert_eq!(cost, (1, vec![0], 1), "nothing stood before the first");
    let whole = Step::Persist(Range { at: 0, length: 256 });
    let cost = memory.run(&mut lines, &[Step::Drain, whole.clone(), whole], Durability::Durable);
    assert_eq!(cost, (0, vec![0, 1, 2, 3, 0, 1, 2, 3], 1));
    assert!(memory.all_durable());
}

#[test]
fn a_fence_precedes_the_stores_after_a_barrier() {
    let (mut memory, mut lines) = fresh();
    let chain = [write(0, 64, 1), Step::Barrier, write(64, 8, 2)];
    let mut lowering = Lowering::default();
    let mut seen_fence = false;
    while let Some(micro) = lowering.next(&chain, Durability::Durable, &mut lines) {
        if let Micro::Store { at: 64, .. } = micro {
            assert!(
                seen_fence && memory.all_durable(),
                "the body is durable before its commit word is stored"
            );
        }
        seen_fence |= micro == Micro::Fence;
        micro.execute(&mut memory);
    }
    assert_eq!(memory.fences, 2);
    assert!(memory.all_durable());
    assert_eq!(lowering.next(&chain, Durability::Durable, &mut lines), None, "it stays complete");
}

#[test]
fn a_barrier_covers_what_earlier_chains_left_visible() {
    let (mut memory, mut lines) = fresh();
    assert_eq!(memory.run(&mut lines, &[write(0, 8, 1)], Durability::Visible), (1, vec![], 0));
    assert_eq!(memory.run(&mut lines, &[write(640, 8, 2)], Durability::Visible), (1, vec![], 0));
    assert_eq!(memory.run(&mut lines, &[], Durability::Durable), (0, vec![0, 10], 1));
    assert!(memory.all_durable());
    assert_eq!(memory.run(&mut lines, &[], Durability::Durable), (0, vec![], 0));
}

#[test]
fn a_barrier_at_the_end_of_a_visible_chain_takes_effect() {
    let (mut memory, mut lines) = fresh();
    let cost = memory.run(&mut lines, &[write(0, 8, 1), Step::Barrier], Durability::Visible);
    assert_eq!(cost, (1, vec![0], 1));
}

#[test]
fn a_new_incarnation_persists_stores_of_earlier_ones() {
    let (mut memory, mut lines) = fresh();
    memory.run(&mut lines, &[write(0, 128, 1)], Durability::Visible);
    let mut lines = DirtyLines::default();
    memory.run(&mut lines, &[], Durability::Durable);
    assert!(memory.durable.is_empty(), "a sync does not cover stores of an earlier incarnation");
    let range = Range { at: 0, length: 128 };
    assert_eq!(memory.run(&mut lines, &[Step::Persist(range)], Durability::Visible), (0, vec![0, 1], 1));
    assert!(memory.all_durable());
}

#[test]
fn what_persist_flushes_is_not_flushed_again() {
    let (mut memory, mut lines) = fresh();
    memory.run(&mut lines, &[write(0, 256, 1)], Durability::Visible);
    let chain = [Step::Persist(Range { at: 0, length: 100 })];
    assert_eq!(memory.run(&mut lines, &chain, Durability::Durable), (0, vec![0, 1, 2, 3], 1));
}

/// With more scattered lines than can be recorded, the oldest are flushed early: none is lost, none is flushed
/// needlessly.
#[test]
fn many_scattered_lines_are_all_flushed_once() {
    let (mut memory, mut lines) = fresh();
    let chain: Vec<Step> = (0..100).map(|line| write(line * 128, 8, 1)).collect();
    let (stores, mut flushed, fences) = memory.run(&mut lines, &chain, Durability::Durable);
    flushed.sort_unstable();
    assert_eq!((stores, fences), (100, 1));
    assert_eq!(flushed, (0..100).map(|line| line * 2).collect::<Vec<_>>());
    assert!(memory.all_durable());
}

#[test]
fn a_line_that_several_writes_touch_is_flushed_once() {
    let (mut memory, mut lines) = fresh();
    let chain = [write(0, 16, 1), write(512, 8, 2), write(16, 80, 3), write(520, 8, 4)];
    let (_, flushed, fences) = memory.run(&mut lines, &chain, Durability::Durable);
    assert_eq!((flushed, fences), (vec![0, 1, 8], 1));
}

#[test]
fn a_line_stored_to_again_after_an_early_flush_is_flushed_again() {
    let (mut memory, mut lines) = fresh();
    let mut chain: Vec<Step> = (0..40).map(|line| write(line * 128, 8, 1)).collect();
    chain.push(write(0, 8, 2));
    memory.run(&mut lines, &chain, Durability::Durable);
    assert!(memory.all_durable());
    assert_eq!(memory.lines.iter().filter(|line| **line == 0).count(), 2);
}

/// Two submissions whose operations alternate: when both are complete, both are durable.
#[test]
fn submissions_may_interleave() {
    for stride in 1..12 {
        let (mut memory, mut lines) = fresh();
        let chains = [
            vec![write(0, 96, 1), Step::Barrier, write(512, 64, 2)],
            vec![write(64, 0, 3), write(96, 96, 4)],
        ];
        let mut lowerings = [Lowering::default(), Lowering::default()];
        let mut done = [false; 2];
        for turn in (0..2).cycle() {
            for _ in 0..stride {
                match lowerings[turn].next(&chains[turn], Durability::Durable, &mut lines) {
                    Some(micro) => micro.execute(&mut memory),
                    None => done[turn] = true,
                }
            }
            if done == [true; 2] {
                break;
            }
        }
        assert!(memory.all_durable(), "stride {stride}");
    }
}

#[test]
#[should_panic(expected = "multiples of 8")]
fn a_misaligned_write_is_refused() {
    let (mut memory, mut lines) = fresh();
    memory.run(&mut lines, &[write(4, 8, 1)], Durability::Visible);
}
