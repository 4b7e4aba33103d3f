//! A value: the batch of commands that one slot decides, encoded once by the leader.
//!
//! ```text
//! batch:   time i64 | count u32 | command ... | [settings or stamp]
//! stamp:   prefix u64 | elapsed u64 | agreed time i64, or 0       (if bit 30 of `count` is set)
//! command: session u64 | sequence u64 | acknowledged_below u64 | verb u8 | length u32 | payload
//! stop-sign: time i64 | u32::MAX | members
//! ```
//! A batch without commands is a no-op. `time` is the hybrid timestamp that its commands carry. Acceptors, learners and
//! the journal store and pass on these bytes as they are, and compare values only by their ids.

use super::ValueId;
use super::members::Members;
use super::versions::{GroupSettings, NEWEST_VERSION};
use crate::checksum::{xxh3_64, xxh3_64_with_seed};
use crate::client::Verb;
use crate::codec::{Malformed, Reader, Write};
use crate::id::SessionId;
use crate::machine::TimeStep;
use crate::time::{Duration, WallTime};
use alloc::vec::Vec;

/// Length in bytes of a batch without commands.
const HEADER: usize = 12;
/// Offset in bytes of the number of commands.
const COUNT_AT: usize = 8;
/// What a stop-sign has in place of the number of commands. Builds without reconfiguration refuse it as malformed.
const STOP_SIGN: u32 = u32::MAX;
/// Length in bytes of a command's fields before its payload.
pub(crate) const COMMAND_HEADER: usize = 29;
/// The bit beside the number of commands that announces a stamp.
const STAMPED: u32 = 1 << 30;
/// Length in bytes of a stamp.
pub(crate) const STAMP: usize = 24;

/// The [time that has passed](super::elapsed) before a batch.
#[derive(Clone, Copy)]
pub(crate) struct BatchStamp {
    /// The [hash](prefix_after) of the slots before the batch, as its leader had them.
    pub(crate) prefix: u64,
    pub(crate) step: TimeStep,
}

/// Splits a value into the bytes before its stamp and those of the stamp, which may be none.
#[inline]
fn split_stamp(value: &[u8]) -> (&[u8], &[u8]) {
    let has_stamp = value.len() >= HEADER + STAMP && value[HEADER - 1] == STAMPED.to_le_bytes()[3];
    value.split_at(value.len() - if has_stamp { STAMP } else { 0 })
}

/// Returns the hash of a prefix of the log after another value. It is 0 until the first stamp. A value without commands
/// and stamp leaves it as it is. It depends on no data of clients, which redacted recordings lack.
pub(crate) fn prefix_after(prefix: u64, value: &[u8]) -> u64 {
    match split_stamp(value) {
        (_, []) if prefix == 0 || value.len() <= HEADER || stop_sign(value).is_some() => prefix,
        (batch, stamp) => xxh3_64_with_seed(stamp, xxh3_64_with_seed(&batch[..HEADER], prefix)) | 1,
    }
}

/// Returns the number of commands in a value, or `None` for a stop-sign and for a no-op without a stamp.
#[inline]
pub(crate) fn command_count(value: &[u8]) -> Option<u32> {
    let count = u32::from_le_bytes(*value.get(COUNT_AT..)?.first_chunk()?);
    (count != 0 && count != STOP_SIGN).then_some(count & !STAMPED)
}

/// Returns the time that a value lets pass if it is decided behind `prefix`.
#[inline]
pub(crate) fn step_of(value: &[u8], prefix: u64) -> TimeStep {
    let [expected, elapsed, wall] = split_stamp(value).1.as_chunks().0 else { return TimeStep::default() };
    let elapsed = if u64::from_le_bytes(*expected) == prefix { u64::from_le_bytes(*elapsed) } else { 0 };
    let wall = Some(i64::from_le_bytes(*wall)).filter(|wall| *wall != 0);
    TimeStep::new(Duration::from_nanos(elapsed), wall.map(WallTime))
}

/// Maximum length in bytes of a command's payload, so that a batch of at most `batch_bytes` bytes can hold the command.
/// A longer command is rejected as malformed and not as a temporary overload: no later batch would have room for it.
pub(crate) fn largest_payload(batch_bytes: u32) -> usize {
    (batch_bytes as usize).saturating_sub(HEADER + COMMAND_HEADER)
}

/// A command within a batch. Besides the payload it contains what the session table needs, because every replica
/// decides on its own whether the command takes effect (I13).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchCommand<'a> {
    pub(crate) session: SessionId,
    pub(crate) sequence: u64,
    pub(crate) acknowledged_below: u64,
    pub(crate) verb: Verb,
    pub(crate) payload: &'a [u8],
}

/// A batch that is being filled. Its buffer is reused for the next one. The batch's header is written last, because the
/// number of commands and the timestamp are known only when the batch is proposed.
pub(crate) struct BatchBuilder {
    bytes: Vec<u8>,
    count: u32,
}

