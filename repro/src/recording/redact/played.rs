//! A state machine of which only the lengths of its replies are left.
//!
//! A replica's behaviour depends on its state machine's replies only through their lengths, on whether a snapshot
//! was valid, and on whether the state is outdated. A redacted recording holds these in the order of the replica's
//! calls, in the place of the machine's settings, so that it needs neither the commands nor the machine.

use seedfast_core::WallTime;
use seedfast_core::codec::{Malformed, Reader, Write};
use seedfast_core::machine::{Chunk, ChunkedMachine, TimeStep};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::secret::BLANK;

/// Name in a recording of the machine that replays lengths.
pub(in crate::recording) const MACHINE: &str = "redacted kv";
/// Maximum length of a reply.
const LONGEST: u64 = 1 << 31;

/// The result of a call: the lower two bits of a number are its kind, the others a length, or a yes or no.
const REPLY: u64 = 0;
const CHUNK: u64 = 1;
const LAST_CHUNK: u64 = 2;
const FLAG: u64 = 3;
/// The flag of a machine that has found damage, which is above every size. The opposite is not recorded, so that earlier
/// recordings have the same calls.
const DAMAGE: u64 = (1 << 60) + 2;
/// The bit beside the number of digests that marks a legacy machine.
const LEGACY: u64 = 1 << 63;
/// The bit there that marks a machine which counts elapsed time.
const ELAPSED_TIME: u64 = 1 << 62;

/// The results of a machine's calls, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CallResults {
    /// Numbers with seven bits in each byte, the lowest bits first.
    bytes: Vec<u8>,
    calls: u64,
    /// Whether the machine is a legacy one.
    is_legacy: bool,
    counts_elapsed_time: bool,
    /// Number of calls, and the digest of the machine's state after them, for each time that the replica read it.
    digests: Vec<(u64, u64)>,
}

impl CallResults {
    fn push(&mut self, kind: u64, value: u64) {
        let mut rest = value << 2 | kind;
        while rest >= 0x80 {
            self.bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.bytes.push(rest as u8);
        self.calls += 1;
    }

    /// Encodes the results as the settings of the machine that replays them; digests are changed by `mask`.
    pub(super) fn encode(&self, mask: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        let elapsed_time = if self.counts_elapsed_time { ELAPSED_TIME } else { 0 };
        bytes.u64(self.digests.len() as u64 | elapsed_time | if self.is_legacy { LEGACY } else { 0 });
        for (calls, digest) in &self.digests {
            bytes.u64(*calls);
            bytes.u64(digest ^ mask);
        }
        bytes.extend_from_slice(&self.bytes);
        bytes
    }

    fn decode(settings: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(settings);
        let count = fields.u64()?;
        let mut answers = CallResults {
            is_legacy: count & LEGACY != 0,
            counts_elapsed_time: count & ELAPSED_TIME != 0,
            ..CallResults::default()
        };
        for _ in 0..count & !(LEGACY | ELAPSED_TIME) {
            answers.digests.push((fields.u64()?, fields.u64()?));
        }
        answers.bytes = fields.bytes(fields.remaining())?.to_vec();
        let mut at = 0;
        while at < answers.bytes.len() {
            let (value, next) = number(&answers.bytes, at).ok_or(Malformed)?;
            if value & 3 != FLAG && value >> 2 > LONGEST {
                return Err(Malformed);
            }
            (at, answers.calls) = (next, answers.calls + 1);
        }
        Ok(answers)
    }
}

/// Decodes the number that begins at `at`. Returns it and the offset of the next one.
fn number(bytes: &[u8], at: usize) -> Option<(u64, usize)> {
    let mut value = 0;
    for (place, byte) in bytes.get(at..)?.iter().take(9).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            return Some((value, at + place + 1));
        }
    }
    None
}

/// A state machine whose results are recorded.
pub(super) struct ResultRecorder<M> {
    machine: M,
    answers: Rc<RefCell<CallResults>>,
}

impl<M> ResultRecorder<M> {
    pub(super) fn new(machine: M, answers: Rc<RefCell<CallResults>>) -> Self {
        ResultRecorder { machine, answers }
    }

    fn note(&self, kind: u64, value: u64) {
        self.answers.borrow_mut().push(kind, value);
    }

    fn flag(&self, flag: bool) -> bool {
        self.note(FLAG, flag.into());
        flag
    }

    fn size(&self, size: Option<u64>) -> Option<u64> {
        self.note(FLAG, size.map_or(0, |size| size.min(1 << 60) + 1));
        size
    }

    fn restored(&self, result: Result<(), Malformed>) -> Result<(), Malformed> {
        self.note(FLAG, u64::from(result.is_ok()));
        result
    }
}

