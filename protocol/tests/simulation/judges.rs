//! Invariants over typed state, with nodes of several types, rules and roles.

use crate::primary::{Bug, Primary, primary, with_registers};
use crate::{run, violation_of, violations};
use seedfast_protocol::prelude::*;

struct Witness(u64);

impl TypedProcess for Witness {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.send(cx.node, &());
    }

    fn receive(&mut self, _: NodeId, (): (), cx: &mut Context<'_, Self>) {
        if self.0 == 0 {
            cx.out.halt("it has no weight");
        }
    }

    fn input(&mut self, input: Input, _: &mut Context<'_, Self>) {
        assert!(ReplyTo::of(&input).is_none(), "a witness got a request");
    }
}

#[derive(Default)]
struct KeysOnlyGrow(usize);

impl StateJudge for KeysOnlyGrow {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let former = std::mem::replace(&mut self.0, event.value());
        if self.0 < former { Err(format!("{} lost a key", event.node)) } else { Ok(()) }
    }
}

#[test]
fn an_invariant_reads_the_nodes_of_its_type() {
    let mixed = with_registers(Bug::None)
        .setting("weight", 2, 1..=3)
        .nodes(1, |config| Witness(config.setting("weight")));
    let holding = mixed.clone().invariant("drawn", |nodes: &[&Witness]| matches!(nodes, [Witness(1..=3)]));
    assert_eq!(violations(&holding, 10).next(), None);

    let empty =
        mixed.faults(&[]).invariant("empty", |nodes: &[&Primary]| nodes[0].database.registers.is_empty());
    assert!(violation_of(&empty, "empty").starts_with("after a turn of n0, it is false\nn0: "));
}

#[test]
fn a_judge_keeps_its_state_across_crashes() {
    let judged = |bug| with_registers(bug).judge("keys", KeysOnlyGrow::default);
    assert_eq!(violations(&judged(Bug::None), 10).next(), None);
    assert!(violation_of(&judged(Bug::Amnesia), "keys").starts_with("n0 lost a key"));
}

#[test]
fn convergence_is_demanded_only_at_the_end() {
    let has_keys = |node: &&Primary| !node.database.registers.is_empty();
    let any = with_registers(Bug::None).converges("any", move |nodes| nodes.iter().any(has_keys));
    assert_eq!(violations(&any, 10).next(), None);
    violation_of(&any.converges("all", move |nodes| nodes.iter().all(has_keys)), "all");
}

#[test]
fn lines_are_judged_with_the_duration_of_the_prelude() {
    let judged = |line| {
        primary(Bug::None).eventually("logs", move |log| log.contains(line)).within(Duration::from_secs(1))
    };
    assert_eq!(violations(&judged("is primary"), 5).next(), None);
    violation_of(&judged("is backup"), "logs");
}

#[test]
fn a_rule_targets_the_holder_of_a_role() {
    let steered = |family| {
        let role = FaultRole::new(LineSelector::text("is primary"));
        with_registers(Bug::Amnesia)
            .faults(&[])
            .role("leader", role)
            .rule("aimed", FaultRule::of_family(family).on("leader"))
    };
    assert_eq!(violations(&steered(FaultFamily::Partitions), 10).next(), None);
    violation_of(&steered(FaultFamily::Crashes), "linearizable");
}

#[test]
fn a_pass_that_checked_nothing_has_a_warning() {
    let warning = |scenario: Protocol<Primary>| {
        run(&scenario, 0).evidence.warnings().next().map(|warning| warning.kind.to_string())
    };
    assert_eq!(warning(primary(Bug::None)).unwrap(), "no-judges");
    assert_eq!(warning(primary(Bug::None).allow_warning("no-judges")), None);
    assert_eq!(warning(primary(Bug::None).invariant("absent", |_: &[&Witness]| false)).unwrap(), "no-match");
}

#[test]
fn a_judge_that_reads_only_the_times_of_events_has_no_warning() {
    struct EventTimes;
    impl StateJudge for EventTimes {
        fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
            if event.at < Instant::FAR_FUTURE { Ok(()) } else { Err("it is late".into()) }
        }
    }
    struct IdleJudge;
    impl StateJudge for IdleJudge {}

    let judged = with_registers(Bug::None).judge("times", || EventTimes).judge("idle", || IdleJudge);
    let evidence = run(&judged, 0).evidence;
    let unmatched = evidence.warnings().filter(|warning| warning.kind.as_str() == "no-match");
    assert_eq!(unmatched.map(|warning| warning.subject).collect::<Vec<_>>(), ["idle"]);
}

#[test]
fn a_node_that_keeps_halting_fails_although_clients_are_served() {
    let what = violation_of(&with_registers(Bug::None).nodes(1, |_| Witness(0)), "restart loop");
    assert_eq!(what, "n2 halts again and again without any fault: it has no weight");
}
