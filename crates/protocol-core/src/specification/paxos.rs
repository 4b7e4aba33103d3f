//! The specification of single-decree Paxos, Multi-Paxos and CASPaxos (`docs/protocols/paxos-specification.md`).
//!
//! Each slot is one instance of the algorithm in Lamport, "Paxos Made Simple" (2001). Section 2 has its two phases, and
//! section 3 the promise for many slots and the changes of members. In Rystsov, "CASPaxos: Replicated State Machines
//! without logs" (2018), a slot is a register, and each proposal is a function of the value that it would have had to adopt.

mod steps;

pub use steps::{PaxosStep, PaxosVote};

use super::{BrokenRule, RuleChecker, Specification};
use seedfast_boundary::{Incarnation, NodeId, PeerSet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

const OWN_BALLOTS: &str = "uses only its own ballots";
const BEGINS_ONCE: &str = "begins a ballot once";
const PROMISES_HIGHER: &str = "promises no lower ballot";
const REPORTS_VOTES: &str = "reports its last votes";
const PROPOSES_ONCE: &str = "proposes one value in a ballot";
const SAME_ACCEPTORS: &str = "keeps the acceptors of a slot";
const PROMISE_QUORUM: &str = "proposes with a quorum of promises";
const SAFE_VALUE: &str = "proposes a safe value";
const WAS_PROPOSED: &str = "votes for a proposal";
const KEEPS_PROMISES: &str = "keeps its promises";
const VOTE_QUORUM: &str = "decides with a quorum of votes";
const AGREEMENT: &str = "decides one value in a slot";
const RECOVERS_PROMISES: &str = "restarts with its promises";
const RECOVERS_VOTES: &str = "restarts with its votes";
const DISCARDS_DECIDED: &str = "discards only decided slots";

type PaxosVerdict = Result<(), BrokenRule>;

/// Judges each [`PaxosStep<B, V>`] by the guards of the algorithm.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::PaxosSpecification;
/// # #[cfg(feature = "sim")]
/// /// A ballot is a round and its proposer, and a value is a string.
/// fn judged<S: TypedService>(paxos: Protocol<S>) -> Protocol<S> {
///     paxos.specification(PaxosSpecification::<(u64, NodeId), String>::new())
/// }
/// ```
///
#[doc = include_str!("paxos/rules.md")]
#[derive(Clone, Debug)]
pub struct PaxosSpecification<B, V> {
    ballots: BTreeMap<B, SpecifiedBallot>,
    slots: BTreeMap<u64, SpecifiedSlot<B, V>>,
    /// The promises that each node has announced since it got its device, without those that later ones imply.
    promises: BTreeMap<NodeId, Vec<(B, Range<u64>)>>,
}

/// Who has begun a ballot and who has promised it. Slots may use the same ballot independently.
#[derive(Clone, Debug, Default)]
struct SpecifiedBallot {
    prepares: Vec<(NodeId, Incarnation, Range<u64>)>,
    promises: Vec<(NodeId, Range<u64>)>,
}

#[derive(Clone, Debug)]
struct SpecifiedSlot<B, V> {
    proposals: BTreeMap<B, SpecifiedProposal<V>>,
    /// A register changes its value, so it never has `decided`.
    is_register: bool,
    decided: Option<V>,
    /// The ballot that has skipped phase 1. No acceptor would refuse a lower one, so there must never be one.
    unprepared: Option<B>,
}

#[derive(Clone, Debug)]
struct SpecifiedProposal<V> {
    value: V,
    /// They are unknown if a crash has swallowed the proposal's step.
    acceptors: Option<PeerSet>,
    voters: PeerSet,
    /// The voters that have to keep their votes: all but those that voted after the decision, or have lost their disks.
    keepers: PeerSet,
    is_decided: bool,
}

impl<B, V> Default for SpecifiedSlot<B, V> {
    fn default() -> Self {
        SpecifiedSlot { proposals: BTreeMap::new(), is_register: false, decided: None, unprepared: None }
    }
}

impl<B: Ord, V> SpecifiedSlot<B, V> {
    /// Returns the ballot of the last vote that `node` has to keep.
    fn last_vote(&self, node: NodeId) -> Option<&B> {
        let mut proposals = self.proposals.iter().rev();
        proposals.find(|(_, proposal)| proposal.keepers.contains(node)).map(|(ballot, _)| ballot)
    }

    fn count_vote(&mut self, node: NodeId, ballot: &B) {
        let Some(proposal) = self.proposals.get_mut(ballot) else { return };
        proposal.voters = proposal.voters.with(node);
        if self.decided.is_none() {
            proposal.keepers = proposal.keepers.with(node);
        }
    }
}

impl<V> SpecifiedProposal<V> {
    fn new(value: V, acceptors: Option<PeerSet>) -> Self {
        let none = PeerSet::EMPTY;
        SpecifiedProposal { value, acceptors, voters: none, keepers: none, is_decided: false }
    }

    /// Returns the voters whose votes bind later ballots. Recovery from a lost disk needs to restore only decided values.
    fn binding_voters(&self) -> PeerSet {
        if self.is_decided { self.voters } else { self.keepers }
    }

    fn has_quorum(&self) -> bool {
        self.acceptors.is_some_and(|acceptors| self.voters.and(acceptors).len() >= acceptors.majority())
    }
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start < other.end && other.start < one.end
}

/// Returns the highest ballot that is promised in any of `slots`.
fn highest_promise<'a, B: Ord>(promises: &'a [(B, Range<u64>)], slots: &Range<u64>) -> Option<&'a B> {
    promises.iter().filter(|(_, promised)| overlap(promised, slots)).map(|(ballot, _)| ballot).max()
}

