//! The command line over the built-in scenarios and those of the components.

mod cli;

use std::process::ExitCode;

seedfast_campaign::register_stamp!();

/// The allocator of `seedfast`, so that a seed takes the same time in both programs.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The delay that `seedfast` sets, for the reason in its `main.rs`.
const PURGE_DELAY_MILLIS: std::ffi::c_long = 2_500;

#[expect(clippy::disallowed_methods, reason = "the allocator's settings change no trace")]
fn main() -> ExitCode {
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MILLIS);
    }
    // The alias in .cargo/config.toml has the default features.
    if cfg!(feature = "contracts") {
        seedfast_campaign::identity::set_cargo_alias("cargo components");
    }
    seedfast_campaign::cli::main_extended::<cli::JournalCommand>(&seedfast_components::all())
}
