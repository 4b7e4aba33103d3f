//! The frames of the native client, which [`Input::Request`](crate::Input::Request) and
//! [`Output::Respond`](crate::Output::Respond) carry.
//!
//! ```text
//! request:  checksum u64 | version u8 | verb u8 | reserved u16 | acknowledged_below u64 | payload ...
//! response: checksum u64 | version u8 | status u8 | leader u8 | reserved u8 | session u64 | sequence u64 | payload ...
//! ```
//! The checksum is XXH3-64 of everything after it. Integers are little-endian.

use crate::checksum::xxh3_64;
use crate::codec::{Malformed, Reader, Write};
use crate::id::{NodeId, SessionId};
use alloc::vec::Vec;
use seedfast_runtime::QUERY_VERBS;

/// The version of both frames.
pub const VERSION: u8 = 1;
/// Length of a request before its payload, in bytes.
pub const REQUEST_HEADER: usize = 20;
/// Length of a response before its payload, in bytes.
pub const RESPONSE_HEADER: usize = 28;

/// The payload of an [`Overloaded`](Status::Overloaded) response to a command that would exceed the quota of the state.
/// A retry is useless until the state shrinks.
pub const OVER_QUOTA: &[u8] = b"over quota";
/// The payload of such a response while the leader cannot tell yet whether the command fits.
pub const NEAR_QUOTA: &[u8] = b"near quota";
/// The payload of such a response while the leader waits for a reading of its peers' clocks, or for their
/// [agreement](crate::machine::StateMachine::needs_agreed_time).
pub const TIME_UNKNOWN: &[u8] = b"time unknown";
/// The payload of such a response to a request that would [take too long](crate::machine::StateMachine::is_too_costly).
/// The client has to split it.
pub const TOO_COSTLY: &[u8] = b"too costly";
/// The payload of such a response while the commands in flight could make the request take too long.
pub const WORK_UNKNOWN: &[u8] = b"work unknown";
/// The payload of such a response while the leader [withholds its data](crate::paxos::Replica::withholds_data).
pub const STATE_DISPUTED: &[u8] = b"state disputed";

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Open a session, whose id the response contains. A retry may open a second one, which stays idle until it is
    /// evicted.
    OpenSession = 1,
    /// A command for the state machine, applied exactly once however often it is sent.
    Command = 2,
    /// A linearizable query of the state machine at the leader, without a log entry.
    Query = 3,
    /// A query that is evaluated in the order of the log, like a command.
    QueryInLog = 4,
    /// A command outside any session: applied at most once for each request, and again if the request is sent again.
    /// The response repeats the request's session id, which need not be open.
    Once = 5,
    /// A query that a follower may serve, if the group uses leases. The field `acknowledged_below` has the staleness in
    /// nanoseconds that the result may have; at 0 the query is linearizable. The response's payload begins with an
    /// upper bound of the real staleness, as a u64 in nanoseconds.
    QueryAnywhere = 6,
}

/// A decoded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// The kind of the request.
    pub verb: Verb,
    /// The client has the responses to all lower sequence numbers of this session and will not request them again.
    pub acknowledged_below: u64,
    /// The command or the query, for the state machine.
    pub payload: &'a [u8],
}

impl<'a> Request<'a> {
    /// Appends the frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut header = [0; REQUEST_HEADER];
        header[8..12].copy_from_slice(&[VERSION, self.verb as u8, 0, 0]);
        header[12..].copy_from_slice(&self.acknowledged_below.to_le_bytes());
        seal(&header, self.payload, out);
    }

    /// Reads a frame.
    ///
    /// # Errors
    /// [`Malformed`] if the checksum is wrong, or the version or the verb is unknown.
    #[inline(always)]
    pub fn decode(frame: &'a [u8]) -> Result<Self, Malformed> {
        let mut fields = open(frame)?;
        let verb = match fields.u8()? {
            1 => Verb::OpenSession,
            2 => Verb::Command,
            3 => Verb::Query,
            4 => Verb::QueryInLog,
            5 => Verb::Once,
            6 => Verb::QueryAnywhere,
            _ => return Err(Malformed),
        };
        fields.u16()?;
        let acknowledged_below = fields.u64()?;
        Ok(Request { verb, acknowledged_below, payload: fields.bytes(fields.remaining())? })
    }
}

// The queues of the runtime recognise queries by these numbers.
const _: () = assert!(QUERY_VERBS[0] == Verb::Query as u8 && QUERY_VERBS[1] == Verb::QueryAnywhere as u8);