/// Returns the last of `votes` in each slot. An acceptor may list all that it has ever cast, in any order.
fn last_listed<B: Ord, V>(votes: &[PaxosVote<B, V>]) -> BTreeMap<u64, &PaxosVote<B, V>> {
    let mut ascending: Vec<_> = votes.iter().collect();
    ascending.sort_by_key(|vote| &vote.ballot);
    ascending.into_iter().map(|vote| (vote.slot, vote)).collect()
}

/// Requires that `ballot` is not below the `highest` that the node has promised. A vote is also a promise for its slot.
fn require_not_below<B: Ord + Debug>(
    rule: &str,
    ballot: &B,
    highest: Option<&B>,
    rules: &mut RuleChecker<'_>,
) -> PaxosVerdict {
    let highest = highest.unwrap_or(ballot);
    rules.require(rule, ballot >= highest, || format!("it has promised or voted in ballot {highest:?}"))
}

fn only(slot: u64) -> Range<u64> {
    slot..slot.saturating_add(1)
}

/// Whether `nodes` include a member of each majority, which is all that phase 1 needs.
fn meets_every_majority(nodes: PeerSet, acceptors: PeerSet) -> bool {
    acceptors.and_not(nodes).len() < acceptors.majority() && !acceptors.is_empty()
}

impl<B, V> Default for PaxosSpecification<B, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<B, V> PaxosSpecification<B, V> {
    /// Returns the specification with all its rules.
    pub fn new() -> Self {
        PaxosSpecification { ballots: BTreeMap::new(), slots: BTreeMap::new(), promises: BTreeMap::new() }
    }
}

impl<B: Ord + Clone + Debug, V: PartialEq + Clone + Debug> PaxosSpecification<B, V> {
    fn prepare(&mut self, ballot: B, slots: Range<u64>, rules: &mut RuleChecker<'_>) -> PaxosVerdict {
        self.require_own(&ballot, &slots, rules)?;
        self.require_not_below_unprepared(&ballot, &slots, rules)?;
        let (node, incarnation) = (rules.node(), rules.incarnation());
        let prepares = &mut self.ballots.entry(ballot).or_default().prepares;
        let is_reused = prepares.iter().any(|(owner, earlier, begun)| {
            *owner == node && *earlier != incarnation && overlap(begun, &slots)
        });
        rules.require(BEGINS_ONCE, !is_reused, || "it began this ballot before its restart".to_owned())?;
        prepares.push((node, incarnation, slots));
        Ok(())
    }

    fn require_not_below_unprepared(
        &self,
        ballot: &B,
        slots: &Range<u64>,
        rules: &mut RuleChecker<'_>,
    ) -> PaxosVerdict {
        let mut states = self.slots.range(slots.start..slots.end.max(slots.start));
        let higher = states.find(|(_, state)| state.unprepared.as_ref() > Some(ballot));
        rules.require(PROMISE_QUORUM, higher.is_none(), || {
            let (slot, state) = higher.expect("the rule is broken");
            let unprepared = state.unprepared.as_ref().expect("it is higher");
            format!("the higher ballot {unprepared:?} has skipped phase 1 in slot {slot}")
        })
    }

    /// Returns another node than `node` that has begun `ballot` in any of `slots`.
    fn other_owner(&self, node: NodeId, ballot: &B, slots: &Range<u64>) -> Option<NodeId> {
        let mut prepares = self.ballots.get(ballot)?.prepares.iter();
        prepares.find(|(owner, _, begun)| *owner != node && overlap(begun, slots)).map(|(owner, ..)| *owner)
    }

