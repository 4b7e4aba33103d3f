//! The simulation under `cargo test`: a campaign, and runs of plans that are written by hand.

use crate::scenario::Craq;
use crate::scene::{CraqScene, MANAGERS};
use example_craq::chain::PublicState;
use example_craq::messages::{CraqRequest, CraqResponse};
use seedfast_core::{Buffer, BufferMut, Instant, NodeId, SessionId};
use seedfast_harness::history::OperationEnd;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::trace::{Actor, EventKind, Memory, TraceReader, TurnCause};
use seedfast_sim::{ClientId, Disk, Fault, Nanos, Network, Plan, Scenario, Schedule, Target, Timed, World};
use seedfast_typed::{decode, encode};

/// A time at which a short chain is complete.
const FORMED: Nanos = 5 * SECOND;

#[seedfast::test(seeds = 200)]
fn the_chain_is_linearizable_and_recovers() -> impl Scenario {
    Craq
}

/// Runs a workload with 5 % of writes, and returns the scene and the trace. At [`FORMED`], the head also receives
/// `requests`, with sequence number 0.
fn run(members: u8, clients: u8, faults: Vec<Timed>, requests: &[Buffer]) -> (CraqScene, Vec<u8>) {
    let (nodes, network, disk) = (MANAGERS + members, Network::lan(), Disk::nvme());
    let schedule =
        Schedule { nodes, clients, network, disk, faults, end: 30 * SECOND, ..Schedule::default() };
    let workload = [("keys", 6), ("page_size", 4), ("write_percent", 5)];
    let plan = Plan { workload: workload.map(|(name, value)| (name.to_owned(), value)).into(), schedule };

    let (mut world, mut scene, mut trace) = (World::new(), CraqScene::new(&plan), Memory::default());
    world.reset(0, &plan.schedule, &mut scene);
    world.run_until(Instant::from_nanos(FORMED), &mut scene, &mut trace);
    for request in requests {
        world.request(ClientId(0), NodeId(MANAGERS), SessionId::NONE, 0, request.clone());
    }
    while world.step(&mut scene, &mut trace) {}
    assert_eq!(world.finish(&mut scene, &mut trace).broken, None);
    (scene, trace.0)
}

/// Counts all that the tail receives, from clients, members and managers, for 100 reads that the chain serves.
fn messages_at_the_tail(members: u8) -> usize {
    let (scene, trace) = run(members, 20, Vec::new(), &[]);
    let tail = Actor::Node(scene.judge.table.tail().expect("the chain serves").0);
    let events = TraceReader::new(&trace).unwrap().map(Result::unwrap);
    let messages = events.filter(|event| match event.what {
        EventKind::Turn { reason: TurnCause::Receive { .. } | TurnCause::Request { .. }, .. } => {
            event.who == tail
        }
        _ => false,
    });
    let operations = scene.clients.history.operations().iter();
    let reads = operations.filter(|operation| matches!(operation.ended, Some((_, OperationEnd::Read(_)))));
    100 * messages.count() / reads.count()
}

/// In plain chain replication, the tail of any chain receives as much as a single member does.
#[test]
fn reads_scale_with_the_length_of_the_chain() {
    let counts = [1, 2, 4, 8].map(messages_at_the_tail);
    println!("messages at the tail for 100 reads, with 1, 2, 4 and 8 members: {counts:?}");
    assert!(counts[0] > 100 && counts[1] < 70 && counts[2] < 45 && counts[3] < 35, "{counts:?}");
}

#[test]
fn the_last_member_does_not_resume_with_a_blank_disk() {
    let fault = Fault::LoseDevices { target: Target::Node(MANAGERS), restart_after: Some(SECOND) };
    let (scene, _) = run(1, 3, vec![Timed { at: FORMED, fault }], &[]);
    assert!(scene.judge.table.is(NodeId(MANAGERS), PublicState::LastServing));
}

#[test]
fn excess_and_malformed_requests_get_responses() {
    let write = encode(&CraqRequest::Write("key".into(), "value".into()), BufferMut::new());
    let requests = [vec![write; 1025], vec![Buffer::copy_from(b"malformed")]].concat();
    let fault = Fault::Sever { from: MANAGERS, to: MANAGERS + 1, lasts: SECOND };
    let (_, trace) = run(2, 1, vec![Timed { at: FORMED, fault }], &requests);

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
