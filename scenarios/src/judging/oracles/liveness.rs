//! I19, liveness: once faults have ended, every replica applies a fresh command and all converge, within a stated
//! bound of ten times the largest election timeout and the time that a transfer of the log takes.
//!
//! A replica that is down or has stopped permanently is a violation too. There is one exception, in which the other
//! replicas must continue without it: a fault destroyed durable data on its device, it refuses to serve from that
//! device, and a quorum of voters that do not refuse is left. A replica that reports the loss of its durable state does
//! not vote, but it must still catch up as a learner.
//!
//! A node that is permanently impaired is excused too, as long as the others form a quorum. If they do not, nothing is
//! required.

use super::amnesia::Amnesia;
use super::prefix::StablePrefix;
use super::{Verdict, broken};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::HaltCause;
use seedfast_core::{Duration, Instant, NodeId, PeerSet};

#[derive(Default)]
struct NodeHealth {
    up: bool,
    halted: Option<String>,
    /// Whether the node refuses to serve from a device that a fault destroyed.
    refuses: bool,
    /// Whether its incarnation began before faults ended.
    early: bool,
    /// Whether an impairment is in effect that lasts beyond the heal.
    impaired: bool,
}

/// The state of the nodes, and the deadlines that they have to meet.
pub struct Liveness {
    nodes: Vec<NodeHealth>,
    voters: PeerSet,
    /// The voters and the learner. Nothing is required of other nodes.
    members: PeerSet,
    /// The voters whose promises no candidate can count, because their snapshots are damaged.
    stranded: PeerSet,
    bound: Duration,
    /// When faults ended, or an impairment began or ended after that.
    healed: Option<Instant>,
    /// Clients begin new operations until this time.
    busy: Instant,
    /// When every replica had applied the fresh command.
    satisfied: Option<Instant>,
    /// When the clients had finished.
    quiet: Option<Instant>,
    /// Whether damage may strike any number of nodes, so that no response is required.
    pub(crate) no_node_spared: bool,
}

impl Liveness {
    /// Creates the oracle for `nodes` nodes that have to recover within `bound` after faults end.
    pub fn new(nodes: usize, bound: Duration) -> Self {
        Liveness {
            nodes: (0..nodes).map(|_| NodeHealth::default()).collect(),
            voters: PeerSet::first(nodes),
            members: PeerSet::first(nodes),
            stranded: PeerSet::EMPTY,
            bound,
            healed: None,
            busy: Instant::ZERO,
            satisfied: None,
            quiet: None,
            no_node_spared: false,
        }
    }

    /// Records the latest configuration.
    pub fn set_members(&mut self, voters: PeerSet, members: PeerSet) {
        (self.voters, self.members) = (voters, members);
    }

    /// Records that a node started or went down.
    pub fn lifecycle(&mut self, node: NodeId, up: bool) {
        let node = &mut self.nodes[usize::from(node.0)];
        // A node that stopped permanently stays stopped until its next incarnation.
        *node = NodeHealth {
            up,
            halted: None,
            refuses: !up && node.refuses,
            early: up && self.healed.is_none(),
            impaired: node.impaired,
        };
    }

    /// Configures the oracle for damage on any number of nodes, including their snapshots: no response is required.
    pub fn damage_may_affect_every_node(&mut self) {
        self.no_node_spared = true;
    }

    /// Records that the impairment of a node began, or ended if `is` is false.
    pub fn impaired(&mut self, at: Instant, node: NodeId, is: bool) {
        self.nodes[usize::from(node.0)].impaired = is;
        if let Some(healed) = &mut self.healed {
            *healed = at;
        }
    }

    /// The nodes of which an impairment is in effect.
    pub(super) fn impaired_nodes(&self) -> PeerSet {
        (0..self.nodes.len())
            .filter(|node| self.nodes[*node].impaired)
            .map(|node| NodeId(node as u8))
            .collect()
    }

    /// Records the voters that are [stranded](super::stranded).
    pub(super) fn set_stranded(&mut self, stranded: PeerSet) {
        self.stranded = stranded;
    }

    /// Records that clients continue until `at`, whether or not faults have ended.
    pub fn busy_until(&mut self, at: Instant) {
        self.busy = at;
    }

    /// Records that faults have ended.
    pub fn healed(&mut self, at: Instant) {
        self.healed.get_or_insert(at);
    }

    /// Records that no client has a request in flight or will send another one.
    pub fn quiet(&mut self, at: Instant) {
        self.quiet.get_or_insert(at);
    }

    /// Whether faults have ended.
    pub fn is_healed(&self) -> bool {
        self.healed.is_some()
    }

    /// Whether liveness is required at all: a quorum must be left that neither damage nor impairments affect.
    pub fn is_required(&self, amnesia: &Amnesia) -> bool {
        let impaired = self.nodes.iter().any(|node| node.impaired);
        !self.no_node_spared && (!impaired || self.has_quorum(amnesia))
    }

    /// Whether every replica applied the fresh command.
    pub fn is_satisfied(&self) -> bool {
        self.satisfied.is_some()
    }

    /// Whether `node` is running.
    pub fn is_up(&self, node: usize) -> bool {
        self.nodes[node].up
    }

