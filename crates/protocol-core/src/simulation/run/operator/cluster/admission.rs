//! Decides whether a fault, a step of the operator or the loss of a disk takes place.
//!
//! What is withheld changes nothing but a count, so a plan that lists only the rest has the same run.

use super::{OperatedCluster, OperatingRules};
use crate::simulation::run::operator::changes::{MAX_OUTCOMES, MemberUpdate, outcomes};
use crate::simulation::run::operator::client::{OperatorClient, OperatorGoal};
use crate::simulation::statements::operator::{ActionScope, RequestPurpose};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::FaultBudget;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Nanos, OperatorStep, OperatorVerb};

impl OperatedCluster {
    /// Decides whether an entry of the plan takes effect now. `down` returns the nodes that are down or recovering.
    pub(in crate::simulation) fn admit(
        &mut self,
        fault: &Fault,
        budget: &mut FaultBudget,
        down: &dyn Fn() -> PeerSet,
    ) -> bool {
        // A protocol that chooses its members has to look whether a spare is ready.
        let counted = if self.rules.changes_itself { self.running.members() } else { PeerSet(u64::MAX) };
        let down = &|| down().and(counted);
        match fault.strike().map(|strike| (NodeId(strike.node), &strike.effect)) {
            Some((server, StrikeEffect::Operator(step))) if !step.is_restart() => {
                let label = self.take_step(step, server, budget, down);
                let is_taken = label.is_some();
                *self.tally.steps.entry(label.unwrap_or_else(|| "withheld".to_owned())).or_default() += 1;
                is_taken
            }
            Some((node, &StrikeEffect::Wipe { lasts })) => {
                let is_lost = self.lose_disk(node, lasts, &mut |cluster, goal| {
                    cluster.admit_fault(fault, goal, budget, down)
                });
                self.tally.losses += u64::from(is_lost);
                self.tally.withheld_losses += u64::from(!is_lost);
                is_lost
            }
            _ => self.admit_fault(fault, None, budget, down),
        }
    }

    /// Queues a step that has to wait for earlier ones, and returns whether it did.
    pub(in crate::simulation) fn postpones(
        &mut self,
        number: u32,
        strike: &PlannedStrike,
        budget: &FaultBudget,
    ) -> bool {
        let waits = matches!(&strike.effect, StrikeEffect::Operator(step) if step.waits);
        let is_postponed = waits && !(self.waiting.is_empty() && self.is_settled(budget));
        if is_postponed {
            self.waiting.push_back((number, NodeId(strike.node)));
        }
        is_postponed
    }

    /// Takes the next of those steps, once its time has come.
    pub(in crate::simulation) fn due_step(&mut self, budget: &FaultBudget) -> Option<(u32, NodeId)> {
        if self.waiting.is_empty() || !self.is_settled(budget) { None } else { self.waiting.pop_front() }
    }

    /// Whether the operator has reached its goals, and all healthy members have learned of the last change.
    fn is_settled(&self, budget: &FaultBudget) -> bool {
        let decided = self.running.decided.borrow();
        !self.is_changing() && decided.in_use(budget.unhealthy()).all(|members| members == decided.present)
    }

    fn admit_fault(
        &self,
        fault: &Fault,
        goal: Option<OperatorGoal>,
        budget: &mut FaultBudget,
        down: &dyn Fn() -> PeerSet,
    ) -> bool {
        let unhealthy = budget.unhealthy();
        budget.admit(fault, down, &|affected| self.possible_members(goal, unhealthy, affected))
    }

    /// Returns the present members, and those to which the operator's requests may lead, with one further goal.
    fn outcomes(&self, goal: Option<OperatorGoal>) -> Vec<PeerSet> {
        let mut changes = self.client.as_ref().map(OperatorClient::open_changes).unwrap_or_default();
        changes.extend(goal.into_iter().flat_map(OperatorGoal::effects));
        outcomes(self.running.members(), &changes)
    }

