//! Sessions keep replies in the snapshot, so a tiny state with long replies must not outgrow its area.

use seedfast::Replicated;
use seedfast_core::WallTime;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::StateMachine;
use seedfast_core::random::{Random, mix};

/// A hash of all commands, which each reply pads to a length that follows from the hash.
struct Page(u64);

/// From a reply that every table keeps to the longest that a server does.
const REPLY_LENGTHS: [usize; 4] = [100, 16_000, 60_000, 64 << 10];

impl StateMachine for Page {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.0 = command.iter().fold(self.0, |hash, byte| mix(hash ^ u64::from(*byte)));
        self.query(&[], reply);
        reply.extend_from_slice(&vec![7; REPLY_LENGTHS[self.0 as usize % REPLY_LENGTHS.len()] - 8]);
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.0.to_le_bytes());
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.0.to_le_bytes());
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Page(u64::from_le_bytes(bytes.try_into().map_err(|_| Malformed)?)))
    }

    fn digest(&self) -> u64 {
        self.0
    }

    fn snapshot_len(&self) -> Option<u64> {
        Some(8)
    }

    fn growth(&self, _: &[u8]) -> Option<u64> {
        Some(0)
    }
}

#[seedfast::test(seeds = 40)]
fn a_machine_with_long_replies_keeps_running() -> Replicated<Page> {
    Replicated::new(
        "page",
        || Page(0),
        |random: &mut Random| random.next().to_le_bytes(),
        |_: &mut Random| [1],
    )
}
