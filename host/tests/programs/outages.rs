//! Which seeds draw resets, slow threads and long outages, and what follows such an outage.

use super::*;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use std::net::{TcpListener, TcpStream};
use std::time::Instant;

fn listen() {
    TcpListener::bind("0.0.0.0:7").unwrap().incoming().for_each(drop);
}

/// Returns whether a plan has resets, slow threads, and a long outage.
fn kinds(plan: &Plan) -> [bool; 3] {
    let strikes = Vec::from_iter(plan.schedule.faults.iter().filter_map(|timed| timed.fault.strike()));
    [
        strikes.iter().any(|strike| matches!(strike.effect, StrikeEffect::Reset { .. })),
        strikes.iter().any(|strike| matches!(strike.effect, StrikeEffect::SlowThreads { .. })),
        strikes.iter().any(|strike| strike.delays_heal),
    ]
}

fn tested() -> Cluster {
    Cluster::new().programs("db", 1, listen).test("t", || {})
}

#[test]
fn settings_that_leave_out_a_family_leave_out_its_relatives() {
    use FaultFamily::{Clocks, Crashes, Messages, Pauses};
    for (cluster, expected) in [
        (tested().without(Clocks), [true, true, true]),
        (tested().faults(FaultFamily::DEFAULT), [false, false, true]),
        (tested().faults([Messages]).resets(true), [true, false, false]),
        (tested().without(Crashes), [false, true, true]),
        (tested().without(Pauses), [true, false, true]),
        (tested().spare("db", FaultFamily::DEFAULT), [false, true, false]),
        (tested().faults([Crashes]).rule("r", FaultRule::of_family(Crashes)), [false; 3]),
    ] {
        let drawn = Vec::from_iter((0..21).map(|seed| kinds(&cluster.plan(seed))));
        assert_eq!([0, 1, 2].map(|kind| drawn.iter().any(|kinds| kinds[kind])), expected);
    }
}

#[test]
fn triggered_crashes_replace_every_other_outage_of_functions() {
    let cluster = || Cluster::new().programs("db", 3, || ()).clients("user", 1, || ()).durable_boot(true);
    let triggered =
        |cluster: Cluster| Vec::from_iter((0..28).filter(|seed| cluster.plan(*seed).schedule.has_triggers()));
    assert_eq!(triggered(cluster()), [8, 11, 13, 22, 25, 27]);
    assert_eq!(triggered(cluster().longest_outage(Duration::from_secs(600))), [8, 11, 22, 25]);
    assert!(triggered(cluster().durable_boot(false)).is_empty());
    assert!(triggered(cluster().without(FaultFamily::Crashes).without(FaultFamily::PowerLosses)).is_empty());
}

#[test]
fn other_seeds_keep_their_plans() {
    let without = tested().resets(false).slow_threads(false).longest_outage(Duration::ZERO);
    for seed in 0..40 {
        let plan = tested().plan(seed);
        assert_eq!(plan == without.plan(seed), kinds(&plan) == [false; 3], "{seed}");
    }
}

#[test]
fn an_outage_ends_with_the_faults_if_a_test_or_a_judge_may_rely_on_that() {
    let end = |cluster: Cluster| {
        cluster.plan(6).schedule.faults.iter().find_map(|timed| {
            Some(timed.at + timed.fault.strike().filter(|strike| strike.delays_heal)?.lasts()?)
        })
    };
    assert_eq!(end(tested()), Some(10_100 * MILLI));
    assert!(end(tested().longest_outage(Duration::from_secs(600))) > Some(300_000 * MILLI));
    let loaded = || Cluster::new().programs("db", 1, listen).client_executables("c", 1, "true");
    let judged = || loaded().at_end("done", |log| log.contains("done"));
    assert_eq!(end(judged()), Some(10_100 * MILLI));
    let bounded =
        loaded().programs("api", 1, listen).restart(seedfast_host::RestartPolicy::OnFailureAtMost(3));
    assert_eq!(end(bounded), Some(10_100 * MILLI));
    assert_eq!(end(tested().faults_for(Duration::from_secs(2))), None);
    for cluster in [loaded(), judged().after_heal("reader", || {})] {
        assert!(end(cluster) > Some(90_000 * MILLI));
    }
}

/// Runs `app` beside a server that is down for 70 s, and then a final check.
fn with_outage(app: fn()) -> Ran {
    let cluster = calm().settle(Duration::from_secs(1)).programs("db", 1, listen).programs("app", 1, app);
    let mut outage = PlannedStrike::new(0, StrikeEffect::Kill { lasts: 70_000 * MILLI });
    outage.delays_heal = true;
    run_with(&cluster.after_heal("check", || println!("checked")), 1, &[(500, outage.into())])
}

fn reconnect(mut pauses: impl Iterator<Item = u64>) {
    sleep(1_000);
    let start = Instant::now();
    while TcpStream::connect("db:7").is_err() {
        sleep(pauses.next().unwrap());
    }
    println!("{}", start.elapsed().as_secs());
}

#[test]
fn a_final_check_waits_out_an_exponential_backoff() {
    assert_eq!(
        with_outage(|| reconnect((0..).map(|attempt| 1_000 << attempt))).printed(),
        ["127", "checked"]
    );
}

#[test]
fn busy_programs_end_an_outage_early() {
    let ran = with_outage(|| reconnect(std::iter::repeat(1)));
    assert!((11..40).contains(&ran.printed()[0].parse::<u64>().unwrap()), "{:?}", ran.printed());
}
