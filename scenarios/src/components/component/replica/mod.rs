//! One replica alone, whose peers, clients and operator are played with drawn inputs.
//!
//! Correct peers and well-behaved clients stay far from most limits. Here every limit is approached from both sides: a
//! valid input has to be accepted, and an invalid one has to be refused and to change nothing. Limits and encodings are
//! therefore stated again, and not imported from the code that is judged.

mod driver;
mod follower;
mod frames;
mod groups;
mod leader;
mod machine;
mod model;
mod operator;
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
const CASES: [(&str, u64, CaseTest); 11] = [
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
];

pub(super) fn numbers(seed: u64) -> Numbers {
    let rounding = mix(seed ^ u64::from_le_bytes(*b"replica.")) % 10;
    CASES.map(|(name, in_ten, _)| (name.to_owned(), (in_ten + rounding) / 10)).into()
}

pub(super) fn test(numbers: &Numbers, seed: u64) -> ComponentResult {
    let mut effects = EffectCounts::new();
    for (stream, (name, _, test)) in (0..).zip(CASES) {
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
