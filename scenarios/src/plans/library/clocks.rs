//! Clocks differ between nodes, and none is reliable.
//!
//! Clocks start with different values and run at different rates; they jump, freeze and change their rate; processes
//! pause between reading the clock and executing the turn. No guarantee may depend on any of this: agreement,
//! durability and linearizable reads hold under any clocks. The network and the devices work normally.

use super::Mix;
use crate::sampler::{Draws, MILLI, SECOND, Sketch, clocks, cost, environment, faults};
use seedfast_sim::Plan;

/// The scenario of this module.
pub const CLOCKS: Mix = Mix::new("clocks", "clocks differ, drift, jump and freeze; processes pause", plan);

/// Maximum deviation of a clock's rate in parts per billion: half as fast again, or half as slow.
const DRIFT: u64 = 500_000_000;

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("clocks", seed);
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (cost::cluster_size(&mut draw), draw.between(3, 6) as u8);
    let mut sketch = Sketch::calm(nodes, workers, draw.between(100, 170), draw.between(6, 9) * SECOND);
    sketch.network = environment::network(&mut draws.of("network"));
    sketch.turns = environment::turns(&mut draws.of("turns"));
    sketch.clocks = environment::clocks(&mut draws.of("clocks"), nodes, DRIFT);
    let when = 500 * MILLI..sketch.heal - 500 * MILLI;

    let mut draw = draws.of("odd clocks");
    (0..draw.between(2, 8)).for_each(|_| faults::clock_fault(&mut sketch, &mut draw, &when, DRIFT));
    sketch.several(&mut draws.of("pauses"), 1..=4, faults::slow_process, &when);
    let mut draw = draws.of("wrong clock");
    if draw.percent(30) {
        clocks::outlier(&mut sketch, &mut draw);
    }
    if nodes > 2 && draw.percent(30) {
        clocks::dispute(&mut sketch, &mut draw);
    }
    // These commands set deadlines of both kinds.
    (sketch.workload.keys, sketch.workload.any_percent) = (6, 50);
    sketch.plan()
}
