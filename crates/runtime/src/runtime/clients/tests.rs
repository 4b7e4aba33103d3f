//! Tests of the guarantees to connections and the process, and of each limit at its boundary.

use super::*;
use crate::QUERY_VERBS;
use crate::process::Room;
use crate::time::Duration;
use alloc::vec;

const FEW: Limits = Limits { in_flight: 9, ..Limits::SHIPPED };

fn context<T>(work: impl FnOnce(&mut Context<'_>) -> T) -> T {
    work(&mut Context::from_waker(Waker::noop()))
}

fn answers(connection: &Connection) -> Vec<Buffer> {
    let mut into = Vec::new();
    let _ = context(|cx| connection.poll_answers(cx, &mut into));
    into
}

/// Whether requests wait for room, and the last poll has not brought them nearer to it.
fn is_shut(clients: &Clients) -> bool {
    clients.update_waits(|| Instant::ZERO).is_some()
}

fn is_waiting(clients: &Clients) -> bool {
    !clients.0.borrow().turns.is_empty()
}

fn ask(connection: &Connection, sequence: u64, bytes: usize) {
    connection.request(GroupId(0), SessionId::NONE, sequence, Buffer::copy_from(&vec![0; bytes]));
}

/// Returns the sequence numbers of the requests that are passed to the process, if each response is expected to have
/// `response` bytes.
fn handed_over(clients: &Clients, response: usize) -> Vec<u64> {
    let mut inputs = Vec::new();
    let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| Room::ANY, |_, _| response));
    let sequence = |input| match input {
        Input::Request { sequence, .. } => Some(sequence),
        _ => None,
    };
    inputs.into_iter().filter_map(sequence).collect()
}

#[test]
fn a_response_reaches_only_the_connection_of_its_request() {
    let clients = Clients::new(2);
    let first = clients.connect();
    let old = first.id();
    ask(&first, 1, 0);
    drop(first);
    let second = clients.connect();
    clients.respond(old, Buffer::copy_from(b"for the first"));
    assert!(
        answers(&second).is_empty(),
        "it reuses the index of the first connection and must not receive its response"
    );
    clients.respond(second.id(), Buffer::copy_from(b"for the second"));
    assert_eq!(answers(&second), [Buffer::copy_from(b"for the second")]);
}

#[test]
fn generations_wrap_and_are_never_zero() {
    let clients = Clients::new(1);
    let generations: Vec<u64> = (0..5).map(|_| clients.connect().id().0 >> 32).collect();
    let last = u64::from(u32::MAX);
    assert_eq!(generations, [last - 1, last, 1, 2, 3]);
}

#[test]
fn requests_in_flight_are_limited_and_end_with_a_response_or_a_close() {
    let clients = Clients::new(2);
    let connection = clients.connect();
    for sequence in 1..=2 {
        assert!(connection.has_room());
        ask(&connection, sequence, 0);
    }
    assert!(!connection.has_room());
    clients.respond(connection.id(), Buffer::new());
    assert!(connection.has_room());
    drop(connection);
    assert_eq!((clients.in_flight(), clients.held()), (0, 0));
    let mut inputs = Vec::new();
    assert!(context(|cx| clients.poll_requests(cx, &mut inputs, 9)).is_ready());
    assert!(
        matches!(inputs[..], [Input::Closed { .. }]),
        "requests that were not passed on are discarded with their connection"
    );
    assert!(context(|cx| clients.poll_requests(cx, &mut inputs, 9)).is_pending());
}

#[test]
fn requests_are_returned_in_order_and_up_to_the_requested_number() {
    let clients = Clients::new(2);
    let connection = clients.connect();
    (1..=3).for_each(|sequence| ask(&connection, sequence, 0));
    let mut inputs = Vec::new();
    for (most, so_far) in [(2, 2), (9, 3)] {
        assert!(context(|cx| clients.poll_requests(cx, &mut inputs, most)).is_ready());
        assert_eq!(inputs.len(), so_far);
    }
    let sequences = inputs.iter().map(|input| match input {
        Input::Request { sequence, .. } => Some(*sequence),
        _ => None,
    });
    assert_eq!(sequences.collect::<Vec<_>>(), [Some(1), Some(2), Some(3)]);
}

