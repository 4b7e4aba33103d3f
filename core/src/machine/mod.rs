//! The deterministic state machine that a user of the core writes. Every replica applies the same commands to it.
//!
//! - [`StateMachine`] has five methods, and encodes its state at once. [`Buffered`] adapts it to a
//!   [`Replica`](crate::paxos::Replica).
//! - [`ChunkedMachine`] is what a replica runs. A state that is too large to encode in one turn implements it directly.
//! - [`BoxedMachine`] is a machine whose type is chosen at run time.

mod boxed;
mod buffered;
mod chunked;

pub use boxed::BoxedMachine;
pub use buffered::Buffered;
pub use chunked::{Chunk, ChunkedMachine};

use crate::codec::Malformed;
use crate::time::WallTime;
use alloc::vec::Vec;

/// A replicated state machine. Everything it does must follow from its state and its arguments alone.
///
/// Commands and queries are whatever bytes a client sent. An invalid one must get an error reply and must not cause a
/// panic: every replica applies a decided command, again after each restart.
pub trait StateMachine: Sized {
    /// Applies one decided command and appends the reply to `reply`. `time` is the command's hybrid timestamp, equal on
    /// every replica and never decreasing: the only clock of a state machine.
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>);

    /// Evaluates a query, and appends the reply to `reply`.
    fn query(&self, query: &[u8], reply: &mut Vec<u8>);

    /// Appends an encoding of the whole state. Equal states must give equal bytes, because a transfer that one replica
    /// began may be continued by another.
    fn snapshot(&self, bytes: &mut Vec<u8>);

    /// Decodes the state that [`snapshot`](Self::snapshot) encoded.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not a snapshot.
    fn restore(bytes: &[u8]) -> Result<Self, Malformed>;

    /// Returns a digest of the whole state: equal states have equal digests on every machine.
    fn digest(&self) -> u64;
}
