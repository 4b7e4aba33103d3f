//! The public part of the server for other crates: a client of its native protocol.
//!
//! The server itself is the binary `seedfast-kv`.

pub mod access;
pub mod client;
