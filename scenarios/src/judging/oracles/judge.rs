//! Combines all oracles of one run.

use super::acknowledged::Acknowledged;
use super::agreement::Agreement;
use super::amnesia::Amnesia;
use super::answers::MeasuredState;
use super::configurations::Configurations;
use super::digests::Digests;
use super::durability::DurableState;
use super::exactly_once::ExactlyOnce;
use super::liveness::Liveness;
use super::one_value::OneValue;
use super::ownership::Ownership;
use super::prefix::StablePrefix;
use super::reference::ReferenceMachine;
use super::service::ServiceOracles;
use super::stranded::Stranded;
use super::validity::Validity;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use crate::deadlines::Deadlines;
use crate::paxos_scene::least_capacity;
use crate::workload::Workload;
use seedfast_core::id::MAX_NODES;
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::{Incarnation, Instant, NodeId, PeerSet};
use seedfast_sim::schedule::{Fault, Impairment, Schedule, Target};
use seedfast_sim::{ClientId, ClientInput, ClientOutput};

/// The oracles, and the command that liveness is measured with.
pub struct Judge {
    durability: DurableState,
    ownership: Ownership,
    configurations: Configurations,
    /// The number of the configuration that the run has to reach.
    planned: u32,
    one_value: OneValue,
    validity: Validity,
    prefix: StablePrefix,
    agreement: Agreement,
    once: ExactlyOnce,
    digests: Digests,
    acknowledged: Acknowledged,
    amnesia: Amnesia,
    pub(crate) liveness: Liveness,
    stranded: Stranded,
    pub(crate) service: ServiceOracles,
    fresh: Option<CommandSeen>,
}

impl Judge {
    /// Creates the judge of a group of `nodes` voters that receives `commands` commands from clients.
    pub fn new(nodes: usize, deadlines: Deadlines, commands: u64) -> Self {
        Judge {
            durability: DurableState::new(nodes),
            ownership: Ownership::default(),
            configurations: Configurations::new(nodes, PeerSet::first(nodes)),
            planned: 0,
            one_value: OneValue::default(),
            validity: Validity::default(),
            prefix: StablePrefix::new(nodes),
            agreement: Agreement::default(),
            once: ExactlyOnce::default(),
            digests: Digests::default(),
            acknowledged: Acknowledged::default(),
            amnesia: Amnesia::new(nodes),
            liveness: Liveness::new(nodes, deadlines.converged(commands)),
            stranded: Stranded::new(nodes),
            service: ServiceOracles::new(nodes, deadlines),
            fresh: None,
        }
    }

    /// Sets the first voters among the `nodes` nodes, and the number of stop-signs that must be decided.
    pub fn plan_changes(&mut self, nodes: usize, voters: PeerSet, planned: u32) {
        (self.configurations, self.planned) = (Configurations::new(nodes, voters), planned);
        self.liveness.set_members(voters, voters);
    }

    /// Requires of the nodes whose impairments in `schedule` only cut single links that they keep up all the same (I30).
    /// The members must not change, because the voters could shrink to those behind these links.
    pub(crate) fn plan_impairments(&mut self, schedule: &Schedule) {
        let (mut connected, mut cuts) = (PeerSet::first(schedule.nodes.into()), 0);
        for timed in &schedule.faults {
            match timed.fault {
                Fault::Impair {
                    how: Impairment::CannotReceiveFrom(_) | Impairment::CutOffFrom(_), ..
                } => cuts += 1,
                Fault::Impair { target: Target::Node(node), .. } => {
                    connected = connected.without(NodeId(node))
                }
                Fault::Impair { .. } => connected = PeerSet::EMPTY,
                _ => {}
            }
        }
        if cuts < self.configurations.latest().voters.majority() {
            self.service.connected = connected;
        }
    }

