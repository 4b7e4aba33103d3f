//! One run of a protocol: connects its nodes, clients and judges to the world. `verdict` decides whether it has failed.

use super::ages::RunAges;
use super::branches::RareBranches;
use super::byzantine::{ByzantineNode, LieMaker};
use super::clients::SimulatedClients;
use super::costs::CostJudge;
use super::digests::DigestJudge;
use super::early_end::SettlingRun;
use super::full_stack::{ClientLinks, StackNode, stored_members};
use super::host::deep::with_nesting;
use super::messaging::change_link_timeout;
use super::nodes::{RunningNodes, TYPED_EVENT};
use super::operator::OperatedCluster;
use super::slow_settings::SlowSettings;
use super::traffic::ProtocolTraffic;
use super::upgrade::RunBuilds;
use super::watched::WatchedProcess;
use crate::definition::ProtocolDefinition;
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::statements::RecoveringNodes;
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::{
    Duration, Geometry, Incarnation, Instant, NodeId, ObservationKind, PeerSet, Process,
};
use seedfast_harness::reporting::TimeScale;
use seedfast_harness::{FaultBudget, ProcessObserver};
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::otlp::ExportDecoder;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Damage, FailureRecord, Formatted, Nanos, NodeStarts, NodeTraffic,
    ProcessHost, Progress, Scene, SceneOptions, SceneReport, ScheduleSteering, Seen, StormThreshold,
    Violation,
};
use seedfast_typed::{LINK_TIMEOUT, STEP};
use std::rc::Rc;

/// Returns the step by which a run is extended while its clients or its judges are not done.
pub(super) fn extension(phases: &RunPhases) -> Duration {
    // A control run may wait for days.
    Duration::from_millis(100).max(Duration::from_nanos(phases.control.final_wait / 8))
}

pub(in crate::simulation) struct ProtocolScene {
    pub(super) observer: ProcessObserver,
    pub(super) has_line_judges: bool,
    /// Whether a judge could read the clocks of the nodes.
    pub(super) has_own_judge: bool,
    pub(super) has_judges: bool,
    pub(super) digests: DigestJudge,
    pub(super) definition: ProtocolDefinition,
    pub(super) faulty_link_timeout: Duration,
    pub(super) config: NodeConfig,
    /// The devices of each node.
    pub(super) devices: Vec<Formatted>,
    pub(super) ages: RunAges,
    pub(super) branches: Option<RareBranches>,
    /// Present if the run lasts only until its judges are satisfied.
    pub(super) early_end: Option<SettlingRun>,
    pub(in crate::simulation) running: Rc<RunningNodes>,
    pub(super) has_small_limits: bool,
    pub(super) clients: Option<Box<dyn SimulatedClients>>,
    /// The connections of each client, in the full stack.
    pub(super) links: Vec<ClientLinks>,
    pub(super) budget: FaultBudget,
    pub(super) tolerates_lasting_faults: bool,
    /// `None` in a run with fixed members, no operator and no lost disks.
    pub(super) operated: Option<OperatedCluster>,
    pub(super) recovering: Vec<RecoveringNodes>,
    pub(super) has_max_down: bool,
    /// Present if the protocol states `byzantine`.
    pub(super) lies: Option<LieMaker>,
    /// Whether a kind of seed has drawn the plan, and no script or exploration.
    pub(super) is_searched: bool,
    /// What no seed tests for lack of a declaration.
    pub(super) untested: String,
    pub(super) recovery: Nanos,
    pub(super) time_scale: Option<TimeScale>,
    pub(super) extension: Duration,
    /// Present if a deployed value is outside of the simulated range of its setting.
    pub(super) slow_settings: Option<SlowSettings>,
    /// Whether this is a control run for a stall. The run that it is a control of has all other judges.
    pub(super) judges_only_stalls: bool,
    pub(super) healed: Option<Instant>,
    pub(super) failures: Vec<FailureRecord>,
    pub(super) costs: CostJudge,
}

impl ProtocolScene {
    fn is_full_stack(&self) -> bool {
        self.config.has_transport
    }

    /// Shows the judges which nodes need not keep up.
    pub(super) fn excuse_impaired(&mut self) {
        let destroyed = self.operated.as_ref().map(OperatedCluster::destroyed).unwrap_or_default();
        let impaired = self.budget.impaired().all.or(destroyed);
        self.running.impaired.set(impaired);
        // Judges of lines have no other way to follow the members.
        self.observer.set_impaired(self.excused().or(self.all_nodes().and_not(self.running.members())));
        // A node may halt because it reaches no other, or because its device does not respond.
        impaired.iter().for_each(|node| self.running.set_broken(node));
    }

