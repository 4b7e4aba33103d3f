//! Messages as text, for traces and logs.

use super::entries::Entry;
use super::fields::BodyReader;
use super::{
    Accept, Accepted, CatchUp, ClockFrame, DigestFrame, DigestPurpose, Fetch, HEADER, Heartbeat,
    HeartbeatReply, Learn, LeaseGrant, LeaseRelease, Message, Nominate, PreVote, PreVoteReply, Prepare,
    Promise, ReadIndex, RegionBroken, RegionOffer, Reject, SlowSnapshot, SnapshotOffer, SnapshotPiece,
    TakeOver, Volunteer,
};
use crate::buffer::Buffer;
use crate::codec::Reader;
use crate::id::Kind;
use crate::paxos::Slot;
use alloc::vec::Vec;
use core::fmt;

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let span = |f: &mut fmt::Formatter<'_>, entries: &[Entry]| match entries {
            [] => f.write_str("none"),
            [only] => write!(f, "{}", only.slot),
            [first, .., last] => write!(f, "{}..={}", first.slot, last.slot),
        };
        match self {
            Message::PreVote(PreVote { ballot, decided }) => {
                write!(f, "pre-vote ballot={ballot} decided={decided}")
            }
            Message::PreVoteReply(PreVoteReply { ballot, granted, promised, decided }) => {
                let answer = if *granted { "yes" } else { "no" };
                write!(f, "pre-vote-reply {answer} ballot={ballot} promised={promised} decided={decided}")
            }
            Message::Prepare(Prepare { ballot, from }) => write!(f, "prepare ballot={ballot} from={from}"),
            Message::Promise(Promise { ballot, from, to, votes }) => {
                write!(f, "promise ballot={ballot} from={from}")?;
                if *to < Slot::END {
                    write!(f, " to={to}")?;
                }
                f.write_str(" votes=")?;
                span(f, votes)
            }
            Message::Reject(Reject { promised }) => write!(f, "reject promised={promised}"),
            Message::Accept(Accept { ballot, commit, entries, .. }) => {
                write!(f, "accept ballot={ballot} commit={commit} slots=")?;
                span(f, entries)
            }
            Message::Accepted(Accepted { ballot, first, count, .. }) => {
                write!(f, "accepted ballot={ballot} slots={first}+{count}")
            }
            Message::Heartbeat(Heartbeat { ballot, round, commit }) => {
                write!(f, "heartbeat ballot={ballot} round={round} commit={commit}")
            }
            Message::HeartbeatReply(HeartbeatReply { ballot, round }) => {
                write!(f, "heartbeat-reply ballot={ballot} round={round}")
            }
            Message::CatchUp(CatchUp { from, stateless: true, .. }) => {
                write!(f, "catch-up from={from} without state")
            }
            Message::CatchUp(CatchUp { from, messages, .. }) => {
                write!(f, "catch-up from={from} messages={messages}")
            }
            Message::Nominate(Nominate { ballot }) => write!(f, "nominate ballot={ballot}"),
            Message::Volunteer(Volunteer { ballot, priority, .. }) => {
                write!(f, "volunteer ballot={ballot} priority={priority}")
            }
            Message::TakeOver(TakeOver { ballot, commit, .. }) => {
                write!(f, "take-over ballot={ballot} commit={commit}")
            }
            Message::LeaseGrant(LeaseGrant { ballot, round, .. }) => {
                write!(f, "lease-grant ballot={ballot} round={round}")
            }
            Message::LeaseRelease(LeaseRelease { ballot, round }) => {
                write!(f, "lease-release ballot={ballot} round={round}")
            }
            Message::ReadIndex(ReadIndex { ballot, commit, .. }) => {
                write!(f, "read-index ballot={ballot} commit={commit}")
            }
            Message::RegionOffer(RegionOffer { ballot, number, until, below, .. }) => {
                write!(f, "region-offer ballot={ballot} grant={number} until={until} below={below}")
            }
            Message::SlowSnapshot(SlowSnapshot { ballot, nanos }) => {
                write!(f, "slow-snapshot ballot={ballot} millis={}", nanos / 1_000_000)
            }
            Message::RegionBroken(RegionBroken { ballot, number }) => {
                write!(f, "region-broken ballot={ballot} grant={number}")
            }
            Message::Learn(Learn { decided, entries }) => {
                write!(f, "learn decided={decided} slots=")?;
                span(f, entries)
            }
            Message::Snapshot(SnapshotOffer { name, decided, .. }) => {
                write!(f, "snapshot below={} bytes={} decided={decided}", name.slot, name.bytes)
            }
            Message::Fetch(Fetch { name, offset, until }) => {
                write!(f, "fetch below={} bytes={offset}..{until} of {}", name.slot, name.bytes)
            }
            Message::Piece(SnapshotPiece { name, offset, bytes }) => {
                let end = offset + bytes.len() as u64;
                write!(f, "piece below={} bytes={offset}..{end} of {}", name.slot, name.bytes)
            }
        }
    }
}

/// Formats the message in a frame for people, or returns `None` if it cannot be decoded. Checksum, cluster and group
/// are not checked. Traces therefore also explain frames that a replica refuses.
pub fn describe(as_kind: Kind, frame: &[u8]) -> Option<alloc::string::String> {
    if let Ok(DigestFrame { slot, digest, purpose, area: (_, bytes), window, .. }) =
        DigestFrame::decode(frame)
    {
        return Some(match purpose {
            DigestPurpose::Area => alloc::format!("digest area={bytes} window={window}"),
            DigestPurpose::Quarantined => "digest quarantined".into(),
            DigestPurpose::Majority => alloc::format!("digest majority slot={slot} state={digest:016x}"),
            DigestPurpose::Doubt => alloc::format!("digest doubt slot={slot}"),
            DigestPurpose::Witnesses => alloc::format!("digest witnesses={window:#b} slot={slot}"),
            DigestPurpose::Log => alloc::format!("digest log={bytes:016x} slots={window}..{slot}"),
            DigestPurpose::Conflict => alloc::format!("digest conflict slot={slot}"),
            DigestPurpose::Ahead => alloc::format!("digest ahead slot={slot}"),
            DigestPurpose::Forked => alloc::format!("digest forked slot={slot}"),
            DigestPurpose::Vote => alloc::format!("digest vote slot={slot} state={digest:016x}"),
            DigestPurpose::Copy => alloc::format!("digest copy slot={slot} state={digest:016x}"),
            _ => alloc::format!("digest slot={slot} state={digest:016x}"),
        });
    }
    if let Ok(ClockFrame { wall, .. }) = ClockFrame::decode(frame) {
        return Some(
            wall.map_or_else(|| "clock request".into(), |wall| alloc::format!("clock wall={}", wall.0)),
        );
    }
    if frame.len() < HEADER || frame[9] != as_kind.0 {
        return None;
    }
    let buffer = Buffer::copy_from(frame);
    let mut fields = Reader::new(&buffer);
    fields.bytes(HEADER).ok()?;
    let body = &mut BodyReader { fields, frame: &buffer, spare: &mut Vec::new() };
    let message = Message::read_body(as_kind, body).ok()?;
    Some(match super::epoch_of(frame) {
        0 => alloc::format!("{message}"),
        epoch => alloc::format!("{message} configuration={epoch}"),
    })
}
