//! What the oracle of liveness catches, and what it excuses.

use super::super::testing::*;
use super::*;
use seedfast_core::Incarnation;

const BOUND: Duration = Duration::from_secs(7);

struct Group {
    oracle: Liveness,
    applied: StablePrefix,
    amnesia: Amnesia,
}

/// A healthy group of `nodes` nodes, healed at second 10. Each node has installed a snapshot of everything below
/// slot 3.
fn healed(nodes: u8) -> Group {
    let (mut oracle, mut applied) = (Liveness::new(nodes.into(), BOUND), StablePrefix::new(nodes.into()));
    oracle.healed(second(10));
    (0..nodes).for_each(|node| oracle.lifecycle(NodeId(node), true));
    let story: Vec<Observed> = (0..nodes).map(|node| at(node).install(3, 1)).collect();
    assert_holds(&mut applied, &story);
    Group { oracle, applied, amnesia: Amnesia::new(nodes.into()) }
}

/// A group of three like [`healed`], in which a fault destroyed the durable state of node 0.
fn struck() -> Group {
    let mut group = healed(3);
    group.amnesia.struck(NodeId(0));
    group
}

fn is_caught(verdict: Verdict) -> bool {
    verdict.is_err_and(|violation| violation.invariant == "I19")
}

impl Group {
    fn converged(&self) -> bool {
        self.oracle.converged(&self.applied, &self.amnesia)
    }

    fn apply(&mut self, nodes: &[u8], slot: u64) {
        let story: Vec<Observed> = nodes.iter().map(|&node| at(node).apply(slot, 7, 1, &[])).collect();
        assert_holds(&mut self.applied, &story);
    }

    fn look(&mut self, seconds: u64) -> Verdict {
        self.oracle.look(second(seconds), Some(Slot(3)), &self.applied, &self.amnesia)
    }

    fn finish(&mut self, seconds: u64) -> Verdict {
        self.oracle.finish(second(seconds), Some(Slot(3)), &self.applied, &self.amnesia)
    }

    fn halt(&mut self, node: u8, cause: HaltCause) -> Verdict {
        self.halt_at(11, node, cause)
    }

    fn halt_at(&mut self, seconds: u64, node: u8, cause: HaltCause) -> Verdict {
        self.oracle.halt(second(seconds), NodeId(node), cause, "why", &self.amnesia)
    }
}

#[test]
fn a_cluster_that_applies_and_converges_in_time_is_live() {
    let mut group = healed(2);
    assert_eq!(group.oracle.look(second(11), None, &group.applied, &group.amnesia), Ok(()));
    group.apply(&[0, 1], 3);
    assert_eq!(group.look(12), Ok(()));
    assert!(group.oracle.is_satisfied() && group.converged());
    group.oracle.quiet(second(12));
    assert_eq!(group.finish(60), Ok(()));
}

#[test]
fn a_replica_that_lags_is_down_or_stopped_is_caught_after_the_bound() {
    let mut group = healed(2);
    group.apply(&[0], 3);
    assert_eq!(group.look(17), Ok(()));
    assert!(is_caught(group.look(18)));

    let mut group = healed(2);
    group.apply(&[0, 1], 3);
    group.oracle.lifecycle(NodeId(1), false);
    group.applied.started(NodeId(1), Incarnation(2));
    assert!(group.look(18).unwrap_err().what.contains("n1 is down"));

    for cause in [HaltCause::Device, HaltCause::Foreign, HaltCause::Full, HaltCause::Lost] {
        assert!(is_caught(healed(3).halt(0, cause)));
    }
}

#[test]
fn only_an_incarnation_that_began_before_the_heal_may_stop_after_it() {
    let began_before = || {
        let mut group = healed(3);
        group.oracle.healed = None;
        group.oracle.lifecycle(NodeId(0), true);
        group.oracle.healed(second(10));
        group
    };
    for cause in [HaltCause::Device, HaltCause::Full] {
        let mut group = began_before();
        assert_eq!(group.halt(0, cause), Ok(()));
        group.oracle.lifecycle(NodeId(0), false);
        group.oracle.lifecycle(NodeId(0), true);
        assert!(is_caught(group.halt(0, cause)));
    }
    // An operation on a device may take long to fail. A device that is full reports it soon after the faults, or
    // not at all.
    assert_eq!(began_before().halt_at(60, 0, HaltCause::Device), Ok(()));
    assert!(is_caught(began_before().halt_at(60, 0, HaltCause::Full)));
    for cause in [HaltCause::Lost, HaltCause::Foreign] {
        assert!(is_caught(began_before().halt(0, cause)), "no fault had damaged the device");
    }
}

