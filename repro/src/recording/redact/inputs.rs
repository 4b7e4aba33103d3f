//! Redacts what a replica receives: requests of clients, messages of peers, and the values and snapshots in them.

use super::Learned;
use super::secret::BLANK;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::Request;
use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::paxos::__private::is_repair_command;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::{
    Accept, Address, ClockFrame, DigestFrame, Entry, Fetch, HEADER, Learn, Message, Promise, SnapshotName,
    SnapshotOffer, SnapshotPiece, newest_of,
};
use seedfast_core::paxos::{MemberChange, Members, Slot, ValueId};
use seedfast_core::{Buffer, ClusterId, Completion, GroupId, Input, Kind, NodeId, Range};

/// Decodes a frame's message with the address that the frame itself names, whatever replica received it; `None` if it
/// is damaged.
pub(super) fn message(frame: &Buffer) -> Option<(Address, NodeId, Message)> {
    let header = frame.get(..HEADER)?;
    let word = |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("four bytes"));
    let cluster = ClusterId(u128::from_le_bytes(header[16..32].try_into().expect("sixteen bytes")));
    let address = Address { cluster, group: GroupId(word(12)), epoch: word(32) };
    let (kind, sender) = (Kind(header[9]), NodeId(header[10]));
    Message::decode(&address, sender, kind, frame).ok().map(|message| (address, sender, message))
}

fn blank(bytes: &[u8]) -> Buffer {
    Buffer::from(vec![BLANK; bytes.len()])
}