    fn possible_members(
        &self,
        goal: Option<OperatorGoal>,
        unhealthy: PeerSet,
        affected: PeerSet,
    ) -> Vec<PeerSet> {
        let decided = self.running.decided.borrow();
        let mut possible = self.outcomes(goal);
        possible.extend(decided.in_use(unhealthy));
        if self.rules.changes_itself {
            // Its next choice is unknown. At worst it has the smallest size, and every affected node that can still join.
            let OperatingRules { candidates, ref counts, .. } = self.rules;
            let eligible = candidates.and_not(decided.ever.and_not(decided.present).and(unhealthy));
            let worst_first = eligible.and(affected).iter().chain(eligible.and_not(affected).iter());
            possible.push(
                worst_first.take(counts[0]).collect::<PeerSet>().or(decided.present.and_not(candidates)),
            );
        }
        possible
    }

    /// Whether the operator may pursue a goal, apart from the limits of faults.
    fn may_request(&self, goal: OperatorGoal) -> bool {
        let Some(client) = &self.client else { return false };
        let barred = if client.spec.reuses_ids { self.destroyed } else { self.destroyed.or(self.dismissed) };
        let is_valid = |change: MemberUpdate| {
            change.nodes().and_not(self.rules.candidates).is_empty()
                && change.adds.and(barred).is_empty()
                && !client.is_replacing(change)
        };
        let (before, after) = (self.outcomes(None), self.outcomes(Some(goal)));
        let has_valid_size =
            |members: &PeerSet| self.rules.counts.contains(&members.and(self.rules.candidates).len());
        goal.effects().all(is_valid)
            && after.len() <= MAX_OUTCOMES
            && after.iter().all(|members| has_valid_size(members) || before.contains(members))
    }

    /// Takes a step if it may be taken, and returns its label in the report.
    fn take_step(
        &mut self,
        step: &OperatorStep,
        server: NodeId,
        budget: &FaultBudget,
        down: &dyn Fn() -> PeerSet,
    ) -> Option<String> {
        let nodes: PeerSet = step.nodes.iter().copied().map(NodeId).collect();
        let (change, label) = match step.does {
            OperatorVerb::SwitchOff => {
                return self.switch_off(nodes, budget).then(|| "nodes switched off".to_owned());
            }
            OperatorVerb::SwitchOn => return self.switch_on(nodes).then(|| "nodes switched on".to_owned()),
            OperatorVerb::Grow | OperatorVerb::Set => unreachable!("a restart is admitted as a fault"),
            _ if !self.servers().contains(server) => return None,
            OperatorVerb::Action => {
                let (name, scope) =
                    self.client.as_ref()?.spec.actions().find(|(name, _)| *name == step.name)?;
                let nodes = if scope == ActionScope::Local { PeerSet::one(server) } else { nodes };
                self.pursue(OperatorGoal::Action(RequestPurpose::Action(name, scope), nodes), server, 0);
                return Some(format!("times `{name}`"));
            }
            OperatorVerb::Add => (MemberUpdate::adding(nodes), "additions"),
            OperatorVerb::Remove => (MemberUpdate::removing(nodes), "removals"),
            OperatorVerb::SetMembers => {
                (MemberUpdate::setting(nodes, self.rules.candidates), "sets of members")
            }
        };
        // A change that holds already is sent only to interrupt its contrary, or as a deliberate repetition.
        let is_needless = !step.once && self.outcomes(None).iter().all(|members| change.holds_in(*members));
        let goal = match step.once || change.holds_in(self.running.members()) {
            true => OperatorGoal::Attempt(change),
            false => OperatorGoal::Change(change),
        };
        let possible = |affected| self.possible_members(Some(goal), budget.unhealthy(), affected);
        if is_needless || !self.may_request(goal) || !budget.allows_members(down(), &possible) {
            return None;
        }
        self.pursue(goal, server, 0);
        Some(label.to_owned())
    }

