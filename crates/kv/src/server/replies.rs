//! Sends replies in the order of their requests, although responses arrive in any order.

use super::service::{Counter, Operated, RespService};
use crate::reply::Reply;
use crate::resp::reply::{self, TransactionReply};
use crate::resp::translate::{ReplyForm, Translation};
use crate::resp::{ReplyWriter, RespVersion};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::fmt;
use core::task::{Context, Poll};
use seedfast_core::client::{
    OVER_QUOTA, RESPONSE_HEADER, Response, STATE_DISPUTED, Status, TIME_UNKNOWN, TOO_COSTLY,
};
use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::{Buffer, NodeId};

/// The pending replies, the oldest in front.
#[derive(Default)]
pub(super) struct Replies {
    owed: VecDeque<Owed>,
    /// The sequence number of the first pending reply.
    first: u64,
    /// The total size, in bytes, of responses and replies that wait for earlier ones.
    held: usize,
    /// The staleness of the last response that was released, in microseconds.
    staleness: i64,
}

/// A pending reply, and the protocol version at the time of its request.
struct Owed {
    version: RespVersion,
    reply: QueuedReply,
}

enum QueuedReply {
    /// The replicas send the response. `parts` is set for a transaction.
    Asked {
        asked: Translation,
        in_log: bool,
        /// If the response states its staleness, whether the reply does so too.
        shows_staleness: Option<bool>,
        answer: Option<VerifiedResponse>,
        parts: Option<Box<[TransactionReply]>>,
    },
    /// The reply is already written and waits for earlier ones.
    Written(Buffer),
    /// The reply of an operator's command that is still running.
    Later(Operated),
    /// The reply is the staleness of the response before it.
    Staleness,
    /// The reply is the number of keys that this node serves after the commands before it.
    Keys,
    /// The reply combines the responses of this number of groups, which are the next pending replies.
    Merged(usize),
}

/// A response of the replicas whose checksum was verified.
struct VerifiedResponse {
    status: Status,
    leader: Option<NodeId>,
    frame: Buffer,
    /// The offset of the store's reply in the frame.
    start: usize,
}

/// The outcome of releasing the first pending reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Released {
    /// The reply is not complete, or none is pending.
    Nothing,
    /// The reply was written.
    Written,
    /// The reply to a `WATCH` was written: the store's revision, or `None` if the `WATCH` was refused.
    Watched(Option<u64>),
}

/// The capacity above which an empty queue of replies is released.
const KEPT: usize = 256;

/// Whether a request with a response went through the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InLog(pub(super) bool);

