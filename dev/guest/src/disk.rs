//! Disks with a volatile cache, and the power that they share.
//!
//! What a disk holds after a cut is drawn by [`seedfast_crash_images`], the code that draws the crash images of the
//! journal's tests: each sector independently has its durable value, or any value that was written since.

use crate::{GuestResult, GuestStop};
use seedfast_crash_images::{CrashModel, Image, Medium, Space};
use seedfast_sim::draw::KeyedDraws;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard};

const PAGE: usize = 4096;
/// The probabilities with which a sector survives a cut, in parts per million. They are those of the simulated world.
const SHARES: [u32; 5] = [0, 100_000, 500_000, 900_000, 1_000_000];
/// Number of long writes at the end of a countdown that any short write may overtake. Forced writes get their chance
/// first, because they overtake far less often.
pub(crate) const LAST_WRITES: u32 = 40;

/// The kinds of requests that count towards a cut.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CountedRequests {
    /// Writes and flushes.
    All,
    /// Flushes and forced writes.
    Syncs,
    /// Writes of more than a page. They are few, and tear in the most ways.
    LongWrites,
    /// The same, but the power fails early if a write becomes durable before an earlier long one. That is how a missing
    /// sync shows, and the next flush hides it again. A forced write overtakes by itself; during the [`LAST_WRITES`], the
    /// cache also writes a short one back first.
    LongWritesUntilOvertaken,
}

/// The power of the guest and of all its disks.
#[derive(Default)]
pub(crate) struct PowerSupply {
    is_off: AtomicBool,
    /// The number of requests until the power fails, if it is to.
    countdown: Mutex<Option<(u32, CountedRequests)>>,
}

impl PowerSupply {
    fn countdown(&self) -> MutexGuard<'_, Option<(u32, CountedRequests)>> {
        self.countdown.lock().expect("no user of the power panics")
    }

    /// Cuts the power when the disks receive this many more requests, at least one. The last one stays in flight.
    pub(crate) fn fail_after(&self, requests: u32, counted: CountedRequests) {
        *self.countdown() = Some((requests, counted));
    }

    pub(crate) fn set_off(&self, is_off: bool) {
        *self.countdown() = None;
        self.is_off.store(is_off, SeqCst);
    }

    /// Returns an error if the power is off.
    pub(crate) fn check(&self) -> GuestResult {
        if self.is_off.load(SeqCst) { Err(GuestStop::PowerOff) } else { Ok(()) }
    }

    fn count(&self, is_sync: bool, length: usize) -> GuestResult {
        if let Some((left, counted)) = &mut *self.countdown() {
            let counts = match counted {
                CountedRequests::All => true,
                CountedRequests::Syncs => is_sync,
                CountedRequests::LongWrites | CountedRequests::LongWritesUntilOvertaken => length > PAGE,
            };
            *left = left.saturating_sub(counts.into());
            self.is_off.fetch_or(*left == 0, SeqCst);
        }
        self.check()
    }

    /// Returns whether the cut waits for such a write to overtake a long one.
    fn awaits_overtaking(&self, is_forced: bool, length: usize) -> bool {
        match *self.countdown() {
            Some((left, CountedRequests::LongWritesUntilOvertaken)) => {
                is_forced || (length <= PAGE && left <= LAST_WRITES)
            }
            _ => false,
        }
    }
}

pub(crate) struct CachedDisk {
    medium: Medium,
    writes: u32,
    has_unflushed_long_write: bool,
    /// Whether it offers writes that are durable by themselves (forced unit access).
    pub(crate) has_forced_writes: bool,
    /// Whether it acknowledges flushes and forced writes without making anything durable.
    pub(crate) ignores_flushes: bool,
    /// Whether a page of which any sector survives a cut does so as a whole.
    pub(crate) has_atomic_pages: bool,
}

impl CachedDisk {
    pub(crate) fn new(contents: &[u8]) -> Self {
        let mut medium = Medium::new(CrashModel::Sectors, contents.len());
        medium.reset(contents);
        CachedDisk {
            medium,
            writes: 0,
            has_unflushed_long_write: false,
            has_forced_writes: false,
            ignores_flushes: false,
            has_atomic_pages: false,
        }
    }

    pub(crate) fn contents(&self) -> &[u8] {
        self.medium.visible()
    }

    /// Writes whole sectors. After an error the write must not be acknowledged.
    pub(crate) fn write(
        &mut self,
        power: &PowerSupply,
        at: u64,
        bytes: &[u8],
        is_forced: bool,
    ) -> GuestResult {
        power.check()?;
        self.writes += 1;
        let write = self.writes;
        self.medium.launch(write, at, bytes);
        power.count(is_forced, bytes.len())?;
        self.medium.land(write);
        let overtakes = self.has_unflushed_long_write && power.awaits_overtaking(is_forced, bytes.len());
        if overtakes || (is_forced && !self.ignores_flushes) {
            self.medium.sync(|other| other == write);
        }
        self.has_unflushed_long_write |= !is_forced && bytes.len() > PAGE;
        if overtakes {
            power.set_off(true);
        }
        power.check()
    }

