//! CRAQ as real processes: formats and runs one node, or sends one request.

mod client;
mod deployment;
mod node;

use clap::{Parser, Subcommand};
use deployment::CraqDeployment;
use example_craq::messages::CraqRequest;
use seedfast_core::NodeId;
use std::path::PathBuf;
use std::process::ExitCode;

type CraqResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// A key-value store on chain replication with apportioned queries
#[derive(Parser)]
struct CommandLine {
    /// The file that lists the nodes. Their disks are files beside it
    #[arg(long, global = true, value_name = "FILE", default_value = "craq.toml")]
    cluster: PathBuf,
    #[command(subcommand)]
    command: CraqCommand,
}

#[derive(Subcommand)]
enum CraqCommand {
    /// Create the disk of a node. Never do so twice for a manager, which would lose its votes
    Format {
        node: u8,
        /// Size of the disk in MiB
        #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(4..))]
        size: u32,
    },
    /// Run a node
    Serve { node: u8 },
    /// Set a key to a value
    Put { key: String, value: String },
    /// Print the value of a key
    Get {
        key: String,
        /// The member to ask [default: any]
        #[arg(long, value_name = "NODE")]
        from: Option<u8>,
    },
    /// Print the chain table of any member
    Status,
}

fn run(CommandLine { cluster, command }: CommandLine) -> CraqResult {
    let deployment = CraqDeployment::read(&cluster).map_err(|why| format!("{}: {why}", cluster.display()))?;
    match command {
        CraqCommand::Format { node, size } => node::format(&deployment, NodeId(node), u64::from(size) << 20),
        CraqCommand::Serve { node } => node::serve(deployment, NodeId(node)),
        CraqCommand::Put { key, value } => client::call(&deployment, None, CraqRequest::Write(key, value)),
        CraqCommand::Get { key, from } => client::call(&deployment, from.map(NodeId), CraqRequest::Read(key)),
        CraqCommand::Status => client::call(&deployment, None, CraqRequest::Status),
    }
}

fn main() -> ExitCode {
    match run(CommandLine::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("craq: {why}");
            ExitCode::FAILURE
        }
    }
}
