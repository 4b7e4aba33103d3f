//! The shipped server, whole: the `main` of `seedfast-kv` formats and serves three replicas, with simulated rings. The
//! clients, the faults and the judges are those of `full-stack`.

mod plans;

use seedfast_host::prelude::*;
use seedfast_scenarios::full_stack::servers::{MEMBERS, NATIVE, NODES, ShippedServers};
use seedfast_sim::{
    AimedCrash, Cut, Fault, Impairment, Loss, NoTrace, Outcome, Place, Plan, ProgramFault, RunRequest,
    Target, Timed,
};

const REPLICA: [&str; 6] = ["--id", "{instance}", "--cluster", MEMBERS, "--data", "/data/kv"];
const REPLACEMENT: &[&str] = &["--replacement"];

/// The first disk of a node is formatted with the options `first`, and each later one with `later`.
fn shipped(first: &[&str], later: &[&str]) -> Cluster {
    let format = |options| [&["format", "--size", "16MiB"], &REPLICA[..], options].concat();
    let serve = ["serve", "--insecure", "--native", NATIVE, "--observations", "/dev/observations"];
    Cluster::new()
        .programs("kv", NODES, seedfast_server::main)
        .setup(format(first))
        .setup_after_loss(format(later))
        .args([&serve[..], &REPLICA].concat())
        .as_nodes_of(ShippedServers, "/data/kv/journal")
}

#[seedfast::test(seeds = 24)]
fn the_shipped_server_survives_every_fault() -> impl Scenario {
    shipped(&[], REPLACEMENT)
}

/// Runs the clients of a seed with only these faults and the heal.
fn run_with(cluster: &Cluster, faults: impl IntoIterator<Item = Timed>) -> Outcome {
    let mut plan: Plan = cluster.plan(1);
    plan.schedule.faults.retain(|timed| timed.fault == Fault::Heal);
    plan.schedule.faults.extend(faults);
    plan.schedule.faults.sort_by_key(|timed| timed.at);
    cluster.executor().unwrap().execute(RunRequest::whole(1, &plan), &mut NoTrace).unwrap().outcome
}

fn violated(outcome: Outcome) -> Option<String> {
    outcome.broken.map(|broken| broken.violation.invariant)
}

#[test]
fn clients_are_served() {
    let outcome = run_with(&shipped(&[], REPLACEMENT), []);
    assert!(outcome.effects["client.ok"] > 50, "{:?}", outcome.effects);
    assert_eq!(outcome.broken, None);
}

#[test]
fn a_cluster_waits_for_a_founder_that_is_down_but_forms_around_a_cut_link() {
    let run = |how| {
        let fault = Fault::Impair { target: Target::Node(0), how, lasts: None };
        let outcome = run_with(&shipped(&[], REPLACEMENT), [Timed { at: 1, fault }]);
        assert_eq!(outcome.broken, None);
        outcome.effects.get("client.ok").copied().unwrap_or(0)
    };
    assert_eq!(run(Impairment::Down), 0);
    assert!(run(Impairment::CutOffFrom(2)) > 0);
}

/// No fault has destroyed these disks, so the oracles have to object.
#[test]
fn a_replica_that_lost_its_votes_is_reported() {
    assert_eq!(violated(run_with(&shipped(REPLACEMENT, REPLACEMENT), [])).as_deref(), Some("I20"));
}

#[test]
fn a_lost_disk_has_to_be_formatted_as_a_replacement() {
    let fault = Fault::LoseDevices { target: Target::Node(1), restart_after: Some(0) };
    let loss = [Timed { at: 3_000_000_000, fault }];
    assert_eq!(run_with(&shipped(&[], REPLACEMENT), loss.clone()).broken, None);
    assert!(violated(run_with(&shipped(&[], &[]), loss)).is_some());
}

#[test]
fn an_interrupted_format_is_repeated() {
    let cluster = shipped(&[], REPLACEMENT);
    for changes in (0..40).step_by(3) {
        let kill = |node| {
            let crash = AimedCrash { loss: Loss::Process, changes: changes + node, is_for_next_start: false };
            ProgramFault::CrashInWrite(crash).timed(1, node)
        };
        assert_eq!(run_with(&cluster, (0..NODES).map(kill)).broken, None, "after {changes} changes");
    }
}

/// The server used to refuse its whole journal if one sector near the beginning could not be read.
#[test]
fn a_replica_starts_from_one_copy_of_its_metadata() {
    // The first block that is written on a new disk is the first of the journal.
    let (target, place) = (Target::Node(1), Place::Range { at: 2 * 4096, length: 1 });
    let faults = [
        Fault::Unreadable { target, device: 0, place, lasts: None },
        Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after: Some(0) },
    ];
    let cluster = shipped(&[], REPLACEMENT);
    let meets_damage = |millis: u64| {
        let outcome = run_with(&cluster, faults.clone().map(|fault| Timed { at: millis * 1_000_000, fault }));
        assert_eq!(outcome.broken, None);
        outcome.effects.contains_key("read-error")
    };
    // The world declines this damage while the metadata is being updated, and those times depend on the build.
    assert!((3_000..4_000).step_by(200).any(meets_damage));
}