    /// Returns the members that are running, are not impaired and have not stopped permanently.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        let runs = |node: &NodeHealth| node.up && node.halted.is_none() && !node.impaired;
        self.members.iter().map(|node| usize::from(node.0)).filter(move |node| runs(&self.nodes[*node]))
    }

    /// Records that a process stopped permanently at true time `at`.
    ///
    /// # Errors
    /// I19 if faults have ended and nothing excuses the node, or if it refuses a device that no fault damaged.
    pub fn halt(
        &mut self,
        at: Instant,
        node: NodeId,
        cause: HaltCause,
        why: &str,
        amnesia: &Amnesia,
    ) -> Verdict {
        let index = usize::from(node.0);
        self.nodes[index].halted = Some(why.into());
        let is_struck = amnesia.is_struck(index);
        if matches!(cause, HaltCause::Lost | HaltCause::Foreign) && !is_struck {
            return broken("I19", format!("{node} refuses a device that no fault had damaged: {why}"));
        }
        // The device itself may report the damage as a permanent error, and a lost device may be replaced by a wrong
        // one.
        self.nodes[index].refuses |= is_struck && cause != HaltCause::Full;
        // An error that occurred before the heal may reach the process only afterwards, and so may the consequence of a
        // full device. The process is then restarted, and has to continue.
        let early = core::mem::take(&mut self.nodes[index].early)
            && match cause {
                HaltCause::Device => true,
                HaltCause::Full => self.healed.is_none_or(|healed| at <= healed + self.bound),
                HaltCause::Lost | HaltCause::Foreign => false,
            };
        if self.healed.is_some() && !early && !self.is_excused(index, amnesia) {
            return broken("I19", format!("{node} stopped after faults had ended: {why}"));
        }
        Ok(())
    }

    /// Whether the nodes that may vote and are not impaired form a quorum.
    fn has_quorum(&self, amnesia: &Amnesia) -> bool {
        let votes = |node: &usize| {
            let NodeHealth { refuses, impaired, .. } = self.nodes[*node];
            !refuses
                && !impaired
                && !amnesia.is_amnesiac(*node)
                && !self.stranded.contains(NodeId(*node as u8))
        };
        self.voters.iter().map(|node| usize::from(node.0)).filter(votes).count() >= self.voters.majority()
    }

    /// Whether the other nodes have to continue without `node`.
    pub fn is_excused(&self, node: usize, amnesia: &Amnesia) -> bool {
        let NodeHealth { refuses, impaired, .. } = self.nodes[node];
        !self.members.contains(NodeId(node as u8))
            || !self.is_required(amnesia)
            || ((refuses || impaired) && self.has_quorum(amnesia))
    }

    /// Checks whether every replica has applied the fresh command's `slot` by `at`. It has to be called after each
    /// step.
    ///
    /// # Errors
    /// I19 if the bound has passed.
    pub fn look(
        &mut self,
        at: Instant,
        slot: Option<Slot>,
        applied: &StablePrefix,
        amnesia: &Amnesia,
    ) -> Verdict {
        let (Some(healed), None) = (self.healed, self.satisfied) else {
            return Ok(());
        };
        let missing = (0..self.nodes.len()).find(|&node| {
            let has = self.nodes[node].up && slot.is_some_and(|slot| applied.applied(node) >= Some(slot));
            !has && !self.is_excused(node, amnesia)
        });
        let Some(node) = missing else {
            self.satisfied = Some(at);
            return Ok(());
        };
        if at <= healed + self.bound {
            return Ok(());
        }
        let state = match &self.nodes[node] {
            NodeHealth { up: false, .. } => "is down".into(),
            NodeHealth { halted: Some(why), .. } => format!("stopped permanently: {why}"),
            _ => match (slot, applied.applied(node)) {
                (None, _) => "has not applied it, and its slot is unknown".into(),
                (Some(slot), None) => format!("has applied no slot, and the command is in slot {slot}"),
                (Some(slot), Some(last)) => {
                    format!("has applied slot {last}, and the command is in slot {slot}")
                }
            },
        };
        broken(
            "I19",
            format!(
                "{} after faults ended, not every replica has applied the fresh command: n{node} {state}",
                at.since(healed)
            ),
        )
    }

    /// Whether every replica that is not excused is running, and all of them have applied the same slots. Their states
    /// are then equal by I15.
    pub fn converged(&self, applied: &StablePrefix, amnesia: &Amnesia) -> bool {
        let mut wanted = (0..self.nodes.len()).filter(|&node| !self.is_excused(node, amnesia));
        let Some(first) = wanted.next() else { return true };
        let is_running = |node: usize| self.nodes[node].up && self.nodes[node].halted.is_none();
        is_running(first)
            && wanted.all(|node| is_running(node) && applied.applied(node) == applied.applied(first))
    }

    /// Judges the end of the run at `at`.
    ///
    /// # Errors
    /// I19 if the replicas have not converged within the bound after the last client request, or if a client still
    /// waits for a response.
    pub fn finish(
        &mut self,
        at: Instant,
        slot: Option<Slot>,
        applied: &StablePrefix,
        amnesia: &Amnesia,
    ) -> Verdict {
        self.look(at, slot, applied, amnesia)?;
        let Some(healed) = self.healed else {
            return Ok(());
        };
        match self.quiet {
            Some(quiet) if at > quiet.max(healed) + self.bound && !self.converged(applied, amnesia) => {
                let far: Vec<String> = (0..self.nodes.len())
                    .map(|node| applied.applied(node).map_or("none".into(), |slot| slot.to_string()))
                    .collect();
                broken(
                    "I19",
                    format!(
                        "the replicas have not converged: their last applied slots are {}",
                        far.join(", ")
                    ),
                )
            }
            None if at > healed.max(self.busy) + self.bound.times(2) && self.is_required(amnesia) => broken(
                "I19",
                format!("{} after faults ended, a client still waits for a response", at.since(healed)),
            ),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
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
        assert!(is_caught(group.halt(1, HaltCause::Lost)), "no quorum is left");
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
        assert!(is_caught(group.halt(1, HaltCause::Lost)), "one voter is no quorum of three");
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
}
