//! A device in memory, on which every step takes effect at once.

use seedfast_core::journal::{Identity, Options, format};
use seedfast_core::storage::{Chain, Durability, Failure, Range, Step};
use seedfast_core::{Buffer, Completion, Geometry};

/// A larger device keeps only [`WINDOW`] bytes: its writes wrap around, and must not be read back.
const LARGEST: u64 = 512 << 20;
const WINDOW: usize = 8 << 20;
/// Maximum length of a write to such a device, in bytes.
const LONGEST_WRITE: usize = 2 << 20;

/// A device in memory.
pub struct MemoryDevice {
    /// Its capacity and units.
    pub geometry: Geometry,
    /// The bytes that reads return.
    pub bytes: Vec<u8>,
    /// The bytes that survive a power failure, if the test needs them.
    pub durable: Option<Vec<u8>>,
    /// Ranges whose reads fail with a medium error until they are written.
    pub bad: Vec<Range>,
    /// Number of writes so far.
    pub writes: u64,
    /// Number of syncs so far.
    pub syncs: u64,
}

impl MemoryDevice {
    /// Creates a device that holds only zeros.
    pub fn blank(geometry: Geometry) -> Self {
        let bytes = vec![0; if geometry.capacity > LARGEST { WINDOW } else { geometry.capacity as usize }];
        MemoryDevice { geometry, bytes, durable: None, bad: Vec::new(), writes: 0, syncs: 0 }
    }

    /// Creates a device with an empty journal.
    pub fn formatted(identity: &Identity, geometry: Geometry, options: &Options) -> Self {
        let mut device = Self::blank(geometry);
        for (at, bytes) in format(identity, &geometry, options).expect("the journal fits the device") {
            device.bytes[at as usize..][..bytes.len()].copy_from_slice(&bytes);
        }
        device
    }

    /// Executes one step of a chain.
    pub fn execute(&mut self, step: &Step) {
        match step {
            Step::Write { at, buffer } => {
                self.writes += 1;
                let wraps = self.geometry.capacity > LARGEST;
                let offset = if wraps { *at as usize % (WINDOW - LONGEST_WRITE) } else { *at as usize };
                self.bytes[offset..][..buffer.len()].copy_from_slice(buffer);
                self.bad.retain(|bad| bad.at < *at || bad.at + bad.length > at + buffer.len() as u64);
            }
            Step::Barrier | Step::Persist(_) => {
                self.syncs += u64::from(*step == Step::Barrier);
                if let Some(durable) = &mut self.durable {
                    durable.clone_from(&self.bytes);
                }
            }
            Step::Drain => {}
        }
    }

    /// Executes a whole chain.
    pub fn carry_out(&mut self, chain: &Chain, durability: Durability) {
        steps(chain, durability).for_each(|step| self.execute(step));
    }

    /// Returns the result of a read.
    pub fn read(&self, range: Range) -> Completion {
        let (alignment, end) = (u64::from(self.geometry.alignment), range.at + range.length);
        assert!(end <= self.geometry.capacity, "a read beyond the device");
        assert!(range.at.is_multiple_of(alignment) && end.is_multiple_of(alignment), "a misaligned read");
        if self.bad.iter().any(|bad| bad.at < end && range.at < bad.at + bad.length) {
            return Completion::Failed(Failure::Media);
        }
        let stored = self.bytes.get(range.at as usize..end as usize);
        Completion::Data(Buffer::from(stored.map_or_else(|| vec![0; range.length as usize], <[u8]>::to_vec)))
    }
}

/// The steps of a chain, including the barrier with which a durable one ends.
pub(crate) fn steps(chain: &Chain, durability: Durability) -> impl Iterator<Item = &Step> {
    chain.iter().chain((durability == Durability::Durable).then_some(&Step::Barrier))
}
