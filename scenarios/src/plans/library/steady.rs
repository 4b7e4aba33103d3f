//! A run without faults.
//!
//! There are three, five or seven replicas, a network and devices of any speed, and clients that keep them busy. A
//! violation found here needs no fault to occur. The cost of a fault scenario is measured relative to this one.

use super::Mix;
use crate::sampler::clients::clients;
use crate::sampler::{Draw, Draws, MICRO, SECOND, Sketch, environment};
use seedfast_sim::{Disk, Network, Plan};

/// The scenario of this module.
pub const STEADY: Mix = Mix {
    scope: Some(super::small_scope::three_operations),
    ..Mix::new("steady", "clients and replicas without faults", plan)
};

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("steady", seed);
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (draw.one_of(&[3, 3, 5, 5, 7]), draw.between(2, 8) as u8);
    let mut sketch = Sketch::calm(nodes, workers, draw.between(80, 200), 3 * SECOND);
    sketch.network = environment::network(&mut draws.of("network"));
    sketch.disk = environment::disk(&mut draws.of("disk"));
    sketch.turns = environment::turns(&mut draws.of("turns"));
    let mut draw = draws.of("clients");
    clients(&mut sketch.workload, &mut draw);
    // All requests in flight fit the window, however small the batches are.
    (sketch.workload.window, sketch.workload.batch_commands) = (128, draw.one_of(&[1_024, 1_024, 4, 2]));
    if draw.percent(25) {
        fast_and_quiet(&mut sketch, &mut draw);
    }
    sketch.plan()
}

/// Makes the network and the devices much faster than any timer, and leaves one client with a pipeline. A request that
/// waits for a timer then stands out, and no request of another client ends its wait.
fn fast_and_quiet(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.network = Network::between(50 * MICRO, 200 * MICRO);
    sketch.disk = Disk { write_max: 100 * MICRO, sync_max: 400 * MICRO, ..environment::calm_disk() };
    sketch.workers = 1;
    let workload = &mut sketch.workload;
    (workload.pipeline, workload.think_micros) = (draw.between(2, 4), 40_000);
    (workload.commands, workload.rest_micros) = (400, draw.one_of(&[0, 100_000]));
}
