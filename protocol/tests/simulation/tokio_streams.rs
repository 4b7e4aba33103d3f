//! The listeners and streams of a `TokioNode`.

use crate::tokio_node::{AsyncCase, TestFuture};
use crate::{violation_of, violations};
use seedfast_protocol::net::{StreamMessage, StreamSegment, TcpListener, TcpStream};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{PeerEvent, TokioHandle, TokioNode, TokioProcess, encode};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const WINDOW: usize = 256 << 10;
const SECOND: Duration = Duration::from_secs(1);
const CLIENT: NodeId = NodeId(0);
const SERVER: NodeId = NodeId(1);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum MixedMessage {
    Number(u64),
    Segment(StreamSegment),
}

impl StreamMessage for MixedMessage {
    fn from_segment(segment: StreamSegment) -> Self {
        MixedMessage::Segment(segment)
    }

    fn into_segment(self) -> Result<StreamSegment, Self> {
        if let MixedMessage::Segment(segment) = self { Ok(segment) } else { Err(self) }
    }
}

type StreamCase = AsyncCase<MixedMessage>;
type CaseBody = fn(TokioHandle<StreamCase>) -> TestFuture;
type StreamCases = Protocol<NoClients<TokioNode<StreamCase>>>;

/// Creates a client and a server. `has_streams` selects the nodes that get streams.
fn pair(client: CaseBody, server: CaseBody, has_streams: fn(NodeId) -> bool) -> StreamCases {
    let node = move |config: &NodeConfig| {
        let body = if config.node == CLIENT { client } else { server };
        let node = TokioNode::new(StreamCase { body, is_done: false.into() });
        if has_streams(config.node) { node.streams(&["client", "server"]) } else { node }
    };
    Protocol::without_clients("streams", 2, node).converges("done", |nodes: &[&TokioNode<StreamCase>]| {
        nodes.iter().all(|node| node.state().is_done.get())
    })
}

fn linked(client: CaseBody, server: CaseBody) -> StreamCases {
    pair(client, server, |_| true).ordered_links()
}

macro_rules! body {
    (|$node:pat_param| $body:block) => {
        |$node| {
            Box::pin(async move {
                $body;
                Ok(())
            })
        }
    };
}

const IDLE: CaseBody = body!(|_| {});

#[track_caller]
fn assert_holds(protocol: StreamCases, seeds: u64) {
    assert_eq!(violations(&protocol, seeds).next().map(|violation| violation.what), None);
}

fn pattern(length: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..251).collect();
    let mut bytes = period.repeat(length.div_ceil(period.len()));
    bytes.truncate(length);
    bytes
}

/// Reads each stream of port 1 to its end, checks its pattern, and responds with its length.
async fn count_streams() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:1").await?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut bytes = Vec::new();
                let result = stream.read_to_end(&mut bytes).await;
                assert!(bytes == pattern(bytes.len()), "a stream has a gap");
                stream.write_u64(result? as u64).await
            });
        }
    });
    Ok(())
}

async fn upload(address: &str, length: usize) -> io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&pattern(length)).await?;
    stream.shutdown().await?;
    assert_eq!(stream.read_u64().await?, length as u64);
    Ok(())
}

async fn accept_one() -> io::Result<TcpStream> {
    let (stream, peer) = TcpListener::bind("server:1").await?.accept().await?;
    assert_eq!(peer, CLIENT);
    Ok(stream)
}

#[test]
fn streams_to_a_peer_and_to_the_node_itself_have_no_gap_under_all_faults() {
    let body: CaseBody = body!(|_| {
        count_streams().await?;
        for address in ["client:1", "n1:1", "localhost:1"].repeat(3) {
            sleep(SECOND / 5).await;
            while !matches!(timeout(2 * SECOND, upload(address, 20_000)).await, Ok(Ok(()))) {
                sleep(SECOND / 10).await;
            }
        }
    });
    assert_holds(linked(body, body).smallest_message_limit(4096).full_stack_percent(20), 40);
}

#[test]
fn windows_that_together_exceed_the_backlog_of_a_link_do_not_break_it() {
    let client: CaseBody = body!(|_| {
        let uploads: JoinSet<_> = (0..300).map(|_| upload("server:1", WINDOW)).collect();
        uploads.join_all().await.into_iter().collect::<io::Result<()>>()?;
    });
    assert_holds(linked(client, body!(|_| { count_streams().await? })).faults(&[]).full_stack_percent(0), 1);
}

