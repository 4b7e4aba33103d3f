//! A state machine whose requests state the length of their replies, and which checks how it is called.

use seedfast_core::WallTime;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::{Malformed, long, word};
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::random::mix;

/// The time from which on the replies to queries need a later slot.
pub(super) const EXPIRY: WallTime = WallTime(1 << 60);

/// The length of a snapshot without its padding.
const HEAD: usize = 17;

/// Returns a command or query that needs `version` and has a reply of `length` bytes.
pub(super) fn payload(length: u32, version: u8) -> Vec<u8> {
    [&length.to_le_bytes()[..], &[version]].concat()
}

/// What a machine of changing size reports to the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SizeReports {
    /// Its length, and the growth of each command.
    Exact,
    /// The same, and this limit of its length.
    Bounded(u64),
    Length,
    /// The lengths of a copy, like a machine with the five required methods.
    Copies,
    GrowthOfCopies,
    Nothing,
}

#[derive(Clone, Default)]
pub(super) struct HashMachine {
    /// The hash of all commands so far.
    hash: u64,
    pub(super) time: WallTime,
    is_migrated: bool,
    pub(super) is_legacy: bool,
    pub(super) settings: Vec<u8>,
    /// The number of zeros at the end of a snapshot. Another number stands for the format of another build.
    pub(super) padding: usize,
    /// Whether a machine of fixed size reports it, so that no snapshot is taken to measure it.
    pub(super) reports_len: bool,
    /// With this, a command changes the padding by the `i32` after its version.
    pub(super) sizes: Option<SizeReports>,
    /// The bytes of the frozen state that were not returned yet.
    pub(super) frozen: Option<Vec<u8>>,
    restoring: Vec<u8>,
}

impl HashMachine {
    pub(super) fn encoded_len(&self) -> u64 {
        (HEAD + self.padding) as u64
    }

    fn padding_after(&self, command: &[u8]) -> usize {
        let change =
            command.get(5..9).filter(|_| self.sizes.is_some()).map_or(0, |bytes| word(bytes, 0) as i32);
        self.padding.saturating_add_signed(change as isize)
    }

    fn true_growth(&self, command: &[u8]) -> u64 {
        self.padding_after(command).saturating_sub(self.padding) as u64
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = [self.hash.to_le_bytes(), self.time.0.to_le_bytes()].concat();
        bytes.push(self.is_migrated.into());
        bytes.extend_from_slice(&vec![0; self.padding]);
        bytes
    }
}

impl ChunkedMachine for HashMachine {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        assert_eq!(time, self.time, "a command has the time to which its slot advanced the machine");
        self.hash = mix(self.hash ^ xxh3_64(command));
        self.padding = self.padding_after(command);
        reply.resize(reply.len() + self.reply_size(command), self.hash as u8);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        query.is_some() && now >= EXPIRY
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        reply.resize(reply.len() + self.reply_size(query), b'?');
    }

    fn advance(&mut self, time: WallTime) {
        self.time = time;
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        word(command, 0) as usize
    }

    fn snapshot_len(&self) -> Option<u64> {
        let is_reported =
            matches!(self.sizes, Some(SizeReports::Exact | SizeReports::Bounded(_) | SizeReports::Length));
        (self.reports_len || is_reported).then(|| self.encoded_len())
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        if let SizeReports::Bounded(most) = self.sizes? { Some(most) } else { None }
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        matches!(self.sizes?, SizeReports::Exact | SizeReports::Bounded(_)).then(|| self.true_growth(command))
    }

    fn growth_on_copy(&self, _: WallTime, command: &[u8]) -> Option<u64> {
        (self.sizes? == SizeReports::GrowthOfCopies).then(|| self.true_growth(command))
    }

    fn lengths_on_copy(&self, time: WallTime, command: &[u8]) -> Option<(u64, u64)> {
        assert!(time >= self.time, "the time of a trial is not before that of the state");
        (self.sizes? == SizeReports::Copies)
            .then(|| (self.encoded_len(), (HEAD + self.padding_after(command)) as u64))
    }

    fn settings(&self) -> Vec<u8> {
        self.settings.clone()
    }

    fn configure(&mut self, settings: &[u8]) {
        self.settings = settings.into();
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        command[4]
    }

    fn is_legacy(&self) -> bool {
        self.is_legacy
    }

    fn migrate(&mut self) {
        self.is_migrated = true;
    }

    fn digest(&self) -> u64 {
        xxh3_64(&self.encode())
    }

    fn freeze(&mut self) {
        self.frozen = Some(self.encode());
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        assert!(most > 0, "a chunk has room for at least one byte");
        let rest = self.frozen.as_mut().expect("only a frozen machine is asked for chunks");
        let len = most.min(rest.len());
        bytes.extend_from_slice(&rest[..len]);
        rest.drain(..len);
        self.frozen.take_if(|rest| rest.is_empty()).map_or(Chunk::More, |_| Chunk::Last)
    }

    fn thaw(&mut self) {
        self.frozen = None;
    }

    fn restore_begin(&mut self) {
        self.restoring.clear();
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.restoring.extend_from_slice(bytes);
        if self.sizes.is_some() || self.restoring.len() <= self.encode().len() {
            Ok(())
        } else {
            Err(Malformed)
        }
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        if self.sizes.is_some() || self.restoring.len() == self.encode().len() {
            Ok(())
        } else {
            Err(Malformed)
        }
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.restore_check()?;
        let bytes = &self.restoring;
        self.padding = bytes.len() - HEAD;
        (self.hash, self.time) = (long(bytes, 0), WallTime(long(bytes, 8) as i64));
        (self.is_migrated, self.frozen) = (bytes[16] == 1, None);
        Ok(())
    }
}
