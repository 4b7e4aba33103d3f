//! Seeds without an old build compare `state_digest`.

use crate::{run, violation_of, warnings};
use seedfast_protocol::NoClients;
use seedfast_protocol::prelude::*;

const STRAGGLER: NodeId = NodeId(1);

/// Has the digest 7, except that the straggler has what a function makes of its number of ticks.
struct TickingNode {
    node: NodeId,
    ticks: u64,
    of_straggler: fn(u64) -> Option<u64>,
}

impl TypedProcess for TickingNode {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.ticks += 1;
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn state_digest(&self) -> Option<u64> {
        if self.node == STRAGGLER { (self.of_straggler)(self.ticks) } else { Some(7) }
    }
}

fn ticking(of_straggler: fn(u64) -> Option<u64>) -> Protocol<NoClients<TickingNode>> {
    let node = move |config: &NodeConfig| TickingNode { node: config.node, ticks: 0, of_straggler };
    Protocol::without_clients("ticking", 3, node).faults(&[])
}

#[test]
fn different_digests_fail_a_seed() {
    let stale = ticking(|_| Some(6));
    assert!(violation_of(&stale, "state digests agree").contains("n0 has the digest 7, and n1 has 6"));
}

#[test]
fn a_run_waits_for_a_member_that_recovers_late() {
    let late = ticking(|ticks| (ticks > 80).then_some(7));
    assert!(warnings(&late, 5).is_empty());
    assert!(run(&late, 0).sim_nanos > 7_000_000_000);
    violation_of(&ticking(|ticks| (ticks > 80).then_some(6)), "state digests agree");
}

#[test]
fn a_member_that_never_has_a_digest_is_a_warning() {
    assert_eq!(warnings(&ticking(|_| None), 2), ["no-digest"]);
}

/// Has a digest only in its first incarnation.
struct NeverRecovers(bool);

impl TypedProcess for NeverRecovers {
    type Message = ();

    fn start(&mut self, start: &Start, _: &mut Context<'_, Self>) {
        self.0 = start.incarnation.0 == 1;
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn state_digest(&self) -> Option<u64> {
        self.0.then_some(7)
    }
}

#[test]
fn an_only_member_that_never_has_a_digest_again_is_a_warning() {
    let lone = Protocol::without_clients("lone", 1, |_| NeverRecovers(false)).faults(&[FaultFamily::Crashes]);
    assert!(warnings(&lone, 20).contains(&"no-digest".to_owned()));
}
