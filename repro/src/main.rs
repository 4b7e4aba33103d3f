//! The command line over the scenarios of this repository, and over cluster files.

use std::process::ExitCode;

/// Every seed builds and drops a whole cluster. With glibc's allocator, that took an eighth of a campaign's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    #[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    seedfast_campaign::scenario_files::install(seedfast_linux::cluster_file::parse);
    seedfast::cli::main(&seedfast_scenarios::all())
}
