//! The binary `seedfast-kv`: the key-value service on a real machine.
//!
//! - [`cli`]: the command line; [`exit_error`]: errors with exit codes; [`cluster`], [`size`]: values of flags
//! - [`identity`]: which replica a data directory belongs to; [`format`]: how a data directory is made
//! - [`offline`]: inspection, backup and restore of data directories of stopped replicas
//! - [`serve`]: a replica ([`shared`]) with its listeners ([`listeners`]), status and metrics ([`monitor`]), log messages
//!   ([`log`]), serials of its peers ([`peers`]), operator's commands ([`admin`]), flight recorder ([`record`]) and
//!   shutdown ([`ending`])
//! - [`security`]: TLS and passwords
//! - [`remote`], [`member`]: commands for a running cluster; [`roster`]: its members and its status document
//! - [`local`]: a whole cluster on this machine, for trying out

/// Prints a line. Errors are ignored: a closed or full standard output is no reason to terminate, and does not undo
/// what the command has done.
macro_rules! print_line {
    ($($what:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($what)*);
    }};
}

mod admin;
mod cli;
mod cluster;
mod ending;
mod exit_error;
mod format;
mod identity;
mod listeners;
mod local;
mod log;
mod member;
mod monitor;
mod offline;
mod peers;
mod record;
mod remote;
mod roster;
mod security;
mod serve;
mod shared_replica;
mod size;

use clap::Parser;
use cli::{CommandLine, ServerCommand};
use std::io::{self, Write};
use std::process::ExitCode;

fn main() -> ExitCode {
    let done = match CommandLine::parse().command {
        ServerCommand::Format(options) => format::run(&options),
        ServerCommand::Serve(options) => serve::run(*options),
        ServerCommand::Local(options) => local::run(options),
        ServerCommand::Leader(command) => remote::move_leader(command),
        ServerCommand::Member(command) => member::run(command),
        ServerCommand::Upgrade { at, force } => remote::upgrade(&at, force),
        ServerCommand::Status(at) => remote::print_status(&at),
        ServerCommand::Backup(options) => offline::backup(&options),
        ServerCommand::Restore(options) => offline::restore(&options),
        ServerCommand::Inspect(options) => return ended(offline::inspect(&options)),
        ServerCommand::Verify(options) => return ended(offline::verify(&options)),
    };
    ended(done.map(|()| ExitCode::SUCCESS))
}

fn ended(done: Result<ExitCode, exit_error::ExitError>) -> ExitCode {
    log::flush();
    match done {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(io::stderr(), "seedfast-kv: {error}");
            error.code()
        }
    }
}
