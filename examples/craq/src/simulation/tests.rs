//! The simulation under `cargo test`: a campaign, and runs of plans that are written by hand.

use super::{broken, judged, transient, unsteered};
use crate::messages::{CraqRequest, CraqResponse};
use crate::protocol;
use seedfast::boundary::{Buffer, BufferMut, SessionId};
use seedfast::prelude::*;
use seedfast::simulation::harness::sampler::SECOND;
use seedfast::simulation::world::trace::{Actor, EventKind, Memory, TraceReader, TurnCause};
use seedfast::simulation::world::{ClientId, Fault, Nanos, Outcome, Target, Timed, World};
use seedfast::{decode, encode};

/// A time at which a short chain is complete.
const FORMED: Nanos = 5 * SECOND;

#[seedfast::test(seeds = 100)]
fn the_chain_is_linearizable_and_recovers() -> impl Scenario {
    transient(3)
}

#[seedfast::test(seeds = 20)]
fn the_chain_continues_without_a_broken_node() -> impl Scenario {
    broken()
}

#[seedfast::test(seeds = 20)]
fn the_chain_holds_under_the_default_search() -> impl Scenario {
    unsteered()
}

/// Runs a scenario with at most one fault, at [`FORMED`]. The head then also receives `requests`, with sequence number 0.
fn run(
    scenario: Protocol<crate::ChainMember>,
    fault: Option<Fault>,
    requests: &[Buffer],
) -> (Outcome, Vec<u8>) {
    let scenario = scenario.faults(&[]).edit_schedule(move |schedule, _| {
        schedule.faults.extend(fault.clone().map(|fault| Timed { at: FORMED, fault }));
    });
    let plan = scenario.plan(0);
    let scene = &mut *scenario.scene(&plan, 0).unwrap();
    let (mut world, mut trace) = (World::new(), Memory::default());
    world.reset(0, &plan.schedule, scene);
    world.run_until(Instant::from_nanos(FORMED), scene, &mut trace);
    for request in requests {
        world.request(ClientId(0), NodeId(0), SessionId::NONE, 0, request.clone());
    }
    // Each call switches to the thread of the run and back, so one call processes nearly all events.
    world.run_until(Instant::from_nanos(plan.schedule.end - 1), scene, &mut trace);
    while world.step(scene, &mut trace) {}
    (world.finish(scene, &mut trace), trace.0)
}

/// Counts all that the busiest member receives for 100 requests, of which 5 are writes.
fn messages_at_a_member(members: u8) -> usize {
    const REQUESTS: usize = 8000;
    let load =
        ClientWorkload::unchecked(|draw| match (draw.random.below(6).to_string(), draw.random.below(20)) {
            (key, 0) => CraqRequest::Write(key, String::new()),
            (key, _) => CraqRequest::Read(key),
        });
    let loaded =
        protocol(members).clients(3, load.operations(REQUESTS as u64)).faults_for(Duration::from_secs(30));
    let (outcome, trace) = run(loaded, None, &[]);
    assert_eq!(outcome.broken, None);
    let mut counts = vec![0; members.into()];
    for event in TraceReader::new(&trace).unwrap().map(Result::unwrap) {
        if let EventKind::Turn { reason: TurnCause::Receive { .. } | TurnCause::Request { .. }, .. } =
            event.what
            && let Actor::Node(node) = event.who
            && node < members
        {
            counts[usize::from(node)] += 1;
        }
    }
    100 * counts.into_iter().max().unwrap() / REQUESTS
}

/// In plain chain replication, the tail of any chain receives as much as a single member does.
#[test]
fn reads_scale_with_the_length_of_the_chain() {
    let counts = [1, 2, 4, 8].map(messages_at_a_member);
    assert!(counts[0] > 100 && counts[1] < 70 && counts[2] < 45 && counts[3] < 35, "{counts:?}");
}

#[test]
fn the_last_member_does_not_resume_with_a_blank_disk() {
    let fault = Fault::LoseDevices { target: Target::Node(0), restart_after: Some(SECOND) };
    let (outcome, _) = run(judged(1), Some(fault), &[]);
    assert_eq!(outcome.broken.unwrap().violation.invariant, "progress");
}

#[test]
fn excess_and_oversized_requests_get_responses() {
    let write = |length| encode(&CraqRequest::Write("key".into(), "v".repeat(length)), BufferMut::new());
    let requests = [vec![write(5); 1025], vec![write(4096)]].concat();
    let idle = ClientWorkload::unchecked(|_| CraqRequest::Status).operations(1);
    let scenario = protocol(2).clients(1, idle).faults_for(Duration::from_secs(8));
    let (_, trace) = run(scenario, Some(Fault::Sever { from: 0, to: 1, lasts: SECOND }), &requests);

    let count = |response: CraqResponse| {
        let expected = Ok((0_u64, response));
        let events = TraceReader::new(&trace).unwrap().map(|event| event.unwrap().what);
        events
            .filter(|event| matches!(event, EventKind::Respond { bytes, .. } if decode(bytes) == expected))
            .count()
    };
    assert_eq!(
        [CraqResponse::Written, CraqResponse::Refused, CraqResponse::Invalid].map(count),
        [1024, 1, 1]
    );
}
