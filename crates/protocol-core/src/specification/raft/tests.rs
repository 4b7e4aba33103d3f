//! Each rule rejects its mistake, and correct variants pass.

use super::RaftStep::{self, *};
use super::{RaftSpecification, RuleResult};
use crate::specification::{RuleChecker, RuleTally, Specification, StepOrigin};
use seedfast_boundary::{Duration, Incarnation, Instant, NodeId, PeerSet};

#[derive(Clone)]
struct SteppedRaft {
    specification: RaftSpecification,
    rules: Vec<RuleTally>,
    founders: PeerSet,
    incarnations: [u32; 6],
    now: Instant,
}

fn set(nodes: &[u8]) -> PeerSet {
    nodes.iter().copied().map(NodeId).collect()
}

fn appends(index: u64, terms: &[u64]) -> RaftStep {
    Appends { index, terms: terms.to_vec() }
}

fn votes(term: u64, candidate: u8) -> RaftStep {
    Votes { term, candidate: NodeId(candidate) }
}

fn recovers(term: u64, vote: Option<u8>, last_index: u64, last_term: u64) -> RaftStep {
    Recovers { term, vote: vote.map(NodeId), last_index, last_term }
}

fn changes(index: u64, voters: &[u8], outgoing: &[u8]) -> RaftStep {
    ChangesMembers { index, voters: set(voters), outgoing: set(outgoing) }
}

impl SteppedRaft {
    /// Starts six empty nodes, of which the first ones are the founders.
    fn new(founders: usize) -> Self {
        let mut raft = SteppedRaft {
            specification: RaftSpecification::new(),
            rules: RuleTally::all_of::<RaftSpecification>(),
            founders: PeerSet::first(founders),
            incarnations: [0; 6],
            now: Instant::default(),
        };
        raft.take(&[0, 1, 2, 3, 4, 5], recovers(0, None, 0, 0));
        raft
    }

    /// Of three nodes, n0 leads term 1. It has committed entry 1 with n1, and appended entry 2.
    fn led() -> Self {
        let mut raft = SteppedRaft::new(3);
        raft.elect(1, &[0, 1]);
        raft.replicate(1, 1, &[0, 1]);
        raft.take(&[0], Commits { index: 1 });
        raft.take(&[0], appends(2, &[1]));
        raft
    }

    fn without(mut self, rule: &str) -> Self {
        self.rules.iter_mut().find(|tally| tally.name == rule).unwrap().is_on = false;
        self
    }

    fn step(&mut self, node: u8, step: RaftStep) -> RuleResult {
        let incarnation = &mut self.incarnations[usize::from(node)];
        *incarnation += u32::from(matches!(step, Recovers { .. }));
        self.now += Duration::from_millis(1);
        let origin = StepOrigin {
            node: NodeId(node),
            at: self.now,
            incarnation: Incarnation(*incarnation),
            founders: self.founders,
            members: self.founders,
        };
        self.specification.step(step, &mut RuleChecker { origin, rules: &mut self.rules })
    }

    #[track_caller]
    fn take(&mut self, nodes: &[u8], step: RaftStep) {
        for &node in nodes {
            assert_eq!(self.step(node, step.clone()), Ok(()));
        }
    }

    /// Leaves the state as it is.
    #[track_caller]
    fn rejects(&self, node: u8, step: RaftStep, rule: &str) {
        assert_eq!(self.clone().step(node, step).map_err(|broken| broken.rule), Err(rule));
    }

    /// The first of the voters wins.
    #[track_caller]
    fn elect(&mut self, term: u64, voters: &[u8]) {
        self.take(voters, votes(term, voters[0]));
        self.take(&voters[..1], Leads { term });
    }

    #[track_caller]
    fn replicate(&mut self, term: u64, index: u64, nodes: &[u8]) {
        self.take(nodes, appends(index, &[term]));
        self.take(nodes, Acknowledges { term, index });
    }
}

