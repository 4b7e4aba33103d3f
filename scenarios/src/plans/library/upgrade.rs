//! Replicas restart with other builds while clients are busy.
//!
//! Most runs begin with builds of version 1 to 4, which are exchanged for the current one and back. Later an operator asks
//! for the upgrade, whether or not old builds still run (I38). The other runs begin in the newest one, and continue with
//! builds whose own limits are useless, so that they have to apply those of the group (I15).

use super::Mix;
use crate::sampler::clients::clients;
use crate::sampler::{Draw, Draws, MILLI, SECOND, Sketch, environment, faults, features, media, operator};
use crate::stray;
use seedfast_core::paxos::control::Control;
use seedfast_sim::{Cut, Fault, Loss, Nanos, Plan, Target};

/// The scenario of this module.
pub const UPGRADE: Mix =
    Mix::new("upgrade", "replicas restart with older and newer builds, and the group is upgraded", plan);

/// From this time on, no replica is downgraded any more.
const LAST_DOWNGRADE: Nanos = 2_500 * MILLI;

fn plan(seed: u64) -> Plan {
    let draws = Draws::new("upgrade", seed);
    let mut draw = draws.of("cluster");
    let voters = draw.one_of(&[1, 3, 3, 3, 4, 5]);
    let mut sketch = Sketch::calm(voters + 1, draw.between(3, 5) as u8, draw.between(120, 200), 7 * SECOND);
    sketch.turns = environment::turns(&mut draws.of("turns"));
    clients(&mut sketch.workload, &mut draws.of("clients"));
    let workload = &mut sketch.workload;
    (workload.spares, workload.snapshot_slots) = (1, draw.one_of(&[8, 32, 1_024]));
    match draw.percent(25) {
        true => workload.other_defaults = 1,
        false => workload.old_builds_millis = LAST_DOWNGRADE / MILLI,
    }
    let mut versions = draws.of("versions");
    (workload.old_version, workload.scan_percent) =
        (versions.one_of(&[1, 1, 1, 2, 3, 4]), versions.one_of(&[0, 10, 30]));
    if versions.percent(50) {
        features::flushes(&mut sketch, &mut versions);
    }
    for step in 1..=8 {
        restart(&mut sketch, step * 300 * MILLI, (step % u64::from(voters)) as u8);
    }
    if draw.percent(25) {
        (0..voters)
            .for_each(|node| restart(&mut sketch, LAST_DOWNGRADE + u64::from(node) * 100 * MILLI, node));
        operator::command(&mut sketch, 5_500 * MILLI, Target::Focus, Control::Upgrade { force: false });
        // This change has to complete (C2), which in version 1 it can only after the upgrade.
        operator::change(&mut sketch, 6_500 * MILLI, &operator::add(voters, None));
        sketch.workload.configurations = 2;
    } else {
        disturbed(&mut sketch, &mut draw, voters);
    }
    sketch.plan()
}

fn restart(sketch: &mut Sketch, at: Nanos, node: u8) {
    let (target, restart_after) = (Target::Node(node), Some(50 * MILLI));
    sketch.fault(at, Fault::Crash { target, loss: Loss::Process, cut: Cut::Now, restart_after });
}

fn disturbed(sketch: &mut Sketch, draw: &mut Draw, voters: u8) {
    sketch.network = environment::unreliable(environment::network(draw), draw, 40_000);
    sketch.disk = environment::disk(draw);
    media::journal(sketch, draw);
    sketch.workload.stray = draw.one_of(&[0, stray::OLD | stray::LATE]);
    let when = 500 * MILLI..6_500 * MILLI;
    // Some voters keep the old build until the end.
    (0..voters).for_each(|node| restart(sketch, draw.between(LAST_DOWNGRADE, 7_500 * MILLI), node));
    // At the first request, the leader's last frames of a node that was just downgraded may be of the new build.
    let last = draw.node(voters);
    restart(sketch, LAST_DOWNGRADE - 60 * MILLI, last);
    if draw.percent(80) {
        for to in 0..voters {
            sketch.fault(LAST_DOWNGRADE - 60 * MILLI, Fault::Sever { from: last, to, lasts: 150 * MILLI });
        }
    }
    let force = draw.percent(40);
    for step in 0..8 {
        operator::command(
            sketch,
            LAST_DOWNGRADE + step * 500 * MILLI,
            Target::Focus,
            Control::Upgrade { force },
        );
    }
    let families =
        [faults::stray_crash, faults::blackout, faults::partition, faults::bad_link, operator::steer];
    for _ in 0..draw.between(1, 3) {
        draw.one_of(&families)(sketch, draw, &when);
        operator::change_members(sketch, draw, &when);
    }
    operator::reset(sketch);
}