#[test]
fn a_writer_waits_for_its_reader_and_some_reads_are_short() {
    let client: CaseBody = body!(|_| {
        let mut stream = TcpStream::connect("server:1").await?;
        timeout(SECOND, stream.write_all(&[0; WINDOW])).await??;
        assert!(timeout(SECOND, stream.write_u8(0)).await.is_err());
        stream.write_u8(0).await?;
    });
    let server: CaseBody = body!(|_| {
        let mut stream = accept_one().await?;
        sleep(2 * SECOND).await;
        let mut lengths = Vec::new();
        while let length @ 1.. = stream.read(&mut [0; 1000]).await? {
            lengths.push(length);
        }
        assert_eq!(lengths.iter().sum::<usize>(), WINDOW + 1);
        assert!(lengths[..200].iter().filter(|length| **length < 1000).count() > 5);
    });
    assert_holds(linked(client, server).faults(&[]), 3);
}

#[test]
fn a_drop_ends_the_stream_and_resets_it_if_bytes_are_unread_or_follow() {
    let client: CaseBody = body!(|_| {
        let mut stream = TcpStream::connect("server:1").await?;
        assert_eq!(stream.read(&mut [0]).await?, 0);
        stream.write_u8(1).await?;
        sleep(SECOND).await;
        assert_eq!(stream.write_u8(2).await.unwrap_err().kind(), ErrorKind::BrokenPipe);

        let mut stream = TcpStream::connect("server:1").await?;
        stream.write_all(&[1, 2]).await?;
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    });
    let server: CaseBody = body!(|_| {
        drop(accept_one().await?);
        accept_one().await?.read_u8().await?;
    });
    assert_holds(linked(client, server).faults(&[]), 3);
}

#[test]
fn a_broken_link_resets_some_streams_and_leaves_others_silent_until_a_write() {
    static RESET: AtomicU32 = AtomicU32::new(0);
    static SILENT: AtomicU32 = AtomicU32::new(0);
    let client: CaseBody = body!(|node| {
        tokio::spawn(async move {
            let Ok(mut stream) = TcpStream::connect("server:1").await else { return };
            while node.recv_event().await != PeerEvent::LinkDown(SERVER) {}
            if timeout(SECOND, stream.read_u8()).await.is_ok() {
                RESET.fetch_add(1, Relaxed);
            } else {
                SILENT.fetch_add(1, Relaxed);
                stream.write_u8(0).await.unwrap();
            }
            let read = timeout(Duration::ZERO, stream.read_u8()).await.unwrap();
            assert_eq!(read.unwrap_err().kind(), ErrorKind::ConnectionReset);
        });
    });
    let server: CaseBody = body!(|_| { count_streams().await? });
    assert_holds(linked(client, server).faults(&[FaultFamily::Crashes]), 60);
    assert!(RESET.load(Relaxed) > 0 && SILENT.load(Relaxed) > 0);
}

#[test]
fn a_restarted_node_connects_while_its_peer_keeps_the_former_streams() {
    static RESTARTS: AtomicU32 = AtomicU32::new(0);
    let client: CaseBody = body!(|node| {
        RESTARTS.fetch_add((node.incarnation().0 > 1).into(), Relaxed);
        TcpStream::connect("server:1").await?;
    });
    let server: CaseBody = body!(|_| {
        let listener = TcpListener::bind("0.0.0.0:1").await?;
        tokio::spawn(async move {
            let mut kept = Vec::new();
            loop {
                kept.push(listener.accept().await);
            }
        });
    });
    let crashes = [FaultFamily::Crashes];
    assert_holds(linked(client, server).faults(&crashes).spare("n1", crashes), 20);
    assert!(RESTARTS.load(Relaxed) > 0);
}

#[test]
fn bad_addresses_and_ports_get_errors_that_name_them() {
    let client: CaseBody = body!(|_| {
        for (address, kind) in [
            ("server", ErrorKind::InvalidInput),
            ("server:0", ErrorKind::InvalidInput),
            ("server:65536", ErrorKind::InvalidInput),
            ("server:2", ErrorKind::ConnectionRefused),
            ("localhost:2", ErrorKind::ConnectionRefused),
            ("n9:2", ErrorKind::TimedOut),
        ] {
            let error = TcpStream::connect(address).await.unwrap_err();
            assert!(error.kind() == kind && error.to_string().contains(address), "{address}: {error}");
        }
        for address in ["store:1", "n64:1", ":1"] {
            assert_eq!(TcpStream::connect(address).await.unwrap_err().kind(), ErrorKind::NotFound);
        }
        assert_eq!(TcpListener::bind("server:1").await.unwrap_err().kind(), ErrorKind::AddrNotAvailable);
        let listener = TcpListener::bind("[::]:1").await?;
        assert_eq!(TcpListener::bind("client:1").await.unwrap_err().kind(), ErrorKind::AddrInUse);

        let mut unaccepted = TcpStream::connect("client:1").await?;
        drop(listener);
        assert_eq!(unaccepted.read(&mut [0]).await?, 0);
        TcpListener::bind("client:1").await?;
    });
    assert_holds(linked(client, IDLE).faults(&[]), 2);
}

