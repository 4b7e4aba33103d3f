//! Programs that edit their schedules keep their traces, and an edit that removes crashes also removes triggered ones.

use crate::operator::run_with_trace;
use crate::primary::{Bug, Primary, with_registers};
use crate::run;
use expect_test::expect;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast_protocol::prelude::*;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::trace::TraceReader;
use seedfast_sim::{Fault, Schedule, Target, Timed, list_fired_strikes};
use seedfast_typed::Typed;

const SEEDS: usize = 12;
const PINNED_SEEDS: u64 = 24;

type ScheduleEdit = fn(&mut Schedule);

const EDITS: [(&str, ScheduleEdit); 9] = [
    ("none", |_| ()),
    ("remove crashes", remove_crashes),
    ("remove plain faults", remove_plain_faults),
    ("halve durations", halve_durations),
    ("halve times", halve_times),
    ("move the heal", move_heal),
    ("swap nodes", swap_nodes),
    ("add commands", add_commands),
    ("reverse", |schedule| schedule.faults.reverse()),
];

fn remove_crashes(schedule: &mut Schedule) {
    schedule.faults.retain(|timed| !is_crash(&timed.fault));
}

fn remove_plain_faults(schedule: &mut Schedule) {
    schedule.faults.retain(|timed| !timed.fault.is_plain() || timed.fault == Fault::Heal);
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
    let commands = ["signal 15", "crash at point 3"];
    let faults = commands.map(|command| Fault::Control { target: Target::Node(1), command: command.into() });
    let timer = Fault::from(Deviation::Timer { node: 0, id: 0 });
    schedule.faults.extend(faults.into_iter().chain([timer]).map(|fault| Timed { at: 5_000_000, fault }));
}

fn own_rule() -> FaultRule {
    FaultRule::new([FaultShape::Halves, FaultShape::Pause]).on("n1").at_most(2)
}

fn cluster(edit: ScheduleEdit) -> ProcessCluster {
    ProcessCluster::new("edits", 3, |setup| Typed::new(Primary::default(), setup.nodes)).edit_schedule(edit)
}

/// Returns a line for each edit, with a digest of the traces of the first seeds.
fn digests<S: Scenario>(with_edit: impl Fn(ScheduleEdit) -> S) -> String {
    let line = |(name, edit): (&str, ScheduleEdit)| {
        let scenario = with_edit(edit);
        let hashes = (0..PINNED_SEEDS).flat_map(|seed| run(&scenario, seed).trace_hash.to_le_bytes());
        format!("{:016x}  {name}\n", xxh3_64(&hashes.collect::<Vec<u8>>()))
    };
    EDITS.map(line).concat()
}

#[test]
fn edited_schedules_of_a_protocol_keep_their_traces() {
    let protocol = |edit: ScheduleEdit| {
        with_registers(Bug::default())
            .rule("own", own_rule())
            .edit_schedule(move |schedule, _| edit(schedule))
            .max_message_delay(Duration::from_millis(400))
    };
    expect![[r#"
        3d2153f6fde30c51  none
        6b0eb63a5eb7f2e0  remove crashes
        1cf1ebbb023488d3  remove plain faults
        3fde9bd4c2d68e73  halve durations
        a0aa16778a775c73  halve times
        aa765e779c143fb3  move the heal
        4bd05b0c3b4e0fd9  swap nodes
        508eb8671a369a07  add commands
        3acc58dd0d16c304  reverse
    "#]]
    .assert_eq(&digests(protocol));
}

#[test]
fn edited_schedules_of_a_process_cluster_keep_their_traces() {
    expect![[r#"
        c437232ccfab5c91  none
        007a309eab3f4181  remove crashes
        8bf4fd01bf08ca55  remove plain faults
        69fa85797e931eaf  halve durations
        98b0476b88f0de1e  halve times
        6d5103da18b7e03a  move the heal
        fe1107d5dc8fac7a  swap nodes
        b88bee3e05002248  add commands
        24fce74bfaf637a8  reverse
    "#]]
    .assert_eq(&digests(|edit| cluster(edit).rule("own", own_rule())));
}

fn is_crash(fault: &Fault) -> bool {
    matches!(fault, Fault::Crash { .. })
}

/// Replaces a schedule, as the example CRAQ does.
fn redraw(schedule: &mut Schedule, draw: &mut Draw) {
    let families = &FaultFamily::DEFAULT;
    let mix = FaultMix {
        nodes: schedule.nodes,
        targets: &[0, 1],
        families,
        window: MILLI..3 * SECOND,
        settle: SECOND,
    };
    *schedule = mix.schedule_with_clients(&Draws::new("edits", draw.between(0, u64::MAX)), schedule.clients);
}

/// Returns whether the first seeds with triggers have any crash, be it drawn or triggered.
fn has_crashes_in(scenario: &dyn Scenario) -> bool {
    let plans = (0..1_000).map(|seed| (seed, scenario.plan(seed)));
    let plans: Vec<_> = plans.filter(|(_, plan)| plan.schedule.has_triggers()).take(SEEDS).collect();
    assert_eq!(plans.len(), SEEDS);
    plans.into_iter().any(|(seed, mut plan)| {
        let (_, trace) = run_with_trace(scenario, seed, &plan);
        list_fired_strikes(&mut plan.schedule, &mut TraceReader::new(&trace).unwrap().map(Result::unwrap));
        plan.schedule.has_fault(&is_crash)
    })
}

fn has_crashes(edit: fn(&mut Schedule, &mut Draw)) -> bool {
    has_crashes_in(&with_registers(Bug::default()).edit_schedule(edit))
}

#[test]
fn removing_the_entries_of_crashes_removes_triggered_ones() {
    assert!(has_crashes(|_, _| ()));
    assert!(!has_crashes(|schedule, _| remove_crashes(schedule)));
    assert!(!has_crashes(|schedule, _| schedule.retain_faults(|fault| !is_crash(fault))));
}

#[test]
fn that_also_holds_for_a_process_cluster() {
    assert!(has_crashes_in(&cluster(|_| ())));
    assert!(!has_crashes_in(&cluster(remove_crashes)));
    assert!(!has_crashes_in(&cluster(|schedule| schedule.retain_faults(|fault| !is_crash(fault)))));
}

#[test]
fn that_also_holds_for_a_schedule_that_the_edit_has_drawn() {
    assert!(has_crashes(redraw));
    assert!(!has_crashes(|schedule, draw| {
        redraw(schedule, draw);
        remove_crashes(schedule);
    }));
}
