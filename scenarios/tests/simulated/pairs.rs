//! In `everything`, each feature takes effect in one run with each other feature and with each family of faults.

use crate::common::run_plan;
use seedfast_scenarios::library::EVERYTHING;
use seedfast_sim::{Fault, Outcome, Plan, Scenario, World};

/// A feature or a family of faults: its name, whether a plan allows for it, and the probes or effects of which one shows
/// that it happened. One without any is in effect from the start of the run.
type RunTrait = (&'static str, fn(&Plan) -> bool, &'static [&'static str]);

macro_rules! has_fault {
    ($pattern:pat) => {
        |plan| plan.schedule.faults.iter().any(|timed| matches!(timed.fault, $pattern))
    };
}

const FEATURES: [RunTrait; 13] = [
    ("leases", |plan| plan.workload[&"clock-drift".into()] > 0, &["read-with-lease"]),
    ("follower reads", |plan| plan.workload[&"anywhere-percent".into()] > 0, &["read-at-follower"]),
    ("expiry", |plan| plan.workload[&"keys".into()] > 0, &["effect.expiry"]),
    ("mass expiry", |plan| plan.workload[&"expiring-keys".into()] > 0, &["effect.mass-expiry"]),
    ("transactions", |plan| plan.workload[&"keys".into()] > 0, &["effect.transaction"]),
    ("members", |plan| plan.workload[&"spares".into()] > 0, &["learner-promoted", "member-removed"]),
    ("transfers", |plan| has_command(plan, "transfer"), &["took-over"]),
    ("groups", |plan| plan.workload[&"groups".into()] > 1, &["sync-shared"]),
    ("old builds", |plan| plan.workload[&"old-builds-millis".into()] > 0, &[]),
    ("upgrades", |plan| has_command(plan, "upgrade"), &["upgrade-proposed"]),
    ("forced upgrades", |plan| has_command(plan, "force"), &["upgrade-proposed"]),
    ("one-sided accepts", |plan| plan.workload[&"regions".into()] > 0, &["remote-vote-counted"]),
    ("NVM", |plan| plan.workload[&"nvm".into()] & 1 == 1, &[]),
];

const FAULTS: [RunTrait; 19] = [
    ("crashes", |_| true, &["effect.crash"]),
    ("torn writes", |_| true, &["torn"]),
    ("partitions", |_| true, &["partition-stopped-message"]),
    ("loss", |_| true, &["lost"]),
    ("duplicates", |_| true, &["duplicated"]),
    ("corruption", |_| true, &["corrupted"]),
    ("delays", has_fault!(Fault::Clog { .. }), &["clogged"]),
    ("starvation", has_fault!(Fault::Starve { .. }), &["starved"]),
    ("pauses", has_fault!(Fault::Pause { .. }), &["paused"]),
    ("slow turns", has_fault!(Fault::Slow { .. }), &["slowed"]),
    ("clock steps", has_fault!(Fault::Step { .. }), &["clock-step"]),
    ("drift", has_fault!(Fault::Drift { .. }), &["drift"]),
    ("frozen clocks", has_fault!(Fault::Freeze { .. }), &["freeze"]),
    ("stalls", |_| true, &["stalled"]),
    ("failed syncs", has_fault!(Fault::FailSync { .. }), &["failed-sync"]),
    ("full disks", has_fault!(Fault::DiskFull { .. }), &["disk-full"]),
    ("damage", has_fault!(Fault::Rot { .. }), &["damaged"]),
    ("lost devices", has_fault!(Fault::LoseDevices { .. }), &["device-lost"]),
    ("impairments", has_fault!(Fault::Impair { .. }), &[]),
];

/// The pairs that cannot exist.
const APART: [(&str, &[&str]); 3] = [
    // A clock that stops breaks the bound on which leases rest.
    ("leases", &["frozen clocks"]),
    ("follower reads", &["frozen clocks"]),
    // A process with several groups gives them no regions.
    ("groups", &["one-sided accepts"]),
];

fn has_command(plan: &Plan, word: &str) -> bool {
    plan.schedule
        .faults
        .iter()
        .any(|timed| matches!(&timed.fault, Fault::Control { command, .. } if command.contains(word)))
}

fn happened((_, _, signs): &RunTrait, outcome: &Outcome) -> bool {
    signs.is_empty()
        || signs.iter().any(|sign| outcome.probes.contains_key(*sign) || outcome.effects.contains_key(sign))
}

#[test]
fn every_pair_takes_effect_in_one_run_or_is_listed() {
    let pairs = FEATURES.iter().enumerate().flat_map(|(index, feature)| {
        FEATURES[index + 1..].iter().chain(&FAULTS).map(move |other| [feature, other])
    });
    let is_listed = |[one, other]: &[&RunTrait; 2]| {
        APART.iter().any(|(name, others)| *name == one.0 && others.contains(&other.0))
    };
    let (apart, mut missing): (Vec<_>, Vec<_>) = pairs.partition(is_listed);
    let names = |pair: &[&RunTrait; 2]| pair.map(|(name, ..)| *name);
    let mut world = World::new();
    for seed in 0..10_000 {
        let plan = EVERYTHING.plan(seed);
        let is_planned = |pair: &[&RunTrait; 2]| pair.iter().all(|(_, allows, _)| allows(&plan));
        assert_eq!(
            apart.iter().find(|pair| is_planned(pair)).map(names),
            None,
            "seed {seed} has a listed pair"
        );
        if missing.iter().any(is_planned) {
            let outcome = run_plan(&mut world, &EVERYTHING, &plan, seed);
            assert_eq!(outcome.broken, None, "seed {seed}");
            missing.retain(|pair| !is_planned(pair) || !pair.iter().all(|one| happened(one, &outcome)));
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("these pairs never took effect: {:?}", missing.iter().map(names).collect::<Vec<_>>());
}

#[test]
fn flushes_legacy_stores_and_refusals_each_take_effect_in_several_of_the_first_seeds() {
    let corners: [RunTrait; 5] = [
        ("flushes", |plan| plan.workload[&"flush-percent".into()] > 0, &["effect.flushed-key"]),
        ("legacy stores", |plan| plan.workload[&"legacy".into()] > 0, &["effect.migrated-key"]),
        (
            "refusals in old logs",
            |plan| plan.workload[&"old-builds-millis".into()] > 0,
            &["effect.logged-too-new"],
        ),
        (
            "sessions after a refusal",
            |plan| plan.workload[&"obstinate".into()] > 0,
            &["effect.resumed-session"],
        ),
        ("unknown commands", |plan| plan.workload[&"obstinate".into()] > 0, &["command-unknown"]),
    ];
    let mut world = World::new();
    for corner @ (name, allows, _) in &corners {
        let plans = (0..300).map(|seed| (seed, EVERYTHING.plan(seed))).filter(|(_, plan)| allows(plan));
        let reached = plans.filter(|(seed, plan)| {
            let outcome = run_plan(&mut world, &EVERYTHING, plan, *seed);
            assert_eq!(outcome.broken, None, "seed {seed}");
            happened(corner, &outcome)
        });
        assert_eq!(reached.take(3).count(), 3, "{name}");
    }
}
