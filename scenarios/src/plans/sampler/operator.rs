//! Draws what an operator does to a cluster: transfers of leadership, drained nodes, priorities, changes of members.

use super::{Draw, MILLI, Sketch, faults};
use crate::full_stack::server::peer_address;
use seedfast_core::NodeId;
use seedfast_core::paxos::MemberChange;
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

/// Returns the request to add the world's node `node`.
pub fn add(node: u8, replaces: Option<u8>) -> MemberChange {
    MemberChange::Add {
        node: NodeId(node),
        address: peer_address(NodeId(node)),
        replaces: replaces.map(NodeId),
    }
}

/// Sends a request to change the members to the leader.
pub fn change(sketch: &mut Sketch, at: Nanos, change: &MemberChange) {
    sketch.fault(at, Fault::Control { target: Target::Focus, command: change.to_string() });
}

/// Requests any change of the members, which the leader may have to refuse. In half of the cases a fault strikes
/// while the stop-sign is in flight, or while a new member catches up. The sketch must have spare nodes.
pub fn change_members(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.between(when.start, when.end), draw.node(sketch.nodes));
    let spare = sketch.nodes - 1 - draw.node(sketch.workload.spares as u8);
    let request = match draw.between(0, 6) {
        0 => add(node, None),
        1 | 2 => add(spare, None),
        3 | 4 => add(spare, Some(node)),
        _ => MemberChange::Remove(NodeId(node)),
    };
    change(sketch, at, &request);
    let span = draw.one_of(&[4 * (sketch.network.latency_max + sketch.disk.sync_max), 300 * MILLI]);
    let during = (at + draw.between(0, span)).min(when.end);
    let (target, lasts) = (
        draw.one_of(&[Target::Focus, Target::Node(node), Target::Node(spare)]),
        draw.between(20, 1_000) * MILLI,
    );
    let fault = match draw.between(0, 7) {
        0 | 1 => faults::crash(draw, target, lasts),
        2 => Fault::Isolate { target, clients_too: false, lasts },
        3 => Fault::Starve { message: draw.one_of(&[kind::ACCEPTED, kind::LEARN]).0, to: None, lasts },
        _ => return,
    };
    sketch.fault(during, fault);
}

/// Enables leases for clocks that drift by at most `bound` parts per million, and lets clients read at followers.
pub fn leases(sketch: &mut Sketch, draw: &mut Draw, bound: u64) {
    let workload = &mut sketch.workload;
    (workload.clock_drift, workload.anywhere_percent) = (bound, draw.one_of(&[0, 50, 100]));
    workload.staleness_millis = draw.one_of(&[0, 0, 40, 200, 2_000]);
}

/// In some runs, turns leases off in some of the replicas that restart. Their earlier grants still bind them.
pub(crate) fn restarts_without_leases(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.workload.unleased_percent = draw.one_of(&[0, 0, 0, 60]);
}
