//! Draws what an operator does to steer a cluster: transfers of leadership, drained nodes and priorities.

use super::{Draw, MILLI, Sketch, faults};
use seedfast_core::NodeId;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Fault, Nanos, Target};
use std::ops::Range;

/// Sends one command to a node.
pub fn command(sketch: &mut Sketch, at: Nanos, target: Target, command: Control) {
    sketch.fault(at, Fault::Control { target, command: command.to_string() });
}

/// Moves the leadership in one of the four ways. In half of the cases a fault strikes in the middle of the transfer.
pub fn steer(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.between(when.start, when.end), draw.node(sketch.nodes));
    match draw.between(0, 5) {
        0 => command(sketch, at, Target::Focus, Control::Transfer(None)),
        1 => command(sketch, at, Target::Focus, Control::Drain),
        2 => command(sketch, at, Target::Node(node), Control::Priority(draw.between(1, 2) as u8)),
        _ => command(sketch, at, Target::Focus, Control::Transfer(Some(NodeId(node)))),
    }
    // The exchange takes about eight messages, one after another.
    let during = (at + draw.between(0, 8 * sketch.network.latency_max)).min(when.end);
    let (target, lasts) =
        (draw.one_of(&[Target::Focus, Target::Node(node)]), draw.between(20, 1_200) * MILLI);
    let fault = match draw.between(0, 7) {
        0 => faults::crash(draw, target, lasts),
        1 => Fault::Isolate { target, clients_too: false, lasts },
        2 => Fault::Pause { target, lasts, sampled: draw.percent(50) },
        3 => Fault::Starve { message: draw.one_of(&[kind::TAKE_OVER, kind::PREPARE]).0, to: None, lasts },
        _ => return,
    };
    sketch.fault(during, fault);
}

/// Ends all drains and priorities before the heal. They could cause a campaign at any later time, for example when an
/// impaired node with a priority returns, and I29 would count it.
pub fn reset(sketch: &mut Sketch) {
    if sketch.faults.iter().any(|timed| matches!(timed.fault, Fault::Control { .. })) {
        for target in (0..sketch.nodes).map(Target::Node) {
            command(sketch, sketch.heal - 1, target, Control::Undrain);
            command(sketch, sketch.heal - 1, target, Control::Priority(0));
        }
    }
}