impl Replies {
    pub(super) fn len(&self) -> usize {
        self.owed.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    /// Returns the size, in bytes, of responses and replies that wait for earlier ones.
    pub(super) fn held(&self) -> usize {
        self.held
    }

    fn push(&mut self, version: RespVersion, reply: QueuedReply) -> u64 {
        self.owed.push_back(Owed { version, reply });
        self.first + self.owed.len() as u64 - 1
    }

    /// Adds a reply that the replicas will send, and returns its sequence number.
    pub(super) fn ask(
        &mut self,
        version: RespVersion,
        asked: Translation,
        parts: Option<Box<[TransactionReply]>>,
    ) -> u64 {
        self.push(
            version,
            QueuedReply::Asked { asked, in_log: false, shows_staleness: None, answer: None, parts },
        )
    }

    /// Marks the request with this sequence number as one that goes through the log.
    pub(super) fn in_log(&mut self, sequence: u64) {
        if let Some(QueuedReply::Asked { in_log, .. }) = self.at(sequence) {
            *in_log = true;
        }
    }

    /// Marks the request with this sequence number as one that a follower may serve.
    pub(super) fn anywhere(&mut self, sequence: u64, is_shown: bool) {
        if let Some(QueuedReply::Asked { shows_staleness, .. }) = self.at(sequence) {
            *shows_staleness = Some(is_shown);
        }
    }

    /// Adds the reply to `SEEDFAST STALENESS`.
    pub(super) fn last_staleness(&mut self) {
        self.push(RespVersion::Resp2, QueuedReply::Staleness);
    }

    /// Adds the reply to `DBSIZE` on a node with several groups.
    pub(super) fn keys(&mut self) {
        self.push(RespVersion::Resp2, QueuedReply::Keys);
    }

    /// Combines the next `groups` replies that are added into one.
    pub(super) fn merge(&mut self, version: RespVersion, groups: usize) {
        self.push(version, QueuedReply::Merged(groups));
    }

    /// Adds a complete reply that waits for earlier ones.
    pub(super) fn written(&mut self, bytes: Buffer) {
        self.held += bytes.len();
        self.push(RespVersion::Resp2, QueuedReply::Written(bytes));
    }

    /// Adds the reply of an operator's command that is still running.
    pub(super) fn later(&mut self, version: RespVersion, future: Operated) {
        self.push(version, QueuedReply::Later(future));
    }

    fn at(&mut self, sequence: u64) -> Option<&mut QueuedReply> {
        let index = usize::try_from(sequence.checked_sub(self.first)?).ok()?;
        self.owed.get_mut(index).map(|owed| &mut owed.reply)
    }

    /// Stores a response of the replicas with its pending reply. Returns `None` if no reply waits for it.
    ///
    /// # Errors
    /// [`Malformed`] if the frame is not a valid response.
    pub(super) fn accept(
        &mut self,
        frame: Buffer,
        service: &RespService,
    ) -> Result<Option<InLog>, Malformed> {
        let response = Response::decode(&frame)?;
        let (status, leader) = (response.status, response.leader);
        let (sequence, size) = (response.sequence, frame.len());
        let Some(QueuedReply::Asked { answer: answer @ None, in_log, asked, .. }) = self.at(sequence) else {
            return Ok(None);
        };
        service.update_leader(service.settings().groups.group_of(asked.slot), &response);
        let in_log = InLog(*in_log);
        *answer = Some(VerifiedResponse { status, leader, frame, start: RESPONSE_HEADER });
        self.held += size;
        Ok(Some(in_log))
    }

    /// Appends the first pending reply to `out` if it is complete.
    ///
    /// # Errors
    /// [`Malformed`] if the replicas' response does not contain a valid reply.
    pub(super) fn release(
        &mut self,
        cx: &mut Context<'_>,
        service: &RespService,
        out: &mut Vec<u8>,
    ) -> Result<Released, Malformed> {
        let Some(Owed { version, reply }) = self.owed.front_mut() else { return Ok(Released::Nothing) };
        let version = *version;
        match reply {
            QueuedReply::Asked { answer: None, .. } => return Ok(Released::Nothing),
            &mut QueuedReply::Merged(groups) => return self.release_merged(groups, version, service, out),
            QueuedReply::Later(future) => {
                let Poll::Ready(result) = future.as_mut().poll(cx) else { return Ok(Released::Nothing) };
                let mut writer = ReplyWriter::new(out, version);
                match result {
                    Ok(text) => writer.text(&text),
                    Err(why) => writer.error(format_args!("ERR {why}")),
                }
            }
            QueuedReply::Asked { .. }
            | QueuedReply::Written(_)
            | QueuedReply::Staleness
            | QueuedReply::Keys => {}
        }
        // The reply is removed as a whole because an empty buffer in its place would require an allocation.
        let Some(Owed { reply, .. }) = self.owed.pop_front() else { return Ok(Released::Nothing) };
        self.first += 1;
        if self.owed.is_empty() && self.owed.capacity() > KEPT {
            self.owed = VecDeque::new();
        }
        let mut released = Released::Written;
        match reply {
            QueuedReply::Staleness => ReplyWriter::new(out, version).integer(self.staleness),
            QueuedReply::Keys => match service.keys() {
                Some(keys) => ReplyWriter::new(out, version).integer(keys as i64),
                None => refuse_in_dispute(service, &mut ReplyWriter::new(out, version)),
            },
            QueuedReply::Asked { asked, answer: Some(mut answer), parts, shows_staleness, .. } => {
                self.staleness = 0;
                if let (Some(is_shown), Status::Done) = (shows_staleness, answer.status) {
                    self.staleness = answer.take_staleness()?;
                    self.show_staleness(is_shown, version, out);
                }
                write(&answer, asked, parts.as_deref(), service, &mut ReplyWriter::new(out, version))?;
                if asked.form == ReplyForm::Watch {
                    released = Released::Watched(answer.revision());
                }
                self.held -= answer.frame.len();
                service.recycle(answer.frame);
            }
            QueuedReply::Written(bytes) => {
                out.extend_from_slice(&bytes);
                self.held -= bytes.len();
                service.recycle(bytes);
            }
            QueuedReply::Asked { answer: None, .. } | QueuedReply::Later(_) | QueuedReply::Merged(_) => {}
        }
        Ok(released)
    }

    /// Appends the first pending reply, which combines the `groups` after it, if all of them have their response.
    fn release_merged(
        &mut self,
        groups: usize,
        version: RespVersion,
        service: &RespService,
        out: &mut Vec<u8>,
    ) -> Result<Released, Malformed> {
        if self
            .owed
            .range(1..=groups)
            .any(|owed| matches!(owed.reply, QueuedReply::Asked { answer: None, .. }))
        {
            return Ok(Released::Nothing);
        }
        self.first += 1 + groups as u64;
        self.staleness = 0;
        let (mut answers, mut is_shown) = (Vec::new(), false);
        for Owed { reply, .. } in self.owed.drain(..=groups) {
            let QueuedReply::Asked { asked, answer: Some(mut answer), shows_staleness, .. } = reply else {
                continue;
            };
            if let (Some(shows), Status::Done) = (shows_staleness, answer.status) {
                (self.staleness, is_shown) = (self.staleness.max(answer.take_staleness()?), shows);
            }
            self.held -= answer.frame.len();
            answers.push((asked, answer));
        }
        let refused = answers.iter().find(|(_, answer)| answer.status != Status::Done);
        self.show_staleness(is_shown && refused.is_none(), version, out);
        let out = &mut ReplyWriter::new(out, version);
        let may_have_written = |(asked, answer): &(Translation, VerifiedResponse)| {
            asked.write && matches!(answer.status, Status::Done | Status::InDoubt)
        };
        match refused {
            // The other errors would promise that nothing was executed.
            Some(_) if answers.iter().any(may_have_written) => {
                service.add(Counter::Commands, 1);
                service.add(Counter::Unknown, 1);
                out.error("UNKNOWN outcome: some groups of this node may be flushed and others not; repeat the command on every master");
            }
            Some((asked, answer)) => write(answer, *asked, None, service, out)?,
            None => {
                service.add(Counter::Commands, 1);
                let replies = answers.iter().map(|(_, answer)| &answer.frame[answer.start..]);
                reply::write_merged(replies, answers[0].0.form, out)?;
            }
        }
        answers.into_iter().for_each(|(_, answer)| service.recycle(answer.frame));
        Ok(Released::Written)
    }

    /// Appends the attribute that states the staleness of the next reply, if the client asked for it.
    fn show_staleness(&self, is_shown: bool, version: RespVersion, out: &mut Vec<u8>) {
        if is_shown && version == RespVersion::Resp3 {
            out.extend_from_slice(b"|1\r\n+staleness-us\r\n");
            ReplyWriter::new(out, version).integer(self.staleness);
        }
    }
}

impl VerifiedResponse {
    /// Removes the staleness that precedes the store's reply, and returns it in microseconds.
    fn take_staleness(&mut self) -> Result<i64, Malformed> {
        let nanos = Reader::new(&self.frame[self.start..]).u64()?;
        self.start += size_of::<u64>();
        Ok(nanos.div_ceil(1_000) as i64)
    }