impl Learned<'_> {
    /// Records the snapshot bytes in an input.
    pub(super) fn note_input(&mut self, input: &Input) {
        let Input::Receive { frame, .. } = input else { return };
        if let Some((_, _, Message::Piece(SnapshotPiece { name, offset, bytes }))) = message(frame) {
            self.feed(name.slot.0, offset, &bytes);
        }
    }

    /// Records bytes of a snapshot.
    pub(super) fn feed(&mut self, slot: u64, offset: u64, bytes: &[u8]) {
        let mask = self.secret.mask();
        self.streams.entry(slot).or_default().feed(offset, bytes, mask);
    }

    /// Returns the redacted input. `read` is the range whose bytes a completion returns, if it returns any, and whether
    /// nothing had been written before.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) fn redact(&mut self, input: &Input, read: Option<(Range, bool)>) -> Input {
        match input {
            Input::Receive { from, kind, group, frame } => {
                Input::Receive { from: *from, kind: *kind, group: *group, frame: self.frame(frame) }
            }
            Input::Completed { op, result: Completion::Data(bytes) } => {
                let redacted = match read {
                    Some((range, true)) => self.image.at(range.at, bytes),
                    Some((range, false)) => self.region(range.at, bytes),
                    None => vec![BLANK; bytes.len()],
                };
                Input::Completed { op: *op, result: Completion::Data(Buffer::from(redacted)) }
            }
            Input::Request { group, connection, session, sequence, bytes } => {
                let redacted = self.request(bytes);
                let (group, connection, session, sequence) = (*group, *connection, *session, *sequence);
                Input::Request { group, connection, session, sequence, bytes: redacted }
            }
            Input::Control(command)
                if Control::parse(&command.bytes).is_none()
                    && !is_repair_command(&command.bytes)
                    && MemberChange::parse(&command.bytes).is_none() =>
            {
                let mut redacted = command.clone();
                redacted.bytes = blank(&command.bytes);
                Input::Control(redacted)
            }
            // Every variant is named, so that a new one is never copied until its redaction is defined here.
            Input::Start(_)
            | Input::Timer { .. }
            | Input::EndOfBurst
            | Input::Completed { .. }
            | Input::Closed { .. }
            | Input::Control(_)
            | Input::Writable { .. }
            | Input::Landed { .. }
            | Input::QueueRelease(_) => input.clone(),
            _ => unreachable!("the input `{}` has no redaction", input.name()),
        }
    }

    fn request(&self, bytes: &Buffer) -> Buffer {
        let Ok(request) = Request::decode(bytes) else { return blank(bytes) };
        let payload = self.secret.payload(request.payload);
        let mut redacted = Vec::with_capacity(bytes.len());
        Request { payload: &payload, ..request }.encode(&mut redacted);
        Buffer::from(redacted)
    }

    fn frame(&mut self, frame: &Buffer) -> Buffer {
        if let Ok(mut compared) = DigestFrame::decode(frame) {
            compared.digest ^= self.secret.mask();
            return compared.encode(&mut self.out);
        }
        if ClockFrame::decode(frame).is_ok() {
            return frame.clone();
        }
        let Some((address, sender, mut message)) = message(frame) else { return blank(frame) };
        match &mut message {
            Message::Promise(Promise { votes: entries, .. })
            | Message::Accept(Accept { entries, .. })
            | Message::Learn(Learn { entries, .. }) => entries.iter_mut().for_each(|entry| self.entry(entry)),
            Message::Snapshot(SnapshotOffer { name, digest, .. }) => {
                self.name(name);
                *digest ^= self.secret.mask();
            }
            Message::Fetch(Fetch { name, .. }) => self.name(name),
            Message::Piece(SnapshotPiece { name, offset, bytes }) => {
                *bytes = Buffer::from(self.piece(Some((name.slot.0, *offset)), bytes));
                self.name(name);
            }
            Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::Prepare(_)
            | Message::Nominate(_)
            | Message::Volunteer(_)
            | Message::TakeOver(_)
            | Message::LeaseGrant(_)
            | Message::LeaseRelease(_)
            | Message::ReadIndex(_)
            | Message::RegionOffer(_)
            | Message::RegionBroken(_)
            | Message::SlowSnapshot(_)
            | Message::Reject(_)
            | Message::Accepted(_)
            | Message::Heartbeat(_)
            | Message::HeartbeatReply(_)
            | Message::CatchUp(_) => {}
        }
        message.encode_as(&address, sender, newest_of(frame), &mut self.out)
    }

    fn entry(&self, entry: &mut Entry) {
        let (id, value) = self.value(entry.id.0, &entry.value);
        (entry.id, entry.value) = (ValueId(id), Buffer::from(value));
    }

    /// Returns redacted bytes of a snapshot. `place` is the snapshot's slot and the offset in it, if they are known.
    pub(super) fn piece(&self, place: Option<(u64, u64)>, bytes: &[u8]) -> Vec<u8> {
        let found = place.and_then(|(slot, offset)| Some((self.streams.get(&slot)?, offset)));
        found.map_or_else(|| vec![BLANK; bytes.len()], |(stream, offset)| stream.redacted(offset, bytes))
    }

    fn name(&self, name: &mut SnapshotName) {
        let SnapshotName { slot: Slot(slot), bytes, checksum } = *name;
        let found = self.streams.get(&slot).and_then(|stream| stream.checksum(bytes, checksum));
        name.checksum = found.unwrap_or_else(|| self.secret.checksum(checksum));
    }

    /// Returns a redacted value and its id, which is the checksum of the batch.
    pub(super) fn value(&self, id: u64, value: &[u8]) -> (u64, Vec<u8>) {
        let redacted = self.batch(value).unwrap_or_else(|Malformed| vec![BLANK; value.len()]);
        let id = if xxh3_64(value) == id { xxh3_64(&redacted) } else { self.secret.checksum(id) };
        (id, redacted)
    }

    /// ```text
    /// batch:   time i64 | count u32 | command ...
    /// command: session u64 | sequence u64 | acknowledged_below u64 | verb u8 | length u32 | payload
    /// ```
    fn batch(&self, value: &[u8]) -> Result<Vec<u8>, Malformed> {
        // A stop-sign contains no data of clients.
        if Members::of_value(value).is_some() {
            return Ok(value.to_vec());
        }
        let mut fields = Reader::new(value);
        let mut redacted = fields.bytes(8)?.to_vec();
        let count = fields.u32()?;
        redacted.extend_from_slice(&count.to_le_bytes());
        // Bit 30 announces a stamp.
        for _ in 0..count & !(1 << 30) {
            redacted.extend_from_slice(fields.bytes(25)?);
            let payload = fields.block()?;
            redacted.extend_from_slice(&(payload.len() as u32).to_le_bytes());
            redacted.extend(self.secret.payload(payload));
        }
        // The settings of the group or a stamp may follow, which are no data of clients either.
        redacted.extend_from_slice(&value[fields.position()..]);
        Ok(redacted)
    }
}
