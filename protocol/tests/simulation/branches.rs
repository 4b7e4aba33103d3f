//! Rare branches in the user's own code.

use crate::commands::command;
use crate::operator::run_with_trace;
use crate::{run, violations};
use seedfast_protocol::NoClients;
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::TraceReader;

/// Asks for one branch at each tick, and three times for another.
#[derive(Default)]
struct BranchingNode {
    has_dropped: bool,
    /// Whether the last item of a batch was skipped after the cache had been dropped.
    is_wrong: bool,
}

impl TypedProcess for BranchingNode {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        if cx.buggify("drop-cache") {
            self.has_dropped = true;
            cx.log("takes a branch");
        }
        for item in 0..3 {
            if cx.buggify("skip-item") {
                self.is_wrong |= self.has_dropped && item == 2;
                cx.log(format_args!("takes a branch at {item}"));
            }
        }
        cx.broadcast(&());
        cx.set_timer(id, Duration::from_millis(50));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

fn branching() -> Protocol<NoClients<BranchingNode>> {
    Protocol::without_clients("branching", 3, |_| BranchingNode::default())
}

#[test]
fn each_seed_turns_on_some_names_until_the_heal() {
    let protocol = branching().always("silent after the heal", |log| log.since_heal().is_empty());
    assert_eq!(violations(&protocol, 100).next(), None);
    let names = (0..100).map(|seed| Vec::from_iter(run(&protocol, seed).probes.into_keys()));
    let names: std::collections::BTreeSet<_> = names.collect();
    assert_eq!(names.len(), 4, "{names:?}");
}

#[test]
fn a_plan_that_lists_the_branches_of_a_run_repeats_it() {
    for protocol in [branching().safe_with_any_timing(), branching().full_stack_percent(100)] {
        let mut listed = 0;
        for seed in 0..40 {
            let mut plan = protocol.plan(seed);
            let (drawn, trace) = run_with_trace(&protocol, seed, &plan);
            plan.list_drawn_strikes(&mut TraceReader::new(&trace).unwrap().map(Result::unwrap));
            assert!(!plan.draws_strikes());
            let mut effects = plan.schedule.faults.iter().filter_map(|timed| timed.fault.effect());
            listed += u32::from(effects.any(|effect| matches!(effect, StrikeEffect::Branch { .. })));
            let (again, _) = run_with_trace(&protocol, seed, &plan);
            assert_eq!((again.events, again.probes), (drawn.events, drawn.probes), "seed {seed}");
        }
        assert!(listed > 5, "{listed}");
    }
}

#[test]
fn shrinking_keeps_only_the_branches_that_a_failure_needs() {
    let protocol =
        || branching().invariant("right", |nodes: &[&BranchingNode]| nodes.iter().all(|node| !node.is_wrong));
    let folder = tempfile::tempdir().unwrap();
    let report = command(protocol(), "run --seeds 0..100 --out", folder.path().to_str().unwrap(), 1);
    let (_, shrunk) = report.split_once("minimal reproduction: 2 of ").expect(&report);
    assert!(shrunk.contains("takes the rare branch `drop-cache`"), "{report}");
    assert!(shrunk.contains("takes the rare branch `skip-item`"), "{report}");

    let mut files =
        std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
    let bundle = files.find(|path| path.ends_with("-shrunk.repro")).unwrap();
    assert_eq!(std::fs::read_to_string(&bundle).unwrap().matches(r#"kind = "branch""#).count(), 2);
    command(protocol(), "replay", &bundle, 1);
}

#[test]
fn a_report_counts_the_branches_and_lists_those_that_no_seed_has_reached() {
    let protocol = branching()
        .probe("drop-cache", "it is dropped")
        .probe("never-asked", "no node asks")
        .allow_warning("no-judges");
    let folder = tempfile::tempdir().unwrap();
    let report = command(protocol, "run --seeds 0..40 --out", folder.path().to_str().unwrap(), 0);
    assert!(report.contains("rare branches: ") && report.contains(" of `skip-item`"), "{report}");
    let unreached = report.lines().find(|line| line.starts_with("  not reached")).expect(&report);
    assert!(unreached.contains("never-asked") && !unreached.contains("drop-cache"), "{report}");
}

#[test]
fn a_node_without_the_simulator_takes_no_branch() {
    let protocol = branching().never("none", |line| line.contains("branch"));
    let mut plan = protocol.plan(0);
    plan.remove(&PlanKey::RareBranches);
    assert_eq!(run_with_trace(&protocol, 0, &plan).0.broken, None);

    let (mut node, mut out) = (Typed::new(BranchingNode::default(), PeerSet::first(1)), Outbox::new(true));
    (0..1000).for_each(|_| node.turn(Now::default(), Input::Timer { id: TimerId(0) }, &mut out));
    assert!(!node.protocol().has_dropped);
}
