//! A write-ahead log of values, which returns each record once it is durable.

use crate::shape::TypeShapes;
use crate::{StoredFailure, decode_stored, encode, is_too_deep};
use seedfast_boundary::wal::{Wal, WalEvent};
use seedfast_boundary::{Buffer, BufferMut, DeviceId, HostNote, Input, Outbox, Start, note};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::error::Error;

/// Records that a [`TypedWal`] returns, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedWalEvent<R> {
    /// The records. They are durable.
    pub records: Vec<R>,
    /// Whether they are those of earlier incarnations. This is true of the first event, also if the log is empty.
    pub is_recovery: bool,
}

/// A [`Wal`] whose records are values. A protocol that acts on a record only when the log returns it cannot send anything
/// that a crash would take back. After an error of the device, the log halts the process.
///
/// It frees no space and detects no damage, so a protocol should prefer `TypedLog`. Opening it destroys a `TypedLog` on
/// the same device.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// /// Adds the amounts to the sum once they are durable, and again after a restart.
/// fn apply(wal: &mut TypedWal<u64>, sum: &mut u64, input: &Input, out: &mut Outbox) {
///     if let Some(event) = wal.input(input, out) {
///         *sum += event.records.iter().sum::<u64>();
///     }
/// }
/// ```
#[derive(Debug)]
pub struct TypedWal<R> {
    /// `None` before the log is opened, and after an error.
    wal: Option<Wal>,
    /// The records to return, each with its number.
    pending: VecDeque<(u64, R)>,
    /// The last record, whose memory the next one reuses.
    encoded: Buffer,
    /// Whether a record was too deep, so that the next input halts the process.
    has_refused: bool,
}

impl<R> Default for TypedWal<R> {
    fn default() -> Self {
        TypedWal { wal: None, pending: VecDeque::new(), encoded: Buffer::new(), has_refused: false }
    }
}

impl<R: Serialize + DeserializeOwned> TypedWal<R> {
    /// Starts to recover the log on `device`. It must precede the other calls.
    pub fn open(&mut self, start: &Start, device: DeviceId, out: &mut Outbox) {
        note(out, HostNote::LogOpened(Self::shapes));
        self.wal = Wal::open(start, device, out).inspect_err(|error| out.halt(&error.to_string())).ok();
    }

    fn shapes() -> String {
        TypeShapes::default().with::<R>("records").to_string()
    }

    /// Appends a record, which [`input`](Self::input) returns when it is durable. The records of a burst share a write.
    pub fn append(&mut self, record: R) {
        if let Some(number) = self.add(&record) {
            self.pending.push_back((number, record));
        }
    }

    /// Appends a record that may be lost. It causes no write but joins the next one, and only recovery returns it.
    pub fn append_lazily(&mut self, record: &R) {
        self.add(record);
    }

    /// Adds a record to the next write and returns its number, unless the log has stopped.
    fn add(&mut self, record: &R) -> Option<u64> {
        self.has_refused |= is_too_deep(record);
        let wal = self.wal.as_mut().filter(|_| !self.has_refused)?;
        let buffer = BufferMut::try_from(std::mem::take(&mut self.encoded)).unwrap_or_default();
        self.encoded = encode(record, buffer);
        Some(wal.append(&self.encoded))
    }

    /// Whether every record of [`append`](Self::append) has been returned.
    pub fn is_idle(&self) -> bool {
        self.pending.is_empty() && !self.has_refused
    }

    /// Processes completions and ends of bursts, all of which it must receive, and ignores other inputs.
    pub fn input(&mut self, input: &Input, out: &mut Outbox) -> Option<TypedWalEvent<R>> {
        self.try_input(input, out).unwrap_or_else(|error| {
            self.wal = None;
            out.halt(&error.to_string());
            None
        })
    }

    fn try_input(
        &mut self,
        input: &Input,
        out: &mut Outbox,
    ) -> Result<Option<TypedWalEvent<R>>, Box<dyn Error>> {
        let Some(wal) = &mut self.wal else { return Ok(None) };
        if self.has_refused {
            return Err(StoredFailure::TooDeep.into());
        }
        if matches!(input, Input::EndOfBurst) && !self.pending.is_empty() {
            wal.flush(out)?;
            note(out, HostNote::WalFlushed);
        }
        let Input::Completed { op, result } = input else { return Ok(None) };
        match wal.completed(*op, result, out)? {
            None => Ok(None),
            Some(WalEvent::Recovered(records)) => {
                let records = records.iter().map(|bytes| decode_stored(bytes)).collect::<Result<_, _>>()?;
                note(out, HostNote::LogRecovered);
                Ok(Some(TypedWalEvent { records, is_recovery: true }))
            }
            Some(WalEvent::Durable(last)) => {
                let durable = self.pending.partition_point(|(number, _)| *number <= last);
                let records = self.pending.drain(..durable).map(|(_, record)| record).collect();
                Ok(Some(TypedWalEvent { records, is_recovery: false }))
            }
        }
    }
}
