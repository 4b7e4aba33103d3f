//! Registers on a protocol like Tendermint, with one Byzantine node of four (`docs/protocols/byzantine.md`).

mod messages;
mod validator;
mod votes;

use messages::ConsensusBody::{Decided, Propose, Wish};
use messages::{OrderResponse, SignedBody, SignedOrder, VotePhase, sign};
use seedfast::Liar;
use seedfast::prelude::*;
use validator::{TendermintValidator, VALIDATORS};
use votes::VoteSpecification;

/// Changes one field, and signs again what that has made invalid. A node has only its own key for that.
fn lie(truth: SignedBody, liar: &mut Liar<'_, SignedBody>) -> SignedBody {
    let mut body = liar.change_one_field(truth.body);
    let (phase, proofs) = match &mut body {
        Propose(_, proof) | Wish { highest: proof, .. } => (VotePhase::Prevote, proof.as_mut_slice()),
        Decided(proofs) => (VotePhase::Precommit, proofs.as_mut_slice()),
        _ => (VotePhase::Prevote, Default::default()),
    };
    for proof in proofs {
        let vote = phase.vote(proof.ballot.clone());
        for invalid in proof.votes.iter_mut().filter(|(signer, signature)| sign(*signer, &vote) != *signature)
        {
            *invalid = (liar.node, sign(liar.node, &vote));
        }
    }
    SignedBody::new(body, liar.node)
}

fn validators() -> Protocol<TendermintValidator> {
    let returned = |response: &OrderResponse| match *response {
        OrderResponse::Value(value) => Returned::Value(value),
        _ => Returned::Done,
    };
    let workload = ClientWorkload::registers(|key, value| (key, Some(value)), |key| (key, None), returned)
        .operations(40)
        .with_ids(|id, (key, value)| SignedOrder::new((id.client, id.sequence), key, value));
    Protocol::new("tendermint", VALIDATORS, TendermintValidator::new)
        .setting("bug", 0, 0..=0)
        .sizes([VALIDATORS])
        .tolerates(NodeLimit::AtMost(1), &[LastingFault::Down])
        .safe_with_any_timing()
        .clients(3, workload)
        .specification(VoteSpecification::default())
        .converges("stores are equal", |nodes: &[&TendermintValidator]| {
            nodes.iter().all(|node| node.registers == nodes[0].registers)
        })
}

fn with_liar() -> Protocol<TendermintValidator> {
    validators().byzantine(NodeLimit::AtMost(1), lie)
}

fn main() -> ExitCode {
    with_liar().also(validators().named("honest", "the same protocol without a Byzantine node")).main()
}

#[seedfast::test(seeds = 60)]
fn three_honest_validators_outvote_a_liar() -> impl Scenario {
    with_liar().strict()
}

#[test]
fn seeds_find_each_planted_bug() {
    use seedfast::simulation::world::{NoTrace, World};

    for bug in ["1", "2", "3", "4", "5", "6", "7"] {
        let planted = with_liar().with_parameters("planted", &[("bug", bug)].into()).unwrap().unwrap();
        let is_found = (0..2_000).any(|seed| {
            let plan = planted.plan(seed);
            let mut scene = planted.scene(&plan, seed).unwrap();
            World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace).broken.is_some()
        });
        assert!(is_found, "bug {bug}");
    }
}
