//! An operator changes the members within the assumptions, and its steps are treated like faults.

use crate::commands::command;
use crate::committee::CommitteeMode::{
    self, NeverRemoves, PanicsAtReturn, Plain, ReusesVersions, Volunteers,
};
use crate::committee::CommitteeRequest::{self, Add, Inspect, Invite, Members, Ping, Promote, Remove};
use crate::committee::{Committee, CommitteeResponse, fixed_committee};
use crate::gossip::{Quirk, gossip};
use crate::regressions::is_isolated;
use crate::{run, violation_of};
use seedfast_protocol::prelude::*;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::trace::{Memory, TraceReader};
use seedfast_sim::{
    Fault, OperatorStep, OperatorVerb, Outcome, Plan, PlanKey, RunRequest, Timed, World, list_fired_strikes,
    run_plan,
};

fn operated(
    mode: CommitteeMode,
    operator: Operator<CommitteeRequest, CommitteeResponse>,
) -> Protocol<Committee> {
    fixed_committee(mode)
        .changes_members()
        .operator(operator.gives_up_on(|response| *response == CommitteeResponse::Never))
}

fn stepwise(mode: CommitteeMode) -> Protocol<Committee> {
    operated(mode, Operator::members(Add, Remove))
}

/// Requires that the members have one of these sizes, and a healthy majority.
struct WithinLimits(&'static [usize]);

impl StateJudge for WithinLimits {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        let members = cluster.members();
        let impaired = members.iter().filter(|node| cluster.is_impaired(*node)).count();
        let holds = self.0.contains(&members.len()) && 2 * impaired < members.len();
        holds.then_some(()).ok_or_else(|| format!("{impaired} of {members:?} are impaired"))
    }
}

