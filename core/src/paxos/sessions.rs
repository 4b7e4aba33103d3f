//! Exactly-once execution: a table of the commands of each client that took effect, and of their replies.
//!
//! The table is part of the replicated state: it changes only by decided commands, in their order, so it is equal on
//! every replica at equal slots. Its size is bounded: if it is full, a new session evicts the least recently used one,
//! and the command that opens the session is in the log as well. A session's id consists of its place in the table and
//! the number of sessions that have used that place. An evicted session is therefore recognised, and a lookup needs no
//! search.
//!
//! A snapshot contains the table at one slot. It is written session by session while commands are executed, as the
//! state machine is: a session that changes before it was written is copied first.
//!
//! ```text
//! table:   sessions u32 | digest u64 | session block ...         (a block: its length as u32, then its bytes)
//! session: generation u32 | acknowledged_below u64 | last_used u64 | replies u32
//!          | (sequence u64 | kept u8 | reply block) ...          (ascending, unacknowledged only)
//! ```
//!
//! The replies of all sessions together are bounded in bytes. Beyond that limit a reply's bytes are discarded but its
//! sequence number is kept: the command still takes effect only once, and a client that retransmits it receives
//! [`Status::Stale`](crate::client::Status::Stale).

mod damage;
mod legacy;
mod snapshot;

pub use damage::flip_session_bit;
pub(crate) use snapshot::SessionsDecoder;

use legacy::TableOrigin;

use super::Slot;
use super::batch::BatchCommand;
use crate::id::SessionId;
use crate::random::mix;
use crate::{ensures, requires};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Why a decided command is not executed, according to the session table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotExecuted {
    /// The command took effect before. [`reply`](Sessions::reply) returns its reply, unless that was not kept.
    Duplicate,
    /// The client has acknowledged the command, so it does not need the reply any more.
    Stale,
    /// The table does not contain the session.
    Unknown,
    /// The command's number exceeds the session's window of unacknowledged commands.
    BeyondWindow,
}

#[derive(Clone, Default)]
struct StoredReply {
    sequence: u64,
    /// Whether `bytes` holds the reply; otherwise the reply was discarded or never stored.
    kept: bool,
    bytes: Vec<u8>,
    checksum: u32,
}

impl StoredReply {
    fn new(sequence: u64, kept: bool, bytes: Vec<u8>) -> Self {
        let mut reply = StoredReply { sequence, kept, bytes, checksum: 0 };
        reply.seal();
        reply
    }

    /// Discards the reply's bytes and returns their number. A buffer above [`SPARE`] bytes is deallocated.
    #[inline(always)]
    fn forget(&mut self) -> u64 {
        let length = self.bytes.len() as u64;
        self.kept = false;
        self.bytes.clear();
        if self.bytes.capacity() > SPARE {
            self.bytes = Vec::new();
        }
        length
    }
}

/// Maximum capacity in bytes of an empty buffer that is kept for the next reply.
const SPARE: usize = 64;
/// A single reply may take at most one part in this many of the limit for all replies. Otherwise one long reply would
/// displace those of many other clients.
const SHARE: u64 = 16;

#[derive(Clone, Default)]
struct Session {
    /// Number of sessions that have used this place; 0 before the first one.
    generation: u32,
    acknowledged_below: u64,
    /// The slot of the session's last command. It decides which session is evicted and whose replies are discarded, so
    /// replicas must agree on it, and snapshots contain it (I15).
    last_used: Slot,
    /// A ring whose length is a power of two, or zero. It is long enough for all commands from `acknowledged_below` to the
    /// highest one that took effect. Entries of acknowledged commands stay, so that their buffers are reused.
    replies: Vec<StoredReply>,
    /// The checksum of the three numbers. Commands apply their differences to it, so that earlier damage stays visible.
    checksum: u64,
}

impl Session {
    fn position(&self, sequence: u64) -> usize {
        sequence as usize & self.replies.len().wrapping_sub(1)
    }

    /// Returns the entry of a command that is not acknowledged, if it took effect.
    fn reply(&self, sequence: u64) -> Option<&StoredReply> {
        self.replies.get(self.position(sequence)).filter(|reply| reply.sequence == sequence)
    }

    /// Returns the entry in which a command that is not acknowledged is to be recorded.
    #[inline(always)]
    fn entry(&mut self, sequence: u64) -> &mut StoredReply {
        let distance = sequence - self.acknowledged_below;
        if distance >= self.replies.len() as u64 {
            self.grow((distance as usize + 1).next_power_of_two());
        }
        let position = self.position(sequence);
        &mut self.replies[position]
    }

    #[cold]
    fn grow(&mut self, length: usize) {
        for reply in core::mem::replace(&mut self.replies, alloc::vec![StoredReply::default(); length]) {
            if reply.sequence >= self.acknowledged_below {
                let position = self.position(reply.sequence);
                self.replies[position] = reply;
            }
        }
    }

