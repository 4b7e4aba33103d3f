//! Client requests for which a driven process has no room: they wait, but not forever.

use seedfast_core::client::{Request, Verb};
use seedfast_core::process::Room;
use seedfast_core::runtime::clients::{Clients, Connection, MAX_WAIT};
use seedfast_core::runtime::drive::{self, Ports, Stop, drive};
use seedfast_core::runtime::{Membership, Runtime};
use seedfast_core::{
    Buffer, Duration, GroupId, Input, NodeId, Now, OperationId, Outbox, Output, Process, SessionId,
};
use seedfast_runtime_sim::{AsyncNode, SimRuntime};
use seedfast_sim::{Network, NoTrace, Scene, Schedule, World};
use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::rc::Rc;

/// A process that always reports the same room, and responds to every request at once.
#[derive(Clone)]
struct Full {
    room: Room,
    /// The estimated size of each response in bytes.
    response: usize,
    /// The sequence numbers of the requests that it received.
    received: Rc<RefCell<Vec<u64>>>,
}

impl Process for Full {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        if let Input::Request { connection, sequence, .. } = input {
            self.received.borrow_mut().push(sequence);
            out.respond(connection, Buffer::copy_from(b"a response"));
        }
    }

    fn room(&self, _: GroupId) -> Room {
        self.room
    }

    fn response_size(&self, _: GroupId, _: &[u8]) -> usize {
        self.response
    }
}

/// A node that drives this process and runs the clients that `begin` starts.
struct Node<P> {
    process: P,
    begin: fn(&SimRuntime, &Clients),
}

impl<P: Process + Clone + 'static> Scene for Node<P> {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let (mut process, begin) = (self.process.clone(), self.begin);
        Box::new(AsyncNode::new(move |runtime, first| async move {
            let members = vec![(node, format!("{node}:7002"))];
            let membership = Membership { cluster: first.cluster, me: node, members };
            let endpoint = runtime.endpoint(membership).await.expect("a free address");
            let start = drive::start(&runtime, first.cluster, node, &endpoint, &[]);
            let clients = Clients::new(1024);
            begin(&runtime, &clients);
            let mut ports = Ports { endpoint, devices: Vec::new(), clients, stop: Stop::default() };
            format!("{:?}", drive(&runtime, &mut process, start, &mut ports, &mut ()).await)
        }))
    }
}

/// Runs the node for twenty simulated seconds, and returns the sequence numbers of the requests that its process
/// received.
fn received(room: Room, response: usize, begin: fn(&SimRuntime, &Clients)) -> Vec<u64> {
    let process = Full { room, response, received: Rc::default() };
    let received = process.received.clone();
    run(process, begin);
    received.take()
}

fn run(process: impl Process + Clone + 'static, begin: fn(&SimRuntime, &Clients)) {
    let (network, end) = (Network::lan(), 20_000_000_000);
    let schedule = Schedule { nodes: 1, clients: 0, end, network, ..Schedule::default() };
    let outcome = World::new().run(1, &schedule, &mut Node { process, begin }, &mut NoTrace);
    assert_eq!(outcome.broken, None);
}

fn ask(connection: &Connection, sequence: u64, bytes: Vec<u8>) {
    connection.request(GroupId(0), SessionId::NONE, sequence, Buffer::from(bytes));
}

#[test]
fn a_request_without_room_is_passed_on_although_larger_ones_are_refused_meanwhile() {
    let room = Room { bytes: 0, largest: 100, ..Room::ANY };
    let received = received(room, 0, |runtime, clients| {
        let (timer, waiting, retrying) = (runtime.clone(), clients.connect(), clients.connect());
        ask(&waiting, 1, vec![0; 100]);
        runtime.spawn(async move {
            let _open = waiting;
            loop {
                ask(&retrying, 2, vec![0; 101]);
                poll_fn(|cx| retrying.poll_answers(cx, &mut Vec::new())).await;
                timer.sleep(timer.now().monotonic + Duration::from_secs(2)).await;
            }
        });
    });
    assert!(received.contains(&1), "{received:?}");
}

#[test]
fn queries_that_waited_for_long_are_passed_on_only_as_fast_as_their_client_reads() {
    let room = Room { requests: 0, ..Room::ANY };
    let received = received(room, 16 << 20, |runtime, clients| {
        let connection = clients.connect();
        for sequence in 1..=20 {
            let mut query = Vec::new();
            Request { verb: Verb::Query, acknowledged_below: 0, payload: b"key" }.encode(&mut query);
            ask(&connection, sequence, query);
        }
        // The connection stays open, and the client never reads.
        runtime.spawn(async move {
            let _open = connection;
            pending::<()>().await
        });
    });
    assert_eq!(received, [1]);
}

/// A process that has room until its first operation completes.
#[derive(Clone, Default)]
struct Shrinking {
    completed: Option<Now>,
    /// How long after that each request arrived.
    delays: Rc<RefCell<Vec<Duration>>>,
}

impl Process for Shrinking {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        match (input, self.completed) {
            // No device supports this, so the completion is the first input of the next burst.
            (Input::Start(start), _) => {
                let op = OperationId { incarnation: start.incarnation, number: 1 };
                out.push(Output::Revoke { op, region: 0 });
            }
            (Input::Completed { .. }, _) => self.completed = Some(now),
            (Input::Request { .. }, Some(then)) => {
                self.delays.borrow_mut().push(now.monotonic.since(then.monotonic));
            }
            _ => {}
        }
    }

    fn room(&self, _: GroupId) -> Room {
        if self.completed.is_some() { Room { requests: 0, ..Room::ANY } } else { Room::ANY }
    }
}

#[test]
fn a_request_waits_if_an_earlier_input_of_its_burst_takes_the_room() {
    let process = Shrinking::default();
    let delays = process.delays.clone();
    run(process, |runtime, clients| {
        let connection = clients.connect();
        ask(&connection, 1, vec![0; 100]);
        runtime.spawn(async move {
            let _open = connection;
            pending::<()>().await
        });
    });
    assert_eq!(delays.take(), [MAX_WAIT]);
}
