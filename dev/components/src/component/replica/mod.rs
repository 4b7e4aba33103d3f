//! One replica alone, whose peers, clients and operator are played with drawn inputs.
//!
//! Correct peers and well-behaved clients stay far from most limits. Here every limit is approached from both sides: a
//! valid input has to be accepted, and an invalid one has to be refused and to change nothing. Limits and encodings are
//! therefore stated again, and not imported from the code that is judged.
//!
//! Heuristics are different: a case states only that something happens neither at once nor never, with bounds that are
//! at least four times away from what the core does.

mod divergence;
mod driver;
mod elections;
mod follower;
mod frames;
mod groups;
mod late;
mod leader;
mod leases;
mod machine;
mod malformed;
mod member_limits;
mod model;
mod offers;
mod operator;
mod peers;
mod promises;
mod quota;
mod retries;
mod rings;
mod room;
mod sizes;
mod space;
mod terms;
mod throughput;
mod values;

use super::{ComponentResult, EffectCounts, Numbers, broken};
use seedfast_core::Buffer;
use seedfast_core::random::{Random, mix};
use seedfast_scenarios::broken_rule;
use seedfast_scenarios::probes;
use seedfast_sim::Violation;
use std::fmt::{Debug, Display};
use std::ops::RangeInclusive;

/// The name of the invariant in a verdict.
const REPLICA: &str = "replica";

type CaseVerdict = Result<(), Violation>;
type CaseTest = fn(&mut Random) -> CaseVerdict;
type ProbedTest = fn(&mut Random, &mut Vec<Buffer>) -> CaseVerdict;

/// The kinds of case: the number in the plan that counts them, how many there are in ten runs, and the test.
const CASES: &[(&str, u64, CaseTest)] = &[
    ("configs", 600, operator::validate),
    ("controls", 600, operator::parse),
    ("values", 1_000, values::decode),
    ("starts", 60, operator::start),
    ("frames", 2_500, frames::test),
    ("full-frames", 10, frames::fill),
    ("followers", 60, follower::test),
    ("leaders", 40, leader::test),
    ("member-changes", 20, operator::change_members),
    ("long-replies", 1, leader::long_replies),
    ("shared-processes", 40, groups::test),
    ("reports", 100, elections::adopt),
    ("holes", 10, elections::holes),
    ("second-terms", 10, elections::second_term),
    ("pending-promises", 10, promises::pending),
    ("long-reports", 1, promises::long_report),
    ("damaged-snapshots", 30, promises::below_damaged_snapshot),
    ("full-logs", 20, room::full_log),
    ("stuck-changes", 10, terms::stuck_change),
    ("upgrades", 30, terms::upgrade),
    ("missing-votes", 10, terms::missing_votes),
    ("slow-devices", 20, terms::slow_device),
    ("failed-transfers", 5, terms::failed_transfers),
    ("takeovers", 40, elections::take_over),
    ("granted-leases", 20, leases::grant),
    ("held-leases", 20, leases::hold),
    ("silent-sources", 5, offers::silent_source),
    ("slow-sources", 20, offers::slow_source),
    ("resumed-fetches", 20, offers::resume),
    ("offers-to-leaders", 10, offers::to_leader),
    ("full-journals", 10, room::full_journal),
    ("kept-snapshots", 10, room::kept_snapshot),
    ("late-votes", 15, terms::late_votes),
    ("claims", 3, elections::claim),
    ("learners", 20, elections::learner),
    ("slow-snapshots", 10, terms::slow_snapshot),
    ("returning-peers", 10, terms::returning_peer),
    ("stopped-sources", 20, offers::stopped_source),
    ("served-peers", 20, room::served_peer),
    ("rings", 30, rings::report),
    ("read-indexes", 40, leases::read_index),
    ("late-replies", 40, late::replies),
    ("late-requests", 40, late::requests),
    ("distant-ballots", 3, frames::distant_ballot),
    ("repeated-proposals", 3, retries::proposals),
    ("repeated-prepares", 3, retries::prepares),
    ("repeated-catch-ups", 3, retries::catch_ups),
    ("repeated-fetches", 3, retries::fetches),
    ("repeated-snapshots", 3, retries::snapshots),
    ("repeated-nominations", 3, retries::nominations),
    ("batches", 5, throughput::batches),
    ("narrow-links", 1, throughput::narrow_links),
    ("long-catch-ups", 5, throughput::catch_up),
    ("long-transfers", 1, throughput::transfer),
    ("busy-followers", 5, throughput::follower),
    ("busy-rings", 5, rings::laps),
    ("held-requests", 3, elections::held_requests),
    ("filled-states", 40, quota::fill),
    ("inherited-commands", 5, quota::inherited),
    ("own-limits", 3, quota::own_limit),
    ("unknown-times", 2, terms::unknown_time),
    ("steady-states", 3, quota::steady),
    ("allowances", 5, quota::allowance),
    ("oversized-states", 20, quota::oversized),
    ("full-session-tables", 10, quota::sessions),
    ("member-areas", 20, member_limits::areas),
    ("outgrown-members", 5, member_limits::outgrown),
    ("member-windows", 20, member_limits::windows),
    ("small-rings", 5, space::small_ring),
    ("shared-windows", 5, space::shared_window),
    ("outvoted-states", 10, divergence::majority::outvoted),
    ("wrong-sources", 5, divergence::majority::wrong_source),
    ("late-comparisons", 4, divergence::majority::late),
    ("foreign-digests", 5, divergence::majority::foreign),
    ("renewed-groups", 3, divergence::majority::renewed),
    ("interrupted-supplies", 4, divergence::majority::interrupted),
    ("disturbed-repairs", 4, divergence::majority::disturbed),
    ("relapses", 4, divergence::majority::relapse),
    ("copied-states", 8, divergence::disputes::copied),
    ("tied-states", 10, divergence::disputes::tie),
    ("one-sided-disputes", 6, divergence::disputes::one_sided),
    ("older-peers", 5, divergence::disputes::older_peers),
    ("adopted-states", 4, divergence::disputes::adopted),
    ("ended-disputes", 6, divergence::reports::ended_dispute),
    ("offers-in-quarantine", 4, divergence::reports::offers),
    ("damaged-memory", 10, divergence::damage::in_memory),
    ("stored-damage", 6, divergence::damage::stored),
    ("missed-ends", 4, divergence::disputes::missed_end),
    ("damaged-sessions", 10, divergence::damage::in_sessions),
    ("small-removals", 2, quota::small_removals),
    ("damaged-drafts", 3, offers::damaged_draft),
    ("malformed-inputs", 3, malformed::test),
    ("reverted-disks", 6, divergence::evidence::reverted_disk),
    ("manual-repairs", 2, divergence::evidence::manual),
    ("refused-adoptions", 8, divergence::quorum::adoptions),
    ("refused-removals", 4, divergence::quorum::removals),
    ("repeated-repairs", 2, divergence::quorum::repeated_repairs),
    ("idle-damage", 3, divergence::damage::while_idle),
    ("single-removals", 2, quota::single_removals),
    ("trimmed-forks", 4, divergence::evidence::trimmed_fork),
];

