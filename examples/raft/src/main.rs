//! One program for both worlds: `run` and `replay` simulate it, and `local`, `serve` and `call` deploy it.

use seedfast::prelude::*;

fn main() -> ExitCode {
    let protocol = raft::protocol();
    #[cfg(feature = "sim")]
    let protocol = raft::simulation::simulated(protocol);
    protocol.main()
}
