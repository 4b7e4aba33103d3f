//! Seedfast's command line with the scenarios that hold: `cargo run -- run`.

fn main() -> std::process::ExitCode {
    seedfast_host::prelude::seedfast::cli::main_with(example_crates::holding())
}
