//! The safety rules of Raft. Sections and figures are those of Ongaro and Ousterhout, "In Search of an Understandable
//! Consensus Algorithm (Extended Version)", 2014. "Dissertation" is Ongaro's "Consensus: Bridging Theory and Practice".
//!
//! An index and a term identify an entry and all entries before it (section 5.3). So the logs of all leaders form one
//! tree, each node's log is the path to its last entry, and snapshots need no state of their own.

mod rules;
mod state;
mod steps;
#[cfg(test)]
mod tests;

pub use steps::RaftStep;

use super::{BrokenRule, RuleChecker, Specification};
use seedfast_boundary::{NodeId, PeerSet};
use state::{BegunRead, LeaderTerm, LogPosition, LogTree, RaftNodeView, VoterSet, of_node};
use std::collections::BTreeMap;

type RuleResult = Result<(), BrokenRule>;

/// The specification of Raft, for nodes that report each [`RaftStep`]. `docs/protocols/raft-specification.md` is the guide.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::RaftSpecification;
/// # #[cfg(feature = "sim")]
/// fn judged<S: TypedService>(raft: Protocol<S>) -> Protocol<S> {
///     raft.specification(RaftSpecification::new())
/// }
/// ```
///
#[doc = include_str!("raft/rules.md")]
#[derive(Clone, Debug, Default)]
pub struct RaftSpecification {
    /// The number of steps so far, which orders reads and their confirmations.
    now: u64,
    tree: LogTree,
    /// By their ids.
    nodes: Vec<RaftNodeView>,
    /// By term and voter: the candidate, and what the voter had acknowledged. A lost disk does not take a vote back.
    votes: BTreeMap<(u64, NodeId), (NodeId, LogPosition)>,
    first_voters: Option<VoterSet>,
}

impl Specification for RaftSpecification {
    type Step = RaftStep;

    const NAME: &'static str = "Raft";

    const REQUIRED_STEPS: &'static [&'static str] = RaftStep::REQUIRED;
    const PAGE: Option<&'static str> = Some("docs/protocols/raft-specification.md");
    const RULES: &'static [&'static str] = rules::NAMES;

    fn step(&mut self, step: RaftStep, rules: &mut RuleChecker<'_>) -> RuleResult {
        self.now += 1;
        let own = self.own_mut(rules);
        own.note_step(rules.at());
        let has_recovered = own.incarnation == Some(rules.incarnation());
        rules.require(
            "recovers first",
            has_recovered || matches!(step, RaftStep::Recovers { .. }),
            || "it has not reported `Recovers` since it started".to_owned(),
        )?;
        match step {
            RaftStep::Recovers { term, vote, last_index, last_term } => {
                self.recover(term, vote, LogPosition { term: last_term, index: last_index }, rules)
            }
            RaftStep::Votes { term, candidate } => self.vote(term, candidate, rules),
            RaftStep::Leads { term } => self.lead(term, self.own(rules).last, rules),
            RaftStep::Appends { index, terms } => self.append(index, &terms, rules),
            RaftStep::Installs { index, term } => self.install(LogPosition { term, index }, rules),
            RaftStep::Acknowledges { term, index } => self.acknowledge(term, index, rules),
            RaftStep::Commits { index } => self.commit(index, rules),
            RaftStep::ChangesMembers { index, voters, outgoing } => {
                self.change_members(VoterSet { index, voters, outgoing }, rules)
            }
            RaftStep::Follows { term } => self.follow(term, 0, rules),
            RaftStep::BeginsRead { id } => self.begin_read(id, rules),
            RaftStep::GrantsRead { id, index } => self.grant_read(id, index, rules),
        }
    }

    fn lose_data(&mut self, node: NodeId) {
        *of_node(&mut self.nodes, node) = RaftNodeView::default();
    }
}

impl RaftSpecification {
    /// Returns the specification, with all its rules.
    pub fn new() -> Self {
        Self::default()
    }

    fn own(&self, rules: &RuleChecker<'_>) -> &RaftNodeView {
        &self.nodes[usize::from(rules.node().0)]
    }

    fn own_mut(&mut self, rules: &RuleChecker<'_>) -> &mut RaftNodeView {
        of_node(&mut self.nodes, rules.node())
    }

    /// Returns the last term that this incarnation has led.
    fn own_term(&self, rules: &RuleChecker<'_>) -> Option<(u64, &LeaderTerm)> {
        let term = *self.own(rules).led.last()?;
        Some((term, self.tree.get(term)?))
    }

