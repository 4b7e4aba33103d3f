//! Drawn plans survive an edit that changes nothing, the way to a job, and the text of a bundle.

use seedfast::bundle::Bundle;
use seedfast_boundary::{Input, Now, Outbox, Process};
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_harness::rules::{FaultRule, FaultShape};
use seedfast_host::prelude::*;
use seedfast_sim::Plan;

struct IdleProcess;

impl Process for IdleProcess {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {}
}

/// Returns the seeds of `SEEDFAST_PLAN_SEEDS=FROM..TO`, or a few hundred.
fn seeds() -> std::ops::Range<u64> {
    let range = std::env::var("SEEDFAST_PLAN_SEEDS").unwrap_or_else(|_| "0..500".to_owned());
    let (from, to) = range.split_once("..").expect("SEEDFAST_PLAN_SEEDS is FROM..TO");
    from.parse().unwrap()..to.parse().unwrap()
}

#[test]
fn drawn_plans_survive_an_edit_and_their_text() {
    use FaultShape::{Bridge, Halves, KillInWrite, Ring, Terminate};
    let rule = || FaultRule::new([Bridge, Halves, KillInWrite, Ring, Terminate]).at_most(3);
    let processes = ProcessCluster::new("processes", 5, |_| IdleProcess).setting("batch", 1..=9);
    let edited = processes.clone().rule("own", rule().on("n1")).edit_schedule(|schedule| {
        schedule.faults.swap_remove(schedule.faults.len() / 2);
    });
    let functions =
        Cluster::new().programs("db", 5, || ()).clients("user", 1, || ()).rule("own", rule().on("db"));
    let executables = Cluster::new().executables("db", 3, "/bin/true").number("ORDERS", 1..=9);
    let own: [&dyn Scenario; 4] = [&processes, &edited, &functions, &executables];
    let built_in = seedfast_scenarios::all();

    for seed in seeds() {
        let turn = seed as usize;
        let scenario = own.get(turn % 5).copied().unwrap_or(built_in[turn / 5 % built_in.len()]);
        let mut plan = scenario.plan(seed);
        plan.schedule.gather_limits();
        let mut edited = plan.schedule.clone();
        edited.edit(|_| ());
        assert_eq!(edited, plan.schedule, "seed {seed}");
        // Text is much slower than an edit.
        if seed % 11 == 0 {
            assert_eq!(serde_json::from_value::<Plan>(serde_json::json!(plan)).unwrap(), plan, "seed {seed}");
            let bundle = Bundle::new(scenario.name(), seed, plan, None).unwrap();
            let text = bundle.to_text().unwrap();
            assert_eq!(Bundle::from_text(&text, "it").unwrap(), bundle, "{text}");
        }
    }
}