/// Whether a request's frame contains a query that needs no room in the log. The frame is not checked.
#[inline]
pub fn is_query(frame: &[u8]) -> bool {
    seedfast_runtime::is_query(frame)
}

/// The result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Carried out. The payload is the state machine's reply (empty for a new session).
    Done = 0,
    /// This node is not the leader and did not process the request; `leader` names the probable leader, if there is
    /// one.
    NotLeader = 1,
    /// Refused for lack of room and not carried out by this attempt; retry later.
    Overloaded = 2,
    /// The session is not (or no longer) in the table: whether an earlier attempt was carried out is unknown.
    SessionUnknown = 3,
    /// The frame is invalid, or the sequence number lies beyond the session's window; not carried out.
    Malformed = 4,
    /// Not carried out again, and its reply is no longer stored: the client acknowledged it, or it was discarded to
    /// bound the memory for replies.
    Stale = 5,
    /// This node lost leadership while the request was in progress: retry at another node, in the same session.
    InDoubt = 6,
    /// Not carried out: the command needs a newer version than the group has been upgraded to.
    Unsupported = 7,
}

/// A decoded response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response<'a> {
    /// The result of the request.
    pub status: Status,
    /// The probable leader, if this node has one.
    pub leader: Option<NodeId>,
    /// The session: the request's, or the new one.
    pub session: SessionId,
    /// The request's sequence number.
    pub sequence: u64,
    /// The state machine's reply.
    pub payload: &'a [u8],
}

const NO_LEADER: u8 = 255;

impl<'a> Response<'a> {
    /// Appends the frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let leader = self.leader.map_or(NO_LEADER, |node| node.0);
        let mut header = [0; RESPONSE_HEADER];
        header[8..12].copy_from_slice(&[VERSION, self.status as u8, leader, 0]);
        header[12..20].copy_from_slice(&self.session.0.to_le_bytes());
        header[20..].copy_from_slice(&self.sequence.to_le_bytes());
        seal(&header, self.payload, out);
    }

    /// Reads a frame.
    ///
    /// # Errors
    /// [`Malformed`] if the checksum is wrong, or the version or the status is unknown.
    #[inline(always)]
    pub fn decode(frame: &'a [u8]) -> Result<Self, Malformed> {
        let mut fields = open(frame)?;
        let status = match fields.u8()? {
            0 => Status::Done,
            1 => Status::NotLeader,
            2 => Status::Overloaded,
            3 => Status::SessionUnknown,
            4 => Status::Malformed,
            5 => Status::Stale,
            6 => Status::InDoubt,
            7 => Status::Unsupported,
            _ => return Err(Malformed),
        };
        let leader = fields.u8()?;
        fields.u8()?;
        Ok(Response {
            status,
            leader: (leader != NO_LEADER).then_some(NodeId(leader)),
            session: SessionId(fields.u64()?),
            sequence: fields.u64()?,
            payload: fields.bytes(fields.remaining())?,
        })
    }
}

/// Appends a frame, and sets the checksum in its first eight bytes.
#[inline(always)]
fn seal(header: &[u8], payload: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.bytes(header);
    out.bytes(payload);
    let (checksum, rest) = out[start..].split_at_mut(8);
    checksum.copy_from_slice(&xxh3_64(rest).to_le_bytes());
}

#[inline(always)]
fn open(frame: &[u8]) -> Result<Reader<'_>, Malformed> {
    let mut fields = Reader::new(frame);
    let checksum = fields.u64()?;
    if checksum != xxh3_64(&frame[8..]) || fields.u8()? != VERSION {
        return Err(Malformed);
    }
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn frames_are_decoded_unchanged_and_damage_is_refused() {
        let request = Request { verb: Verb::Command, acknowledged_below: 7, payload: b"SET" };
        let mut frame = vec![];
        request.encode(&mut frame);
        assert_eq!(frame.len(), REQUEST_HEADER + 3);
        assert_eq!(Request::decode(&frame), Ok(request));
        for bit in 0..frame.len() * 8 {
            let mut damaged = frame.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Request::decode(&damaged), Err(Malformed), "bit {bit}");
        }
        for end in 0..frame.len() {
            assert_eq!(Request::decode(&frame[..end]), Err(Malformed), "{end} bytes");
        }

        let response = Response {
            status: Status::NotLeader,
            leader: Some(NodeId(2)),
            session: SessionId(9),
            sequence: 3,
            payload: b"",
        };
        let mut frame = vec![];
        response.encode(&mut frame);
        assert_eq!(frame.len(), RESPONSE_HEADER);
        assert_eq!(Response::decode(&frame), Ok(response));
    }
}
