//! A log of values with checkpoints, stored in the journal of `seedfast-runtime`.
//!
//! - `format`: what the journal's fields mean here, and the layout of a device
//! - `recovery` reads the log back; `backlog` admits records and checkpoints, and `writer` stores them in order
//! - `operations` stands between the journal and the device
//! - `held`: the messages and responses that wait for a write
//! - `copy` moves a log to a larger device
//! - `damage`: the damage that a simulation must not inject

mod backlog;
mod copy;
#[cfg(feature = "sim")]
mod damage;
mod error;
mod format;
mod held;
mod operations;
mod recovery;
#[cfg(all(test, feature = "sim"))]
mod tests;
mod writer;

pub use copy::OfflineLog;
#[cfg(feature = "sim")]
pub(crate) use damage::DamageFilter;
pub use error::LogError;
pub use format::ADAPTIVE_INTERVAL;
pub use format::format;
#[cfg(feature = "sim")]
pub(crate) use operations::is_write;

use held::HeldForLog;
use operations::{CompletedOperation, JournalOperations};
use recovery::LogRecovery;
use seedfast_boundary::{BufferMut, DeviceId, HostNote, Incarnation, Input, Outbox, Start, note};
use seedfast_typed::{TypeShapes, encode, is_too_deep};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use writer::LogWriter;

/// What a [`TypedLog`] has recovered, or what has become durable.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogEvent<R, S = ()> {
    /// The last checkpoint, which the records follow. Only recovery returns one.
    pub checkpoint: Option<S>,
    /// The records, oldest first. In a recovery they begin with the checkpoint's parts. There are none if only a
    /// checkpoint has advanced.
    pub records: Vec<R>,
    /// Whether this is the data of earlier incarnations. That is true of the first event, also if the log is empty,
    /// and of further ones only after [`TypedLog::open_in_parts`].
    pub is_recovery: bool,
}

/// The sizes that a [`TypedLog`] accepts on its device, in bytes as [`encoded_len`](seedfast_typed::encoded_len) counts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogLimits {
    /// Maximum length of a record.
    pub record: usize,
    /// Maximum length of a checkpoint. If it has parts, its head and each part take four more bytes.
    pub checkpoint: usize,
}

/// A durable log of records `R`, whose space is freed by checkpoints `S`. It occupies one disk or NVM device.
///
/// Records and checkpoints form one sequence. A crash keeps a prefix of it that contains everything that was reported
/// durable. Recovery returns the last checkpoint of that prefix and the records after it. If the device is damaged,
/// belongs to another node or fails, the log halts the process. `docs/protocols/storage.md` has the limits.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// /// Keeps a durable sum, and acknowledges each amount once it is durable.
/// struct Counter {
///     log: TypedLog<u64, u64>,
///     sum: u64,
/// }
///
/// impl TypedProcess for Counter {
///     type Message = Option<u64>;
///
///     fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
///         self.log.open(start, DeviceId(0), cx.out);
///     }
///
///     fn receive(&mut self, from: NodeId, amount: Option<u64>, cx: &mut Context<'_, Self>) {
///         if let Some(amount) = amount
///             && self.log.append(amount).is_ok()
///         {
///             self.log.send_when_durable(from, &None, cx);
///         }
///     }
///
///     fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
///         let Some(event) = self.log.input(&input, cx.out) else { return };
///         if let Some(sum) = event.checkpoint {
///             self.sum = sum;
///         }
///         self.sum += event.records.iter().sum::<u64>();
///         if self.log.needs_checkpoint() {
///             let state = self.sum + self.log.pending().sum::<u64>();
///             self.log.checkpoint(&state).expect("a number fits");
///         }
///     }
/// }
/// ```
pub struct TypedLog<R, S = ()> {
    phase: LogPhase<R>,
    operations: JournalOperations,
    held: HeldForLog,
    appended: u64,
    durable: u64,
    /// Whether a value was too deep, and the process is yet to be halted for that.
    has_refused: bool,
    checkpoint: PhantomData<fn(S) -> S>,
}

enum LogPhase<R> {
    Closed,
    Recovering(Box<LogRecovery>),
    Ready(Box<LogWriter<R>>),
    Halted,
}

impl<R, S> Default for TypedLog<R, S> {
    fn default() -> Self {
        let operations = JournalOperations::new(Incarnation(0), DeviceId(0));
        TypedLog {
            phase: LogPhase::Closed,
            operations,
            held: HeldForLog::default(),
            appended: 0,
            durable: 0,
            has_refused: false,
            checkpoint: PhantomData,
        }
    }
}

impl<R, S> Debug for TypedLog<R, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TypedLog").field("appended", &self.appended).field("durable", &self.durable).finish()
    }
}