impl<M: ChunkedMachine> ChunkedMachine for ResultRecorder<M> {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        let before = reply.len();
        self.machine.apply(time, command, reply);
        self.note(REPLY, (reply.len() - before) as u64);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        let before = reply.len();
        self.machine.query(query, reply);
        self.note(REPLY, (reply.len() - before) as u64);
    }

    fn advance(&mut self, time: WallTime) {
        self.machine.advance(time);
        // This call has no result, but it counts because it can change the digest.
        self.note(FLAG, 0);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        let is_outdated = self.machine.is_outdated(now, query);
        self.note(FLAG, is_outdated.into());
        is_outdated
    }

    fn counts_elapsed_time(&self) -> bool {
        let counts = self.machine.counts_elapsed_time();
        self.answers.borrow_mut().counts_elapsed_time = counts;
        counts
    }

    fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        self.machine.advance_by(time, step);
        self.note(FLAG, 0);
    }

    fn is_outdated_after(&self, step: TimeStep, query: Option<&[u8]>) -> bool {
        self.flag(self.machine.is_outdated_after(step, query))
    }

    fn needs_agreed_time(&self, command: &[u8]) -> bool {
        self.flag(self.machine.needs_agreed_time(command))
    }

    fn is_too_costly(&self, command: &[u8], pending: usize) -> bool {
        self.flag(self.machine.is_too_costly(command, pending))
    }

    fn settings(&self) -> Vec<u8> {
        let settings = self.machine.settings();
        self.note(REPLY, settings.len() as u64);
        settings.iter().for_each(|byte| self.note(FLAG, (*byte).into()));
        settings
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        let size = self.machine.reply_size(command);
        self.size(Some(size as u64));
        size
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.size(self.machine.snapshot_len())
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        self.size(self.machine.max_snapshot_len())
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        self.size(self.machine.growth(command))
    }

    fn configure(&mut self, settings: &[u8]) {
        self.machine.configure(settings);
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        let version = self.machine.version_of(command);
        self.note(FLAG, version.into());
        version
    }

    fn can_decode(&self, command: &[u8]) -> bool {
        let can_decode = self.machine.can_decode(command);
        self.note(FLAG, can_decode.into());
        can_decode
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        let before = reply.len();
        self.machine.refusal(reply);
        self.note(REPLY, (reply.len() - before) as u64);
    }

    fn is_legacy(&self) -> bool {
        let is_legacy = self.machine.is_legacy();
        self.answers.borrow_mut().is_legacy = is_legacy;
        is_legacy
    }

    fn migrate(&mut self) {
        self.machine.migrate();
    }

    fn set_version(&mut self, version: u8) {
        self.machine.set_version(version);
    }

    fn rewind(&mut self, by: seedfast_core::Duration) -> bool {
        self.machine.rewind(by)
    }

    fn digest(&self) -> u64 {
        let digest = self.machine.digest();
        let answers = &mut *self.answers.borrow_mut();
        if answers.digests.last().is_none_or(|(calls, _)| *calls != answers.calls) {
            answers.digests.push((answers.calls, digest));
        }
        digest
    }

    fn freeze(&mut self) {
        self.machine.freeze();
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        let before = bytes.len();
        let chunk = self.machine.chunk(most, bytes);
        let kind = if chunk == Chunk::Last { LAST_CHUNK } else { CHUNK };
        self.note(kind, (bytes.len() - before) as u64);
        chunk
    }

    fn found_damage(&self) -> bool {
        let found = self.machine.found_damage();
        if found {
            self.note(FLAG, DAMAGE);
        }
        found
    }

    fn thaw(&mut self) {
        self.machine.thaw();
    }

    fn restore_begin(&mut self) {
        self.machine.restore_begin();
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let result = self.machine.restore_chunk(bytes);
        self.restored(result)
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        self.restored(self.machine.restore_check())
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        let result = self.machine.restore_end();
        self.restored(result)
    }
}

/// A state machine that replays recorded results.
pub(in crate::recording) struct ReplayedMachine {
    answers: CallResults,
    at: Cell<usize>,
    calls: Cell<u64>,
}

impl ReplayedMachine {
    /// Creates the machine with these settings.
    ///
    /// # Errors
    /// The settings cannot be decoded.
    pub(in crate::recording) fn new(settings: &[u8]) -> Result<Self, Malformed> {
        Ok(ReplayedMachine { answers: CallResults::decode(settings)?, at: Cell::new(0), calls: Cell::new(0) })
    }

    /// Returns the next result, which must be of one of these kinds.
    ///
    /// # Panics
    /// Panics if the replica makes another call than it did when it was recorded.
    fn next(&self, kinds: &[u64]) -> (u64, u64) {
        let found = number(&self.answers.bytes, self.at.get());
        let found = found.filter(|(value, _)| kinds.contains(&(value & 3)));
        let Some((value, next)) = found else {
            panic!("the replica makes another call than when it was recorded");
        };
        self.at.set(next);
        self.calls.set(self.calls.get() + 1);
        (value & 3, value >> 2)
    }

    fn reply(&self, reply: &mut Vec<u8>) {
        let (_, length) = self.next(&[REPLY]);
        reply.resize(reply.len() + length as usize, BLANK);
    }