#[test]
fn connections_take_turns() {
    let clients = Clients::with_limits(FEW);
    let (first, second) = (clients.connect(), clients.connect());
    (1..=5).for_each(|sequence| ask(&first, sequence, 0));
    ask(&second, 100, 0);
    let mut inputs = Vec::new();
    assert!(context(|cx| clients.poll_requests(cx, &mut inputs, 2)).is_ready());
    assert_eq!(
        handed_over(&clients, 0),
        [100, 3, 4, 5],
        "a long pipeline does not delay the other connections"
    );
}

#[test]
fn requests_that_wait_are_bounded_in_bytes_for_each_connection_and_for_all() {
    let clients = Clients::with_limits(Limits { in_flight: 1000, requests: 1000, total: 10_000, ..FEW });
    let fill = |connection: &Connection, bytes: usize| {
        let mut count = 0;
        while connection.has_room() {
            ask(connection, 1, bytes - Room::EACH);
            count += 1;
        }
        count
    };
    let first = clients.connect();
    assert_eq!(fill(&first, 500), 2, "two requests reach the limit");
    assert_eq!(handed_over(&clients, 0).len(), 2);
    assert_eq!(fill(&first, 500), 2);
    // Each connection may have one request without a response, however much the others hold.
    let others: Vec<Connection> = (0..4).map(|_| clients.connect()).collect();
    assert_eq!(others.iter().map(|other| fill(other, 1000)).collect::<Vec<_>>(), [1; 4]);
    let last = clients.connect();
    assert_eq!(fill(&last, 16), 1, "half of the total is in use");
    drop(others);
    assert_eq!(fill(&last, 100), 10);
}

#[test]
fn a_request_that_can_never_fit_does_not_wait() {
    let clients = Clients::with_limits(FEW);
    let connection = clients.connect();
    [101, 100, 101].into_iter().for_each(|length| ask(&connection, 1, length));
    let mut inputs = Vec::new();
    let room = Room { requests: 9, bytes: 0, first: 0, largest: 100 };
    let mut within =
        |room| context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, _| 0)).is_ready();
    assert!(within(room));
    assert!(!within(room), "the next request could fit later, and waits");
    assert!(!within(Room { requests: 1, ..room }));
    assert_eq!(inputs.len(), 1);
}

#[test]
fn a_request_that_can_never_fit_does_not_show_that_there_is_room() {
    let clients = Clients::with_limits(FEW);
    let (waiting, other) = (clients.connect(), clients.connect());
    ask(&waiting, 1, 100);
    ask(&other, 2, 101);
    let mut inputs = Vec::new();
    let room = Room { requests: 9, bytes: 0, first: 0, largest: 100 };
    assert!(context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, _| 0)).is_ready());
    assert_eq!((inputs.len(), is_shut(&clients)), (1, true));
}

#[test]
fn requests_wait_for_room_in_order_and_closed_connections_are_reported_at_once() {
    let clients = Clients::with_limits(FEW);
    let (first, second) = (clients.connect(), clients.connect());
    ask(&first, 1, 100);
    ask(&first, 2, 10);
    let mut inputs = Vec::new();
    let mut within = |requests, bytes| {
        inputs.clear();
        let room = Room { requests, bytes, ..Room::ANY };
        let ready = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, _| 0)).is_ready();
        assert_eq!(ready, !inputs.is_empty());
        inputs.len()
    };
    assert_eq!(within(9, 100 + Room::EACH - 1), 0, "the second request would fit, but waits for the first");
    assert_eq!(within(0, usize::MAX), 0);
    assert!(is_waiting(&clients));
    assert_eq!(within(9, 100 + Room::EACH), 1);
    drop(second);
    assert_eq!(within(9, 10 + Room::EACH), 2, "the input for a closed connection needs no room");
    assert!(!is_waiting(&clients));
}