    /// Figure 2: a node rejects what belongs to an earlier term, and a leader steps down.
    fn require_current(&self, term: u64, rules: &mut RuleChecker<'_>) -> RuleResult {
        let current = self.own(rules).term;
        rules.require("acts in no earlier term", term >= current, || {
            format!("it acts in term {term}, and has reached term {current}")
        })
    }

    fn own_entry(&self, index: u64, rules: &mut RuleChecker<'_>) -> Result<LogPosition, BrokenRule> {
        let last = self.own(rules).last;
        rules.require("has the entries that it names", index <= last.index, || {
            format!("its log ends at {last}")
        })?;
        Ok(self.tree.entry(last, index))
    }

    /// Figure 2: the term, the vote and the log are on stable storage before a node responds.
    fn recover(
        &mut self,
        term: u64,
        vote: Option<NodeId>,
        last: LogPosition,
        rules: &mut RuleChecker<'_>,
    ) -> RuleResult {
        let node = rules.node();
        let former = std::mem::take(self.own_mut(rules));
        let keeps = |given| vote.is_some_and(|stored| stored == given || self.has_won(term, stored));
        let has_vote = term == former.term && former.vote.is_none_or(keeps);
        let is_own_vote = term == former.term && self.is_unused_own_vote(term, node);
        let rule = if is_own_vote { "keeps a vote for itself" } else { "recovers its term and vote" };
        rules.require(rule, term > former.term || has_vote, || match former.vote {
            Some(candidate) => format!("it has voted for {candidate} in term {}", former.term),
            None => format!("it has reached term {}", former.term),
        })?;
        for &led in &former.led {
            let is_lost = led > term.max(last.term);
            let has_followers = self.tree.get(led).is_some_and(LeaderTerm::has_followers);
            rules.require("recovers its term and vote", !(is_lost && has_followers), || {
                format!("other nodes have followed it in term {led}")
            })?;
            // An only voter wins and commits before anything is durable. What it loses unseen has never happened.
            self.tree.revoke_local_commit(led, last);
            if is_lost {
                self.tree.remove(led);
            }
        }
        if self.tree.latest().is_none() && last.index > 0 {
            self.tree.insert(last.term, LeaderTerm::founding(last));
        }
        rules.require("logs match", self.tree.exists(last), || format!("no leader has appended {last}"))?;
        let acknowledged = former.acknowledged;
        rules.require("recovers acknowledged entries", self.tree.contains(last, acknowledged), || {
            format!("it has acknowledged {acknowledged}")
        })?;
        let incarnation = Some(rules.incarnation());
        *self.own_mut(rules) =
            RaftNodeView { incarnation, term, vote, last, acknowledged, ..RaftNodeView::default() };
        // A crash may have discarded the steps of a write that became durable.
        if let Some(candidate) = vote {
            self.votes.insert((term, node), (candidate, acknowledged));
        }
        if last.term == term { self.acknowledge(term, last.index, rules) } else { Ok(()) }
    }

    /// Section 5.2.
    fn vote(&mut self, term: u64, candidate: NodeId, rules: &mut RuleChecker<'_>) -> RuleResult {
        self.require_current(term, rules)?;
        let own = self.own_mut(rules);
        own.term = term;
        own.vote = Some(candidate);
        let vote = (candidate, own.acknowledged);
        let is_own_vote = self.is_unused_own_vote(term, rules.node());
        let rule = if is_own_vote { "keeps a vote for itself" } else { "votes once in a term" };
        let given = self.votes.insert((term, rules.node()), vote).map_or(candidate, |(given, _)| given);
        let is_allowed = given == candidate || self.has_won(term, candidate);
        rules.require(rule, is_allowed, || format!("it has voted for {given}"))
    }

    /// A vote for the winner elects no other node, so some variants store the leader of a term as their vote.
    fn has_won(&self, term: u64, node: NodeId) -> bool {
        self.tree.get(term).is_some_and(|state| state.leader == Some(node))
    }

    /// No other node counts the vote of a candidate that has lost, so some variants take it back.
    fn is_unused_own_vote(&self, term: u64, node: NodeId) -> bool {
        !self.has_won(term, node)
            && self.votes.get(&(term, node)).is_some_and(|(candidate, _)| *candidate == node)
    }

