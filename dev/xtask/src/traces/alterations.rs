//! The ways in which one event of a correct run is replaced by a wrong one.
//!
//! A change at random may give another correct run, or one that goes wrong only later. Each function here therefore
//! finds in the earlier events the reason why its result is wrong at once, or returns `None`. None of them uses the
//! specification or a checker. They reuse the run's own values and ballots, and miss a bound by one where they can.

use super::export::{ExportedEvent, ListedVote};
use std::collections::BTreeSet;

/// A kind of alteration.
pub(super) struct Alteration {
    pub(super) name: &'static str,
    /// The kind of event that it replaces.
    pub(super) kind: &'static str,
    alter: fn(AlteredPlace<'_>) -> Option<ExportedEvent>,
}

impl Alteration {
    /// Returns the replacement for the event at `index`, if this alteration applies there.
    pub(super) fn wrong_event(&self, events: &[ExportedEvent], index: usize) -> Option<ExportedEvent> {
        (self.alter)(AlteredPlace { before: &events[..index], event: &events[index] })
    }
}

macro_rules! alterations {
    ($($kind:literal: $($alter:ident),+;)+) => {
        &[$($(Alteration { name: concat!($kind, "/", stringify!($alter)), kind: $kind, alter: $alter }),+),+]
    };
}

pub(super) const ALTERATIONS: &[Alteration] = alterations! {
    "prepare": foreign_ballot, ballot_before_crash;
    "promise": lower_promise, lost_vote, invented_vote, unrequested_slot, early_election;
    "propose": ignored_vote, minority, absent_promise, second_value;
    "accept": other_value, vote_below_promise, early_decision, unread_region;
    "accept": above_stop_sign, early_configuration;
    "remote-vote": other_value, early_decision;
    "decide": other_value, amnesiac_vote, learner_vote;
    "configure": other_voters, next_slot;
    "apply": next_slot, repeated, diverged_state, command_twice;
    "snapshot": earlier_digest, early_install;
    "install": earlier_digest;
    "trim": above_snapshot;
    "ask": stale_index;
    "read": minority;
    "step-down": lease_after_successor, write_after_promise;
    "restart": lost_vote, lower_promise, lost_snapshot;
    "start": vote_after_crash;
};

/// An event, and those before it.
#[derive(Clone, Copy)]
struct AlteredPlace<'a> {
    before: &'a [ExportedEvent],
    event: &'a ExportedEvent,
}