    /// Acknowledges the commands below `below`, and subtracts their replies from `bytes`.
    #[inline(never)]
    fn acknowledge(&mut self, below: u64, bytes: &mut u64) {
        // The ring has one entry for each of as many numbers as it is long, so earlier ones need no visit.
        let first = below.saturating_sub(self.replies.len() as u64).max(self.acknowledged_below);
        for sequence in first..below {
            let position = self.position(sequence);
            *bytes -= self.replies[position].forget();
        }
        self.checksum ^= self.acknowledged_below;
        self.acknowledged_below = self.acknowledged_below.max(below);
        self.checksum ^= self.acknowledged_below;
    }

    /// Records what a command acknowledges, and returns the entry for it if it lies within the window.
    #[inline(always)]
    fn admit(
        &mut self,
        command: &BatchCommand<'_>,
        window: u64,
        bytes: &mut u64,
    ) -> Result<&mut StoredReply, NotExecuted> {
        let BatchCommand { sequence, acknowledged_below, .. } = *command;
        // Most clients wait for each response, so the new command takes the place of the only earlier one.
        if self.replies.len() == 1 && self.acknowledged_below < sequence && sequence <= acknowledged_below {
            self.checksum ^= self.acknowledged_below ^ sequence;
            self.acknowledged_below = sequence;
            *bytes -= self.replies[0].forget();
            return Ok(&mut self.replies[0]);
        }
        // A command cannot acknowledge itself. It would be stale before it was executed.
        self.acknowledge(acknowledged_below.min(sequence), bytes);
        if sequence < self.acknowledged_below {
            return Err(NotExecuted::Stale);
        }
        // The window bounds the number of replies that a session stores (I18). The command is not executed, and the
        // client may send it again when it has acknowledged earlier ones.
        if sequence - self.acknowledged_below >= window {
            return Err(NotExecuted::BeyondWindow);
        }
        Ok(self.entry(sequence))
    }
}

/// The session table.
pub(crate) struct Sessions {
    places: Vec<Session>,
    /// Maximum number of sessions.
    most: u32,
    /// Maximum number of unacknowledged commands of a session.
    window: u64,
    /// Limit and current total of the kept replies' bytes.
    max_bytes: u64,
    bytes: u64,
    digest: u64,
    origin: TableOrigin,
    frozen: Option<Box<FrozenSessions>>,
    /// Whether a snapshot has found a session damaged.
    pub(crate) found_damage: bool,
}

/// The state of a snapshot of the table that is being written.
struct FrozenSessions {
    /// Number of places when the table was frozen.
    count: usize,
    digest: u64,
    /// Whether the table is written in the layout of release 0.1.0.
    is_legacy: bool,
    /// The next place to write; `None` before the table's header was written.
    next: Option<usize>,
    /// Copies of the sessions that changed after the freeze and before they were written.
    kept: BTreeMap<usize, Session>,
}

impl Sessions {
    /// Creates an empty table of at most `most` sessions with at most `window` unacknowledged commands each. The kept
    /// replies take at most `max_bytes` bytes in total. All replicas of a group need the same limits, because these
    /// determine which commands are executed (I15).
    pub(crate) fn new(most: u32, window: u32, max_bytes: u32) -> Self {
        let (window, max_bytes) = (window.into(), max_bytes.into());
        let origin = TableOrigin::Current;
        Sessions {
            places: Vec::new(),
            most,
            window,
            max_bytes,
            bytes: 0,
            digest: 0,
            origin,
            frozen: None,
            found_damage: false,
        }
    }

    /// Replaces the three limits of [`new`](Self::new).
    pub(crate) fn set_limits(&mut self, [most, window, max_bytes]: [u32; 3]) {
        (self.most, self.window, self.max_bytes) = (most, window.into(), max_bytes.into());
        // A group that was restored, or had version 1, may have kept more than its first settings allow.
        self.evict_to_limit();
    }

    fn evict_to_limit(&mut self) {
        while self.bytes > self.max_bytes {
            self.evict_oldest_replies();
        }
    }

    /// Returns the place in the table and the generation that a session's id consists of.
    fn place(session: SessionId) -> (usize, u32) {
        ((session.0 as u32) as usize, (session.0 >> 32) as u32)
    }

    fn get(&self, session: SessionId) -> Option<&Session> {
        let (index, generation) = Self::place(session);
        self.places.get(index).filter(|place| generation != 0 && place.generation == generation)
    }

