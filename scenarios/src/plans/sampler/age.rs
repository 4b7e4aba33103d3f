//! Draws how long a cluster has served before the run begins. Its counters pass 2^16, 2^32 or 2^63 within the run, or
//! come as near to it as the counter's type allows.

use super::{Draw, Sketch};

/// The values at which a counter overflows a type.
const EDGES: [u64; 3] = [1 << 16, 1 << 32, 1 << 63];

/// Draws replica numbers up to 63, and processes that cannot count their incarnations, as on real machines.
pub fn numbers(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.workload.node_numbers = if draw.percent(60) { draw.between(1, 65_535) } else { 0 };
    sketch.workload.uncounted = draw.between(0, 1);
}

/// Draws an old cluster: some of its counters are just below an edge.
pub fn old(sketch: &mut Sketch, draw: &mut Draw) {
    let mut below = |edges: &[u64], soon: u64| {
        let beginning = draw.one_of(edges) - draw.between(1, soon);
        if draw.percent(70) { beginning } else { 0 }
    };
    let workload = &mut sketch.workload;
    workload.first_slot = below(&EDGES, 150);
    // A ballot has 56 bits for its round.
    workload.last_round = below(&[1 << 16, 1 << 32, 1 << 55], 5);
    workload.first_record = below(&EDGES, 200);
    // A position has 62 bits.
    workload.first_position = below(&[1 << 16, 1 << 32, 1 << 61], 60 << 10);
    workload.metadata_generation = below(&EDGES, 8);
    // Places in the session table are reused only when none is free. The highest bit of a session id marks requests
    // that clients send outside sessions (`scenarios/src/clients/client/call.rs`).
    if workload.first_slot > 0 && draw.percent(40) {
        workload.sessions = 8;
        workload.session_generation = draw.one_of(&[1 << 16, 1 << 24]) - draw.between(1, 2);
    }
}
