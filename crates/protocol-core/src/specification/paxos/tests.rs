//! Stories of Paxos. Each has steps that are allowed, and most have a last one that breaks a rule.

use super::*;
use crate::specification::{RuleTally, StepOrigin};
use seedfast_boundary::Instant;

type StoryStep = PaxosStep<u64, char>;

const ALL: Range<u64> = 0..u64::MAX;
const THREE: PeerSet = PeerSet::first(3);

#[derive(Clone)]
struct PaxosStory {
    specification: PaxosSpecification<u64, char>,
    rules: Vec<RuleTally>,
    restarts: [u32; 8],
}

impl PaxosStory {
    fn new() -> Self {
        let rules = RuleTally::all_of::<PaxosSpecification<u64, char>>();
        PaxosStory { specification: PaxosSpecification::new(), rules, restarts: [0; 8] }
    }

    /// Returns a story in which n0 leads ballot 1, and n0 and n1 have voted for `a` in slot 0.
    fn chosen() -> Self {
        let mut story = PaxosStory::new();
        story.elect(0, 1, &[0, 1]).allow(0, proposes(1, 0, 'a'));
        story.allow(0, votes(1, 0)).allow(1, votes(1, 0));
        story
    }

    fn take(&mut self, node: u8, step: StoryStep) -> Result<(), BrokenRule> {
        let origin = StepOrigin {
            node: NodeId(node),
            at: Instant::ZERO,
            incarnation: Incarnation(self.restarts[usize::from(node)] + 1),
            founders: THREE,
            members: THREE,
        };
        self.specification.step(step, &mut RuleChecker { origin, rules: &mut self.rules })
    }

    #[track_caller]
    fn allow(&mut self, node: u8, step: StoryStep) -> &mut Self {
        self.take(node, step).unwrap();
        self
    }

    /// Requires that the step would break `rule`, and leaves the story as it is.
    #[track_caller]
    fn forbid(&mut self, node: u8, step: StoryStep, rule: &str) -> &mut Self {
        assert_eq!(self.clone().take(node, step).map_err(|broken| broken.rule), Err(rule));
        self
    }

    /// Begins a ballot, whose promises report no votes.
    #[track_caller]
    fn elect(&mut self, leader: u8, ballot: u64, promisers: &[u8]) -> &mut Self {
        self.allow(leader, prepares(ballot, ALL));
        for node in promisers {
            self.allow(*node, promises(ballot, ALL, &[]));
        }
        self
    }

    fn restart(&mut self, node: u8) -> &mut Self {
        self.restarts[usize::from(node)] += 1;
        self
    }

    fn wipe(&mut self, node: u8) -> &mut Self {
        self.specification.lose_data(NodeId(node));
        self.restart(node).allow(node, recovers(&[], &[], 0))
    }

    fn turn_off(&mut self, rule: &str) -> &mut Self {
        self.rules.iter_mut().find(|tally| tally.name == rule).unwrap().is_on = false;
        self
    }
}

/// Converts triples of a ballot, a slot and a value.
fn listed(votes: &[(u64, u64, char)]) -> Vec<PaxosVote<u64, char>> {
    votes.iter().map(|&(ballot, slot, value)| PaxosVote::new(slot, ballot, value)).collect()
}

fn prepares(ballot: u64, slots: Range<u64>) -> StoryStep {
    StoryStep::Prepares { ballot, slots }
}

fn promises(ballot: u64, slots: Range<u64>, votes: &[(u64, u64, char)]) -> StoryStep {
    StoryStep::Promises { ballot, slots, votes: listed(votes) }
}

fn proposes(ballot: u64, slot: u64, value: char) -> StoryStep {
    StoryStep::Proposes { ballot, slot, value, acceptors: THREE }
}

fn replaces(ballot: u64, old: char, new: char) -> StoryStep {
    StoryStep::Replaces { ballot, slot: 0, old, new, acceptors: THREE }
}

fn votes(ballot: u64, slot: u64) -> StoryStep {
    StoryStep::Votes { ballot, slot }
}

fn decides(slot: u64, value: char) -> StoryStep {
    StoryStep::Decides { slot, value }
}

fn recovers(promises: &[(u64, Range<u64>)], votes: &[(u64, u64, char)], first_slot: u64) -> StoryStep {
    StoryStep::Recovers { promises: promises.to_vec(), votes: listed(votes), first_slot }
}

