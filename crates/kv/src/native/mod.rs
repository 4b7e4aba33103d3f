//! The native protocol: the replicas' own requests and responses ([`seedfast_core::client`]) on a stream of bytes.
//!
//! Unlike RESP it has sessions: a command that is retransmitted, to any node, is executed once. `frame` defines the
//! framing of requests and responses. `serve` is a node's side of one stream, over any runtime, and
//! `Connections` the set of all these streams. [`client`] is the client side without I/O, and [`Client`] a client
//! over any runtime. There is no handshake, and responses arrive in any order: each has its session and sequence
//! number.
//!
//! [`frame`] and [`serve()`] treat requests and responses as bytes, so they also connect clients to any other process.

mod call;
pub mod client;
pub mod frame;
pub(crate) mod serve;

pub use call::Client;
#[doc(inline)]
pub use seedfast_runtime::Connections;
pub use serve::serve;
