//! The encoding of what a turn produces: a tag (1), and then the fields in the order in which they are written here.
//!
//! The tags of outputs are those of a recording, which only hashes them.

use super::take_text;
use seedfast_boundary::codec::{Malformed, Reader, Write};
use seedfast_boundary::{
    Buffer, ConnectionId, DeviceId, Durability, GroupId, HostNote, Incarnation, Instant, Kind, NodeId,
    ObservationKind, OperationId, Output, PeerSet, Range, Step, TimerId,
};

const SEND: u8 = 0x20;
const TIMER: u8 = 0x21;
const SUBMIT: u8 = 0x22;
const READ: u8 = 0x23;
const RESPOND: u8 = 0x24;
const OBSERVE: u8 = 0x25;
const PEER: u8 = 0x27;
const HALT: u8 = 0x28;
const REMOTE_WRITE: u8 = 0x29;
const GRANT: u8 = 0x2a;
const REVOKE: u8 = 0x2b;

const UNDECODABLE: u8 = 1;
const MEMBERS: u8 = 2;
const RECORD: u8 = 3;
const CHECKPOINT: u8 = 4;
const EVENT: u8 = 5;

pub(crate) fn put_op(bytes: &mut Vec<u8>, op: OperationId) {
    bytes.u32(op.incarnation.0);
    bytes.u32(op.number);
}

pub(crate) fn take_op(reader: &mut Reader<'_>) -> Result<OperationId, Malformed> {
    Ok(OperationId { incarnation: Incarnation(reader.u32()?), number: reader.u32()? })
}

fn put_range(bytes: &mut Vec<u8>, range: &Range) {
    bytes.u64(range.at);
    bytes.u64(range.length);
}

fn take_range(reader: &mut Reader<'_>) -> Result<Range, Malformed> {
    Ok(Range { at: reader.u64()?, length: reader.u64()? })
}

fn take_durability(reader: &mut Reader<'_>) -> Result<Durability, Malformed> {
    Ok(if reader.u8()? == 0 { Durability::Visible } else { Durability::Durable })
}

fn put_step(bytes: &mut Vec<u8>, step: &Step) {
    match step {
        Step::Write { at, buffer } => {
            bytes.u8(0);
            bytes.u64(*at);
            bytes.block(buffer);
        }
        Step::Barrier => bytes.u8(1),
        Step::Drain => bytes.u8(2),
        Step::Persist(range) => {
            bytes.u8(3);
            put_range(bytes, range);
        }
    }
}

fn take_step(reader: &mut Reader<'_>, fact: &Buffer) -> Result<Step, Malformed> {
    Ok(match reader.u8()? {
        0 => Step::Write { at: reader.u64()?, buffer: reader.block_of(fact)? },
        1 => Step::Barrier,
        2 => Step::Drain,
        3 => Step::Persist(take_range(reader)?),
        _ => return Err(Malformed),
    })
}

