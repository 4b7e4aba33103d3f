//! A node that fails to report a step of a ready specification is distinguished from a wrong protocol.

use crate::steps::panic_of;
use crate::{violation_of, warnings};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{
    BrokenRule, NoClients, PaxosSpecification, PaxosStep, RaftSpecification, RaftStep, RuleChecker,
    Specification,
};

/// The only voter of a Raft, which commits one entry.
struct LoneLeader {
    omitted: &'static str,
}

impl TypedProcess for LoneLeader {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        let steps = [
            RaftStep::Recovers { term: 0, vote: None, last_index: 0, last_term: 0 },
            RaftStep::Votes { term: 1, candidate: cx.node },
            RaftStep::Leads { term: 1 },
            RaftStep::Appends { index: 1, terms: vec![1] },
            RaftStep::Acknowledges { term: 1, index: 1 },
            RaftStep::Commits { index: 1 },
        ];
        for step in steps.into_iter().filter(|step| !format!("{step:?}").starts_with(self.omitted)) {
            cx.step(|| step);
        }
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

fn without(omitted: &'static str) -> Protocol<NoClients<LoneLeader>> {
    // A setting of the operator would restart the node, which stores nothing.
    Protocol::without_clients("lone", 1, move |_| LoneLeader { omitted }).faults(&[]).edit_schedule(|_, _| ())
}

#[test]
fn a_required_step_that_never_comes_is_a_warning() {
    assert!(warnings(&without("nothing").specification(RaftSpecification::new()), 2).is_empty());
    assert_eq!(warnings(&without("Commits").specification(RaftSpecification::new()), 2), ["no-step-Commits"]);
}

#[test]
fn a_broken_rule_lists_the_steps_that_the_run_lacked() {
    let what = violation_of(&without("Appends").specification(RaftSpecification::new()), "Raft");
    assert!(what.contains("the run had no `Appends`, `Installs`, `Commits`,"), "{what}");
    assert!(what.contains("docs/protocols/raft-specification.md"), "{what}");
}

/// The only acceptor of a Paxos, which decides without a vote.
struct HastyProposer;

impl TypedProcess for HastyProposer {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.step(|| PaxosStep::Proposes { ballot: 1_u8, slot: 0, value: 7_u8, acceptors: PeerSet::first(1) });
        cx.step(|| PaxosStep::<u8, u8>::Decides { slot: 0, value: 7 });
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

#[test]
fn a_paxos_that_proposes_does_not_lack_the_step_of_caspaxos() {
    let paxos = Protocol::without_clients("hasty", 1, |_| HastyProposer).faults(&[]);
    let what = violation_of(&paxos.specification(PaxosSpecification::<u8, u8>::new()), "Paxos");
    assert!(what.contains("`Votes`") && !what.contains("`Replaces`"), "{what}");
}

#[derive(Clone)]
struct MisspeltStep;

impl Specification for MisspeltStep {
    type Step = RaftStep;
    const NAME: &'static str = "misspelt";
    const RULES: &'static [&'static str] = &[];
    const REQUIRED_STEPS: &'static [&'static str] = &["Commit"];

    fn step(&mut self, _: RaftStep, _: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        Ok(())
    }
}

#[test]
fn a_required_step_has_to_be_a_variant() {
    let message = panic_of(|| without("nothing").specification(MisspeltStep));
    assert!(message.contains("requires the step `Commit`, which `RaftStep` lacks: name one of"), "{message}");
}