#[test]
fn a_leader_needs_the_only_votes_of_a_quorum() {
    let mut raft = SteppedRaft::led();
    raft.rejects(1, votes(1, 2), "votes once in a term");
    raft.rejects(2, Leads { term: 1 }, "one leader in a term");
    raft.take(&[1, 1, 4], votes(2, 1));
    raft.rejects(1, Leads { term: 2 }, "is elected by a quorum");
    raft.rejects(1, Acknowledges { term: 1, index: 1 }, "acts in no earlier term");
    raft.rejects(1, Follows { term: 1 }, "acts in no earlier term");
}

#[test]
fn a_variant_may_take_back_the_vote_of_a_candidate_that_has_not_won() {
    let mut raft = SteppedRaft::led();
    raft.take(&[1, 2], votes(2, 1));
    raft.rejects(1, votes(2, 0), "keeps a vote for itself");
    raft.rejects(1, recovers(2, None, 1, 1), "keeps a vote for itself");
    let mut raft = raft.without("keeps a vote for itself");
    raft.rejects(0, votes(1, 1), "votes once in a term");
    raft.take(&[1], votes(2, 0));
    raft.rejects(1, Leads { term: 2 }, "is elected by a quorum");
}

#[test]
fn a_node_may_store_the_winner_as_its_vote() {
    let mut raft = SteppedRaft::led();
    raft.take(&[2], votes(2, 0));
    raft.take(&[0, 1], votes(2, 1));
    raft.rejects(2, recovers(2, Some(1), 0, 0), "recovers its term and vote");
    raft.take(&[1], Leads { term: 2 });
    raft.rejects(2, recovers(2, Some(2), 0, 0), "recovers its term and vote");
    raft.clone().take(&[2], votes(2, 1));
    raft.take(&[2], recovers(2, Some(1), 0, 0));
}

#[test]
fn a_leader_has_what_its_voters_have_acknowledged() {
    let mut raft = SteppedRaft::led();
    raft.take(&[1, 2], votes(2, 2));
    raft.rejects(2, Leads { term: 2 }, "is as up to date as its voters");
    raft.without("is as up to date as its voters").rejects(2, Leads { term: 2 }, "leader has all commits");
}

#[test]
fn late_votes_and_acknowledgements_are_allowed() {
    let mut raft = SteppedRaft::led();
    raft.take(&[2], appends(1, &[1, 1]));
    raft.take(&[0, 1], votes(2, 0));
    raft.elect(3, &[1, 0]);
    raft.take(&[1, 2], appends(2, &[3]));
    // n2 has replaced entry 2 while this waited for its device.
    raft.take(&[2], Acknowledges { term: 1, index: 2 });
    raft.take(&[1, 2], Acknowledges { term: 3, index: 2 });
    raft.take(&[1, 2], Commits { index: 2 });
    raft.take(&[2], recovers(3, None, 2, 3));
}

#[test]
fn logs_are_those_of_leaders() {
    let mut raft = SteppedRaft::led();
    raft.rejects(2, appends(2, &[1]), "has the entries that it names");
    raft.rejects(2, appends(1, &[1, 1, 1]), "logs match");
    raft.rejects(0, appends(2, &[]), "leader only appends");
    raft.rejects(1, appends(1, &[]), "keeps acknowledged entries");
    raft.rejects(1, Acknowledges { term: 1, index: 2 }, "has the entries that it names");
    raft.elect(2, &[1, 2]);
    raft.take(&[1], appends(2, &[2, 2]));
    raft.rejects(0, appends(3, &[2]), "logs match");
    raft.rejects(0, Acknowledges { term: 2, index: 2 }, "has the entries that it names");
    raft.take(&[0], appends(1, &[1, 2, 2]));
}

