//! The encoding of a snapshot: the state machine, the session table and the clock after all slots below one slot.
//!
//! ```text
//! snapshot: version u8 = 1 | slot u64 | time i64 | digest u64 | sessions | machine
//!           version u8 = 2 | slot u64 | time i64 | digest u64 | length u32 | members | sessions | machine
//!           version u8 = 3 | the same, with a block of settings before the members, which may be empty
//!           version u8 = 4 | the same, with `prefix u64 | terms` before the settings
//! ```
//! `slot` is the first slot that is not in the snapshot, `time` the timestamp of the last batch in it, and `digest` the
//! digest of the whole state. The end of the session table follows from its encoding, and the remaining bytes are the
//! state machine's. Replicas that take a snapshot at the same slot write the same bytes (I15). The division into pieces
//! is not part of these bytes, so a transfer can continue from another peer.

use super::Slot;
use super::members::{MAX_MEMBERS_LEN, Members};
use super::sessions::{Sessions, SessionsDecoder};
use super::terms::{MAX_TERMS_LEN, TermHistory};
use super::versions::{GroupSettings, LONGEST_SETTINGS};
use super::wire::SnapshotName;
use crate::codec::{Malformed, Reader, Write};
use crate::id::ClusterId;
use crate::machine::{Chunk, ChunkedMachine};
use crate::time::WallTime;
use alloc::vec::Vec;
use core::hash::Hasher as _;
use twox_hash::XxHash3_64;

/// The encoding in a group of version 1.
const VERSION: u8 = 1;
/// The encoding with members and without settings.
const WITH_MEMBERS: u8 = 2;
/// The encoding in later versions.
const WITH_SETTINGS: u8 = 3;
/// The encoding after a stamp of elapsed time or a term. A snapshot with any other first byte is refused.
const WITH_PREFIX: u8 = 4;
const HEAD: usize = 25;

/// The header of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SnapshotHeader {
    /// The snapshot contains the effects of all slots below this one.
    pub(crate) slot: Slot,
    /// The timestamp of the last batch in it.
    pub(crate) time: WallTime,
    /// The [hash](super::batch::prefix_after) of its slots.
    pub(crate) prefix: u64,
    pub(crate) terms: TermHistory,
    /// The digest of machine, sessions and time, which the restored state must have too (I21).
    pub(crate) digest: u64,
    /// The configuration at `slot`, unless it is the first one.
    pub(crate) members: Option<Members>,
    /// The settings at `slot`, unless the group has version 1.
    pub(crate) settings: Option<GroupSettings>,
    /// Until a restored cluster has settings, those of the cluster that was backed up. Only their version applies.
    pub(crate) inherited: Option<GroupSettings>,
}

impl SnapshotHeader {
    /// Decodes a complete header for a replica of `cluster`.
    fn decode(bytes: &[u8], cluster: ClusterId) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let encoding = fields.u8()?;
        let (slot, time, digest) = (Slot(fields.u64()?), WallTime(fields.u64()? as i64), fields.u64()?);
        let mut head = SnapshotHeader { slot, time, digest, ..SnapshotHeader::default() };
        if encoding != VERSION {
            let mut fields = Reader::new(fields.block()?);
            if encoding == WITH_PREFIX {
                head.prefix = fields.u64()?;
                head.terms = TermHistory::read(&mut fields)?;
            }
            if encoding >= WITH_SETTINGS {
                head.settings = Some(GroupSettings::decode(fields.block()?)?);
                head.inherited = head.settings.take_if(|found| found.cluster != cluster);
            }
            let members = Some(fields.bytes(fields.remaining())?).filter(|bytes| !bytes.is_empty());
            head.members = members.map(Members::decode).transpose()?;
        }
        if head.members.as_ref().is_some_and(|members| members.first > slot) {
            Err(Malformed)
        } else {
            Ok(head)
        }
    }
}

/// Appends what `write` appends, after its length.
fn block_of(bytes: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    bytes.u32(0);
    let start = bytes.len();
    write(bytes);
    let length = (bytes.len() - start) as u32;
    bytes[start - 4..start].copy_from_slice(&length.to_le_bytes());
}

