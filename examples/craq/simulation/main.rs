//! CRAQ in the simulator: `cargo run --release -p example-craq --example simulate -- run`.

mod clients;
mod judge;
mod scenario;
mod scene;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

fn main() -> ExitCode {
    seedfast::cli::main(&[&scenario::Craq])
}
