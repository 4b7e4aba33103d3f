//! Programs that edit their schedules keep their traces, and an edit that removes crashes also removes triggered ones.

use crate::operator::run_with_trace;
use crate::primary::{Bug, Primary, with_registers};
use expect_test::expect;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast_protocol::prelude::*;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::trace::TraceReader;
use seedfast_sim::{Fault, NoTrace, PlanKey, Schedule, Target, Timed, World, list_fired_strikes};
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
        let hashes = (0..PINNED_SEEDS).flat_map(|seed| {
            let mut plan = scenario.plan(seed);
            // The digests are those of plans without these settings of the clients.
            plan.workload.retain(|key, _| ![PlanKey::ValueBits, PlanKey::PatientClients].contains(key));
            let mut scene = scenario.scene(&plan, seed).unwrap();
            World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace).trace_hash.to_le_bytes()
        });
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
        deae486c21199f06  none
        32c648e2d6d2ce34  remove crashes
        c066c040dc860dbd  remove plain faults
        56b734a73fd935b6  halve durations
        cc34ae776dc84db1  halve times
        4883fb40c978aca3  move the heal
        d4440e0f475076c9  swap nodes
        5b9614314bedb54f  add commands
        1329e8f832ee416c  reverse
    "#]]
    .assert_eq(&digests(protocol));
}

#[test]
fn edited_schedules_of_a_process_cluster_keep_their_traces() {
    expect![[r#"
        ebfb2c950b968989  none
        8bb2817ac0638eb6  remove crashes
        70dcf7212cc67ecb  remove plain faults
        110ea01f510373ad  halve durations
        adceb4effa03fe16  halve times
        b168b07c80905c09  move the heal
        72fd1afac2e3be78  swap nodes
        8cf45b8eafdadb17  add commands
        20dae7b040432fa8  reverse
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
