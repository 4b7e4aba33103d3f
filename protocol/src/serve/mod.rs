//! The commands for real processes.
//!
//! - `options`: their flags; `members`: the nodes of a cluster
//! - `data`: `format`, and the identity of a data directory; `join`: that for a running cluster; `addresses`: its address book
//! - `node`: what `serve` supplies to the host, with its `process` and its `monitor`
//! - `figures`, `health`: what it counts and reports; `status`: the command that asks for that
//! - `embedding`, `handle`: a node within an application; `panics`: a panic as an error
//! - `founding`: the record with which it starts; `restore`: the command that begins a new generation
//! - `shapes`: the types of its data and of its peers; `fixed`: the settings that have to stay equal
//! - `local`, `grow`, `backup` and `call`: the commands of these names; `notation`: requests as they are typed

mod addresses;
mod backup;
mod call;
mod data;
mod embedding;
mod figures;
mod fixed;
mod founding;
mod grow;
mod handle;
mod health;
mod join;
mod local;
mod members;
mod monitor;
mod node;
mod notation;
mod options;
mod panics;
mod process;
mod restore;
mod shapes;
mod status;

pub(crate) use call::call;
pub use embedding::{FormatOptions, ServeOptions};
pub use handle::{EmbeddedNode, NodeAddresses, NodeError};
pub use health::NodeStatus;

use crate::definition::ProtocolDefinition;
use clap::{Command, FromArgMatches, Subcommand};
use options::{CallArgs, NodeCommand};
use seedfast_node::exit_error::ExitError;
use seedfast_node::{cluster, incarnation, log, recovery, shell};
use std::ffi::OsString;
use std::process::ExitCode;

/// The command `call`, which is the only one that depends on the protocol's types.
type TypedCall = fn(&ProtocolDefinition, &CallArgs) -> Result<(), ExitError>;

/// Adds these commands to a parser.
pub(crate) fn with_commands(parser: Command) -> Command {
    NodeCommand::augment_subcommands(parser).subcommand_required(true).arg_required_else_help(true)
}

/// Parses the arguments, runs the command, and reports its error.
pub(crate) fn main(
    definition: ProtocolDefinition,
    call: TypedCall,
    parser: Command,
    examples: &[String],
    arguments: Vec<OsString>,
) -> ExitCode {
    let program = parser.get_name().to_owned();
    let examples: Vec<&str> = examples.iter().map(String::as_str).collect();
    log::choose_format(&arguments);
    let matches = seedfast_help::parse(parser, &examples, arguments);
    let done = match matches.and_then(|matches| Ok(NodeCommand::from_arg_matches(&matches)?)) {
        Ok(command) => execute(command, definition, call),
        Err(usage) if usage.is_error => return log::refuse_usage(&usage.text),
        Err(usage) => return usage.print(),
    };
    log::flush();
    done.unwrap_or_else(|error| {
        log::write_error(&format!("{program}: {error}"));
        error.code()
    })
}

/// Checks the name of the protocol, which becomes part of paths and of identity files.
fn check_name(definition: &ProtocolDefinition) -> Result<(), ExitError> {
    cluster::name(definition.name).map(drop).map_err(|why| {
        ExitError::usage(format!(
            "{:?} cannot be served, because {why}: change it in `Protocol::new`",
            definition.name
        ))
    })
}

fn execute(
    command: NodeCommand,
    definition: ProtocolDefinition,
    call: TypedCall,
) -> Result<ExitCode, ExitError> {
    check_name(&definition)?;
    let done = match command {
        NodeCommand::Local(options) => local::run(definition, options),
        NodeCommand::Format(options) => data::format(&definition, &options).map(shell::print_line),
        NodeCommand::Serve(options) => node::command(definition, *options),
        NodeCommand::Call(options) => call(&definition, &options),
        NodeCommand::Grow(options) => grow::run(&definition, &options).map(shell::print_line),
        NodeCommand::Backup(options) => backup::run(&definition, &options).map(shell::print_line),
        NodeCommand::Restore(options) => restore::run(&definition, &options).map(shell::print_line),
        NodeCommand::Readmit(options) => data::NodeIdentity::read(&definition, &options.data)
            .and_then(|_| recovery::readmit(&options))
            .map(shell::print_line),
        NodeCommand::Status(options) => return status::run(&definition, &options),
    };
    done.map(|()| ExitCode::SUCCESS)
}
