//! Compiles the `main` that the README shows.

use raft::Raft;
use raft::StoreRequest::{AddNode, Cas, Get, Put, RemoveNode};
use raft::simulation::returned;
use seedfast::Edition;
use seedfast::prelude::*;

#[expect(dead_code, reason = "the example's own `main` runs the same declarations")]
fn main() -> ExitCode {
    Protocol::new("raft", 3, Raft::new)
        .edition(Edition::Second)
        .setting("max-batch", 1024, 1..=16)
        .setting("max-part", 8192, 1..=3)
        .clients(3, ClientWorkload::cas_registers(Put, Get, Cas, returned))
        .sizes(1..=5)
        .tolerates(NodeLimit::Minority, LastingFault::ALL)
        .changes_members()
        .operator(Operator::members(AddNode, RemoveNode))
        .main()
}

#[test]
fn the_readme_shows_this_code() {
    let blocks = include_str!("../../../../README.md").split("```");
    let shown = String::from_iter(blocks.filter_map(|block| block.strip_prefix("rust\n")));
    assert!(shown.contains("fn main") && include_str!("readme.rs").contains(&shown), "{shown}");
    // A missing setting compiles, and the first node panics.
    for line in include_str!("../../src/lib.rs").lines().filter(|line| line.contains(" .setting(")) {
        assert!(shown.contains(line), "the README lacks {line}");
    }
}
