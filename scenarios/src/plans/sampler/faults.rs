//! Draws faults of nodes, links and clocks, with one function per family. Each adds faults to a sketch within a period
//! of time.

use super::{Draw, MICRO, MILLI, Sketch, environment};
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Cut, Fault, Loss, Nanos, Target};
use std::ops::Range;

/// Draws the leader or any node as the target of a fault.
pub fn any_target(draw: &mut Draw, nodes: u8) -> Target {
    if draw.percent(40) { Target::Focus } else { Target::Node(draw.node(nodes)) }
}

/// Draws a crash of the process or a loss of power, at any point of a turn. A crash after a given number of outputs
/// uses low numbers: most turns have fewer than four outputs, so with a higher number the crash might never occur.
pub fn crash(draw: &mut Draw, target: Target, restart_after: Nanos) -> Fault {
    let loss = if draw.percent(60) { Loss::Power } else { Loss::Process };
    let cut = match draw.between(0, 9) {
        0..=2 => Cut::Now,
        3..=4 => Cut::AfterOutput(draw.between(0, 2) as u16),
        5..=6 => Cut::Drawn,
        _ => Cut::AfterWrite,
    };
    Fault::Crash { target, loss, cut, restart_after: Some(restart_after) }
}

/// Crashes the leader and, before another one is elected, two more nodes (one, if the leader is drawn again). Commands
/// are then certainly in flight, because no node can answer them.
pub fn leader_crash(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let restart = draw.between(150, 1_500) * MILLI;
    let first = crash(draw, Target::Focus, restart);
    sketch.fault(at, first);
    let victim = draw.node(sketch.nodes);
    let soon = at + draw.between(200, 270) * MILLI;
    crash_again(sketch, draw, victim, soon);
    // If one of the two nodes was the leader, it is already down, and only the other one crashes now.
    let other = (victim + 1) % sketch.nodes;
    let restart = draw.between(100, 800) * MILLI;
    let second = crash(draw, Target::Node(other), restart);
    sketch.fault(soon + draw.between(1, 30) * MILLI, second);
}

/// Crashes a node and, in half of the cases, again shortly after its restart, so that the second crash occurs during
/// recovery.
pub fn crash_again(sketch: &mut Sketch, draw: &mut Draw, node: u8, at: Nanos) {
    let restart = draw.between(50, 800) * MILLI;
    let fault = crash(draw, Target::Node(node), restart);
    sketch.fault(at, fault);
    if draw.percent(50) {
        let again = at + restart + draw.between(1, 20_000) * MICRO;
        let restart = draw.between(50, 800) * MILLI;
        let fault = crash(draw, Target::Node(node), restart);
        sketch.fault(again, fault);
    }
}

/// Slows down a node's disk and crashes the node several times, with short restarts. Writes are in flight when it
/// crashes, and land after it has restarted.
pub fn crash_mid_write(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.time(when), draw.node(sketch.nodes));
    let mut disk = environment::disk(draw);
    disk.write_max = disk.write_min + draw.between(5, 120) * MILLI;
    disk.sync_max = disk.sync_min + draw.between(5, 120) * MILLI;
    let target = Target::Node(node);
    sketch.fault(at, Fault::DiskDegrade { target, disk, lasts: draw.between(400, 1_500) * MILLI });
    let mut strikes = at + draw.between(1, 300) * MILLI;
    for _ in 0..draw.between(1, 4) {
        let restart = draw.between(1, 40_000) * MICRO;
        let loss = if draw.percent(50) { Loss::Power } else { Loss::Process };
        let cut = if draw.percent(50) { Cut::Now } else { Cut::Drawn };
        sketch.fault(strikes, Fault::Crash { target, loss, cut, restart_after: Some(restart) });
        strikes += restart + draw.between(1, 200) * MILLI;
    }
}

/// Cuts the outgoing links of a node, delays its incoming messages and, in most cases, freezes its clocks. A leader
/// then cannot detect that it was replaced, and receives old responses.
pub fn delayed_receiver(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.time(when), draw.node(sketch.nodes));
    let lasts = draw.between(500, 1_500) * MILLI;
    if draw.percent(70) {
        sketch.fault(at, Fault::Freeze { target: Target::Node(node), lasts });
    }
    for other in (0..sketch.nodes).filter(|other| *other != node) {
        sketch.fault(at, Fault::Clog { from: other, to: node, lasts });
        let later = at + draw.between(0, 100) * MILLI;
        sketch.fault(later, Fault::Sever { from: node, to: other, lasts });
    }
}

/// Crashes any node at any time.
pub fn stray_crash(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let node = draw.node(sketch.nodes);
    if draw.percent(40) {
        let restart = draw.between(50, 2_000) * MILLI;
        let fault = crash(draw, Target::Focus, restart);
        sketch.fault(at, fault);
    } else {
        crash_again(sketch, draw, node, at);
    }
}

/// Cuts the power of all nodes within milliseconds.
pub fn blackout(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    for node in 0..sketch.nodes {
        let restart_after = Some(draw.between(100, 600) * MILLI);
        let cut = if draw.percent(50) { Cut::Now } else { Cut::Drawn };
        let strikes = at + draw.between(0, 5_000) * MICRO;
        sketch.fault(
            strikes,
            Fault::Crash { target: Target::Node(node), loss: Loss::Power, cut, restart_after },
        );
    }
}

