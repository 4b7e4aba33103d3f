//! One-sided accepts in the simulated world: what they cost, and that campaigns reach their hard cases.

use crate::common::{run, run_plan, saved_plan};
use seedfast_core::paxos::wire::kind;
use seedfast_scenarios::library::{EVERYTHING, RDMA, STEADY};
use seedfast_sim::trace::{EventKind, Memory, RemoteAction, TraceReader, TurnCause};
use seedfast_sim::{Disk, Network, Scenario, World};
use std::collections::BTreeSet;

/// What one client's commands have caused, summed over all followers.
#[derive(Debug, Default)]
struct Counted {
    writes: u64,
    /// Turns of followers that a write or an accept caused.
    wakeups: u64,
    /// Messages to the leader that report votes or offer space.
    replies: u64,
}

/// Counts in a run without faults, in which a command takes a hundredth of the time between two heartbeats.
fn counted(persistent: u64) -> Counted {
    let mut plan = STEADY.plan(0);
    (plan.schedule.nodes, plan.schedule.clients) = (3, 2);
    (plan.schedule.network, plan.schedule.disk) = (Network::between(50_000, 100_000), Disk::nvme());
    plan.schedule.turns = Default::default();
    plan.workload = STEADY.calm();
    let numbers =
        [("commands", 1_000), ("regions", 7), ("persistent-regions", persistent), ("region-kib", 256)];
    plan.workload.extend(numbers.map(|(name, value)| (name.into(), value)));
    // The offers of a follower are a part of its journal, which on a server is far larger than the region.
    plan.workload.insert("journal-kib".into(), 4_096);
    let (mut scene, mut trace) = (STEADY.scene(&plan, 1).expect("the plan is valid"), Memory::default());
    assert_eq!(World::new().run(1, &plan.schedule, &mut *scene, &mut trace).broken, None);
    let mut counted = Counted::default();
    for event in TraceReader::new(&trace.0).expect("it was just written") {
        match event.expect("it was just written").what {
            EventKind::Remote { action: RemoteAction::WriteAndFlush, .. } => counted.writes += 1,
            EventKind::Turn { reason: TurnCause::Landed { .. }, .. } => counted.wakeups += 1,
            EventKind::Turn { reason: TurnCause::Receive { kind: of, .. }, .. } => {
                counted.wakeups += u64::from(of == kind::ACCEPT.0);
                counted.replies += u64::from(of == kind::ACCEPTED.0 || of == kind::REGION_OFFER.0);
            }
            _ => {}
        }
    }
    counted
}

#[test]
fn a_follower_with_a_persistent_region_is_woken_only_for_a_reply_that_the_leader_needs() {
    let (durable, volatile) = (counted(7), counted(0));
    println!("{durable:?}, {volatile:?}");
    assert!(durable.writes > 1_800 && durable.wakeups * 20 < durable.writes, "{durable:?}");
    assert!(durable.replies * 10 < durable.writes, "{durable:?}");
    // In volatile memory each write needs a reply.
    assert!(
        volatile.wakeups >= volatile.writes && volatile.replies * 10 < volatile.writes * 11,
        "{volatile:?}"
    );
}

/// A checkpoint made a promise durable before the votes from the region, and a loss of power then took them.
#[test]
fn votes_of_the_region_are_durable_before_the_promise_rises() {
    let plan = saved_plan(include_str!("../plans/everything-45566.json"));
    assert_eq!(run_plan(&mut World::new(), &EVERYTHING, &plan, 45_566).broken, None);
}

/// I39.
#[test]
fn remote_votes_are_reported_although_writes_tear_fail_and_are_revoked() {
    let (mut world, mut seen) = (World::new(), BTreeSet::new());
    for seed in 0..30 {
        let outcome = run(&mut world, &RDMA, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        seen.extend(outcome.probes.into_keys().chain(outcome.effects.into_keys().map(String::from)));
    }
    let effects =
        ["remote-failed-unapplied", "remote-failed-partly", "remote-failed-applied", "remote-volatile"];
    let probes = ["remote-vote-counted", "votes-in-revoked-region", "torn-record-in-region", "region-full"];
    for name in effects.into_iter().chain(probes) {
        assert!(seen.contains(name), "{name}");
    }
}
