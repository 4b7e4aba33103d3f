//! Damage to a device: rotted bits, unreadable blocks, and lost or misdirected writes.
//!
//! A *block* is the unit of damage: a 512-byte sector, on NVM a 64-byte line. Rot and unreadable blocks strike only
//! data at rest: durable, and not being changed by a write in flight. A lost or misdirected write takes effect later:
//! the write lands and is read like any other (as if from the drive's cache), and only once it is durable, and the
//! atlas allows the damage, does its range hold the old contents again. The damage therefore never strikes data that
//! a crash might have lost.
//!
//! What can never happen: damage to a block that a write is changing; a rewritten block that is still damaged.

use super::DeviceModel;
use super::images::written_in;
use crate::draw::KeyedDraws;
use crate::effects::Effect;
use seedfast_boundary::nvm::LINE;
use seedfast_boundary::{Media, Range};

/// A fault that waits for the next operation it applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArmedFault {
    FailSync,
    FailWrite,
    LoseWrite,
    Misdirect,
}

/// A write that may later turn out to be lost or misdirected.
#[derive(Clone, Debug)]
pub(crate) struct Suspect {
    pub(crate) range: Range,
    /// Offset that the write went to instead; `None` if it is lost.
    pub(crate) to: Option<u64>,
    /// The contents that the write replaced.
    pub(crate) old: Vec<u8>,
    /// Readings of the device's counter between which the write landed: after `after`, not after `until`.
    pub(crate) after: u64,
    pub(crate) until: u64,
}

/// State of a suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuspectState {
    /// Something else was written to the range, so that the damage can no longer strike.
    Gone,
    /// The write is not durable yet.
    Volatile,
    /// The damage could strike now; `later` is true if something else became durable after the write.
    AtRest { later: bool },
}

/// Damage to a device's blocks.
#[derive(Debug, Default)]
pub(crate) struct Damages {
    pub(crate) armed_faults: Vec<ArmedFault>,
    pub(crate) suspects: Vec<Suspect>,
    /// Blocks that cannot be read, each with the time at which that ends.
    unreadable: Vec<(u64, u64)>,
    /// Every range that was made unreadable, even if it is readable again.
    pub(super) ever_unreadable: Vec<Range>,
    /// Blocks that hold wrong data, each with the cause.
    wrong: Vec<(u64, Effect)>,
}

impl Damages {
    pub(super) fn clear(&mut self) {
        self.armed_faults.clear();
        self.suspects.clear();
        self.unreadable.clear();
        self.ever_unreadable.clear();
        self.wrong.clear();
    }

    #[inline]
    pub(super) fn is_clean(&self) -> bool {
        self.unreadable.is_empty() && self.wrong.is_empty()
    }
}

impl DeviceModel {
    /// Size of the unit of damage, in bytes.
    pub(crate) fn block(&self) -> u64 {
        u64::from(self.geometry().atomic).max(LINE)
    }

    /// Removes one waiting fault of this kind. Returns whether there was one.
    pub(crate) fn take_armed_fault(&mut self, armed: ArmedFault) -> bool {
        let index = self.damages.armed_faults.iter().position(|other| *other == armed);
        index.map(|index| self.damages.armed_faults.remove(index)).is_some()
    }

    /// End of the highest range that was ever written or formatted, in bytes.
    pub(crate) fn extent(&self) -> u64 {
        self.extent
    }

    /// The blocks that a range touches, as a range of bytes on the device.
    pub(crate) fn whole_blocks(&self, range: Range) -> Range {
        let block = self.block();
        let at = range.at / block * block;
        let end = range.at.saturating_add(range.length).div_ceil(block).saturating_mul(block);
        Range { at, length: end.min(self.geometry().capacity).saturating_sub(at) }
    }

    /// The visible contents of a range.
    pub(crate) fn read_visible(&self, range: Range) -> Vec<u8> {
        let mut bytes = vec![0; range.length as usize];
        self.read(range, |_| false, |at, part| bytes[at..][..part.len()].copy_from_slice(part));
        bytes
    }