#[test]
fn a_commit_needs_a_quorum_of_durable_copies() {
    let mut raft = SteppedRaft::led();
    raft.replicate(1, 2, &[1]);
    raft.rejects(0, Commits { index: 2 }, "commits with a quorum");
    raft.take(&[2], appends(1, &[1, 1]));
    raft.take(&[2], Acknowledges { term: 1, index: 2 });
    raft.rejects(1, Commits { index: 2 }, "commits with a quorum");
    // The leader writes in parallel, and may lose what its followers have committed.
    raft.take(&[0, 1], Commits { index: 2 });
    raft.take(&[0], recovers(1, Some(0), 1, 1));
    raft.rejects(0, Leads { term: 1 }, "one leader in a term");
}

#[test]
fn figure_8_commits_only_by_an_entry_of_the_current_term() {
    let mut raft = SteppedRaft::led();
    raft.elect(2, &[0, 1]);
    raft.take(&[1], appends(2, &[1]));
    raft.take(&[0, 1], Acknowledges { term: 2, index: 2 });
    raft.rejects(0, Commits { index: 2 }, "commits by an entry of its term");
    raft.replicate(2, 3, &[0, 1]);
    raft.take(&[0], Commits { index: 3 });
}

#[test]
fn commits_and_snapshots_agree() {
    let mut raft = SteppedRaft::led();
    raft.rejects(2, Installs { index: 2, term: 1 }, "installs only committed entries");
    raft.take(&[2], Installs { index: 1, term: 1 });
    raft.rejects(2, appends(1, &[]), "commits agree");
    raft.elect(2, &[1, 2]);
    raft.replicate(2, 2, &[1, 2]);
    raft.take(&[1], Commits { index: 2 });
    raft.rejects(0, Commits { index: 2 }, "commits agree");
    raft.rejects(2, Installs { index: 1, term: 1 }, "keeps acknowledged entries");
}

#[test]
fn a_restart_keeps_what_was_announced_unless_the_disk_is_lost() {
    let mut raft = SteppedRaft::led();
    raft.rejects(1, recovers(0, None, 1, 1), "recovers its term and vote");
    raft.rejects(1, recovers(1, None, 1, 1), "recovers its term and vote");
    raft.rejects(1, recovers(1, Some(0), 0, 0), "recovers acknowledged entries");
    raft.rejects(1, recovers(1, Some(0), 3, 1), "logs match");
    raft.specification.lose_data(NodeId(1));
    raft.rejects(1, Follows { term: 1 }, "recovers first");
    raft.take(&[1], recovers(0, None, 0, 0));
    raft.rejects(1, votes(1, 2), "votes once in a term");
}

#[test]
fn a_recovered_vote_and_log_count_without_their_steps() {
    let mut raft = SteppedRaft::new(3);
    raft.take(&[0], votes(1, 0));
    raft.take(&[1], recovers(1, Some(0), 0, 0));
    // The first entry implies the election.
    raft.replicate(1, 1, &[0]);
    raft.take(&[0], Leads { term: 1 });
    raft.take(&[1], recovers(1, Some(0), 1, 1));
    raft.take(&[0], Commits { index: 1 });
}

#[test]
fn an_only_voter_may_lose_what_no_other_node_has_seen() {
    let mut raft = SteppedRaft::new(1);
    for _ in 0..2 {
        raft.take(&[0], recovers(0, None, 0, 0));
        raft.take(&[0], Leads { term: 1 });
        raft.take(&[0], appends(1, &[1, 1]));
        raft.take(&[0], Commits { index: 2 });
    }
    let mut with_learner = raft.clone();
    with_learner.take(&[1], appends(1, &[1]));
    with_learner.rejects(0, recovers(0, None, 0, 0), "recovers its term and vote");
    raft.take(&[0], recovers(1, Some(0), 1, 1));
    raft.take(&[0], Leads { term: 2 });
}

