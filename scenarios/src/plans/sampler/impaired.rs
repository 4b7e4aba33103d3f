//! Draws impairments: faults of some nodes while clients continue and the other nodes have to serve them.

use super::{Draw, MILLI, SECOND, Sketch};
use seedfast_harness::draw_impairment;
use seedfast_sim::{Fault, Impairment, Nanos, Target, Timed};
use std::ops::Range;

/// Impairs a minority of the nodes, in half of the cases including the leader: most of them permanently, some for a few
/// seconds.
pub fn minority(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let most = u64::from(sketch.nodes - 1) / 2;
    if most == 0 {
        return;
    }
    for number in 0..draw.between(1, most) {
        let leader = number == 0 && draw.percent(50);
        let target = if leader { Target::Focus } else { Target::Node(draw.node(sketch.nodes)) };
        let how = draw_impairment(draw, sketch.nodes);
        let lasts = draw.percent(20).then(|| draw.between(1_500, 4_000) * MILLI);
        // An operation that began before the end of an impairment delays the recovery, by a second at most.
        let operation = sketch.disk.write_max + sketch.disk.sync_max;
        let how = match how {
            Impairment::DevicesSlow(times) if lasts.is_some() => {
                Impairment::DevicesSlow((SECOND / operation.max(1)).clamp(1, times.into()) as u32)
            }
            how => how,
        };
        sketch.impair(draw.time(when), target, how, lasts);
    }
}

/// A follower returns after two seconds, and its messages do not reach the leader any more. It receives everything, and
/// has to request the values that it lacks from the other followers.
pub fn unheard_follower(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, lasts, node) = (draw.time(when), 2 * SECOND, draw.node(sketch.nodes));
    sketch.impair(at, Target::Node(node), Impairment::Down, Some(lasts));
    sketch.impair(at + lasts, Target::Focus, Impairment::CannotReceiveFrom(node), None);
    // The others still have these values in memory, and the follower votes for the proposals after them.
    let workload = &mut sketch.workload;
    (workload.journal_kib, workload.tail_slots, workload.window) = (1_024, 1_024, 128);
}

/// Whether [`one_connected_node`] leaves a node that can lead: one that lost its votes or refuses its device cannot.
pub fn may_depend_on_one_node(sketch: &Sketch) -> bool {
    sketch.nodes > 4 && !sketch.may_lose_votes()
}

/// Only one node is still connected to a majority, so only it can lead, and it was down during the last election. The
/// elected leader is down in some runs, and in others it is connected only to this node.
pub fn one_connected_node(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (nodes, connected) = (sketch.nodes, draw.node(sketch.nodes));
    let elected = when.start + draw.between(1_000, 2_000) * MILLI;
    let returns = elected + draw.between(10, 300) * MILLI;
    sketch.impair(when.start, Target::Node(connected), Impairment::Down, Some(returns - when.start));
    let restarts = Some(draw.between(10, 300) * MILLI);
    sketch.impair(when.start + MILLI, Target::Focus, Impairment::Down, restarts);
    let other = (connected + 1 + draw.node(nodes - 1)) % nodes;
    sketch.impair(elected, Target::Node(other), Impairment::Down, None);
    connect_only_to(sketch, connected, elected);
}

/// As [`one_connected_node`], but that node missed several elections, and returns when no leader is left to show it the
/// current ballot. It can learn that only from the refusals of its pre-votes.
pub fn one_connected_node_with_an_old_ballot(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (connected, cut) = (draw.node(sketch.nodes), when.start + 3 * SECOND);
    let returns = cut + draw.between(1_000, 1_500) * MILLI;
    sketch.impair(when.start, Target::Node(connected), Impairment::Down, Some(returns - when.start));
    for at in [MILLI, SECOND, 2 * SECOND] {
        sketch.impair(when.start + at, Target::Focus, Impairment::Down, Some(draw.between(10, 300) * MILLI));
    }
    connect_only_to(sketch, connected, cut);
}

/// Cuts all links for good, except for those of `connected`.
fn connect_only_to(sketch: &mut Sketch, connected: u8, at: Nanos) {
    let nodes = sketch.nodes;
    let others = || (0..nodes).filter(|&node| node != connected);
    for (from, to) in
        others().flat_map(|from| others().map(move |to| (from, to))).filter(|(from, to)| from != to)
    {
        let fault = Fault::Sever { from, to, lasts: 1_000 * SECOND };
        sketch.faults.push(Timed { at, fault });
    }
}