/// Returns the length of the header that begins with `front`, as far as these bytes determine it.
fn header_length(front: &[u8]) -> Result<usize, Malformed> {
    let length =
        front.get(HEAD..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_le_bytes(*bytes));
    match front.first() {
        None | Some(&VERSION) => Ok(HEAD),
        Some(&(WITH_MEMBERS | WITH_SETTINGS | WITH_PREFIX))
            if length as usize <= 8 + MAX_TERMS_LEN + 4 + LONGEST_SETTINGS + MAX_MEMBERS_LEN =>
        {
            Ok(HEAD + 4 + length as usize)
        }
        Some(_) => Err(Malformed),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotSection {
    Sessions,
    Machine,
    Done,
}

/// A snapshot that is being written while commands are executed.
pub(crate) struct SnapshotWriter {
    pub(crate) head: SnapshotHeader,
    part: SnapshotSection,
    /// The length of the machine's part so far.
    pub(crate) machine_len: u64,
    bytes: u64,
    /// It is boxed, because its state is large and the snapshot task is moved in each step.
    hash: XxHash3_64,
}

impl SnapshotWriter {
    /// Freezes machine and sessions, so that their current state is written, and puts the header into `piece`.
    pub(crate) fn begin<M: ChunkedMachine>(
        head: SnapshotHeader,
        machine: &mut M,
        sessions: &mut Sessions,
        piece: &mut Vec<u8>,
    ) -> Self {
        // Both are frozen in the same turn, so that they belong to the same slot. With a table of an earlier slot, a
        // restored replica would execute commands twice (I13).
        machine.freeze();
        sessions.freeze();
        piece.clear();
        let settings = head.settings.as_ref().or(head.inherited.as_ref());
        let encoding = match head {
            _ if head.prefix != 0 || !head.terms.is_empty() => WITH_PREFIX,
            _ if settings.is_some() => WITH_SETTINGS,
            SnapshotHeader { members: Some(_), .. } => WITH_MEMBERS,
            // A cluster that was restored from a migrated one has no settings of its own at first.
            _ if sessions.is_migrated() => WITH_MEMBERS,
            _ => VERSION,
        };
        piece.u8(encoding);
        piece.u64(head.slot.0);
        piece.u64(head.time.0 as u64);
        piece.u64(head.digest);
        if encoding != VERSION {
            block_of(piece, |piece| {
                if encoding == WITH_PREFIX {
                    piece.u64(head.prefix);
                    head.terms.append_to(piece);
                }
                if let Some(settings) = settings {
                    block_of(piece, |piece| settings.append_to(piece));
                }
                piece.extend(head.members.iter().flat_map(Members::encode));
            });
        }
        SnapshotWriter {
            head,
            part: SnapshotSection::Sessions,
            machine_len: 0,
            bytes: 0,
            hash: XxHash3_64::new(),
        }
    }

    /// Appends to `piece` until it holds about `most` bytes. The amount of work is bounded, so the piece may be
    /// shorter; a session with large replies may make it longer.
    pub(crate) fn fill<M: ChunkedMachine>(
        &mut self,
        machine: &mut M,
        sessions: &mut Sessions,
        most: usize,
        piece: &mut Vec<u8>,
    ) {
        // `ChunkedMachine::chunk` requires room for at least one byte.
        if self.part == SnapshotSection::Sessions
            && let Some(room) = most.checked_sub(piece.len()).filter(|room| *room > 0)
            && sessions.chunk(room, piece) == Chunk::Last
        {
            self.part = SnapshotSection::Machine;
        }
        let start = piece.len();
        if self.part == SnapshotSection::Machine
            && let Some(room) = most.checked_sub(piece.len()).filter(|room| *room > 0)
            && machine.chunk(room, piece) == Chunk::Last
        {
            self.part = SnapshotSection::Done;
        }
        self.machine_len += (piece.len() - start) as u64;
    }

    /// Whether [`fill`](Self::fill) has appended everything.
    pub(crate) fn is_done(&self) -> bool {
        self.part == SnapshotSection::Done
    }

    /// Adds bytes to the snapshot's length and checksum. They must be passed in the order in which they are written.
    pub(crate) fn leave(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.hash.write(bytes);
    }

    /// Returns the snapshot's name, once all bytes were passed to [`leave`](Self::leave).
    pub(crate) fn name(&self) -> SnapshotName {
        SnapshotName { slot: self.head.slot, bytes: self.bytes, checksum: self.hash.finish() }
    }

    /// Cancels the snapshot, so that machine and sessions no longer keep old versions of what changes.
    pub(crate) fn abandon<M: ChunkedMachine>(self, machine: &mut M, sessions: &mut Sessions) {
        machine.thaw();
        sessions.thaw();
    }
}

/// A snapshot that is being read. Until [`end`](Self::end), the machine keeps its own state.
pub(crate) struct SnapshotReader {
    cluster: ClusterId,
    front: Vec<u8>,
    head: Option<SnapshotHeader>,
    decoder: Option<SessionsDecoder>,
    sessions: Option<Sessions>,
    /// The length of the machine's part so far.
    pub(crate) machine_len: u64,
    bytes: u64,
    /// It is boxed, because its state is large and the snapshot task is moved in each step.
    hash: XxHash3_64,
}

impl SnapshotReader {
    /// Starts to read a snapshot. Unless it has settings of `cluster`, the limits of `sessions` apply.
    pub(crate) fn begin<M: ChunkedMachine>(cluster: ClusterId, machine: &mut M, sessions: &Sessions) -> Self {
        machine.restore_begin();
        SnapshotReader {
            cluster,
            front: Vec::new(),
            head: None,
            decoder: Some(sessions.decoder()),
            sessions: None,
            machine_len: 0,
            bytes: 0,
            hash: XxHash3_64::new(),
        }
    }

    /// Reads the next bytes.
    ///
    /// # Errors
    /// [`Malformed`] if they cannot belong to a snapshot; the machine's own state is unchanged.
    pub(crate) fn take<M: ChunkedMachine>(&mut self, machine: &mut M, bytes: &[u8]) -> Result<(), Malformed> {
        self.bytes += bytes.len() as u64;
        self.hash.write(bytes);
        let mut rest = bytes;
        if self.head.is_none() {
            // A piece may end anywhere, so the header may arrive in parts.
            while let missing @ 1.. = header_length(&self.front)? - self.front.len() {
                if rest.is_empty() {
                    return Ok(());
                }
                let (front, behind) = rest.split_at(rest.len().min(missing));
                self.front.extend_from_slice(front);
                rest = behind;
            }
            let head = self.head.insert(SnapshotHeader::decode(&self.front, self.cluster)?);
            // The state is checked against the limits while it is read.
            if let Some(decoder) = &mut self.decoder {
                let limits = head.settings.as_ref().map(|settings| settings.sessions);
                decoder.configure(self.front[0] == VERSION, limits);
            }
            if let Some(settings) = &head.settings {
                machine.configure(&settings.machine);
            }
        }
        if let Some(decoder) = &mut self.decoder {
            // Only the encoding of the session table shows where it ends. The remaining bytes are those of the state
            // machine.
            let Some(behind) = decoder.take(rest)? else { return Ok(()) };
            rest = &rest[rest.len() - behind..];
            self.sessions = self.decoder.take().map(SessionsDecoder::end).transpose()?;
        }
        self.machine_len += rest.len() as u64;
        if rest.is_empty() { Ok(()) } else { machine.restore_chunk(rest) }
    }

    /// The version of the group, if the header was read and states one.
    pub(crate) fn version(&self) -> Option<u8> {
        Some(self.head.as_ref()?.settings.as_ref()?.version)
    }

    /// Returns the name of what was read so far, if that includes the header.
    pub(crate) fn name(&self) -> Option<SnapshotName> {
        let (bytes, checksum) = (self.bytes, self.hash.finish());
        self.head.as_ref().map(|head| SnapshotName { slot: head.slot, bytes, checksum })
    }

    /// Returns the snapshot's header if the whole snapshot was read.
    ///
    /// # Errors
    /// [`Malformed`] if the snapshot is incomplete.
    pub(crate) fn check<M: ChunkedMachine>(&self, machine: &M) -> Result<SnapshotHeader, Malformed> {
        machine.restore_check()?;
        self.head.clone().filter(|_| self.sessions.is_some()).ok_or(Malformed)
    }

    /// Replaces the state of machine and sessions with that of the snapshot. Both are replaced together: with the old
    /// session table, commands that the snapshot contains could take effect again (I13).
    ///
    /// # Errors
    /// [`Malformed`] if the snapshot is incomplete; nothing has changed then.
    pub(crate) fn end<M: ChunkedMachine>(
        self,
        machine: &mut M,
        sessions: &mut Sessions,
    ) -> Result<SnapshotHeader, Malformed> {
        let head = self.check(machine)?;
        let table = self.sessions.ok_or(Malformed)?;
        machine.restore_end()?;
        *sessions = table;
        Ok(head)
    }
}

#[cfg(test)]
mod tests {
    use super::super::batch::BatchCommand;
    use super::super::service::Service;
    use super::*;
    use crate::client::Verb;
    use crate::machine::{Buffered, StateMachine};
    use proptest::prelude::*;

    /// A minimal state machine: the list of its commands.
    #[derive(Clone, Default)]
    struct Tape(Vec<u8>);

    impl StateMachine for Tape {
        fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
            self.0.extend_from_slice(command);
            reply.extend_from_slice(command);
        }
        fn query(&self, _: &[u8], _: &mut Vec<u8>) {}
        fn snapshot(&self, bytes: &mut Vec<u8>) {
            bytes.block(&self.0);
        }
        fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
            let mut fields = Reader::new(bytes);
            let commands = fields.block()?.to_vec();
            fields.end().map(|()| Tape(commands))
        }
        fn digest(&self) -> u64 {
            crate::checksum::xxh3_64(&self.0)
        }
    }

    fn apply(machine: &mut Buffered<Tape>, sessions: &mut Sessions, slot: u64, command: u8) {
        if command.is_multiple_of(5) {
            sessions.open(Slot(slot));
            return;
        }
        let session = crate::id::SessionId(1 << 32 | u64::from(command % 3));
        let payload = &[command; 9][..usize::from(command % 10)];
        let command =
            BatchCommand { session, sequence: slot, acknowledged_below: slot, verb: Verb::Command, payload };
        let _ =
            sessions.execute_once(&command, Slot(slot), |reply| machine.apply(WallTime(0), payload, reply));
    }

    fn written(
        machine: &mut Buffered<Tape>,
        sessions: &mut Sessions,
        head: SnapshotHeader,
        most: usize,
    ) -> (Vec<u8>, SnapshotName) {
        let (mut piece, mut whole) = (Vec::new(), Vec::new());
        let mut writing = SnapshotWriter::begin(head, machine, sessions, &mut piece);
        loop {
            writing.fill(machine, sessions, most, &mut piece);
            writing.leave(&piece);
            whole.append(&mut piece);
            if writing.is_done() {
                return (whole, writing.name());
            }
        }
    }

    /// Releases 0.1.1 and 0.1.2 read these bytes too.
    #[test]
    fn settings_keep_their_bytes_in_the_log_and_in_the_snapshot_of_a_restored_cluster() {
        let fields = [3, 8, 0, 0, 0, 4, 0, 0, 0, 0, 4, 0, 0, 1, 0, 0, 0, 9];
        let released = [&7_u128.to_le_bytes()[..], &fields].concat();
        let logged = [&released[..], &[1]].concat();
        let strict = GroupSettings {
            cluster: ClusterId(7),
            version: 3,
            sessions: [8, 4, 1 << 10],
            machine: alloc::vec![9].into(),
            is_strict: true,
        };
        assert_eq!(strict.encode(), logged);
        assert_eq!(GroupSettings::decode(&logged), Ok(strict.clone()));
        assert_eq!(
            GroupSettings::decode(&released),
            Ok(GroupSettings { is_strict: false, ..strict.clone() })
        );

        let mut service = Service::new(Buffered::new(Tape::default()), Sessions::new(8, 4, 1 << 10));
        service.adopt(strict, ClusterId(8));
        let head = SnapshotHeader { digest: 0, ..service.head() };
        let (bytes, _) = written(&mut service.machine, &mut service.sessions, head.clone(), 200);
        let header = [&[3][..], &[0; 24], &[38, 0, 0, 0, 34, 0, 0, 0], &released].concat();
        assert_eq!(bytes[..header.len()], header);
        assert_eq!(SnapshotHeader::decode(&header, ClusterId(8)), Ok(head));
    }

    proptest! {
        #[test]
        fn a_snapshot_in_any_pieces_is_restored_and_a_damaged_one_changes_nothing(
            before in proptest::collection::vec(any::<u8>(), 0..40),
            during in proptest::collection::vec(any::<u8>(), 0..20),
            (most, size) in (1usize..200, 1usize..200),
            (at, cut) in (any::<prop::sample::Index>(), any::<bool>()),
        ) {
            let (mut machine, mut sessions) = (Buffered::new(Tape::default()), Sessions::new(8, 4, 1 << 10));
            for (slot, command) in before.iter().enumerate() {
                apply(&mut machine, &mut sessions, slot as u64 + 1, *command);
            }
            let digest = machine.digest() ^ sessions.digest();
            let initial = Members::initial(crate::ClusterId(1), crate::PeerSet::first(3));
            let members = (before.len() % 2 == 1).then(|| initial.promoted(crate::NodeId(3)));
            let settings =
                GroupSettings { cluster: ClusterId(0), version: 2, sessions: [8, 4, 1 << 10], machine: during.clone().into(), is_strict: false };
            let (slot, settings) = (Slot(before.len() as u64), (during.len() % 2 == 1).then_some(settings));
            let head = SnapshotHeader { slot, time: WallTime(-7), digest, members, settings, ..SnapshotHeader::default() };
            let (bytes, name) = written(&mut Buffered::new(machine.get().clone()), &mut sessions, head.clone(), most);
            prop_assert_eq!(name.checksum, crate::checksum::xxh3_64(&bytes));
            prop_assert_eq!((name.slot, name.bytes), (head.slot, bytes.len() as u64));

            // The same snapshot is written while commands are executed, in pieces of another size.
            let mut piece = Vec::new();
            let mut again = Vec::new();
            let mut writing = SnapshotWriter::begin(head.clone(), &mut machine, &mut sessions, &mut piece);
            let mut more = during.iter();
            while !writing.is_done() {
                if let Some(command) = more.next() {
                    apply(&mut machine, &mut sessions, before.len() as u64 + 1, *command);
                }
                writing.fill(&mut machine, &mut sessions, size, &mut piece);
                writing.leave(&piece);
                again.append(&mut piece);
            }
            prop_assert_eq!(&again, &bytes);

            let (mut copy, mut table) = (Buffered::new(Tape::default()), Sessions::new(8, 4, 1 << 10));
            let mut reading = SnapshotReader::begin(ClusterId(0), &mut copy, &table);
            for chunk in bytes.chunks(size) {
                prop_assert_eq!(reading.check(&copy), Err(Malformed));
                prop_assert_eq!(reading.take(&mut copy, chunk), Ok(()));
            }
            prop_assert_eq!(reading.name(), Some(name));
            prop_assert_eq!(reading.check(&copy), Ok(head.clone()));
            prop_assert_eq!(reading.end(&mut copy, &mut table), Ok(head));
            prop_assert_eq!(copy.digest() ^ table.digest(), digest);

            // A truncated snapshot is rejected, and the previous state is kept.
            if cut && !bytes.is_empty() {
                let short = &bytes[..at.index(bytes.len())];
                let mut reading = SnapshotReader::begin(ClusterId(0), &mut copy, &table);
                let taken = short.chunks(size).try_for_each(|chunk| reading.take(&mut copy, chunk));
                prop_assert_eq!(taken.and_then(|()| reading.end(&mut copy, &mut table)), Err(Malformed));
                prop_assert_eq!(copy.digest() ^ table.digest(), digest);
            }
        }
    }
}
