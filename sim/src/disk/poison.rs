//! Poisoned pages of NVM, as Linux treats them.
//!
//! Poison fails every read of its page, and no store heals it. A process finds the poisoned pages when it opens the
//! device, and treats them by the rule of [`PoisonedPages`]. A page that is poisoned later is *latent*: the first store
//! to it or flush of it kills the process with `SIGBUS`.

use super::DeviceModel;
use crate::draw::KeyedDraws;
use crate::effects::{Effect, EffectCounters};
use seedfast_boundary::Range;
use seedfast_boundary::nvm::{LINE, Micro, PoisonedPages, WORD};

/// Size of a page in bytes.
const PAGE: u64 = 4096;

/// The poisoned pages of a device.
#[derive(Debug, Default)]
pub(crate) struct DevicePoison {
    /// Those that the running process found at its start.
    pub(crate) found: PoisonedPages,
    latent: PoisonedPages,
}

/// The end of a process that has accessed a latent page.
pub(crate) struct BusError;

impl DevicePoison {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty() && self.latent.is_empty()
    }

    pub(super) fn touches(&self, range: Range) -> bool {
        self.found.touches(range) || self.latent.touches(range)
    }

    /// Lets a process that starts find all poisoned pages.
    pub(crate) fn find_latent(&mut self) {
        let latent = core::mem::take(&mut self.latent);
        latent.within(Range { at: 0, length: u64::MAX }).for_each(|page| self.found.insert(page));
    }
}

impl DeviceModel {
    /// The pages that a range touches, as a range of bytes on the device.
    pub(crate) fn whole_pages(&self, range: Range) -> Range {
        let at = range.at / PAGE * PAGE;
        let end = (range.at + range.length).next_multiple_of(PAGE).min(self.geometry().capacity);
        Range { at, length: end - at }
    }

    /// Poisons whole pages. Some of their lines are lost, which shows if a crash interrupts the write that clears them.
    pub(crate) fn poison_pages(&mut self, pages: Range, draws: KeyedDraws) {
        self.damages.ever_unreadable.push(pages);
        let end = pages.at + pages.length;
        for at in (pages.at..end).step_by(PAGE as usize) {
            let page = self.whole_pages(Range { at, length: 1 });
            if !self.poison.touches(page) {
                self.poison.latent.insert(page);
            }
        }
        for at in (pages.at..end).step_by(LINE as usize).filter(|at| draws.below(*at, 8) == 0) {
            self.put(at, &[0; LINE as usize][..LINE.min(end - at) as usize]);
        }
    }

    /// Executes an operation on a device that has poison.
    pub(crate) fn execute_with_poison(
        &mut self,
        micro: Micro,
        effects: &mut EffectCounters,
    ) -> Result<(), BusError> {
        let accessed = match micro {
            Micro::Store { at, .. } => Range { at, length: WORD },
            Micro::Flush(range) => range,
            Micro::Fence => Range::default(),
        };
        if self.poison.latent.touches(accessed) {
            return Err(BusError);
        }
        let mut found = core::mem::take(&mut self.poison.found);
        // The driver first clears the poison and then writes, so a crash may leave old lines instead of its zeros.
        let clear = |_: &mut Self, _| {
            effects.count(Effect::PoisonCleared);
            true
        };
        found.execute(micro, self, clear).expect("the simulated driver clears every page");
        self.poison.found = found;
        Ok(())
    }
}