#[test]
fn streams_without_their_statements_name_the_missing_one() {
    let binds: CaseBody = body!(|_| { _ = TcpListener::bind("0.0.0.0:1").await });
    assert!(violation_of(&pair(IDLE, IDLE, |_| true), "panic").contains("call `.ordered_links()`"));
    assert!(
        violation_of(&pair(IDLE, binds, |node| node == CLIENT).ordered_links(), "panic")
            .contains(".streams(")
    );
}

#[test]
fn messages_of_the_node_pass_beside_its_streams() {
    let client: CaseBody = body!(|node| {
        node.send(SERVER, MixedMessage::Number(1));
        upload("server:1", 10).await?;
        node.send(SERVER, MixedMessage::Number(2));
    });
    let server: CaseBody = body!(|node| {
        count_streams().await?;
        for number in [1, 2] {
            assert_eq!(node.recv().await, (CLIENT, MixedMessage::Number(number)));
        }
    });
    assert_holds(linked(client, server).faults(&[]), 2);
}

#[test]
fn a_node_with_only_streams_keeps_no_events_of_links() {
    struct OnlyStreams;
    impl TokioProcess for OnlyStreams {
        type Message = StreamSegment;
        type Request = ();
        type Response = ();

        async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
            Err(format!("{:?} was kept", node.recv_event().await).into())
        }
    }
    let protocol = Protocol::without_clients("only", 2, |_| TokioNode::new(OnlyStreams).streams(&[]));
    assert_eq!(violations(&protocol.ordered_links().faults(&[]), 1).next(), None);
}

#[test]
fn a_malformed_segment_resets_only_its_connection() {
    use StreamSegment::{Accept, Connect, Consumed, Data, Reset, Shutdown};
    let client: CaseBody = body!(|node| {
        let send = |segment| node.send(SERVER, MixedMessage::Segment(segment));
        let expect = async |segment| assert_eq!(node.recv().await.1, MixedMessage::Segment(segment));
        let malformed = [Data(0, vec![0; WINDOW + 1]), Consumed(2, u32::MAX), Accept(4), Connect(6, 1)];
        for (number, segment) in (0..).step_by(2).zip(malformed) {
            send(Connect(number, 1));
            expect(Accept(number + 1)).await;
            send(segment);
            expect(Reset(number + 1)).await;
        }
        [Accept(8), Consumed(8, 1), Shutdown(8), Reset(8), Connect(u64::MAX, 1)].into_iter().for_each(send);
        expect(Reset(u64::MAX - 1)).await;
        send(Connect(8, 1));
        expect(Accept(9)).await;
    });
    let server: CaseBody = body!(|_| { count_streams().await? });
    assert_holds(pair(client, server, |node| node == SERVER).ordered_links().faults(&[]), 2);
}

#[test]
fn a_cancelled_attempt_sends_nothing_once_the_link_is_up() {
    let client: CaseBody = body!(|_| {
        // The first poll queues the request, and no link is up in the first turn.
        let mut attempt = Box::pin(TcpStream::connect("server:1"));
        std::future::poll_fn(|cx| std::task::Poll::Ready(attempt.as_mut().poll(cx).is_pending())).await;
    });
    let server: CaseBody = body!(|node| { assert!(timeout(SECOND, node.recv()).await.is_err()) });
    assert_holds(pair(client, server, |node| node == CLIENT).ordered_links().faults(&[]), 2);
}

#[test]
fn segments_keep_their_encoding() {
    use StreamSegment::{Accept, Connect, Consumed, Data, Reset, Shutdown};
    let segments = (Connect(2, 7), Accept(3), Data(2, vec![9]), Consumed(3, 1), Shutdown(2), Reset(3));
    let bytes = encode(&segments, seedfast_protocol::boundary::BufferMut::new());
    assert_eq!(bytes[..bytes.len() - 8], [0, 2, 7, 1, 3, 2, 2, 1, 9, 3, 3, 1, 4, 2, 5, 3]);
}
