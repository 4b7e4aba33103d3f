//! A linearizable key-value service: the state machine that the simulator's scenarios run, and that a RESP server
//! serves.
//!
//! The commands (strings, counters, append-only lists, operations on several keys, compare-and-set) have the semantics
//! of Redis and a compact binary encoding of their own. Text is parsed once, by the server that receives it, and never
//! by the state machine.
//!
//! - [`command`]: the commands; [`reply`]: the replies
//! - [`store`]: the map, and the effect of every command on it
//! - [`value`]: strings and lists, each with a hash that an append extends
//! - [`snapshot`]: the canonical encoding of the whole state, written while commands are executed
//! - [`limits`]: the size limits of the state machine
//! - [`resp`]: the protocol of Redis clients; [`server`]: their connections, over any runtime
//! - [`native`]: the replicas' own requests on a stream, with sessions
//! - [`shipped`]: the limits of a replica in the released server
//! - [`recorded`]: the description of a replica in a recording
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod blocks;
pub mod command;
mod compat;
mod cursor;
pub mod expiry;
mod glob;
pub mod integer;
pub mod limits;
mod lineage;
pub mod native;
pub mod recorded;
pub mod reply;
pub mod resp;
mod restore;
pub mod server;
pub mod shipped;
pub mod slot_map;
pub mod snapshot;
pub mod store;
mod table;
pub mod value;

pub use blocks::Blocks;
pub use command::{Command, Condition};
pub use cursor::ScanCursor;
pub use expiry::{ExpireIf, Expiry};
pub use limits::Limits;
pub use reply::{Error, Reply};
pub use store::Store;
