//! A state machine that grows without a limit and reports nothing about its size.

use seedfast_core::WallTime;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::StateMachine;

/// A number of bytes, which is the length of its snapshot. The command `clear` removes them, a decimal number adds as
/// many, and any other command adds its own length.
#[derive(Default)]
pub struct Pile(pub usize);

impl StateMachine for Pile {
    fn apply(&mut self, _: WallTime, command: &[u8], _: &mut Vec<u8>) {
        let number = str::from_utf8(command).ok().and_then(|text| text.parse().ok());
        self.0 = if command == b"clear" { 0 } else { self.0 + number.unwrap_or(command.len()) };
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.0.to_string().bytes());
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&vec![0; self.0]);
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Pile(bytes.len()))
    }

    fn digest(&self) -> u64 {
        self.0 as u64
    }
}
