//! A replicated state machine on a real machine: [`main`] is the binary `seedfast-kv`, [`run`] serves the state machine
//! of a user, and [`client`] is a client of the native protocol.
//!
//! - `program`: runs a command; `machine`: the state machine that is served
//! - `cli`: the command line; `exit_error`: errors with exit codes; `cluster`, `size`: values of flags
//! - `identity`: which replica a data directory belongs to; `format`: how a data directory is made
//! - `offline`: inspection, backup and restore of data directories of stopped replicas
//! - `serve`: a replica (`shared`) with its listeners (`listeners`), status and metrics (`monitor`), log messages
//!   (`log`), serials of its peers (`peers`), operator's commands (`admin`), flight recorder (`record`) and
//!   shutdown (`ending`)
//! - `security`: TLS and passwords
//! - `remote`, `member`: commands for a running cluster; `roster`: its members and its status document;
//!   `unfinished`: changes that only some groups have made; `advice`: the commands that repair a lost directory;
//!   `blank`: directories that hold nothing yet
//! - `local`: a whole cluster on this machine, for trying out; `launcher`: the same for tests and tools

/// Prints a line. Errors are ignored: a closed or full standard output is no reason to terminate, and does not undo
/// what the command has done.
macro_rules! print_line {
    ($($what:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($what)*);
    }};
}

pub mod access;
mod admin;
mod advice;
mod blank;
mod cli;
pub mod client;
mod cluster;
mod ending;
mod exit_error;
mod format;
mod identity;
#[doc(hidden)]
pub mod launcher;
mod listeners;
mod local;
mod log;
mod machine;
mod member;
mod monitor;
mod offline;
mod peers;
mod program;
mod readiness;
mod record;
mod region;
mod remote;
mod roster;
mod security;
mod serve;
mod shared_replica;
mod size;
mod unfinished;

pub use program::{main, run, run_chunked};