#[test]
fn a_ballot_belongs_to_one_incarnation_of_one_node() {
    let mut story = PaxosStory::chosen();
    story.allow(0, prepares(1, ALL)).allow(0, proposes(1, 0, 'a'));
    story.forbid(0, proposes(1, 0, 'b'), PROPOSES_ONCE);
    story.forbid(1, prepares(1, 7..8), OWN_BALLOTS).forbid(1, proposes(1, 1, 'b'), OWN_BALLOTS);
    story.restart(0).forbid(0, prepares(1, ALL), BEGINS_ONCE).allow(0, prepares(2, ALL));
}

#[test]
fn slots_may_have_independent_ballots() {
    let mut story = PaxosStory::new();
    story.allow(0, prepares(5, 0..1)).allow(1, prepares(5, 1..2)).restart(0).allow(0, prepares(5, 2..3));
    story.allow(0, promises(5, 0..1, &[])).allow(1, promises(5, 0..1, &[])).allow(1, promises(2, 3..4, &[]));
    story.allow(0, proposes(5, 0, 'a')).forbid(0, proposes(5, 2, 'a'), PROMISE_QUORUM);
}

#[test]
fn an_acceptor_goes_below_no_promise_and_no_vote() {
    let mut story = PaxosStory::chosen();
    story.allow(2, promises(2, ALL, &[])).allow(2, promises(2, ALL, &[]));
    story.forbid(2, promises(1, ALL, &[]), PROMISES_HIGHER).forbid(2, votes(1, 0), KEEPS_PROMISES);
    story.forbid(2, votes(2, 0), WAS_PROPOSED);

    story.allow(1, promises(2, ALL, &[(1, 0, 'a')])).allow(1, votes(1, 0));
    story.allow(0, proposes(1, 1, 'b')).allow(2, proposes(2, 1, 'c')).allow(0, votes(2, 1));
    story.forbid(0, votes(1, 1), KEEPS_PROMISES);
}

#[test]
fn a_promise_reports_the_last_votes() {
    let mut story = PaxosStory::chosen();
    story.allow(2, prepares(2, ALL));
    for wrong in [&[][..], &[(1, 0, 'b')], &[(2, 0, 'a')]] {
        story.forbid(1, promises(2, ALL, wrong), REPORTS_VOTES);
        story.clone().restart(1).forbid(1, promises(2, ALL, wrong), REPORTS_VOTES);
    }
    story.allow(1, promises(2, 1..u64::MAX, &[])).allow(1, promises(2, 0..1, &[(1, 0, 'a')]));
}

#[test]
fn the_highest_of_several_votes_in_a_slot_counts() {
    let mut story = PaxosStory::chosen();
    story.allow(0, promises(2, ALL, &[(1, 0, 'a')])).allow(1, promises(2, ALL, &[(1, 0, 'a')]));
    story.allow(1, proposes(2, 0, 'a')).allow(1, votes(2, 0));
    story.forbid(1, promises(3, ALL, &[(1, 0, 'a')]), REPORTS_VOTES);
    for both in [[(1, 0, 'a'), (2, 0, 'a')], [(2, 0, 'a'), (1, 0, 'a')]] {
        story.allow(1, promises(3, ALL, &both)).restart(1).allow(1, recovers(&[(3, ALL)], &both, 0));
    }
}

#[test]
fn a_promise_may_be_resent_after_a_vote_in_its_ballot() {
    let mut story = PaxosStory::chosen();
    story.allow(1, promises(1, ALL, &[])).forbid(1, promises(2, ALL, &[]), REPORTS_VOTES);
}

#[test]
fn a_proposer_adopts_the_highest_vote_of_some_quorum() {
    let mut story = PaxosStory::new();
    story.elect(0, 1, &[0, 1]).allow(0, proposes(1, 0, 'a')).allow(0, votes(1, 0));
    story.elect(1, 2, &[1]).forbid(1, proposes(2, 0, 'b'), PROMISE_QUORUM);
    story.allow(0, promises(2, ALL, &[(1, 0, 'a')])).forbid(1, proposes(2, 0, 'b'), SAFE_VALUE);
    story.allow(2, promises(2, ALL, &[])).allow(1, proposes(2, 0, 'b')).allow(1, votes(2, 0));

    story.allow(0, promises(3, ALL, &[(1, 0, 'a')])).allow(1, promises(3, ALL, &[(2, 0, 'b')]));
    story.forbid(2, proposes(3, 0, 'a'), SAFE_VALUE).allow(2, proposes(3, 0, 'b'));
}

#[test]
fn only_the_lowest_ballot_skips_phase_one() {
    let mut story = PaxosStory::new();
    story.allow(0, proposes(0, 0, 'a')).forbid(1, proposes(1, 0, 'b'), PROMISE_QUORUM);
    story.elect(1, 1, &[1]).allow(0, proposes(0, 1, 'b'));
    story.forbid(1, proposes(1, 2, 'c'), PROMISE_QUORUM).forbid(2, proposes(2, 2, 'c'), PROMISE_QUORUM);
}

