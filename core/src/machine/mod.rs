//! The deterministic state machine that a user of the core writes. Every replica applies the same commands to it.
//!
//! - [`StateMachine`] requires five methods, and encodes its state at once. [`Buffered`] adapts it to a
//!   [`Replica`](crate::paxos::Replica).
//! - [`ChunkedMachine`] is what a replica runs. A state that is too large to encode in one turn implements it directly.
//! - [`BoxedMachine`] is a machine whose type is chosen at run time.

mod boxed;
mod buffered;
mod chunked;

pub use boxed::BoxedMachine;
pub use buffered::Buffered;
pub use chunked::{Chunk, ChunkedMachine, TimeStep};

use crate::codec::Malformed;
use crate::time::{Duration, WallTime};
use alloc::vec::Vec;

/// Whether a command may be applied to a state. A leader responds with
/// [`Unsupported`](crate::client::Status::Unsupported) unless it is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CommandSupport {
    /// The command is applied.
    Enabled,
    /// The command is of a later version than the state. If it is in the log all the same, it has no effect.
    Disabled,
    /// The command raises the state to a version that this build lacks. If it is in the log, the replica halts.
    NeedsNewerBuild,
}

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

    /// Returns whether the state contradicts its digest, as after a bit has flipped in memory. The replica asks at each
    /// snapshot and scrub, and then fetches the state of a peer instead of storing this one. A machine that updates its digest with
    /// each command should compute it anew here, because such a digest does not change with the damage.
    fn is_damaged(&self) -> bool {
        false
    }

    /// Returns whether this build can decode a command, whatever the state. A leader answers any other with the
    /// [`refusal`](Self::refusal) and does not log it, so that no later build can give it a meaning.
    fn can_decode(&self, _command: &[u8]) -> bool {
        true
    }

    /// Returns whether a command may be applied to the present state. A machine that gains commands keeps its own
    /// version in its state, and has a command that raises it (`docs/simulating/state-machine.md`).
    fn support_of(&self, _command: &[u8]) -> CommandSupport {
        CommandSupport::Enabled
    }

    /// Appends the reply to a command that is not applied. It has to equal what [`apply`](Self::apply) replies to an
    /// invalid command, because that is what a build without the command stores in the client's session.
    fn refusal(&self, _reply: &mut Vec<u8>) {}

    /// Returns whether a command must not get an estimated time. The leader refuses it with
    /// [`TIME_UNKNOWN`](crate::client::TIME_UNKNOWN) while the clocks of the voters do not agree.
    fn needs_agreed_time(&self, _command: &[u8]) -> bool {
        false
    }

    /// Returns whether a command could hold up a replica for a noticeable part of an election timeout, if commands of
    /// `pending` bytes are applied first; that may be `usize::MAX`. The leader refuses it with
    /// [`TOO_COSTLY`](crate::client::TOO_COSTLY). Only admission depends on it, so builds may differ in it.
    fn is_too_costly(&self, _command: &[u8], _pending: usize) -> bool {
        false
    }

    /// Subtracts a duration from every time in the state, and returns true. `restore` calls it to found a new cluster
    /// from one whose time has run ahead. A machine that returns false keeps that time.
    ///
    /// To find out whether it is implemented, `restore` first calls it with zero on the initial state.
    fn rewind(&mut self, _by: Duration) -> bool {
        false
    }

    /// Returns the length in bytes of a snapshot of the current state, or a close upper bound, in constant time. Without
    /// it, the replica measures the state by its snapshots to enforce the quota.
    fn snapshot_len(&self) -> Option<u64> {
        None
    }

    /// Returns by how many bytes at most the command would lengthen the snapshot now. At the quota, commands with 0
    /// are still admitted. Without it, the leader then tries each command on a restored copy of the state.
    fn growth(&self, _command: &[u8]) -> Option<u64> {
        None
    }
}
