//! Draws regions for one-sided accepts, and the behaviour of the cards that write into them.

use super::{Draw, MICRO, MILLI, Sketch, media};
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Fault, Rdma};

/// Gives a region to all replicas or to some, in persistent memory, in volatile memory, or in both.
pub fn regions(sketch: &mut Sketch, draw: &mut Draw) {
    let (workload, all) = (&mut sketch.workload, (1 << sketch.nodes) - 1);
    workload.regions = if draw.percent(75) { all } else { draw.between(1, all) };
    workload.persistent_regions = if draw.percent(60) { all } else { draw.between(0, all) };
    // The smallest ones hold a few records, and wrap all the time.
    workload.region_kib = draw.one_of(&[2, 4, 8, 16, 64]);
    sketch.rdma = Rdma {
        // Soft-RoCE reports a dead peer after 31 ms, and some cards need seconds.
        timeout: draw.one_of(&[30, 30, 120, 500, 4_000]) * MILLI,
        failure: draw.one_of(&[0, 2_000, 20_000, 100_000]),
        unflushed: draw.one_of(&[0, 0, 300_000]),
        flush_max: draw.one_of(&[2 * MICRO, 2 * MICRO, 10 * MILLI]),
        receives: draw.one_of(&[1, 2, 64]),
    };
    // The votes of a region are most at risk when the write that moves them into the journal is torn.
    media::torn_everywhere(sketch, draw, &(400 * MILLI..700 * MILLI));
    if draw.percent(20) {
        let (message, to) = (draw.one_of(&[kind::REGION_OFFER, kind::REGION_BROKEN]).0, None);
        let (at, lasts) = (draw.between(0, sketch.heal), draw.between(100, 1_500) * MILLI);
        sketch.fault(at, Fault::Starve { message, to, lasts });
    }
}