    /// Returns the voters of a candidate, each with what it had acknowledged.
    fn voters(&self, term: u64, candidate: NodeId) -> impl Iterator<Item = (NodeId, LogPosition)> {
        let votes = self.votes.range((term, NodeId(0))..=(term, NodeId(u8::MAX)));
        votes.filter(move |(_, vote)| vote.0 == candidate).map(|((_, voter), vote)| (*voter, vote.1))
    }

    /// Returns the term that a node would begin with this log, and its votes.
    fn candidacy(&self, term: u64, log: LogPosition, rules: &RuleChecker<'_>) -> (LeaderTerm, PeerSet) {
        let founders = VoterSet { index: 0, voters: rules.founders(), outgoing: PeerSet::EMPTY };
        let first_voters = self.first_voters.unwrap_or(founders);
        let votes = self.voters(term, rules.node()).map(|(voter, _)| voter).collect();
        let mut won = self.tree.branch(rules.node(), log, first_voters, rules.at());
        won.note_candidacy(self.own(rules).committed.index);
        (won, votes)
    }

    /// Sections 5.2 and 5.4.1, with Election Safety and Leader Completeness of figure 3.
    fn lead(&mut self, term: u64, log: LogPosition, rules: &mut RuleChecker<'_>) -> RuleResult {
        let node = rules.node();
        if self.own(rules).led.contains(&term) {
            return Ok(());
        }
        self.require_current(term, rules)?;
        self.own_mut(rules).led.push(term);
        if let Some(former) = self.tree.get(term) {
            // A restarted leader may resume its term if it still has all its entries.
            let resumes = former.leader == Some(node) && former.last == log;
            return rules.require("one leader in a term", resumes, || match former.leader {
                Some(leader) => format!("{leader} has led it, with a log that ends at {}", former.last),
                None => "the founders' first entries have this term".to_owned(),
            });
        }
        rules.require("acts in no earlier term", term > log.term, || format!("its log ends at {log}"))?;
        let (won, votes) = self.candidacy(term, log, rules);
        require_quorum("is elected by a quorum", &won, votes, log.index, rules)?;
        for (voter, acknowledged) in self.voters(term, node) {
            rules.require("is as up to date as its voters", log >= acknowledged, || {
                format!("its log ends at {log}, and its voter {voter} has acknowledged {acknowledged}")
            })?;
        }
        // Votes can arrive late, so later terms may already have commits.
        let committed = self.tree.committed_before(term);
        rules.require("leader has all commits", self.tree.contains(log, committed), || {
            format!("its log ends at {log}, and lacks the committed {committed}")
        })?;
        for other in self.nodes.iter_mut().filter(|other| other.term <= term) {
            other.acknowledged = self.tree.common(other.acknowledged, log);
        }
        self.tree.insert(term, won);
        Ok(())
    }

    /// Section 5.3, with Log Matching of figure 3.
    fn append(&mut self, first: u64, terms: &[u64], rules: &mut RuleChecker<'_>) -> RuleResult {
        let node = rules.node();
        let mut last = self.own_entry(first.saturating_sub(1), rules)?;
        for (offset, &term) in (0..).zip(terms) {
            let entry = LogPosition { term, index: first.saturating_add(offset) };
            // The adapter of a library may notice an election only after the first entry.
            if self.tree.get(term).is_none() {
                let (won, votes) = self.candidacy(term, last, rules);
                if won.has_quorum(votes) {
                    self.lead(term, last, rules)?;
                }
            }
            if self.own_term(rules).is_some_and(|(led, state)| led == term && entry.index > state.last.index)
            {
                self.require_current(term, rules)?;
                self.tree.extend(entry);
            }
            rules.require("logs match", self.tree.exists(entry), || {
                format!("no leader has appended {entry}")
            })?;
            let previous = self.tree.entry(entry, entry.index.saturating_sub(1));
            rules.require("logs match", previous == last, || {
                format!("it puts {entry} after {last}, and its leader has put it after {previous}")
            })?;
            if let Some(state) = self.tree.get_mut(term) {
                state.note_copy(node);
            }
            last = entry;
        }
        self.replace_log(last, rules)
    }

    /// Section 7.
    fn install(&mut self, last: LogPosition, rules: &mut RuleChecker<'_>) -> RuleResult {
        let committed = self.tree.committed();
        rules.require("installs only committed entries", self.tree.contains(committed, last), || {
            format!("the last committed entry is {committed}")
        })?;
        self.replace_log(last, rules)?;
        self.own_mut(rules).committed = last;
        Ok(())
    }

