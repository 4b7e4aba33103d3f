//! A dense table indexed by slot. It grows as slots are accessed.

use seedfast_core::paxos::Slot;

/// One `T` for every slot up to the highest one accessed by [`at`](Self::at).
#[derive(Clone, Debug, Default)]
pub(crate) struct BySlot<T>(Vec<T>);

impl<T: Default> BySlot<T> {
    /// Returns the entry of `slot`, creating it if necessary. [`Step::decode`](super::step::Step::decode) bounds the
    /// slot.
    #[inline]
    pub(crate) fn at(&mut self, slot: Slot) -> &mut T {
        let index = slot.0 as usize;
        if index >= self.0.len() {
            self.0.resize_with(index + 1, T::default);
        }
        &mut self.0[index]
    }

    /// Returns the entry of `slot`, if the table reaches that far.
    #[inline]
    pub(crate) fn get(&self, slot: Slot) -> Option<&T> {
        self.0.get(slot.0 as usize)
    }

    /// Returns the entries from `slot` on.
    pub(crate) fn from(&self, slot: Slot) -> impl Iterator<Item = (Slot, &T)> {
        self.0.iter().enumerate().skip(slot.0 as usize).map(|(index, entry)| (Slot(index as u64), entry))
    }
}
