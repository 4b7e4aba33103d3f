//! Counts the allocations of a command in real processes, from the bytes of a client's request to those of its reply.

mod counted;

use counted::{Protocol, cost};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;

#[global_allocator]
static COUNTED: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Maximum number of allocations for snapshots and growing buffers, regardless of the number of commands. It is less
/// than one per batch of a replica.
const FEW: usize = 2500;

/// This must be the only test in this file, because the allocations of another one would be counted, too.
#[test]
fn a_command_allocates_nothing_from_request_to_reply() {
    for (protocol, clients, rounds) in
        [(Protocol::Resp, 64, 1000), (Protocol::Native, 64, 1000), (Protocol::Resp, 1, 6000)]
    {
        let (allocations, commands) = (cost(protocol, clients, rounds), clients * rounds);
        println!("{protocol:?}, {clients} clients: {allocations} allocations for {commands} commands");
        assert!(allocations < FEW, "{protocol:?}, {clients} clients: {allocations} for {commands} commands");
    }
}
