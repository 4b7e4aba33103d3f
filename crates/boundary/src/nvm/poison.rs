//! How a device treats the pages that it found poisoned when it was opened. The real device and the simulated one both
//! follow this rule.
//!
//! Linux fails a whole page for one uncorrectable error: `read` returns `EIO`, and a store or a flush through a mapping
//! raises `SIGBUS`. Only a write of the whole page through the driver clears the poison (`pmem_recovery_write` in
//! `drivers/nvdimm/pmem.c`; `Documentation/filesystems/dax.rst`). The device cannot know which bytes of the page the
//! process still needs, so the process has to replace all of them.
//!
//! | operation on a poisoned page | result |
//! |---|---|
//! | a read | [`Failure::Media`] |
//! | a write that covers the page | the driver writes zeros, which a crash may leave behind; then the stores follow |
//! | any other write | [`Failure::Device`], and no step of its chain is executed |
//! | [`Step::Persist`] | the whole chain is executed around the page, and then ends with [`Failure::Media`] |

use super::{Micro, PersistentMemory};
use crate::storage::{Failure, Range, Step};
use alloc::vec::Vec;

/// The poisoned pages of a device, in ascending order.
#[derive(Clone, Debug, Default)]
pub struct PoisonedPages(Vec<Range>);

fn overlap(one: Range, other: Range) -> bool {
    one.at.max(other.at) < (one.at + one.length).min(other.at + other.length)
}

fn covers(outer: Range, inner: Range) -> bool {
    outer.at <= inner.at && inner.at + inner.length <= outer.at + outer.length
}

impl PoisonedPages {
    /// Adds a page. The last one of a device may be shorter than the others.
    pub fn insert(&mut self, page: Range) {
        if let Err(index) = self.0.binary_search_by_key(&page.at, |other| other.at) {
            self.0.insert(index, page);
        }
    }

    /// Whether no page is poisoned.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the poisoned pages that `range` touches.
    pub fn within(&self, range: Range) -> impl Iterator<Item = Range> {
        self.0.iter().copied().filter(move |page| overlap(*page, range))
    }

    /// Whether `range` touches a poisoned page.
    pub fn touches(&self, range: Range) -> bool {
        self.within(range).next().is_some()
    }

    /// Whether `range` contains all of each poisoned page that it touches.
    pub fn are_covered_by(&self, range: Range) -> bool {
        self.within(range).all(|page| covers(range, page))
    }

    /// Checks a chain before any of it is executed.
    ///
    /// # Errors
    /// A write covers only a part of a page that is still poisoned at its step.
    pub fn check_writes(&self, chain: &[Step]) -> Result<(), Failure> {
        let mut left = self.clone();
        for step in chain {
            let Step::Write { at, buffer } = step else { continue };
            let range = Range { at: *at, length: buffer.len() as u64 };
            if !left.are_covered_by(range) {
                return Err(Failure::Device);
            }
            left.0.retain(|page| !covers(range, *page));
        }
        Ok(())
    }

    /// Executes an operation of a chain that [`check_writes`](Self::check_writes) has accepted, without an access to a
    /// poisoned page. `clear` writes zeros over a page through the driver, and returns whether that has succeeded.
    ///
    /// # Errors
    /// A page stays poisoned. The rest of the chain must not be executed.
    #[inline]
    pub fn execute<M: PersistentMemory>(
        &mut self,
        micro: Micro,
        memory: &mut M,
        clear: impl FnOnce(&mut M, Range) -> bool,
    ) -> Result<(), Failure> {
        match micro {
            Micro::Store { at, .. } => {
                // A write covers the page and ascends, so its first store there is at the beginning of the page.
                if let Ok(index) = self.0.binary_search_by_key(&at, |page| page.at) {
                    if !clear(memory, self.0[index]) {
                        return Err(Failure::Device);
                    }
                    self.0.remove(index);
                }
                micro.execute(memory);
            }
            Micro::Flush(range) => {
                let mut at = range.at;
                let end = Range { at: range.at + range.length, length: 0 };
                for gap in self.within(range).chain([end]) {
                    if at < gap.at {
                        memory.flush(Range { at, length: gap.at - at });
                    }
                    at = gap.at + gap.length;
                }
            }
            Micro::Fence => memory.fence(),
        }
        Ok(())
    }

    /// Checks a chain after all of it was executed.
    ///
    /// # Errors
    /// A [`Step::Persist`] has left out a page, which is how a process learns that its device has poison.
    pub fn check_persists(&self, chain: &[Step]) -> Result<(), Failure> {
        let is_incomplete = |step: &Step| matches!(step, Step::Persist(range) if self.touches(*range));
        if chain.iter().any(is_incomplete) { Err(Failure::Media) } else { Ok(()) }
    }
}
