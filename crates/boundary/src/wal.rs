//! A small write-ahead log for any protocol: opaque records on one device, recovered after a crash.
//!
//! - Recovery returns a prefix of the appended records that contains every record that was reported durable.
//! - The records of one write are recovered together or not at all.
//! - What one recovery returned, or did not return, every later recovery confirms.
//!
//! One write is in flight at a time, and records that are appended meanwhile share the next one (group commit). So only
//! the last write can be torn, and a completion makes all earlier records durable.
//!
//! The log survives crashes and torn writes, not damage: a write that rotted or was lost is taken for the end of the
//! log. It is never truncated. `TypedLog` of `seedfast-protocol` detects damage and frees space.
//!
//! A write begins at a multiple of the device's alignment. It consists of the length of its body in four bytes, a
//! checksum in eight, the body, and zeros. The body is the records, each behind its length in four bytes. The checksum
//! is XXH3-64 of the body, seeded with the checksum of the write before it.

use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Reader, Write};
use crate::{
    Buffer, Completion, DeviceId, Durability, Failure, Geometry, OperationId, Outbox, Range, Start, Step,
};
use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::fmt;

/// Length of the fields in front of a write's body.
const HEADER: usize = 12;
/// Number of bytes that recovery reads at once.
const CHUNK: u64 = 64 << 10;
/// Maximum capacity in bytes of a body whose memory the next write reuses.
const MAX_REUSED_BODY: usize = 64 << 10;

/// The progress of a [`Wal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalEvent {
    /// Recovery has ended with these records, oldest first. They are durable.
    Recovered(Vec<Buffer>),
    /// The records that this incarnation appended are durable up to this number.
    Durable(u64),
}

/// Why a [`Wal`] stopped. It writes nothing after an error, so the process should halt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalError {
    /// The process has no such device.
    NoDevice(DeviceId),
    /// The next write does not fit.
    Full,
    /// An operation failed.
    Failed(Failure),
    /// An operation ended with an unknown result.
    Unknown,
}

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WalError::NoDevice(device) => write!(f, "the log needs device {}: give the node one", device.0),
            WalError::Full | WalError::Failed(Failure::NoSpace) => {
                f.write_str("the log's device is full: free some space or use a larger one")
            }
            WalError::Failed(_) | WalError::Unknown => {
                f.write_str("the log's device reported an error: restart the process to recover the log")
            }
        }
    }
}

impl core::error::Error for WalError {}

#[derive(Debug)]
enum WalPhase {
    /// Writes of earlier incarnations are drained and made durable.
    Draining,
    /// `unread` holds the bytes from the end of the last valid write on.
    Reading {
        unread: Vec<u8>,
        records: Vec<Buffer>,
    },
    /// The header of a torn write is overwritten.
    Erasing(Vec<Buffer>),
    Idle,
    /// The records up to this number are written.
    Writing(u64),
    Stopped(WalError),
}

/// What recovery finds at the end of the last valid write.
enum NextWrite<'a> {
    Valid {
        body: &'a [u8],
        checksum: u64,
    },
    Blank,
    Torn,
    /// More bytes are needed to decide.
    Incomplete,
}

/// A write-ahead log that occupies a whole device, which must be blank when it is first opened.
#[derive(Debug)]
pub struct Wal {
    device: DeviceId,
    geometry: Geometry,
    op: OperationId,
    phase: WalPhase,
    /// Offset of the next write.
    end: u64,
    /// Checksum of the last write.
    checksum: u64,
    /// Bodies of the next writes, each with the number of its last record.
    queued: VecDeque<(Vec<u8>, u64)>,
    /// Records behind those in `queued`.
    body: Vec<u8>,
    appended: u64,
}

impl Wal {
    /// Starts to recover the log on `device`; [`WalEvent::Recovered`] follows. The log uses the operation number
    /// `u32::MAX - device`.
    ///
    /// # Errors
    /// If the process has no such device.
    pub fn open(start: &Start, device: DeviceId, out: &mut Outbox) -> Result<Self, WalError> {
        let geometry = *start.devices.get(usize::from(device.0)).ok_or(WalError::NoDevice(device))?;
        let op = OperationId { incarnation: start.incarnation, number: u32::MAX - u32::from(device.0) };
        // After a process crash a write may be readable and still be lost with the power.
        let mut chain = out.chain();
        chain.extend([Step::Drain, Step::Persist(Range { at: 0, length: geometry.capacity })]);
        out.submit(op, device, chain, Durability::Durable);
        let phase = WalPhase::Draining;
        Ok(Wal {
            device,
            geometry,
            op,
            phase,
            end: 0,
            checksum: 0,
            queued: VecDeque::new(),
            body: Vec::new(),
            appended: 0,
        })
    }

    /// Adds a record to the next write and returns its number, counted from 1 in each incarnation.
    pub fn append(&mut self, record: &[u8]) -> u64 {
        self.body.block(record);
        self.appended += 1;
        self.appended
    }

    /// Ends the next write here: later records are written only when the earlier ones are durable.
    pub fn barrier(&mut self) {
        if !self.body.is_empty() {
            self.queued.push_back((core::mem::take(&mut self.body), self.appended));
        }
    }

