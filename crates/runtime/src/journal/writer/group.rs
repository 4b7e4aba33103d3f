//! Records are collected in a group, which is one write and one sync.

use super::{Full, InFlight, Journal, note_segment};
use crate::buffer::Buffer;
use crate::journal::frame::{self, HEADER, Header, LAST, RecordKind, VERSION};
use crate::journal::layout::GRAIN;
use crate::journal::write_buffer::WriteBuffer;
use crate::outbox::Outbox;
use crate::storage::Durability;
use crate::{ensures, requires};

pub(super) struct Group {
    pub(super) write: InFlight,
    pub(super) last: u64,
    pub(super) decided: u64,
    /// The checksum of its last record.
    pub(super) checksum: u64,
    /// The mark that its records carry.
    pub(super) mark: u64,
}

impl Journal {
    /// Appends a record to the open group and returns its number; nothing is written before [`commit`](Self::commit).
    /// The payload is the concatenation of `parts`, at most [`largest`](Self::largest) bytes.
    pub fn append(
        &mut self,
        kind: RecordKind,
        slot: u64,
        ballot: u64,
        epoch: u32,
        parts: &[&[u8]],
        out: &mut Outbox,
    ) -> u64 {
        self.appended += 1;
        let length = HEADER + parts.iter().map(|part| part.len()).sum::<usize>();
        requires!("I18", length as u64 <= self.layout.segment, "a record of {length} bytes fits no segment");
        requires!(
            "I18",
            !matches!(kind, RecordKind::Vote | RecordKind::Learned) || self.fits(length as u64),
            "a value of {length} bytes was appended to a log without room for it"
        );
        let header = Header {
            version: VERSION,
            kind: kind as u8,
            flags: 0,
            length: length as u32,
            group: self.identity.group,
            cluster: self.identity.cluster,
            slot,
            ballot,
            epoch,
            incarnation: self.writer,
            number: self.appended,
            decided: self.appended_decided,
            // These fields are set when the group is submitted.
            position: 0,
            previous: 0,
            mark: 0,
        };
        let group = self.open.get_or_insert_with(|| WriteBuffer::new(out.buffer()));
        let mut fixed = [0; HEADER];
        header.put(&mut fixed);
        group.extend_from_slice(&fixed);
        for part in parts {
            group.extend_from_slice(part);
        }
        let padded = group.len().next_multiple_of(GRAIN as usize);
        group.resize(padded);
        self.latest_end = self.end_after(0);
        self.appended
    }

    /// Submits the appended records as one group, one write and one sync, unless a group is already in flight. If the
    /// records do not fit into one segment, only a part of them is submitted; the rest follows when this is called
    /// after the completion of that part. The last record of the last group carries `decided`: every slot below it must
    /// be decided, with its value in the records appended so far. If nothing was appended, `even_empty` is set and
    /// there is room, a note with `decided` is written.
    ///
    /// # Errors
    /// [`Full`] if the group does not fit into the ring; nothing is submitted then.
    #[inline]
    pub fn commit(&mut self, decided: u64, even_empty: bool, out: &mut Outbox) -> Result<(), Full> {
        if self.group.is_some()
            || (self.open.is_none() && !even_empty)
            || self.is_rewriting()
            || !self.may_submit(0)
        {
            return Ok(());
        }
        self.submit_group(decided, out)
    }

    /// Submits the open group, or a note if there is none. Most bursts do not get here.
    #[inline(never)]
    fn submit_group(&mut self, decided: u64, out: &mut Outbox) -> Result<(), Full> {
        if self.open.is_none() {
            if !self.has_room(0) {
                return Ok(());
            }
            let epoch = self.metadata.epoch;
            self.append(RecordKind::Note, 0, 0, epoch, &[], out);
        }
        let (at, buffer) = self.close_group(decided, out)?;
        let op = self.write(at, &buffer, Durability::Durable, out);
        let write = InFlight { op, at, buffer, waiting: false };
        let (last, decided) = (self.submitted, self.submitted_decided);
        self.group = Some(Group { write, last, decided, checksum: self.previous, mark: self.durable });
        Ok(())
    }

    /// Takes as much of the open group as one write holds, and returns its offset on the device and its bytes.
    #[inline(always)]
    pub(super) fn close_group(&mut self, decided: u64, out: &mut Outbox) -> Result<(u64, Buffer), Full> {
        let mut bytes = self.open.take().expect("the callers have appended a record");
        let (at, length) = self.place(&bytes);
        if at + self.layout.padded(length as u64) > self.limit {
            self.open = Some(bytes);
            ensures!("I18", !self.fits(0), "records that had room found the log full");
            return Err(Full);
        }
        let decided = if length < bytes.len() {
            let mut rest = WriteBuffer::new(out.buffer());
            rest.extend_from_slice(&bytes[length..]);
            bytes.resize(length);
            self.open = Some(rest);
            self.submitted_decided
        } else {
            decided
        };
        self.seal(at, &mut bytes, decided);
        let padded = self.layout.padded(length as u64);
        bytes.resize(padded as usize);
        self.tail = at + padded;
        self.left = self.layout.left(self.tail);
        ensures!(
            "I18",
            self.tail <= self.latest_end,
            "the log ends at {}, and its records were appended because it would end at {} at most",
            self.tail,
            self.latest_end
        );
        Ok((self.layout.offset(at), bytes.freeze()))
    }

    /// Returns the position of the next group, and how many bytes of `records` it takes: as many as fit into its
    /// segment.
    pub(super) fn place(&self, records: &[u8]) -> (u64, usize) {
        let (segment, left) = (self.layout.segment, self.left);
        if self.layout.padded(records.len() as u64) <= left {
            return (self.tail, records.len());
        }
        if records.len() as u64 <= segment {
            return (self.tail + left, records.len());
        }
        let prefix = |room: u64| {
            let mut length = 0;
            while let Some(Ok(header)) =
                records.get(length..).filter(|rest| !rest.is_empty()).map(Header::peek)
            {
                if (length as u64) + header.padded() > room {
                    break;
                }
                length += header.padded() as usize;
            }
            length
        };
        match prefix(left) {
            0 => (self.tail + left, prefix(segment)),
            length => (self.tail, length),
        }
    }

    /// Sets the checksums and the other fields that were not known when the records were appended.
    fn seal(&mut self, position: u64, records: &mut [u8], decided: u64) {
        let mut at = 0;
        while at < records.len() {
            let Ok(mut header) = Header::peek(&records[at..]) else {
                panic!("a record of the open group lost its header");
            };
            let last = at + header.padded() as usize == records.len();
            header.flags = if last { LAST } else { 0 };
            header.position = position + at as u64;
            header.previous = self.previous;
            header.mark = self.durable;
            // A crash may leave only a prefix of the group, so only the last record may refer to values in the whole
            // group.
            header.decided = header.decided.max(self.submitted_decided).max(if last { decided } else { 0 });
            self.submitted_decided = header.decided;
            header.put(&mut records[at..]);
            note_segment(&mut self.segments, &self.layout, &header);
            self.previous = frame::seal(self.identity.serial, &mut records[at..], header.length);
            self.submitted = header.number;
            at += header.padded() as usize;
        }
    }
}