    /// Whether a change of the members is outstanding although nothing stands in its way (C2).
    fn awaits_change(&self) -> bool {
        let members = self.configurations.latest();
        let mut learner = members.all.iter().filter(|node| !members.voters.contains(*node));
        let is_able =
            |node: usize| !self.amnesia.is_amnesiac(node) && !self.liveness.is_excused(node, &self.amnesia);
        // A quorum and the learner are a quorum after the promotion too, but an impaired leader may not reach them.
        members.epoch < self.planned
            || (learner.any(|node| is_able(node.0.into())) && !self.service.has_impaired_leader())
    }

    /// Judges one step. The order of the oracles puts causes before their consequences, so that a step that violates
    /// several invariants is reported under the one that explains it best.
    ///
    /// # Errors
    /// The first invariant that the step violates.
    pub fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        self.liveness.unformed = self.liveness.unformed.without(by.node);
        match step {
            ProtocolStep::Prepare { .. } => {
                self.amnesia.see(by, step)?;
                self.ownership.see(by, step)?;
                self.configurations.see(by, step)?;
            }
            ProtocolStep::Leader { .. } => {
                self.amnesia.see(by, step)?;
                self.ownership.see(by, step)?;
            }
            ProtocolStep::Promise { .. } => {
                self.amnesia.see(by, step)?;
                self.durability.see(by, step)?;
                self.configurations.see(by, step)?;
                self.one_value.see(by, step)?;
            }
            ProtocolStep::Propose { .. } => {
                self.amnesia.see(by, step)?;
                self.ownership.see(by, step)?;
                self.configurations.see(by, step)?;
                self.one_value.see(by, step)?;
                self.validity.see(by, step)?;
                self.acknowledged.see(by, step)?;
            }
            ProtocolStep::Accept { .. } | ProtocolStep::Restart { .. } => {
                self.amnesia.see(by, step)?;
                self.durability.see(by, step)?;
                self.one_value.see(by, step)?;
                self.configurations.see(by, step)?;
            }
            ProtocolStep::Amnesiac => {
                self.amnesia.see(by, step)?;
                self.durability.see(by, step)?;
            }
            ProtocolStep::Snapshot { .. } => {
                self.durability.see(by, step)?;
                self.digests.see(by, step)?;
            }
            ProtocolStep::Install { .. } => {
                self.durability.see(by, step)?;
                self.prefix.see(by, step)?;
                self.digests.see(by, step)?;
            }
            ProtocolStep::Trim { .. } => {
                self.durability.see(by, step)?;
                self.configurations.see(by, step)?;
            }
            ProtocolStep::Decide { .. } => self.decided(by, step)?,
            ProtocolStep::Apply { .. } => {
                self.decided(by, step)?;
                self.durability.see(by, step)?;
                self.once.see(by, step)?;
                self.digests.see(by, step)?;
            }
            ProtocolStep::StopSign { .. }
            | ProtocolStep::Configure { .. }
            | ProtocolStep::RemoteVote { .. }
            | ProtocolStep::RegionClosed { .. } => self.configurations.see(by, step)?,
            ProtocolStep::Halt { cause, why } => {
                self.liveness.halt(by.at, by.node, *cause, why, &self.amnesia)?
            }
            ProtocolStep::StepDown { .. }
            | ProtocolStep::Ask { .. }
            | ProtocolStep::Read { .. }
            | ProtocolStep::Refused { .. }
            | ProtocolStep::Durable { .. } => {}
        }
        self.stranded.see(by, step);
        self.service.see(by, step)?;
        self.look(by.at)
    }

    fn decided(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        self.prefix.see(by, step)?;
        self.agreement.see(by, step)?;
        self.validity.see(by, step)?;
        let before = self.configurations.latest();
        self.configurations.see(by, step)?;
        let members = self.configurations.latest();
        if members.epoch != before.epoch {
            self.liveness.set_members(members.voters, members.all);
            self.liveness.disturbed(by.at);
            self.service.disturbed(by.at);
            for node in members.all.iter().filter(|node| !before.all.contains(*node)) {
                self.service.joined(by.at, node);
            }
        }
        self.acknowledged.see(by, step)
    }

    /// Judges liveness at true time `at`. It is called after each step, and may be called between steps.
    ///
    /// # Errors
    /// I19 if the bound has passed.
    pub fn look(&mut self, at: Instant) -> Verdict {
        if !self.liveness.is_healed() || self.liveness.is_satisfied() {
            return Ok(());
        }
        self.note_losses();
        let slot = self.fresh.and_then(|command| self.once.slot_of(command));
        self.liveness.look(at, slot, &self.prefix, &self.amnesia)
    }

    /// Passes what damage and impairments mean for quorums to the oracle of liveness.
    fn note_losses(&mut self) {
        let (impaired, struck) = (self.liveness.impaired_nodes(), self.amnesia.struck_nodes());
        let (intact, members) = (PeerSet(!(impaired.0 | struck.0)), self.configurations.latest());
        self.liveness.set_earlier_voters(self.configurations.unfinished(intact));
        // An intact majority has a copy of every decided slot.
        let stranded = if members.voters.and(intact).len() >= members.voters.majority() {
            PeerSet::EMPTY
        } else {
            // Replicas request snapshots only from voters.
            self.stranded.all(
                PeerSet(impaired.0 | !members.voters.0),
                |node| self.amnesia.is_struck(node),
                |node| self.amnesia.is_amnesiac(node),
            )
        };
        self.liveness.set_stranded(stranded);
    }

    /// Judges the service to clients after one of them took a turn at `at`. `waiting` is whether any command is in
    /// flight, and `served` is the number of commands executed since the last call.
    ///
    /// # Errors
    /// The first invariant that is broken.
    pub fn client_moved(&mut self, at: Instant, waiting: bool, served: u64) -> Verdict {
        self.service.served(served);
        if !self.liveness.is_healed() {
            return Ok(());
        }
        self.note_losses();
        if !self.liveness.is_required(&self.amnesia) {
            // Every bound begins anew, also that of I30: a slot may be known only to a node that is cut off.
            self.service.healed(at);
            return Ok(());
        }
        let is_excused = |node| self.liveness.is_excused(node, &self.amnesia);
        let voters = self.configurations.latest().voters;
        let may_vote = |node| {
            !self.amnesia.is_amnesiac(node)
                && voters.contains(NodeId(node as u8))
                && !self.liveness.refuses(NodeId(node as u8))
        };
        self.service.look(at, (waiting, served > 0), &self.prefix, is_excused, may_vote)
    }

    /// Records an input that a client receives.
    pub fn received(&mut self, client: ClientId, input: &ClientInput) {
        self.service.answers.iter_mut().for_each(|answers| answers.received(client, input));
    }

    /// Records an output that a client sends to a node.
    pub fn requested(&mut self, at: Instant, client: ClientId, output: &ClientOutput) {
        self.service.answers.iter_mut().for_each(|answers| answers.sent(at, client, output));
    }

    /// Records that a client sends a command: it may appear in the log from now on.
    pub fn sent(&mut self, command: CommandSeen) {
        self.validity.sent(command);
    }

    /// Records that a client received the response to a command.
    ///
    /// # Errors
    /// I12 if no node had decided the command.
    pub fn acknowledge(&mut self, command: CommandSeen) -> Verdict {
        self.acknowledged.acknowledge(command, &self.once)
    }

    /// Sets the command that every replica has to apply after faults end.
    pub fn fresh(&mut self, command: CommandSeen) {
        self.fresh = Some(command);
    }

    /// Records that a node started or went down.
    pub fn lifecycle(&mut self, node: NodeId, incarnation: Incarnation, up: bool) {
        self.liveness.lifecycle(node, up);
        self.prefix.started(node, incarnation);
        if !up {
            self.service.down(node);
            self.stranded.down(node);
        }
    }

    /// Records that a fault destroyed durable state of `node`. The node may then refuse to serve from its device or, if
    /// the device was replaced, report that it lost its state. Without this record, either is a violation.
    pub fn struck(&mut self, node: NodeId) {
        self.amnesia.struck(node);
        self.durability.struck(node);
    }

    /// Records that faults may have taken an update from both metadata copies of `node`.
    pub(crate) fn may_lose_metadata_update(&mut self, node: NodeId) {
        self.durability.may_lose_metadata_update(node);
    }

    /// Configures the judge for clients behind byte streams: the response time of single requests is not judged.
    pub fn clients_are_behind_streams(&mut self) {
        self.service.answers = None;
    }

    /// Configures the judge for the size of the state, which the leader has to measure if `workload` hides it.
    pub(crate) fn plan_quota(&mut self, workload: &Workload) {
        if let Some(answers) = self.service.answers.as_mut().filter(|_| workload.sizeless > 0) {
            answers.measured = Some(MeasuredState::new(least_capacity(workload)));
        }
    }

    /// Records the true size of the state, if the leader has to measure it.
    pub(crate) fn note_size(&mut self, machine: &dyn ReferenceMachine) {
        if let Some(state) = self.service.answers.as_mut().and_then(|answers| answers.measured.as_mut()) {
            state.len = machine.snapshot_len().unwrap_or(0);
        }
    }

    /// Configures the judge for damage on any number of nodes: no quorum may be left, so no response is required.
    pub fn damage_may_affect_every_node(&mut self) {
        self.liveness.damage_may_affect_every_node();
    }

    /// Configures the judge for servers that serve only after all founders have met.
    pub(crate) fn await_forming(&mut self) {
        self.liveness.unformed = PeerSet::first(MAX_NODES);
    }

    /// Records that faults have ended.
    pub fn healed(&mut self, at: Instant) {
        self.liveness.healed(at);
        self.service.healed(at);
    }

    /// Records that the impairment of a node began, or ended if `is` is false.
    pub fn impaired(&mut self, at: Instant, node: NodeId, is: bool) {
        self.liveness.impaired(at, node, is);
        self.service.impaired(at, node, is);
    }

    /// Records that clients begin new operations until `at`.
    pub fn busy_until(&mut self, at: Instant) {
        self.liveness.busy_until(at);
    }

    /// Records that no client has a request in flight or will send another one.
    pub fn quiet(&mut self, at: Instant) {
        self.liveness.quiet(at);
    }

    /// Whether `node` is running.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.liveness.is_up(usize::from(node.0))
    }

    /// Whether there is nothing left to wait for: faults have ended, every replica applied the fresh command, and all
    /// replicas have converged and applied every acknowledged command. An impaired leader may be ahead of replicas that
    /// have converged.
    pub fn is_settled(&self) -> bool {
        self.has_converged()
            && !self.awaits_change()
            && self.acknowledged.missing(self.liveness.running(), &self.prefix).is_none()
    }

    fn has_converged(&self) -> bool {
        let lacks_quorum = || self.liveness.is_healed() && !self.liveness.is_required(&self.amnesia);
        (self.liveness.is_satisfied() || lacks_quorum())
            && self.liveness.converged(&self.prefix, &self.amnesia)
    }

    /// Judges the end of the run.
    ///
    /// # Errors
    /// The invariant that is violated at the end.
    pub fn finish(&mut self, at: Instant) -> Verdict {
        self.note_losses();
        let slot = self.fresh.and_then(|command| self.once.slot_of(command));
        self.liveness.finish(at, slot, &self.prefix, &self.amnesia)?;
        // Only after the replicas had time to converge must every running node have every acknowledged command.
        if self.has_converged() && self.liveness.is_required(&self.amnesia) {
            if self.awaits_change() {
                let epoch = self.configurations.latest().epoch;
                return broken(
                    "C2",
                    format!("a change of the members did not complete: configuration {epoch} is the last"),
                );
            }
            self.service.answers.as_ref().map_or(Ok(()), |answers| answers.finish())?;
            self.acknowledged.finish(self.liveness.running(), &self.prefix, &self.once)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use seedfast_core::Duration;

    fn round_of_paxos() -> Vec<Observed> {
        vec![
            at(0).prepare(b(1, 0), 0),
            at(0).promise(b(1, 0), &[]),
            at(1).promise(b(1, 0), &[]),
            at(0).leader(b(1, 0)),
            at(0).propose(b(1, 0), 0, 7, &[0, 1], &[(1, 1)]),
            at(0).accept(0, b(1, 0), 7),
            at(1).accept(0, b(1, 0), 7),
            at(0).decide(0, 7),
            at(0).apply(0, 7, 5, &[(1, 1)]),
            at(1).decide(0, 7),
            at(1).apply(0, 7, 5, &[(1, 1)]),
        ]
    }

    fn judge() -> Judge {
        let deadlines = Deadlines { election: Duration::from_secs(6), command: Duration::ZERO, refused: 50 };
        let mut judge = Judge::new(3, deadlines, 0);
        (0..3).for_each(|node| judge.lifecycle(NodeId(node), Incarnation(1), true));
        judge.sent(command(1, 1));
        judge
    }

    #[test]
    fn a_correct_round_of_paxos_passes() {
        let mut judge = judge();
        assert_eq!(feed(&round_of_paxos(), |by, step| judge.see(by, step)), Ok(()));
        let snapshots = [at(0).snapshot(1, 5), at(0).trim(1), at(2).snapshot(1, 5), at(2).install(1, 5)];
        assert_eq!(feed(&snapshots, |by, step| judge.see(by, step)), Ok(()));
        assert_eq!(judge.acknowledge(command(1, 1)), Ok(()));
        assert_eq!(judge.finish(Instant::ZERO), Ok(()));
    }

    #[test]
    fn every_oracle_is_connected() {
        let cases = [
            ("I1", vec![at(2).decide(0, 8)]),
            ("I2", vec![at(0).propose(b(1, 0), 1, 9, &[0, 1], &[(4, 4)])]),
            ("I3", vec![at(0).decide(0, 8)]),
            ("I4", vec![at(1).restart(b(1, 0), &[])]),
            ("I5", vec![at(2).accept(0, b(1, 0), 8)]),
            ("I6", vec![at(0).propose(b(1, 0), 1, 9, &[0, 2], &[])]),
            ("I8", vec![at(2).prepare(b(2, 2), 0), at(1).promise(b(2, 2), &[])]),
            ("I9", vec![at(2).prepare(b(1, 0), 0)]),
            ("I10", vec![at(0).propose(b(1, 0), 1, 8, &[0, 1], &[]), at(2).decide(1, 8)]),
            ("I13", vec![at(2).apply(0, 7, 5, &[])]),
            ("I15", vec![at(2).apply(0, 7, 6, &[(1, 1)])]),
            ("I20", vec![at(2).amnesiac()]),
            ("I21", vec![at(0).snapshot(1, 6)]),
            ("I22", vec![at(0).trim(1)]),
            ("I22", vec![at(2).install(1, 5)]),
            ("I3", vec![at(0).snapshot(1, 5), at(0).install(1, 5)]),
            ("I19", vec![at(0).refuses("its device is damaged")]),
        ];
        for (invariant, ending) in cases {
            let mut judge = judge();
            assert_last_breaks(invariant, &[round_of_paxos(), ending].concat(), |by, step| {
                judge.see(by, step)
            });
        }
        let mut judge = judge();
        assert_eq!(judge.acknowledge(command(9, 9)).unwrap_err().invariant, "I12");
        judge.healed(Instant::ZERO);
        let late = [at(0).after_millis(9_000).leader(b(1, 0))];
        assert_last_breaks("I19", &late, |by, step| judge.see(by, step));
        judge.lifecycle(NodeId(0), Incarnation(2), true);
        assert_last_breaks("I19", &[at(0).halt("why")], |by, step| judge.see(by, step));
    }
}
