//! A node's durable record of the journal that each peer last connected with, on a small device of its own.
//!
//! Two copies of 4 KiB are written alternately, so that a torn write leaves the previous one intact:
//!
//! ```text
//!  0 checksum u64 over bytes 8..608, seeded with the cluster | 8 "SFPEERS1" | 16 generation u64
//! 24 the origin of each node's journal, 64 bytes, 0 if there is no record | 88 the serial of each, 64 x u64
//! 600 zero u64 | 608 zeros
//! ```

use super::journals::{JournalId, from_parts, origin_to_byte};
use crate::buffer::Buffer;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Reader, Write};
use crate::id::{ClusterId, Incarnation, MAX_NODES, OperationId};
use crate::input::Input;
use crate::runtime::{Device, Error};
use crate::storage::{Completion, Durability, Range, Step};
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::future::poll_fn;

/// Minimum size in bytes of a device for the record of the peers' journals.
pub const REGISTRY: u64 = 2 * COPY;

const COPY: u64 = 4096;
const MAGIC: &[u8; 8] = b"SFPEERS1";
const USED: usize = 608;

/// The journal recorded for each node.
pub(super) type PeerJournals = [Option<JournalId>; MAX_NODES];

/// The result of reading one of the copies.
#[derive(Debug, PartialEq, Eq)]
enum RegistryCopy {
    Whole { generation: u64, recorded: Box<PeerJournals> },
    Empty,
    Damaged,
}

fn seed(cluster: ClusterId) -> u64 {
    cluster.0 as u64 ^ (cluster.0 >> 64) as u64
}

fn encode(cluster: ClusterId, generation: u64, recorded: &PeerJournals) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(COPY as usize);
    bytes.u64(0);
    bytes.bytes(MAGIC);
    bytes.u64(generation);
    recorded.iter().for_each(|id| bytes.u8(origin_to_byte(*id)));
    recorded.iter().for_each(|id| bytes.u64(id.map_or(0, |id| id.serial)));
    bytes.u64(0);
    debug_assert_eq!(bytes.len(), USED);
    let checksum = xxh3_64_with_seed(&bytes[8..], seed(cluster));
    bytes[..8].copy_from_slice(&checksum.to_le_bytes());
    bytes.resize(COPY as usize, 0);
    bytes
}

fn decode(cluster: ClusterId, bytes: &[u8]) -> RegistryCopy {
    if bytes.iter().all(|byte| *byte == 0) {
        return RegistryCopy::Empty;
    }
    let fields = || -> Option<RegistryCopy> {
        let mut reader = Reader::new(bytes.get(..USED)?);
        let checksum = reader.u64().ok()?;
        if checksum != xxh3_64_with_seed(&bytes[8..USED], seed(cluster)) || reader.bytes(8).ok()? != MAGIC {
            return None;
        }
        let generation = reader.u64().ok()?;
        let origins = reader.bytes(MAX_NODES).ok()?;
        let mut recorded = Box::new([None; MAX_NODES]);
        for (id, origin) in recorded.iter_mut().zip(origins) {
            *id = from_parts(reader.u64().ok()?, *origin).ok()?;
        }
        Some(RegistryCopy::Whole { generation, recorded })
    };
    fields().unwrap_or(RegistryCopy::Damaged)
}

/// Returns the journals that the contents of a registry's device record. If both copies are damaged, there are none.
pub fn recorded_journals(cluster: ClusterId, device: &[u8]) -> [Option<JournalId>; MAX_NODES] {
    let copies = device.chunks(COPY as usize).take(2).filter_map(|bytes| match decode(cluster, bytes) {
        RegistryCopy::Whole { generation, recorded } => Some((generation, recorded)),
        RegistryCopy::Empty | RegistryCopy::Damaged => None,
    });
    copies.max_by_key(|(generation, _)| *generation).map_or([None; MAX_NODES], |(_, recorded)| *recorded)
}

/// The device with the record of the peers' journals.
pub(super) struct Registry<D> {
    device: D,
    cluster: ClusterId,
    generation: u64,
    operation: u32,
}

impl<D> Registry<D> {
    /// Closes the device and continues on this one.
    pub(super) fn on<E>(self, device: E) -> Registry<E> {
        let Registry { cluster, generation, operation, .. } = self;
        Registry { device, cluster, generation, operation }
    }
}

