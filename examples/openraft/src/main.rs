//! The command line for the scenarios of openraft.

use example_openraft::scenarios::{careful, early_purge, stale_read};
use seedfast_host::prelude::seedfast;

fn main() -> std::process::ExitCode {
    seedfast::cli::main_with([careful(), stale_read(), early_purge()])
}