    /// Whether no write is changing a range, so that its visible contents are durable.
    pub(crate) fn is_at_rest(&self, range: Range) -> bool {
        let meets = |at: u64, length: usize| at < range.at + range.length && range.at < at + length as u64;
        !self.volatile.iter().any(|write| meets(write.at, write.buffer.len()))
            && !self.in_flight.iter().any(|flight| meets(flight.at, flight.buffer.len()))
            && !self.cache.has_pending_in(range)
    }

    /// The order of the newest durable write in a range, and of the newest one elsewhere.
    fn newest(&self, range: Range) -> (u64, u64) {
        let unit = self.unit();
        let (mut inside, mut outside) = (0, 0);
        let pages = written_in(&self.written, 0, self.extent as usize);
        for index in pages.flat_map(|page| page.start as u64 / unit..(page.end as u64).div_ceil(unit)) {
            let at = index * unit;
            let newest =
                if at < range.at + range.length && range.at < at + unit { &mut inside } else { &mut outside };
            *newest = (*newest).max(self.orders[index as usize]);
        }
        (inside, outside)
    }

    /// Whether something became durable elsewhere on the device after everything in a range.
    pub(crate) fn has_later(&self, range: Range) -> bool {
        let (inside, outside) = self.newest(range);
        outside > inside
    }

    /// Draws `blocks` consecutive blocks that are not all zero and are at rest; `None` if there are none.
    pub(crate) fn draw_place(&self, blocks: u32, draws: KeyedDraws) -> Option<Range> {
        let block = self.block();
        let length = block * u64::from(blocks);
        let holds = |at: &u64| {
            let bytes = &self.visible[*at as usize..(*at + block).min(self.extent()) as usize];
            bytes.iter().any(|byte| *byte != 0)
        };
        let fits = |at: &u64| at.checked_add(length).is_some_and(|end| end <= self.geometry().capacity);
        let candidates: Vec<u64> = written_in(&self.written, 0, self.extent() as usize)
            .flat_map(|page| {
                ((page.start as u64).next_multiple_of(block)..page.end as u64).step_by(block as usize)
            })
            .filter(fits)
            .filter(holds)
            .filter(|at| self.is_at_rest(Range { at: *at, length }))
            .collect();
        let index = draws.below(0, candidates.len() as u64) as usize;
        candidates.get(index).map(|at| Range { at: *at, length })
    }

    /// Draws another aligned offset for a range of the same length, to which its write could be misdirected. Whether
    /// the data there are at rest is checked when the damage strikes.
    pub(crate) fn draw_elsewhere(&self, range: Range, draws: KeyedDraws) -> Option<u64> {
        let unit = u64::from(self.geometry().alignment).max(self.unit());
        let room = self.extent().min(self.geometry().capacity).checked_sub(range.length)? / unit + 1;
        (0..8)
            .map(|index| draws.below(index, room) * unit)
            .find(|to| *to >= range.at + range.length || to + range.length <= range.at)
    }

    /// The current state of a suspect.
    pub(crate) fn suspect_state(&self, suspect: &Suspect) -> SuspectState {
        let unit = self.unit();
        let range = suspect.range;
        if !self.is_at_rest(range) {
            return SuspectState::Volatile;
        }
        let units = (range.at / unit) as usize..((range.at + range.length) / unit) as usize;
        let all = self.orders[units].iter().all(|order| (suspect.after + 1..=suspect.until).contains(order));
        if !all {
            return SuspectState::Gone;
        }
        SuspectState::AtRest { later: self.newest(range).1 > suspect.until }
    }

    /// Replaces contents as no regular write would: they are durable at once, and the order of the last write is
    /// kept.
    pub(super) fn put(&mut self, at: u64, bytes: &[u8]) {
        self.reach(at, at + bytes.len() as u64);
        let place = at as usize..at as usize + bytes.len();
        self.visible[place.clone()].copy_from_slice(bytes);
        self.durable[place].copy_from_slice(bytes);
    }