pub(crate) fn put_output(bytes: &mut Vec<u8>, output: &Output) {
    match output {
        Output::Send { to, kind, group, frame } => {
            bytes.bytes(&[SEND, kind.0]);
            bytes.u32(group.0);
            bytes.u64(to.0);
            bytes.block(frame);
        }
        Output::Timer { id, at } => {
            bytes.bytes(&[TIMER, at.is_some().into()]);
            bytes.u64(at.map_or(0, Instant::as_nanos));
            bytes.u16(id.0);
        }
        Output::Submit { op, device, chain, durability } => {
            bytes.bytes(&[SUBMIT, device.0, (*durability == Durability::Durable).into()]);
            put_op(bytes, *op);
            bytes.u32(chain.len() as u32);
            chain.iter().for_each(|step| put_step(bytes, step));
        }
        Output::Read { op, device, range } => {
            bytes.bytes(&[READ, device.0]);
            put_op(bytes, *op);
            put_range(bytes, range);
        }
        Output::Respond { connection, bytes: response } => {
            bytes.u8(RESPOND);
            bytes.u64(connection.0);
            bytes.block(response);
        }
        Output::Observe { kind, bytes: observation } => {
            bytes.bytes(&[OBSERVE, kind.0]);
            bytes.block(observation);
        }
        Output::Peer { node, address } => {
            bytes.bytes(&[PEER, node.0, address.is_some().into()]);
            bytes.block(address.as_deref().unwrap_or_default());
        }
        Output::Halt { why } => {
            bytes.u8(HALT);
            bytes.block(why);
        }
        Output::RemoteWrite { op, to, region, at, buffer, durability } => {
            bytes.bytes(&[REMOTE_WRITE, to.0, (*durability == Durability::Durable).into()]);
            put_op(bytes, *op);
            bytes.u32(*region);
            bytes.u64(*at);
            bytes.block(buffer);
        }
        Output::Grant { op, to, region, device, range } => {
            bytes.bytes(&[GRANT, to.0, device.0]);
            put_op(bytes, *op);
            bytes.u32(*region);
            put_range(bytes, range);
        }
        Output::Revoke { op, region } => {
            bytes.u8(REVOKE);
            put_op(bytes, *op);
            bytes.u32(*region);
        }
    }
}

// The fields of a literal are evaluated in the order in which they are written.
pub(crate) fn take_output(fact: &Buffer) -> Result<Output, Malformed> {
    let reader = &mut Reader::new(fact);
    Ok(match reader.u8()? {
        SEND => Output::Send {
            kind: Kind(reader.u8()?),
            group: GroupId(reader.u32()?),
            to: PeerSet(reader.u64()?),
            frame: reader.block_of(fact)?,
        },
        TIMER => Output::Timer {
            at: (reader.u8()? != 0).then_some(Instant::from_nanos(reader.u64()?)),
            id: TimerId(reader.u16()?),
        },
        SUBMIT => Output::Submit {
            device: DeviceId(reader.u8()?),
            durability: take_durability(reader)?,
            op: take_op(reader)?,
            chain: (0..reader.u32()?).map(|_| take_step(reader, fact)).collect::<Result<_, _>>()?,
        },
        READ => {
            Output::Read { device: DeviceId(reader.u8()?), op: take_op(reader)?, range: take_range(reader)? }
        }
        RESPOND => Output::Respond { connection: ConnectionId(reader.u64()?), bytes: reader.block_of(fact)? },
        OBSERVE => Output::Observe { kind: ObservationKind(reader.u8()?), bytes: reader.block_of(fact)? },
        PEER => Output::Peer {
            node: NodeId(reader.u8()?),
            address: (reader.u8()? != 0).then_some(reader.block_of(fact)?),
        },
        HALT => Output::Halt { why: reader.block_of(fact)? },
        REMOTE_WRITE => Output::RemoteWrite {
            to: NodeId(reader.u8()?),
            durability: take_durability(reader)?,
            op: take_op(reader)?,
            region: reader.u32()?,
            at: reader.u64()?,
            buffer: reader.block_of(fact)?,
        },
        GRANT => Output::Grant {
            to: NodeId(reader.u8()?),
            device: DeviceId(reader.u8()?),
            op: take_op(reader)?,
            region: reader.u32()?,
            range: take_range(reader)?,
        },
        REVOKE => Output::Revoke { op: take_op(reader)?, region: reader.u32()? },
        _ => return Err(Malformed),
    })
}

