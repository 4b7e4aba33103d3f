//! The binary `seedfast-kv`: the key-value service on a real machine.

fn main() -> std::process::ExitCode {
    seedfast_server::main()
}
