//! The machines of one run: which of them are switched off, have lost their disks, or still recover.

mod admission;

use super::client::{OperatorClient, OperatorView};
use super::tally::{OperatorTally, warn_of_ordinary_request};
use crate::NodeOrigin;
use crate::simulation::plan::existing_nodes;
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::run::clients::ClientVerdict;
use crate::simulation::run::members::listed;
use crate::simulation::run::nodes::{NodePhase, RunningNodes};
use crate::simulation::statements::ProtocolPlanner;
use crate::simulation::statements::operator::{ActionScope, OperatorSpec, RequestPurpose, RestoredCondition};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::FaultBudget;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, FailureName, FailureRecord, Nanos, OperatorStep, OperatorVerb,
    OperatorWork, Plan, PlanKey,
};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// What the protocol and the plan prescribe for one run.
struct OperatingRules {
    founders: PeerSet,
    /// The nodes of the first type, which the operator can add and remove.
    candidates: PeerSet,
    servers: PeerSet,
    /// The numbers of candidates that may be members.
    counts: Vec<usize>,
    changes_members: bool,
    changes_itself: bool,
    /// Whether the script of a directed test takes the place of the operator.
    is_scripted: bool,
    /// What may follow the loss of a disk. A replacement is tried first.
    replaces: bool,
    rejoins: bool,
    removes_first: bool,
    restored: Vec<RestoredCondition>,
}

/// A cluster with an operator, spares or lost disks.
pub(in crate::simulation) struct OperatedCluster {
    rules: OperatingRules,
    running: Rc<RunningNodes>,
    client: Option<OperatorClient>,
    switched_off: PeerSet,
    /// The nodes that have lost their disks, and never return.
    destroyed: PeerSet,
    /// Those that return with new disks, and those among them that still lack their data.
    rejoined: PeerSet,
    restoring: PeerSet,
    /// The nodes whose removal was ever requested.
    dismissed: PeerSet,
    /// The steps that wait for the earlier ones, each with its number in the plan and its receiver.
    waiting: VecDeque<(u32, NodeId)>,
    work: OperatorWork,
    tally: OperatorTally,
}

/// Checks that the operator has the request that a step of a plan needs.
fn check_step(step: &OperatorStep, operator: Option<&OperatorSpec>) -> Result<(), String> {
    let has = |purpose| operator.is_some_and(|operator| operator.has(purpose));
    let fits = |(name, scope)| name == step.name && (scope == ActionScope::Targeted) != step.nodes.is_empty();
    let missing = match step.does {
        OperatorVerb::Add | OperatorVerb::Remove if !has(RequestPurpose::Add) => {
            "`Operator::members`".to_owned()
        }
        OperatorVerb::SetMembers if !has(RequestPurpose::SetMembers) => "`Operator::member_sets`".to_owned(),
        OperatorVerb::Action if !operator.is_some_and(|operator| operator.actions().any(fits)) => {
            format!(
                "the operator's action `{}`, {} a target",
                step.name,
                if step.nodes.is_empty() { "without" } else { "with" }
            )
        }
        _ => return Ok(()),
    };
    Err(format!("the plan needs {missing}: add it again"))
}

/// Prepares a run, unless its plan has fixed members and no operator.
pub(in crate::simulation) fn operated_cluster(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    phases: RunPhases,
    running: &Rc<RunningNodes>,
) -> Result<Option<OperatedCluster>, String> {
    let (spec, schedule) = (&planner.simulation, &plan.schedule);
    let steps = schedule.faults.iter().flat_map(|timed| match timed.fault.effect() {
        Some(StrikeEffect::Operator(step)) => std::slice::from_ref(step),
        Some(StrikeEffect::Triggers(rule)) => &rule.steps,
        _ => &[],
    });
    steps.into_iter().try_for_each(|step| check_step(step, spec.operator.as_ref()))?;
    if !plan.has(&PlanKey::Founders) {
        return Ok(None);
    }
    let is_set = |key| plan.get(&key).is_some_and(|number| number > 0);
    let (all, founders) = (existing_nodes(plan), running.members());
    let rejoins = planner.definition.recovers_lost_data;
    if all != founders && !planner.definition.changes_members {
        return Err("the plan has spare nodes: declare `changes_members` again".to_owned());
    }
    planner.check_spares(plan, founders.len())?;
    let rules = OperatingRules {
        founders,
        candidates: planner.node_groups(schedule.nodes)[0].and(all),
        servers: planner.definition.servers(all),
        counts: planner.member_counts(founders.len() as u8),
        changes_members: planner.definition.changes_members,
        changes_itself: planner.changes_members_itself(),
        is_scripted: plan.has(&PlanKey::Directed),
        replaces: planner.replaces_nodes() && (!rejoins || is_set(PlanKey::ReplacesNodes)),
        rejoins,
        removes_first: is_set(PlanKey::RemovesFirst),
        restored: spec.restored.clone(),
    };
    // It is the last client, so that shrinking removes those of the workload first.
    let client = spec.operator.clone().zip(schedule.clients.checked_sub(1)).filter(|_| !rules.is_scripted);
    Ok(Some(OperatedCluster {
        rules,
        running: running.clone(),
        client: client
            .map(|(spec, id)| OperatorClient::new(ClientId(id), spec, phases, running.arrivals.clone())),
        switched_off: if is_set(PlanKey::LateSpares) { all.and_not(founders) } else { PeerSet::EMPTY },
        destroyed: PeerSet::EMPTY,
        rejoined: PeerSet::EMPTY,
        restoring: PeerSet::EMPTY,
        dismissed: PeerSet::EMPTY,
        waiting: VecDeque::new(),
        work: OperatorWork::default(),
        tally: OperatorTally::default(),
    }))
}

