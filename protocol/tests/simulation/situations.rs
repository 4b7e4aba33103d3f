//! The situations of seeds: what reports say about them, and the times that they keep.

use crate::commands::command;
use crate::primary::{Bug, with_registers};
use crate::{run, seeds_with, violation_of, violations};
use seedfast_protocol::NoClients;
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;

const SECOND: u64 = 1_000_000_000;

fn untested(protocol: &dyn Scenario) -> String {
    run(protocol, 0).evidence.untested().unwrap().to_owned()
}

#[test]
fn a_report_names_what_an_edit_or_a_statement_has_turned_off() {
    let plain = || with_registers(Bug::None);
    assert!(!untested(&plain()).contains("because"));
    let edited = untested(&plain().edit_schedule(|_, _| ()));
    assert!(
        edited.starts_with("long runs, sparse runs, brief runs, the full stack, grown devices, early ends, because of `edit_schedule`\n"),
        "{edited}"
    );
    assert!(untested(&plain().device_size(4 << 20)).starts_with("long runs, because of `device_size`\n"));
    assert!(untested(&plain().full_stack_percent(0)).starts_with("the full stack, as declared\n"));
}

#[test]
fn replay_names_the_situations_of_its_seed() {
    let seed = seeds_with(&with_registers(Bug::None), PlanKey::FullStack).next().unwrap();
    let report = command(with_registers(Bug::None), "replay primary", &seed.to_string(), 0);
    assert!(
        report.lines().any(|line| line.starts_with("  situations ") && line.contains("the full stack")),
        "{report}"
    );
}

#[test]
fn seeds_vary_the_time_of_the_faults_unless_it_is_stated() {
    let heals = |protocol: &dyn Scenario| {
        let times = (0..100).map(|seed| protocol.plan(seed).schedule.heal_time().unwrap());
        Vec::from_iter(times.collect::<std::collections::BTreeSet<_>>())
    };
    assert_eq!(heals(&with_registers(Bug::None))[..4], [3 * SECOND / 2, 3 * SECOND, 6 * SECOND, 9 * SECOND]);
    assert_eq!(heals(&with_registers(Bug::None).faults_for(Duration::from_secs(2))), [2 * SECOND]);
    assert_eq!(heals(&with_registers(Bug::None).device_size(4 << 20)).last(), Some(&(3 * SECOND)));
}

/// Logs a line at a fixed time after its start.
struct LateLogger(Duration);

impl TypedProcess for LateLogger {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), self.0);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        cx.log("is done");
        cx.set_timer(TimerId(0), Duration::from_secs(100));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

fn done_after(seconds: u64) -> Protocol<NoClients<LateLogger>> {
    Protocol::without_clients("late", 1, move |_| LateLogger(Duration::from_secs(seconds)))
        .faults(&[])
        .faults_for(Duration::from_secs(1))
        .main_timeout(Duration::from_millis(100))
        .full_stack_percent(0)
}

#[test]
fn an_early_end_waits_for_a_deadline_and_no_longer_than_needed() {
    let within_five = |seconds| {
        done_after(seconds).eventually("done", |log| log.contains("done")).within(Duration::from_secs(5))
    };
    let timely = within_five(3);
    assert_eq!(violations(&timely, 40).next(), None);
    let (early, full): (Vec<u64>, Vec<u64>) =
        (0..40).partition(|seed| timely.plan(*seed).has(&PlanKey::EndsEarly));
    assert!(early.len() > full.len() && !full.is_empty(), "{full:?}");
    assert!(early.iter().all(|seed| run(&timely, *seed).sim_nanos < 4 * SECOND));
    assert!(full.iter().all(|seed| run(&timely, *seed).sim_nanos > 6 * SECOND));

    let late = within_five(7);
    assert_eq!(violations(&late, 40).count(), 40);
    assert!(violation_of(&late, "done").contains("still false 5s after"));
}

#[test]
fn a_missed_deadline_accuses_no_judge_that_still_has_time() {
    let protocol = done_after(3)
        .eventually("slow", |log| log.contains("done"))
        .within(Duration::from_secs(30))
        .eventually("quick", |log| log.contains("never"))
        .within(Duration::from_millis(500));
    for seed in 0..20 {
        assert_eq!(run(&protocol, seed).broken.unwrap().violation.invariant, "quick", "seed {seed}");
    }
}

#[test]
fn a_judge_of_the_end_keeps_the_whole_run() {
    let protocol = done_after(1).at_end("done", |log| log.contains("done"));
    assert!((0..40).all(|seed| !protocol.plan(seed).has(&PlanKey::EndsEarly)));
}
