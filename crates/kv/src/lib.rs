//! A linearizable key-value service: the state machine that the simulator's scenarios run, and that a RESP server
//! serves.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! The commands (strings, counters, append-only lists, operations on several keys, compare-and-set) have the semantics
//! of Redis and a compact binary encoding of their own. Text is parsed once, by the server that receives it, and never
//! by the state machine.
//!
//! - [`command`]: the commands; [`reply`]: the replies
//! - [`store`]: the map, and the effect of every command on it; [`limits`]: its size limits
//! - [`native`]: clients of the native protocol, which has sessions; [`slot_map`]: the group of a key
//!
//! The hidden modules are parts of the server:
//!
//! - `value`: strings and lists, each with a hash that an append extends
//! - `snapshot`: the canonical encoding of the whole state, written while commands are executed
//! - `resp`: the protocol of Redis clients; `server`: their connections, over any runtime
//! - `shipped`: the limits of a replica in the released server
//! - `recorded`: the description of a replica in a recording
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod blocks;
mod clocks;
pub mod command;
mod condition;
mod cursor;
pub mod expiry;
mod glob;
pub mod integer;
mod internals;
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
pub use internals::{serve_resp, withdraw_group};
pub use limits::Limits;
pub use native::serve::serve_with_host;
pub use reply::{Error, Reply};
pub use store::Store;
pub use store::machine::flip_bit;