impl<D: Device> Registry<D> {
    /// Reads the record from `device`, which may be blank.
    ///
    /// # Errors
    /// The device is too small, or neither copy is intact, so that the recorded journals are lost.
    pub(super) async fn open(device: D, cluster: ClusterId) -> Result<(Self, PeerJournals), Error> {
        let geometry = device.geometry();
        if geometry.capacity < REGISTRY || !COPY.is_multiple_of(geometry.alignment.into()) {
            return Err(Error::Invalid(format!(
                "the record of the peers' journals needs a device of at least {REGISTRY} bytes with blocks of at most \
                 {COPY} bytes; this one has {} bytes and blocks of {}",
                geometry.capacity, geometry.alignment
            )));
        }
        let mut registry = Registry { device, cluster, generation: 0, operation: 0 };
        // Complete the writes that an earlier run left in progress when it was killed, and make everything durable
        // before reading it.
        let op = registry.next();
        let whole = Range { at: 0, length: REGISTRY };
        registry.device.submit(op, alloc::vec![Step::Drain, Step::Persist(whole)], Durability::Durable);
        registry.completed(op).await;
        let mut newest: PeerJournals = [None; MAX_NODES];
        let mut damaged = 0;
        let mut has_read_failed = false;
        for at in [0, COPY] {
            let op = registry.next();
            registry.device.read(op, Range { at, length: COPY });
            let found = match registry.completed(op).await {
                Completion::Data(bytes) => decode(cluster, &bytes),
                _ => {
                    has_read_failed = true;
                    RegistryCopy::Damaged
                }
            };
            match found {
                RegistryCopy::Whole { generation, recorded } if generation > registry.generation => {
                    (registry.generation, newest) = (generation, *recorded);
                }
                RegistryCopy::Whole { .. } | RegistryCopy::Empty => {}
                RegistryCopy::Damaged => damaged += 1,
            }
        }
        // A crash can tear only the copy that was being written.
        if damaged == 2 {
            // A read may succeed at the next start.
            let error = if has_read_failed { Error::Other } else { Error::Invalid };
            return Err(error(
                "the record of the peers' journals is damaged, or belongs to another cluster: remove it if no other \
                 replica has lost its data directory; it is rebuilt when the peers connect"
                    .into(),
            ));
        }
        Ok((registry, newest))
    }

    /// Replaces the record and returns whether the new one is durable. After a failure the previous record is still
    /// intact, and the caller may retry with a device that was opened again.
    pub(super) async fn write(&mut self, recorded: &PeerJournals) -> bool {
        let generation = self.generation + 1;
        let buffer = Buffer::from(encode(self.cluster, generation, recorded));
        let op = self.next();
        let write = Step::Write { at: generation % 2 * COPY, buffer };
        self.device.submit(op, alloc::vec![write], Durability::Durable);
        let done = matches!(self.completed(op).await, Completion::Done);
        if done {
            self.generation = generation;
        }
        done
    }

    fn next(&mut self) -> OperationId {
        self.operation = self.operation.wrapping_add(1);
        OperationId { incarnation: Incarnation(1), number: self.operation }
    }

    async fn completed(&mut self, op: OperationId) -> Completion {
        let mut inputs = Vec::new();
        loop {
            poll_fn(|cx| self.device.poll_completed(cx, &mut inputs, 1)).await;
            if let Some(Input::Completed { op: ended, result }) = inputs.pop()
                && ended == op
            {
                return result;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::DeviceOrigin;

    const CLUSTER: ClusterId = ClusterId(5 << 64 | 9);

    #[test]
    fn a_copy_is_decoded_unchanged_and_any_damage_is_detected() {
        let mut recorded = [None; MAX_NODES];
        recorded[0] = Some(JournalId { serial: 7, origin: DeviceOrigin::Founding });
        recorded[63] = Some(JournalId { serial: u64::MAX, origin: DeviceOrigin::Replacement });
        let good = encode(CLUSTER, 3, &recorded);
        assert_eq!(good.len() as u64, COPY);
        assert_eq!(
            decode(CLUSTER, &good),
            RegistryCopy::Whole { generation: 3, recorded: Box::new(recorded) }
        );
        assert_eq!(decode(ClusterId(1), &good), RegistryCopy::Damaged, "the copy belongs to another cluster");
        for at in 0..USED {
            let mut bad = good.clone();
            bad[at] ^= 0x10;
            assert_eq!(decode(CLUSTER, &bad), RegistryCopy::Damaged, "byte {at}");
        }
        // A crash in the middle of a write leaves some sectors of the new copy and some of the old one.
        let older = encode(CLUSTER, 1, &[None; MAX_NODES]);
        let torn = [&good[..512], &older[512..]].concat();
        assert_eq!(decode(CLUSTER, &torn), RegistryCopy::Damaged);
        assert_eq!(decode(CLUSTER, &[0; COPY as usize]), RegistryCopy::Empty);
    }
}