#[test]
fn founders_may_begin_with_a_log_and_with_other_voters() {
    let mut raft = SteppedRaft::new(5);
    raft.take(&[0, 1], recovers(1, None, 3, 1));
    raft.take(&[0], changes(0, &[0, 1], &[]));
    raft.elect(2, &[0, 1]);
    raft.take(&[2], Installs { index: 3, term: 1 });
    raft.replicate(2, 4, &[0, 1, 2]);
    raft.take(&[0, 2], Commits { index: 4 });
}

#[test]
fn single_changes_wait_for_commits() {
    let mut raft = SteppedRaft::led();
    raft.rejects(0, changes(2, &[0, 1, 3], &[]), "old and new quorums overlap");
    raft.take(&[0], changes(2, &[0, 1, 2, 3], &[]));
    raft.take(&[0], appends(3, &[1]));
    raft.rejects(0, changes(3, &[0, 1, 2, 3, 4], &[]), "changes members one at a time");
    // The change is not in the next leader's log, so it does not count.
    raft.elect(2, &[1, 2]);
    raft.take(&[1], appends(2, &[2]));
    raft.rejects(1, changes(2, &[1, 2], &[]), "commits before it changes members");
}

#[test]
fn a_joint_configuration_needs_both_majorities() {
    let mut raft = SteppedRaft::led();
    raft.take(&[0], changes(2, &[3, 4, 5], &[0, 1, 2]));
    raft.take(&[3, 4], appends(1, &[1]));
    let mut only_new = raft.clone();
    only_new.replicate(1, 2, &[0, 3, 4]);
    only_new.rejects(0, Commits { index: 2 }, "commits with a quorum");
    raft.replicate(1, 2, &[0, 1]);
    raft.rejects(0, Commits { index: 2 }, "counts the latest voters");
    raft.clone().without("counts the latest voters").take(&[0], Commits { index: 2 });
    raft.replicate(1, 2, &[3, 4]);
    raft.take(&[0], appends(3, &[1]));
    raft.take(&[0], changes(3, &[3, 4, 5], &[]));
    raft.take(&[0], Commits { index: 2 });
    raft.replicate(1, 3, &[0, 3]);
    raft.rejects(0, Commits { index: 3 }, "commits with a quorum");
}

#[test]
fn a_read_needs_a_confirmation_after_its_beginning() {
    let mut raft = SteppedRaft::led();
    raft.take(&[0], BeginsRead { id: 7 });
    raft.rejects(0, GrantsRead { id: 7, index: 1 }, "confirms a read with a quorum");
    raft.take(&[2], Follows { term: 1 });
    raft.rejects(0, GrantsRead { id: 7, index: 0 }, "reads all earlier commits");
    raft.take(&[0, 0], GrantsRead { id: 7, index: 1 });
    raft.elect(2, &[1, 2]);
    // The first read may have passed the lease before a pause. The second cannot.
    let mut leased = raft.without("confirms a read with a quorum");
    leased.take(&[0], BeginsRead { id: 7 });
    leased.take(&[0], GrantsRead { id: 7, index: 1 });
    leased.take(&[0], BeginsRead { id: 7 });
    leased.rejects(0, GrantsRead { id: 7, index: 1 }, "reads as the latest leader");
}

#[test]
fn a_read_cannot_join_a_confirmation_in_flight() {
    let mut raft = SteppedRaft::led();
    raft.take(&[0, 0], BeginsRead { id: 7 });
    raft.take(&[2], Follows { term: 1 });
    raft.clone().take(&[0], GrantsRead { id: 7, index: 1 });
    raft.take(&[0], BeginsRead { id: 7 });
    raft.rejects(0, GrantsRead { id: 7, index: 1 }, "confirms a read with a quorum");
}

