//! The randomness and the clocks of a library, and the statics that no seed covers.
#![cfg(target_os = "linux")]

#[path = "../program/gambler.rs"]
mod gambler;
#[path = "../program/lazy_map.rs"]
mod lazy_map;

use crate::commands::command;
use crate::lease::{LeaseHolder, leases};
use crate::{run, violation_of, violations};
use gambler::{Gambler, sample};
use seedfast_campaign::campaign::Campaign;
use seedfast_campaign::cli::leak;
use seedfast_campaign::seeds::{SeedRange, Shard};
use seedfast_protocol::prelude::*;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{World, with_described_writes, with_state_changes};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

fn entropy() -> [u64; 2] {
    let mut bytes = [0; 8];
    getrandom_02::getrandom(&mut bytes).unwrap();
    [getrandom::u64().unwrap(), u64::from_le_bytes(bytes)]
}

fn gamblers() -> Protocol<Gambler> {
    Protocol::new("gamblers", 3, Gambler::new)
        .clients(1, ClientWorkload::unchecked(|_| sample().0[3]).operations(3))
        .allow_warning("no-judges")
        .full_stack_percent(30)
}

#[test]
fn every_command_repeats_a_run() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    command(gamblers(), "run --seeds 0..30 --rerun 100 --jobs 2 --out", out, 0);
    command(gamblers(), "explore gamblers -k 1 --deviations crash --rerun 100 --out", out, 0);
    let unlucky = || {
        gamblers().invariant("luck", |nodes: &[&Gambler]| nodes.iter().all(|node| node.first.0[1] % 40 > 0))
    };
    let report = command(unlucky(), "run --seeds 0..100 --jobs 1 --out", out, 1);
    let bundle = report.split_whitespace().rfind(|word| word.ends_with(".repro")).unwrap();
    assert!(command(unlucky(), "replay --check -v", bundle, 1).contains("the same trace"));
}

#[test]
fn a_directed_test_replays() {
    use crate::directed::failures::{fails, replays};
    let report = fails(gamblers().directed(), "the end", |cluster| {
        let before = cluster.call(sample().0[1]);
        let held = cluster.hold_next(|from, _, _| from == NodeId(1));
        cluster.crash(0);
        cluster.restart(0);
        cluster.release(held);
        assert_ne!(cluster.call(0).0, before.0);
        panic!("the end");
    });
    replays(gamblers(), &report);
}

#[test]
fn the_maps_of_a_report_do_not_change_the_run() {
    let (protocol, plan) = (gamblers(), gamblers().plan(1));
    let described = |world: &mut World| {
        with_described_writes(world, |world| {
            world.run(1, &plan.schedule, &mut *protocol.scene(&plan, 1).unwrap(), &mut NoTrace)
        })
        .0
    };
    assert_eq!(with_state_changes(&mut World::new(), described).0.trace_hash, run(&protocol, 1).trace_hash);
}

/// Compares what the nodes read from `std` with their clocks. It keeps the time at which each was created.
#[derive(Default)]
struct SameClocks(BTreeMap<NodeId, u64>);

impl StateJudge for SameClocks {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let ((wall, age), clock) = (event.value::<(i64, u64)>(), event.clock(event.node));
        let created = clock.monotonic.as_nanos() - age;
        assert_eq!((wall, created), (clock.wall.0, *self.0.entry(event.node).or_insert(created)));
        Ok(())
    }
}

