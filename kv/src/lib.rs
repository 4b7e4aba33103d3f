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
#[doc(hidden)]
pub mod integer;
pub mod limits;
mod lineage;
pub mod native;
#[doc(hidden)]
pub mod recorded;
pub mod reply;
#[doc(hidden)]
pub mod resp;
mod restore;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod shipped;
pub mod slot_map;
#[doc(hidden)]
pub mod snapshot;
pub mod store;
mod table;
#[doc(hidden)]
pub mod value;

pub use blocks::Blocks;
pub use command::{Command, Condition};
pub use cursor::ScanCursor;
pub use expiry::{ExpireIf, Expiry};
pub use limits::Limits;
pub use reply::{Error, Reply};
pub use store::Store;

/// What only the crates of Seedfast need.
#[doc(hidden)]
pub mod __private {
    pub use crate::native::serve::serve_with_host;
    use crate::server::RespService;
    pub use crate::store::machine::flip_bit;
    use alloc::rc::Rc;
    use seedfast_core::GroupId;
    use seedfast_core::runtime::Stream;
    use seedfast_core::runtime::clients::Connection;
    use seedfast_runtime::__private::PasswordVerdict;

    /// Makes the service name no leader of a group any more, whatever responses are still queued.
    pub fn withdraw_group(service: &RespService, group: GroupId) {
        service.withdraw(group);
    }

    /// Serves a RESP client whose passwords `check` decides on, if it needs one.
    pub fn serve_resp(
        service: RespService,
        stream: impl Stream,
        connection: Connection,
        check: Option<impl Fn(&[u8]) -> PasswordVerdict + 'static>,
    ) -> impl Future<Output = ()> {
        let check = check.map(|check| Rc::new(check) as _);
        crate::server::connection::serve_with_passwords(service, stream, connection, check)
    }
}