#[test]
fn former_voters_confirm_no_read_that_begins_after_the_change_is_committed() {
    let mut raft = SteppedRaft::new(1);
    raft.elect(1, &[0]);
    raft.replicate(1, 1, &[0, 1]);
    raft.replicate(1, 2, &[0, 1]);
    raft.take(&[0], changes(2, &[0, 1], &[]));
    raft.take(&[0], BeginsRead { id: 1 });
    raft.take(&[0], Commits { index: 2 });
    raft.take(&[0], GrantsRead { id: 1, index: 2 });
    raft.take(&[0], BeginsRead { id: 2 });
    let grant = GrantsRead { id: 2, index: 2 };
    raft.rejects(0, grant.clone(), "counts the latest voters");
    raft.clone().without("confirms a read with a quorum").take(&[0], grant.clone());
    raft.take(&[1], Follows { term: 1 });
    raft.take(&[0], grant);
}

/// Returns a Raft that counts a change once it is applied. Its only voter has committed the addition of n1 at index 2.
fn grown_from_one_voter() -> SteppedRaft {
    let mut raft = SteppedRaft::new(1).without("counts the latest voters");
    raft.elect(1, &[0]);
    raft.replicate(1, 1, &[0]);
    raft.replicate(1, 2, &[0]);
    raft.take(&[0], changes(2, &[0, 1], &[]));
    raft.replicate(1, 3, &[0]);
    raft.take(&[0], Commits { index: 2 });
    raft
}

#[test]
fn former_voters_commit_only_entries_from_before_the_commit_of_the_change() {
    let mut raft = grown_from_one_voter();
    raft.take(&[0], Commits { index: 3 });
    raft.replicate(1, 4, &[0]);
    raft.rejects(0, Commits { index: 4 }, "applies a committed change");
    raft.take(&[1], appends(1, &[1, 1, 1, 1]));
    raft.take(&[1], Acknowledges { term: 1, index: 4 });
    raft.take(&[0], Commits { index: 4 });
    raft.take(&[0], BeginsRead { id: 1 });
    raft.rejects(0, GrantsRead { id: 1, index: 4 }, "applies a committed change");
}

#[test]
fn former_voters_elect_only_a_candidate_that_has_not_committed_the_change() {
    let mut raft = grown_from_one_voter();
    raft.take(&[0], votes(2, 0));
    raft.rejects(0, Leads { term: 2 }, "applies a committed change");
    raft.take(&[0], recovers(2, Some(0), 3, 1));
    raft.take(&[0], Leads { term: 2 });
}

#[test]
fn a_leader_need_not_apply_a_change_before_its_own_copy_is_durable() {
    let mut raft = SteppedRaft::led().without("counts the latest voters");
    raft.take(&[0], changes(2, &[0, 1, 2, 3], &[]));
    raft.take(&[2], appends(1, &[1]));
    for index in 2..4 {
        raft.replicate(1, index, &[1, 2]);
        raft.take(&[0], Commits { index });
        raft.take(&[0], appends(index + 1, &[1]));
    }
    raft.take(&[0], Acknowledges { term: 1, index: 2 });
    raft.take(&[0], appends(5, &[1]));
    raft.replicate(1, 4, &[1, 2]);
    raft.take(&[0], Commits { index: 4 });
    raft.replicate(1, 5, &[1, 2]);
    raft.rejects(0, Commits { index: 5 }, "applies a committed change");
}

#[test]
fn absurd_steps_neither_panic_nor_hang_without_the_rules() {
    let mut raft = SteppedRaft::led();
    raft.rules.iter_mut().for_each(|tally| tally.is_on = false);
    let numbers = [1, u64::MAX, 0, 3, 2];
    for (node, (term, index)) in (0..3).cycle().zip(numbers.iter().flat_map(|&a| numbers.map(|b| (a, b)))) {
        let steps = [
            Installs { index, term },
            Leads { term: index },
            appends(index, &[index, term]),
            changes(index, &[], &[node]),
            Acknowledges { term, index },
            Commits { index },
            BeginsRead { id: term },
            GrantsRead { id: index, index },
            recovers(index, None, index, term),
        ];
        steps.into_iter().for_each(|step| raft.take(&[node], step));
    }
}
