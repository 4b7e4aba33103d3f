//! RESP, the protocol of Redis clients, in both of its versions.
//!
//! - [`parse`]: parses requests, including inline commands, from pieces of any size
//! - [`mod@write`]: writes replies in the client's protocol version
//! - [`table`]: the supported commands and their documentation
//! - [`translate`]: translates a request into a command for the replicas; [`reply`]: translates their reply to RESP
//! - [`ask`] and [`answer`]: the same conversions on the client's side
//! - [`slot`]: the hash slot of a key, one of a cluster's 16,384
//!
//! Error messages are those of Redis 7 wherever it has the same error, because clients match them.

pub mod answer;
pub mod ask;
pub mod help;
mod inline;
pub(crate) mod keyspace;
pub mod parse;
pub mod reply;
pub mod slot;
pub mod table;
pub mod translate;
pub mod write;

pub use parse::{Args, Limits, Parser, ProtocolError};
pub use slot::slot_of;
pub use write::{ReplyWriter, RespVersion};