/// Requires that all seeds hold, and that the report has each of these counts.
#[track_caller]
pub(crate) fn assert_holds(scenario: &dyn Scenario, seeds: u64, counts: &[(&str, &str)]) {
    let mut sum = Evidence::default();
    for seed in 0..seeds {
        let outcome = run(scenario, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        sum.merge(&outcome.evidence);
    }
    for (subject, label) in counts {
        assert!(
            sum.of(subject).counts().get(*label) > Some(&0),
            "no {label}: {:?}",
            sum.of(subject).counts()
        );
    }
}

pub(crate) fn run_with_trace(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> (Outcome, Vec<u8>) {
    let (mut scene, mut trace) = (scenario.scene(plan, seed).unwrap(), Memory::default());
    (
        run_plan(&mut World::new(), RunRequest::whole(seed, plan), None, &mut *scene, &mut trace).outcome,
        trace.0,
    )
}

const REPLACED: (&str, &str) = ("lost disks", "nodes replaced");

/// Whether a node is asked to add a spare on its own side, at the moment at which a partition begins.
fn has_rival_change(plan: &Plan) -> bool {
    plan.schedule.faults.windows(2).any(|pair| match (pair[0].fault.effect(), pair[1].fault.effect()) {
        (Some(StrikeEffect::Split { sides, .. }), Some(StrikeEffect::Operator(step))) => {
            pair[0].at == pair[1].at
                && step.does == OperatorVerb::Add
                && sides[1].contains(&step.nodes[0])
                && sides[1].contains(&pair[1].fault.strike().unwrap().node)
        }
        _ => false,
    })
}

#[test]
fn the_sides_of_a_partition_get_rival_changes_unless_delays_are_bounded() {
    let has_any = |protocol: Protocol<Committee>| (0..300).any(|seed| has_rival_change(&protocol.plan(seed)));
    assert!(has_any(stepwise(Plain)));
    assert!(!has_any(stepwise(Plain).max_message_delay(Duration::from_millis(20))));
}

#[test]
fn single_steps_keep_within_the_assumptions_at_both_depths() {
    let protocol = stepwise(Plain)
        .clients(2, ClientWorkload::unchecked(|_| Ping).operations(20))
        .judge("limits", || WithinLimits(&[3, 4, 5]));
    let labels = [
        "additions",
        "removals",
        "interrupted",
        "refused",
        "withheld",
        "nodes switched off",
        "nodes switched on",
    ];
    assert_holds(&protocol, 300, &[&labels.map(|label| ("operator", label))[..], &[REPLACED]].concat());
    assert_holds(&protocol.full_stack_percent(100), 30, &[REPLACED]);
}

#[test]
fn whole_sets_have_only_the_declared_sizes() {
    let protocol = operated(Plain, Operator::member_sets(Members)).judge("limits", || WithinLimits(&[3, 5]));
    assert_holds(&protocol, 200, &[("operator", "sets of members"), REPLACED]);
}

#[test]
fn a_learner_is_promoted() {
    assert_holds(&operated(Plain, Operator::members(Invite, Remove).promotes(Promote)), 60, &[REPLACED]);
    assert!(
        violation_of(&operated(Plain, Operator::members(Invite, Remove)), "change of members")
            .contains("Invite(")
    );
}

#[test]
fn actions_need_no_change_of_members() {
    let operator = Operator::new()
        .action("invite", Invite)
        .cluster_action("ping", || Ping)
        .node_action("inspect", Inspect);
    let labels = ["times `invite`", "times `ping`", "times `inspect`", "actions completed"];
    assert_holds(&fixed_committee(Plain).operator(operator), 20, &labels.map(|label| ("operator", label)));
}

#[test]
fn a_protocol_can_choose_its_own_members() {
    let protocol =
        fixed_committee(Volunteers).changes_members().judge("limits", || WithinLimits(&[3, 4, 5, 6, 7]));
    assert_holds(&protocol, 100, &[("members", "changes"), ("lasting faults", "impaired nodes")]);
}

#[test]
fn a_protocol_that_chooses_its_members_keeps_its_spares() {
    let protocol = fixed_committee(Volunteers).changes_members();
    let mut plan = protocol.plan(0);
    let schedule = &mut plan.schedule;
    schedule.nodes -= 1;
    schedule.clocks.clear();
    schedule.faults.retain(|timed| timed.fault == Fault::Heal);
    let mistake = protocol.scene(&plan, 0).err().unwrap();
    assert!(mistake.contains("lacks the spares"), "{mistake}");
}

#[test]
fn no_node_is_switched_off_without_crashes() {
    let is_switch_off = |timed: &Timed| match timed.fault.effect() {
        Some(StrikeEffect::Operator(step)) => step.does == OperatorVerb::SwitchOff,
        _ => false,
    };
    let switches_off = |protocol: Protocol<Committee>| {
        (0..100).any(|seed| protocol.plan(seed).schedule.faults.iter().any(is_switch_off))
    };
    assert!(switches_off(stepwise(Plain)));
    assert!(!switches_off(stepwise(Plain).faults(&[FaultFamily::Partitions])));
}

#[test]
fn an_id_returns_unless_that_is_ruled_out() {
    assert!(violation_of(&stepwise(PanicsAtReturn), "panic").contains("a node returns"));
    // Under faults, a late request could still add one again.
    let careful = operated(PanicsAtReturn, Operator::members(Add, Remove).never_reuses_ids()).faults(&[]);
    assert_holds(&careful, 100, &[("operator", "removals")]);
}

#[test]
fn two_sets_for_one_version_are_a_violation() {
    assert!(
        violation_of(&stepwise(ReusesVersions), "members")
            .contains("for version 1, but it was decided as [n0, ")
    );
}

#[test]
fn listing_the_triggered_steps_does_not_change_a_run() {
    let protocol = stepwise(Plain);
    let mut triggered = 0;
    for seed in 0..40 {
        let mut plan = protocol.plan(seed);
        let (drawn, trace) = run_with_trace(&protocol, seed, &plan);
        list_fired_strikes(&mut plan.schedule, &mut TraceReader::new(&trace).unwrap().map(Result::unwrap));
        let (listed, _) = run_with_trace(&protocol, seed, &plan);
        assert_eq!((listed.delivered, listed.sim_nanos), (drawn.delivered, drawn.sim_nanos), "seed {seed}");
        let strikes = plan.schedule.faults.iter().filter_map(|timed| timed.fault.strike());
        triggered += strikes
            .filter(|strike| strike.is_triggered() && matches!(strike.effect, StrikeEffect::Operator(_)))
            .count();
    }
    assert!(triggered > 0);
}

#[test]
fn no_part_of_a_plan_raises_an_alarm() {
    let protocol = stepwise(Plain).judge("limits", || WithinLimits(&[3, 4, 5]));
    for seed in 0..150 {
        let mut plan = protocol.plan(seed);
        plan.schedule.faults.retain(|timed| timed.fault == Fault::Heal || timed.at % 2 == 0);
        assert_eq!(run_with_trace(&protocol, seed + 1, &plan).0.broken, None, "seed {seed}");
    }
}

#[test]
fn a_change_that_never_completes_is_shrunk_and_kept() {
    if !is_isolated("a_change_that_never_completes_is_shrunk_and_kept") {
        return;
    }
    let protocol = |mode| stepwise(mode).faults(&[FaultFamily::Partitions]);
    let seed = (0..).find(|seed| run(&protocol(NeverRemoves), *seed).broken.is_some()).unwrap();
    command(protocol(NeverRemoves), "run --no-shrink --seeds", &format!("{seed}..{}", seed + 1), 1);
    let report = command(
        protocol(NeverRemoves),
        &format!("shrink seedfast-failures/committee-{seed}.repro --out"),
        "small.repro",
        0,
    );
    assert!(
        report.contains("a change has not completed") && report.contains("the operator asks n"),
        "{report}"
    );
    let bundle = std::fs::read_to_string("small.repro").unwrap();
    assert!(bundle.contains("does = \"remove\""), "{bundle}");
    command(protocol(NeverRemoves), "keep", "small.repro", 0);
    assert!(command(protocol(NeverRemoves), "run --seeds", "0..1", 1).contains("regressions  1 failed"));
    assert!(command(protocol(Plain), "run --seeds", "0..1", 0).contains("regressions  1 held"));
}

#[test]
fn a_campaign_without_any_change_gets_a_warning() {
    let report = command(fixed_committee(Plain).changes_members(), "run --seeds", "10", 0);
    assert!(report.contains("no change of members has ever completed"), "{report}");
}

#[test]
fn mistakes_are_named() {
    let mistake = |protocol: &Protocol<Committee>, step: Option<OperatorStep>| {
        let mut plan =
            (0..).map(|seed| protocol.plan(seed)).find(|plan| plan.has(&PlanKey::Founders)).unwrap();
        let strike = step.map(|step| PlannedStrike::new(0, StrikeEffect::Operator(step)));
        plan.schedule.faults.extend(strike.map(|strike| Timed::new(1, strike)));
        protocol.scene(&plan, 0).err().unwrap()
    };
    assert!(
        mistake(&fixed_committee(Plain).operator(Operator::members(Add, Remove)), None)
            .contains("declare `changes_members`")
    );
    assert!(
        mistake(&stepwise(Plain).restored_when(|_: &Committee| true), None)
            .contains("declare `recovers_lost_data`")
    );
    for (verb, nodes, expected) in [
        (OperatorVerb::Add, PeerSet::EMPTY, "name one node"),
        (OperatorVerb::Add, PeerSet::one(NodeId(40)), "there is no node 40"),
        (OperatorVerb::SetMembers, PeerSet::first(3), "needs `Operator::member_sets`"),
        (OperatorVerb::Action, PeerSet::EMPTY, "needs the operator's action"),
    ] {
        assert!(
            mistake(&stepwise(Plain), Some(OperatorStep::new(verb, nodes))).contains(expected),
            "{expected}"
        );
    }
    let undeclared = fixed_committee(Plain).operator(Operator::new().action("remove", Remove));
    assert!(violation_of(&undeclared, "members").contains("declare `changes_members`"));
}

#[test]
#[should_panic = "the operator's action `invite` needs a name of its own"]
fn two_actions_cannot_share_a_name() {
    _ = operated(Plain, Operator::new().action("invite", Invite).node_action("invite", Inspect));
}

#[test]
fn a_request_of_the_operator_that_any_password_may_send_is_a_warning() {
    let operated = gossip(Quirk::None, 100).operator(Operator::new().cluster_action("raise", || 1_000));
    let folder = tempfile::tempdir().unwrap();
    let (line, out) = ("run --jobs 1 --seeds 0..20 --strict --out", folder.path().to_str().unwrap());
    let text = command(operated.clone(), line, out, 1);
    assert!(text.contains("not-administrative") && text.contains("example      1000"), "{text}");
    command(operated.allow_warning("not-administrative"), line, out, 0);
}