    fn require_own(&self, ballot: &B, slots: &Range<u64>, rules: &mut RuleChecker<'_>) -> PaxosVerdict {
        let other = self.other_owner(rules.node(), ballot, slots);
        rules.require(OWN_BALLOTS, other.is_none(), || format!("{} has begun it", other.unwrap_or_default()))
    }

    fn promise(
        &mut self,
        ballot: B,
        slots: Range<u64>,
        votes: Vec<PaxosVote<B, V>>,
        rules: &mut RuleChecker<'_>,
    ) -> PaxosVerdict {
        let node = rules.node();
        for vote in &votes {
            self.reveal(vote, rules)?;
        }
        let promised = self.promises.get(&node).and_then(|promises| highest_promise(promises, &slots));
        let voted = self.last_votes(node, &slots).map(|(_, last)| last).max();
        require_not_below(PROMISES_HIGHER, &ballot, promised.max(voted), rules)?;
        let reported = last_listed(&votes);
        // A resent promise predates the votes of its own ballot, whose value in those slots is already fixed.
        for (slot, last) in self.last_votes(node, &slots).filter(|(_, last)| **last != ballot) {
            // A snapshot may have replaced a decided slot. Its votes still bind the proposer.
            let is_reported = reported.get(slot).is_some_and(|vote| vote.ballot == *last);
            rules.require(REPORTS_VOTES, is_reported || self.decided(*slot).is_some(), || {
                format!("its last vote in slot {slot} is in ballot {last:?}")
            })?;
        }
        let promises = self.promises.entry(node).or_default();
        promises
            .retain(|(old, covered)| *old > ballot || covered.start < slots.start || covered.end > slots.end);
        promises.push((ballot.clone(), slots.clone()));
        self.ballots.entry(ballot).or_default().promises.push((node, slots));
        Ok(())
    }

    /// Counts a vote that a promise reports. It may be new, because a crash can fall between a sync and its message.
    fn reveal(&mut self, vote: &PaxosVote<B, V>, rules: &mut RuleChecker<'_>) -> PaxosVerdict {
        let PaxosVote { slot, ballot, value } = vote;
        let node = rules.node();
        let is_decided = self.decided(*slot) == Some(value);
        // A leader that syncs its own vote first can lose the step of its proposal in the same way.
        if !is_decided
            && self.proposed(*slot, ballot).is_none()
            && rules.incarnation().0 > 1
            && self.other_owner(node, ballot, &only(*slot)).is_none()
        {
            self.slot(*slot).proposals.insert(ballot.clone(), SpecifiedProposal::new(value.clone(), None));
        }
        let was_proposed = self.proposed(*slot, ballot) == Some(value);
        rules.require(REPORTS_VOTES, was_proposed || is_decided, || {
            format!("ballot {ballot:?} has not proposed {value:?} in slot {slot}")
        })?;
        if was_proposed {
            self.slot(*slot).count_vote(node, ballot);
        }
        Ok(())
    }

    /// Checks a proposal of `value` by a node that has chosen `adopted` in phase 1.
    fn propose(
        &mut self,
        vote: PaxosVote<B, V>,
        adopted: &V,
        acceptors: PeerSet,
        rules: &mut RuleChecker<'_>,
    ) -> PaxosVerdict {
        let PaxosVote { slot, ballot, value } = vote;
        self.require_own(&ballot, &only(slot), rules)?;
        // A sole acceptor sends nothing, so it may lead before its promise is durable, and only its vote commits it.
        if acceptors == PeerSet::one(rules.node()) {
            let proposals = &mut self.slot(slot).proposals;
            proposals.retain(|other, proposal| *other != ballot || !proposal.voters.is_empty());
        }
        let former = self.proposed(slot, &ballot);
        rules.require(PROPOSES_ONCE, former.is_none_or(|former| *former == value), || {
            format!("this ballot has proposed {:?}", former.expect("the rule is broken"))
        })?;
        // Any ballot may repeat a decided value, as a leader does for a follower that lags.
        if former.is_none() && self.decided(slot) != Some(&value) {
            self.require_safe(&ballot, slot, adopted, acceptors, rules)?;
        }
        let proposal = self.slot(slot).proposals.entry(ballot);
        proposal.or_insert_with(|| SpecifiedProposal::new(value, None)).acceptors.get_or_insert(acceptors);
        Ok(())
    }

