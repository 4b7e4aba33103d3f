//! utp-rs, a transport over datagrams. Node 0 sends some files to node 1, each over a connection of its own.

use seedfast::prelude::*;
use seedfast::{TokioHandle, TokioNode, TokioProcess};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use utp_rs::conn::ConnectionConfig;
use utp_rs::packet::Packet;
use utp_rs::peer::Peer;
use utp_rs::socket::UtpSocket;
use utp_rs::udp::AsyncUdpSocket;

const FILES: u8 = 8;
const RECEIVER: NodeId = NodeId(1);

fn peer(node: NodeId) -> Peer<SocketAddr> {
    Peer::new(([127, 0, 0, 1], u16::from(node.0)).into())
}

/// Returns the content of a file, which begins with its number.
fn file(number: u8) -> Vec<u8> {
    (0..5000).map(|offset: u32| number + (offset % 199) as u8).collect()
}

struct UtpDatagrams(TokioHandle<UtpEndpoint>);

#[async_trait::async_trait]
impl AsyncUdpSocket<SocketAddr> for UtpDatagrams {
    async fn send_to(&mut self, bytes: &[u8], to: &Peer<SocketAddr>) -> io::Result<usize> {
        self.0.send(NodeId(to.id().port() as u8), bytes.to_vec());
        Ok(bytes.len())
    }

    async fn recv_from(&mut self, buffer: &mut [u8]) -> io::Result<(usize, Peer<SocketAddr>)> {
        let (from, bytes) = self.0.recv().await;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Ok((bytes.len(), peer(from)))
    }
}

#[derive(Default)]
struct UtpEndpoint {
    /// The files that this node has sent or received without an error.
    files: Rc<RefCell<BTreeSet<u8>>>,
}

async fn send(socket: &UtpSocket<SocketAddr>, number: u8) -> io::Result<()> {
    let mut stream = socket.connect(peer(RECEIVER), ConnectionConfig::default()).await?;
    stream.write(&file(number)).await?;
    stream.close().await
}

impl UtpEndpoint {
    async fn send_files(&self, socket: UtpSocket<SocketAddr>, node: TokioHandle<Self>) {
        for number in 0..FILES {
            while let Err(error) = send(&socket, number).await {
                node.log(format!("cannot send file {number}: {error}"));
            }
            node.log(format!("has sent file {number}"));
            self.files.borrow_mut().insert(number);
            tokio::time::sleep(Duration::from_millis(node.random() % 500)).await;
        }
    }

    async fn receive_files(&self, socket: UtpSocket<SocketAddr>, node: TokioHandle<Self>) -> io::Result<()> {
        loop {
            let mut stream = socket.accept(ConnectionConfig::default()).await?;
            let files = self.files.clone();
            let node = node.clone();
            tokio::task::spawn_local(async move {
                let mut bytes = Vec::new();
                if let Err(error) = stream.read_to_eof(&mut bytes).await {
                    return node.log(format!("cannot receive a file: {error}"));
                }
                let is_whole = bytes.first().is_some_and(|number| bytes == file(*number));
                invariant!("whole-files", is_whole, "a stream has ended without an error, but is incomplete");
                node.log(format!("has received file {}", bytes[0]));
                files.borrow_mut().insert(bytes[0]);
            });
        }
    }
}

impl TokioProcess for UtpEndpoint {
    type Message = Vec<u8>;
    type Request = ();
    type Response = ();

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        let socket = UtpSocket::with_socket(UtpDatagrams(node.clone()));
        if node.id() == RECEIVER {
            self.receive_files(socket, node).await?;
        } else {
            self.send_files(socket, node).await;
        }
        Ok(())
    }

    fn message_kind(bytes: &Vec<u8>) -> Option<u8> {
        Some(Packet::decode(bytes).ok()?.packet_type().into())
    }

    fn describe_message(bytes: &Vec<u8>) -> Option<String> {
        let packet = Packet::decode(bytes).ok()?;
        Some(format!(
            "{:?} of connection {}: seq {}, ack {}, {} bytes",
            packet.packet_type(),
            packet.conn_id(),
            packet.seq_num(),
            packet.ack_num(),
            packet.payload().len()
        ))
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("files {:?}", self.files.borrow()))
    }
}

fn main() -> ExitCode {
    Protocol::without_clients("utp", 2, |_| TokioNode::new(UtpEndpoint::default()))
        // The files are only in memory.
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Pauses])
        // A connection may be idle for a minute before the sender begins another.
        .recovers_within(Duration::from_secs(150))
        .converges("all files arrive", |nodes: &[&TokioNode<UtpEndpoint>]| {
            nodes.iter().all(|node| node.state().files.borrow().len() == usize::from(FILES))
        })
        .main()
}
