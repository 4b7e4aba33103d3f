//! One program for both worlds: `run` and `replay` simulate it, and `local`, `serve` and `call` deploy it.

mod node;
#[cfg(feature = "sim")]
mod simulation;

use node::RegisterNode;
use seedfast::prelude::*;

fn protocol() -> Protocol<RegisterNode> {
    Protocol::new("@NAME@", 3, |_| RegisterNode::default())
}

fn main() -> ExitCode {
    let protocol = protocol();
    #[cfg(feature = "sim")]
    let protocol = simulation::simulated(protocol);
    protocol.main()
}
