//! An operator moves the leadership, drains nodes and sets priorities while clients are busy.
//!
//! In half of the runs nothing else happens, and each change has to be fast and unnoticed (I34). In the others,
//! commands overlap, faults strike in the middle of transfers, and old messages arrive again. Drains and priorities
//! last beyond the heal, even if every node is drained.

use super::Mix;
use crate::sampler::clients::clients;
use crate::sampler::{Draw, Draws, MILLI, SECOND, Sketch, age, environment, operator};
use crate::stray;
use seedfast_core::NodeId;
use seedfast_core::paxos::control::Control;
use seedfast_sim::{Fault, Plan, Target};

/// The scenario of this module.
pub const STEERING: Mix =
    Mix::new("steering", "planned changes of the leader: transfers, drained nodes and priorities", plan);

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("steering", seed);
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (draw.one_of(&[2, 3, 3, 4, 5, 5]), draw.between(3, 6) as u8);
    let mut sketch = Sketch::calm(nodes, workers, draw.between(150, 300), 6 * SECOND);
    sketch.turns = environment::turns(&mut draws.of("turns"));
    clients(&mut sketch.workload, &mut draws.of("clients"));
    age::numbers(&mut sketch, &mut draws.of("numbers"));
    let mut draw = draws.of("operator");
    if draw.percent(50) {
        undisturbed(&mut sketch, &mut draw);
    } else {
        disturbed(&mut sketch, &mut draw);
    }
    sketch.plan()
}

fn undisturbed(sketch: &mut Sketch, draw: &mut Draw) {
    let mut at = 1_500 * MILLI;
    while at < 4 * SECOND {
        let node = draw.node(sketch.nodes);
        let (target, command) = match draw.between(0, 7) {
            0 => (Target::Focus, Control::Drain),
            1 => (Target::Node(node), Control::Undrain),
            2 => (Target::Focus, Control::Transfer(None)),
            _ => (Target::Focus, Control::Transfer(Some(NodeId(node)))),
        };
        operator::command(sketch, at, target, command);
        at += draw.between(200, 400) * MILLI;
    }
    for _ in 0..draw.between(0, 2) {
        let (node, priority) = (draw.node(sketch.nodes), draw.between(1, 2) as u8);
        operator::command(sketch, 4_200 * MILLI, Target::Node(node), Control::Priority(priority));
    }
}

fn disturbed(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.network = environment::unreliable(environment::network(draw), draw, 40_000);
    sketch.disk = environment::disk(draw);
    sketch.workload.stray = draw.one_of(&[0, stray::OLD | stray::LATE]);
    sketch.several(draw, 4..=10, operator::steer, &(500 * MILLI..5_600 * MILLI));
    if draw.percent(10) {
        for node in 0..sketch.nodes {
            operator::command(sketch, 5 * SECOND, Target::Node(node), Control::Drain);
        }
        sketch.fault(5 * SECOND, Fault::Isolate { target: Target::Focus, clients_too: false, lasts: SECOND });
    }
}
