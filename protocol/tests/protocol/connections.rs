//! The typed client, and a node whose clients, peers or protocol misbehave.

use crate::processes::{Request, Response, Site, Tally, wait_for};
use seedfast_boundary::{BufferMut, ClusterId, GroupId, Kind, NodeId, SessionId};
use seedfast_node::identity::field;
use seedfast_node::launcher::PATIENCE;
use seedfast_protocol::{CallError, Client};
use seedfast_runtime::frame::{put_request, take_answer};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::{Hello, JournalId, Journals, Seal};
use seedfast_typed::{decode, encode};
use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const ADD: Request = Request::Add { amount: 1 };

pub(crate) fn send(port: u16, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

/// Returns the claim that follows a node's greeting of `skipped` bytes, with its length and its checksum.
fn read_claim(stream: &mut TcpStream, skipped: usize) -> Vec<u8> {
    let mut bytes = vec![0; skipped + 12];
    stream.read_exact(&mut bytes).unwrap();
    let mut body = vec![0; u32::from_le_bytes(bytes[skipped..][..4].try_into().unwrap()) as usize];
    stream.read_exact(&mut body).unwrap();
    [&bytes[skipped..], &body].concat()
}

pub(crate) fn framed(requests: &[Request]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (request, sequence) in requests.iter().zip(1..) {
        put_request(&mut bytes, SessionId::NONE, sequence, &encode(request, BufferMut::new()));
    }
    bytes
}

#[track_caller]
fn assert_closed(mut stream: TcpStream) {
    let end = stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
    assert!(matches!(end, Ok(_) | Err(ErrorKind::ConnectionReset)), "{end:?}");
}

#[test]
fn a_client_reuses_its_connection_and_replaces_one_that_was_closed() {
    let site = Site::new();
    let node = site.serve(0, "--log debug");
    let mut client = site.client();
    let _: &dyn Send = &client;
    for sum in 1..=20 {
        assert_eq!(client.call(&ADD), Ok(Response::Number(sum)));
    }
    node.prints("the sum is 20");
    // A client that was stalled for seconds connects again.
    assert!(node.output().matches("a client connected").count() < 10);
    drop(node);
    let _node = site.serve(0, "");
    assert_eq!(client.call(&ADD), Ok(Response::Number(21)));
}

#[test]
fn a_client_follows_redirects_and_does_not_repeat_a_request_in_doubt() {
    let site = Site::new();
    let _others = [1, 2].map(|node| site.serve(node, ""));
    let witness = Client::<Tally>::new("tally", &format!("2=127.0.0.1:{}", site.port + 2));
    let refused = witness.unwrap().with_timeout(PATIENCE).call(&Request::Senders);
    assert!(matches!(refused, Err(CallError::NotExecuted(why)) if why.contains("it serves no clients")));
    let mut client = Client::<Tally>::new("tally", &site.cluster).unwrap().with_timeout(PATIENCE);
    assert_eq!((client.call(&Request::Twice), client.node()), (Ok(Response::Done), NodeId(1)));
    let impatient = || site.client().with_timeout(Duration::from_millis(300));
    assert!(matches!(impatient().call(&ADD), Err(CallError::NotExecuted(_))));

    let _primary = site.serve(0, "");
    assert_eq!((client.call(&ADD), client.node()), (Ok(Response::Number(1)), NodeId(0)));
    let too_long = client.call(&Request::Length("x".repeat(2 << 20)));
    assert!(matches!(too_long, Err(CallError::NotExecuted(_))));
    assert_eq!(client.call(&Request::Length("x".repeat(2_000_000))), Ok(Response::Number(2_000_000)));
    wait_for("a timeout", || {
        matches!(impatient().call(&Request::Hold), Err(CallError::InDoubt(_))).then_some(())
    });
    assert!(matches!(client.call(&Request::Halt), Err(CallError::InDoubt(_))));
    wait_for("node 1, which did not get that request", || client.call(&Request::Senders).ok());
}

#[test]
fn responses_may_come_out_of_order_twice_or_never() {
    let site = Site::new();
    let _node = site.serve(0, "--client-timeout 2s");
    let mut stream = send(site.port + 1000, &framed(&[Request::Hold, Request::Twice, Request::Release]));
    let mut greeting = [0; 19];
    stream.read_exact(&mut greeting).unwrap();
    assert!(greeting.starts_with(b"SFCLIENT\x01"));
    let (mut received, mut sequences) = (Vec::new(), Vec::new());
    while sequences.len() < 4 {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        received.extend(byte);
        sequences.extend(
            take_answer(&mut received).unwrap().map(|bytes| decode::<(u64, Response)>(&bytes).unwrap().0),
        );
    }
    assert_eq!(sequences, [2, 2, 3, 1]);

    let stalled = send(site.port + 1000, &framed(&[Request::Hold]).repeat(1100));
    let mut client = site.client();
    assert_eq!(client.call(&Request::Twice), Ok(Response::Done));
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
    assert_closed(stalled);
    assert_eq!(client.call(&Request::Release), Ok(Response::Number(1 + 1024)));
}

#[test]
fn a_node_survives_malformed_frames_of_clients_and_peers() {
    let site = Site::new();
    let node = site.serve(0, "--client-timeout 200ms");
    let request = framed(&[Request::Halt]);
    for bytes in
        [&[255; 4][..], &[0; 4], b"GET / HTTP/1.1\r\n\r\n", &request[..2], &request[..request.len() - 1]]
    {
        assert_closed(send(site.port + 1000, bytes));
    }
    let (mut garbage, mut response) = (Vec::new(), [0; 40]);
    put_request(&mut garbage, SessionId::NONE, 1, b"garbage");
    send(site.port + 1000, &garbage).read_exact(&mut response).unwrap();
    assert!(response.ends_with(b"malformed request"));

    let identity = fs::read_to_string(site.path("tally-data/node-0/identity")).unwrap();
    let cluster = ClusterId(u128::from_str_radix(field(&identity, "cluster").unwrap(), 16).unwrap());
    let greeting = |hello: Hello| {
        let mut bytes = Vec::new();
        hello.encode(&mut bytes);
        let own = JournalId { serial: 7, origin: DeviceOrigin::Founding };
        Journals { own, recorded: None, is_removed: false }.encode(&mut bytes);
        bytes
    };
    let hello = |node| Hello::new(cluster, NodeId(node), NodeId(0), 1 << 20);
    assert_closed(send(site.port, &greeting(hello(1))));
    node.prints("upgrade all nodes to 0.1.7 first");

    // As a node of 0.1.7, which confirms no claim. It states the claim that it receives.
    let greeting = |node| greeting(Hello { versions: (4, 2), ..hello(node) });
    let claim = read_claim(&mut send(site.port, &greeting(1)), greeting(1).len());
    let from_peer = |node, frames: &[&[u8]]| {
        let mut bytes = [greeting(node), claim.clone()].concat();
        let types = b"# seedfast types, format 1\n";
        Seal::new(cluster, NodeId(node)).encode(Kind(u8::MAX), GroupId(0), types, &mut bytes);
        for frame in frames {
            Seal::new(cluster, NodeId(node)).encode(Kind(0), GroupId(0), frame, &mut bytes);
        }
        bytes
    };
    let message = encode(&(), BufferMut::new());
    for stranger in [0, 3, 63, 255] {
        assert_closed(send(site.port, &from_peer(stranger, &[&message])));
    }
    assert_closed(send(site.port, &[7; 200]));
    assert_closed(send(site.port, &[from_peer(1, &[]), vec![7; 200]].concat()));
    let part = from_peer(1, &[]).len() + 100;
    assert_closed(send(site.port, &from_peer(1, &[&vec![0; 2 << 20]])[..part]));
    let _half = send(site.port, &from_peer(1, &[&[0; 500]])[..part]);
    let mut streams = Vec::new();
    let senders = wait_for("the valid message", || {
        streams.push(send(site.port, &from_peer(2, &[b"", b"garbage", &message])));
        site.client().call(&Request::Senders).ok().filter(|senders| *senders != Response::Senders(Vec::new()))
    });
    assert_eq!(senders, Response::Senders(vec![2]));
}

#[test]
fn a_client_does_not_use_another_cluster_at_an_address_of_its_own() {
    let site = Site::new();
    let format = format!(
        "format --id 0 --name staging --absent 1,2 --size 1MiB --cluster 0=127.0.0.1:{0},1=127.0.0.2:{0},2=127.0.0.3:{0}",
        site.port
    );
    site.expect(&format, 0, "of cluster");
    let stranger = site.serve(0, "");
    site.expect("call Senders --cluster CLUSTER --timeout 1s", 1, "not executed");
    let _own = site.serve(1, "");
    let refusal = site.expect("call Senders --cluster CLUSTER --timeout 3s", 1, "several installations");
    assert!(refusal.contains("the cluster `staging`") && refusal.contains("a cluster ("), "{refusal}");
    site.expect("call Senders --cluster CLUSTER --id 0 --name live", 1, "another cluster (`staging`");
    site.expect("call Senders --cluster CLUSTER -v --name staging", 0, "node 0 responded");

    let mut client = site.client();
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
    drop(stranger);
    fs::remove_dir_all(site.path("tally-data/node-0")).unwrap();
    let _successor = site.serve(0, "");
    assert!(matches!(client.call(&ADD), Err(CallError::NotExecuted(why)) if why.contains("another cluster")));
}
