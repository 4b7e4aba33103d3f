//! Native clients: a command is executed once, however often it was sent.

use crate::common::{Cluster, encoded, wait_until};
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::runtime::clients::{Clients, Limits};
use seedfast_core::runtime::race::race;
use seedfast_core::runtime::{Runtime, accept};
use seedfast_core::{Buffer, ConnectionId, Duration as Span, GroupId, Input, NodeId, SessionId};
use seedfast_kv::native::{self, Connections, frame};
use seedfast_kv::{Blocks, Command, Reply};
use seedfast_runtime_real::{Options, RealRuntime, run};
use seedfast_server::client::{Client, Failed};
use std::future::poll_fn;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn client(cluster: &Cluster) -> Client {
    let place = |node: &crate::common::Node| (NodeId(node.id), format!("127.0.0.1:{}", node.native));
    Client::new(cluster.nodes.iter().map(place).collect())
}

#[test]
fn commands_and_queries_get_their_replies() {
    let cluster = Cluster::start(3);
    let mut client = client(&cluster);
    let elements = [&b"a"[..], b"b"];
    let push = Command::PushRight { key: b"list", elements: Blocks::from(&elements[..]) };
    let reply = client.command(&encoded(&push), PATIENCE).expect("the command is executed");
    assert_eq!(Reply::decode(&reply), Ok(Reply::Integer(2)));
    let length = Command::ListLength { key: b"list" };
    let reply = client.query(&encoded(&length), PATIENCE).expect("the query gets a reply");
    assert_eq!(Reply::decode(&reply), Ok(Reply::Integer(2)));
    let large = vec![0; 1 << 20];
    assert!(matches!(client.command(&large, PATIENCE), Err(Failed::Refused(_))));
}

#[test]
fn counters_are_exact_although_leaders_are_killed() {
    let mut cluster = Cluster::start(3);
    let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let workers: Vec<_> = (0..4)
        .map(|_| {
            let (mut client, stop, done) = (client(&cluster), stop.clone(), done.clone());
            thread::spawn(move || {
                let add = encoded(&Command::IncrementBy { key: b"counter", by: 1 });
                let mut executed = 0;
                while !stop.load(Ordering::Relaxed) {
                    client.command(&add, PATIENCE).expect("the command is executed eventually");
                    executed += 1;
                    done.fetch_add(1, Ordering::Relaxed);
                }
                executed
            })
        })
        .collect();
    for _ in 0..3 {
        let before = done.load(Ordering::Relaxed);
        wait_until("some work", || done.load(Ordering::Relaxed) > before + 100);
        let leader = cluster.leader();
        cluster.kill(leader);
        let before = done.load(Ordering::Relaxed);
        wait_until("work without the killed replica", || done.load(Ordering::Relaxed) > before + 20);
        cluster.serve(leader);
    }
    stop.store(true, Ordering::Relaxed);
    let expected: i64 = workers.into_iter().map(|worker| worker.join().expect("no thread panicked")).sum();
    assert_eq!(cluster.ask(&["GET", "counter"]), expected.to_string());
}

fn request(stream: &mut TcpStream, sequence: u64) {
    let (mut bytes, mut frame) = (Vec::new(), Vec::new());
    Request { verb: Verb::Command, acknowledged_below: 0, payload: b"" }.encode(&mut bytes);
    frame::put_request(&mut frame, SessionId(7), sequence, &bytes);
    stream.write_all(&frame).expect("it is open");
}

fn answer(sequence: u64) -> Buffer {
    let mut bytes = Vec::new();
    let (status, session) = (Status::Done, SessionId(7));
    Response { status, leader: None, session, sequence, payload: b"done" }.encode(&mut bytes);
    Buffer::from(bytes)
}

/// Connects a client to a request handler. Returns the client's stream and the id of its connection.
async fn connect(
    runtime: &RealRuntime,
    clients: &Clients,
    connections: &Connections,
) -> (TcpStream, ConnectionId) {
    let address = format!("127.0.0.1:{}", crate::common::free_ports(1)[0]);
    let mut listener = runtime.listen(&address).await.expect("a free address");
    let client = TcpStream::connect(&address).expect("it listens");
    let (stream, connection) = (accept(&mut listener).await.expect("a connection"), clients.connect());
    let id = connection.id();
    runtime.spawn(native::serve(runtime.clone(), stream, connection, GroupId(1), connections.clone()));
    (client, id)
}

