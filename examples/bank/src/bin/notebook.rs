//! The server of the notebook. `teller` is its client too.

fn main() -> std::process::ExitCode {
    seedfast_server::run("notebook", example_bank::notebook::Notebook::default)
}