    /// The revision in the response to a `WATCH`.
    fn revision(&self) -> Option<u64> {
        match (self.status, Reply::decode(&self.frame[self.start..])) {
            (Status::Done, Ok(Reply::Integer(revision))) => u64::try_from(revision).ok(),
            _ => None,
        }
    }
}

#[inline]
fn write(
    answer: &VerifiedResponse,
    asked: Translation,
    parts: Option<&[TransactionReply]>,
    service: &RespService,
    out: &mut ReplyWriter<'_>,
) -> Result<(), Malformed> {
    service.add(Counter::Commands, 1);
    match answer.status {
        Status::Done => {
            let reply = &answer.frame[answer.start..];
            return match parts {
                None => reply::write(reply, asked.form, out),
                Some(parts) => reply::write_transaction(reply, parts, out),
            };
        }
        Status::NotLeader => redirect(answer.leader, asked, service, out),
        Status::Overloaded if answer.frame[answer.start..] == *OVER_QUOTA => match parts {
            None => out.error(reply::words(crate::Error::Full)),
            Some(_) => reply::write_refused_transaction(crate::Error::Full, out),
        },
        Status::Overloaded if answer.frame[answer.start..] == *TOO_COSTLY => {
            let code =
                if parts.is_some() { "EXECABORT Transaction discarded because of: ERR" } else { "ERR" };
            out.error(format_args!(
                "{code} this request would process too much stored data at once: split it"
            ));
        }
        Status::Overloaded if answer.frame[answer.start..] == *TIME_UNKNOWN => {
            service.add(Counter::Busy, 1);
            out.error("BUSY the replicas do not agree on the time; this request was not carried out: check their clocks, and try again");
        }
        Status::Overloaded if answer.frame[answer.start..] == *STATE_DISPUTED => {
            refuse_in_dispute(service, out)
        }
        Status::Overloaded => {
            service.add(Counter::Busy, 1);
            out.error("BUSY too many requests are under way; this one was not carried out, try again");
        }
        // A read without a response changed nothing, so the client can repeat it.
        Status::InDoubt | Status::SessionUnknown | Status::Stale if !asked.write => {
            redirect(answer.leader, asked, service, out);
        }
        Status::InDoubt | Status::SessionUnknown | Status::Stale => {
            service.add(Counter::Unknown, 1);
            out.error(
                "UNKNOWN outcome: the leadership changed while this command was under way, and it may or may \
                 not have been carried out; read before you repeat it",
            );
        }
        Status::Unsupported => {
            out.error("ERR this command needs a newer version of the cluster: finish the upgrade with `seedfast-kv upgrade`");
        }
        Status::Malformed => {
            out.error("ERR the command is larger than this cluster takes; it was not carried out");
        }
    }
    Ok(())
}

fn refuse_in_dispute(service: &RespService, out: &mut ReplyWriter<'_>) {
    service.add(Counter::Busy, 1);
    out.error("BUSY the replicas have different states; this request was not carried out: see the alarm state_differs, and try again");
}

/// Rejects a request that was not executed: redirects the client to the leader if another node is known to lead.
fn redirect(leader: Option<NodeId>, asked: Translation, service: &RespService, out: &mut ReplyWriter<'_>) {
    service.add(Counter::Redirected, 1);
    let elsewhere = leader.filter(|leader| *leader != service.settings().node);
    match elsewhere.and_then(|leader| service.member(leader)) {
        Some(leader) => out.error(Moved { slot: asked.slot, host: &leader.host, port: leader.port }),
        None => out.error("CLUSTERDOWN no leader is known to this node; nothing was carried out, try again"),
    }
}

struct Moved<'a> {
    slot: u16,
    host: &'a str,
    port: u16,
}

impl fmt::Display for Moved<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MOVED {} {}:{}", self.slot, self.host, self.port)
    }
}
