//! A candidate in phase 1, which it runs once for all open slots: it collects promises, and with them the votes that a
//! new leader has to respect. Afterwards each slot needs only phase 2 ("Paxos Made Simple", section 3).

use super::acceptor::Acceptor;
use super::batch::stop_sign;
use super::config::Config;
use super::log::{Log, Value};
use super::observe::{Observation, observe};
use super::timer::Timer;
use super::turn::Turn;
use super::wire::{Entry, Message, Prepare, Promise};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::time::{Duration, Instant, Now};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A campaign under one ballot. Several campaigns may use the same ballot one after the other (`Paxos::next_ballot`).
pub(crate) struct Candidate {
    pub(crate) begun: Instant,
    pub(crate) ballot: Ballot,
    /// The first slot not known to be decided when the campaign began.
    pub(crate) from: Slot,
    /// The acceptors that promised and reported all of their votes; includes this node once its own promise is
    /// durable.
    pub(crate) promises: PeerSet,
    /// The reported vote with the highest ballot for each slot. The values still share the memory of the frames that
    /// they arrived in; a leader copies those that it proposes.
    pub(crate) best: BTreeMap<Slot, (Ballot, Value)>,
    reports: Vec<PromiseProgress>,
}

/// Progress of one peer's report of its votes. A long report arrives in parts, each requested by a separate prepare,
/// so that neither a frame nor a queue has to hold all of it.
struct PromiseProgress {
    node: NodeId,
    /// The first slot that the report does not cover yet.
    to: Slot,
    asked: Instant,
    /// Retransmission timeout for the current part. It doubles each time, so that retransmissions do not congest a
    /// slow link.
    timeout: Duration,
}

/// What a promise message contributed.
pub(crate) enum PromiseOutcome {
    /// Nothing: it belongs to another campaign, or was received before.
    Nothing,
    /// The peer discarded the first open slots, and its votes begin only at this one. Its promise cannot count before
    /// this node has learned the slots below (I6, I8).
    Trimmed(Slot),
    /// A part of the peer's votes; the next part was requested.
    Part,
    /// The rest of the peer's votes.
    All,
}

/// Returns the shortest time after which a prepare is repeated. A peer whose device is slow must receive the next one
/// before its election timeout, or it campaigns against the candidate that it is about to support (I29).
fn prepare_interval(config: &Config) -> Duration {
    config.retransmit.min(config.election_min.over(2))
}

impl Candidate {
    /// Creates a candidate that has not sent a prepare yet.
    pub(crate) fn new(now: Now, ballot: Ballot, from: Slot) -> Self {
        Candidate {
            begun: now.monotonic,
            ballot,
            from,
            promises: PeerSet::EMPTY,
            best: BTreeMap::new(),
            reports: Vec::new(),
        }
    }

    /// Sends the first prepare (phase 1a; "Paxos Made Simple", section 2.2) to all voters.
    pub(crate) fn send_prepare(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) {
        let (asked, timeout) = (turn.now.monotonic, prepare_interval(&acceptor.config));
        // Slots that were decided and discarded while this promise became durable are not open any more, and their
        // votes could not be reported.
        self.from = self.from.max(acceptor.log.first());
        let from = self.from;
        let peers = acceptor.config.peers(acceptor.me);
        self.reports = peers.iter().map(|node| PromiseProgress { node, to: from, asked, timeout }).collect();
        self.prepare(acceptor, acceptor.config.voters, from, turn);
        turn.out.timer(Timer::Retransmit.id(), Some(asked + timeout));
    }

    /// Requests the votes from `from` on.
    fn prepare(&self, acceptor: &Acceptor, to: PeerSet, from: Slot, turn: &mut Turn<'_>) {
        let ballot = self.ballot;
        // The oracles receive each prepare once, and not its copies.
        if from != self.from || !self.promises.contains(acceptor.me) {
            observe(turn.out, || Observation::Prepare { ballot, from });
        }
        acceptor.send(to, &Message::Prepare(Prepare { ballot, from }), turn.out);
    }

    /// Retransmits the prepare to the peers that have not reported all of their votes. This also shows them that the
    /// candidate is alive, so that they do not campaign themselves. The others get one for that purpose alone, because they
    /// would otherwise time out while a slower device completes the quorum (I19).
    pub(crate) fn retransmit(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) {
        let (now, config) = (turn.now.monotonic, &acceptor.config);
        let decided = acceptor.log.decided();
        // A peer that receives nothing from the candidate for `election_min` may campaign itself.
        let most = config.election_min.over(2);
        let mut late = Vec::new();
        for report in &mut self.reports {
            if report.asked + report.timeout <= now {
                (report.asked, report.timeout) = (now, report.timeout.times(2).min(most));
                // Slots that were decided here meanwhile need no votes any more. A later slot would shorten a repeated
                // report, but a later campaign would take its reply to mean that the slots below are trimmed.
                late.push((
                    report.node,
                    if report.to < Slot::END { report.to.max(decided) } else { decided },
                ));
            }
        }
        for (node, from) in late {
            self.prepare(acceptor, PeerSet::one(node), from, turn);
        }
        turn.out.timer(Timer::Retransmit.id(), Some(now + prepare_interval(config)));
    }

