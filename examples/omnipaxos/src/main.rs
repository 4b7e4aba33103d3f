//! The command line for the scenarios of OmniPaxos.

fn main() -> std::process::ExitCode {
    seedfast::cli::main_with(example_omnipaxos::scenarios())
}
