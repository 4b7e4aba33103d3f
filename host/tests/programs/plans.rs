//! Drawn plans survive the conversion to the released `Plan`, the way to a job, and the text of a bundle.

use seedfast::bundle::Bundle;
use seedfast_boundary::{Input, Now, Outbox, Process};
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_harness::rules::{FaultRule, FaultShape};
use seedfast_host::prelude::*;
use seedfast_sim::__private::RunPlan;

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
fn drawn_plans_survive_every_conversion() {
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
        let (typed, released) = (scenario.plan_typed(seed), scenario.plan(seed));
        assert_eq!(RunPlan::of_released(&released), typed, "seed {seed}");
        assert_eq!(typed.released(), released, "seed {seed}");
        // Text is much slower than the conversions.
        if seed % 11 == 0 {
            assert_eq!(
                serde_json::from_value::<RunPlan>(serde_json::json!(typed)).unwrap(),
                typed,
                "seed {seed}"
            );
            let bundle = Bundle::new(scenario.name(), seed, released, None).unwrap();
            let text = bundle.to_text().unwrap();
            assert_eq!(Bundle::from_text(&text, "it").unwrap(), bundle, "{text}");
        }
    }
}
