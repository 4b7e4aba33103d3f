//! The `main` that the README shows. CI compiles it with and without the simulator.

use raft::Raft;
use seedfast::prelude::*;
#[cfg(feature = "sim")]
use {
    raft::StoreRequest::{AddNode, Cas, Get, Put, RemoveNode},
    raft::simulation::returned,
    seedfast::RaftSpecification,
};

fn main() -> ExitCode {
    let raft = Protocol::new("raft", 3, Raft::new)
        .setting("max-batch", 1024, 1..=16)
        .setting("max-part", 8192, 1..=3)
        .changes_members();
    #[cfg(feature = "sim")]
    let raft = raft
        .clients(3, ClientWorkload::cas_registers(Put, Get, Cas, returned))
        .specification(RaftSpecification::new())
        .tolerates(NodeLimit::Minority, LastingFault::ALL)
        .operator(Operator::members(AddNode, RemoveNode));
    raft.main()
}