    fn pursue(&mut self, goal: OperatorGoal, server: NodeId, delay: Nanos) {
        let involved = self.outcomes(None).into_iter().fold(PeerSet::EMPTY, PeerSet::or);
        let takes_sets = self.takes_sets();
        for change in goal.effects() {
            self.dismissed =
                self.dismissed.or(if takes_sets { change.removes.and(involved) } else { change.removes });
            self.switch_on(change.adds);
        }
        if let Some(client) = &mut self.client {
            client.begin(goal, server, delay);
            self.work.wakes = Some(client.timer());
        }
    }

    fn takes_sets(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.spec.has(RequestPurpose::SetMembers))
    }

    fn switch_off(&mut self, nodes: PeerSet, budget: &FaultBudget) -> bool {
        let in_use =
            self.running.decided.borrow().in_use(budget.unhealthy()).fold(PeerSet::EMPTY, PeerSet::or);
        let needed = self.outcomes(None).into_iter().fold(in_use, PeerSet::or);
        let is_allowed = nodes.and(needed.or(self.switched_off).or(self.destroyed)).is_empty();
        if is_allowed {
            self.switched_off = self.switched_off.or(nodes);
        }
        is_allowed
    }

    /// Returns whether any of the nodes was off.
    fn switch_on(&mut self, nodes: PeerSet) -> bool {
        let starts = nodes.and(self.switched_off);
        self.work.starts = self.work.starts.or(starts);
        self.switched_off = self.switched_off.and_not(starts);
        !starts.is_empty()
    }

    /// Destroys the disk of a member, if `admit` accepts that with the goal that follows from it.
    fn lose_disk(
        &mut self,
        node: NodeId,
        delay: Nanos,
        admit: &mut dyn FnMut(&Self, Option<OperatorGoal>) -> bool,
    ) -> bool {
        let members = self.running.members().and_not(self.destroyed);
        if !members.contains(node) && !self.rules.is_scripted {
            return false;
        }
        if self.rules.is_scripted && !self.rules.rejoins && admit(self, None) {
            self.destroyed = self.destroyed.with(node);
            return true;
        }
        let server = members.and(self.servers()).without(node).iter().next();
        if let Some(server) = server.filter(|_| self.rules.replaces)
            && let Some(goal) = self
                .replacements(node)
                .into_iter()
                .find(|goal| self.may_request(*goal) && admit(self, Some(*goal)))
        {
            self.destroyed = self.destroyed.with(node);
            self.restoring = self.restoring.without(node);
            self.pursue(goal, server, delay);
            return true;
        }
        let rejoins = self.rules.rejoins && admit(self, None);
        if rejoins {
            self.rejoined = self.rejoined.with(node);
            self.restoring = self.restoring.with(node);
        }
        rejoins
    }

    /// Returns the ways to replace a node, the preferred one first.
    fn replacements(&self, node: NodeId) -> Vec<OperatorGoal> {
        let (members, candidates) = (self.running.members(), self.rules.candidates);
        let free = candidates.and_not(members).and_not(self.running.impaired.get());
        let mut goals = Vec::new();
        for spare in free.and_not(self.dismissed).iter().chain(free.and(self.dismissed).iter()) {
            let (add, remove) =
                (MemberUpdate::adding(PeerSet::one(spare)), MemberUpdate::removing(PeerSet::one(node)));
            if !self.takes_sets() {
                let (first, second) = if self.rules.removes_first { (remove, add) } else { (add, remove) };
                goals.extend([
                    OperatorGoal::Replacement(first, Some(second)),
                    OperatorGoal::Replacement(second, Some(first)),
                ]);
            } else if candidates.contains(node) {
                goals.push(OperatorGoal::Replacement(
                    MemberUpdate::setting(members.without(node).with(spare), candidates),
                    None,
                ));
            }
        }
        goals
    }
}
