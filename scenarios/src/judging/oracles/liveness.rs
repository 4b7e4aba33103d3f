//! I19, liveness: once faults have ended, every replica applies a fresh command and all converge, within a stated
//! bound of ten times the largest election timeout and the time that a transfer of the log takes.
//!
//! A replica that is down or has stopped permanently is a violation too. There is one exception, in which the other
//! replicas must continue without it: a fault destroyed durable data on its device, it refuses to serve from that
//! device, and a quorum of voters that do not refuse is left. A replica that reports the loss of its durable state does
//! not vote, but it must still catch up as a learner.
//!
//! A node need not keep up while it is impaired. While damage and impairments leave no quorum, no progress is required,
//! and the bound starts again when there is one. Servers that have yet to form their cluster need all founders instead.

#[cfg(test)]
mod tests;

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
    /// The voters of earlier configurations that may have to decide their stop-signs again.
    earlier_voters: Vec<PeerSet>,
    /// The voters and the learner. Nothing is required of other nodes.
    members: PeerSet,
    /// The voters whose promises no candidate can count, because their snapshots are damaged.
    stranded: PeerSet,
    bound: Duration,
    /// When faults ended, or the last time after that at which the bound started again.
    healed: Option<Instant>,
    /// Clients begin new operations until this time.
    busy: Instant,
    /// When every replica had applied the fresh command.
    satisfied: Option<Instant>,
    /// When the clients had finished.
    quiet: Option<Instant>,
    /// Whether damage may strike any number of nodes, so that no response is required.
    pub(crate) no_node_spared: bool,
    /// The servers that may still wait for all founders to meet. One runs its replica only once it has formed.
    pub(super) unformed: PeerSet,
}

impl Liveness {
    /// Creates the oracle for `nodes` nodes that have to recover within `bound` after faults end.
    pub fn new(nodes: usize, bound: Duration) -> Self {
        Liveness {
            nodes: (0..nodes).map(|_| NodeHealth::default()).collect(),
            voters: PeerSet::first(nodes),
            earlier_voters: Vec::new(),
            members: PeerSet::first(nodes),
            stranded: PeerSet::EMPTY,
            bound,
            healed: None,
            busy: Instant::ZERO,
            satisfied: None,
            quiet: None,
            no_node_spared: false,
            unformed: PeerSet::EMPTY,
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
        self.disturbed(at);
    }

    /// Starts the bound again, because other nodes than before may have to apply the fresh command.
    pub(super) fn disturbed(&mut self, at: Instant) {
        (self.healed, self.satisfied) = (self.healed.and(Some(at)), None);
    }

    /// Records the voters of the earlier configurations that still need a quorum.
    pub(super) fn set_earlier_voters(&mut self, voters: Vec<PeerSet>) {
        self.earlier_voters = voters;
    }

    /// Whether `node` refuses to serve from a device that a fault destroyed.
    pub(crate) fn refuses(&self, node: NodeId) -> bool {
        self.nodes[usize::from(node.0)].refuses
    }

    /// Records such a refusal by another group in the same process.
    pub(crate) fn set_refuses(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].refuses = true;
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
        let has_quorum = |voters: &PeerSet| self.has_quorum(*voters, amnesia);
        // One formed server that the others reach suffices for them to form.
        let impaired = self.impaired_nodes();
        let lacks_founder =
            !impaired.is_empty() && self.members.and_not(impaired).and_not(self.unformed).is_empty();
        !self.no_node_spared
            && !lacks_founder
            && has_quorum(&self.voters)
            && self.earlier_voters.iter().all(has_quorum)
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
        // A node that cannot take or fetch a snapshot frees no room, and the promises of later elections use up its reserve.
        let is_full = cause == HaltCause::Full && self.nodes[index].impaired;
        if self.healed.is_some() && !early && !is_full && !self.nodes[index].refuses && !self.no_node_spared {
            return broken("I19", format!("{node} stopped after faults had ended: {why}"));
        }
        Ok(())
    }

    /// Whether the nodes that may vote and are not impaired form a quorum of `voters`.
    fn has_quorum(&self, voters: PeerSet, amnesia: &Amnesia) -> bool {
        let votes = |node: &usize| {
            let NodeHealth { refuses, impaired, .. } = self.nodes[*node];
            !refuses
                && !impaired
                && !amnesia.is_amnesiac(*node)
                && !self.stranded.contains(NodeId(*node as u8))
        };
        voters.iter().map(|node| usize::from(node.0)).filter(votes).count() >= voters.majority()
    }

    /// Whether the other nodes have to continue without `node`.
    pub fn is_excused(&self, node: usize, amnesia: &Amnesia) -> bool {
        let NodeHealth { refuses, impaired, .. } = self.nodes[node];
        !self.members.contains(NodeId(node as u8)) || refuses || impaired || !self.is_required(amnesia)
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
        if !self.is_required(amnesia) {
            self.disturbed(at);
            return Ok(());
        }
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