    /// Writes the appended records, unless the log is busy. Call it at every [`EndOfBurst`](crate::Input::EndOfBurst):
    /// one follows each completion, so no record is left behind.
    ///
    /// # Errors
    /// If the records do not fit, or the log stopped earlier.
    pub fn flush(&mut self, out: &mut Outbox) -> Result<(), WalError> {
        match self.phase {
            WalPhase::Stopped(error) => return Err(error),
            WalPhase::Idle if self.queued.is_empty() => self.barrier(),
            WalPhase::Idle => {}
            _ => return Ok(()),
        }
        let Some((mut body, last)) = self.queued.pop_front() else { return Ok(()) };
        let size = self.aligned(HEADER + body.len());
        let fits = |_: &u32| size <= self.geometry.capacity - self.end;
        let Some(length) = u32::try_from(body.len()).ok().filter(fits) else {
            return Err(self.stop(WalError::Full));
        };
        self.checksum = xxh3_64_with_seed(&body, self.checksum);
        let mut bytes = out.buffer();
        bytes.u32(length);
        bytes.u64(self.checksum);
        bytes.bytes(&body);
        bytes.resize(size as usize, 0);
        self.write(bytes.freeze(), out);
        self.end += size;
        if self.body.is_empty() && body.capacity() <= MAX_REUSED_BODY {
            body.clear();
            self.body = body;
        }
        self.phase = WalPhase::Writing(last);
        Ok(())
    }

    /// Processes an [`Input::Completed`](crate::Input::Completed). Other operations than the log's are ignored.
    ///
    /// # Errors
    /// If the operation failed.
    pub fn completed(
        &mut self,
        op: OperationId,
        result: &Completion,
        out: &mut Outbox,
    ) -> Result<Option<WalEvent>, WalError> {
        if op != self.op {
            return Ok(None);
        }
        match (core::mem::replace(&mut self.phase, WalPhase::Idle), result) {
            (WalPhase::Draining, Completion::Done) => Ok(self.scan(Cow::default(), Vec::new(), out)),
            // Most of the first chunk is usually blank, so it is not copied.
            (WalPhase::Reading { unread, records }, Completion::Data(bytes)) if unread.is_empty() => {
                Ok(self.scan(Cow::Borrowed(bytes), records, out))
            }
            (WalPhase::Reading { mut unread, records }, Completion::Data(bytes)) => {
                unread.extend_from_slice(bytes);
                Ok(self.scan(Cow::Owned(unread), records, out))
            }
            (WalPhase::Erasing(records), Completion::Done) => Ok(Some(WalEvent::Recovered(records))),
            (WalPhase::Writing(number), Completion::Done) => Ok(Some(WalEvent::Durable(number))),
            (_, Completion::Failed(failure)) => Err(self.stop(WalError::Failed(*failure))),
            _ => Err(self.stop(WalError::Unknown)),
        }
    }

    /// Takes the records of the valid writes at the front of `unread`, then reads on or ends recovery.
    fn scan(
        &mut self,
        unread: Cow<'_, [u8]>,
        mut records: Vec<Buffer>,
        out: &mut Outbox,
    ) -> Option<WalEvent> {
        let mut at = 0;
        loop {
            match self.next_write(&unread[at..]) {
                NextWrite::Valid { body, checksum } => {
                    let body = Buffer::copy_from(body);
                    let mut reader = Reader::new(&body);
                    records.extend(core::iter::from_fn(|| reader.block_of(&body).ok()));
                    let size = self.aligned(HEADER + body.len());
                    at += size as usize;
                    (self.end, self.checksum) = (self.end + size, checksum);
                }
                NextWrite::Blank => return Some(WalEvent::Recovered(records)),
                NextWrite::Torn => {
                    // Otherwise the next write, if it is torn too, could complete this one with equal bytes, and
                    // records would appear that this recovery did not return.
                    self.write(alloc::vec![0; self.aligned(HEADER) as usize].into(), out);
                    self.phase = WalPhase::Erasing(records);
                    return None;
                }
                NextWrite::Incomplete => {
                    let mut unread = unread.into_owned();
                    unread.drain(..at);
                    let at = self.end + unread.len() as u64;
                    let length = self.aligned(CHUNK as usize).min(self.geometry.capacity - at);
                    out.read(self.op, self.device, Range { at, length });
                    self.phase = WalPhase::Reading { unread, records };
                    return None;
                }
            }
        }
    }

    fn next_write<'a>(&self, bytes: &'a [u8]) -> NextWrite<'a> {
        let room = self.geometry.capacity - self.end;
        if room < self.aligned(HEADER) {
            return NextWrite::Blank;
        }
        let mut reader = Reader::new(bytes);
        let (Ok(length), Ok(checksum)) = (reader.u32(), reader.u64()) else { return NextWrite::Incomplete };
        if (length, checksum) == (0, 0) {
            return NextWrite::Blank;
        }
        if self.aligned(HEADER + length as usize) > room {
            return NextWrite::Torn;
        }
        match reader.bytes(length as usize) {
            Ok(body) if xxh3_64_with_seed(body, self.checksum) == checksum => {
                NextWrite::Valid { body, checksum }
            }
            Ok(_) => NextWrite::Torn,
            Err(_) => NextWrite::Incomplete,
        }
    }

    fn write(&self, buffer: Buffer, out: &mut Outbox) {
        let mut chain = out.chain();
        chain.push(Step::Write { at: self.end, buffer });
        out.submit(self.op, self.device, chain, Durability::Durable);
    }

    fn aligned(&self, length: usize) -> u64 {
        (length as u64).next_multiple_of(self.geometry.alignment.into())
    }

    fn stop(&mut self, error: WalError) -> WalError {
        self.phase = WalPhase::Stopped(error);
        error
    }
}
