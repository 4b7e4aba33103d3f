//! The command line of [`seedfast_campaign::cli`], with further commands, and the replay of the store's
//! recordings. A binary with its own scenarios needs to call only [`main`]:
//!
//! ```no_run
//! # static MINE: [&dyn seedfast::prelude::Scenario; 0] = [];
//! fn main() -> std::process::ExitCode {
//!     seedfast::cli::main(&MINE)
//! }
//! ```

use crate::{components, recording};
use clap::Subcommand;
use seedfast_campaign::cli::{self, Extension};
use seedfast_campaign::options::{ReplayArgs, Show};
use seedfast_campaign::user_error::UserError;
use seedfast_sim::Scenario;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[doc(inline)]
pub use seedfast_campaign::cli::Console;

/// The test `reference` writes it from the definition of the keys.
const SCHEMA: &str = include_str!("cluster.schema.json");

#[derive(Subcommand)]
enum CoreCommand {
    /// Write a crate with a small protocol, its tests and a workflow for CI
    #[command(display_order = 0)]
    New(seedfast_new::NewCrateArgs),
    /// Write a first cluster file for a project's tests, try it, and report what it still needs
    #[command(
        display_order = 0,
        after_help = "It runs the tests in the simulator, and adds the servers that they connect to. Without a command, it recognises Compose, Cargo, Go, Maven, Node, PHP, Python and Ruby, and otherwise writes a sample. It overwrites nothing. The trial compiles the tests of Go and Cargo on this machine, which runs their build scripts."
    )]
    Init {
        /// The directory of the project
        #[arg(value_name = "DIR", default_value = ".")]
        directory: PathBuf,
        /// Draft the service or the Compose project, even if there are tests
        #[arg(long)]
        no_suite: bool,
        /// Only write the files, and run nothing of the project
        #[arg(long)]
        no_trial: bool,
        /// The command with which you run the tests, such as `pytest tests/api`
        #[arg(last = true, value_name = "COMMAND")]
        command: Vec<String>,
    },
    /// Print the JSON schema of cluster files, for editors
    Schema,
    /// List the container images in the cache, or remove them
    #[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    Images(crate::images::ImagesArgs),
}

impl Extension for CoreCommand {
    const EXAMPLES: &[&str] = &["new my-protocol", "init", "schema > cluster.schema.json", "images --clean"];

    fn run(self, console: &mut Console<'_>) -> Result<u8, UserError> {
        match self {
            CoreCommand::New(options) => {
                let commit = Some(env!("SEEDFAST_COMMIT")).filter(|commit| *commit != "unknown");
                let written = seedfast_new::write_crate(&options, commit);
                console.print(&written.map_err(|error| UserError::new(error.to_string()))?).map(|()| 0)
            }
            CoreCommand::Schema => console.print_json(SCHEMA).map(|()| 0),
            #[cfg(all(
                feature = "executables",
                target_os = "linux",
                target_arch = "x86_64",
                target_env = "gnu"
            ))]
            CoreCommand::Init { directory, no_suite, no_trial, command } => {
                use seedfast_init::{InitSteps, run_with};
                run_with(
                    &directory,
                    SCHEMA,
                    InitSteps { command: &command, uses_suite: !no_suite, tries_draft: !no_trial },
                    console,
                )
            }
            #[cfg(not(all(
                feature = "executables",
                target_os = "linux",
                target_arch = "x86_64",
                target_env = "gnu"
            )))]
            CoreCommand::Init { directory, .. } => Err(UserError::new(format!(
                "nothing was written to {}: cluster files need Linux on x86-64 with glibc, and the feature `executables`, \
                 which `cargo run --release -- init` enables on such a system",
                directory.display()
            ))),
            #[cfg(all(
                feature = "executables",
                target_os = "linux",
                target_arch = "x86_64",
                target_env = "gnu"
            ))]
            CoreCommand::Images(options) => crate::images::run(&options, console),
        }
    }

    fn replay(options: &ReplayArgs, console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        // With a seed, `what` is the name of a scenario, even if a file of that name exists.
        if options.seed.is_none()
            && let Some(paths) = recording::find(Path::new(&options.what))?
        {
            return recording::replay(&paths, options, console).map(Some);
        }
        components::refuse_replay(options).map(|()| None)
    }

    fn export_traces(options: &Show, console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        recording::export_traces(options, console)
    }

    fn levels() -> Vec<cli::Level> {
        crate::levels::all()
    }
}

/// Runs the whole program: parses the arguments of the process, runs the command, and returns the exit code.
///
/// It takes over SIGTERM and SIGINT by blocking them, which threads and child processes inherit. [`run_with`] does not.
pub fn main(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    cli::main_extended::<CoreCommand>(scenarios)
}

/// Runs the whole program as [`main`] does, for scenarios that are built at run time.
pub fn main_with(scenarios: impl IntoIterator<Item = impl Scenario + 'static>) -> ExitCode {
    main(&cli::leak(scenarios))
}

/// Runs the program with the given arguments (the program's name first) and output. Returns the exit code.
pub fn run_with(
    scenarios: &[&'static dyn Scenario],
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    console: &mut Console<'_>,
) -> u8 {
    cli::run_extended::<CoreCommand>(scenarios, arguments.into_iter().map(Into::into).collect(), console)
}