    /// Leader Append-Only of figure 3. A follower deletes only entries that conflict with those of a later leader (figure 2).
    fn replace_log(&mut self, last: LogPosition, rules: &mut RuleChecker<'_>) -> RuleResult {
        let own = self.own(rules);
        if own.led.last().is_some_and(|led| self.tree.latest() == Some(*led)) {
            rules.require("leader only appends", self.tree.contains(last, own.last), || {
                format!("it is the latest leader, and discards {}", own.last)
            })?;
        }
        rules.require("keeps acknowledged entries", self.tree.contains(last, own.acknowledged), || {
            format!("it discards {}, which it has acknowledged", own.acknowledged)
        })?;
        rules.require("commits agree", self.tree.contains(last, own.committed), || {
            format!("it discards {}, which it has committed", own.committed)
        })?;
        self.own_mut(rules).last = last;
        Ok(())
    }

    /// Notes a response that accepts the leader of `term`, and has its entries up to `index`.
    fn follow(&mut self, term: u64, index: u64, rules: &mut RuleChecker<'_>) -> RuleResult {
        self.require_current(term, rules)?;
        if let Some(state) = self.tree.get_mut(term) {
            state.note_response(rules.node(), index, self.now);
        }
        Ok(())
    }

    /// Section 5.3: a successful response means that the logs are equal up to its index.
    fn acknowledge(&mut self, term: u64, index: u64, rules: &mut RuleChecker<'_>) -> RuleResult {
        self.follow(term, index, rules)?;
        let leader_log = self.tree.get(term).map(|state| state.last).unwrap_or_default();
        rules.require("has the entries that it names", index <= leader_log.index, || {
            format!("the log of that term's leader ends at {leader_log}")
        })?;
        // While the step waited for the device, a later leader may have replaced some of these entries.
        let entry = self.tree.entry(leader_log, index);
        let due = self.tree.after(term).fold(entry, |due, (_, later)| self.tree.common(due, later.inherited));
        let last = self.own(rules).last;
        rules.require("has the entries that it names", self.tree.contains(last, due), || {
            format!("its log ends at {last}, and lacks {due}")
        })?;
        let own = self.own_mut(rules);
        if term > own.term {
            own.term = term;
            own.vote = None;
        }
        own.acknowledged = own.acknowledged.max(due);
        Ok(())
    }

    /// State Machine Safety of figure 3.
    fn commit(&mut self, index: u64, rules: &mut RuleChecker<'_>) -> RuleResult {
        let entry = self.own_entry(index, rules)?;
        let committed = self.tree.committed();
        if index > committed.index {
            self.decide(entry, rules)?;
        }
        let shared = index.min(committed.index);
        let ours = self.tree.entry(entry, shared);
        let theirs = self.tree.entry(committed, shared);
        rules.require("commits agree", ours == theirs, || {
            format!("it has {ours}, and {theirs} is committed")
        })?;
        let own = self.own_mut(rules);
        own.committed = own.committed.max(entry);
        Ok(())
    }

    /// Sections 5.3 and 5.4.2, for an entry that no node has committed yet.
    fn decide(&mut self, entry: LogPosition, rules: &mut RuleChecker<'_>) -> RuleResult {
        let Some((term, state)) =
            self.own_term(rules).filter(|(_, state)| self.tree.contains(state.last, entry))
        else {
            return rules
                .require("commits with a quorum", false, || format!("no leader has committed {entry}"));
        };
        self.require_current(term, rules)?;
        // Figure 8: an entry of an earlier term can be overwritten although a quorum has it.
        rules.require(
            "commits by an entry of its term",
            entry.term == term || state.is_only_voter(),
            || format!("it leads term {term}, and counts the copies of {entry}"),
        )?;
        let copies = state.copies(entry.index);
        require_quorum("commits with a quorum", state, copies, entry.index, rules)?;
        for (later, state) in self.tree.after(term) {
            rules.require("leader has all commits", self.tree.contains(state.inherited, entry), || {
                format!("the leader of term {later} lacks {entry}")
            })?;
        }
        self.tree.commit(term, entry);
        Ok(())
    }

