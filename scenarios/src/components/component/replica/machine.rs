//! A state machine whose requests state the length of their replies, and which checks how it is called.

use seedfast_core::WallTime;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::{Malformed, long, word};
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::random::mix;

/// The time from which on the replies to queries need a later slot.
pub(super) const EXPIRY: WallTime = WallTime(1 << 60);

/// Returns a command or query that needs `version` and has a reply of `length` bytes.
pub(super) fn payload(length: u32, version: u8) -> Vec<u8> {
    [&length.to_le_bytes()[..], &[version]].concat()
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
    /// The bytes of the frozen state that were not returned yet.
    pub(super) frozen: Option<Vec<u8>>,
    restoring: Vec<u8>,
}

impl HashMachine {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = [self.hash.to_le_bytes(), self.time.0.to_le_bytes()].concat();
        bytes.push(self.is_migrated.into());
        bytes.resize(bytes.len() + self.padding, 0);
        bytes
    }
}

impl ChunkedMachine for HashMachine {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        assert_eq!(time, self.time, "a command has the time to which its slot advanced the machine");
        self.hash = mix(self.hash ^ xxh3_64(command));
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
        bytes.extend(rest.drain(..most.min(rest.len())));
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
        if self.restoring.len() <= self.encode().len() { Ok(()) } else { Err(Malformed) }
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        if self.restoring.len() == self.encode().len() { Ok(()) } else { Err(Malformed) }
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.restore_check()?;
        let bytes = &self.restoring;
        (self.hash, self.time) = (long(bytes, 0), WallTime(long(bytes, 8) as i64));
        (self.is_migrated, self.frozen) = (bytes[16] == 1, None);
        Ok(())
    }
}
