//! The faults of one run: which of them the statements admit, those that only the scene can execute, and how long the
//! run continues after them.

use super::byzantine::ByzantineNode;
use super::focus;
use super::messaging::change_link_timeout;
use super::operator::OperatedCluster;
use super::scene::ProtocolScene;
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{
    FailureName, FailureRecord, Fault, FaultCategory, FaultDescription, FaultExecutor, OperatorVerb,
    OperatorWork, Scene, SceneStrike, ScheduleSteering, Violation,
};

impl ProtocolScene {
    /// Whether a fault keeps within what the protocol has stated. It then counts towards the limits.
    pub(super) fn admit(&mut self, fault: &Fault) -> bool {
        let fault = &focus::resolved(fault, self.focus());
        let builds = self.running.builds.get();
        let is_upgrade = matches!(fault.effect(), Some(StrikeEffect::Upgrade { .. }));
        if !builds.map_or(!is_upgrade, |builds| builds.admits(fault, self.running.members())) {
            return false;
        }
        let description = FaultDescription::of(fault);
        // Only the fault that makes a node Byzantine counts towards a limit. The others need such a node.
        if description.category == FaultCategory::Byzantine && description.outage.is_none() {
            return fault.strike().is_some_and(|strike| self.running.is_byzantine(NodeId(strike.node)));
        }
        let may_disturb_links = match description.category {
            FaultCategory::Disturbance => true,
            FaultCategory::Byzantine | FaultCategory::Operator | FaultCategory::Heal => false,
        };
        if may_disturb_links && self.healed.is_none() {
            change_link_timeout(&mut self.definition, &self.running, self.faulty_link_timeout);
        }
        let step = match fault.strike().map(|strike| (NodeId(strike.node), &strike.effect)) {
            Some((node, StrikeEffect::Operator(step))) => Some((node, step)),
            _ => None,
        };
        if step.is_some_and(|(node, step)| step.is_restart() && !self.may_restart(node, step)) {
            return false;
        }
        let all = self.all_nodes();
        let down = || {
            // A plan makes its nodes Byzantine before any has started.
            if fault.effect() == Some(&StrikeEffect::Byzantine) {
                return PeerSet::EMPTY;
            }
            let state = self.running.state();
            let recovering =
                state.nodes_where(|node| self.recovering.iter().any(|is_recovering| is_recovering(node)));
            let old = builds.filter(|_| self.has_max_down).map(|builds| builds.recovering(&self.running));
            all.and_not(state.running()).or(recovering).or(old.unwrap_or_default())
        };
        match &mut self.operated {
            Some(cluster) => cluster.admit(fault, &mut self.budget, &down),
            // A variation may have taken it from the plan of another seed.
            None if step.is_some_and(|(_, step)| !step.is_restart()) => false,
            None if matches!(fault.effect(), Some(StrikeEffect::Wipe { .. }))
                && (self.definition.changes_members || self.definition.recovers_lost_data) =>
            {
                false
            }
            None => {
                // A protocol may also evict a member in a seed without the operator.
                let unhealthy = self.budget.unhealthy();
                let in_use: Vec<PeerSet> = self.running.decided.borrow().in_use(unhealthy).collect();
                self.budget.admit(fault, &down, &|_| in_use.clone())
            }
        }
    }