#[test]
fn queries_need_no_room_and_pass_requests_that_wait_for_it() {
    let clients = Clients::with_limits(FEW);
    let (writer, reader, other) = (clients.connect(), clients.connect(), clients.connect());
    let query = |connection: &Connection, sequence| {
        let bytes = vec![QUERY_VERBS[0]; 21];
        connection.request(GroupId(0), SessionId(1), sequence, Buffer::from(bytes));
    };
    ask(&writer, 1, 100);
    query(&writer, 2);
    query(&reader, 3);
    ask(&other, 4, 10);
    let within = |bytes| {
        let mut inputs = Vec::new();
        let room = Room { requests: 9, bytes, ..Room::ANY };
        let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, _| 0));
        let sequence = |input: &Input| match input {
            Input::Request { sequence, .. } => *sequence,
            other => panic!("{other:?}"),
        };
        (inputs.iter().map(sequence).collect::<Vec<_>>(), is_shut(&clients))
    };
    assert_eq!(within(50), (vec![3], true), "the smaller request of another client waits as well");
    assert_eq!(within(50), (vec![], true));
    assert_eq!(within(1_000), (vec![1, 2, 4], false));
}

#[test]
fn an_opaque_request_that_looks_like_a_query_waits_for_room() {
    let clients = Clients::with_limits(FEW).with_opaque_requests();
    let connection = clients.connect();
    connection.request(GroupId(0), SessionId(1), 1, Buffer::from(vec![QUERY_VERBS[0]; 21]));
    let passes = |bytes| {
        let room = Room { bytes, ..Room::ANY };
        context(|cx| clients.poll_within(cx, &mut Vec::new(), 99, |_| room, |_, _| 0)).is_ready()
    };
    assert!(!passes(20 + Room::EACH));
    assert!(passes(21 + Room::EACH));
}

#[test]
fn responses_for_a_slow_client_are_limited_and_others_continue() {
    let clients = Clients::with_limits(Limits { responses: 1000, ..FEW });
    let (stalled, other) = (clients.connect(), clients.connect());
    (1..=5).for_each(|sequence| ask(&stalled, sequence, 0));
    assert_eq!(handed_over(&clients, 400), [1, 2], "three responses would exceed the limit");
    ask(&other, 100, 0);
    assert_eq!(handed_over(&clients, 400), [100]);
    assert!(!is_waiting(&clients), "requests that wait for their own client do not wait for the process");
    let response = Buffer::copy_from(&[0; 400]);
    (0..2).for_each(|_| clients.respond(stalled.id(), response.clone()));
    assert!(
        handed_over(&clients, 400).is_empty(),
        "the responses are ready, but the client has not read them"
    );
    assert_eq!(answers(&stalled).len(), 2);
    stalled.hold(BufferedBytes { unsent: 601, ..BufferedBytes::default() });
    assert!(handed_over(&clients, 400).is_empty());
    stalled.hold(BufferedBytes { unsent: 600, ..BufferedBytes::default() });
    assert_eq!(handed_over(&clients, 400), [3]);
    stalled.hold(BufferedBytes::default());
    clients.respond(stalled.id(), response);
    assert_eq!(answers(&stalled).len(), 1);
    assert_eq!(handed_over(&clients, 9000), [4], "a response above the limit is produced alone");
    clients.respond(stalled.id(), Buffer::new());
    assert_eq!(answers(&stalled).len(), 1);
    ask(&stalled, 5, 0);
    stalled.hold(BufferedBytes { behind: 5, ..BufferedBytes::default() });
    assert_eq!(handed_over(&clients, 9000), [5], "responses behind it can only be sent after it");
}

