//! The session table in snapshots: it is written session by session while commands are executed, and read in pieces.

use super::{FrozenSessions, Session, Sessions, StoredReply, TableOrigin};
use crate::codec::{Malformed, Reader, Write};
use crate::machine::Chunk;
use crate::paxos::Slot;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl Sessions {
    /// Copies the session at a place that is about to change, if a snapshot has yet to write it. Every method that
    /// changes a session must call this first, or the snapshot would contain a later state than its slot (I21).
    #[inline(always)]
    pub(super) fn keep(&mut self, index: usize) {
        if self.frozen.is_some() {
            self.keep_frozen(index);
        }
    }

    #[cold]
    fn keep_frozen(&mut self, index: usize) {
        if let Some(frozen) = &mut self.frozen
            && frozen.next.unwrap_or(0) <= index
            && index < frozen.count
        {
            frozen.kept.entry(index).or_insert_with(|| self.places[index].clone());
        }
    }

    /// Freezes the table: from now on [`chunk`](Self::chunk) writes its current contents. The cost does not depend on
    /// the size of the table, because a session is copied only if it changes.
    pub(crate) fn freeze(&mut self) {
        let (count, digest, is_legacy) = (self.places.len(), self.digest, self.is_legacy());
        self.frozen =
            Some(Box::new(FrozenSessions { count, digest, is_legacy, next: None, kept: BTreeMap::new() }));
    }

    /// Appends whole sessions until `most` bytes were appended or more.
    pub(crate) fn chunk(&mut self, most: usize, out: &mut Vec<u8>) -> Chunk {
        let frozen = self.frozen.as_mut().expect("chunk() needs a frozen table");
        let end = out.len() + most;
        let mut index = frozen.next.unwrap_or_else(|| {
            out.u32(frozen.count as u32);
            out.u64(frozen.digest);
            0
        });
        while index < frozen.count && out.len() < end {
            // If the session has changed since the freeze, the snapshot needs its earlier state.
            let kept = frozen.kept.remove(&index);
            let session = kept.as_ref().unwrap_or(&self.places[index]);
            self.found_damage |= session.is_damaged();
            session.encode(frozen.is_legacy, out);
            index += 1;
        }
        frozen.next = Some(index);
        if index < frozen.count {
            return Chunk::More;
        }
        self.frozen = None;
        Chunk::Last
    }

    /// Maximum size in bytes of a table with these limits in a snapshot.
    pub(crate) fn max_encoded_len(most: u32, window: u32, max_bytes: u32) -> u64 {
        let session = SESSION + u64::from(window) * REPLY;
        12 + u64::from(most) * session + u64::from(max_bytes)
    }

    /// Maximum size in bytes of this table in a snapshot.
    #[inline]
    pub(crate) fn max_len(&self) -> u64 {
        Self::max_encoded_len(self.most, self.window as u32, 0) + self.max_bytes
    }

    /// Its present size, if each session has one unacknowledged command.
    pub(crate) fn estimated_len(&self) -> u64 {
        self.places.len() as u64 * (SESSION + REPLY) + self.bytes
    }

    /// Returns its size in a snapshot. This visits every session.
    pub(crate) fn snapshot_len(&self) -> u64 {
        let len_of = |place: &Session| {
            let replies = place.replies.iter().filter(|reply| reply.sequence >= place.acknowledged_below);
            SESSION + replies.count() as u64 * REPLY
        };
        self.places.iter().map(len_of).sum::<u64>() + self.bytes
    }

    /// Returns its size in a snapshot and what a new session would add to that, unless it would evict another.
    pub(crate) fn len_and_growth(&self) -> Option<(u64, u64)> {
        let has_room = self.places.len() < self.most as usize;
        has_room.then(|| (self.snapshot_len(), SESSION + REPLY))
    }

    /// Cancels a freeze, if there is one.
    pub(crate) fn thaw(&mut self) {
        self.frozen = None;
    }

    /// Creates an empty table with the limits of this one, to be filled from a snapshot.
    pub(crate) fn decoder(&self) -> SessionsDecoder {
        let mut table = Sessions::new(self.most, self.window as u32, self.configured_bytes() as u32);
        if self.origin != TableOrigin::Current {
            table.origin = TableOrigin::Migrated;
        }
        SessionsDecoder { table, left: None, bytes: Vec::new() }
    }
}

