//! The images visited before and their results: an open-addressing hash table of 128-bit hashes.

/// A map from an image's hash to a number; images with equal hashes are considered equal.
#[derive(Clone, Debug)]
pub struct VisitedImages {
    slots: Vec<Bucket>,
    used: usize,
    /// Slots of another round count as empty, so that clearing the table costs nothing.
    round: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    low: u64,
    high: u64,
    round: u32,
    value: u32,
}

/// Initial number of slots in a table.
const FIRST: usize = 1 << 12;

impl Default for VisitedImages {
    fn default() -> Self {
        VisitedImages { slots: vec![Bucket::default(); FIRST], used: 0, round: 1 }
    }
}

impl VisitedImages {
    /// Removes all entries and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.used = 0;
        self.round = match self.round.checked_add(1) {
            Some(round) => round,
            None => {
                self.slots.fill(Bucket::default());
                1
            }
        };
    }

    /// Number of images in the map.
    pub fn len(&self) -> usize {
        self.used
    }

    /// Whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// The slot of `hash`: the one that holds it, or the empty one where it belongs.
    #[inline]
    fn place(&self, hash: u128) -> usize {
        let (low, high) = (hash as u64, (hash >> 64) as u64);
        let mask = self.slots.len() - 1;
        let mut at = low as usize & mask;
        loop {
            let slot = &self.slots[at];
            if slot.round != self.round || (slot.low == low && slot.high == high) {
                return at;
            }
            at = (at + 1) & mask;
        }
    }

    /// The value stored for an image, if there is one.
    #[inline]
    pub fn get(&self, hash: u128) -> Option<u32> {
        let slot = &self.slots[self.place(hash)];
        (slot.round == self.round).then_some(slot.value)
    }

    /// Stores `value` for an image. Returns whether the image is new.
    #[inline]
    pub fn insert(&mut self, hash: u128, value: u32) -> bool {
        if self.used * 2 >= self.slots.len() {
            self.grow();
        }
        let at = self.place(hash);
        let slot = &mut self.slots[at];
        let is_new = slot.round != self.round;
        self.used += usize::from(is_new);
        *slot = Bucket { low: hash as u64, high: (hash >> 64) as u64, round: self.round, value };
        is_new
    }

    fn grow(&mut self) {
        let larger = vec![Bucket::default(); self.slots.len() * 2];
        let old = std::mem::replace(&mut self.slots, larger);
        for slot in old.into_iter().filter(|slot| slot.round == self.round) {
            let at = self.place(u128::from(slot.high) << 64 | u128::from(slot.low));
            self.slots[at] = slot;
        }
    }
}