#[test]
fn responses_in_production_are_limited_except_for_a_single_large_one() {
    let clients = Clients::with_limits(Limits { producing: 1000, ..FEW });
    let connections: Vec<Connection> = (0..4).map(|_| clients.connect()).collect();
    connections.iter().zip(1..).for_each(|(connection, sequence)| ask(connection, sequence, 0));
    assert_eq!(handed_over(&clients, 500), [1, 2]);
    clients.respond(connections[0].id(), Buffer::new());
    assert!(handed_over(&clients, 501).is_empty());
    clients.respond(connections[1].id(), Buffer::new());
    assert_eq!(handed_over(&clients, 5000), [3]);
    assert!(is_waiting(&clients));
    assert_eq!(handed_over(&clients, 0), [4]);
}

#[test]
fn a_pipeline_of_large_responses_holds_up_neither_small_ones_nor_the_turns_of_other_connections() {
    let clients = Clients::with_limits(Limits { producing: 1000, ..Limits::SHIPPED });
    let [greedy, reader, writer]: [Connection; 3] = core::array::from_fn(|_| clients.connect());
    let passed_on = || {
        let (mut inputs, room) = (Vec::new(), Room { bytes: 1 << 20, ..Room::ANY });
        // Each response is as long as its request.
        let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, request| request.len()));
        let sequence =
            |input| if let Input::Request { sequence, .. } = input { Some(sequence) } else { None };
        inputs.into_iter().filter_map(sequence).collect::<Vec<_>>()
    };
    (1..=3).for_each(|sequence| ask(&greedy, sequence, 5_000));
    ask(&reader, 10, 5_000);
    ask(&writer, 20, 30);
    assert_eq!(passed_on(), [1, 20]);
    ask(&writer, 21, 30);
    assert_eq!(passed_on(), [21]);
    clients.respond(greedy.id(), Buffer::new());
    assert_eq!(passed_on(), [10], "it waits neither for the pipeline nor for the small responses");
    clients.respond(reader.id(), Buffer::new());
    assert_eq!(passed_on(), [2]);
}

#[test]
fn requests_that_are_refused_do_not_wait_for_responses_in_production() {
    let clients = Clients::with_limits(Limits { producing: 1000, ..FEW });
    let connections: Vec<Connection> = (0..3).map(|_| clients.connect()).collect();
    connections.iter().zip([800, 700, 1]).for_each(|(connection, length)| ask(connection, 1, length));
    let passed_on = |room| {
        let mut inputs = Vec::new();
        // The shortest request is refused, and the responses to the others are as long as they are.
        let response = |_, request: &[u8]| if request.len() == 1 { 0 } else { request.len() };
        let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, response));
        inputs.len()
    };
    assert_eq!(passed_on(Room::ANY), 2, "the last one passes the second");
    assert_eq!(passed_on(Room::ANY), 0);
}

#[test]
fn above_the_total_limit_the_longest_inactive_large_connection_is_closed() {
    let clients = Clients::with_limits(Limits { total: 1000, ..FEW });
    let connections: [Connection; 4] = core::array::from_fn(|_| clients.connect());
    let [small, stalled, half, active] = &connections;
    let unsent = |unsent| BufferedBytes { unsent, ..BufferedBytes::default() };
    small.hold(unsent(10));
    stalled.hold(unsent(400));
    half.hold(BufferedBytes { received: 300, partial: Some(0), ..BufferedBytes::default() });
    active.hold(unsent(290));
    assert_eq!(clients.held(), 1000);
    assert!(
        connections.iter().all(|connection| connection.evicted().is_none()),
        "the total is exactly at the limit"
    );
    active.hold(unsent(291));
    let evicted = || [small, stalled, half, active].map(|connection| connection.evicted().is_some());
    assert_eq!(evicted(), [false, true, false, false]);
    assert_eq!((stalled.evicted(), clients.held()), (Some(Evicted::Memory), 601));
    // Nothing that an evicted connection still reports, requests or receives counts towards the total.
    stalled.hold(unsent(5000));
    ask(stalled, 1, 500);
    clients.respond(stalled.id(), Buffer::copy_from(&[0; 500]));
    assert_eq!((clients.held(), handed_over(&clients, 0).len()), (601, 0));
    // A client that makes progress counts as active.
    half.hold(BufferedBytes { received: 300, partial: Some(1), ..BufferedBytes::default() });
    active.hold(unsent(701));
    assert_eq!(
        evicted(),
        [false, true, false, true],
        "the other connection has completed a request meanwhile"
    );
    drop(connections);
    assert_eq!((clients.held(), clients.in_flight()), (0, 0));
}