#[test]
fn a_replica_that_refuses_a_destroyed_device_is_excused_while_a_quorum_is_left() {
    let mut group = struck();
    assert_eq!(group.halt(0, HaltCause::Lost), Ok(()));
    group.oracle.lifecycle(NodeId(0), false);
    group.apply(&[1, 2], 3);
    assert_eq!(group.look(18), Ok(()));
    assert!(group.converged());
    // If the node starts again and does not refuse, it has to catch up.
    group.oracle.lifecycle(NodeId(0), true);
    assert!(!group.converged());

    let mut group = struck();
    assert!(is_caught(group.halt(0, HaltCause::Full)), "another cause excuses nothing");
    for cause in [HaltCause::Device, HaltCause::Foreign] {
        assert!(is_caught(healed(3).halt(0, cause)), "no fault had damaged the device");
        assert_eq!(struck().halt(0, cause), Ok(()), "it cannot be read, or is the wrong one");
    }
    group.amnesia.struck(NodeId(1));
    assert_eq!(group.halt(0, HaltCause::Lost), Ok(()));
    assert_eq!(group.halt(1, HaltCause::Lost), Ok(()));
    assert!(!group.oracle.is_required(&group.amnesia), "no quorum is left");
}

#[test]
fn a_node_that_lost_its_state_must_catch_up_and_is_no_voter() {
    let amnesiac = || {
        let mut group = struck();
        assert_holds(&mut group.amnesia, &[at(0).amnesiac()]);
        group
    };
    let mut group = amnesiac();
    group.apply(&[1, 2], 3);
    assert!(group.look(18).unwrap_err().what.contains("n0"));
    let mut group = amnesiac();
    group.amnesia.struck(NodeId(1));
    assert_eq!(group.halt(1, HaltCause::Lost), Ok(()));
    assert!(!group.oracle.is_required(&group.amnesia), "one voter is no quorum of three");
}

#[test]
fn replicas_that_never_converge_and_clients_that_wait_for_ever_are_caught() {
    let mut group = healed(2);
    group.apply(&[0, 1], 3);
    group.apply(&[0], 4);
    assert_eq!(group.look(12), Ok(()));
    assert!(group.finish(40).unwrap_err().what.contains("client"));
    group.oracle.quiet(second(12));
    assert!(group.finish(40).unwrap_err().what.contains("converged"));
}

#[test]
fn an_impaired_minority_is_excused_and_an_impaired_majority_excuses_every_node() {
    let mut group = healed(3);
    group.oracle.impaired(second(11), NodeId(0), true);
    group.apply(&[1], 3);
    assert_eq!(group.look(18), Ok(()), "the bound starts at the impairment");
    assert!(group.look(19).unwrap_err().what.contains("n2"));
    group.apply(&[2], 3);
    assert_eq!(group.look(19), Ok(()));
    assert!(group.converged());
    group.oracle.impaired(second(20), NodeId(0), false);
    assert!(!group.converged(), "it must catch up after the impairment");

    let mut group = healed(3);
    group.oracle.impaired(second(10), NodeId(0), true);
    group.oracle.impaired(second(10), NodeId(1), true);
    assert!(!group.oracle.is_required(&group.amnesia));
    assert_eq!((group.look(60), group.finish(60)), (Ok(()), Ok(())));
}

#[test]
fn the_bound_starts_when_clients_stop() {
    let mut group = healed(1);
    group.apply(&[0], 3);
    group.oracle.busy_until(second(40));
    assert_eq!(group.finish(54), Ok(()));
    assert!(group.finish(55).unwrap_err().what.contains("a client still waits"));
}

#[test]
fn the_bound_starts_again_when_a_quorum_returns() {
    let mut group = healed(2);
    group.oracle.impaired(second(10), NodeId(0), true);
    assert_eq!(group.look(30), Ok(()));
    group.oracle.impaired(second(31), NodeId(0), false);
    assert_eq!(group.look(38), Ok(()));
    assert!(is_caught(group.look(39)));
}

#[test]
fn a_node_that_need_not_keep_up_must_not_stop_all_the_same() {
    let mut group = healed(4);
    group.oracle.set_members(PeerSet::first(3), PeerSet::first(3));
    assert!(is_caught(group.halt(3, HaltCause::Device)), "it is no member");
    group.oracle.impaired(second(10), NodeId(0), true);
    assert!(is_caught(group.halt(0, HaltCause::Device)), "no impairment makes a device fail");
    assert_eq!(group.halt(0, HaltCause::Full), Ok(()));
}

#[test]
fn an_earlier_configuration_needs_a_quorum_until_its_stop_sign_is_known() {
    let mut group = healed(3);
    group.oracle.impaired(second(10), NodeId(0), true);
    assert!(group.oracle.is_required(&group.amnesia));
    group.oracle.set_earlier_voters(vec![PeerSet::first(2)]);
    assert!(!group.oracle.is_required(&group.amnesia));
}

#[test]
fn an_impaired_founder_is_an_excuse_only_until_another_server_has_formed() {
    let Group { mut oracle, amnesia, .. } = healed(3);
    oracle.unformed = PeerSet::first(3);
    assert!(oracle.is_required(&amnesia));
    oracle.impaired(second(11), NodeId(2), true);
    oracle.unformed = PeerSet::first(2);
    assert!(!oracle.is_required(&amnesia));
    oracle.unformed = PeerSet::one(NodeId(1));
    assert!(oracle.is_required(&amnesia));
}