    /// Returns the impaired nodes, and those that may wait for them to recover their data.
    pub(super) fn excused(&self) -> PeerSet {
        let waiting = self.operated.as_ref().map(OperatedCluster::unable_to_recover).unwrap_or_default();
        self.running.impaired.get().or(waiting)
    }

    pub(super) fn builds_if_old(&self, node: NodeId) -> Option<&RunBuilds> {
        self.running.builds.get().filter(|builds| builds.old_nodes().contains(node))
    }

    pub(super) fn all_nodes(&self) -> PeerSet {
        self.running.decided.borrow().all_nodes()
    }

    /// Returns what the next incarnation of a node is created from.
    fn config_of(&self, node: NodeId) -> NodeConfig {
        let origin = self.operated.as_ref().map_or(NodeOrigin::Founder, |cluster| cluster.origin(node));
        let mut config = NodeConfig { node, origin, ..self.config.clone() };
        let slot = self.running.slot(node);
        config.settings.extend(slot.record.borrow().settings.clone());
        config.present_members = match self.is_full_stack() {
            true => stored_members(&self.running, &config),
            false => slot.record.borrow().last_members.unwrap_or(self.running.members()),
        };
        config
    }
}

impl Scene for ProtocolScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let config = self.config_of(node);
        let mut process = match self.builds_if_old(node) {
            Some(builds) => builds.old_process(&self.definition, &config),
            None => self.running.watch_panics(node, || self.definition.process(&config)),
        };
        if let Some(branches) = &self.branches {
            process.set_branch_oracle(branches.oracle(node));
        }
        let process = WatchedProcess::new(self.running.clone(), node, process);
        with_nesting(self.definition.nesting, || match self.is_full_stack() {
            true => Box::new(StackNode::new(process, &self.definition, config)),
            false => Box::new(process),
        })
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        let devices = &self.devices[usize::from(node.0)];
        self.builds_if_old(node)
            .map_or_else(|| devices.clone(), |builds| builds.old_device(node, devices[0].0))
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        let is_detectable =
            self.definition.group_of(damage.node).formatter.is_some() || self.running.may_damage(damage);
        let is_allowed = is_detectable && self.budget.allows_damage(damage.node);
        if is_allowed {
            self.running.set_broken(damage.node);
        }
        is_allowed
    }

    fn replacement_devices(&mut self, node: NodeId, lost: &[Geometry]) -> Formatted {
        self.excuse_impaired();
        self.running.judges.borrow_mut().specifications.lose_data(node);
        if self.operated.as_ref().is_some_and(|cluster| cluster.origin(node) == NodeOrigin::LostData) {
            let devices = self.devices(node);
            self.running.replace_disk(node, &devices[0].0);
            return devices;
        }
        self.running.set_broken(node);
        lost.iter().map(|geometry| (*geometry, Vec::new())).collect()
    }

    fn reuses_operation_numbers(&self) -> bool {
        true
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        if let Some(script) = self.running.script.get().filter(|script| script.borrow().client == client) {
            return script.borrow_mut().receive(input);
        }
        if self.definition.changes_members
            && let Some(clients) = &mut self.clients
        {
            // During the faults they also try former members, as clients with an outdated list do.
            let decided = self.running.decided.borrow();
            let known = if self.healed.is_some() { decided.present } else { decided.ever };
            let is_changing = self.operated.as_ref().is_some_and(OperatedCluster::is_changing);
            clients.follow(self.definition.servers(known.and_not(self.running.byzantine())), is_changing);
        }
        let mut turn = |input, out: &mut dyn ClientOutbox| match (&mut self.operated, &mut self.clients) {
            (Some(cluster), _) if cluster.client_id() == Some(client) => {
                cluster.turn(now.as_nanos(), input, out)
            }
            (_, Some(clients)) => clients.turn(client.0.into(), now.as_nanos(), input, out),
            _ => Ok(()),
        };
        self.running.host.begin_client_turn(now);
        let verdict = match self.links.get_mut(usize::from(client.0)) {
            Some(links) => links.turn(&mut turn, now, input, out),
            None => turn(input, out),
        };
        if let Err(failure) = verdict {
            self.failures.push(*failure);
        }
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        if let Some(script) = self.running.script.get() {
            script.borrow_mut().observe(seen);
        }
        if let Some(export) = self.running.export.get() {
            export.borrow_mut().observe(seen, &self.running.judges.borrow().specifications);
        }
        self.running.builds.get().inspect(|builds| builds.observe(seen));
        let is_step = seen.kind == STEP && self.running.has_steps();
        if !is_step && seen.kind != TYPED_EVENT {
            if self.has_line_judges && (self.operated.is_some() || self.definition.changes_members) {
                self.excuse_impaired();
            }
            let failures = self.judge_line(seen);
            self.failures.extend(failures);
            return FailureRecord::verdict(&self.failures);
        }
        // Steps are judged here in the full stack too, so that a specification sees exactly those of the trace.
        if is_step {
            self.running.judge_step(seen);
        } else if !self.is_full_stack() {
            self.running.judge_event(seen.at, seen.node, seen.bytes);
        }
        self.verdict_of_turns()
    }

    fn before_turn(&mut self, at: Instant) {
        self.running.inner.borrow_mut().now = at;
        self.running.host.now.set(at);
        self.branches.iter().for_each(|branches| branches.set_time(at));
    }

    fn after_turn(&mut self, node: NodeId, _: &dyn Process) -> Result<(), Violation> {
        // The full stack has judged the turns and events within its loop.
        if !self.is_full_stack() {
            self.running.judge_turn(node);
        }
        if let Some(cluster) = &mut self.operated {
            cluster.after_turn(node, &mut self.budget);
        }
        self.verdict_of_turns()
    }

    fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        if let Some(export) = self.running.export.get() {
            export.borrow_mut().lifecycle(at, node, incarnation, up);
        }
        self.running.slot(node).record.borrow_mut().incarnation = incarnation.0;
        if !up {
            self.digests.note_stop(&self.running, node);
            self.running.slot(node).record.borrow_mut().last_members = Some(self.running.members());
            self.running.stop(node);
            self.budget.stopped(node);
        }
        self.observer.strikes.ended(node);
    }

    fn focus(&self) -> Option<NodeId> {
        // The edits of a program that was written before `tolerates` existed expect the first node.
        self.running.busiest_member().filter(|_| self.tolerates_lasting_faults)
    }

    fn impaired(&mut self, _: Instant, _: NodeId, _: bool) {
        self.excuse_impaired();
    }

    fn healed(&mut self, at: Instant) {
        self.healed = Some(at);
        change_link_timeout(&mut self.definition, &self.running, LINK_TIMEOUT);
        self.observer.healed(at);
        self.running.healed();
        self.branches.iter().for_each(|branches| branches.silence(Nanos::MAX));
        self.running.each_byzantine(ByzantineNode::heal);
        if let Some(cluster) = &mut self.operated {
            cluster.healed(&self.budget);
        }
        if let Some(clients) = &mut self.clients {
            clients.healed(self.budget.impaired().cut_off);
            clients.meter().healed(at.as_nanos());
        }
    }

    fn progress(&self) -> Progress {
        // A client's turn cannot return a violation, so `finish` does.
        if self.failures.is_empty() && !self.running.is_over() { Progress::Continue } else { Progress::Done }
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        self.judge_end(at)
    }

    fn evidence(&self, _: Instant, evidence: &mut Evidence) {
        let judges = self.running.judges.borrow();
        judges.evidence(evidence);
        // The report shows each size beside its usual limit.
        if !self.has_small_limits && !self.has_larger_device() {
            self.running.sizes.borrow().evidence(evidence);
        }
        if self.is_full_stack() {
            let unit = if self.running.is_cut_short() { "runs cut short" } else { "runs" };
            evidence.of("full stack").count(unit, 1);
        }
        // After a slow run, their checker has counted the late writes as lost.
        if let Some(clients) = self.clients.as_ref().filter(|_| !self.was_too_slow()) {
            evidence.merge(clients.evidence());
        }
        if !self.has_judges {
            let (what, remedy) = match self.clients {
                Some(_) => (
                    "the clients are `unchecked`, so only a stall or a panic could have failed a run",
                    "give the workload a model, or add an `invariant` or a `specification`",
                ),
                None => ("only a panic could have failed a run", "add `clients` or an `invariant`"),
            };
            evidence
                .of("judges")
                .expect(WarningKind::NoJudges, self.digests.has_compared(), || Doubt::new(what, remedy));
        }
        self.digests.evidence(evidence);
        self.branches.iter().for_each(|branches| branches.evidence(evidence));
        self.running.host.evidence(evidence);
        self.running.builds.get().inspect(|builds| builds.evidence(evidence));
        self.budget.evidence(evidence);
        self.add_ages(evidence);
        self.add_readiness_note(evidence);
        if self.lies.is_some() {
            self.running.byzantine_evidence(evidence, self.is_searched);
        }
        if let Some(cluster) = &self.operated {
            cluster.evidence(evidence);
        }
        if let Some(slow) = &self.slow_settings {
            slow.evidence(evidence);
        }
        if !self.untested.is_empty() {
            evidence.set_untested(self.untested.clone());
        }
        if let Some(scale) = self.time_scale {
            scale.add_to(evidence);
        }
        self.costs.evidence(evidence);
        // It comes last, because it removes the warnings that are allowed.
        self.observer.evidence(evidence);
    }

    fn history(&self) -> String {
        self.clients.as_ref().map(|clients| clients.history()).unwrap_or_default()
    }

    fn options(&self) -> SceneOptions {
        SceneOptions {
            needs_time_of_turns: self.is_full_stack()
                || self.has_own_judge
                || self.lies.is_some()
                || self.branches.is_some()
                || self.running.host.panics.has_excuse(),
            checks_every_turn: true,
            storm_threshold: (!self.costs.allows_storms && !self.is_full_stack())
                .then_some(StormThreshold::Strict),
            ..SceneOptions::default()
        }
    }

    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        Some(self)
    }

    fn starts(&mut self) -> Option<&mut dyn NodeStarts> {
        Some(self)
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl NodeStarts for ProtocolScene {
    fn is_switched_off(&self, node: NodeId) -> bool {
        !self.all_nodes().contains(node)
            || self.operated.as_ref().is_some_and(|cluster| cluster.is_switched_off(node))
    }

    fn sabotaged_devices(&mut self, node: NodeId) -> Option<Formatted> {
        self.lose_disk(node)
    }

    fn process_host(&self) -> Option<Rc<dyn ProcessHost>> {
        Some(self.running.host.clone())
    }
}

impl SceneReport for ProtocolScene {
    fn traffic_counted(&mut self, traffic: NodeTraffic) {
        // In the full stack the world has counted the chunks of streams, and small limits split messages.
        self.costs.is_left_out = self.is_full_stack() || self.has_small_limits;
        // What an operator or a lost disk causes is no cost of the requests.
        self.costs.is_left_out |= self.operated.as_ref().is_some_and(OperatedCluster::has_intervened);
        // A budget is stated for the length and the requests of a seed.
        self.costs.is_left_out |= self.running.script.get().is_some();
        // It is stated for this build.
        self.costs.is_left_out |= self.running.builds.get().is_some();
        // A rare branch may be wasteful.
        self.costs.is_left_out |= self.branches.as_ref().is_some_and(RareBranches::has_taken_any);
        self.costs.traffic = traffic;
    }

    fn take_failures(&mut self) -> Vec<FailureRecord> {
        let remark = self.running.host.panics.remark();
        for failure in &mut self.failures {
            // It comes before the states of the nodes, because a report cuts the last lines of a long remark.
            let end_of_line = failure.remark.find('\n').unwrap_or(failure.remark.len());
            failure.remark.insert_str(end_of_line, &remark);
        }
        std::mem::take(&mut self.failures)
    }

    fn collect_events(&mut self) {
        self.running.export.get_or_init(Default::default);
    }

    fn events(&self) -> String {
        self.running.export.get().map(|export| export.borrow().lines.clone()).unwrap_or_default()
    }

    fn describe_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String> {
        let describe = || self.running.judges.borrow().specifications.describe(bytes);
        if kind == STEP { self.definition.nesting.enter(describe) } else { None }
    }

    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        let specifications = self.running.judges.borrow().specifications.clone();
        Some(Rc::new(ProtocolTraffic::new(&self.definition, specifications, self.is_full_stack())))
    }

    fn refusal(&self) -> Option<String> {
        self.running.builds.get()?.refusal()
    }

    fn failure_context(&self) -> String {
        let builds = self.running.builds.get();
        let mut lines = builds.map(|builds| builds.remark(self.all_nodes())).unwrap_or_default();
        self.running.each_byzantine(|node| lines += &node.record.describe());
        lines
    }
}