/// Isolates the leader until another one is elected.
pub fn isolation(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let lasts = draw.between(1_200, 2_400) * MILLI;
    sketch.fault(at, Fault::Isolate { target: Target::Focus, clients_too: draw.percent(50), lasts });
}

/// Isolates the leader and, before the other nodes have elected a new one, crashes a node. Commands are in flight at
/// that time, because no node can answer them.
pub fn isolation_and_crash(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    isolation(sketch, draw, &(at..at));
    let restart = draw.between(50, 500) * MILLI;
    let target = Target::Node(draw.node(sketch.nodes));
    let fault = crash(draw, target, restart);
    sketch.fault(at + draw.between(200, 290) * MILLI, fault);
}

/// Partitions nodes and clients into two or three groups.
pub fn partition(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let mut groups = vec![Vec::new(); draw.between(2, 3) as usize];
    for endpoint in 0..sketch.nodes + sketch.workers + 1 {
        let group = draw.between(0, groups.len() as u64 - 1) as usize;
        groups[group].push(endpoint);
    }
    sketch.fault(at, Fault::Partition { groups, lasts: Some(draw.between(200, 2_500) * MILLI) });
}

/// Cuts one direction between two nodes, makes it alternate between cut and connected, or holds its messages back.
pub fn bad_link(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let from = draw.node(sketch.nodes);
    let to = (from + 1 + draw.node(sketch.nodes - 1)) % sketch.nodes;
    let lasts = draw.between(100, 2_500) * MILLI;
    let fault = match draw.between(0, 2) {
        0 => Fault::Sever { from, to, lasts },
        1 => Fault::Flap { from, to, period: draw.between(5, 300) * MILLI, lasts },
        _ => Fault::Clog { from, to, lasts },
    };
    sketch.fault(at, fault);
}

/// Holds all messages of one node back and delivers them late. If the node was the leader, another leader has been
/// elected in the meantime. In some cases one acceptor also misses the new leader's prepare.
pub fn delayed_sender(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let from = draw.node(sketch.nodes);
    let lasts = draw.between(700, 2_000) * MILLI;
    for to in (0..sketch.nodes).filter(|to| *to != from) {
        sketch.fault(at, Fault::Clog { from, to, lasts });
    }
    if draw.percent(60) {
        let to = Some((from + 1 + draw.node(sketch.nodes - 1)) % sketch.nodes);
        sketch.fault(at, Fault::Starve { message: kind::PREPARE.0, to, lasts });
    }
}

/// Temporarily degrades all links, or one.
pub fn degrade(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let network = environment::unreliable(environment::network(draw), draw, 300_000);
    let one = draw.percent(50);
    let from = one.then(|| draw.node(sketch.nodes));
    let to = from.map(|from| (from + 1) % sketch.nodes);
    sketch.fault(at, Fault::Degrade { from, to, network, lasts: draw.between(200, 2_000) * MILLI });
}

/// Drops all messages of one kind.
pub fn starve(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    // The kinds of leases are not sent without them. Those after them are starved by `rdma.rs`.
    let last = if sketch.workload.clock_drift > 0 { kind::READ_INDEX } else { kind::TAKE_OVER };
    let (message, _) = draw.one_of(&kind::ALL[..usize::from(last.0)]);
    let to = draw.percent(50).then(|| draw.node(sketch.nodes));
    sketch.fault(at, Fault::Starve { message: message.0, to, lasts: draw.between(100, 1_500) * MILLI });
}

/// Pauses a node, or makes each of its turns take long.
pub fn slow_process(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let target = any_target(draw, sketch.nodes);
    let fault = if draw.percent(60) {
        Fault::Pause { target, lasts: draw.between(20, 1_800) * MILLI, sampled: draw.percent(50) }
    } else {
        let turn = draw.between(100, 8_000) * MICRO;
        Fault::Slow { target, turn, lasts: draw.between(100, 1_000) * MILLI }
    };
    sketch.fault(at, fault);
}

/// Changes a clock's rate (by at most `drift` parts per billion), or makes the clock jump or freeze.
pub fn clock_fault(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>, drift: u64) {
    let at = draw.time(when);
    let target = any_target(draw, sketch.nodes);
    let fault = match draw.between(0, 2) {
        0 => Fault::Drift { target, drift: draw.around_zero(drift) },
        1 => Fault::Step { target, by: draw.around_zero(100 * super::SECOND) },
        _ => Fault::Freeze { target, lasts: draw.between(10, 2_000) * MILLI },
    };
    sketch.fault(at, fault);
}

/// Makes a node's device slow and lets it stall.
pub fn slow_device(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let target = any_target(draw, sketch.nodes);
    let mut disk = environment::disk(draw);
    disk.stall = draw.between(10_000, 400_000) as u32;
    disk.stall_max = draw.between(20, 600) * MILLI;
    sketch.fault(at, Fault::DiskDegrade { target, disk, lasts: draw.between(200, 2_000) * MILLI });
}