impl<R: Serialize + DeserializeOwned + Debug, S: Serialize + DeserializeOwned> TypedLog<R, S> {
    /// Starts to recover the log on `device`; [`input`](Self::input) returns the result. The log uses operation numbers
    /// from 2^31 on, which differ from those of a log on another device.
    pub fn open(&mut self, start: &Start, device: DeviceId, out: &mut Outbox) {
        self.begin_recovery(start, device, false, out);
    }

    /// Like [`open`](Self::open), but a checkpoint in parts is returned while it is read, in several events. The first has
    /// its head. Reveal nothing of the state until [`is_ready`](Self::is_ready), since a later part may be damaged.
    pub fn open_in_parts(&mut self, start: &Start, device: DeviceId, out: &mut Outbox) {
        self.begin_recovery(start, device, true, out);
    }

    /// Whether the last event of the recovery has been returned, and the log has not halted.
    pub fn is_ready(&self) -> bool {
        matches!(self.phase, LogPhase::Ready(_))
    }

    fn begin_recovery(&mut self, start: &Start, device: DeviceId, in_parts: bool, out: &mut Outbox) {
        if !matches!(self.phase, LogPhase::Closed) {
            return self.halt("the log was opened twice: call `TypedLog::open` once, in `start`", out);
        }
        let Some(geometry) = start.devices.get(usize::from(device.0)) else {
            return self.halt(&format!("the log needs device {}: give the node one", device.0), out);
        };
        self.operations = JournalOperations::new(start.incarnation, device);
        let recovery = self.operations.submit(
            out,
            |out| LogRecovery::begin(start, device, *geometry, in_parts, out),
            recovery::describe,
        );
        self.phase = LogPhase::Recovering(Box::new(recovery));
        note(out, HostNote::LogOpened(Self::shapes));
    }

    fn shapes() -> String {
        TypeShapes::default().with::<R>("records").with::<S>("checkpoints").to_string()
    }

    /// Returns the sizes that the log accepts, once it has been recovered.
    pub fn limits(&self) -> Option<LogLimits> {
        let LogPhase::Ready(writer) = &self.phase else { return None };
        Some(writer.backlog.limits())
    }

    /// Appends a record, which [`input`](Self::input) returns when it is durable. Its space is reserved at once.
    ///
    /// # Errors
    /// If the log is full or has not been recovered, or the record is too large. The log is unchanged then.
    pub fn append(&mut self, record: R) -> Result<(), LogError> {
        let number = self.appended + 1;
        self.check_depth(&record)?;
        // Most records fit, so the buffer does not grow byte by byte.
        let bytes = encode(&record, BufferMut::with_capacity(64));
        self.writer()?.backlog.push_record(number, record, &bytes)?;
        self.appended = number;
        Ok(())
    }

    /// Replaces everything that was appended so far with `state`, and makes its space available to further records.
    /// This also works while the log is full, or another checkpoint is being written.
    ///
    /// `state` must include the effect of the [`pending`](Self::pending) records. [`input`](Self::input) still returns
    /// them, at the latest when the checkpoint is durable, but a recovery that finds the checkpoint does not.
    ///
    /// # Errors
    /// If the log has not been recovered, or the state is too large. The log is unchanged then.
    pub fn checkpoint(&mut self, state: &S) -> Result<(), LogError> {
        let number = self.appended + 1;
        self.check_depth(state)?;
        self.writer()?.backlog.push_checkpoint(number, encode(state, BufferMut::new()))?;
        self.appended = number;
        Ok(())
    }

    /// Begins a checkpoint that is written over many turns. It consists of `head` and of parts, which are records that
    /// rebuild the rest of the state. Together they replace everything that was appended before this call, including the
    /// [`pending`](Self::pending) records. Later records become durable meanwhile, and recovery returns them after the parts.
    ///
    /// Until its end, it frees no space, and a crash or another checkpoint abandons it without any loss. A build of 0.1.5
    /// refuses the log from this call on.
    ///
    /// # Errors
    /// If the log has not been recovered, or the head is too large. The log is unchanged then.
    pub fn begin_checkpoint(&mut self, head: &S) -> Result<(), LogError> {
        self.check_depth(head)?;
        self.writer()?.backlog.begin_parts(&encode(head, BufferMut::new()))
    }

    /// Takes as many parts as the device is ready for, which may be none. Call it after each event of
    /// [`input`](Self::input). `next_part` gets the number of bytes to aim for, which it may exceed, and returns `None` after
    /// the last part. Returns whether that happened in this call: the checkpoint then counts as
    /// [`appended`](Self::appended), and the space of the records that it replaces is available.
    ///
    /// # Errors
    /// If the parts exceed the limit of a checkpoint, which is then abandoned.
    pub fn continue_checkpoint(
        &mut self,
        mut next_part: impl FnMut(usize) -> Option<R>,
    ) -> Result<bool, LogError> {
        let LogPhase::Ready(writer) = &mut self.phase else { return Ok(false) };
        while let Some(room) = writer.backlog.room_for_parts() {
            let Some(part) = next_part(room) else {
                self.appended += 1;
                writer.backlog.finish_parts(self.appended);
                return Ok(true);
            };
            if is_too_deep(&part) {
                return Err(self.refuse());
            }
            writer.backlog.push_part(&encode(&part, BufferMut::with_capacity(64)))?;
        }
        Ok(false)
    }