#[test]
fn a_request_that_stays_incomplete_closes_its_connection_after_a_timeout() {
    let patience = Duration::from_secs(60);
    let clients = Clients::with_limits(Limits { patience, ..FEW });
    let (slow, steady, idle) = (clients.connect(), clients.connect(), clients.connect());
    let partial = |number| BufferedBytes { received: 1, partial: Some(number), ..BufferedBytes::default() };
    let at = |nanos| Instant::from_nanos(nanos);
    slow.hold(partial(7));
    steady.hold(partial(7));
    clients.expire(at(5));
    slow.hold(BufferedBytes { received: 2, ..partial(7) });
    steady.hold(partial(8));
    let end = 5 + patience.as_nanos();
    clients.expire(at(end - 1));
    assert_eq!(slow.evicted(), None);
    clients.expire(at(end));
    assert_eq!([&slow, &steady, &idle].map(Connection::evicted), [Some(Evicted::HalfSent), None, None]);
}

#[test]
fn a_group_without_room_holds_up_no_other_and_its_wait_ends_although_others_are_served() {
    for full in [Room { requests: 0, ..Room::ANY }, Room { bytes: 0, ..Room::ANY }] {
        let clients = Clients::new(9);
        let (waiting, other) = (clients.connect(), clients.connect());
        ask(&waiting, 1, 10);
        let poll = |now: Instant| {
            other.request(GroupId(1), SessionId::NONE, 2, Buffer::copy_from(&[0; 10]));
            let (mut inputs, room) = (Vec::new(), |group| if group == GroupId(0) { full } else { Room::ANY });
            clients.stop_waiting(now);
            let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, room, |_, _| 0));
            (inputs.len(), clients.update_waits(|| now))
        };
        let end = Instant::ZERO + MAX_WAIT;
        assert_eq!(poll(Instant::ZERO), (1, Some(end)));
        assert_eq!(poll(Instant::from_nanos(7)), (1, Some(end)));
        assert_eq!(poll(end), (2, None));
    }
}

#[test]
fn a_request_that_fits_into_the_room_that_was_left_does_not_prolong_the_wait() {
    let clients = Clients::new(8);
    let [gone, small, large, next, last]: [Connection; 5] = core::array::from_fn(|_| clients.connect());
    [(&gone, 900), (&small, 10), (&large, 900)]
        .iter()
        .for_each(|(connection, length)| ask(connection, 1, *length));
    let poll = |bytes, seconds| {
        let (mut inputs, room) = (Vec::new(), Room { bytes, first: 0, ..Room::ANY });
        let _ = context(|cx| clients.poll_within(cx, &mut inputs, 99, |_| room, |_, _| 0));
        let requests = inputs.iter().filter(|input| matches!(input, Input::Request { .. })).count();
        (requests, clients.update_waits(|| Instant::ZERO + Duration::from_secs(seconds)))
    };
    let end = Some(Instant::ZERO + MAX_WAIT);
    assert_eq!(poll(500, 0), (0, end));
    drop(gone);
    assert_eq!(poll(500, 1), (1, end));
    ask(&next, 1, 900);
    ask(&last, 1, 900);
    assert_eq!(poll(1_000, 2), (1, None), "new room shows that the queue moves");
}

#[test]
fn requests_that_a_protocol_has_parked_leave_room_for_the_next_one() {
    let clients = Clients::with_forecast(Limits::SHIPPED);
    let (connection, crowd) = (clients.connect(), clients.connect());
    ask(&connection, 0, 0);
    (1..=MAX_IN_FLIGHT as u64).for_each(|sequence| ask(&crowd, sequence, 0));
    assert!(!connection.has_room());
    assert_eq!(handed_over(&clients, 0)[0], 0);
    assert!(connection.has_room());
}
