//! Images written by hand according to `docs/internals/journal.md`. Offsets are literal numbers, and the journal's own encoders
//! are not used.

use seedfast_core::Geometry;
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_testkit::journal::{CLUSTER, GROUP, JournalHost, NODE, SERIAL};

/// A disk with 512-byte units: copies at 0 and 512, marks at 1024 and 1536, snapshot areas at 2048 and 2560, the log at
/// 3072: four segments of 1,024 bytes.
pub(crate) const LOG: usize = 3072;
pub(crate) const LAP: u64 = 4096;
pub(crate) const CAPACITY: u64 = 8192;

pub(crate) fn put(bytes: &mut [u8], at: usize, value: &[u8]) {
    bytes[at..at + value.len()].copy_from_slice(value);
}

/// Returns a metadata copy. `change` modifies it before its checksum is computed.
pub(crate) fn metadata(change: impl Fn(&mut [u8])) -> Vec<u8> {
    let mut bytes = vec![0; 512];
    put(&mut bytes, 8, b"SFJM");
    put(&mut bytes, 12, &[1, 1, 0, 0]);
    put(&mut bytes, 16, &200_u32.to_le_bytes());
    put(&mut bytes, 20, &GROUP.0.to_le_bytes());
    put(&mut bytes, 24, &CLUSTER.0.to_le_bytes());
    put(&mut bytes, 40, &SERIAL.to_le_bytes());
    put(&mut bytes, 48, &u32::from(NODE.0).to_le_bytes());
    put(&mut bytes, 56, &1_u64.to_le_bytes());
    put(&mut bytes, 64, &CAPACITY.to_le_bytes());
    put(&mut bytes, 72, &512_u32.to_le_bytes());
    put(&mut bytes, 76, &512_u32.to_le_bytes());
    put(&mut bytes, 80, &4_u32.to_le_bytes());
    put(&mut bytes, 88, &1024_u64.to_le_bytes());
    put(&mut bytes, 96, &512_u64.to_le_bytes());
    put(&mut bytes, 128, &1_u64.to_le_bytes());
    change(&mut bytes);
    let length = u32::from_le_bytes(bytes[16..20].try_into().expect("four bytes")) as usize;
    let checksum = xxh3_64_with_seed(&bytes[8..length], u64::from_le_bytes(*b"SFJMETA1"));
    put(&mut bytes, 0, &checksum.to_le_bytes());
    bytes
}

/// One record.
#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) version: u8,
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) group: u32,
    pub(crate) slot: u64,
    pub(crate) ballot: u64,
    pub(crate) incarnation: u32,
    pub(crate) number: u64,
    pub(crate) position: u64,
    pub(crate) previous: u64,
    pub(crate) mark: u64,
    pub(crate) decided: u64,
    pub(crate) payload: Vec<u8>,
    pub(crate) serial: u64,
}

impl Record {
    /// A promise that is the only record of its group.
    pub(crate) fn promise(number: u64, position: u64, previous: u64, mark: u64) -> Self {
        Record {
            version: 1,
            kind: 1,
            flags: 1,
            group: GROUP.0,
            slot: 0,
            ballot: number * 256,
            incarnation: 1,
            number,
            position,
            previous,
            mark,
            decided: 0,
            payload: Vec::new(),
            serial: SERIAL,
        }
    }

    /// Returns the bytes without padding, and the checksum.
    pub(crate) fn bytes(&self) -> (Vec<u8>, u64) {
        let mut bytes = vec![0; 104];
        put(&mut bytes, 8, b"SFJR");
        put(&mut bytes, 12, &[self.version, self.kind, self.flags, 0]);
        put(&mut bytes, 16, &(104 + self.payload.len() as u32).to_le_bytes());
        put(&mut bytes, 20, &self.group.to_le_bytes());
        put(&mut bytes, 24, &CLUSTER.0.to_le_bytes());
        put(&mut bytes, 40, &self.slot.to_le_bytes());
        put(&mut bytes, 48, &self.ballot.to_le_bytes());
        put(&mut bytes, 56, &0_u32.to_le_bytes());
        put(&mut bytes, 60, &self.incarnation.to_le_bytes());
        put(&mut bytes, 64, &self.number.to_le_bytes());
        put(&mut bytes, 72, &self.position.to_le_bytes());
        put(&mut bytes, 80, &self.previous.to_le_bytes());
        put(&mut bytes, 88, &self.mark.to_le_bytes());
        put(&mut bytes, 96, &self.decided.to_le_bytes());
        bytes.extend_from_slice(&self.payload);
        let checksum = xxh3_64_with_seed(&bytes[8..], self.serial);
        put(&mut bytes, 0, &checksum.to_le_bytes());
        (bytes, checksum)
    }
}

/// One copy of the durable mark.
pub(crate) fn mark(number: u64, record: u64) -> Vec<u8> {
    let mut bytes = vec![0; 64];
    put(&mut bytes, 8, b"SFJD");
    put(&mut bytes, 12, &[1]);
    put(&mut bytes, 16, &CLUSTER.0.to_le_bytes());
    put(&mut bytes, 32, &GROUP.0.to_le_bytes());
    put(&mut bytes, 36, &1_u32.to_le_bytes());
    put(&mut bytes, 40, &number.to_le_bytes());
    put(&mut bytes, 48, &record.to_le_bytes());
    let checksum = xxh3_64_with_seed(&bytes[8..], SERIAL);
    put(&mut bytes, 0, &checksum.to_le_bytes());
    bytes
}

/// Writes the bytes of a journal without the journal's own code.
pub(crate) trait HandWritten {
    /// Creates a device that contains only the two metadata copies of a newly formatted journal.
    fn by_hand() -> Self;
    /// Writes both metadata copies.
    fn both_copies(&mut self, copy: &[u8]);
    /// Writes a record at its position and returns its checksum.
    fn record(&mut self, record: &Record) -> u64;
    /// Writes a record at any position.
    fn record_at(&mut self, record: &Record, position: u64) -> u64;
    /// Writes promises 1 to `count`, each in its own unit and with a mark for the one before it. Returns the last
    /// checksum.
    fn promises(&mut self, count: u64) -> u64;
}

impl HandWritten for JournalHost {
    fn by_hand() -> Self {
        let mut device = JournalHost::blank(Geometry::disk(CAPACITY));
        device.both_copies(&metadata(|_| {}));
        device
    }

    fn both_copies(&mut self, copy: &[u8]) {
        put(&mut self.bytes, 0, copy);
        put(&mut self.bytes, 512, copy);
    }

    fn record(&mut self, record: &Record) -> u64 {
        self.record_at(record, record.position)
    }

    fn record_at(&mut self, record: &Record, position: u64) -> u64 {
        let (bytes, checksum) = record.bytes();
        put(&mut self.bytes, LOG + (position % LAP) as usize, &bytes);
        checksum
    }

    fn promises(&mut self, count: u64) -> u64 {
        (1..=count).fold(0, |previous, number| {
            self.record(&Record::promise(number, (number - 1) * 512, previous, number - 1))
        })
    }
}
