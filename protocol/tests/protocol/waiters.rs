//! Requests that wait in a protocol delay no others, and responses in production are still paced. Time is simulated.

use seedfast_boundary::process::Room;
use seedfast_boundary::{Buffer, ConnectionId, Duration, GroupId, Input, Instant, SessionId};
use seedfast_runtime::protocol_clients;
use seedfast_runtime::runtime::clients::{Clients, Connection, Limits};
use std::collections::VecDeque;
use std::task::{Context, Waker};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The first byte of a request is its variant, and the second what the process does with it.
type Request = [u8; 2];
const READ: Request = [0, b'r'];
const WAIT: Request = [0, b'w'];
const OTHER_READ: Request = [1, b'r'];

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The loop of a node, with a process that responds to reads after `latency`, and to waiters when it is woken.
struct Node {
    clients: Clients,
    now: Instant,
    latency: Duration,
    response: Buffer,
    reads: VecDeque<(Instant, ConnectionId)>,
    waiters: VecDeque<ConnectionId>,
    /// The connections of all but the measured client. They read their responses at once.
    crowd: Vec<Connection>,
    /// The most reads that were in production at once.
    peak_reads: usize,
}

impl Node {
    fn new(response_bytes: usize, latency: Duration) -> Self {
        Node {
            clients: protocol_clients(Limits::SHIPPED),
            now: Instant::ZERO,
            latency,
            // A sequence number of 0 matches no request, so a response counts for the oldest of its connection.
            response: Buffer::from(vec![0; response_bytes]),
            reads: VecDeque::new(),
            waiters: VecDeque::new(),
            crowd: Vec::new(),
            peak_reads: 0,
        }
    }

    /// Adds `connections` to the crowd, each with a pipeline of `depth` requests.
    fn add_crowd(&mut self, connections: usize, depth: usize, request: Request) {
        for _ in 0..connections {
            let connection = self.clients.connect();
            (0..depth).for_each(|_| send(&connection, request));
            self.crowd.push(connection);
        }
    }

    /// Runs one burst. If it is empty, time passes until the next event or `limit`.
    fn step(&mut self, limit: Instant) {
        let mut inputs = Vec::new();
        self.clients.stop_waiting(self.now);
        let mut cx = Context::from_waker(Waker::noop());
        let _ = self.clients.poll_within(&mut cx, &mut inputs, 1024, |_| Room::ANY, |_, _| 0);
        let alarm = self.clients.update_waits(|| self.now);
        let mut is_idle = inputs.is_empty();
        for input in inputs {
            match input {
                Input::Request { connection, bytes, .. } if bytes[1] == b'w' => {
                    self.waiters.push_back(connection)
                }
                Input::Request { connection, .. } => {
                    self.reads.push_back((self.now + self.latency, connection))
                }
                _ => {}
            }
        }
        self.peak_reads = self.peak_reads.max(self.reads.len());
        while let Some((_, connection)) = self.reads.pop_front_if(|(due, _)| *due <= self.now) {
            self.clients.respond(connection, self.response.clone());
            is_idle = false;
        }
        if is_idle {
            self.now =
                alarm.into_iter().chain(self.reads.front().map(|(due, _)| *due)).fold(limit, Instant::min);
        } else {
            self.crowd.iter().for_each(|connection| _ = receive(connection));
        }
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.step(end);
        }
    }

    /// Responds to the first `count` waiters in one turn. Each sends its next request at once.
    fn wake(&mut self, count: usize) {
        self.step(self.now);
        self.waiters.drain(..count).for_each(|waiter| self.clients.respond(waiter, self.response.clone()));
        for connection in &self.crowd {
            (0..receive(connection)).for_each(|_| send(connection, WAIT));
        }
    }

    /// Returns the time for which a read of a new client is held back.
    fn delay(&mut self, request: Request) -> Duration {
        let reader = self.clients.connect();
        let due = self.now + self.latency;
        send(&reader, request);
        while receive(&reader) == 0 {
            self.step(self.now + millis(1000));
        }
        self.now.since(due)
    }

    fn evictions(&self) -> usize {
        self.crowd.iter().filter(|connection| connection.evicted().is_some()).count()
    }
}

fn send(connection: &Connection, request: Request) {
    connection.request(GroupId(0), SessionId::NONE, 1, Buffer::copy_from(&request));
}

/// Returns the number of new responses.
fn receive(connection: &Connection) -> usize {
    let mut responses = Vec::new();
    let _ = connection.poll_answers(&mut Context::from_waker(Waker::noop()), &mut responses);
    responses.len()
}

#[test]
fn waiters_delay_no_read_of_any_variant() {
    for (connections, depth, bytes) in [(200, 1, 256 * KIB), (3000, 1, 64 * KIB), (2, 1000, MIB)] {
        let mut node = Node::new(bytes, Duration::ZERO);
        node.add_crowd(connections, depth, WAIT);
        assert_eq!(node.delay(OTHER_READ), Duration::ZERO);
        node.run_for(millis(300));
        assert_eq!(node.waiters.len(), connections * depth);
        for _ in 0..5 {
            assert_eq!(node.delay(READ), Duration::ZERO, "{connections} connections");
        }
    }
}

