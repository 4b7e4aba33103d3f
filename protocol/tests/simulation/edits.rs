//! Programs that edit their schedules get the plans and the traces that they got from 0.1.5.

use crate::primary::{Bug, Primary, with_registers};
use crate::run;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_protocol::prelude::*;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::{Fault, Schedule, Target, Timed};
use seedfast_typed::Typed;

const SEEDS: u64 = 24;

/// An edit, with the digests of a `Protocol` and of a `ProcessCluster` that make it.
type PinnedEdit = (fn(&mut Schedule), [u64; 2]);

const EDITS: [PinnedEdit; 9] = [
    (|_| (), [0xa101a09b95249cd5, 0x30cf728c5cebf41e]),
    (remove_crashes, [0x74e2464a05402e9b, 0x6101940a94bda9d4]),
    (remove_all_but_commands, [0x658b1db24f7f3863, 0x25ccacf06cfba9a7]),
    (halve_durations, [0x7f5699effdfe646b, 0xc392d31989cbbbc6]),
    (halve_times, [0xba782e925b934d40, 0xaec3ee6a7a683672]),
    (move_heal, [0x8d74971fcce2da25, 0xd16bc9193d041364]),
    (swap_nodes, [0x5e2a9073c03dea10, 0xc758d6444eba3496]),
    (add_commands, [0x8b6ad1bc4101db20, 0x8228729eba43245b]),
    (|schedule| schedule.faults.reverse(), [0xee7c9a94a611bbe7, 0xba0da027bc0fa955]),
];

fn remove_crashes(schedule: &mut Schedule) {
    schedule.faults.retain(|timed| !matches!(timed.fault, Fault::Crash { .. }));
}

fn remove_all_but_commands(schedule: &mut Schedule) {
    schedule.faults.retain(|timed| matches!(timed.fault, Fault::Control { .. } | Fault::Heal));
}

fn halve_durations(schedule: &mut Schedule) {
    schedule.faults.iter_mut().filter_map(|timed| timed.fault.lasts_mut()).for_each(|lasts| *lasts /= 2);
}

fn halve_times(schedule: &mut Schedule) {
    schedule.faults.iter_mut().for_each(|timed| timed.at /= 2);
}

fn move_heal(schedule: &mut Schedule) {
    schedule.faults.last_mut().unwrap().at /= 2;
}

fn swap_nodes(schedule: &mut Schedule) {
    for timed in &mut schedule.faults {
        timed.fault.each_endpoint(|endpoint| *endpoint ^= u8::from(*endpoint < 2));
    }
}

fn add_commands(schedule: &mut Schedule) {
    let commands = ["signal 15", "crash at point 3", "world: lose from 1 to 0 skip 0"];
    let faults = commands.map(|command| Fault::Control { target: Target::Node(1), command: command.into() });
    let timer = Deviation::Timer { node: 0, id: 0 }.fault();
    schedule.faults.extend(faults.into_iter().chain([timer]).map(|fault| Timed { at: 5_000_000, fault }));
}

fn digest(scenario: &dyn Scenario) -> u64 {
    let of_seed = |seed| format!("{:?} {}", scenario.plan(seed), run(scenario, seed).trace_hash);
    xxh3_64((0..SEEDS).map(of_seed).collect::<String>().as_bytes())
}

#[test]
fn edited_schedules_keep_their_plans_and_traces() {
    let digests = EDITS.map(|(edit, _)| {
        let rule = || FaultRule::new([FaultShape::Halves, FaultShape::Pause]).on("n1").at_most(2);
        let protocol = with_registers(Bug::default())
            .setting("restart-millis", 1, 1..=9)
            .rule("own", rule())
            .edit_schedule(move |schedule, _| edit(schedule))
            .max_message_delay(Duration::from_millis(400));
        // Otherwise some plans would also ask for the deployed value, which is no part of a schedule.
        let protocol =
            protocol.with_parameters("pinned", &[("restart-millis", "1")].into()).unwrap().unwrap();
        let cluster = ProcessCluster::new("edits", 3, |setup| Typed::new(Primary::default(), setup.nodes))
            .rule("own", rule())
            .edit_schedule(edit);
        [digest(&protocol), digest(&cluster)]
    });
    assert_eq!(digests, EDITS.map(|(_, pinned)| pinned));
}