    /// Whether half of the space for records is used, and no checkpoint is pending. In a simulation this is also true
    /// after a number of records that depends on the seed, so that short runs have checkpoints. On a small real device it
    /// can be true earlier, so that the node warns of a growing state in time.
    pub fn needs_checkpoint(&self) -> bool {
        matches!(&self.phase, LogPhase::Ready(writer) if writer.backlog.needs_checkpoint())
    }

    /// Returns the number of records and checkpoints that this incarnation has appended.
    pub fn appended(&self) -> u64 {
        self.appended
    }

    /// Returns how many of the [`appended`](Self::appended) records and checkpoints are durable.
    pub fn durable(&self) -> u64 {
        self.durable
    }

    /// Returns the appended records that [`input`](Self::input) has not returned yet, oldest first.
    pub fn pending(&self) -> impl Iterator<Item = &R> {
        let records = match &self.phase {
            LogPhase::Ready(writer) => Some(writer.backlog.records_up_to(self.appended)),
            _ => None,
        };
        records.into_iter().flatten()
    }

    /// Processes completions and ends of bursts, all of which it must receive, and ignores other inputs. Writes begin at
    /// the end of a burst, so what is appended after this call in that turn waits for the next burst.
    pub fn input(&mut self, input: &Input, out: &mut Outbox) -> Option<LogEvent<R, S>> {
        self.try_input(input, out).unwrap_or_else(|why| {
            self.halt(&why, out);
            None
        })
    }

    fn try_input(&mut self, input: &Input, out: &mut Outbox) -> Result<Option<LogEvent<R, S>>, String> {
        if std::mem::take(&mut self.has_refused) {
            return Err(LogError::TooDeep.to_string());
        }
        if matches!(input, Input::EndOfBurst) {
            self.operations.retry(out);
            if let LogPhase::Ready(writer) = &mut self.phase {
                writer.backlog.note_sizes(out);
                writer.flush(&mut self.operations, out);
            }
        }
        let Input::Completed { op, result } = input else { return Ok(None) };
        let Some(operation) = self.operations.complete(*op, result)? else { return Ok(None) };
        if let LogPhase::Ready(writer) = &mut self.phase {
            let Some(durable) = writer.complete(operation, result, out)? else { return Ok(None) };
            note(out, HostNote::LogPosition(writer.position()));
            self.durable = durable;
            self.held.release(durable, out);
            let records = writer.backlog.take_durable(durable);
            return Ok(Some(LogEvent { checkpoint: None, records, is_recovery: false }));
        }
        let LogPhase::Recovering(mut recovery) = std::mem::replace(&mut self.phase, LogPhase::Halted) else {
            unreachable!("a log that is closed or halted has no operations");
        };
        if let CompletedOperation::Journal(op) = operation {
            self.operations.submit(out, |out| recovery.step(op, result, out), recovery::describe)?;
        }
        let mut event = recovery.take_checkpoint()?;
        if !recovery.has_returned_checkpoint() {
            if recovery.has_ended {
                self.operations.pause(out);
            }
            self.phase = LogPhase::Recovering(recovery);
            return Ok((event.checkpoint.is_some() || !event.records.is_empty()).then_some(event));
        }
        let mut records = recovery.records()?;
        let (writer, _) = recovery.finish(records.len());
        records.splice(..0, event.records);
        event.records = records;
        note(out, HostNote::LogRecovered);
        note(out, HostNote::LogPosition(writer.position()));
        self.phase = LogPhase::Ready(Box::new(writer));
        Ok(Some(event))
    }

    fn check_depth(&mut self, value: &impl Serialize) -> Result<(), LogError> {
        if self.is_ready() && is_too_deep(value) { Err(self.refuse()) } else { Ok(()) }
    }

    /// Stops the log. A protocol may take any error for a full log, and would then wait without naming the cause.
    fn refuse(&mut self) -> LogError {
        self.phase = LogPhase::Halted;
        self.has_refused = true;
        LogError::TooDeep
    }

    fn writer(&mut self) -> Result<&mut LogWriter<R>, LogError> {
        match &mut self.phase {
            LogPhase::Closed => Err(LogError::NotOpen),
            LogPhase::Recovering(_) => Err(LogError::Recovering),
            LogPhase::Ready(writer) => Ok(writer),
            LogPhase::Halted => Err(LogError::Halted),
        }
    }

    fn halt(&mut self, why: &str, out: &mut Outbox) {
        self.phase = LogPhase::Halted;
        self.operations.clear();
        out.halt(why);
    }
}
