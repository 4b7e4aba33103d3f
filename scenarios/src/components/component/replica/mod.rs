//! One replica alone, whose peers, clients and operator are played with drawn inputs.
//!
//! Correct peers and well-behaved clients stay far from most limits. Here every limit is approached from both sides: a
//! valid input has to be accepted, and an invalid one has to be refused and to change nothing. Limits and encodings are
//! therefore stated again, and not imported from the code that is judged.

mod driver;
mod elections;
mod follower;
mod frames;
mod groups;
mod leader;
mod leases;
mod machine;
mod model;
mod offers;
mod operator;
mod peers;
mod promises;
mod rings;
mod room;
mod terms;
mod values;

use super::{ComponentResult, EffectCounts, Numbers, broken};
use seedfast_core::random::{Random, mix};
use seedfast_sim::Violation;
use std::fmt::{Debug, Display};

/// The name of the invariant in a verdict.
const REPLICA: &str = "replica";

type CaseVerdict = Result<(), Violation>;
type CaseTest = fn(&mut Random) -> CaseVerdict;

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
    ("long-reports", 5, promises::long_report),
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
];

/// Numbers without an effect, which saved plans of release 0.1.2 have.
const RETIRED: [&str; 2] = ["gaps", "partial-terms"];

pub(super) fn numbers(seed: u64) -> Numbers {
    let rounding = mix(seed ^ u64::from_le_bytes(*b"replica.")) % 10;
    let counts = CASES.iter().map(|&(name, in_ten, _)| (name, (in_ten + rounding) / 10));
    counts.chain(RETIRED.map(|name| (name, 0))).map(|(name, count)| (name.to_owned(), count)).collect()
}

pub(super) fn test(numbers: &Numbers, seed: u64) -> ComponentResult {
    let mut effects = EffectCounts::new();
    for (stream, &(name, _, test)) in (0..).zip(CASES) {
        // Each kind has its own draws, so that a failure remains when a shrinker removes the other kinds.
        let random = &mut Random::from_seed(mix(seed) ^ stream);
        for case in 0..numbers[name] {
            test(random).map_err(|error| broken(REPLICA, format!("{name}, case {case}: {}", error.what)))?;
        }
        effects.insert(name, numbers[name]);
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
