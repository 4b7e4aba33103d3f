//! The program behind the alias `cargo new-protocol`: `seedfast new` for a checkout, without a build of the simulator.

use clap::{Args, Command, FromArgMatches};
use seedfast_new::{NewCrateArgs, commit_of_own_checkout, write_crate};
use std::io::Write;
use std::process::ExitCode;

/// The exit code of `seedfast` for an error that the user can correct.
const USER_ERROR: u8 = 2;

fn main() -> ExitCode {
    let command = Command::new("seedfast-new")
        .bin_name("cargo new-protocol")
        .about("Write a crate with a small protocol, its tests and a workflow for CI");
    let matches = NewCrateArgs::augment_args(command).get_matches();
    let args = NewCrateArgs::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    // Cargo has just built this program from that checkout, so no build script has to record the commit.
    match write_crate(&args, commit_of_own_checkout().as_deref()) {
        Ok(next_steps) => {
            // The crate exists, even if a closed pipe takes none of this.
            let _ = std::io::stdout().write_all(next_steps.as_bytes());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(USER_ERROR)
        }
    }
}
