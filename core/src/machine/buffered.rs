//! Chunked snapshots for a state machine that encodes and decodes its state at once.

use super::{Chunk, ChunkedMachine, CommandSupport, StateMachine};
use crate::codec::Malformed;
use crate::time::{Duration, WallTime};
use alloc::vec::Vec;
use core::cell::OnceCell;

/// A [`StateMachine`] as a replica runs it: `Replica::new(config, Buffered::new(machine))`.
///
/// A freeze encodes the whole state into memory, and a restore decodes it from there. Each takes one turn, in which the
/// replica sends no heartbeat, so each must take much less time than an election timeout.
#[derive(Default)]
pub struct Buffered<M> {
    machine: M,
    /// The encoding of the frozen state, and how many of its bytes were returned.
    frozen: Option<(Vec<u8>, usize)>,
    /// The bytes of the snapshot that is being restored.
    restoring: Option<Vec<u8>>,
    /// The result of decoding `restoring`. A replica checks a snapshot several times before it installs it.
    decoded: OnceCell<Result<M, Malformed>>,
    /// Whether the state was damaged at the last freeze.
    found_damage: bool,
}

impl<M: StateMachine> Buffered<M> {
    /// Wraps a machine.
    pub fn new(machine: M) -> Self {
        Buffered { machine, frozen: None, restoring: None, decoded: OnceCell::new(), found_damage: false }
    }

    /// Returns the machine.
    pub fn get(&self) -> &M {
        &self.machine
    }

    fn decode(&self) -> Result<M, Malformed> {
        M::restore(self.restoring.as_ref().ok_or(Malformed)?)
    }
}

impl<M: StateMachine> ChunkedMachine for Buffered<M> {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.machine.apply(time, command, reply);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.machine.query(query, reply);
    }

    fn digest(&self) -> u64 {
        self.machine.digest()
    }

    fn needs_agreed_time(&self, command: &[u8]) -> bool {
        self.machine.needs_agreed_time(command)
    }

    fn is_too_costly(&self, command: &[u8], pending: usize) -> bool {
        self.machine.is_too_costly(command, pending)
    }

    fn can_decode(&self, command: &[u8]) -> bool {
        self.machine.can_decode(command)
    }

    fn support_of(&self, command: &[u8]) -> CommandSupport {
        self.machine.support_of(command)
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        self.machine.refusal(reply);
    }

    fn rewind(&mut self, by: Duration) -> bool {
        self.machine.rewind(by)
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.machine.snapshot_len()
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        self.machine.growth(command)
    }

    fn growth_on_copy(&self, time: WallTime, command: &[u8]) -> Option<u64> {
        self.lengths_on_copy(time, command).map(|(before, after)| after.saturating_sub(before))
    }

    fn lengths_on_copy(&self, time: WallTime, command: &[u8]) -> Option<(u64, u64)> {
        let mut bytes = Vec::new();
        self.machine.snapshot(&mut bytes);
        let before = bytes.len();
        let mut copy = M::restore(&bytes).ok()?;
        copy.apply(time, command, &mut Vec::new());
        bytes.clear();
        copy.snapshot(&mut bytes);
        Some((before as u64, bytes.len() as u64))
    }

    fn freeze(&mut self) {
        let mut bytes = Vec::new();
        self.machine.snapshot(&mut bytes);
        self.frozen = Some((bytes, 0));
        self.found_damage = self.machine.is_damaged();
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        let (frozen, returned) = self.frozen.as_mut().expect("the machine is frozen");
        let length = most.min(frozen.len() - *returned);
        bytes.extend_from_slice(&frozen[*returned..][..length]);
        *returned += length;
        if *returned < frozen.len() {
            return Chunk::More;
        }
        self.thaw();
        Chunk::Last
    }

    fn found_damage(&self) -> bool {
        self.found_damage
    }

    fn check_memory(&self) -> Option<bool> {
        Some(self.machine.is_damaged())
    }

    fn thaw(&mut self) {
        self.frozen = None;
    }

    fn restore_begin(&mut self) {
        self.found_damage = false;
        (self.restoring, self.decoded) = (Some(Vec::new()), OnceCell::new());
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.decoded.take();
        self.restoring.as_mut().ok_or(Malformed)?.extend_from_slice(bytes);
        Ok(())
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        if self.decoded.get_or_init(|| self.decode()).is_ok() { Ok(()) } else { Err(Malformed) }
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        let decoded = self.decoded.take().unwrap_or_else(|| self.decode());
        self.restoring = None;
        *self = Buffered::new(decoded?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The concatenation of all commands. Its snapshot ends with a full stop.
    #[derive(Default)]
    struct Text(Vec<u8>);

    impl StateMachine for Text {
        fn apply(&mut self, _: WallTime, command: &[u8], _: &mut Vec<u8>) {
            self.0.extend_from_slice(command);
        }
        fn query(&self, _: &[u8], _: &mut Vec<u8>) {}
        fn snapshot(&self, bytes: &mut Vec<u8>) {
            bytes.extend(self.0.iter().chain(b"."));
        }
        fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
            Ok(Text(bytes.strip_suffix(b".").ok_or(Malformed)?.to_vec()))
        }
        fn digest(&self) -> u64 {
            self.0.len() as u64
        }
        fn is_damaged(&self) -> bool {
            !self.0.is_ascii()
        }
    }

    #[test]
    fn damage_is_found_by_a_snapshot() {
        for (byte, is_damaged) in [(b'a', false), (0xff, true)] {
            let mut machine = crate::machine::BoxedMachine::new(Buffered::new(Text([byte].into())));
            assert_eq!(machine.check_memory(), Some(is_damaged));
            machine.snapshot(&mut Vec::new());
            assert_eq!(machine.found_damage(), is_damaged);
            machine.restore_begin();
            assert!(!machine.found_damage());
        }
    }

    #[test]
    fn chunks_encode_the_state_at_the_freeze() {
        for most in 1..=7 {
            let (mut machine, mut bytes) = (Buffered::new(Text(b"abcde".to_vec())), Vec::new());
            machine.freeze();
            let mut chunks = 1;
            while machine.chunk(most, &mut bytes) == Chunk::More {
                machine.apply(WallTime(0), b"later", &mut Vec::new());
                chunks += 1;
            }
            assert_eq!((&bytes[..], chunks), (&b"abcde."[..], 6_usize.div_ceil(most)));
        }
    }

    #[test]
    fn the_state_changes_only_at_the_end_of_a_complete_restore() {
        let mut machine = Buffered::new(Text(b"old".to_vec()));
        assert_eq!(machine.restore_check(), Err(Malformed), "no restore was begun");
        assert_eq!(machine.restore(b"incomplete"), Err(Malformed));
        machine.restore_begin();
        for (chunk, is_complete) in [(b"ne", false), (b"w.", true), (b"er", false), (b"..", true)] {
            assert_eq!(machine.restore_chunk(chunk), Ok(()));
            assert_eq!(machine.restore_check().is_ok(), is_complete);
            assert_eq!(machine.get().0, b"old");
        }
        assert_eq!(machine.restore_end(), Ok(()));
        assert_eq!(machine.get().0, b"new.er.");
        assert_eq!(machine.restore_end(), Err(Malformed), "the restore has ended");
    }
}