#[test]
fn no_lower_ballot_follows_one_that_has_skipped_phase_one() {
    let mut story = PaxosStory::new();
    story.allow(0, proposes(5, 0, 'a'));
    story.forbid(1, proposes(3, 0, 'b'), PROMISE_QUORUM).forbid(1, prepares(3, ALL), PROMISE_QUORUM);
    // Each slot may have a first leader of its own.
    story.allow(1, proposes(3, 1, 'b')).allow(2, prepares(4, 1..2)).elect(2, 6, &[1, 2]);
}

#[test]
fn a_decision_needs_a_majority_in_one_ballot() {
    let mut story = PaxosStory::new();
    story.elect(0, 1, &[0, 1]).allow(0, proposes(1, 0, 'a')).allow(0, votes(1, 0));
    story.elect(1, 2, &[1, 2]).allow(1, proposes(2, 0, 'a')).allow(1, votes(2, 0));
    story.forbid(1, decides(0, 'a'), VOTE_QUORUM).allow(2, votes(2, 0));
    story.forbid(1, decides(0, 'b'), VOTE_QUORUM).allow(1, decides(0, 'a'));
    story.forbid(0, decides(0, 'b'), AGREEMENT);
}

#[test]
fn a_restart_keeps_promises_and_votes() {
    let mut story = PaxosStory::chosen();
    story.allow(1, promises(2, ALL, &[(1, 0, 'a')])).restart(1);
    story.forbid(1, recovers(&[(2, ALL)], &[], 0), RECOVERS_VOTES);
    story.forbid(1, recovers(&[(2, ALL)], &[(1, 0, 'b')], 0), RECOVERS_VOTES);
    for weaker in [(1, ALL), (2, 0..9), (2, 1..u64::MAX)] {
        story.forbid(1, recovers(&[weaker], &[(1, 0, 'a')], 0), RECOVERS_PROMISES);
    }
    story.allow(1, recovers(&[(2, 0..9), (3, 9..u64::MAX)], &[(1, 0, 'a')], 0));
}

#[test]
fn a_crash_may_swallow_the_steps_of_what_is_durable() {
    let mut story = PaxosStory::new();
    story.elect(0, 1, &[0, 1]).restart(0).allow(0, recovers(&[(1, ALL)], &[(1, 0, 'a')], 0));
    story.elect(1, 2, &[1]).allow(0, promises(2, ALL, &[(1, 0, 'a')]));
    story.forbid(1, proposes(2, 0, 'b'), SAFE_VALUE).allow(1, proposes(2, 0, 'a'));
}

#[test]
fn a_snapshot_replaces_decided_slots_but_frees_no_proposer() {
    let mut story = PaxosStory::chosen();
    story.restart(1).forbid(1, recovers(&[(1, ALL)], &[], 1), DISCARDS_DECIDED);
    story.allow(0, decides(0, 'a')).allow(1, recovers(&[(1, 1..u64::MAX)], &[], 1));
    story.forbid(1, recovers(&[], &[], 1), RECOVERS_PROMISES);
    story.elect(2, 2, &[1, 2]).forbid(2, proposes(2, 0, 'b'), SAFE_VALUE);
    story.allow(2, proposes(2, 0, 'a')).allow(2, proposes(2, 1, 'b'));
}

#[test]
fn a_decided_value_may_replace_a_vote() {
    let mut story = PaxosStory::chosen();
    story.allow(0, decides(0, 'a')).restart(1).allow(1, recovers(&[(1, ALL)], &[(0, 0, 'a')], 0));
    story.allow(1, promises(2, ALL, &[(u64::MAX, 0, 'a')])).allow(2, proposes(2, 0, 'a'));
}

#[test]
fn a_vote_after_the_decision_need_not_be_stored() {
    let mut story = PaxosStory::chosen();
    story.allow(0, decides(0, 'a')).allow(2, votes(1, 0)).restart(2).allow(2, recovers(&[], &[], 0));
    story.restart(1).forbid(1, recovers(&[(1, ALL)], &[], 0), RECOVERS_VOTES);
}