impl Session {
    fn encode(&self, is_legacy: bool, out: &mut Vec<u8>) {
        let at = out.len();
        out.u32(0);
        out.u32(self.generation);
        out.u64(self.acknowledged_below);
        out.u64(self.last_used.0);
        // Acknowledged entries and the length of the ring differ between replicas, so neither is written.
        let sequences = (self.acknowledged_below..=u64::MAX).take(self.replies.len());
        let replies = sequences.filter_map(|sequence| self.reply(sequence));
        out.u32(replies.clone().count() as u32);
        for reply in replies {
            out.u64(reply.sequence);
            if !is_legacy {
                out.u8(u8::from(reply.kept));
            }
            out.block(&reply.bytes);
        }
        let length = (out.len() - at - 4) as u32;
        out[at..at + 4].copy_from_slice(&length.to_le_bytes());
    }

    /// Decodes a session. The checks are necessary although the snapshot's checksum was correct: a fetched snapshot has
    /// the checksum that its sender specified, and a faulty peer must not create a table beyond the limits (I18).
    fn decode(bytes: &[u8], window: u64, is_legacy: bool) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let mut session = Session {
            generation: fields.u32()?,
            acknowledged_below: fields.u64()?,
            last_used: Slot(fields.u64()?),
            replies: Vec::new(),
            checksum: 0,
        };
        session.checksum = session.fresh_checksum();
        let count = fields.u32()?;
        require(session.generation > 0 && session.acknowledged_below > 0 && u64::from(count) <= window)?;
        let mut least = Some(session.acknowledged_below);
        for _ in 0..count {
            let sequence = fields.u64()?;
            // The numbers ascend, so no command occurs twice.
            require(least.is_some_and(|least| sequence >= least))?;
            require(sequence - session.acknowledged_below < window)?;
            least = sequence.checked_add(1);
            let (kept, bytes) = (is_legacy || fields.u8()? == 1, fields.block()?);
            require(kept || bytes.is_empty())?;
            *session.entry(sequence) = StoredReply::new(sequence, kept, bytes.into());
        }
        fields.end()?;
        Ok(session)
    }
}

pub(super) fn require(condition: bool) -> Result<(), Malformed> {
    if condition { Ok(()) } else { Err(Malformed) }
}

/// Bytes of a session's encoding without its replies.
const SESSION: u64 = 28;
/// Bytes of a reply's encoding in addition to the reply itself.
const REPLY: u64 = 13;

/// A table that is being read from a snapshot, in pieces that may end anywhere.
pub(crate) struct SessionsDecoder {
    pub(super) table: Sessions,
    /// Number of sessions still to be read; `None` before the table's header was read.
    left: Option<u32>,
    /// Received bytes that are not a complete session yet.
    bytes: Vec<u8>,
}

impl SessionsDecoder {
    /// Reads the next bytes. Once the table is complete, returns how many of the last bytes do not belong to it.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes cannot belong to a table within the limits.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        self.bytes.extend_from_slice(bytes);
        let bytes = core::mem::take(&mut self.bytes);
        let mut fields = Reader::new(&bytes);
        let whole = loop {
            let at = fields.position();
            match self.left {
                None => {
                    let (Ok(count), Ok(digest)) = (fields.u32(), fields.u64()) else { break at };
                    require(count <= self.table.most)?;
                    self.table.digest = digest;
                    self.left = Some(count);
                }
                Some(0) => return Ok(Some(fields.remaining())),
                Some(left) => {
                    let Ok(session) = fields.block() else { break at };
                    let session = Session::decode(session, self.table.window, self.table.is_legacy())?;
                    self.table.bytes +=
                        session.replies.iter().map(|reply| reply.bytes.len() as u64).sum::<u64>();
                    require(self.table.bytes <= self.table.max_bytes)?;
                    self.table.places.push(session);
                    self.left = Some(left - 1);
                }
            }
        };
        // The next session is incomplete, and its first bytes are kept until the rest arrives.
        self.bytes = bytes;
        self.bytes.drain(..whole);
        // A session with a forged length would be collected in memory until the snapshot ends (I18).
        require(self.bytes.len() as u64 <= self.table.max_bytes + SESSION + REPLY * self.table.window)?;
        Ok(None)
    }

    /// Returns the table if it is complete.
    pub(crate) fn end(self) -> Result<Sessions, Malformed> {
        if self.left == Some(0) { Ok(self.table) } else { Err(Malformed) }
    }
}
