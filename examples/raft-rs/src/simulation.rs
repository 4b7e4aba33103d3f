//! The clients, the operator and the invariants.

use crate::node::requests::{RaftRequest, RaftResponse};
use crate::{RaftDefect, RaftProcess};
use seedfast::RaftSpecification;
use seedfast::prelude::*;

/// Returns the scenario `careful`, which has all workarounds.
pub fn careful() -> Protocol<RaftProcess> {
    specified(judged(None))
        .named("careful", "all workarounds, under all faults and changes of the voters")
        .sizes(1..=5)
        .operator(Operator::member_sets(set_voters).action("hand over", RaftRequest::HandOver))
        .tolerates(NodeLimit::Minority, &[LastingFault::Down])
        .safe_with_any_timing()
}

/// Adds the rules of Raft. In raft-rs a change of members counts only once it is applied, which needs two rules fewer.
pub(crate) fn specified(protocol: Protocol<RaftProcess>) -> Protocol<RaftProcess> {
    protocol
        .specification(RaftSpecification::new())
        .without_rule("counts the latest voters")
        .without_rule("commits before it changes members")
}

pub(crate) fn set_voters(voters: PeerSet) -> RaftRequest {
    RaftRequest::SetMembers { voters, learners: PeerSet::EMPTY }
}

pub(crate) fn judged(exposed: Option<RaftDefect>) -> Protocol<RaftProcess> {
    let returned = |response: &RaftResponse| match *response {
        RaftResponse::Value(value) => Returned::Value(value),
        _ => Returned::Done,
    };
    crate::protocol(exposed)
        .clients(
            3,
            ClientWorkload::registers(RaftRequest::Put, RaftRequest::Get, returned)
                .final_read_after(Duration::ZERO),
        )
        .agree("agreement", |line| line.after(" at index "))
        .unique("one leader", |line| line.after("leads term "))
        .invariant("acknowledged entries are stored", acknowledged_entries_are_stored)
        .converges("values are equal", |nodes: &[&RaftProcess]| {
            nodes.iter().all(|node| node.raw.store().applied.values == nodes[0].raw.store().applied.values)
        })
}

/// A leader commits by these acknowledgements, so this fails long before a client misses its write.
fn acknowledged_entries_are_stored(nodes: &[&RaftProcess]) -> Result<(), String> {
    for leader in nodes.iter().filter(|node| node.is_leader()).map(|node| &node.raw.raft) {
        for follower in nodes.iter().map(|node| &node.raw.raft).filter(|node| node.term == leader.term) {
            let matched = leader.prs().get(follower.id).map_or(0, |progress| progress.matched);
            let last = follower.raft_log.last_index();
            if last < matched {
                return Err(format!(
                    "n{} has acknowledged entry {matched}, and its last is {last}",
                    follower.id - 1
                ));
            }
        }
    }
    Ok(())
}