    pub(crate) fn flush(&mut self, power: &PowerSupply) -> GuestResult {
        power.count(true, 0)?;
        self.has_unflushed_long_write = false;
        if !self.ignores_flushes {
            self.medium.sync(|_| true);
        }
        Ok(())
    }

    /// Draws what a cut leaves. Returns the number of sectors that were not durable, and how many of them survived.
    pub(crate) fn lose_power(&mut self, draws: KeyedDraws) -> (usize, usize) {
        self.has_unflushed_long_write = false;
        if self.medium.is_settled() {
            return (0, 0);
        }
        let (mut space, mut image) = (Space::default(), Image::default());
        self.medium.space(&mut space);
        let kept = space.draw(draws.part(0), SHARES[draws.below(0, SHARES.len() as u64) as usize]);
        image.begin(self.medium.durable(), self.medium.durable_hash());
        space.build(&kept, &mut image);
        if self.has_atomic_pages {
            let versions = self.medium.durable().chunks(PAGE).zip(self.medium.visible().chunks(PAGE));
            let pages = image
                .bytes()
                .chunks(PAGE)
                .zip(versions)
                .map(|(drawn, (old, new))| if drawn == old { old } else { new });
            let whole = pages.collect::<Vec<_>>().concat();
            self.medium.reset(&whole);
        } else {
            self.medium.reset(image.bytes());
        }
        (space.units(), kept.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns the first bytes of the four sectors after every possible cut.
    fn images(requests: impl Fn(&mut CachedDisk, &PowerSupply)) -> BTreeSet<[u8; 4]> {
        let image = |seed| {
            let mut disk = CachedDisk::new(&[0; 2048]);
            requests(&mut disk, &PowerSupply::default());
            disk.lose_power(KeyedDraws::of(seed, 0));
            std::array::from_fn(|sector| disk.contents()[512 * sector])
        };
        (0..200).map(image).collect()
    }

    #[test]
    fn flushed_and_forced_writes_survive_and_others_tear() {
        let requests = |disk: &mut CachedDisk, power: &PowerSupply| {
            disk.write(power, 0, &[1; 512], false).and_then(|()| disk.flush(power)).unwrap();
            disk.write(power, 1024, &[2; 1024], false)
                .and_then(|()| disk.write(power, 512, &[3; 512], true))
                .unwrap();
        };
        assert_eq!(images(requests), [[1, 3, 0, 0], [1, 3, 0, 2], [1, 3, 2, 0], [1, 3, 2, 2]].into());
        let ignored = images(|disk, power| {
            disk.ignores_flushes = true;
            requests(disk, power);
        });
        assert!(ignored.contains(&[0; 4]));
    }

    #[test]
    fn the_power_fails_when_a_forced_write_overtakes_a_long_one() {
        for is_flushed in [true, false] {
            let (mut disk, power) = (CachedDisk::new(&[0; 3 * PAGE]), PowerSupply::default());
            power.fail_after(100, CountedRequests::LongWritesUntilOvertaken);
            disk.write(&power, 512, &[1; 2 * PAGE], false).unwrap();
            if is_flushed {
                disk.flush(&power).unwrap();
            }
            assert_eq!(disk.write(&power, 0, &[2; 512], true).is_ok(), is_flushed);
            assert_eq!(disk.medium.durable()[0], 2);
        }
    }

    #[test]
    fn a_short_write_overtakes_only_the_last_long_ones() {
        for (countdown, overtakes) in [(LAST_WRITES + 2, false), (LAST_WRITES + 1, true)] {
            let (mut disk, power) = (CachedDisk::new(&[0; 3 * PAGE]), PowerSupply::default());
            power.fail_after(countdown, CountedRequests::LongWritesUntilOvertaken);
            disk.write(&power, 512, &[1; 2 * PAGE], false).unwrap();
            assert_eq!(disk.write(&power, 0, &[2; 512], false).is_err(), overtakes);
            assert_eq!(disk.medium.durable()[0] == 2, overtakes);
            assert_eq!(disk.medium.durable()[512], 0);
        }
    }

    #[test]
    fn the_request_that_cuts_the_power_is_in_flight_and_later_ones_have_no_effect() {
        let found = images(|disk, power| {
            power.fail_after(1, CountedRequests::Syncs);
            disk.write(power, 0, &[1; 512], false).unwrap();
            assert!(disk.write(power, 512, &[2; 512], true).is_err());
            assert!(disk.flush(power).is_err() && disk.write(power, 1024, &[3; 512], true).is_err());
        });
        assert_eq!(found, [[0, 0, 0, 0], [1, 0, 0, 0], [0, 2, 0, 0], [1, 2, 0, 0]].into());
    }
}
