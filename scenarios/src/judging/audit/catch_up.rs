//! Catching up takes few round trips (I44). A replica that lags asks soon, asks again as soon as a response is complete,
//! and does not stay with a silent source. Its peer sends many values at once.
//!
//! The deadline of I30 has to allow for the slowest link and device, so it misses a replica that is ten times too slow.

use super::exchange::TurnExchange;
use super::timers::TimerAudit;
use super::{AuditedTurn, PATIENCE, SLACK};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{CatchUp, Learn, Message, kind};
use seedfast_core::{Input, Instant, NodeId, PeerSet};

/// A message with this many slots or bytes counts as full, whatever the transport allows.
const FULL_SLOTS: usize = 16;
const FULL_BYTES: usize = 16 << 10;
/// Upper bound of the bytes that a message needs for each value, in addition to the value.
const ENTRY_OVERHEAD: usize = 96;

/// Number of repeated requests to the source of a snapshot after which the other peers must have been asked.
const MOST_LATE_FETCHES: u32 = 16;

/// A request for values whose response is not complete.
struct OpenCatchUp {
    peer: NodeId,
    /// Number of messages that have yet to arrive.
    awaited: u8,
}

/// What one incarnation lacks, and has requested.
#[derive(Default)]
pub(super) struct CatchUpAudit {
    /// The longest decided prefix that a peer has reported. The replica may request the slots below it.
    reported: Slot,
    /// The longest reported prefix that the replica must request. It excludes offers that a leader may ignore.
    required: Slot,
    open: Option<OpenCatchUp>,
    /// Until when the replica may wait for responses instead of asking.
    may_wait_until: Instant,
    /// Number of requests for bytes of a snapshot that were repeated without a response.
    late_fetches: u32,
}

impl CatchUpAudit {
    /// Assumes that a request of any size has just been sent.
    pub(super) fn forget_requests<M>(&mut self, turn: &AuditedTurn<'_, M>) {
        self.open = None;
        self.may_wait_until =
            turn.now.monotonic + turn.config.election_max.max(turn.config.retransmit).times(PATIENCE);
    }

    /// Checks that the others are asked if the source of a snapshot is silent.
    fn judge_retries(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
    ) -> Verdict {
        if matches!(turn.input, Input::Receive { kind: kind::LEARN | kind::SNAPSHOT | kind::PIECE, .. }) {
            self.late_fetches = 0;
        } else if turn.is_timer(Timer::Snapshot) {
            let fetches = exchange.messages.sent.iter().any(|(_, sent)| matches!(sent, Message::Fetch(_)));
            let asks_all =
                requests(exchange).next().is_some() || turn.members.voters == PeerSet::one(turn.me);
            self.late_fetches = if asks_all { 0 } else { self.late_fetches + u32::from(fetches) };
            require!(
                "I44",
                "other-sources",
                self.late_fetches <= MOST_LATE_FETCHES,
                "only a silent peer is asked for the snapshot"
            );
        }
        Ok(())
    }

    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        timers: &TimerAudit,
    ) -> Verdict {
        let TurnExchange { messages, before, after, .. } = *exchange;
        let now = turn.now.monotonic;
        let prefix = reported_prefix(turn, exchange).unwrap_or_default();
        self.reported = self.reported.max(prefix);
        if !is_offer_beyond_proposals(exchange) {
            self.required = self.required.max(prefix);
        }
        self.judge_retries(turn, exchange)?;
        match &messages.received {
            Some((from, Message::CatchUp(request))) => judge_response(turn, exchange, *from, *request)?,
            Some((from, Message::Learn(learn))) if after.decided > before.decided => {
                self.learned(turn, exchange, *from, learn)?
            }
            Some((_, Message::Learn(_))) => {
                let asks = requests(exchange).any(|(_, request)| !request.stateless);
                require!(
                    "I43",
                    "request-after-progress",
                    !asks,
                    "values that brought no progress cause another request"
                );
            }
            Some((_, Message::Snapshot(_))) => self.forget_requests(turn),
            _ => {}
        }
        if let Some((from, epoch)) = messages.other_epoch.filter(|(_, epoch)| *epoch < turn.members.epoch) {
            let informs = messages.sent_to(from).any(|sent| matches!(sent, Message::Learn(_)));
            require!(
                "I44",
                "old-epoch-informed",
                informs,
                "{from} is not informed that configuration {epoch} has ended"
            );
        }
        for (peer, request) in requests(exchange) {
            self.forget_requests(turn);
            // The others look for a snapshot.
            if !request.stateless && !turn.is_timer(Timer::Snapshot) {
                require!(
                    "I43",
                    "request-from-prefix",
                    request.from == after.decided,
                    "slot {} is requested at slot {}",
                    request.from,
                    after.decided
                );
                self.open = Some(OpenCatchUp { peer, awaited: request.messages });
            }
        }
        let is_retired = turn.members.retired.contains(turn.me);
        let may_ask = after.decided < self.reported && !is_retired;
        if may_ask && after.decided < self.required {
            let will_ask = timers.is_due_by(Timer::Repair, now + turn.config.retransmit.times(SLACK));
            let is_idle = turn.is_timer(Timer::Repair) && self.may_wait_until <= now;
            require!(
                "I44",
                "gap-requested",
                will_ask && !is_idle,
                "the slots from {} to {} are not requested",
                after.decided,
                self.required
            );
        } else if !may_ask && turn.is_timer(Timer::Repair) && requests(exchange).next().is_some() {
            let reported = turn.replica.progress(now).and_then(|progress| progress.reported);
            require!(
                "I43",
                "needless-request",
                reported.is_none_or(|(_, slot)| slot > after.decided),
                "a replica that lacks nothing requests values"
            );
        }
        Ok(())
    }

    fn learned(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        from: NodeId,
        learn: &Learn,
    ) -> Verdict {
        let open = self.open.take().filter(|open| open.peer == from);
        self.forget_requests(turn);
        let next = requests(exchange).next().map(|(_, request)| request);
        if exchange.after.decided >= learn.decided {
            require!(
                "I43",
                "request-beyond-source",
                next.is_none_or(|next| next.stateless),
                "{from} is asked for more than it has"
            );
            self.may_wait_until = Instant::ZERO;
            return Ok(());
        }
        let Some(open) = open else { return Ok(()) };
        if open.awaited > 1 {
            self.open = Some(OpenCatchUp { awaited: open.awaited - 1, ..open });
            return Ok(());
        }
        require!(
            "I44",
            "next-request",
            next.is_some(),
            "a complete response of {from} is not followed by the next request"
        );
        Ok(())
    }
}