#[test]
fn a_sole_acceptor_is_bound_only_by_its_votes() {
    let alone = |ballot, value| StoryStep::Proposes { ballot, slot: 0, value, acceptors: PeerSet::first(1) };
    let mut story = PaxosStory::new();
    story.elect(0, 1, &[0]).allow(0, alone(2, 'a')).restart(0).allow(0, alone(2, 'b'));
    story.forbid(0, decides(0, 'b'), VOTE_QUORUM).allow(0, votes(2, 0));
    story.forbid(0, alone(2, 'a'), PROPOSES_ONCE).forbid(0, alone(3, 'a'), SAFE_VALUE);
}

#[test]
fn each_slot_has_its_own_acceptors() {
    let acceptors = [1, 2, 3, 4, 5].map(NodeId).into_iter().collect();
    let in_slot = |slot| StoryStep::Proposes { ballot: 1, slot, value: 'b', acceptors };
    let mut story = PaxosStory::chosen();
    story.allow(3, promises(1, ALL, &[])).forbid(0, in_slot(1), PROMISE_QUORUM);
    story.allow(4, promises(1, ALL, &[])).allow(0, in_slot(1));
    story.allow(0, votes(1, 1)).allow(1, votes(1, 1)).allow(3, votes(1, 1));
    story.forbid(0, decides(1, 'b'), VOTE_QUORUM).clone().allow(5, votes(1, 1)).allow(0, decides(1, 'b'));

    story.allow(2, promises(2, 1..2, &[])).allow(0, promises(2, 1..2, &[(1, 1, 'b')]));
    story.forbid(2, proposes(2, 1, 'b'), SAME_ACCEPTORS);
}

#[test]
fn half_of_an_even_number_suffices_only_for_phase_one() {
    let mut story = PaxosStory::chosen();
    story.allow(0, StoryStep::Proposes { ballot: 1, slot: 1, value: 'b', acceptors: PeerSet::first(4) });
    story.allow(0, votes(1, 1)).allow(1, votes(1, 1)).forbid(0, decides(1, 'b'), VOTE_QUORUM);
}

#[test]
fn a_lost_disk_excuses_only_undecided_votes() {
    let mut story = PaxosStory::chosen();
    story.allow(0, proposes(1, 1, 'b')).allow(1, votes(1, 1)).allow(0, decides(0, 'a'));
    story.wipe(1).elect(2, 2, &[1, 2]);
    story.forbid(2, proposes(2, 0, 'c'), SAFE_VALUE).allow(2, proposes(2, 1, 'c'));

    story.allow(0, proposes(1, 2, 'd')).forbid(1, votes(1, 2), KEEPS_PROMISES).allow(1, votes(2, 1));
    story.restart(1).forbid(1, recovers(&[(2, ALL)], &[], 0), RECOVERS_VOTES);
}

#[test]
fn a_vote_from_a_lost_disk_may_still_be_counted() {
    let mut story = PaxosStory::chosen();
    story.wipe(1).elect(2, 2, &[1, 2]).allow(2, proposes(2, 0, 'b'));
    story.allow(1, votes(2, 0)).allow(2, votes(2, 0)).allow(0, decides(0, 'a'));
    story.forbid(2, decides(0, 'b'), AGREEMENT);
}

#[test]
fn a_register_changes_from_its_highest_vote() {
    let mut story = PaxosStory::new();
    story.elect(0, 1, &[0, 1]).allow(0, replaces(1, '-', 'a')).allow(0, votes(1, 0));
    story.forbid(0, decides(0, 'a'), VOTE_QUORUM).allow(1, votes(1, 0)).allow(0, decides(0, 'a'));

    story.elect(2, 2, &[2]).forbid(1, promises(2, ALL, &[]), REPORTS_VOTES);
    story.allow(1, promises(2, ALL, &[(1, 0, 'a')])).forbid(2, replaces(2, '-', 'b'), SAFE_VALUE);
    story.allow(2, replaces(2, 'a', 'b')).allow(1, votes(2, 0)).allow(2, votes(2, 0));
    story.allow(2, decides(0, 'b'));
}

#[test]
fn flexible_quorums_keep_the_other_rules() {
    let mut story = PaxosStory::new();
    story.turn_off(VOTE_QUORUM).elect(0, 1, &[0, 1, 2]);
    story.allow(0, proposes(1, 0, 'a')).allow(0, votes(1, 0)).allow(0, decides(0, 'a'));
    story.elect(1, 2, &[0, 1]).forbid(1, proposes(2, 0, 'b'), SAFE_VALUE);
    story.forbid(1, decides(0, 'b'), AGREEMENT);
}

#[test]
fn the_manual_has_every_rule() {
    let page = include_str!("rules.md");
    for rule in PaxosSpecification::<u64, char>::RULES {
        assert!(page.contains(&format!("| `{rule}` |")), "{rule}");
    }
}