    /// Opens a session at `slot`. If the table is full, the least recently used session is evicted.
    pub(crate) fn open(&mut self, slot: Slot) -> SessionId {
        // All replicas have to evict the same session (I15). Two sessions may have been used in the same slot, so their
        // places decide between them.
        let index = if self.places.len() < self.most as usize {
            self.places.push(Session::default());
            self.places.len() - 1
        } else {
            let oldest =
                self.places.iter().enumerate().min_by_key(|(index, place)| (place.last_used, *index));
            oldest.map_or(0, |(index, _)| index)
        };
        self.keep(index);
        let place = &mut self.places[index];
        let damage = place.checksum ^ place.fresh_checksum();
        // From now on, a session that was evicted from this place is unknown, because its id contains a lower
        // generation (I24).
        place.generation += 1;
        place.acknowledged_below = 1;
        place.last_used = slot;
        self.bytes -= place.replies.iter_mut().map(StoredReply::forget).sum::<u64>();
        place.replies.clear();
        place.checksum = place.fresh_checksum() ^ damage;
        let id = SessionId(u64::from(place.generation) << 32 | index as u64);
        self.digest = mix(self.digest ^ id.0);
        ensures!("I13", self.get(id).is_some(), "a session just opened is not in the table");
        id
    }

    /// Calls `execute` for a command that is decided at `slot`, if it is to take effect, and stores the reply that
    /// `execute` appends to an empty buffer. Every replica has to call this for every command of a session, in the order
    /// of the log: it also records acknowledgements and the use of the session, which determine what is discarded later
    /// (I15).
    ///
    /// # Errors
    /// Why the command is not executed.
    #[inline(always)]
    pub(crate) fn execute_once(
        &mut self,
        command: &BatchCommand<'_>,
        slot: Slot,
        execute: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), NotExecuted> {
        let BatchCommand { session, sequence, acknowledged_below, .. } = *command;
        let (index, generation) = Self::place(session);
        self.keep(index);
        let Some(place) = self.places.get_mut(index) else { return Err(NotExecuted::Unknown) };
        if generation == 0 || place.generation != generation {
            return Err(NotExecuted::Unknown);
        }
        place.checksum ^= place.last_used.0 ^ slot.0;
        place.last_used = slot;
        let below = place.acknowledged_below.max(acknowledged_below.min(sequence));
        let reply = place.admit(command, self.window, &mut self.bytes)?;
        if reply.sequence == sequence {
            return Err(NotExecuted::Duplicate);
        }
        requires!("I13", reply.sequence < below, "a command takes effect twice, or displaces another one");
        requires!("I18", sequence - below < self.window, "a command takes effect beyond its window");
        (reply.sequence, reply.kept) = (sequence, true);
        execute(&mut reply.bytes);
        reply.seal();
        let (length, capacity) = (reply.bytes.len() as u64, reply.bytes.capacity());
        ensures!("I18", place.replies.len() as u64 / 2 < self.window, "a session keeps too many replies");
        if capacity > SPARE || length > self.max_bytes / SHARE || self.bytes + length > self.max_bytes {
            self.make_room(index, sequence);
        } else {
            self.bytes += length;
        }
        self.digest = mix(self.digest ^ session.0.rotate_left(17) ^ sequence) ^ length;
        ensures!("I18", self.bytes <= self.max_bytes, "sessions keep {} bytes of replies", self.bytes);
        Ok(())
    }

    /// Fits a new reply, which is not counted yet, into the limits: older replies are discarded, or this one is. That
    /// depends on the table alone, and not on this machine's memory, because snapshots contain the replies and must be
    /// equal on all replicas (I15).
    #[inline(never)]
    fn make_room(&mut self, index: usize, sequence: u64) {
        let mut bytes = core::mem::take(&mut self.places[index].entry(sequence).bytes);
        let length = bytes.len() as u64;
        let kept = length <= self.max_bytes / SHARE;
        while kept && self.bytes + length > self.max_bytes {
            self.evict_oldest_replies();
        }
        if !kept {
            bytes.clear();
        }
        bytes.shrink_to(SPARE);
        self.bytes += bytes.len() as u64;
        *self.places[index].entry(sequence) = StoredReply::new(sequence, kept, bytes);
    }

    /// Discards the replies of the least recently used session that has any. The sequence numbers stay, so that none of
    /// these commands is executed again (I13).
    fn evict_oldest_replies(&mut self) {
        let places = self.places.iter().enumerate();
        let holds = |place: &Session| place.replies.iter().any(|reply| reply.kept && !reply.bytes.is_empty());
        let oldest =
            places.filter(|(_, place)| holds(place)).min_by_key(|(index, place)| (place.last_used, *index));
        let (index, _) = oldest.expect("I18: the bytes that are counted belong to a session");
        self.keep(index);
        self.bytes -= self.places[index].replies.iter_mut().map(StoredReply::forget).sum::<u64>();
        self.places[index].replies.iter_mut().for_each(StoredReply::seal);
    }

    /// Returns the reply of a command that took effect and is not acknowledged, if the reply was kept. This changes
    /// nothing, so the leader may also call it for a command that is not decided.
    #[inline(always)]
    pub(crate) fn reply(&self, session: SessionId, sequence: u64) -> Option<&[u8]> {
        let place = self.get(session)?;
        let found = place.reply(sequence)?;
        (sequence >= place.acknowledged_below && found.kept).then_some(&found.bytes)
    }

    /// A digest of everything that happened to the table. It is updated with each change and cannot be computed from
    /// the contents, so snapshots contain it.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }
}

#[cfg(test)]
mod tests;