impl BatchBuilder {
    pub(crate) fn new() -> Self {
        BatchBuilder { bytes: Vec::from([0; HEADER]), count: 0 }
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Length of the encoded batch in bytes, with its header.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Adds a command. The caller has checked that the batch has room for it.
    pub(crate) fn push(&mut self, command: &BatchCommand<'_>) {
        let mut header = [0; COMMAND_HEADER];
        header[..8].copy_from_slice(&command.session.0.to_le_bytes());
        header[8..16].copy_from_slice(&command.sequence.to_le_bytes());
        header[16..24].copy_from_slice(&command.acknowledged_below.to_le_bytes());
        header[24] = command.verb as u8;
        header[25..].copy_from_slice(&(command.payload.len() as u32).to_le_bytes());
        self.bytes.bytes(&header);
        self.bytes.bytes(command.payload);
        self.count += 1;
    }

    /// Appends the [settings](super::versions) of the group. No command may follow.
    pub(crate) fn end_with(&mut self, settings: &[u8]) {
        self.bytes.bytes(settings);
    }

    /// Appends a stamp instead of settings. The batch has to be sealed next.
    pub(crate) fn end_with_stamp(&mut self, BatchStamp { prefix, step }: BatchStamp) {
        self.bytes.u64(prefix);
        self.bytes.u64(step.elapsed.as_nanos());
        self.bytes.u64(step.wall.map_or(0, |wall| wall.0.cast_unsigned()));
        self.count |= STAMPED;
    }

    /// Completes the batch with its timestamp, passes the encoded bytes to `keep`, and starts an empty batch. Returns
    /// the value's id and the result of `keep`. `time` comes from `Acceptor::tick`, so it is later than the timestamps
    /// of all batches that this node has received or proposed before.
    pub(crate) fn seal<T>(&mut self, time: WallTime, keep: impl FnOnce(&[u8]) -> T) -> (ValueId, T) {
        self.bytes[..COUNT_AT].copy_from_slice(&time.0.to_le_bytes());
        self.bytes[COUNT_AT..HEADER].copy_from_slice(&self.count.to_le_bytes());
        let sealed = (ValueId(xxh3_64(&self.bytes)), keep(&self.bytes));
        self.bytes.truncate(HEADER);
        self.count = 0;
        sealed
    }
}

/// Returns the id and the bytes of the value that ends a configuration. `members` are those of the next one.
pub(crate) fn seal_stop_sign(time: WallTime, members: &[u8]) -> (ValueId, Vec<u8>) {
    let bytes = [&time.0.to_le_bytes()[..], &STOP_SIGN.to_le_bytes(), members].concat();
    (ValueId(xxh3_64(&bytes)), bytes)
}

/// The encoded members in a value, if it is a stop-sign.
#[inline]
pub(crate) fn stop_sign(value: &[u8]) -> Option<&[u8]> {
    value.get(COUNT_AT..)?.strip_prefix(&STOP_SIGN.to_le_bytes())
}

/// The timestamp of an encoded batch.
///
/// # Errors
/// [`Malformed`] if there is no batch, as in a vote that only names its value.
#[inline]
pub(crate) fn time_of(batch: &[u8]) -> Result<WallTime, Malformed> {
    Ok(WallTime(Reader::new(batch).u64()? as i64))
}

/// Decodes all of a value of the log, and returns the commands and queries in it that the state machine receives.
///
/// # Errors
/// [`Malformed`] if a part of the value has a format that this build does not know.
pub fn commands_of(value: &[u8]) -> Result<Vec<&[u8]>, Malformed> {
    if let Some(members) = stop_sign(value) {
        return Members::decode(members).map(|_| Vec::new());
    }
    let (mut commands, mut payloads) = (BatchCommands::of(value)?, Vec::new());
    for command in commands.by_ref() {
        let BatchCommand { verb, payload, .. } = command?;
        payloads.extend((verb != Verb::OpenSession).then_some(payload));
    }
    let is_known = commands.fields.remaining() == 0
        || commands.settings().is_some_and(|settings| settings.version <= NEWEST_VERSION);
    if is_known { Ok(payloads) } else { Err(Malformed) }
}

/// Iterator over the commands of an encoded batch. What follows a malformed command has no meaning, so callers stop
/// there.
pub(crate) struct BatchCommands<'a> {
    fields: Reader<'a>,
    left: u32,
}