    fn size(&self) -> Option<u64> {
        self.next(&[FLAG]).1.checked_sub(1)
    }

    fn restored(&self) -> Result<(), Malformed> {
        if self.next(&[FLAG]).1 == 1 { Ok(()) } else { Err(Malformed) }
    }
}

impl ChunkedMachine for ReplayedMachine {
    fn apply(&mut self, _: WallTime, _: &[u8], reply: &mut Vec<u8>) {
        self.reply(reply);
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        self.reply(reply);
    }

    fn advance(&mut self, _: WallTime) {
        self.next(&[FLAG]);
    }

    fn is_outdated(&self, _: WallTime, _: Option<&[u8]>) -> bool {
        self.next(&[FLAG]).1 == 1
    }

    fn counts_elapsed_time(&self) -> bool {
        self.answers.counts_elapsed_time
    }

    fn needs_agreed_time(&self, _: &[u8]) -> bool {
        self.next(&[FLAG]).1 == 1
    }

    fn is_too_costly(&self, _: &[u8], _: usize) -> bool {
        self.next(&[FLAG]).1 == 1
    }

    fn settings(&self) -> Vec<u8> {
        (0..self.next(&[REPLY]).1).map(|_| self.next(&[FLAG]).1 as u8).collect()
    }

    fn version_of(&self, _: &[u8]) -> u8 {
        self.next(&[FLAG]).1 as u8
    }

    fn can_decode(&self, _: &[u8]) -> bool {
        self.next(&[FLAG]).1 == 1
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        self.reply(reply);
    }

    fn reply_size(&self, _: &[u8]) -> usize {
        self.size().unwrap_or_default() as usize
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.size()
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        self.size()
    }

    fn growth(&self, _: &[u8]) -> Option<u64> {
        self.size()
    }

    fn is_legacy(&self) -> bool {
        self.answers.is_legacy
    }

    /// Returns 0 if the replica did not read the digest here when it was recorded.
    fn digest(&self) -> u64 {
        let digests = &self.answers.digests;
        let found = digests.binary_search_by_key(&self.calls.get(), |(calls, _)| *calls);
        found.map_or(0, |place| digests[place].1)
    }

    fn freeze(&mut self) {}

    fn chunk(&mut self, _: usize, bytes: &mut Vec<u8>) -> Chunk {
        let (kind, length) = self.next(&[CHUNK, LAST_CHUNK]);
        bytes.resize(bytes.len() + length as usize, BLANK);
        if kind == LAST_CHUNK { Chunk::Last } else { Chunk::More }
    }

    fn found_damage(&self) -> bool {
        let found =
            number(&self.answers.bytes, self.at.get()).is_some_and(|(next, _)| next == DAMAGE << 2 | FLAG);
        if found {
            self.next(&[FLAG]);
        }
        found
    }

    fn thaw(&mut self) {}

    fn restore_begin(&mut self) {}

    fn restore_chunk(&mut self, _: &[u8]) -> Result<(), Malformed> {
        self.restored()
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        self.restored()
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.restored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_scenarios::recorded::{Limits, Store};

    #[test]
    fn recorded_results_are_replayed_with_the_same_lengths() {
        let answers = Rc::new(RefCell::new(CallResults::default()));
        let mut recorder = ResultRecorder::new(Store::with_limits(Limits::DEFAULT), answers.clone());
        let mut lengths = Vec::new();
        let call = |machine: &mut dyn ChunkedMachine, lengths: &mut Vec<usize>| {
            for command in [&[13][..], b"nonsense", &[1, 1, 0, 0, 0, b'k']] {
                let mut reply = vec![9; 3];
                machine.apply(WallTime(0), command, &mut reply);
                lengths.push(reply.len());
                machine.query(command, &mut reply);
                lengths.push(reply.len());
            }
            machine.restore_begin();
            lengths.push(usize::from(machine.restore_chunk(b"no snapshot").is_ok()));
            machine.freeze();
            let mut bytes = Vec::new();
            while machine.chunk(5, &mut bytes) == Chunk::More {}
            lengths.push(bytes.len());
            lengths.push(machine.found_damage().into());
            *bytes.last_mut().expect("a digest") ^= 1;
            assert!(machine.restore(&bytes).is_err() && machine.found_damage());
        };
        call(&mut recorder, &mut lengths);
        let digest = recorder.digest();
        let settings = answers.borrow().encode(77);
        let mut played = ReplayedMachine::new(&settings).expect("valid settings");
        let mut again = Vec::new();
        call(&mut played, &mut again);
        assert_eq!(again, lengths);
        assert_eq!(played.digest(), digest ^ 77);
        assert!(ReplayedMachine::new(&[settings, vec![0x80]].concat()).is_err());
        let more =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| played.query(b"", &mut Vec::new())));
        assert!(more.is_err(), "no more results are recorded");
    }
}
