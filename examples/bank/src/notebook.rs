//! A state machine that could grow for ever, so that only the quota limits it. Its commands are `note TEXT` and `shred`,
//! which removes the notes. Every query returns their length.

use seedfast_core::WallTime;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::StateMachine;

/// The text of all notes.
#[derive(Default)]
pub struct Notebook(Vec<u8>);

impl StateMachine for Notebook {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        match command.strip_prefix(b"note ") {
            Some(text) => self.0.extend(text),
            None if command == b"shred" => self.0.clear(),
            None => return reply.extend(b"invalid"),
        }
        reply.extend(b"ok");
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.0.len().to_string().bytes());
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend(&self.0);
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Notebook(bytes.to_vec()))
    }

    fn digest(&self) -> u64 {
        xxh3_64(&self.0)
    }

    fn snapshot_len(&self) -> Option<u64> {
        Some(self.0.len() as u64)
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        Some(command.strip_prefix(b"note ").map_or(0, |text| text.len() as u64))
    }
}
