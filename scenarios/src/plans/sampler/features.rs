//! Adds features to a run whose faults are drawn. Each has a stream of its own, so that any two of them meet.
//! `scenarios/tests/simulated/pairs.rs` checks that, and lists the pairs that do not.

use super::{Draw, Draws, MILLI, SECOND, Sketch, operator};
use crate::stray;
use seedfast_core::paxos::control::Control;
use seedfast_sim::{Cut, Fault, Loss, Target};

/// Draws the features of a run whose clocks drift by less than `drift` parts per million.
pub(crate) fn cross(sketch: &mut Sketch, draws: &Draws, drift: u64) {
    let drawn = |name, percent| {
        let mut draw = draws.of(name);
        draw.percent(percent).then_some(draw)
    };
    if let Some(draw) = &mut drawn("feature: leases", 25) {
        // A clock that stops breaks every bound of its drift.
        sketch.faults.retain(|timed| !matches!(timed.fault, Fault::Freeze { .. }));
        operator::leases(sketch, draw, drift);
        operator::restarts_without_leases(sketch, draw);
    }
    if let Some(draw) = &mut drawn("feature: scans", 30) {
        sketch.workload.scan_percent = draw.between(5, 30);
    }
    if let Some(draw) = &mut drawn("feature: snapshots on request", 20) {
        for _ in 0..draw.between(1, 4) {
            let (at, node) = (draw.between(0, sketch.heal), draw.node(sketch.nodes));
            operator::command(sketch, at, Target::Node(node), Control::Snapshot);
        }
    }
    if let Some(draw) = &mut drawn("feature: upgrade", 25) {
        upgrade(sketch, draw);
    }
    if drawn("feature: groups", 16).is_some() && may_share_nodes(sketch) {
        // Forged frames claim to be of the next group, which exists here.
        (sketch.workload.groups, sketch.workload.stray) = (2, sketch.workload.stray & stray::OLD);
    }
}

/// Founds the group with old builds, which come and go for a while. The operator requests the upgrade regardless, in
/// some runs by force, and restarts every node with the current build before faults end.
fn upgrade(sketch: &mut Sketch, draw: &mut Draw) {
    let (last_downgrade, end) = (draw.between(300, 4_000) * MILLI, sketch.heal - 200 * MILLI);
    sketch.workload.old_builds_millis = last_downgrade / MILLI;
    // A build of version 1 would not find the votes in a region.
    sketch.workload.old_version = if sketch.workload.regions == 0 { draw.between(1, 2) } else { 2 };
    let replaced = draw.one_of(&[last_downgrade + SECOND, end]);
    for target in (0..sketch.nodes).map(Target::Node) {
        let restart =
            Fault::Crash { target, loss: Loss::Process, cut: Cut::Now, restart_after: Some(20 * MILLI) };
        sketch.fault(draw.between(last_downgrade, replaced), restart);
    }
    let force = draw.percent(50);
    for _ in 0..16 {
        operator::command(sketch, draw.between(SECOND, end), Target::Focus, Control::Upgrade { force });
    }
}

/// Whether the run can have several groups. They use no regions, and the judges of damage and of service under an
/// impairment assume that a group has its devices and links to itself.
fn may_share_nodes(sketch: &Sketch) -> bool {
    let is_impaired = sketch.faults.iter().any(|timed| matches!(timed.fault, Fault::Impair { .. }));
    sketch.workload.regions == 0 && !is_impaired && !sketch.may_lose_votes()
}