#[test]
fn std_reads_the_clocks_of_its_node() {
    let protocol = gamblers().faults(&[FaultFamily::Clocks]).judge("clocks", SameClocks::default);
    assert_eq!(violations(&protocol, 30).next(), None);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it tests another thread")]
fn other_threads_and_the_caller_keep_real_values() {
    let began = sample().1;
    let samples = Arc::new(Mutex::new(Vec::new()));
    let shared = samples.clone();
    let protocol = Protocol::new("threads", 1, move |config| {
        shared.lock().unwrap().push(std::thread::spawn(sample).join().unwrap());
        Gambler::new(config)
    });
    for _ in 0..2 {
        run(&protocol, 0);
        samples.lock().unwrap().push(sample());
    }
    let samples = samples.lock().unwrap();
    assert!(samples.iter().all(|(_, time)| (began..sample().1).contains(time)));
    assert_eq!(
        samples.iter().flat_map(|(numbers, _)| numbers).collect::<BTreeSet<_>>().len(),
        4 * samples.len()
    );
}

fn expiring_leases() -> Protocol<NoClients<LeaseHolder>> {
    leases().invariant("held", |nodes: &[&LeaseHolder]| nodes.iter().all(|node| !node.has_expired))
}

#[test]
fn a_lease_on_the_clock_of_std_expires() {
    assert!(violation_of(&expiring_leases(), "held").contains("it is false"));
}

#[test]
fn a_note_names_a_node_for_each_source_that_it_uses() {
    let report = command(gamblers(), "run --seeds", "0..3", 0);
    for subject in ["clocks of std", "randomness of std", "hash maps"] {
        assert!(report.contains(&format!("{subject}: n0 ")), "{report}");
    }
    // Judges are no part of a recording.
    let judge = |nodes: &[&LeaseHolder]| sample().1 > 0 && nodes.iter().all(|node| node.ticks < 10_000);
    let report = command(leases().invariant("ticks", judge), "run --seeds", "0..3", 0);
    assert!(report.contains("clocks of std: n0 "), "{report}");
    assert!(!report.contains("randomness of std") && !report.contains("hash maps"), "{report}");
}

/// A thread for each run would make short seeds about a tenth slower.
#[test]
fn a_worker_runs_seeds_itself_until_one_changes_a_thread_local() {
    thread_local!(static STARTS: Cell<u32> = const { Cell::new(0) });
    let runs = |uses_thread_local: bool| {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let shared = seen.clone();
        let judge = move || {
            let starts = if uses_thread_local { STARTS.replace(1) } else { 0 };
            shared.lock().unwrap().push((seedfast_worker::threads::is_worker_thread(), starts));
            SilentJudge
        };
        let protocol = leases().full_stack_percent(30).judge("nothing", judge);
        // Drawing the first plan runs the protocol too.
        protocol.plan(0);
        seen.lock().unwrap().clear();
        let campaign = Campaign {
            scenarios: leak([protocol]),
            span: SeedRange { first: 0, end: 20, shard: Shard::WHOLE },
            jobs: 1,
            limit: None,
            rerun_percent: 0,
            keep_going: false,
            watchdog: std::time::Duration::from_secs(60),
        };
        campaign.run(&mut |_| {}).unwrap();
        seen.lock().unwrap().clone()
    };
    assert_eq!(runs(false), [(true, 0); 20]);
    let changing = runs(true);
    assert_eq!(changing[0], (true, 0));
    assert_eq!(changing[1..], [(false, 0); 19]);
}

struct SilentJudge;

impl StateJudge for SilentJudge {}

fn report_of_failed_test(protocol: impl Scenario + 'static) -> String {
    let test = || seedfast_campaign::check(protocol).rerun(0).jobs(1).run();
    *catch_unwind(AssertUnwindSafe(test)).unwrap_err().downcast::<String>().unwrap()
}

#[test]
fn a_test_reports_a_bundle_that_differs_in_a_new_process() {
    let report = report_of_failed_test(lazy_map::lazy_maps());
    assert!(report.contains("NOT THE SAME") && report.contains("its bundle in a new process"), "{report}");
}

#[test]
fn the_new_process_of_a_test_replays_the_check_that_has_failed() {
    let few_ticks = |nodes: &[&LeaseHolder]| nodes.iter().all(|node| node.ticks < 10_000);
    seedfast_campaign::check(leases().invariant("ticks", few_ticks)).seeds(2).run();
    let report = report_of_failed_test(expiring_leases());
    assert!(
        report.contains("from its bundle: the same") && !report.contains("only in this process"),
        "{report}"
    );
}

#[test]
fn a_report_says_if_no_new_process_has_replayed_the_bundle() {
    let folder = tempfile::tempdir().unwrap();
    let report =
        command(expiring_leases(), "run --no-shrink --seeds 0..1 --out", folder.path().to_str().unwrap(), 1);
    assert!(report.contains("the same, but only in this process"), "{report}");
}