    fn mark_corrupt(&mut self, range: Range, why: Effect) {
        let range = self.whole_blocks(range);
        for block in range.at / self.block()..(range.at + range.length) / self.block() {
            self.damages.wrong.retain(|(other, _)| *other != block);
            self.damages.wrong.push((block, why));
        }
    }

    /// Makes the damage of a lost or misdirected write strike.
    pub(crate) fn apply_damage(&mut self, suspect: &Suspect) {
        let written = self.read_visible(suspect.range);
        self.put(suspect.range.at, &suspect.old);
        let why = if suspect.to.is_some() { Effect::MisdirectedRead } else { Effect::StaleRead };
        self.mark_corrupt(suspect.range, why);
        if let Some(to) = suspect.to {
            self.put(to, &written);
            self.mark_corrupt(Range { at: to, length: suspect.range.length }, why);
        }
    }

    /// Flips `bits` drawn bits in each block of a range.
    pub(crate) fn rot(&mut self, range: Range, bits: u8, draws: KeyedDraws) {
        self.reach(range.at, range.at + range.length);
        let block = self.block();
        for at in (range.at..range.at + range.length).step_by(block as usize) {
            let mut flipped: Vec<u64> = Vec::new();
            for index in 0.. {
                if flipped.len() == usize::from(bits) {
                    break;
                }
                let bit = draws.part(at).below(index, block * 8);
                if flipped.contains(&bit) {
                    continue;
                }
                flipped.push(bit);
                let (byte, mask) = ((at + bit / 8) as usize, 1 << (bit % 8));
                self.visible[byte] ^= mask;
                self.durable[byte] ^= mask;
            }
        }
        self.mark_corrupt(range, Effect::RotRead);
    }

    /// Makes the blocks of a range unreadable until the time `until`, or until they are rewritten.
    pub(crate) fn mark_unreadable(&mut self, range: Range, until: u64) {
        let block = self.block();
        self.damages.ever_unreadable.push(range);
        for number in range.at / block..(range.at + range.length).div_ceil(block) {
            self.damages.unreadable.retain(|(other, end)| *other != number || *end > until);
            self.damages.unreadable.push((number, until));
        }
    }

    /// Ends transient errors; lasting damage stays.
    pub(crate) fn end_transient_errors(&mut self) {
        self.damages.unreadable.retain(|(_, until)| *until == u64::MAX);
        self.damages.armed_faults.clear();
    }

    /// Whether a range can be read.
    pub(crate) fn is_readable(&self, range: Range, now: u64) -> bool {
        let block = self.block();
        let is_struck = self.damages.unreadable.iter().any(|(number, until)| {
            *until > now && number * block < range.at + range.length && range.at < (number + 1) * block
        });
        !is_struck && !self.poison.touches(range)
    }

    /// Whether a part of a range has ever been made unreadable.
    pub(crate) fn was_unreadable(&self, range: Range) -> bool {
        let overlaps =
            |other: &Range| other.at < range.at + range.length && range.at < other.at + other.length;
        self.damages.ever_unreadable.iter().any(overlaps)
    }

    /// The causes of wrong data in a range that is being read, each once.
    pub(crate) fn corruptions_in(&self, range: Range) -> Vec<Effect> {
        let block = self.block();
        let mut found = Vec::new();
        for (number, why) in &self.damages.wrong {
            let meets = number * block < range.at + range.length && range.at < (number + 1) * block;
            if meets && !found.contains(why) {
                found.push(*why);
            }
        }
        found
    }

    /// Repairs, after a write to a range, the blocks that the range covers completely.
    pub(crate) fn repair(&mut self, range: Range) {
        if self.damages.is_clean() {
            return;
        }
        let block = self.block();
        let covered =
            |number: u64| range.at <= number * block && (number + 1) * block <= range.at + range.length;
        self.damages.unreadable.retain(|(number, _)| !covered(*number));
        self.damages.wrong.retain(|(number, _)| !covered(*number));
    }

    /// Whether this is a block device.
    pub(crate) fn is_disk(&self) -> bool {
        self.geometry().media == Media::Disk
    }
}
