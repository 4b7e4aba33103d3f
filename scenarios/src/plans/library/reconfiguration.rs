//! An operator adds, replaces and removes members while clients are busy.
//!
//! In some runs nothing else happens, and a cluster grows from one voter to five and shrinks to three; in some, a lost
//! device is replaced. Every change has to complete there (C2). In the others, requests are drawn at random and
//! overlap, and faults strike while a stop-sign is in flight.

use super::Mix;
use crate::sampler::clients::clients;
use crate::sampler::{Draw, Draws, MILLI, SECOND, Sketch, age, environment, faults, media, operator, space};
use crate::stray;
use seedfast_core::NodeId;
use seedfast_core::paxos::MemberChange;
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Fault, Plan, Target};

/// The scenario of this module.
pub const RECONFIGURATION: Mix =
    Mix::new("reconfiguration", "members are added, replaced and removed, also while leaders fail", plan);

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("reconfiguration", seed);
    let mut draw = draws.of("cluster");
    let mut sketch = Sketch::calm(5, draw.between(3, 6) as u8, draw.between(120, 240), 7 * SECOND);
    sketch.turns = environment::turns(&mut draws.of("turns"));
    clients(&mut sketch.workload, &mut draws.of("clients"));
    age::numbers(&mut sketch, &mut draws.of("numbers"));
    if draw.percent(30) {
        operator::leases(&mut sketch, &mut draws.of("leases"), 50_000);
    }
    match draw.between(0, 9) {
        0 => grow_and_shrink(&mut sketch, &mut draw),
        1 => replace_lost_device(&mut sketch, &mut draw),
        2 | 3 => short_of_space(&mut sketch, &mut draw),
        _ => disturbed(&mut sketch, &mut draw),
    }
    sketch.plan()
}

fn grow_and_shrink(sketch: &mut Sketch, draw: &mut Draw) {
    let removed = draw.node(5);
    let removals = [removed, (removed + 1 + draw.node(4)) % 5].map(|node| MemberChange::Remove(NodeId(node)));
    for (step, change) in (1..).zip((1..5).map(|node| operator::add(node, None)).chain(removals)) {
        operator::change(sketch, step * SECOND, &change);
    }
    (sketch.workload.spares, sketch.workload.configurations) = (4, 10);
}

fn replace_lost_device(sketch: &mut Sketch, draw: &mut Draw) {
    let lost = draw.node(3);
    media::lose_devices(sketch, draw, lost, SECOND);
    operator::change(sketch, 4 * SECOND, &operator::add(3, Some(lost)));
    // The remaining two need the vote of the new member.
    let crash = faults::crash(draw, Target::Node((lost + 1) % 3), SECOND);
    sketch.fault(5_500 * MILLI, crash);
    (sketch.workload.spares, sketch.workload.configurations) = (2, 2);
}

/// Replicas rewrite their logs while these hold votes of an earlier configuration, or learned values above a gap.
fn short_of_space(sketch: &mut Sketch, draw: &mut Draw) {
    space::smallest_log(sketch);
    sketch.nodes = 4;
    let workload = &mut sketch.workload;
    workload.spares = 1;
    workload.batch_commands = 1;
    workload.pipeline = 8;
    workload.registers = 0;
    workload.tail_slots = 1_024;
    workload.padding = draw.between(100, 300);
    // A frame holds a single value, so that the loss of one leaves a gap in a response.
    workload.batch_bytes = workload.padding + 128;
    sketch.frame_limit = 1;
    sketch.network.loss = 100_000;
    late_leader(sketch, draw);
    for at in [2_500, 4_000, 5_500] {
        let (to, lasts) = (Some(draw.node(3)), draw.between(500, 1_000) * MILLI);
        for message in [kind::ACCEPT.0, kind::LEARN.0] {
            sketch.fault(at * MILLI, Fault::Starve { message, to, lasts });
        }
    }
}

fn disturbed(sketch: &mut Sketch, draw: &mut Draw) {
    let (founders, spares) = (draw.one_of(&[1, 2, 3, 3, 3, 4, 5, 5]), draw.between(1, 3));
    (sketch.nodes, sketch.workload.spares) = (founders + spares as u8, spares);
    sketch.network = environment::network(draw);
    if draw.percent(50) {
        sketch.network = environment::unreliable(sketch.network, draw, 40_000);
    }
    sketch.disk = environment::disk(draw);
    media::journal(sketch, draw);
    sketch.workload.stray = draw.one_of(&[0, stray::OLD | stray::LATE]);
    sketch.workload.eager = draw.one_of(&[1, 4_096, 4_096]);
    sketch.workload.snapshot_slots = draw.one_of(&[8, 32, 1_024]);
    let when = 700 * MILLI..6_500 * MILLI;
    sketch.several(draw, 4..=12, operator::change_members, &when);
    if draw.percent(50) {
        competing_leaders(sketch, draw);
    } else if founders >= 3 {
        late_leader(sketch, draw);
    }
    let families = [
        faults::stray_crash,
        faults::crash_mid_write,
        faults::blackout,
        faults::partition,
        faults::delayed_sender,
        faults::starve,
        operator::steer,
    ];
    for _ in 0..draw.between(0, 3) {
        draw.one_of(&families)(sketch, draw, &when);
    }
    operator::reset(sketch);
}

/// Cuts off several leaders in a row, some of them just after a request. Each leaves a stop-sign or some batches that
/// only a minority has voted for, and a later leader has to choose between them.
fn competing_leaders(sketch: &mut Sketch, draw: &mut Draw) {
    let mut at = draw.between(800, 2_000) * MILLI;
    for _ in 0..4 {
        if draw.percent(60) {
            // A leader that is cut off proposes no removal from an odd number of voters, because no vote confirms it.
            let (node, spare) = (draw.node(sketch.nodes), sketch.nodes - 1);
            let is_odd = (sketch.nodes - sketch.workload.spares as u8) % 2 == 1;
            let change = if is_odd { operator::add(spare, None) } else { MemberChange::Remove(NodeId(node)) };
            operator::change(sketch, at, &change);
        }
        let lasts = draw.between(600, 1_500) * MILLI;
        sketch.fault(at, Fault::Isolate { target: Target::Focus, clients_too: false, lasts });
        if draw.percent(40) {
            sketch.fault(at, Fault::Starve { message: kind::ACCEPT.0, to: None, lasts });
        }
        at += draw.between(450, 1_000) * MILLI;
    }
}

/// Cuts off a leader with many batches in flight. It returns just when its successor has ended the configuration, or
/// has tried to, and its votes lie above that stop-sign.
fn late_leader(sketch: &mut Sketch, draw: &mut Draw) {
    let (at, lasts) = (draw.between(400, 700) * MILLI, draw.between(500, 750) * MILLI);
    // Clients stay with that leader, so that its successor uses few slots.
    (sketch.workload.attempt_millis, sketch.workload.eager) = (2_000, 4_096);
    sketch.fault(at, Fault::Isolate { target: Target::Focus, clients_too: false, lasts });
    let (request, spare) = (at + lasts - MILLI, sketch.nodes - 1);
    operator::change(sketch, request, &operator::add(spare, None));
    if draw.percent(50) {
        sketch.fault(request, Fault::Starve { message: kind::ACCEPTED.0, to: None, lasts: 200 * MILLI });
        let crash = faults::crash(draw, Target::Focus, SECOND);
        sketch.fault(request + 50 * MILLI, crash);
    }
}
