//! Faults reach the first messages of a run, and any message can arrive a second time.

use crate::commands::command;
use crate::phases::has_usual_length;
use crate::{run, seeds_with};
use seedfast_harness::sampler::MILLI;
use seedfast_protocol::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{Fault, Outcome, Plan, PlanKey, RunRequest, World, list_fired_strikes, run_plan};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
enum Greeting {
    Hello,
    Welcome,
    Confirm,
}

/// Node 0 opens a connection in its first turn. Node 1 takes a repeated `Hello` for a new connection.
#[derive(Default)]
struct Greeter {
    hellos: u32,
    is_open: bool,
    was_reset: bool,
}

impl TypedProcess for Greeter {
    type Message = Greeting;

    fn start(&mut self, _: &Start, cx: &mut Context<Self>) {
        if cx.node == NodeId(0) {
            cx.broadcast(&Greeting::Hello);
        }
    }

    fn receive(&mut self, from: NodeId, message: Greeting, cx: &mut Context<Self>) {
        match message {
            Greeting::Hello => {
                self.hellos += 1;
                self.was_reset |= self.is_open;
                cx.send(from, &Greeting::Welcome);
            }
            Greeting::Welcome => cx.send(from, &Greeting::Confirm),
            Greeting::Confirm => self.is_open = true,
        }
    }
}

fn greeters() -> Protocol<NoClients<Greeter>> {
    Protocol::without_clients("greeters", 2, |_| Greeter::default())
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions])
        .full_stack_percent(0)
        .allow_warning("no-judges")
}

fn judged() -> Protocol<NoClients<Greeter>> {
    greeters().invariant("stays open", |ends: &[&Greeter]| ends.iter().all(|end| !end.was_reset))
}

fn late_copies() -> PlanKey {
    PlanKey::of_seed_kind("late copies")
}