    /// Section 6, and chapter 4 of the dissertation.
    fn change_members(&mut self, new: VoterSet, rules: &mut RuleChecker<'_>) -> RuleResult {
        if new.index == 0 {
            self.first_voters = Some(new);
            return Ok(());
        }
        let term = self.own_entry(new.index, rules)?.term;
        // A follower's report, a repeated one and a change of learners say nothing new.
        let Some((_, state)) =
            self.own_term(rules).filter(|(led, state)| *led == term && state.is_changed_by(new))
        else {
            return Ok(());
        };
        let old = state.voters();
        // An adapter may report a commit after the change that it has permitted, so a quorum of copies is enough.
        let first_own = state.inherited.index.saturating_add(1);
        let is_committed = |index: u64| {
            index <= self.tree.committed().index || state.has_quorum(state.copies(index.max(first_own)))
        };
        rules.require("changes members one at a time", is_committed(old.index), || {
            format!("the change to {old} at index {} is not committed", old.index)
        })?;
        // Otherwise an uncommitted change of a former leader may still win, and the two can differ in two nodes.
        if old.outgoing.is_empty() && new.outgoing.is_empty() {
            rules.require("commits before it changes members", is_committed(first_own), || {
                format!("it has committed no entry of term {term}")
            })?;
        }
        rules
            .require("old and new quorums overlap", old.overlaps(new), || format!("the voters were {old}"))?;
        self.tree.change_voters(term, new);
        Ok(())
    }

    /// Of the reads that share an id, the latest counts: it must not join a confirmation that is already in flight.
    fn begin_read(&mut self, id: u64, rules: &RuleChecker<'_>) -> RuleResult {
        let began = self.now;
        let own = self.own_mut(rules);
        let read = BegunRead { began, not_before: own.stepped_before, committed: own.committed.index };
        own.reads.insert(id, read);
        Ok(())
    }

    /// Section 8, and section 6.4 of the dissertation.
    fn grant_read(&mut self, id: u64, index: u64, rules: &mut RuleChecker<'_>) -> RuleResult {
        let read = self.own(rules).reads.get(&id);
        let (Some(read), Some((term, state))) = (read, self.own_term(rules)) else {
            return rules.require("reads as the latest leader", false, || {
                "it has not reported `Leads`, or no `BeginsRead` with this id".to_owned()
            });
        };
        // A new leader cannot know which of the entries that it has inherited are committed.
        let due = read.committed.max(state.inherited.index);
        let followers = state.followers_since(read.began).with(rules.node());
        let voters = state.voters();
        let describe =
            || format!("of the voters {voters}, only {followers:?} have followed it since the read began");
        rules.require("confirms a read with a quorum", state.has_quorum(followers), describe)?;
        // A read under a lease counts no voters.
        if rules.is_on("confirms a read with a quorum") {
            rules.require("counts the latest voters", state.has_latest_quorum(followers, due), describe)?;
            rules.require(
                "applies a committed change",
                state.has_applied_quorum(followers, due),
                describe,
            )?;
        }
        let successor =
            self.tree.after(term).find(|(_, later)| later.elected < read.not_before).map(|(later, _)| later);
        rules.require("reads as the latest leader", successor.is_none(), || {
            format!(
                "it leads term {term}, and term {} had a leader before the read began",
                successor.unwrap_or(term)
            )
        })?;
        rules.require("reads all earlier commits", index >= due, || {
            format!("the entries up to {due} may have been committed before the read began")
        })
    }
}

/// Checks the quorum of an election, or of the commit of `index`.
///
/// A change counts as soon as it is in the log (section 6). Some variants wait until it is applied, so `rule` also accepts
/// the voters before the latest change. One rule of its own demands the latest at once, and another after the commit.
fn require_quorum(
    rule: &str,
    state: &LeaderTerm,
    nodes: PeerSet,
    index: u64,
    rules: &mut RuleChecker<'_>,
) -> RuleResult {
    let hint = if nodes.contains(rules.node()) { "" } else { " (its own needs a step too)" };
    let describe =
        || format!("the voters are {}, and it has the durable support of {nodes:?}{hint}", state.voters());
    rules.require(rule, state.has_quorum(nodes), describe)?;
    rules.require("counts the latest voters", state.has_latest_quorum(nodes, index), describe)?;
    // Without `rule`, quorums need not be majorities.
    let is_applied = state.has_applied_quorum(nodes, index) || !rules.is_on(rule);
    rules.require("applies a committed change", is_applied, describe)
}