    /// Requires the promises of a quorum that has voted for no other value since `adopted` was last proposed. A node
    /// that has promised `ballot` casts no lower vote, so its votes are still those that it had to report.
    fn require_safe(
        &mut self,
        ballot: &B,
        slot: u64,
        adopted: &V,
        acceptors: PeerSet,
        rules: &mut RuleChecker<'_>,
    ) -> PaxosVerdict {
        self.require_not_below_unprepared(ballot, &only(slot), rules)?;
        let promises = self.ballots.get(ballot).into_iter().flat_map(|phase| &phase.promises);
        let promisers = promises.filter(|(_, slots)| slots.contains(&slot)).map(|(node, _)| *node).collect();
        let promisers = if acceptors == PeerSet::one(rules.node()) { acceptors } else { promisers };
        let precedes_all_prepared = self.ballots.keys().next().is_none_or(|lowest| ballot < lowest);
        let state = self.slot(slot);
        if !state.is_register {
            let first = state.proposals.values().find_map(|proposal| proposal.acceptors).unwrap_or(acceptors);
            rules.require(SAME_ACCEPTORS, first == acceptors, || {
                format!("another ballot has used {first:?}")
            })?;
        }
        let mut lower = state.proposals.range(..ballot).rev().peekable();
        // A fixed first leader may skip phase 1, because there is no lower ballot to ask about.
        let is_first = precedes_all_prepared && lower.peek().is_none();
        let is_prepared = meets_every_majority(promisers, acceptors);
        rules.require(PROMISE_QUORUM, is_first || is_prepared, || {
            format!("its ballot has the promises of {promisers:?} in this slot")
        })?;
        if is_first && !is_prepared {
            state.unprepared = Some(ballot.clone());
        }
        let mut unbound = promisers;
        let binding = lower.take_while(|(_, proposal)| proposal.value != *adopted).find(|(_, proposal)| {
            unbound = unbound.and_not(proposal.binding_voters());
            unbound != promisers && !meets_every_majority(unbound, acceptors)
        });
        rules.require(SAFE_VALUE, binding.is_none(), || {
            let (lower, proposal) = binding.expect("the rule is broken");
            format!("its quorum has a vote for {:?} in ballot {lower:?}", proposal.value)
        })
    }

    fn vote(&mut self, ballot: &B, slot: u64, rules: &mut RuleChecker<'_>) -> PaxosVerdict {
        let node = rules.node();
        let state = self.slots.entry(slot).or_default();
        let voters = state.proposals.get(ballot).map(|proposal| proposal.voters);
        rules.require(WAS_PROPOSED, voters.is_some(), || "no node has proposed in this ballot".to_owned())?;
        if !voters.is_some_and(|voters| voters.contains(node)) {
            let promised = self.promises.get(&node).and_then(|all| highest_promise(all, &only(slot)));
            require_not_below(KEEPS_PROMISES, ballot, promised.max(state.last_vote(node)), rules)?;
        }
        state.count_vote(node, ballot);
        Ok(())
    }

    fn decide(&mut self, slot: u64, value: V, rules: &mut RuleChecker<'_>) -> PaxosVerdict {
        let state = self.slot(slot);
        if let Some(decided) = &state.decided {
            return rules.require(AGREEMENT, *decided == value, || format!("a node has decided {decided:?}"));
        }
        let mut proposals = state.proposals.values_mut().rev().filter(|proposal| proposal.value == value);
        let chosen = proposals.find(|proposal| proposal.has_quorum());
        rules.require(VOTE_QUORUM, chosen.is_some(), || {
            "no majority has durably voted for this value in one ballot".to_owned()
        })?;
        if let Some(chosen) = chosen {
            chosen.is_decided = true;
        }
        if !state.is_register {
            state.decided = Some(value);
        }
        Ok(())
    }

