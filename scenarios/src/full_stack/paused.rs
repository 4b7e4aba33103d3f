//! Replicas pause under load, for less than an election timeout. The leader takes its late heartbeats for a narrow link
//! and limits its batches, while more requests wait in its driver than a batch may hold now (I45).

use crate::sampler::{Draw, MILLI, SECOND, Sketch};
use crate::workload::Workload;
use seedfast_sim::{Fault, Network, Plan, Target};

pub(super) fn plan(draw: &mut Draw) -> Plan {
    let mut sketch = Sketch::calm(3, 6, 500, 2 * SECOND);
    // With long round trips, few commands keep the leader busy until the pauses.
    sketch.network = Network::between(20 * MILLI, 25 * MILLI);
    sketch.workload = Workload {
        padding: draw.between(800, 1_500),
        think_micros: 0,
        pipeline: 8,
        read_percent: 0,
        attempt_millis: 1_000,
        journal_kib: 2_048,
        segment_kib: 128,
        // The linearizability search takes too long if one register has this many operations.
        registers: 0,
        // Each list is read in the end, over a stream that may carry little in a round trip.
        lists: 16,
        ..sketch.workload
    };
    for earliest in [600, 1_100] {
        let (at, lasts) = (draw.between(earliest, earliest + 200) * MILLI, draw.between(170, 250) * MILLI);
        let spared = draw.between(0, 2) as u8;
        for node in (0..3).filter(|node| *node != spared) {
            sketch.fault(at, Fault::Pause { target: Target::Node(node), lasts, sampled: false });
        }
    }
    sketch.plan()
}
