//! The command line over the scenarios of this repository.

use std::process::ExitCode;

/// Every seed builds and drops a whole cluster. With glibc's allocator, that took an eighth of a campaign's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    seedfast::cli::main(&seedfast_scenarios::all())
}