/// The requests that were sent in a turn, each with its first receiver.
fn requests<'a>(exchange: &TurnExchange<'a>) -> impl Iterator<Item = (NodeId, CatchUp)> + 'a {
    exchange.messages.sent.iter().filter_map(|(to, message)| match message {
        Message::CatchUp(request) => Some((to.iter().next()?, *request)),
        _ => None,
    })
}

/// The prefix that the message of a turn shows to be decided.
fn reported_prefix<M>(turn: &AuditedTurn<'_, M>, exchange: &TurnExchange<'_>) -> Option<Slot> {
    let TurnExchange { messages, before, .. } = *exchange;
    if let Some((_, epoch)) = messages.other_epoch {
        return (epoch > turn.members.epoch).then(|| before.decided.next());
    }
    match &messages.received.as_ref()?.1 {
        Message::Learn(learn) => Some(learn.decided),
        Message::Snapshot(offer) => Some(offer.decided),
        Message::PreVoteReply(reply) if exchange.is_voter => Some(reply.decided),
        _ => {
            messages.commit_index().filter(|(ballot, _)| *ballot >= before.promised).map(|(_, commit)| commit)
        }
    }
}

/// Whether a leader has received a snapshot offer beyond its last proposal.
///
/// The leader may ignore the offer, because those slots may belong to another history (I54). If a successor has
/// decided them, the successor's commit index reports them again. The core ignores only some of these offers, but
/// the audit does not repeat its conditions.
fn is_offer_beyond_proposals(exchange: &TurnExchange<'_>) -> bool {
    let Some((_, Message::Snapshot(offer))) = &exchange.messages.received else { return false };
    exchange.next_proposal.is_some_and(|next| offer.decided > next)
}

fn judge_response(
    turn: &AuditedTurn<'_, impl ChunkedMachine>,
    exchange: &TurnExchange<'_>,
    to: NodeId,
    request: CatchUp,
) -> Verdict {
    let (own, full) = (exchange.before, FULL_BYTES.min(turn.frame_limit as usize));
    if request.stateless || request.from < own.first || !turn.has_state() {
        return Ok(());
    }
    let (mut next, mut count) = (request.from, 0);
    // The size of the previous message, unless it was full.
    let mut partial = None;
    for message in exchange.messages.sent_to(to) {
        let Message::Learn(Learn { entries, .. }) = message else { continue };
        require!(
            "I43",
            "contiguous-response",
            entries.first().is_some_and(|entry| entry.slot == next),
            "a response does not continue at slot {next}"
        );
        let would_fit = partial.is_some_and(|bytes| bytes + entries[0].value.len() + ENTRY_OVERHEAD <= full);
        require!("I44", "full-messages", !would_fit, "a message ends before slot {next}, which would fit");
        let bytes: usize = entries.iter().map(|entry| entry.value.len() + ENTRY_OVERHEAD).sum();
        partial = (entries.len() < FULL_SLOTS).then_some(bytes);
        (next, count) = (next.plus(entries.len() as u64), count + 1);
    }
    require!(
        "I43",
        "bounded-response",
        count <= request.messages,
        "{to} gets {count} messages instead of {}",
        request.messages
    );
    let is_complete = next >= own.decided || count >= request.messages.min(2);
    require!(
        "I44",
        "complete-response",
        is_complete,
        "the response to {to} ends at slot {next} of {} after {count} messages",
        own.decided
    );
    Ok(())
}
