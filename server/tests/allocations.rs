//! Counts the allocations of a command in real processes, from the bytes of a client's request to those of its reply.

mod counted;

use counted::{Protocol, cost};
use seedfast_testkit::overlap;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;
use std::env;
use std::process::Command;

#[global_allocator]
static COUNTED: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Maximum number of allocations for snapshots and growing buffers, regardless of the number of commands. It is less
/// than one per batch of a replica.
const FEW: usize = 2500;

/// The protocol, the number of clients, and the commands of each.
const CASES: [(Protocol, usize, usize); 3] =
    [(Protocol::Resp, 64, 1000), (Protocol::Native, 64, 1000), (Protocol::Resp, 1, 6000)];
/// The variable with the index of the case that this process counts.
const CASE: &str = "COUNTED_CASE";

/// A process has one counter. So each case gets a process of its own, and this must be the only test in this file.
#[test]
fn a_command_allocates_nothing_from_request_to_reply() {
    let Ok(index) = env::var(CASE) else {
        return overlap::each(0..CASES.len(), |index| {
            let ran =
                Command::new(env::current_exe().unwrap()).env(CASE, index.to_string()).output().unwrap();
            assert!(ran.status.success(), "{}", String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()));
        });
    };
    let (protocol, clients, rounds) = CASES[index.parse::<usize>().unwrap()];
    let (allocations, commands) = (cost(protocol, clients, rounds), clients * rounds);
    assert!(allocations < FEW, "{protocol:?}, {clients} clients: {allocations} for {commands} commands");
}
