//! Draws faults of devices. A node detects damage only when it reads its device again, so most damage is followed by a
//! crash. If the damage cannot be repaired, the node refuses to serve, and in some runs its device is replaced.

use super::faults::any_target;
use super::{Draw, MILLI, SECOND, Sketch, environment};
use seedfast_core::paxos::wire::kind;
use seedfast_sim::{Caches, Cut, Fault, Loss, Nanos, Place, Target};
use std::ops::Range;

/// Cuts the power of a node and restarts it.
fn power_cut(sketch: &mut Sketch, node: u8, at: Nanos, cut: Cut, restart_after: Nanos) {
    let (target, restart_after) = (Target::Node(node), Some(restart_after));
    sketch.fault(at, Fault::Crash { target, loss: Loss::Power, cut, restart_after });
}

/// Slows down a node's writes and cuts its power several times while they are in flight, so that some are torn.
pub fn torn_writes(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>, times: u64) {
    let (at, node) = (draw.time(when), draw.node(sketch.nodes));
    let mut disk = environment::disk(draw);
    disk.caches = sketch.disk.caches;
    disk.write_max = disk.write_min + draw.between(10, 60) * MILLI;
    disk.sync_max = disk.sync_min + draw.between(10, 60) * MILLI;
    let target = Target::Node(node);
    sketch.fault(at, Fault::DiskDegrade { target, disk, lasts: times * 450 * MILLI });
    let mut strikes = at + draw.between(10, 150) * MILLI;
    for _ in 0..times {
        let restart = draw.between(5, 60) * MILLI;
        let cut = draw.one_of(&[Cut::Tear, Cut::Tear, Cut::AfterWrite, Cut::Now]);
        power_cut(sketch, node, strikes, cut, restart);
        strikes += restart + draw.between(120, 350) * MILLI;
    }
}

/// Cuts the power of up to three nodes, one after another, and tears a write each time.
pub fn torn_everywhere(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let mut at = draw.time(when);
    for node in 0..sketch.nodes.min(3) {
        power_cut(sketch, node, at, Cut::Tear, draw.between(5, 60) * MILLI);
        at += draw.between(250, 500) * MILLI;
    }
}

/// Makes a sync or a write fail. The process must not continue as if nothing had happened. It restarts later, in half
/// of the cases after a loss of power, which destroys what was not synced.
pub fn failed_sync(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.time(when), draw.node(sketch.nodes));
    let target = Target::Node(node);
    sketch.fault(
        at,
        if draw.percent(70) {
            Fault::FailSync { target, device: 0 }
        } else {
            Fault::FailWrite { target, device: 0 }
        },
    );
    let later = at + draw.between(50, 600) * MILLI;
    if draw.percent(50) {
        sketch.fault(later, Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after: None });
    }
    sketch.fault(later + draw.between(1, 50) * MILLI, Fault::Restart { node });
}

/// Makes a device temporarily full.
pub fn full_disk(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let at = draw.time(when);
    let target = any_target(draw, sketch.nodes);
    sketch.fault(at, Fault::DiskFull { target, device: 0, lasts: draw.between(50, 1_800) * MILLI });
    if draw.percent(30) {
        let node = draw.node(sketch.nodes);
        let cut = if draw.percent(50) { Cut::Now } else { Cut::AfterWrite };
        power_cut(sketch, node, at + draw.between(1, 900) * MILLI, cut, draw.between(20, 400) * MILLI);
    }
}

/// Makes the devices of a majority full until the heal, for many seconds. Nodes without room do not vote, so that a
/// leader whose own device has room repeats its proposals less and less often. After the heal clients must be served as
/// soon as after any other fault.
pub fn full_majority(sketch: &mut Sketch, draw: &mut Draw) {
    let (at, lasts) = (sketch.heal / 2, draw.between(17, 18) * SECOND);
    sketch.heal = at + lasts;
    // Each command is proposed at once, also while others are undecided. With so many operations of unknown outcome the
    // linearizability search would take too long.
    (sketch.workload.eager, sketch.workload.registers) = (4_096, 0);
    let first = draw.node(sketch.nodes);
    for number in 0..=sketch.nodes / 2 {
        let target = Target::Node((first + number) % sketch.nodes);
        sketch.fault(at, Fault::DiskFull { target, device: 0, lasts });
    }
}