    /// Executes the scene's part of a fault that the world injects.
    pub(super) fn execute(&mut self, at: Instant, strike: &PlannedStrike) {
        if let StrikeEffect::Operator(step) = &strike.effect {
            if step.does == OperatorVerb::Set {
                self.change_setting(NodeId(strike.node), step);
            } else if let (OperatorVerb::Grow, Some(bytes)) = (step.does, step.value) {
                self.prepare_growth(NodeId(strike.node), bytes);
            }
        }
        if let StrikeEffect::Quiet { lasts } = strike.effect {
            self.branches.iter().for_each(|branches| branches.silence(at.as_nanos().saturating_add(lasts)));
            self.running.each_byzantine(ByzantineNode::heal);
        }
        let byzantine =
            self.running.slots.get(usize::from(strike.node)).and_then(|slot| slot.byzantine.get());
        match FaultDescription::of_effect(&strike.effect).executor {
            FaultExecutor::Scene(SceneStrike::FailTest(Violation { what, .. })) => {
                // The world ends the run, and this adds the states to its report.
                _ = self.fail(Some(FailureRecord::with_message(FailureName::DirectedTest, what)));
            }
            FaultExecutor::Scene(step @ (SceneStrike::Upgrade | SceneStrike::Rollback)) => {
                self.running.builds.get().inspect(|builds| builds.install(NodeId(strike.node), &step));
            }
            FaultExecutor::Scene(SceneStrike::Byzantine) => self.make_byzantine(NodeId(strike.node)),
            FaultExecutor::Scene(SceneStrike::Lie(rule)) => {
                _ = byzantine.map(|node| node.borrow_mut().begin(at, rule));
            }
            FaultExecutor::Scene(SceneStrike::Forge(to, frame)) => {
                _ = byzantine
                    .map(|node| node.borrow_mut().forge(to.into_iter().map(NodeId).collect(), frame));
            }
            FaultExecutor::World | FaultExecutor::Kernel(_) => {}
        }
    }

    fn make_byzantine(&mut self, node: NodeId) {
        let Some(lies) = self.lies.clone() else { return };
        self.running.slot(node).byzantine.get_or_init(|| ByzantineNode::new(node, lies).into());
        self.excuse_impaired();
        let honest = self.running.members().and_not(self.running.byzantine());
        if let Some(clients) = &mut self.clients {
            let is_changing = false;
            clients.follow(self.definition.servers(honest), is_changing);
        }
    }
}

impl ScheduleSteering for ProtocolScene {
    fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        if self.operated.as_mut().is_some_and(|cluster| cluster.postpones(number, strike, &self.budget)) {
            return None;
        }
        if let (StrikeEffect::Branch { .. }, Some(branches)) = (&strike.effect, &self.branches) {
            branches.arm(number, strike);
            return None;
        }
        self.observer.aim(at, number, strike)
    }

    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        self.observer.strikes.due_strike().or_else(|| self.operated.as_mut()?.due_step(&self.budget))
    }

    fn tolerates(&mut self, fault: &Fault) -> bool {
        self.admit(fault)
    }

    fn struck(&mut self, at: Instant, strike: &PlannedStrike) {
        self.observer.strikes.struck(strike);
        self.execute(at, strike);
    }

    fn take_operator_work(&mut self) -> OperatorWork {
        let work = self.operated.as_mut().map(OperatedCluster::take_work).unwrap_or_default();
        OperatorWork { copies: self.ages.growth.take(), ..work }
    }

    fn take_branch(&mut self) -> Option<(Option<u32>, PlannedStrike)> {
        self.branches.as_ref()?.take_unrecorded()
    }

    // The end of the plan sets no deadline, so shrinking cannot cause a stall by shortening the run.
    fn later_end(&mut self, at: Instant) -> Option<Instant> {
        if self.clients.as_ref().is_some_and(|clients| clients.is_idle()) && self.outstanding().is_none() {
            self.clients.as_mut()?.resume(at.as_nanos());
        }
        let of_clients = self.clients.as_ref().map_or(0, |clients| clients.last_progress());
        let last_progress = of_clients.max(self.operated.as_ref().map_or(0, OperatedCluster::last_progress));
        let settled = self.healed?.as_nanos() + self.observer.grace;
        let deadline = Instant::from_nanos(settled.max(last_progress) + self.recovery);
        let is_waiting = self.outstanding().is_some() || self.digests.is_waiting();
        let halted_after = self.healed.filter(|_| self.running.has_halted());
        let of_lines = self.early_end.as_mut().and_then(|end| end.later(at, &self.observer, halted_after));
        is_waiting.then(|| deadline.min(at + self.extension)).max(of_lines)
    }
}
