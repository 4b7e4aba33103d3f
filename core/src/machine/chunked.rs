//! The state machine as a replica runs it, with snapshots that are written and read in chunks.

use super::CommandSupport;
use crate::codec::Malformed;
use crate::time::{Duration, WallTime};
use alloc::vec::Vec;

/// Whether a snapshot has more chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// More chunks follow.
    More,
    /// This was the last chunk, and the machine is no longer frozen.
    Last,
}

/// The time of a slot, for a machine that [counts elapsed time](ChunkedMachine::counts_elapsed_time).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimeStep {
    /// The time since the previous slot, by monotonic clocks. The sum over the slots after a command is never more than
    /// has passed since that command was sent. It is less after an outage.
    pub elapsed: Duration,
    /// The wall time, if the clocks of the voters agreed on one. Unlike a timestamp, it decreases if they are set back.
    /// While they disagree, it is the time that a majority has reached, if the elapsed time may have fallen behind that.
    pub wall: Option<WallTime>,
}

impl TimeStep {
    /// Creates a step.
    pub fn new(elapsed: Duration, wall: Option<WallTime>) -> Self {
        TimeStep { elapsed, wall }
    }
}

/// A replicated state machine with chunked snapshots. Everything it does must follow from its state and its arguments
/// alone. A state that can be encoded in one turn needs only [`StateMachine`](super::StateMachine).
///
/// A snapshot is taken while commands are still applied. [`freeze`](Self::freeze) fixes the state to save, and
/// from then on [`chunk`](Self::chunk) returns this state in pieces, whatever is applied in the meantime. The
/// following holds for any machine `m` and for any commands and chunks in between:
///
/// - **Point in time.** The concatenated chunks encode the state at the freeze, whose digest is what `m.digest()`
///   returned then.
/// - **Canonical.** Equal states give equal bytes on every replica, whatever their history and however the bytes are
///   split into chunks.
/// - **Bounded.** The cost of a freeze does not depend on the size of the state, and the cost of a chunk is bounded by
///   its maximum length `most` (the chunk may be shorter, or empty, if it had to skip what was added since the freeze).
/// - **All or nothing.** Restoring exactly those bytes, split in any way, gives that state. Any other bytes cause an
///   error and leave the state unchanged. The old state is in use until [`restore_end`](Self::restore_end).
pub trait ChunkedMachine {
    /// Applies one decided command and appends the reply to `reply`. `time` is the command's hybrid timestamp, equal on
    /// every replica and never decreasing: the only clock of a state machine. An invalid command must get an error
    /// reply and must not cause a panic.
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>);

    /// Evaluates a query without changing the state, and appends the reply to `reply`.
    fn query(&self, query: &[u8], reply: &mut Vec<u8>);

    /// Receives the timestamp of a slot before its commands, even if it has none. Only a machine whose state changes
    /// with time alone needs this and [`is_outdated`](Self::is_outdated).
    fn advance(&mut self, _time: WallTime) {}

    /// Returns whether an [`advance`](Self::advance) to `now` would change the reply to `query` or, without a query,
    /// has work to do. The leader asks with its own time, for each query and each heartbeat. If so, it proposes a
    /// slot, and the query waits for it. A reply that depended on the leader's clock directly could be contradicted by
    /// the next leader, whose clock may be behind.
    fn is_outdated(&self, _now: WallTime, _query: Option<&[u8]>) -> bool {
        false
    }

    /// Returns whether leaders log the elapsed time, which they can from version 5 on. From the first such slot on,
    /// [`advance_by`](Self::advance_by) and [`is_outdated_after`](Self::is_outdated_after) replace the two methods above, so
    /// all replicas must implement them before one returns true. Commands are then also admitted while the wall time is
    /// unknown, unless they [need it](Self::needs_agreed_time).
    fn counts_elapsed_time(&self) -> bool {
        false
    }

    /// Receives the timestamp and the elapsed time of a slot before its commands.
    fn advance_by(&mut self, time: WallTime, _step: TimeStep) {
        self.advance(time);
    }

    /// Is [`is_outdated`](Self::is_outdated) for [`advance_by`](Self::advance_by). While it is true for a step of
    /// `u64::MAX` nanoseconds, an idle leader logs the time once a second.
    fn is_outdated_after(&self, step: TimeStep, query: Option<&[u8]>) -> bool {
        self.is_outdated(step.wall.unwrap_or_default(), query)
    }

    /// See [`StateMachine::needs_agreed_time`](super::StateMachine::needs_agreed_time).
    fn needs_agreed_time(&self, _command: &[u8]) -> bool {
        false
    }

    /// See [`StateMachine::is_too_costly`](super::StateMachine::is_too_costly).
    fn is_too_costly(&self, _command: &[u8], _pending: usize) -> bool {
        false
    }

    /// Returns how many stored bytes the reply to this command or query would contain now. A machine that stores no
    /// large values may return 0.
    fn reply_size(&self, _command: &[u8]) -> usize {
        0
    }

    /// Returns the length in bytes of a snapshot of the current state, or a close upper bound, in constant time. Without
    /// it, the replica measures the state by its snapshots to enforce the quota.
    fn snapshot_len(&self) -> Option<u64> {
        None
    }

    /// Returns a length that no snapshot exceeds, if the machine limits its state by itself. If that fits the snapshot
    /// area, the replica refuses nothing for the quota.
    fn max_snapshot_len(&self) -> Option<u64> {
        None
    }

    /// Returns by how many bytes at most the command would lengthen the snapshot now. At the quota, commands with 0
    /// are still admitted. Only admission depends on it, so builds may differ in it.
    fn growth(&self, _command: &[u8]) -> Option<u64> {
        None
    }

    /// Finds the [`growth`](Self::growth) by applying the command to a copy of the state, if that can be done in one
    /// turn. The leader calls it only at the quota, and rarely if the state is large.
    fn growth_on_copy(&self, _time: WallTime, _command: &[u8]) -> Option<u64> {
        None
    }

    /// Returns the lengths of the snapshot of a copy of the state, before and after the command is applied to it. The
    /// leader prefers this to [`growth_on_copy`](Self::growth_on_copy), because it distinguishes removals from updates.
    fn lengths_on_copy(&self, _time: WallTime, _command: &[u8]) -> Option<(u64, u64)> {
        None
    }

    /// Returns the settings on which the results of commands depend, such as limits, in at most 4,000 bytes. Those of
    /// a group's first leader are stored in its log and its snapshots.
    fn settings(&self) -> Vec<u8> {
        Vec::new()
    }

    /// Replaces the [`settings`](Self::settings) with those of the group, before the commands or the snapshot that they
    /// apply to. Invalid ones must be ignored.
    fn configure(&mut self, _settings: &[u8]) {}

    /// Returns the first [version](crate::paxos::Config::newest_version) whose builds can apply this command. The
    /// leader of a group with a lower version refuses it, and in a slot of such a version it has no effect. From version 3
    /// on, all commands in the log are applied. Return a fixed number, and not `NEWEST_VERSION`.
    fn version_of(&self, _command: &[u8]) -> u8 {
        crate::paxos::FIRST_VERSION
    }

    /// See [`StateMachine::can_decode`](super::StateMachine::can_decode).
    fn can_decode(&self, _command: &[u8]) -> bool {
        true
    }

    /// See [`StateMachine::support_of`](super::StateMachine::support_of).
    fn support_of(&self, _command: &[u8]) -> CommandSupport {
        CommandSupport::Enabled
    }

    /// See [`StateMachine::refusal`](super::StateMachine::refusal).
    fn refusal(&self, _reply: &mut Vec<u8>) {}

    /// Returns whether the group was created by release 0.1.0, which stored its sessions in another layout and did not
    /// limit their replies. The initial state is asked, and all replicas must give the same answer.
    fn is_legacy(&self) -> bool {
        false
    }

    /// Is called after each slot that raises the version of the group. No replica of release 0.1.0 has applied such a
    /// slot, so a [legacy](Self::is_legacy) machine may change its rules at the first one.
    fn migrate(&mut self) {}

    /// Receives the version of the group under which the next commands are applied: after each slot with settings, and
    /// after a snapshot was restored. Until the first call it is 1. The machine's snapshot need not contain it.
    fn set_version(&mut self, _version: u8) {}

    /// See [`StateMachine::rewind`](super::StateMachine::rewind).
    fn rewind(&mut self, _by: Duration) -> bool {
        false
    }

    /// Returns a digest of the whole state: equal states have equal digests on every machine. A freeze or a restore in
    /// progress is not part of the state.
    fn digest(&self) -> u64;

    /// Freezes the current state. [`chunk`](Self::chunk) returns it from now on, starting from its beginning. This ends
    /// an earlier freeze.
    fn freeze(&mut self);

    /// Appends the next bytes of the frozen state's encoding, at most `most`, which is at least 1.
    ///
    /// # Panics
    /// May panic if the machine is not frozen.
    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk;

    /// Returns whether the snapshot that was last written or read contradicts its own digest, as after a bit has flipped in
    /// memory. The replica asks after the last [`chunk`](Self::chunk) and after an error of
    /// [`restore_chunk`](Self::restore_chunk), and then fetches the state of a peer. A machine that updates its digest with
    /// each command needs this, because such a digest does not change with the damage.
    fn found_damage(&self) -> bool {
        false
    }

    /// Returns whether the state is damaged, if one turn can find that out. Otherwise an idle replica scrubs it: it slowly
    /// encodes a snapshot, and asks [`found_damage`](Self::found_damage). `Some(false)` switches that off.
    fn check_memory(&self) -> Option<bool> {
        None
    }

    /// Ends a freeze, if there is one.
    fn thaw(&mut self);

    /// Starts to restore a state that will replace this one. An earlier restore that was not completed is discarded.
    fn restore_begin(&mut self);

    /// Takes the next bytes of a snapshot.
    ///
    /// # Errors
    /// [`Malformed`] if they cannot be part of a snapshot. The restore is then aborted, and the state is unchanged.
    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed>;

    /// Checks that the bytes taken since [`restore_begin`](Self::restore_begin) are a complete snapshot. Changes
    /// nothing.
    ///
    /// # Errors
    /// [`Malformed`] if they are not, or if no restore was begun.
    fn restore_check(&self) -> Result<(), Malformed>;

    /// Completes the restore: the restored state replaces this one, and a freeze of this one ends.
    ///
    /// # Errors
    /// The error of [`restore_check`](Self::restore_check). The state is then unchanged.
    fn restore_end(&mut self) -> Result<(), Malformed>;

    /// Appends an encoding of the whole state at once.
    fn snapshot(&mut self, bytes: &mut Vec<u8>) {
        self.freeze();
        while self.chunk(1 << 16, bytes) == Chunk::More {}
    }

    /// Replaces the whole state at once with one that was written by [`snapshot`](Self::snapshot) or in chunks.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not a snapshot; the state is then unchanged.
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.restore_begin();
        self.restore_chunk(bytes)?;
        self.restore_end()
    }
}
