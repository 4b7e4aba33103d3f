//! tokio-yamux over the streams of a `TokioNode`. Two clients send bytes on concurrent substreams, which a server echoes.

use futures_util::StreamExt;
use seedfast::net::{StreamSegment, TcpListener, TcpStream};
use seedfast::prelude::*;
use seedfast::{TokioHandle, TokioNode, TokioProcess};
use std::cell::Cell;
use std::error::Error;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_yamux::{Config, Session, StreamHandle};

const SERVER: NodeId = NodeId(0);
const ROUNDS: usize = 5;
const MAX_SUBSTREAMS: u64 = 5;
/// The bounds of the lengths. The last exceeds the windows of both yamux and a stream.
const LENGTHS: [u64; 6] = [10, 2_000, 2_000, 60_000, 60_000, 600_000];

#[derive(Default)]
struct YamuxPeer {
    is_done: Cell<bool>,
}

fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|index| (index % 251) as u8).collect()
}

async fn echo(node: TokioHandle<YamuxPeer>, mut stream: StreamHandle) -> io::Result<()> {
    let expected = stream.read_u32().await? as usize;
    let mut bytes = vec![0; 16_384];
    let mut total = 0;
    while let length @ 1.. = stream.read(&mut bytes).await? {
        total += length;
        stream.write_all(&bytes[..length]).await?;
    }
    let state = if total == expected { "complete" } else { "truncated" };
    node.log(format!("a {state} substream has ended cleanly, after {total} of {expected} bytes"));
    stream.shutdown().await
}

async fn serve(node: TokioHandle<YamuxPeer>, connection: TcpStream) {
    let mut session = Session::new_server(connection, Config::default());
    while let Some(Ok(stream)) = session.next().await {
        tokio::spawn(echo(node.clone(), stream));
    }
}

async fn exchange(stream: StreamHandle, length: usize) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let write = async move {
        writer.write_u32(length as u32).await?;
        for part in pattern(length).chunks(50_000) {
            writer.write_all(part).await?;
            sleep(Duration::from_millis(20)).await;
        }
        writer.shutdown().await
    };
    let mut bytes = Vec::new();
    let result = tokio::try_join!(write, reader.read_to_end(&mut bytes));
    assert!(pattern(length).starts_with(&bytes), "the echo differs");
    result?;
    if bytes.len() == length { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

async fn round(node: &TokioHandle<YamuxPeer>) -> Result<(), Box<dyn Error>> {
    let mut session = Session::new_client(TcpStream::connect("server:1").await?, Config::default());
    let mut control = session.control();
    // A set aborts its tasks when the round is given up.
    let mut driver = JoinSet::new();
    driver.spawn(async move { while let Some(Ok(_)) = session.next().await {} });
    let mut exchanges = JoinSet::new();
    for _ in 0..=node.random() % MAX_SUBSTREAMS {
        let length = node.random() % LENGTHS[node.random() as usize % LENGTHS.len()];
        exchanges.spawn(exchange(control.open_stream().await?, length as usize));
    }
    while let Some(result) = exchanges.join_next().await {
        result??;
    }
    control.close().await;
    Ok(())
}

impl TokioProcess for YamuxPeer {
    type Message = StreamSegment;
    type Request = ();
    type Response = ();

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        if node.id() == SERVER {
            let listener = TcpListener::bind("0.0.0.0:1").await?;
            self.is_done.set(true);
            loop {
                tokio::spawn(serve(node.clone(), listener.accept().await?.0));
            }
        }
        for _ in 0..ROUNDS {
            sleep(Duration::from_millis(300)).await;
            while !matches!(timeout(Duration::from_secs(3), round(&node)).await, Ok(Ok(()))) {
                sleep(Duration::from_millis(100)).await;
            }
        }
        self.is_done.set(true);
        Ok(())
    }
}

fn main() -> ExitCode {
    let protocol = |name| {
        Protocol::without_clients(name, 3, |_| TokioNode::new(YamuxPeer::default()).streams(&["server"]))
            .ordered_links()
            .main_timeout(Duration::from_millis(300))
            .converges("all rounds end", |nodes: &[&TokioNode<YamuxPeer>]| {
                nodes.iter().all(|node| node.state().is_done.get())
            })
    };
    let ends = protocol("ends").never("a clean end follows all bytes", |line| line.contains("truncated"));
    protocol("echoes").also(ends).main()
}