    /// Processes a promise (phase 1b): the votes of `from` in a range of slots.
    pub(crate) fn on_promise(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        from: NodeId,
        promise: Promise,
    ) -> PromiseOutcome {
        let Promise { ballot, from: first, to, votes } = promise;
        // A promise to an earlier campaign under the same ballot counts too. Its sender has voted under no lower ballot
        // since (I4), so the report is still complete.
        if self.ballot != ballot {
            return PromiseOutcome::Nothing;
        }
        let Some(report) = self.reports.iter_mut().find(|report| report.node == from) else {
            return PromiseOutcome::Nothing;
        };
        // Slots that are decided here by now need no report.
        let reached = report.to.max(acceptor.log.decided());
        // The report does not cover the first open slots: the peer has discarded them behind a snapshot.
        if first > reached {
            turn.out.sometimes(true, "promise-begins-later");
            return PromiseOutcome::Trimmed(first);
        }
        if to <= report.to {
            return PromiseOutcome::Nothing;
        }
        (report.to, report.asked, report.timeout) =
            (to, turn.now.monotonic, prepare_interval(&acceptor.config));
        self.count_votes(votes);
        if to < Slot::END {
            turn.out.sometimes(true, "promise-in-parts");
            self.prepare(acceptor, PeerSet::one(from), to, turn);
            return PromiseOutcome::Part;
        }
        PromiseOutcome::All
    }

    /// Adds reported votes to the campaign. This is the central rule of phase 1: for each slot, only the vote with the
    /// highest ballot counts, because a value that may have been decided under a lower ballot would have been reported
    /// to the leader of every later one, and proposed again by it (I6). Votes with the same ballot are for the same
    /// value (I5).
    pub(crate) fn count_votes(&mut self, votes: Vec<Entry>) {
        for vote in votes {
            if vote.slot < self.from {
                continue;
            }
            let best = self.best.entry(vote.slot).or_default();
            if vote.ballot > best.0 {
                *best = (vote.ballot, Value { id: vote.id, bytes: vote.value });
            }
        }
    }

    /// Drops reported votes, so that a stop-sign can only be the last of them (C1; "Stoppable Paxos", section 3).
    ///
    /// A stop-sign with a vote of a higher ballot above it was not decided: the leader of that ballot would have found
    /// it and stopped. The later vote may be decided, so the stop-sign is dropped. Any other one may be decided. Then
    /// the votes above it are dropped, which are older: if one had been decided, the stop-sign's leader would have
    /// found it and gone on.
    pub(crate) fn respect_stop_sign(&mut self, log: &Log, turn: &mut Turn<'_>) {
        let stop_signs = self.best.iter().filter(|(_, (_, value))| stop_sign(&value.bytes).is_some());
        let stop_signs: Vec<_> =
            stop_signs.map(|(slot, (ballot, value))| (*slot, *ballot, value.id)).collect();
        for (slot, ballot, id) in stop_signs {
            let is_overtaken = self.best.range(slot.next()..).any(|(_, (later, _))| *later > ballot);
            let has_lost = log.is_chosen(slot) && log.chosen(slot).is_none_or(|value| value.id != id);
            if !is_overtaken && !has_lost {
                let void = self.best.split_off(&slot.next());
                turn.out.sometimes(!void.is_empty(), "votes-above-stop-sign");
                return turn.out.sometimes(true, "stop-sign-adopted");
            }
            turn.out.sometimes(true, "stop-sign-dropped");
            self.best.remove(&slot);
        }
    }

    /// The acceptors whose votes at `slot` were counted: those that reported all of their votes, and those whose
    /// partial report covers the slot. It does no harm to respect more votes than those of a majority: every larger set
    /// of acceptors is a quorum too.
    pub(crate) fn quorum_at(&self, slot: Slot) -> PeerSet {
        let partly = self.reports.iter().filter(|report| report.to > slot && report.to > self.from);
        partly.fold(self.promises, |quorum, report| quorum.with(report.node))
    }

    /// The slot after the last one that an earlier leader may have decided: some promise of the quorum reported a vote
    /// for each of them, or they are known to be decided.
    pub(crate) fn end(&self, log: &Log) -> Slot {
        self.best.keys().next_back().map_or(self.from, |last| last.next()).max(log.decided())
    }

    /// Number of slots from `decided` on for which no vote was reported although a later slot has one. The new leader
    /// has to propose a no-op in each of them.
    pub(crate) fn holes(&self, decided: Slot) -> u64 {
        let end = self.best.keys().next_back().map_or(0, |last| last.0 + 1);
        end.saturating_sub(decided.0) - self.best.range(decided..).count() as u64
    }
}