impl<'a> AlteredPlace<'a> {
    /// The earlier events of a kind, latest first.
    fn earlier(self, kind: &'a str) -> impl Iterator<Item = &'a ExportedEvent> {
        self.before.iter().rev().filter(move |other| other.kind == kind)
    }

    /// Those of them that are of this event's node.
    fn own(self, kind: &'a str) -> impl Iterator<Item = &'a ExportedEvent> {
        self.earlier(kind).filter(move |other| other.node == self.event.node)
    }

    /// Those of them that are of this event's ballot.
    fn in_ballot(self, kind: &'a str) -> impl Iterator<Item = &'a ExportedEvent> {
        self.earlier(kind).filter(move |other| other.ballot == self.event.ballot)
    }

    /// Those of them that are of this event's slot.
    fn in_slot(self, kind: &'a str) -> impl Iterator<Item = &'a ExportedEvent> {
        self.earlier(kind).filter(move |other| other.slot == self.event.slot)
    }

    /// The event that states the configuration which the node is in.
    fn configuration(self) -> &'a ExportedEvent {
        let entered = self.own("configure").find(|other| other.incarnation == self.event.incarnation);
        entered.unwrap_or(&self.before[0])
    }

    /// Whether a stop-sign was proposed in that configuration, which may make votes void.
    fn is_closing(self) -> bool {
        self.earlier("stop-sign").any(|sign| sign.epoch > self.configuration().epoch)
    }

    /// The largest number of its voters that is no quorum.
    fn half(self) -> usize {
        self.configuration().voters.as_ref().map_or(0, |voters| voters.len() / 2)
    }

    fn is_amnesiac(self) -> bool {
        self.own("amnesiac").next().is_some()
    }

    fn copy(self) -> ExportedEvent {
        self.event.clone()
    }

    /// Returns an event of this node and time, with the other fields of `model`.
    fn acts(self, kind: &str, model: &ExportedEvent) -> ExportedEvent {
        let &ExportedEvent { node, incarnation, time, .. } = self.event;
        ExportedEvent { kind: kind.into(), node, incarnation, time, ..model.clone() }
    }

    /// Returns an event with the node and the fields of `model`, at this time.
    fn follows(self, kind: &str, model: &ExportedEvent) -> ExportedEvent {
        ExportedEvent { kind: kind.into(), time: self.event.time, ..model.clone() }
    }
}

/// The lowest bits of a ballot are its owner.
fn foreign_ballot(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    Some(ExportedEvent { ballot: Some(at.event.ballot? ^ 1), ..at.copy() })
}

fn ballot_before_crash(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let used = at.own("prepare").next().filter(|used| used.incarnation < at.event.incarnation)?;
    Some(ExportedEvent { ballot: used.ballot, ..at.copy() })
}

fn lower_promise(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let promised = at.own("promise").next()?.ballot;
    let lower = at.earlier("prepare").find(|prepare| prepare.ballot < promised)?;
    (!at.is_amnesiac()).then(|| ExportedEvent { ballot: lower.ballot, ..at.copy() })
}

/// A promise or a restart lacks a vote that its node has acknowledged.
fn lost_vote(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let mut votes = at.event.votes.clone()?;
    let is_owed = |vote: &ListedVote| {
        Some(vote.0) >= at.event.slot && at.own("accept").any(|accept| listed(accept).as_ref() == Some(vote))
    };
    votes.remove(votes.iter().rposition(is_owed)?);
    (!at.is_closing()).then(|| ExportedEvent { votes: Some(votes), ..at.copy() })
}

fn listed(vote: &ExportedEvent) -> Option<ListedVote> {
    Some((vote.slot?, vote.ballot?, vote.value.clone()?))
}

/// The node promises with its acknowledged votes, before it has read one that the leader has counted from its region.
fn unread_region(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let &ExportedEvent { node, ballot, slot, .. } = at.event;
    let prepare =
        at.earlier("prepare").next().filter(|prepare| prepare.ballot > ballot && prepare.slot <= slot)?;
    at.in_slot("remote-vote").find(|remote| remote.voter == node && remote.ballot == ballot)?;
    let acknowledged = at.own("accept").filter(|accept| accept.slot >= prepare.slot && accept.slot != slot);
    let mut votes: Vec<ListedVote> = acknowledged.filter_map(listed).collect();
    votes.sort_by_key(|vote| vote.0);
    votes.dedup_by_key(|vote| vote.0);
    let is_owed = at.in_slot("decide").all(|decision| decision.value == at.event.value) && !at.is_closing();
    is_owed.then(|| ExportedEvent { votes: Some(votes), ..at.acts("promise", prepare) })
}

fn invented_vote(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let mut votes = at.event.votes.clone()?;
    let (_, _, value) = votes.first_mut()?;
    *value = at.earlier("propose").filter_map(|other| other.value.clone()).find(|other| other != value)?;
    Some(ExportedEvent { votes: Some(votes), ..at.copy() })
}

/// The promise begins above every request and every snapshot of its node.
fn unrequested_slot(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let reasons = at.in_ballot("prepare").chain(at.own("snapshot")).chain(at.own("restart"));
    Some(ExportedEvent { slot: Some(reasons.filter_map(|other| other.slot).max()? + 1), ..at.copy() })
}

/// The candidate leads when one promise is still missing.
fn early_election(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let promised: BTreeSet<_> = at.in_ballot("promise").map(|promise| promise.node).collect();
    let prepare = at.in_ballot("prepare").next()?;
    (promised.len() == at.half()).then(|| at.follows("leader", prepare))
}

/// A member of the quorum has a vote here in each of its promises, and the leader proposes a value of another slot.
fn ignored_vote(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let has_vote =
        |promise: &ExportedEvent| promise.votes.iter().flatten().any(|vote| Some(vote.0) == at.event.slot);
    let binds =
        |node: &&u32| at.in_ballot("promise").filter(|promise| promise.node == Some(**node)).all(has_vote);
    at.event.quorum.as_ref()?.iter().find(binds)?;
    other_value(at).filter(|_| !at.is_closing())
}

/// A read under a lease, in round 0, needs no quorum.
fn minority(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let quorum = at.event.quorum.as_ref()?.get(..at.half())?.to_vec();
    (at.event.round != Some(0)).then(|| ExportedEvent { quorum: Some(quorum), ..at.copy() })
}

fn absent_promise(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let is_absent = |node: &&u32| at.in_ballot("promise").all(|promise| promise.node != Some(**node));
    let mut quorum = at.event.quorum.clone()?;
    *quorum.last_mut()? = *at.configuration().voters.as_ref()?.iter().find(is_absent)?;
    Some(ExportedEvent { quorum: Some(quorum), ..at.copy() })
}

fn second_value(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.in_ballot("propose").find(|last| last.value != at.event.value)?;
    Some(ExportedEvent { slot: last.slot, ..at.copy() })
}

/// The value is one that was proposed, but never in this slot.
fn other_value(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let other =
        at.earlier("propose").find(|other| at.in_slot("propose").all(|here| here.value != other.value))?;
    Some(ExportedEvent { value: other.value.clone(), ..at.copy() })
}

fn vote_below_promise(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let promised = at.own("promise").next()?.ballot;
    Some(at.acts("accept", at.earlier("propose").find(|proposal| proposal.ballot < promised)?))
}

/// The leader decides when one vote is still missing.
fn early_decision(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let votes = at.in_slot("accept").chain(at.in_slot("remote-vote"));
    let voters: BTreeSet<_> = votes.map(|vote| vote.voter.or(vote.node)).collect();
    let proposal = at.in_slot("propose").next()?;
    let is_open = at.in_slot("decide").next().is_none() && !at.is_closing();
    (is_open && voters.len() == at.half()).then(|| at.follows("decide", proposal))
}

fn above_stop_sign(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let sign = at.earlier("stop-sign").find(|sign| sign.value == at.event.value)?;
    let proposal = at.in_ballot("propose").find(|proposal| proposal.value != sign.value)?;
    Some(ExportedEvent { slot: sign.slot, ..at.follows("propose", proposal) })
}

/// The node enters a configuration when it should only vote for its stop-sign.
fn early_configuration(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let sign = at.earlier("stop-sign").find(|sign| sign.value == at.event.value)?;
    at.in_slot("decide").next().is_none().then(|| at.acts("configure", sign))
}

fn amnesiac_vote(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    at.earlier("propose").next().filter(|_| at.is_amnesiac()).map(|proposal| at.acts("accept", proposal))
}

/// A node votes in a configuration in which it is the learner, or no member.
fn learner_vote(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let (config, proposal) = (at.configuration(), at.in_slot("propose").next()?);
    let index = at.before.iter().rposition(|other| std::ptr::eq(other, proposal))?;
    let proposed_in = AlteredPlace { before: &at.before[..index], event: proposal }.configuration();
    let is_voter = config.voters.as_ref()?.contains(&at.event.node?);
    (!is_voter && proposed_in.epoch == config.epoch).then(|| at.acts("accept", proposal))
}

fn other_voters(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    Some(ExportedEvent { voters: Some(at.event.voters.as_ref()?.get(1..)?.to_vec()), ..at.copy() })
}

fn next_slot(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    Some(ExportedEvent { slot: Some(at.event.slot? + 1), ..at.copy() })
}

fn repeated(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.own("apply").next().filter(|last| last.incarnation == at.event.incarnation)?;
    Some(at.acts("apply", last))
}

/// The first node that applies a slot defines its digest, so only a later one can be wrong.
fn diverged_state(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    at.in_slot("apply").next().and_then(|_| earlier_digest(at))
}

/// A retransmitted command in the batch is executed again.
fn command_twice(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let batch = at.in_slot("propose").find(|proposal| proposal.value == at.event.value)?.commands.as_ref()?;
    let mut commands = at.event.commands.clone()?;
    let was_executed =
        |command| at.earlier("apply").flat_map(|other| &other.commands).any(|all| all.contains(command));
    commands.push(*batch.iter().find(|command| !commands.contains(command) && was_executed(command))?);
    at.in_slot("apply").next().is_none().then(|| ExportedEvent { commands: Some(commands), ..at.copy() })
}

fn earlier_digest(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let other = at.earlier("apply").find(|other| other.digest != at.event.digest)?;
    Some(ExportedEvent { digest: other.digest.clone(), ..at.copy() })
}

/// The snapshot is installed before it is durable.
fn early_install(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let is_new = at.own("snapshot").chain(at.own("restart")).all(|other| other.slot < at.event.slot);
    is_new.then(|| at.acts("install", at.event))
}

fn above_snapshot(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let durable = at.own("snapshot").chain(at.own("restart")).filter_map(|other| other.slot).max()?;
    Some(ExportedEvent { slot: Some(durable + 1), ..at.copy() })
}

/// The read does not wait for the last slot that its leader has applied.
fn stale_index(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.own("apply").next().filter(|last| last.incarnation == at.event.incarnation)?;
    Some(ExportedEvent { slot: last.slot, ..at.copy() })
}

/// A leader that has had a turn since its successor was elected takes a read under its lease.
fn lease_after_successor(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.in_ballot("propose").next()?;
    let turn = at.before.iter().rfind(|other| other.node == at.event.node && other.time < at.event.time)?;
    at.earlier("leader")
        .find(|successor| successor.ballot > at.event.ballot && successor.time < turn.time)?;
    // Ballots of different configurations have no order.
    let has_one_epoch = at.earlier("stop-sign").next().is_none();
    has_one_epoch.then_some(ExportedEvent {
        slot: Some(last.slot? + 1),
        round: Some(0),
        ..at.acts("ask", at.event)
    })
}

/// A one-sided write succeeds although its voter has promised a higher ballot, and reported no vote in the slot.
fn write_after_promise(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.in_ballot("propose").next()?;
    let promise = at.earlier("promise").find(|promise| {
        let has_vote = promise.votes.iter().flatten().any(|vote| Some(vote.0) == last.slot);
        promise.ballot > last.ballot && promise.slot <= last.slot && !has_vote
    })?;
    let is_open = at.earlier("decide").all(|other| other.slot != last.slot);
    let has_one_epoch = at.earlier("stop-sign").next().is_none();
    (is_open && has_one_epoch).then(|| ExportedEvent { voter: promise.node, ..at.acts("remote-vote", last) })
}

fn lost_snapshot(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    let last = at.own("snapshot").next()?;
    let older = at.own("snapshot").find(|older| older.slot < last.slot)?;
    (!at.is_amnesiac()).then(|| ExportedEvent { slot: older.slot, ..at.copy() })
}

fn vote_after_crash(at: AlteredPlace<'_>) -> Option<ExportedEvent> {
    Some(at.follows("accept", at.own("accept").next()?))
}
