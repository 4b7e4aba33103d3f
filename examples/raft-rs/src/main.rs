//! The command line for the scenarios of raft-rs.

fn main() -> std::process::ExitCode {
    seedfast::cli::main(&example_raft_rs::scenarios())
}