/// The kinds of case whose probes a campaign counts, because whole clusters seldom reach them.
const PROBED_CASES: &[(&str, u64, ProbedTest)] =
    &[("rewrites", 30, space::rewrites), ("elections-without-room", 10, space::elections)];

/// The names of the kinds. A plan that was saved before one was added has no such case.
pub(super) const NAMES: [&str; CASES.len() + PROBED_CASES.len()] = {
    let mut names = [""; _];
    let mut index = 0;
    while index < names.len() {
        names[index] = if index < CASES.len() { CASES[index].0 } else { PROBED_CASES[index - CASES.len()].0 };
        index += 1;
    }
    names
};

/// Numbers without an effect, which saved plans of release 0.1.2 have.
const RETIRED: [&str; 2] = ["gaps", "partial-terms"];

pub(super) fn numbers(seed: u64) -> Numbers {
    let rounding = mix(seed ^ u64::from_le_bytes(*b"replica.")) % 10;
    let in_ten = CASES.iter().map(|case| case.1).chain(PROBED_CASES.iter().map(|case| case.1));
    let counts = NAMES.into_iter().zip(in_ten).map(|(name, in_ten)| (name, (in_ten + rounding) / 10));
    counts.chain(RETIRED.map(|name| (name, 0))).map(|(name, count)| (name.to_owned(), count)).collect()
}

pub(super) fn test(numbers: &Numbers, seed: u64) -> ComponentResult {
    let mut effects = EffectCounts::new();
    let mut reached = Vec::new();
    for (index, name) in NAMES.into_iter().enumerate() {
        // Each kind has its own draws, so that a failure remains when a shrinker removes the other kinds.
        let random = &mut Random::from_seed(mix(seed) ^ index as u64);
        for case in 0..numbers[name] {
            let verdict = match CASES.get(index) {
                Some((_, _, test)) => test(random),
                None => PROBED_CASES[index - CASES.len()].2(random, &mut reached),
            };
            verdict.or_else(|error| {
                broken_rule(&error.invariant, name, format!("case {case}: {}", error.what))
            })?;
        }
        effects.insert(name, numbers[name]);
    }
    for name in probes::OF_SPACE {
        let count = reached.iter().filter(|probe| probe[..] == *name.as_bytes()).count();
        effects.extend((count > 0).then_some((name, count as u64)));
    }
    Ok(effects)
}

/// Fails unless the value that `what` describes is the expected one.
fn same<T: Debug + PartialEq>(what: impl Display, found: T, expected: T) -> CaseVerdict {
    if found == expected {
        return Ok(());
    }
    Err(broken(REPLICA, format!("{what}: expected {expected:?}, found {found:?}")))
}

/// Fails unless the number that `what` describes is within `bounds`.
fn within(what: &str, found: u64, bounds: RangeInclusive<u64>) -> CaseVerdict {
    if bounds.contains(&found) {
        return Ok(());
    }
    Err(broken(REPLICA, format!("{what}: expected {bounds:?}, found {found}")))
}

/// Repeats `step` until it returns true, and fails unless the number of steps is within `bounds`.
fn takes(what: &str, bounds: RangeInclusive<u64>, mut step: impl FnMut() -> bool) -> CaseVerdict {
    match (1..=*bounds.end()).find(|_| step()) {
        Some(steps) => within(what, steps, bounds),
        None => Err(broken(REPLICA, format!("{what}: expected {bounds:?}, found more"))),
    }
}

/// The draws that all cases use.
trait EdgeDraws {
    fn one_in(&mut self, count: u64) -> bool;

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T;

    /// Returns one of the `valid` choices or, now and then, one of the `invalid` ones, and clears `is_valid` then.
    fn edge<T: Clone>(&mut self, is_valid: &mut bool, valid: &[T], invalid: &[T]) -> T {
        let is_wrong = self.one_in(12);
        *is_valid &= !is_wrong;
        self.pick(if is_wrong { invalid } else { valid })
    }
}

impl EdgeDraws for Random {
    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }
}
