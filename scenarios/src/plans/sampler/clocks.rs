//! Draws clocks that agree, except for one.

use super::{Draw, MILLI, SECOND, Sketch, faults};
use seedfast_core::paxos::wire::ClockFrame;
use seedfast_sim::{Clock, Cut, Fault, Loss, Target};

const YEAR: u64 = 365 * 86_400 * SECOND;

/// Replaces the offsets and steps of a run. One clock is wrong from the start, for a while, or from the middle of its
/// replica's term on. In some runs all of them step instead, as with a bad time source or a cluster that was off for long.
pub(crate) fn outlier(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.faults.retain(|timed| !matches!(timed.fault, Fault::Step { .. }));
    sketch.clocks.resize(sketch.nodes.into(), Clock::default());
    let skew = draw.one_of(&[MILLI, 400 * MILLI]);
    for clock in &mut sketch.clocks {
        clock.wall_offset = draw.around_zero(skew);
        clock.drift /= 1_000;
    }
    let by = draw.one_of(&[1, 1, -1])
        * draw.one_of(&[1_500 * MILLI, 15 * SECOND, 3_600 * SECOND, YEAR, YEAR]) as i64;
    let (at, node) = (draw.between(0, sketch.heal), draw.node(sketch.nodes));
    match draw.between(0, 7) {
        0..=1 => sketch.clocks[usize::from(node)].wall_offset = by,
        2..=3 => sketch.fault(at, Fault::Step { target: Target::Focus, by }),
        4..=5 => {
            let target = Target::Node(node);
            sketch.fault(at, Fault::Step { target, by });
            sketch.fault(draw.between(at, sketch.heal), Fault::Step { target, by: -by });
        }
        6 => {
            let back = draw.between(at, sketch.heal);
            for target in (0..sketch.nodes).map(Target::Node) {
                sketch.fault(at, Fault::Step { target, by });
                sketch.fault(back, Fault::Step { target, by: -by });
            }
        }
        _ => {
            faults::blackout(sketch, draw, &(at..at));
            for target in (0..sketch.nodes).map(Target::Node) {
                sketch.fault(at + 50 * MILLI, Fault::Step { target, by });
            }
        }
    }
}

/// While one replica is down, another one restarts with a clock that is behind, which is corrected later.
pub(crate) fn dispute(sketch: &mut Sketch, draw: &mut Draw) {
    let crash = |node, after| Fault::Crash {
        target: Target::Node(node),
        loss: Loss::Process,
        cut: Cut::Now,
        restart_after: Some(after),
    };
    let (down, at) = (draw.node(sketch.nodes), draw.between(SECOND, sketch.heal / 2));
    let wrong = (down + 1) % sketch.nodes;
    let (target, by) = (Target::Node(wrong), draw.one_of(&[2, 15, 90, 3_600]) * SECOND as i64);
    sketch.fault(100 * MILLI, crash(down, sketch.heal - SECOND));
    let all_restart = draw.percent(40);
    for node in (0..sketch.nodes).filter(|node| *node == wrong || (all_restart && *node != down)) {
        sketch.fault(at, crash(node, draw.between(20, 1_000) * MILLI));
    }
    sketch.fault(at, Fault::Step { target, by: -by });
    sketch.fault(draw.between(at + 2 * SECOND, sketch.heal), Fault::Step { target, by });
}

/// Drops the frames with which clocks are read, in some runs until all readings are too old.
pub(crate) fn unread(sketch: &mut Sketch, draw: &mut Draw) {
    let (at, to) = (draw.between(0, sketch.heal / 2), draw.percent(50).then(|| draw.node(sketch.nodes)));
    let lasts = draw.between(SECOND, sketch.heal);
    sketch.fault(at, Fault::Starve { message: ClockFrame::KIND.0, to, lasts });
}
