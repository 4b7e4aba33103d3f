//! The body of `main`: parses the command line, runs the command, and reports its error.

use crate::cli::{self, CommandLine, ServerCommand};
use crate::exit_error::ExitError;
use crate::identity::DirectoryIdentity;
use crate::machine::{STORE_PROGRAM, ServedMachine};
use crate::{format, local, log, member, offline, remote, serve};
use clap::{CommandFactory, FromArgMatches};
use seedfast_core::machine::{BoxedMachine, Buffered, ChunkedMachine, StateMachine};
use seedfast_help::UsageText;
use seedfast_node::recovery;
use std::ffi::OsString;
use std::process::ExitCode;

/// Runs `seedfast-kv` with the arguments of this process.
pub fn main() -> ExitCode {
    run_program(&ServedMachine::store())
}

/// Runs a server of a state machine with the arguments of this process. It has the commands of `seedfast-kv`, and its
/// clients use the native protocol (`docs/simulating/state-machine.md`). `initial` returns the initial state.
///
/// `name` is stored in data directories and is part of the cluster's ID, so that no other program serves them.
///
/// # Panics
/// Unless `name` has 1 to 64 letters, digits, dots, dashes and underscores.
pub fn run<M: StateMachine + 'static>(
    name: &'static str,
    initial: impl Fn() -> M + Send + Sync + 'static,
) -> ExitCode {
    run_chunked(name, move || Buffered::new(initial()))
}

/// Like [`run`], for a machine with chunked snapshots.
///
/// # Panics
/// As [`run`].
pub fn run_chunked<M: ChunkedMachine + 'static>(
    name: &'static str,
    initial: impl Fn() -> M + Send + Sync + 'static,
) -> ExitCode {
    cli::name(name).expect("the name of the machine is invalid");
    run_program(&ServedMachine::named(name, move || BoxedMachine::new(initial())))
}

fn run_program(machine: &ServedMachine) -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    log::choose_format(&arguments);
    let done = match parse(machine, arguments) {
        Ok(line) => execute(line.command, machine),
        Err(usage) if usage.is_error => return log::refuse_usage(&usage.text),
        Err(usage) => return usage.print(),
    };
    log::flush();
    done.unwrap_or_else(|error| {
        log::write_error(&format!("{}: {}", machine.program(), renamed(&error.to_string(), machine)));
        error.code()
    })
}

/// Returns `text` with the name of this program in the commands that it suggests.
fn renamed(text: &str, machine: &ServedMachine) -> String {
    text.replace(&format!("`{STORE_PROGRAM} "), &format!("`{} ", machine.program()))
}

fn parse(machine: &ServedMachine, arguments: Vec<OsString>) -> Result<CommandLine, UsageText> {
    let mut command = CommandLine::command();
    if let Some(name) = machine.name {
        let after = renamed(&command.get_after_help().map(ToString::to_string).unwrap_or_default(), machine);
        command = command.name(name).about("A state machine, replicated by multi-Paxos").after_help(after);
    }
    let matches = seedfast_help::parse(command, cli::EXAMPLES, arguments)?;
    Ok(CommandLine::from_arg_matches(&matches)?)
}

fn execute(command: ServerCommand, machine: &ServedMachine) -> Result<ExitCode, ExitError> {
    let done = match command {
        ServerCommand::Format(options) => format::run(&options, machine),
        ServerCommand::Serve(options) => serve::run(*options, machine.clone()).map_err(ExitError::for_serve),
        ServerCommand::Local(options) => local::run(options, machine.clone()),
        ServerCommand::Leader(command) => remote::move_leader(command),
        ServerCommand::Member(command) => member::run(command),
        ServerCommand::Upgrade { at, force } => remote::upgrade(&at, force, machine),
        ServerCommand::Status(at) => remote::print_status(&at),
        ServerCommand::Backup(options) => offline::backup(&options, machine),
        ServerCommand::Restore(options) => offline::restore(&options, machine),
        ServerCommand::Readmit(options) => DirectoryIdentity::read(&options.data)
            .and_then(|_| recovery::readmit(&options))
            .map(|line| print_line!("{line}")),
        ServerCommand::Inspect(options) => return offline::inspect(&options),
        ServerCommand::Verify(options) => return offline::verify(&options, machine),
    };
    done.map(|()| ExitCode::SUCCESS)
}
