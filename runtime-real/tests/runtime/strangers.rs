//! How an endpoint handles connections that are not from its peers, or that send invalid data.

use crate::common::{free_addresses, pause};
use seedfast_core::id::{ClusterId, GroupId, Kind, NodeId};
use seedfast_core::input::Input;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::runtime::{Endpoint, Membership, Runtime};
use seedfast_core::transport::{HELLO, Hello, JournalId, Journals, MeshCounters, Refused, Seal};
use seedfast_runtime_real::{Options, run};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::task::Poll;

const CLUSTER: ClusterId = ClusterId(77);

fn hello() -> Hello {
    Hello::new(CLUSTER, NodeId(1), NodeId(0), 1 << 20)
}

fn encoded(hello: &Hello) -> Vec<u8> {
    let mut bytes = Vec::new();
    hello.encode(&mut bytes);
    // A hello of version 1 ends here.
    if hello.versions.0 > 1 {
        let own = JournalId { serial: 7, origin: DeviceOrigin::Founding };
        Journals { own, recorded: None, is_removed: false }.encode(&mut bytes);
    }
    bytes
}

/// Sends the bytes `stranger` to an endpoint of node 0 through a plain socket. Returns the endpoint's counters, the
/// inputs that it delivered, and the bytes that it sent back.
fn meet(stranger: &[u8]) -> (MeshCounters, Vec<Input>, Vec<u8>) {
    let members: Vec<_> = (0..2).map(NodeId).zip(free_addresses(2)).collect();
    let address = members[0].1.clone();
    let bytes = stranger.to_vec();
    let (counts, inputs, answer) = run(Options::new(), move |runtime| async move {
        let membership = Membership { cluster: CLUSTER, me: NodeId(0), members };
        let mut endpoint = runtime.endpoint(membership).await.expect("a free address");
        let client = std::thread::spawn(move || {
            let mut socket = TcpStream::connect(address).expect("the endpoint listens");
            // If the endpoint refuses the connection, it may close it before all bytes are written.
            let _ = socket.write_all(&bytes);
            let _ = socket.shutdown(std::net::Shutdown::Write);
            let mut answer = Vec::new();
            let _ = socket.read_to_end(&mut answer);
            answer
        });
        while !client.is_finished() {
            pause(&runtime, 5).await;
        }
        let mut inputs = Vec::new();
        std::future::poll_fn(|cx| Poll::Ready(endpoint.poll_receive(cx, &mut inputs, 99).is_ready())).await;
        (endpoint.counts(), inputs, client.join().expect("no panic"))
    })
    .expect("a runtime");
    (counts, inputs, answer)
}

fn frame(seal: Seal, frame: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    seal.encode(Kind(3), GroupId(4), frame, &mut bytes);
    bytes
}

#[test]
fn a_peer_receives_a_hello_and_its_frames_are_delivered() {
    let seal = Seal::new(CLUSTER, NodeId(1));
    let (counts, inputs, answer) =
        meet(&[encoded(&hello()), frame(seal, b"one"), frame(seal, b"two")].concat());
    assert_eq!((counts.refused, counts.received), (0, 2));
    let frames = inputs.iter().filter_map(|input| match input {
        Input::Receive { from: NodeId(1), kind: Kind(3), group: GroupId(4), frame } => Some(frame.to_vec()),
        _ => None,
    });
    assert_eq!(frames.collect::<Vec<_>>(), [b"one", b"two"]);
    let answer = Hello::decode(&answer[..HELLO]).expect("the answer is a hello and nothing else");
    assert!(hello().agree(&answer).is_ok());
}

#[test]
fn a_connection_that_is_not_from_a_peer_is_refused_with_the_right_reason() {
    let seal = Seal::new(CLUSTER, NodeId(1));
    let mut damaged = frame(seal, b"vote");
    damaged[35] ^= 4;
    let mut torn = encoded(&hello());
    torn[HELLO + 3] ^= 1;
    let cases: [(Vec<u8>, Refused); 9] = [
        (b"GET / HTTP/1.1\r\nHost: somewhere\r\nUser-Agent: a browser\r\n\r\n".to_vec(), Refused::NotAPeer),
        (encoded(&Hello { cluster: ClusterId(5), ..hello() }), Refused::Cluster(ClusterId(5))),
        (
            encoded(&Hello { to: NodeId(9), ..hello() }),
            Refused::Node { expected: NodeId(0), found: NodeId(9) },
        ),
        (encoded(&Hello { from: NodeId(8), ..hello() }), Refused::NotAMember(NodeId(8))),
        (encoded(&Hello { versions: (9, 7), ..hello() }), Refused::Version { theirs: (7, 9), ours: (2, 3) }),
        (encoded(&Hello { versions: (1, 1), ..hello() }), Refused::Version { theirs: (1, 1), ours: (2, 3) }),
        (torn, Refused::Damaged),
        ([encoded(&hello()), damaged].concat(), Refused::Damaged),
        (
            [encoded(&hello()), frame(seal, &vec![0; (1 << 20) + 1])].concat(),
            Refused::Oversize { length: (1 << 20) + 1, limit: 1 << 20 },
        ),
    ];
    for (bytes, why) in cases {
        let (counts, inputs, _) = meet(&bytes);
        assert_eq!((counts.refused, counts.last_refused), (1, Some(why)));
        assert!(inputs.is_empty(), "{why}: {inputs:?}");
    }
}

#[test]
fn a_frame_with_the_seal_of_another_sender_is_refused_and_earlier_ones_are_delivered() {
    let bytes = [
        encoded(&hello()),
        frame(Seal::new(CLUSTER, NodeId(1)), b"mine"),
        frame(Seal::new(CLUSTER, NodeId(2)), b"not mine"),
    ];
    let (counts, inputs, _) = meet(&bytes.concat());
    assert_eq!((counts.received, counts.last_refused), (1, Some(Refused::Damaged)));
    assert_eq!(inputs.len(), 1);
}