    /// A restart is no step of Paxos, so it must leave every promise and every vote in force.
    fn recover(
        &self,
        mut promises: Vec<(B, Range<u64>)>,
        votes: &[PaxosVote<B, V>],
        first_slot: u64,
        rules: &mut RuleChecker<'_>,
    ) -> PaxosVerdict {
        let undecided = self.slots.range(..first_slot).find(|(_, state)| state.decided.is_none());
        rules.require(DISCARDS_DECIDED, undecided.is_none(), || {
            format!("no node has decided slot {}", undecided.expect("the rule is broken").0)
        })?;
        let kept = last_listed(votes);
        // An acceptor that has stored the decided value needs nothing else of its slot.
        let is_settled = |slot: u64| {
            slot < first_slot || kept.get(&slot).is_some_and(|vote| self.decided(slot) == Some(&vote.value))
        };
        for (slot, last) in self.last_votes(rules.node(), &(0..u64::MAX)) {
            let is_kept = kept.get(slot).is_some_and(|vote| {
                vote.ballot >= *last
                    && self.proposed(*slot, &vote.ballot).is_none_or(|value| *value == vote.value)
            });
            rules.require(RECOVERS_VOTES, is_kept || is_settled(*slot), || {
                format!("it has lost its vote of ballot {last:?} in slot {slot}")
            })?;
        }
        promises.extend(votes.iter().map(|vote| (vote.ballot.clone(), only(vote.slot))));
        for (ballot, slots) in self.promises.get(&rules.node()).into_iter().flatten() {
            // The recovered promise can drop only where one of its ranges ends.
            let edges = promises.iter().map(|(_, kept)| kept.end).chain([slots.start, first_slot]);
            let lost = edges
                .filter(|slot| slots.contains(slot) && !is_settled(*slot))
                .find(|slot| highest_promise(&promises, &only(*slot)) < Some(ballot));
            rules.require(RECOVERS_PROMISES, lost.is_none(), || {
                format!("it has lost its promise of ballot {ballot:?} in slot {}", lost.unwrap_or_default())
            })?;
        }
        Ok(())
    }

    fn slot(&mut self, slot: u64) -> &mut SpecifiedSlot<B, V> {
        self.slots.entry(slot).or_default()
    }

    fn last_votes(&self, node: NodeId, slots: &Range<u64>) -> impl Iterator<Item = (&u64, &B)> {
        let states = self.slots.range(slots.start..slots.end.max(slots.start));
        states.filter_map(move |(slot, state)| Some((slot, state.last_vote(node)?)))
    }

    fn proposed(&self, slot: u64, ballot: &B) -> Option<&V> {
        Some(&self.slots.get(&slot)?.proposals.get(ballot)?.value)
    }

    fn decided(&self, slot: u64) -> Option<&V> {
        self.slots.get(&slot)?.decided.as_ref()
    }
}

impl<B, V> Specification for PaxosSpecification<B, V>
where
    B: Ord + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
    V: PartialEq + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    type Step = PaxosStep<B, V>;

    const NAME: &'static str = "Paxos";
    const REQUIRED_STEPS: &'static [&'static str] = &["Votes", "Decides"];
    const ALTERNATIVE_STEPS: &'static [&'static str] = &["Proposes", "Replaces"];
    const PAGE: Option<&'static str> = Some("docs/protocols/paxos-specification.md");
    const RULES: &'static [&'static str] = &[
        OWN_BALLOTS,
        BEGINS_ONCE,
        PROMISES_HIGHER,
        REPORTS_VOTES,
        PROPOSES_ONCE,
        SAME_ACCEPTORS,
        PROMISE_QUORUM,
        SAFE_VALUE,
        WAS_PROPOSED,
        KEEPS_PROMISES,
        VOTE_QUORUM,
        AGREEMENT,
        RECOVERS_PROMISES,
        RECOVERS_VOTES,
        DISCARDS_DECIDED,
    ];

    fn step(&mut self, step: Self::Step, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        match step {
            PaxosStep::Prepares { ballot, slots } => self.prepare(ballot, slots, rules),
            PaxosStep::Promises { ballot, slots, votes } => self.promise(ballot, slots, votes, rules),
            PaxosStep::Proposes { ballot, slot, value, acceptors } => {
                let adopted = value.clone();
                self.propose(PaxosVote { slot, ballot, value }, &adopted, acceptors, rules)
            }
            PaxosStep::Replaces { ballot, slot, old, new, acceptors } => {
                self.slot(slot).is_register = true;
                self.propose(PaxosVote { slot, ballot, value: new }, &old, acceptors, rules)
            }
            PaxosStep::Votes { ballot, slot } => self.vote(&ballot, slot, rules),
            PaxosStep::Decides { slot, value } => self.decide(slot, value, rules),
            PaxosStep::Recovers { promises, votes, first_slot } => {
                self.recover(promises, &votes, first_slot, rules)
            }
        }
    }

    fn lose_data(&mut self, node: NodeId) {
        self.promises.remove(&node);
        for phase in self.ballots.values_mut() {
            phase.prepares.retain(|(owner, ..)| *owner != node);
        }
        for proposal in self.slots.values_mut().flat_map(|state| state.proposals.values_mut()) {
            proposal.keepers = proposal.keepers.without(node);
        }
    }
}

#[cfg(test)]
mod tests;