/// Damages a device in one way, then crashes the node, which restarts and reads what is left. In half of the cases the
/// device is replaced later.
pub fn damage(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>, node: u8) {
    let at = draw.time(when);
    let target = Target::Node(node);
    let blocks = draw.one_of(&[1, 1, 1, 2, 8]);
    let fault = match draw.between(0, 5) {
        0..=1 => {
            Fault::Rot { target, device: 0, place: Place::Drawn(blocks), bits: draw.one_of(&[1, 1, 3, 17]) }
        }
        2 => Fault::Misdirect { target, device: 0 },
        3 => Fault::LoseWrite { target, device: 0 },
        4 => Fault::Unreadable { target, device: 0, place: Place::Drawn(blocks), lasts: None },
        _ => {
            let lasts = Some(draw.between(10, 400) * MILLI);
            Fault::Unreadable { target, device: 0, place: Place::Drawn(blocks), lasts }
        }
    };
    sketch.fault(at, fault);
    let crash = at + draw.between(5, 400) * MILLI;
    let loss = if draw.percent(70) { Loss::Power } else { Loss::Process };
    let restart_after = Some(draw.between(5, 200) * MILLI);
    sketch.fault(crash, Fault::Crash { target, loss, cut: Cut::Now, restart_after });
    if draw.percent(50) {
        let lost = crash + draw.between(700, 1_500) * MILLI;
        lose_devices(sketch, draw, node, lost);
    }
}

/// Replaces the devices of a node by new ones that are formatted as replacements.
pub fn lose_devices(sketch: &mut Sketch, draw: &mut Draw, node: u8, at: Nanos) {
    let restart_after = Some(draw.between(20, 600) * MILLI);
    sketch.fault(at, Fault::LoseDevices { target: Target::Node(node), restart_after });
}

/// The workload's `nvm` value with which every node has NVM.
pub const ALL_NVM: u64 = 0x7fff;

/// The kinds of message that transfer snapshots.
pub const SNAPSHOT_MESSAGES: [u8; 4] = [kind::SNAPSHOT.0, kind::FETCH.0, kind::PIECE.0, kind::CATCH_UP.0];

/// Draws the devices of the journals (disks, NVM, or both within a cluster) and the size of the log.
pub fn journal(sketch: &mut Sketch, draw: &mut Draw) {
    sketch.workload.nvm = match draw.between(0, 99) {
        0..=39 => 0,
        40..=64 => ALL_NVM,
        _ => draw.between(1, ALL_NVM - 1),
    };
    sketch.disk.caches = draw.one_of(&[Caches::Relaxed8, Caches::Relaxed8, Caches::Px86, Caches::Eadr]);
    // Every restart reads the whole journal, and few runs fill a large one.
    sketch.workload.journal_kib = draw.one_of(&[128, 128, 128, 256, 256, 256, 256, 256, 512, 1_024]);
    // A group commit takes eight times as much space where sectors have 4 KiB.
    if draw.percent(15) {
        sketch.workload.sector = draw.one_of(&[1, 1, 1, 2]);
        (sketch.workload.segment_kib, sketch.workload.journal_kib) = (16, 512);
    }
}

/// Makes the log so small that it wraps around and is truncated several times.
pub fn small_journal(sketch: &mut Sketch, draw: &mut Draw) {
    let unit = if sketch.workload.sector == 0 { 1 } else { 8 };
    sketch.workload.journal_kib = unit * draw.one_of(&[64, 64, 96, 128]);
    sketch.workload.padding = sketch.workload.padding.min(900);
    // With the usual window, a vote can be so far ahead that the values below it fill the log.
    if draw.percent(50) {
        sketch.workload.tail_slots = 1_024;
        // The smallest logs that meet the inequality for space.
        sketch.workload.journal_kib = if sketch.workload.sector == 0 { 64 } else { 176 };
        return;
    }
    sketch.workload.window = sketch.workload.window.min(draw.between(3, 8));
    sketch.workload.batch_commands = sketch.workload.batch_commands.min(2);
}

/// Isolates a node or takes it down for several seconds.
pub fn absence(sketch: &mut Sketch, draw: &mut Draw, node: u8, when: &Range<Nanos>) {
    let (at, lasts) = (draw.time(when), draw.between(2_500, 4_000) * MILLI);
    let target = Target::Node(node);
    if draw.percent(50) {
        let loss = if draw.percent(60) { Loss::Power } else { Loss::Process };
        sketch.fault(at, Fault::Crash { target, loss, cut: Cut::Now, restart_after: Some(lasts) });
    } else {
        sketch.fault(at, Fault::Isolate { target, clients_too: draw.percent(50), lasts });
    }
}

/// Applies [`damage`] to any node.
pub fn any_damage(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let node = draw.node(sketch.nodes);
    damage(sketch, draw, when, node);
}

/// Applies [`lose_devices`] to any node.
pub fn any_loss(sketch: &mut Sketch, draw: &mut Draw, when: &Range<Nanos>) {
    let (at, node) = (draw.time(when), draw.node(sketch.nodes));
    lose_devices(sketch, draw, node, at);
}
