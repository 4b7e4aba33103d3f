//! The server of the bank. It has the commands of `seedfast-kv`.

fn main() -> std::process::ExitCode {
    seedfast_server::run("bank", || example_bank::Bank::OPENING)
}
