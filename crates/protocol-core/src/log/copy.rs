//! Copies a log to a device of another size, offline and without decoding its values.

use super::error::DEVICE_FAILED;
use super::format::{ADAPTIVE_INTERVAL, CheckpointForm, format};
use super::operations::JournalOperations;
use super::recovery::{LogRecovery, StoredBytes};
use super::writer::LogWriter;
use seedfast_boundary::checksum::{xxh3_64, xxh3_64_with_seed};
use seedfast_boundary::codec::Reader;
use seedfast_boundary::{Buffer, ClusterId, DeviceId, Geometry, Incarnation, NodeId, Outbox, Start, Step};
use seedfast_runtime::blocking::BlockingDevice;
use seedfast_runtime::journal::Metadata;

/// All that a log stores, and a writer that could continue it.
pub struct OfflineLog {
    metadata: Metadata,
    stored: StoredBytes,
    writer: LogWriter<()>,
}

impl OfflineLog {
    /// Recovers the log of `node` from a device of `capacity` bytes.
    pub fn read(
        cluster: ClusterId,
        node: NodeId,
        capacity: u64,
        device: &mut (impl BlockingDevice + ?Sized),
    ) -> Result<Self, String> {
        // This geometry has the smallest unit, so it suits every layout.
        let geometry = Geometry::nvm(capacity);
        let start = Start {
            incarnation: Incarnation(1),
            entropy: [0; 32],
            cluster,
            node,
            devices: vec![geometry],
            queue_depth: 1,
            frame_limit: 0,
        };
        let out = &mut Outbox::new(false);
        let mut recovery = LogRecovery::begin(&start, DeviceId(0), geometry, false, out);
        while let Some((op, result)) = device.complete_next(out) {
            recovery.step(op, &result, out)?;
        }
        let metadata = recovery.metadata().clone();
        let (writer, stored) = recovery.finish(0);
        Ok(OfflineLog { metadata, stored, writer })
    }

    /// Makes the copies of this log belong to another node.
    pub fn owned_by(mut self, node: NodeId) -> Self {
        self.metadata.identity.node = node;
        self
    }

    /// Returns the position of its journal, which a copy does not keep.
    pub fn position(&self) -> u64 {
        self.writer.position()
    }

    /// Returns a hash of the checkpoint and the records.
    pub fn hash(&self) -> u64 {
        xxh3_64_with_seed(&self.stored.records, xxh3_64(&self.stored.checkpoint))
    }

    /// Formats a blank device with the owner, the serial and the unit of this log, stores its contents there durably, and
    /// reads them back.
    pub fn copy_to(&self, capacity: u64, device: &mut (impl BlockingDevice + ?Sized)) -> Result<(), String> {
        let (owner, unit) = (self.metadata.identity, self.metadata.layout.unit as u32);
        let geometry = Geometry { atomic: unit, alignment: unit, ..Geometry::disk(capacity) };
        let writes = format(owner.cluster, owner.node, owner.serial, &geometry, Some(ADAPTIVE_INTERVAL))?;
        for (at, bytes) in writes {
            device.execute_step(&Step::Write { at, buffer: bytes.into() }).map_err(|_| DEVICE_FAILED)?;
        }
        // After a checkpoint, a writer counts one segment as used. The records of a full log need it, so they get a new writer.
        for queue in [Self::queue_checkpoint, Self::queue_records] {
            let mut writer = Self::read(owner.cluster, owner.node, capacity, device)?.writer;
            queue(self, &mut writer)
                .map_err(|_| "the log does not fit into that size: choose a larger one")?;

            let (mut operations, out) =
                (JournalOperations::new(Incarnation(1), DeviceId(0)), &mut Outbox::new(false));
            loop {
                writer.flush(&mut operations, out);
                let Some((op, result)) = device.complete_next(out) else { break };
                writer.complete(operations.complete(op, &result)?.ok_or(DEVICE_FAILED)?, &result, out)?;
            }
        }
        // A recovery begins with a sync, so the idle mark becomes durable too.
        if Self::read(owner.cluster, owner.node, capacity, device)?.stored != self.stored {
            return Err("the copy of the log differs from the original: check the disk".into());
        }
        Ok(())
    }

    fn queue_checkpoint(&self, writer: &mut LogWriter<()>) -> Result<(), super::LogError> {
        let (backlog, StoredBytes { form, checkpoint, .. }) = (&mut writer.backlog, &self.stored);
        match form {
            None => {}
            Some(CheckpointForm::Whole) => backlog.push_checkpoint(1, Buffer::copy_from(checkpoint))?,
            Some(CheckpointForm::Parts) => {
                let mut parts = values(checkpoint);
                backlog.begin_parts(parts.next().unwrap_or_default())?;
                backlog.lift_back_pressure();
                parts.try_for_each(|part| backlog.push_part(part))?;
                backlog.finish_parts(1);
            }
        }
        Ok(())
    }

    fn queue_records(&self, writer: &mut LogWriter<()>) -> Result<(), super::LogError> {
        let mut records = values(&self.stored.records).zip(1..);
        records.try_for_each(|(record, number)| writer.backlog.push_record(number, (), record))
    }
}

fn values(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut reader = Reader::new(bytes);
    std::iter::from_fn(move || reader.block().ok())
}
