//! Streams of bytes between the nodes of a [`TokioNode`](super::TokioNode), with the interface of `tokio::net`.
//!
//! They travel as messages on ordered links, so simulated and real nodes run the same code, and no port of the machine is
//! opened. One of the two nodes has to be a member.
//!
//! ```no_run
//! # use seedfast_protocol as seedfast;
//! use seedfast::net::{StreamSegment, TcpListener, TcpStream};
//! use seedfast::prelude::*;
//! use seedfast::{TokioHandle, TokioNode, TokioProcess};
//! use std::error::Error;
//! use std::time::Duration;
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! /// Node 0 echoes what the other nodes send.
//! struct Echo;
//!
//! impl TokioProcess for Echo {
//!     type Message = StreamSegment;
//!     type Request = ();
//!     type Response = ();
//!
//!     async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
//!         if node.id() == NodeId(0) {
//!             let listener = TcpListener::bind("0.0.0.0:7").await?;
//!             loop {
//!                 let (stream, _) = listener.accept().await?;
//!                 let (mut reader, mut writer) = tokio::io::split(stream);
//!                 tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
//!             }
//!         }
//!         loop {
//!             let number = node.random();
//!             if let Ok(Ok(echo)) = tokio::time::timeout(Duration::from_secs(1), call(number)).await {
//!                 node.log(if echo == number { "right echo" } else { "wrong echo" });
//!             }
//!             tokio::time::sleep(Duration::from_millis(100)).await;
//!         }
//!     }
//! }
//!
//! async fn call(number: u64) -> std::io::Result<u64> {
//!     let mut stream = TcpStream::connect("server:7").await?;
//!     stream.write_u64(number).await?;
//!     stream.read_u64().await
//! }
//!
//! fn main() -> ExitCode {
//!     Protocol::without_clients("echo", 3, |_| TokioNode::new(Echo).streams(&["server"]))
//!         .ordered_links()
//!         .never("echoes are right", |line| line.contains("wrong echo"))
//!         .main()
//! }
//! ```
//!
//! A host is one of the names that `TokioNode::streams` has given, an id such as `n2`, or `localhost` for the node itself.
//! To send messages of your own too, give your enum of messages a variant with a `StreamSegment`, and implement
//! `StreamMessage` for the enum. hyper and tonic need a wrapper that implements their traits for connections.
//!
//! | if | then |
//! |---|---|
//! | the port has no listener, also because its node has only just started | `connect` fails with `ConnectionRefused` |
//! | the node is down or unreachable | `connect` waits for the link, and fails with `TimedOut` after 5 s |
//! | 256 KiB of a stream are unread | its writer waits. Other streams continue, and together they never overflow the link |
//! | bytes are available | one read in eight returns only some of them. A write takes at most 32 KiB |
//! | a stream is shut down or dropped | the peer reads to its end. If a dropped stream has unread bytes or receives more, the peer gets a reset |
//! | the link breaks, as after a restart or a long partition | each end of each stream is either reset or *half-open*, with equal odds |
//! | a stream is reset | reads return the bytes that have arrived, and then `ConnectionReset`. Writes fail with `BrokenPipe` |
//! | a stream is half-open | reads wait forever, as when a machine has lost power. The next write or shutdown succeeds, and resets the stream |

// `sockets` is what tasks call, and `node` what the node calls. Both lock the `network`, which has each `connection`.
mod address;
mod connection;
mod network;
mod node;
mod segment;
mod sockets;

pub use segment::{StreamMessage, StreamSegment};
pub use sockets::{TcpListener, TcpStream};

pub(super) use network::SharedNetwork;
pub(super) use node::{NodeStreams, StreamSettings};