/// Appends a note, or only the tag 0 if no simulation reads it.
pub(crate) fn put_note(bytes: &mut Vec<u8>, note: &HostNote) {
    let mut put_numbers = |tag, first, second| {
        bytes.u8(tag);
        bytes.u64(first);
        bytes.u64(second);
    };
    match note {
        HostNote::Members { version, members } => put_numbers(MEMBERS, *version, members.0),
        HostNote::Record { bytes: size, limit } => put_numbers(RECORD, *size, *limit),
        HostNote::Checkpoint { bytes: size, limit } => put_numbers(CHECKPOINT, *size, *limit),
        HostNote::Undecodable { from, why } => {
            bytes.bytes(&[UNDECODABLE, from.0]);
            bytes.block(why.as_bytes());
        }
        HostNote::Event(event, json) => {
            let (Ok(text) | Err(text)) = json;
            bytes.u8(EVENT);
            bytes.block(event);
            bytes.u8(json.is_ok().into());
            bytes.block(text.as_bytes());
        }
        HostNote::LogOpened(_)
        | HostNote::LogRecovered
        | HostNote::WalFlushed
        | HostNote::LogFull(_)
        | HostNote::LogPosition(_) => bytes.u8(0),
    }
}

/// Returns `None` for a tag that this build does not know.
pub(crate) fn take_note(fact: &Buffer) -> Result<Option<HostNote>, Malformed> {
    let reader = &mut Reader::new(fact);
    Ok(Some(match reader.u8()? {
        MEMBERS => HostNote::Members { version: reader.u64()?, members: PeerSet(reader.u64()?) },
        RECORD => HostNote::Record { bytes: reader.u64()?, limit: reader.u64()? },
        CHECKPOINT => HostNote::Checkpoint { bytes: reader.u64()?, limit: reader.u64()? },
        UNDECODABLE => HostNote::Undecodable { from: NodeId(reader.u8()?), why: take_text(reader)? },
        EVENT => {
            let event = reader.block_of(fact)?;
            let json = if reader.u8()? != 0 { Ok(take_text(reader)?) } else { Err(take_text(reader)?) };
            HostNote::Event(event, json)
        }
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::checksum::xxh3_64;

    #[test]
    fn every_output_and_note_is_pinned_and_decodes_despite_further_bytes() {
        let op = OperationId { incarnation: Incarnation(1), number: 2 };
        let range = Range { at: 3, length: 4 };
        let (device, to, durability) = (DeviceId(5), NodeId(6), Durability::Durable);
        let data = || Buffer::copy_from(b"data");
        let chain =
            vec![Step::Write { at: 7, buffer: data() }, Step::Barrier, Step::Drain, Step::Persist(range)];
        let mut all = Vec::new();
        for output in [
            Output::Send { to: PeerSet(8), kind: Kind(9), group: GroupId(10), frame: data() },
            Output::Timer { id: TimerId(11), at: Some(Instant::from_nanos(12)) },
            Output::Timer { id: TimerId(11), at: None },
            Output::Submit { op, device, chain, durability },
            Output::Read { op, device, range },
            Output::Respond { connection: ConnectionId(13), bytes: data() },
            Output::Observe { kind: ObservationKind(14), bytes: data() },
            Output::Peer { node: to, address: Some(data()) },
            Output::Peer { node: to, address: None },
            Output::Halt { why: data() },
            Output::RemoteWrite { op, to, region: 15, at: 16, buffer: data(), durability },
            Output::Grant { op, to, region: 15, device, range },
            Output::Revoke { op, region: 15 },
        ] {
            let start = all.len();
            put_output(&mut all, &output);
            assert_eq!(take_output(&[&all[start..], b"later"].concat().into()), Ok(output));
        }
        for note in [
            HostNote::Members { version: 1, members: PeerSet(2) },
            HostNote::Record { bytes: 3, limit: 4 },
            HostNote::Checkpoint { bytes: 5, limit: 6 },
            HostNote::Undecodable { from: to, why: "why".to_owned() },
            HostNote::Event(data(), Ok("7".to_owned())),
        ] {
            let start = all.len();
            put_note(&mut all, &note);
            let taken = take_note(&[&all[start..], b"later"].concat().into());
            assert_eq!(format!("{taken:?}"), format!("Ok(Some({note:?}))"));
        }
        assert_eq!(xxh3_64(&all), 12694574768829690542, "released programs send the former bytes");
    }
}