fn traced(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> (Outcome, Vec<u8>) {
    let mut scene = scenario.scene(plan, seed).unwrap();
    let mut trace = Memory::default();
    let output = run_plan(&mut World::new(), RunRequest::whole(seed, plan), None, &mut *scene, &mut trace);
    (output.outcome, trace.0)
}

fn has_effect(outcome: &Outcome, effect: &str) -> bool {
    outcome.effects.iter().any(|(name, times)| *name == effect && *times > 0)
}

#[test]
fn some_seeds_only_repeat_messages_and_the_first_among_them() {
    let protocol = judged();
    let seeds: Vec<u64> = seeds_with(&protocol, late_copies()).collect();
    assert!((30..75).contains(&seeds.len()), "{}", seeds.len());
    let outcomes: Vec<Outcome> = seeds.iter().map(|seed| run(&protocol, *seed)).collect();
    assert!(outcomes.iter().filter(|outcome| outcome.broken.is_some()).count() > seeds.len() / 2);
    for (effect, _) in outcomes.iter().flat_map(|outcome| &outcome.effects).filter(|(_, times)| **times > 0) {
        assert!(["late", "duplicated", "reordered"].contains(&&**effect), "{effect}");
    }
}

#[test]
fn late_copies_stay_within_the_families_the_assumptions_and_the_edits() {
    let without_partitions = greeters().faults(&[FaultFamily::Messages]);
    let without_messages = greeters().faults(&[FaultFamily::Partitions]);
    let bounded = greeters().max_message_delay(Duration::from_millis(50));
    for protocol in [without_partitions, without_messages, bounded] {
        assert_eq!(seeds_with(&protocol, late_copies()).next(), None);
    }
    let edited = greeters().sizes([2]).edit_schedule(|schedule, _| {
        for timed in &mut schedule.faults {
            if let Fault::Degrade { network, .. } = &mut timed.fault {
                network.duplication = 0;
            }
        }
    });
    let outcomes: Vec<Outcome> =
        seeds_with(&edited, late_copies()).take(10).map(|seed| run(&edited, seed)).collect();
    assert!(outcomes.iter().any(|outcome| has_effect(outcome, "late")));
    assert!(outcomes.iter().all(|outcome| !has_effect(outcome, "duplicated")));
}

#[test]
fn a_condition_at_time_zero_precedes_the_first_turns() {
    let protocol = judged();
    let seed =
        seeds_with(&protocol, late_copies()).find(|seed| run(&protocol, *seed).broken.is_some()).unwrap();
    let (_, trace) = traced(&protocol, seed, &protocol.plan(seed));
    let events = TraceReader::new(&trace).unwrap().map(Result::unwrap);
    let mut before_turns = events.take_while(|event| !matches!(event.what, EventKind::Turn { .. }));
    assert!(before_turns.any(|event| matches!(event.what, EventKind::Fault { .. })));
}

#[test]
fn listing_the_triggers_of_time_zero_keeps_a_run() {
    let protocol = judged();
    let behaviour = |trace: &[u8]| -> Vec<String> {
        let events = TraceReader::new(trace).unwrap().map(Result::unwrap);
        let others = events
            .filter(|event| !matches!(event.what, EventKind::Fault { .. } | EventKind::FaultEnded { .. }));
        others.map(|event| format!("{} {:?}", event.at, event.what)).collect()
    };
    for seed in 0..200 {
        let mut plan = protocol.plan(seed);
        let (_, drawn) = traced(&protocol, seed, &plan);
        list_fired_strikes(&mut plan.schedule, &mut TraceReader::new(&drawn).unwrap().map(Result::unwrap));
        assert_eq!(behaviour(&drawn), behaviour(&traced(&protocol, seed, &plan).1), "seed {seed}");
    }
}

#[test]
fn a_script_duplicates_a_held_message() {
    greeters().directed().run(|cluster| {
        let hello = cluster.hold_next(|_, _, message| matches!(message, Greeting::Hello));
        cluster.isolate(1);
        cluster.duplicate(&hello);
        cluster.heal();
        assert_eq!(cluster.node_as::<Greeter>(1).hellos, 0);

        cluster.duplicate(&hello);
        cluster.run_until_node("the handshake is over", |end: &Greeter| end.is_open);
        assert!(!cluster.node_as::<Greeter>(1).was_reset);
        cluster.release(hello);
        assert!(cluster.node_as::<Greeter>(1).was_reset);
        assert_eq!(cluster.node_as::<Greeter>(1).hellos, 2);
    });
}

#[test]
fn explore_duplicates_only_if_it_is_asked_to() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    assert!(!command(judged(), "explore greeters --out", out, 0).contains("duplicate"));
    let report = command(judged(), "explore greeters --deviations duplicate --out", out, 1);
    assert!(report.contains("a message from n0 to n1 arrives again"), "{report}");

    // Each of the three messages can be repeated.
    let report = command(greeters(), "explore greeters -k 1 --deviations duplicate --json --out", out, 0);
    assert!(report.replace(' ', "").contains("\"duplicate\":3"), "{report}");
}

#[test]
fn a_stated_timeout_is_that_of_every_seed_and_reports_name_it() {
    let stated = || greeters().main_timeout(Duration::from_secs(2)).faults_for(Duration::from_secs(9));
    for seed in 0..100 {
        let plan = stated().plan(seed);
        let mut rules = plan.schedule.faults.iter().filter_map(|timed| timed.fault.triggers());
        assert!(rules.all(|rule| rule.timeout == Some(2_000 * MILLI)));
    }
    let stretched = greeters().main_timeout(Duration::from_secs(2));
    let usual = (0..).map(|seed| stretched.plan(seed)).find(has_usual_length).unwrap();
    assert_eq!(usual.schedule.heal_time(), Some(15_000 * MILLI));

    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let sentence = "time scale   main timeout 2 s; faults for 9 s, scaled to a timeout of 2 s";
    for report in
        [command(stated(), "run --seeds 0..20 --out", out, 0), command(stated(), "replay greeters", "0", 0)]
    {
        assert!(report.contains(sentence), "{report}");
    }
    let json = command(stated(), "run --seeds 0..20 --json --out", out, 0).replace([' ', '\n'], "");
    assert!(json.contains(r#""faults_millis":{"max":9000,"min":9000,"usual":9000}"#), "{json}");
}

#[test]
#[should_panic = "`main_timeout` is 0ns: give it a time from 1 ms to 2 minutes"]
fn a_timeout_of_zero_is_refused() {
    _ = greeters().main_timeout(Duration::from_secs(0));
}
