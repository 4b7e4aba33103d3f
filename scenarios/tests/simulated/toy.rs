//! The toy consensus under faults: the correct protocol passes, and the planted double vote is caught.

use crate::common::run;
use seedfast_scenarios::toy::{TOY, TOY_DOUBLE_VOTE};
use seedfast_sim::World;
use std::collections::BTreeSet;

const SEEDS: u64 = 500;

#[test]
fn nodes_with_durable_votes_agree_under_faults() {
    let mut world = World::new();
    let (mut votes, mut decisions, mut recovered) = (0, 0, 0);
    for seed in 0..SEEDS {
        let outcome = run(&mut world, &TOY, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        votes += outcome.effects["toy-votes"];
        decisions += outcome.effects["toy-decisions"];
        recovered += outcome.probes.get("toy: a vote was read back after a restart").copied().unwrap_or(0);
    }
    // The runs are only conclusive if most incarnations vote, most nodes decide, and many nodes restart.
    assert!(votes > 2 * SEEDS && decisions > 2 * SEEDS, "{votes} votes, {decisions} decisions");
    assert!(recovered > SEEDS / 2, "{recovered} votes read back");
}

#[test]
fn a_node_that_votes_twice_is_caught() {
    let mut world = World::new();
    let broken: Vec<String> = (0..SEEDS)
        .filter_map(|seed| run(&mut world, &TOY_DOUBLE_VOTE, seed).broken)
        .map(|broken| broken.violation.invariant)
        .collect();
    let found: BTreeSet<&str> = broken.iter().map(String::as_str).collect();
    // Two different decisions, if the second vote makes one in the turn that casts it; otherwise the two votes.
    assert_eq!(found, BTreeSet::from(["T1", "T3"]));
    assert!(broken.len() as u64 > SEEDS / 50, "only {} of {SEEDS} seeds found it", broken.len());
}

#[test]
fn a_reused_world_gives_the_same_outcome_as_a_new_one() {
    let mut warm = World::new();
    for seed in 0..20 {
        assert_eq!(run(&mut warm, &TOY_DOUBLE_VOTE, seed), run(&mut World::new(), &TOY_DOUBLE_VOTE, seed));
    }
}