/// The test takes the place of the replica.
#[test]
fn a_node_that_stops_sends_pending_responses_and_accepts_no_request() {
    let streams = run(Options::new(), move |runtime| async move {
        let (clients, connections) = (Clients::new(16), Connections::default());
        let (first, _) = connect(&runtime, &clients, &connections).await;
        let mut streams = [first, connect(&runtime, &clients, &connections).await.0];
        let (mut inputs, mut asked) = (Vec::new(), Vec::new());
        (1..=2).for_each(|sequence| request(&mut streams[0], sequence));
        while asked.len() < 2 {
            poll_fn(|cx| clients.poll_requests(cx, &mut inputs, 9)).await;
            for input in inputs.drain(..) {
                let Input::Request { connection, sequence, .. } = input else { panic!("{input:?}") };
                asked.push((connection, sequence));
            }
        }
        connections.stop();
        let until = runtime.now().monotonic + Span::from_secs(60);
        let wait = async || {
            let now = runtime.now().monotonic;
            assert!(now < until, "{} clients are still connected", connections.connected());
            runtime.sleep(now + Span::from_millis(1)).await;
        };
        // The client without pending responses is disconnected first, and the other one after its last response.
        while connections.connected() > 1 {
            wait().await;
        }
        request(&mut streams[0], 3);
        for (connection, sequence) in asked {
            wait().await;
            assert_eq!(connections.connected(), 1, "request {sequence} has no response yet");
            clients.respond(connection, answer(sequence));
        }
        while connections.connected() > 0 {
            wait().await;
        }
        poll_fn(|cx| clients.poll_requests(cx, &mut inputs, 9)).await;
        assert!(inputs.iter().all(|input| matches!(input, Input::Closed { .. })), "{inputs:?}");
        streams
    });
    let [mut first, mut second] = streams.expect("a runtime");
    let mut expected = Vec::new();
    (1..=2).for_each(|sequence| frame::put_answer(&mut expected, &answer(sequence)));
    let mut came = Vec::new();
    // A request that arrives too late may break the stream after the responses.
    let _ = first.read_to_end(&mut came);
    assert_eq!(came, expected);
    assert_eq!(second.read(&mut [0; 1]).expect("it was closed"), 0);
}

#[test]
fn an_eviction_for_memory_discards_unsent_responses() {
    let lingering = run(Options::new(), move |runtime| async move {
        let clients = Clients::with_limits(Limits { total: 1 << 20, ..Limits::SHIPPED });
        let connections = Connections::default();
        let (mut client, id) = connect(&runtime, &clients, &connections).await;
        request(&mut client, 1);
        poll_fn(|cx| clients.poll_requests(cx, &mut Vec::new(), 9)).await;
        // More than the buffers of both sockets hold, and the client does not read.
        clients.respond(id, Buffer::from(vec![0; 32 << 20]));
        while connections.connected() > 0 {
            runtime.sleep(runtime.now().monotonic + Span::from_millis(1)).await;
        }
        runtime.lingering()
    });
    assert_eq!(lingering.expect("a runtime"), 0, "a dropped stream still sends responses");
}

/// The stream is flushed only when the request handler polls it, and no other event wakes the handler.
#[test]
fn a_connection_continues_after_a_response_that_the_network_accepts_late() {
    let payload = vec![7; 70 << 10];
    let served = run(Options::new(), move |runtime| async move {
        let clients = Clients::new(16);
        let (mut client, _) = connect(&runtime, &clients, &Connections::default()).await;
        client.set_read_timeout(Some(Duration::from_secs(5))).expect("a socket");
        let client = thread::spawn(move || {
            for sequence in 1..=3 {
                request(&mut client, sequence);
                let mut length = [0; 4];
                client.read_exact(&mut length).map_err(|why| (sequence, why))?;
                let mut answer = vec![0; u32::from_le_bytes(length) as usize];
                client.read_exact(&mut answer).map_err(|why| (sequence, why))?;
                assert!(answer.len() > 70 << 10);
            }
            Ok::<_, (u64, std::io::Error)>(())
        });
        let mut inputs = Vec::new();
        while !client.is_finished() {
            let now = runtime.now().monotonic;
            let asked = poll_fn(|cx| clients.poll_requests(cx, &mut inputs, 9));
            race(&runtime, asked, runtime.sleep(now + Span::from_millis(10))).await;
            for input in inputs.drain(..) {
                let Input::Request { connection, session, sequence, .. } = input else { continue };
                let (mut bytes, status) = (Vec::new(), Status::Done);
                Response { status, leader: None, session, sequence, payload: &payload }.encode(&mut bytes);
                clients.respond(connection, Buffer::from(bytes));
            }
        }
        client.join().expect("the client does not panic")
    });
    served.expect("a runtime").expect("every request gets a response");
}