#[test]
fn waiters_that_renew_themselves_or_keep_arriving_delay_a_read_by_few_of_its_latencies() {
    for (latency, max_delay) in [(0, 5), (2, 40)] {
        let mut node = Node::new(256 * KIB, millis(latency));
        node.add_crowd(450, 1, WAIT);
        node.run_for(millis(150));
        node.delay(READ);
        for pause in [20, 90, 500, 5000] {
            node.wake(450);
            assert!(node.delay(READ) <= millis(max_delay), "after a renewal");
            node.run_for(millis(pause));
            assert_eq!(node.waiters.len(), 450);
        }
        for _ in 0..10 {
            node.add_crowd(300, 1, WAIT);
            assert!(node.delay(READ) <= millis(max_delay), "after an arrival");
        }
        assert_eq!(node.evictions(), 0);
    }
}

#[test]
fn an_unlock_passes_a_queue_of_a_lock_that_is_granted_steadily() {
    let mut node = Node::new(10, Duration::ZERO);
    node.add_crowd(1000, 1, WAIT);
    for _ in 0..10 {
        node.run_for(millis(20));
        node.wake(1);
    }
    assert_eq!(node.waiters.len(), 999);
    assert_eq!(node.delay(READ), Duration::ZERO);
}

#[test]
fn a_read_follows_the_waiters_of_its_own_connection() {
    let mut node = Node::new(MIB, Duration::ZERO);
    node.add_crowd(1, 200, WAIT);
    node.run_for(millis(150));
    node.delay(READ);
    (0..800).for_each(|_| send(&node.crowd[0], WAIT));
    send(&node.crowd[0], OTHER_READ);
    node.run_for(millis(10));
    assert_eq!(node.waiters.len(), 1000);
    assert_eq!(node.clients.in_flight(), 1000);
}

#[test]
fn large_responses_in_production_stay_paced_beside_waiters() {
    for latency in [0, 5, 60, 150] {
        let mut node = Node::new(MIB, millis(latency));
        node.add_crowd(1000, 1, WAIT);
        node.run_for(millis(300));
        node.delay(READ);
        node.add_crowd(4, 250, READ);
        node.run_for(millis(10_000));
        assert_eq!(node.clients.in_flight(), 1000);
        assert_eq!(node.evictions(), 0);
        assert!(node.peak_reads <= 64, "{} reads that take {latency} ms", node.peak_reads);
    }
}

#[test]
fn a_short_timeout_ends_once_no_response_confirms_it() {
    let mut node = Node::new(MIB, Duration::ZERO);
    node.add_crowd(1, 1, WAIT);
    node.run_for(millis(1));
    node.delay(READ);
    node.latency = millis(50);
    node.run_for(millis(10_000));
    node.add_crowd(1, 500, READ);
    node.run_for(millis(5000));
    assert_eq!(node.clients.in_flight(), 1);
    assert_eq!(node.peak_reads, 32);
}

#[test]
fn only_clients_that_did_not_wait_hold_back_a_read_by_not_reading() {
    for (request, delay) in [(WAIT, 0), (READ, 1000)] {
        let mut node = Node::new(256 * KIB, Duration::ZERO);
        node.add_crowd(400, 1, request);
        let _stalled = std::mem::take(&mut node.crowd);
        node.run_for(millis(if request == WAIT { 300 } else { 0 }));
        node.wake(node.waiters.len());
        assert_eq!(node.delay(READ), millis(delay));
    }
}

#[test]
fn waiters_whose_responses_exceed_the_memory_are_evicted_and_a_read_continues() {
    let mut node = Node::new(MIB, Duration::ZERO);
    node.add_crowd(1000, 1, WAIT);
    node.run_for(millis(150));
    node.delay(READ);
    while let Some(waiter) = node.waiters.pop_front() {
        node.clients.respond(waiter, node.response.clone());
        assert!(node.clients.held() <= Limits::SHIPPED.total / 2);
    }
    assert_eq!(node.evictions(), 1000 - 128);
    node.wake(0);
    node.crowd.retain(|connection| connection.evicted().is_none());
    assert!(node.delay(READ) <= millis(5));
}

#[cfg(feature = "sim")]
mod full_stack {
    use seedfast_campaign::judge_bundle;
    use seedfast_protocol::prelude::*;

    /// Long polls, which all end with the next tick.
    #[derive(Default)]
    struct Poller {
        waiting: Vec<ReplyTo>,
        served: usize,
    }

    impl TypedProcess for Poller {
        type Message = ();

        fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
            self.timer(TimerId(0), cx);
        }

        fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
            self.served += self.waiting.len();
            self.waiting.drain(..).for_each(|reply| cx.respond(reply, &()));
            cx.set_timer(id, Duration::from_millis(400));
        }

        fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
    }

    impl TypedService for Poller {
        type Request = u8;
        type Response = ();

        fn request(&mut self, _: u8, reply: ReplyTo, _: &mut Context<'_, Self>) {
            self.waiting.push(reply);
        }
    }

    fn poller() -> Protocol<Poller> {
        Protocol::new("poller", 1, |_| Poller::default())
            .clients(20, ClientWorkload::unchecked(|_| 0).operations(100))
            .faults(&[])
            .full_stack_percent(100)
            .invariant("few are served", |nodes: &[&Poller]| nodes.iter().all(|node| node.served < 60))
    }

    #[test]
    fn a_bundle_from_before_parking_keeps_its_failure() {
        let scenario: &dyn Scenario = Box::leak(Box::new(poller()));
        let outcome = judge_bundle(&[scenario], include_str!("../fixtures/poller-0.1.6.repro")).unwrap();
        assert_eq!(outcome.broken.unwrap().violation.invariant, "few are served");
    }
}
