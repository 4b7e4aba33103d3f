//! Clients: streams stay in order, a cut link closes no connection, and a crash closes those to the node.

use crate::common::*;
use seedfast_boundary::{Input, Instant, NodeId, Now, Outbox, SessionId};
use seedfast_sim::*;

/// A server that echoes each request and reports its inputs.
fn server(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Request { connection, session, sequence, bytes, .. } => {
            toy.report(out, &[sequence as u8, session.0 as u8]);
            out.respond(connection, bytes);
        }
        Input::Closed { .. } => toy.report(out, b"closed"),
        _ => {}
    }
}

fn request(sequence: u64, out: &mut dyn ClientOutbox) {
    let mut bytes = out.buffer();
    bytes.push(sequence as u8);
    let session = SessionId(9);
    out.request(NodeId(0), session, sequence, bytes.freeze());
}

/// Sends a request every 10 ms.
fn requester(now: u64, input: ClientInput, out: &mut dyn ClientOutbox) {
    if matches!(input, ClientInput::Start { .. } | ClientInput::Timer { .. }) {
        request(now / (10 * MS) % 100, out);
        out.timer(3, Some(Instant::from_nanos(now + 10 * MS)));
    }
}

fn scene(client: fn(u64, ClientInput, &mut dyn ClientOutbox)) -> Stage {
    Stage { client, ..Stage::new(server) }
}

fn one_client() -> Schedule {
    Schedule { clients: 1, ..calm(1) }
}

/// The responses that the client received, each with its time; 255 stands for a closed connection.
fn responses(stage: &Stage) -> Vec<(u64, u8)> {
    let answer = |(at, input): &(u64, ClientInput)| match input {
        ClientInput::Response { bytes, .. } => Some((*at, bytes[0])),
        ClientInput::Closed { .. } => Some((*at, 255)),
        _ => None,
    };
    stage.client_inputs.iter().filter_map(answer).collect()
}

#[test]
fn requests_and_responses_take_one_latency_each() {
    let mut stage = scene(requester);
    run(1, &one_client(), &mut stage);
    let expected: Vec<_> = (0..100).map(|n| (n * 10 * MS + 2 * MS, n as u8)).collect();
    assert_eq!(responses(&stage), expected);
    assert_eq!(stage.reports_of(0)[5], (51 * MS, vec![5, 9]));
}

#[test]
fn a_stream_stays_in_order_whatever_the_latencies() {
    let mut schedule = one_client();
    schedule.network = Network {
        latency_max: 40 * MS,
        duplication: 300_000,
        reordering: 300_000,
        corruption: 300_000,
        ..schedule.network
    };
    let mut stage = scene(requester);
    run(1, &schedule, &mut stage);
    let numbers: Vec<u8> = stage.reports_of(0).iter().map(|report| report.1[0]).collect();
    assert!(numbers.len() > 80 && numbers.iter().enumerate().all(|(n, number)| n == usize::from(*number)));
    assert!(responses(&stage).iter().enumerate().all(|(n, (_, number))| n == usize::from(*number)));
}

#[test]
fn a_cut_link_loses_bytes_and_closes_no_connection() {
    let cut = with(one_client(), 95 * MS, Fault::Sever { from: 0, to: 1, lasts: 100 * MS });
    let mut stage = scene(requester);
    let outcome = run(1, &cut, &mut stage);
    assert_eq!((stage.reports_of(0).len(), responses(&stage).len()), (100, 90), "only requests pass");
    assert_eq!(count(&outcome, Effect::PartitionStopped), 10);
    assert_eq!(count(&outcome, Effect::ConnectionBroken), 0);
    let lossy = Schedule { network: Network { loss: 200_000, ..calm(1).network }, ..one_client() };
    let mut stage = scene(requester);
    run(1, &lossy, &mut stage);
    assert!((50..80).contains(&responses(&stage).len()), "lost on the way there or back");
}

#[test]
fn a_crash_closes_connections_and_a_node_that_is_down_refuses_new_ones() {
    let fault = crash(0, Loss::Process, Cut::Now, Some(100 * MS));
    let mut stage = scene(requester);
    let outcome = run(1, &with(one_client(), 95 * MS, fault), &mut stage);
    let responses = responses(&stage);
    assert_eq!(responses[10], (96 * MS, 255), "the crash, one latency later");
    assert_eq!(responses[11], (102 * MS, 255), "the request at 100 ms is refused at 101");
    assert_eq!(responses.last(), Some(&(992 * MS, 99)), "a new connection to the new incarnation");
    assert_eq!(count(&outcome, Effect::ConnectionBroken), 11);
}

#[test]
fn after_a_close_no_response_arrives_and_the_node_is_notified() {
    fn closes_early(now: u64, input: ClientInput, out: &mut dyn ClientOutbox) {
        match input {
            ClientInput::Start { .. } => {
                request(1, out);
                out.timer(0, Some(Instant::from_nanos(now + MS + MS / 2)));
            }
            ClientInput::Timer { .. } => out.close(NodeId(0)),
            _ => {}
        }
    }
    let mut stage = scene(closes_early);
    run(1, &one_client(), &mut stage);
    assert_eq!(responses(&stage), []);
    assert_eq!(stage.reports_of(0)[1], (2 * MS + MS / 2, b"closed".to_vec()));
}

#[test]
fn a_test_can_send_requests_and_inject_faults() {
    let (mut world, mut stage) = (World::new(), scene(|_, _, _| ()));
    world.reset(1, &one_client(), &mut stage);
    let at = |ms| Instant::from_nanos(ms * MS);
    world.run_until(at(5), &mut stage, &mut NoTrace);
    let bytes = seedfast_boundary::Buffer::copy_from(&[42]);
    world.request(ClientId(0), NodeId(0), SessionId(1), 1, bytes);
    world.run_until(at(10), &mut stage, &mut NoTrace);
    assert_eq!(responses(&stage), [(7 * MS, 42)]);
    world.inject(restart(Loss::Power), &mut stage, &mut NoTrace);
    assert!(!world.is_up(NodeId(0)));
    world.run_until(at(20), &mut stage, &mut NoTrace);
    assert!(world.is_up(NodeId(0)) && world.process(NodeId(0)).is_some());
    assert_eq!((world.incarnation(NodeId(0)).0, world.now()), (2, at(20)));
    assert_eq!(world.finish(&mut stage, &mut NoTrace).sim_nanos, 20 * MS);
}

#[test]
fn a_client_can_send_an_operators_command() {
    let mut stage = Stage::new(|_, _, input, out| {
        if let Input::Control(command) = input {
            out.respond(command.connection, command.bytes);
        }
    });
    stage.client = |_, input, out| {
        if let ClientInput::Start { .. } = input {
            out.push(ClientOutput::Control { to: NodeId(0), bytes: vec![7].into() });
        }
    };
    run(1, &one_client(), &mut stage);
    assert_eq!(responses(&stage), [(2 * MS, 7)]);
}