impl<'a> BatchCommands<'a> {
    /// Reads the header of a batch. The commands are checked one by one as they are returned, so a batch is well-formed
    /// only if all of them are.
    #[inline]
    pub(crate) fn of(batch: &'a [u8]) -> Result<Self, Malformed> {
        let (batch, stamp) = split_stamp(batch);
        let mut fields = Reader::new(batch);
        fields.u64()?;
        let count = fields.u32()? - if stamp.is_empty() { 0 } else { STAMPED };
        let (fields, left) = if count == STOP_SIGN { (Reader::new(&[]), 0) } else { (fields, count) };
        Ok(BatchCommands { fields, left })
    }

    /// Returns the settings that follow the last command, if there are any.
    #[inline]
    pub(crate) fn settings(mut self) -> Option<GroupSettings> {
        let rest = self.fields.bytes(self.fields.remaining()).ok().filter(|rest| !rest.is_empty())?;
        GroupSettings::decode(rest).ok()
    }

    fn command(&mut self) -> Result<BatchCommand<'a>, Malformed> {
        let header: &[u8; COMMAND_HEADER] =
            self.fields.bytes(COMMAND_HEADER)?.try_into().map_err(|_| Malformed)?;
        let word = |at: usize| u64::from_le_bytes(header[at..at + 8].try_into().expect("eight bytes"));
        let length = u32::from_le_bytes(header[25..].try_into().expect("four bytes"));
        // 3 is a query that is served outside the log, which no correct leader adds to a batch.
        let verb = match header[24] {
            1 => Verb::OpenSession,
            2 => Verb::Command,
            4 => Verb::QueryInLog,
            5 => Verb::Once,
            _ => return Err(Malformed),
        };
        Ok(BatchCommand {
            session: SessionId(word(0)),
            sequence: word(8),
            acknowledged_below: word(16),
            verb,
            payload: self.fields.bytes(length as usize)?,
        })
    }
}

impl<'a> Iterator for BatchCommands<'a> {
    type Item = Result<BatchCommand<'a>, Malformed>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            return None;
        }
        self.left -= 1;
        Some(self.command())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decoded_batch_equals_the_encoded_one() {
        let command = BatchCommand {
            session: SessionId(1),
            sequence: 2,
            acknowledged_below: 1,
            verb: Verb::Command,
            payload: b"append",
        };
        let mut builder = BatchBuilder::new();
        builder.push(&BatchCommand { sequence: 1, ..command });
        builder.seal(WallTime(76), |_| ());
        builder.push(&command);
        builder.push(&BatchCommand { sequence: 3, payload: b"", ..command });
        let (id, bytes) = builder.seal(WallTime(77), <[u8]>::to_vec);
        assert_eq!(id, ValueId(xxh3_64(&bytes)));
        assert_eq!(time_of(&bytes), Ok(WallTime(77)));
        let mut commands = BatchCommands::of(&bytes).unwrap();
        assert_eq!(commands.next(), Some(Ok(command)));
        assert_eq!(commands.next(), Some(Ok(BatchCommand { sequence: 3, payload: b"", ..command })));
        assert_eq!(commands.next(), None);
    }

    /// I57. A deposed leader has proposed three batches, of which a later one replaces the first.
    #[test]
    fn stamps_count_only_behind_the_prefix_that_their_leader_had() {
        let stamped = |prefix, seconds| {
            let mut builder = BatchBuilder::new();
            let step = TimeStep::new(Duration::from_secs(seconds), None);
            builder.end_with_stamp(BatchStamp { prefix, step });
            builder.seal(WallTime(7), <[u8]>::to_vec).1
        };
        let first = stamped(1, 1);
        let second = stamped(prefix_after(1, &first), 2);
        let third = stamped(prefix_after(prefix_after(1, &first), &second), 4);
        let no_op = BatchBuilder::new().seal(WallTime(8), <[u8]>::to_vec).1;
        let elapsed = |log: &[&Vec<u8>]| {
            let add = |(prefix, sum), value: &&Vec<u8>| {
                (prefix_after(prefix, value), sum + step_of(value, prefix).elapsed)
            };
            log.iter().fold((1, Duration::ZERO), add).1
        };
        assert_eq!(elapsed(&[&first, &no_op, &second, &third]), Duration::from_secs(7));
        assert_eq!(elapsed(&[&stamped(1, 8), &second, &third]), Duration::from_secs(8));
        assert_eq!(commands_of(&first), Ok(Vec::new()));
    }

    #[test]
    fn a_batch_cut_short_is_malformed() {
        let mut builder = BatchBuilder::new();
        builder.push(&BatchCommand {
            session: SessionId(1),
            sequence: 1,
            acknowledged_below: 1,
            verb: Verb::Command,
            payload: b"append",
        });
        let (_, bytes) = builder.seal(WallTime(0), <[u8]>::to_vec);
        for end in 0..bytes.len() {
            let whole = BatchCommands::of(&bytes[..end])
                .and_then(|commands| commands.collect::<Result<alloc::vec::Vec<_>, _>>());
            assert_eq!(whole, Err(Malformed), "{end} bytes");
        }
    }
}
