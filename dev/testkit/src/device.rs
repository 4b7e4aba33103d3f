//! A device in memory, on which every step takes effect at once.

use seedfast_core::blocking::{BlockingDevice, steps};
use seedfast_core::journal::{Identity, Options, format};
use seedfast_core::storage::{Chain, Durability, Failure, Range, Step};
use seedfast_core::{Buffer, Completion, Geometry, Pool};
use std::collections::BTreeMap;

/// A larger device, unless sparse, keeps only [`WINDOW`] bytes: its writes wrap around, and must not be read back.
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
    /// The units that were written, by offset, if the device is [sparse](Self::sparse). They replace `bytes`.
    pub units: Option<BTreeMap<u64, Vec<u8>>>,
}

impl MemoryDevice {
    /// Creates a device that holds only zeros.
    pub fn blank(geometry: Geometry) -> Self {
        let bytes = vec![0; if geometry.capacity > LARGEST { WINDOW } else { geometry.capacity as usize }];
        MemoryDevice { geometry, bytes, durable: None, bad: Vec::new(), writes: 0, syncs: 0, units: None }
    }

    /// Creates a device with an empty journal.
    pub fn formatted(identity: &Identity, geometry: Geometry, options: &Options) -> Self {
        Self::blank(geometry).with_journal(identity, options)
    }

    /// Creates a device with an empty journal that stores only the units that are written, so it can have any capacity.
    pub fn sparse(identity: &Identity, geometry: Geometry, options: &Options) -> Self {
        MemoryDevice { bytes: Vec::new(), units: Some(BTreeMap::new()), ..Self::blank(geometry) }
            .with_journal(identity, options)
    }

    fn with_journal(mut self, identity: &Identity, options: &Options) -> Self {
        for (at, bytes) in format(identity, &self.geometry, options).expect("the journal fits the device") {
            self.store(at, &bytes);
        }
        self
    }

    fn store(&mut self, at: u64, bytes: &[u8]) {
        if let Some(units) = &mut self.units {
            let unit = self.geometry.alignment as usize;
            units.extend((at..).step_by(unit).zip(bytes.chunks(unit).map(<[u8]>::to_vec)));
        } else {
            self.bytes[at as usize..][..bytes.len()].copy_from_slice(bytes);
        }
    }

    /// Executes one step of a chain.
    pub fn execute(&mut self, step: &Step) {
        match step {
            Step::Write { at, buffer } => {
                self.writes += 1;
                let wraps = self.geometry.capacity > LARGEST && self.units.is_none();
                self.store(if wraps { at % (WINDOW - LONGEST_WRITE) as u64 } else { *at }, buffer);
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
        let mut bytes = stored.map_or_else(|| vec![0; range.length as usize], <[u8]>::to_vec);
        for (at, unit) in self.units.iter().flat_map(|units| units.range(range.at..end)) {
            bytes[(at - range.at) as usize..][..unit.len()].copy_from_slice(unit);
        }
        Completion::Data(Buffer::from(bytes))
    }
}

impl BlockingDevice for MemoryDevice {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        self.execute(step);
        Ok(())
    }

    fn read_range(&self, range: Range, _: &mut Pool) -> Completion {
        self.read(range)
    }
}
