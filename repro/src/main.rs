//! The command line over the scenarios of this repository, and over cluster files.

use std::process::ExitCode;

/// Every seed builds and drops a whole cluster. With glibc's allocator, that took an eighth of a campaign's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The allocator keeps free memory for four times this delay. With the default delay of a second, the kernel clears
/// the same pages again for each seed that needs more memory than the seeds before it.
const PURGE_DELAY_MILLIS: std::ffi::c_long = 2_500;

fn main() -> ExitCode {
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MILLIS);
    }
    #[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    seedfast_campaign::scenario_files::install(seedfast_linux::cluster_file::load);
    // These are the features of the alias in .cargo/config.toml.
    if cfg!(all(feature = "contracts", not(feature = "executables"))) {
        seedfast_campaign::identity::set_cargo_alias("cargo sim");
    }
    seedfast::cli::main(&seedfast_scenarios::all())
}
