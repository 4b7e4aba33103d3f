//! The subjects that use `Protocol`, with their judges and their true assumptions. A bug changes neither.

use crate::clients::{BenchRequest, BenchResponse};
use crate::full_raft::{self, FullRaft, FullRaftBug, FullRaftRequest, Options};
use crate::leaderless::{CasPaxos, CasSpecification, LeaderlessBug};
use crate::paxos::{PaxosBug, SmallPaxos, SynodSpecification};
use crate::raft::{RaftBug, SmallRaft};
use crate::registers;
use crate::vr::{VrBug, VrReplica};
use crate::zab::{SmallZab, ZabBug};
use seedfast_protocol::ClusterAssumption;
use seedfast_protocol::RaftSpecification;
use seedfast_protocol::prelude::*;

/// Its view changes have no pre-vote, so it tolerates no node that can send but not receive.
pub fn vr(bug: VrBug) -> Protocol<VrReplica> {
    Protocol::new("vr", 3, move |_| VrReplica::new(bug))
        .clients(3, registers::workload())
        .agree("one operation at an index", |line| line.after(" at index "))
        .max_down(NodeLimit::AtMost(1), VrReplica::is_recovering)
        .tolerates(NodeLimit::Minority, &[LastingFault::Down, LastingFault::CannotSend])
        .safe_with_any_timing()
}

pub fn full_raft(options: Options, has_specifications: bool) -> Protocol<FullRaft> {
    let raft = unspecified_full_raft(options);
    if !has_specifications {
        return raft;
    }
    let raft = raft.specification(RaftSpecification::new());
    if options.leases { raft.without_rule("confirms a read with a quorum") } else { raft }
}

fn unspecified_full_raft(options: Options) -> Protocol<FullRaft> {
    // These bugs need five nodes.
    let nodes = if matches!(
        options.bug,
        FullRaftBug::DoubleVote | FullRaftBug::StaleMatch | FullRaftBug::EarlyChange
    ) {
        5
    } else {
        3
    };
    let raft = Protocol::new("raft", nodes, move |config| FullRaft::new(options, config))
        .clients(3, registers::workload_of(FullRaftRequest::Put, FullRaftRequest::Get))
        .unique("one leader in a term", |line| line.after("leads term "))
        .invariant("commits agree", full_raft::commits_agree)
        .converges("members catch up", full_raft::members_caught_up)
        .sizes([3, 5])
        // A message has at most 16 entries.
        .smallest_message_limit(400)
        .tolerates(NodeLimit::Minority, LastingFault::ALL);
    let raft = if options.changes {
        // A leader has a table of eight peers.
        raft.assumes(ClusterAssumption::ConsecutiveIds)
            .changes_members()
            .sizes([1, 3, 5])
            .operator(full_raft::operator())
    } else {
        raft
    };
    if options.leases { raft } else { raft.safe_with_any_timing() }
}

pub fn leaderless(bug: LeaderlessBug, has_specifications: bool) -> Protocol<CasPaxos> {
    let paxos = Protocol::new("leaderless", 3, move |_| CasPaxos::new(bug)).clients(3, registers::workload());
    let paxos = if has_specifications { paxos.specification(CasSpecification::new()) } else { paxos };
    paxos.tolerates(NodeLimit::Minority, LastingFault::ALL).safe_with_any_timing()
}

/// Describes one of the small protocols, whose logs begin on blank devices and have no checkpoints.
fn small<S: TypedService>(new: impl Fn(usize) -> S + Send + Sync + 'static) -> Protocol<S> {
    let small = Protocol::new("small", 3, move |config| new(config.setting("batch") as usize))
        .formatted_with(|_, _, _| Ok::<_, String>(Vec::new()))
        .device_size(16 << 20)
        .setting("batch", 8, 1..=8)
        .unique("one-leader", |line| line.after("leads term "))
        .agree("one-entry", |line| line.after(" at index "));
    small.safe_with_any_timing()
}

pub fn small_store<S>(new: impl Fn(usize) -> S + Send + Sync + 'static) -> Protocol<S>
where
    S: TypedService<Request = BenchRequest, Response = BenchResponse>,
{
    let workload = ClientWorkload::registers(
        |key, value| BenchRequest::Put(key as u16, value),
        |key| BenchRequest::Get(key as u16),
        |response| match response {
            BenchResponse::Value(value) => Returned::Value(*value),
            _ => Returned::Done,
        },
    );
    small(new).clients(3, workload)
}

pub fn small_raft(bug: RaftBug, has_specifications: bool) -> Protocol<SmallRaft> {
    let raft = small_store(move |batch| SmallRaft::new(bug, batch));
    if has_specifications { raft.specification(RaftSpecification::new()) } else { raft }
}

pub fn small_zab(bug: ZabBug) -> Protocol<SmallZab> {
    small(move |batch| SmallZab::new(bug, batch))
        .eventually("commits", |log| log.since_heal().iter().any(|line| line.contains("applies")))
        .within(Duration::from_secs(5))
}

pub fn small_paxos(bug: PaxosBug, has_specifications: bool) -> Protocol<SmallPaxos> {
    let paxos = small_store(move |batch| SmallPaxos::new(bug, batch));
    if has_specifications { paxos.specification(SynodSpecification::new()) } else { paxos }
}

macro_rules! serves_registers {
    ($node:ty) => {
        impl TypedService for $node {
            type Request = BenchRequest;
            type Response = BenchResponse;

            fn request(&mut self, request: BenchRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
                self.on_request(request, reply, cx);
            }

            fn disposition(response: &BenchResponse) -> Disposition {
                match response {
                    BenchResponse::Refused(leader) => Disposition::Redirect(leader.map(NodeId)),
                    BenchResponse::InDoubt => Disposition::InDoubt,
                    _ => Disposition::Completed,
                }
            }

            fn is_idempotent(request: &BenchRequest) -> bool {
                matches!(request, BenchRequest::Get(_))
            }
        }
    };
}

serves_registers!(SmallRaft);
serves_registers!(SmallPaxos);

/// Its leader proposes by itself.
impl TypedService for SmallZab {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), _: ReplyTo, _: &mut Context<'_, Self>) {}
}
