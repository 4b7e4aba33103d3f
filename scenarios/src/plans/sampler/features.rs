//! Adds features to a run. Each has a stream of its own, so that any two of them meet.
//! `scenarios/tests/simulated/pairs.rs` checks that, and lists the pairs that do not.

use super::{Draw, Draws, MILLI, SECOND, Sketch, clocks, operator};
use crate::stray;
use seedfast_core::paxos::control::Control;
use seedfast_sim::{Cut, Fault, Loss, Target, Timed};

/// Draws the features that make the state larger or the devices slower.
pub(crate) fn enlarge(sketch: &mut Sketch, draws: &Draws, has_regions: bool) {
    let workload = &mut sketch.workload;
    // Several groups have no regions.
    if draws.of("feature: groups").percent(10) && !has_regions {
        // Forged frames claim to be of the next group, which exists here.
        (workload.groups, workload.stray) = (2, workload.stray & !stray::FORGED);
        // The groups share the load of one.
        (workload.commands, workload.think_micros) = (workload.commands / 2, 2 * workload.think_micros);
    }
    let mut draw = draws.of("feature: expiring keys");
    if draw.percent(2) {
        // One slot frees 1,024 keys. Other commands use the same ones, and so find those that are left.
        workload.expiring_keys = draw.one_of(&[1_025, 1_500, 2_200]);
        (workload.keys, workload.any_percent, workload.large_percent) = (workload.expiring_keys, 60, 0);
        // One batch has to hold the transaction that sets them.
        (workload.batch_bytes, workload.log_kib) = (0, workload.log_kib.max(1_024));
        workload.segment_kib = workload.segment_kib.max(128);
        workload.journal_kib = workload.journal_kib.max(1_024);
    }
}

/// Draws the other features of a run whose clocks drift by less than `drift` parts per million.
pub(crate) fn cross(sketch: &mut Sketch, draws: &Draws, drift: u64) {
    let drawn = |name, percent| {
        let mut draw = draws.of(name);
        draw.percent(percent).then_some(draw)
    };
    // Duties fall due many times in each run, so a part of the runs finds a neglected one at a part of the cost.
    if drawn("duties", 10).is_some() {
        sketch.workload.audited = 2;
    }
    if let Some(draw) = &mut drawn("feature: leases", 25) {
        // A clock that stops breaks every bound of its drift.
        sketch.faults.retain(|timed| !matches!(timed.fault, Fault::Freeze { .. }));
        operator::leases(sketch, draw, drift);
        operator::restarts_without_leases(sketch, draw);
    }
    if let Some(draw) = &mut drawn("feature: wrong clock", 25) {
        clocks::outlier(sketch, draw);
    }
    if let Some(draw) = &mut drawn("feature: unread clocks", 8) {
        clocks::unread(sketch, draw);
    }
    if let Some(draw) = &mut drawn("feature: full store", 8) {
        full_store(sketch, draw);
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
    if sketch.workload.old_builds_millis > 0
        && sketch.workload.old_version == 1
        && drawn("feature: legacy", 50).is_some()
    {
        legacy(sketch);
    }
    if let Some(draw) = &mut drawn("feature: flushes", 12) {
        flushes(sketch, draw);
    }
    sketch.workload.obstinate = drawn("feature: obstinate clients", 20).is_some().into();
    if let Some(draw) = &mut drawn("feature: members", 40) {
        replace_failed_members(sketch, draw);
    }
}

/// Founds the group with old builds, which come and go for a while. The operator requests the upgrade regardless, in
/// some runs by force, and restarts every node with the current build before faults end.
fn upgrade(sketch: &mut Sketch, draw: &mut Draw) {
    let (last_downgrade, end) = (draw.between(300, 4_000) * MILLI, sketch.heal - 200 * MILLI);
    sketch.workload.old_builds_millis = last_downgrade / MILLI;
    // A build of version 1 has neither regions nor several groups.
    sketch.workload.old_version = if sketch.workload.regions == 0 && sketch.workload.groups == 1 {
        draw.one_of(&[1, 1, 1, 2, 3, 4])
    } else {
        draw.between(2, 4)
    };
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

/// Makes the store so small that short commands keep it at its limit, unless the run is about larger states.
fn full_store(sketch: &mut Sketch, draw: &mut Draw) {
    let workload = &mut sketch.workload;
    if workload.keys > 0 && workload.expiring_keys == 0 && !workload.has_quota() {
        workload.store_total = draw.between(60, 400);
    }
}

/// Makes the old builds those of release 0.1.0, which are all stopped before the first current one starts.
fn legacy(sketch: &mut Sketch) {
    sketch.workload.legacy = 1;
    let at = sketch.workload.old_builds_millis * MILLI;
    for target in (0..sketch.nodes).map(Target::Node) {
        sketch.fault(
            at,
            Fault::Crash { target, loss: Loss::Process, cut: Cut::Now, restart_after: Some(20 * MILLI) },
        );
    }
}

/// Lets the clients that use every command remove all keys.
pub(crate) fn flushes(sketch: &mut Sketch, draw: &mut Draw) {
    let workload = &mut sketch.workload;
    // The model does not know how many expired keys a flush removes before they have counted as revisions.
    if workload.keys > 0 && workload.expiring_keys == 0 {
        workload.scan_percent = 30;
        workload.flush_percent = draw.one_of(&[50, 100]);
        // Stale reads are judged by the length of a list that only grows.
        workload.staleness_millis = 0;
    }
}

/// Changes the members of a cluster that damage or an impairment strikes: at random, and to replace such a node.
fn replace_failed_members(sketch: &mut Sketch, draw: &mut Draw) {
    // Where links are cut for good, the one node that is still connected has to be a voter.
    let is_cut = |timed: &Timed| timed.at > sketch.heal && matches!(timed.fault, Fault::Sever { .. });
    if sketch.nodes < 4 || !sketch.has_permanent_fault() || sketch.faults.iter().any(is_cut) {
        return;
    }
    sketch.workload.spares = 1;
    for Timed { at, fault } in sketch.faults.clone() {
        let is_permanent =
            matches!(fault, Fault::Rot { .. } | Fault::LoseDevices { .. } | Fault::Impair { .. });
        if let (true, Some(Target::Node(node))) = (is_permanent, fault.target()) {
            let command = operator::add(sketch.nodes - 1, Some(node)).to_string();
            // Unlike other faults, this request may come after the heal.
            let (at, target) = (at + draw.between(0, 2 * SECOND), Target::Focus);
            sketch.faults.push(Timed { at, fault: Fault::Control { target, command } });
        }
    }
    let when = 4 * SECOND..sketch.heal - 400 * MILLI;
    sketch.several(draw, 0..=6, operator::change_members, &when);
}