impl OperatedCluster {
    pub(in crate::simulation) fn origin(&self, node: NodeId) -> NodeOrigin {
        match node {
            _ if self.rejoined.contains(node) => NodeOrigin::LostData,
            _ if self.rules.founders.contains(node) => NodeOrigin::Founder,
            _ => NodeOrigin::Spare,
        }
    }

    /// Returns the nodes to which the operator sends requests.
    fn servers(&self) -> PeerSet {
        self.rules.servers.and_not(self.running.byzantine())
    }

    pub(in crate::simulation) fn is_switched_off(&self, node: NodeId) -> bool {
        self.switched_off.or(self.destroyed).contains(node)
    }

    pub(in crate::simulation) fn destroyed(&self) -> PeerSet {
        self.destroyed
    }

    pub(in crate::simulation) fn take_work(&mut self) -> OperatorWork {
        std::mem::take(&mut self.work)
    }

    pub(in crate::simulation) fn client_id(&self) -> Option<ClientId> {
        self.client.as_ref().map(|client| client.id)
    }

    pub(in crate::simulation) fn turn(
        &mut self,
        now: Nanos,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        let members = self.running.members();
        let servers = members.and(self.servers()).and_not(self.destroyed);
        let view = OperatorView { now, members, servers, has_waiting_steps: !self.waiting.is_empty() };
        self.client.as_mut().map_or(Ok(()), |client| client.turn(view, input, out))
    }

    /// Returns whether a node has its data again, if it runs and the protocol has stated that for its type.
    fn is_restored(&self, node: NodeId) -> Option<bool> {
        let slot = Some(self.running.slot(node)).filter(|slot| slot.phase.get() == NodePhase::Running)?;
        self.rules.restored.iter().find_map(|condition| (condition.holds)(slot.borrow().state()))
    }

    /// Returns the nodes that lack their data while a member is impaired. A recovery may need a response of every member.
    pub(in crate::simulation) fn unable_to_recover(&self) -> PeerSet {
        let is_whole = self.running.impaired.get().and(self.running.members()).is_empty();
        if is_whole { PeerSet::EMPTY } else { self.restoring }
    }

    #[inline]
    pub(in crate::simulation) fn after_turn(&mut self, node: NodeId, budget: &mut FaultBudget) {
        if self.restoring.contains(node) && self.is_restored(node) == Some(true) {
            self.restoring = self.restoring.without(node);
            self.tally.restored += 1;
            budget.restored(node);
        }
    }

    pub(in crate::simulation) fn healed(&mut self, budget: &FaultBudget) {
        self.waiting.clear();
        if self.rules.changes_itself {
            // It may have chosen any of them.
            self.switched_off = PeerSet::EMPTY;
        }
        if let Some(client) = &mut self.client {
            client.healed(self.running.members(), budget.unhealthy().or(budget.impaired().all));
        }
    }

    /// Whether the operator has sent a request, or a disk was lost.
    pub(in crate::simulation) fn has_intervened(&self) -> bool {
        self.tally.losses > 0 || self.client.as_ref().is_some_and(|client| client.counts.requests > 0)
    }

    pub(in crate::simulation) fn is_changing(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.unfinished().is_some())
    }

    pub(in crate::simulation) fn last_progress(&self) -> Nanos {
        self.client.as_ref().map_or(0, |client| client.last_progress)
    }

    /// Returns what is still awaited after the faults, as the failure that it is after this time under these conditions.
    pub(in crate::simulation) fn outstanding(&self, time: Duration, faults: &str) -> Option<FailureRecord> {
        let members = self.running.members();
        if let Some(attempt) = self.client.as_ref().and_then(OperatorClient::unfinished) {
            let mut what = format!(
                "a change has not completed after {time:?} {faults}: the members are {}, and the last request was {attempt}",
                listed(members)
            );
            if self.running.decided.borrow().changes() == 0 {
                what += "; no node has reported any change with `cx.set_members`";
            }
            return Some(
                FailureRecord::new(FailureName::ChangeOfMembers, what)
                    .quoting(attempt)
                    .naming(members.iter()),
            );
        }
        let node = self.restoring.and(members).iter().find(|node| self.is_restored(*node) == Some(false))?;
        (!self.unable_to_recover().contains(node)).then(|| {
            FailureRecord::new(
                FailureName::LostData,
                format!("{node} has not recovered the data of its lost disk after {time:?} {faults}"),
            )
            .naming([node])
        })
    }

    pub(in crate::simulation) fn evidence(&self, evidence: &mut Evidence) {
        let changes = self.rules.changes_members.then(|| self.running.decided.borrow().changes());
        self.tally.evidence(self.client.as_ref(), changes, evidence);
        if let Some(client) = &self.client {
            warn_of_ordinary_request(client, evidence);
        }
    }
}
