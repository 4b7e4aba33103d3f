//! Turns a seed into the plan of a protocol, and a plan into its scene.

use super::ages::{self, existing_nodes};
use super::clients::ClientsSetup;
use super::costs::CostJudge;
use super::digests::DigestJudge;
use super::directed::ScriptInbox;
use super::full_stack::{ClientLinks, SimulatedApplication, WITH_PARKING, WITH_REAL_CLIENT};
use super::host::LibraryHost;
use super::judges::{RunningJudge, RunningJudges};
use super::members::DecidedMembers;
use super::messaging::{SHORTEST_LINK_TIMEOUT, faulty_link_timeout};
use super::nodes::RunningNodes;
use super::phases::{PINNED, RunPhases, TIMEOUTS_PER_RECOVERY};
use super::planner::ProtocolPlanner;
use super::scene::{ProtocolScene, extension};
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::{Geometry, Media, NodeId, PeerSet};
use seedfast_campaign::TimeScale;
use seedfast_harness::sampler::{Draws, environment};
use seedfast_harness::{FaultBudget, ProcessSpec, ProtocolSearch, ValueOrder, add_clients};
use seedfast_runtime::transport;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{
    CLUSTER, Canary, CanaryRun, ClientId, Formatted, HostedRunOptions, KnownFailures, Plan, PlanKey,
    PlanNumbers, Probe, Scenario, Scene, Turns,
};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The share of the seeds with NVM. It completes writes at once, so most races need a disk.
const NVM_PERCENT: u64 = 25;
/// A run is too short to fill a log, so half of the seeds take checkpoints early.
const CHECKPOINT_INTERVALS: [u64; 6] = [0, 0, 0, 4, 12, 40];
/// Number of operations in an exploration, whose size grows with each message.
const EXPLORED_OPERATIONS: u64 = 4;

/// Returns a number of a plan. Plans of earlier releases lack the later settings, so 0 stands for what those did.
fn number(plan: &Plan, key: PlanKey) -> u64 {
    plan.get(&key).unwrap_or_default()
}

impl ProtocolPlanner<'_> {
    pub(super) fn simulated_geometry(&self, plan: &Plan) -> Geometry {
        let drawn = if number(plan, PlanKey::DeviceIsNvm) == 0 { Media::Disk } else { Media::Nvm };
        let small = self.simulation.smallest_device.filter(|_| number(plan, PlanKey::SmallDevice) > 0);
        let size = small.unwrap_or(RunPhases::of(&self.simulation, plan).device_size);
        match self.simulation.media.unwrap_or(drawn) {
            // Each write takes eight times the space, and a log without checkpoints must not fill sooner for that.
            Media::Disk if number(plan, PlanKey::LargeSectors) > 0 && small.is_none() => {
                Geometry { alignment: 4096, ..Geometry::disk(8 * size) }
            }
            Media::Disk => Geometry::disk(size),
            media => Geometry { media, ..Geometry::nvm(size) },
        }
    }

    fn simulated_devices(&self, plan: &Plan, node: NodeId) -> Result<Formatted, String> {
        let geometry = self.geometry_of(plan, node);
        let interval =
            u32::try_from(number(plan, PlanKey::LogCheckpointInterval)).ok().filter(|records| *records > 0);
        Ok(vec![(geometry, self.definition.format_simulated(CLUSTER, node, &geometry, interval)?)])
    }

    pub(super) fn unedited_plan(&self, nodes: u8, search: Option<&ProtocolSearch<'_>>, seed: u64) -> Plan {
        let spec = &self.simulation;
        let draws = Draws::new(spec.processes.name, seed);
        let spares = self.draw_spares(nodes, search.is_some(), &draws);
        let mut plan =
            spec.processes.plan(nodes + spares.unwrap_or_default(), &self.setting_ranges(), search, seed);
        if spares.is_some() {
            plan.set(PlanKey::Founders, nodes.into());
        }
        self.set_kinds(&mut plan);
        let mut draw = draws.of("devices");
        plan.set(PlanKey::LogCheckpointInterval, draw.one_of(&CHECKPOINT_INTERVALS));
        if spec.media.is_none() {
            plan.set(PlanKey::DeviceIsNvm, draw.percent(NVM_PERCENT).into());
        }
        let operators = u8::from(spares.is_some() && spec.operator.is_some());
        if let endpoints @ 1.. =
            spec.clients.as_ref().map_or(0, |clients| clients.count).saturating_add(operators)
        {
            add_clients(&mut plan.schedule, &draws, endpoints);
        }
        if let Some(clients) = &spec.clients {
            plan.set(PlanKey::OperationsDrawn, clients.operations);
            plan.set(PlanKey::OperationsKept, clients.operations);
            plan.set(PlanKey::ValueBits, clients.value_bits);
        }
        let schedule = &mut plan.schedule;
        // A message that a real node would drop must not pass here.
        schedule.frame_limit = transport::Limits::DEFAULT.frame;
        schedule.turns = environment::turns(&mut draws.of("turns"));
        plan
    }

    fn edit_plan(&self, plan: &mut Plan, seed: u64) {
        let spec = &self.simulation;
        if spec.has_edits() {
            let mut draw = Draws::new(spec.processes.name, seed).of("edits");
            plan.schedule.edit(|schedule| spec.edit(schedule, &mut draw));
        }
    }
}

impl Scenario for ProtocolPlanner<'_> {
    fn name(&self) -> &'static str {
        self.simulation.pins.name.unwrap_or(self.simulation.processes.name)
    }

    fn about(&self) -> &'static str {
        self.simulation.processes.about
    }

    fn probes(&self) -> Vec<Probe> {
        self.simulation.probes.clone()
    }

    fn known_failures(&self) -> KnownFailures {
        self.simulation.processes.known_failures()
    }

    fn calm(&self) -> PlanNumbers {
        ProcessSpec::calm(&self.setting_ranges())
    }

    fn pinned(&self) -> Vec<&'static str> {
        PINNED.iter().map(String::as_str).collect()
    }

    fn with_parameters(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Option<Result<Box<dyn Scenario>, String>> {
        Some(self.with_pins(name, values).map(|pinned| Box::new(pinned) as _))
    }

    fn plan(&self, seed: u64) -> Plan {
        let spec = &self.simulation;
        let draws = Draws::new(spec.processes.name, seed);
        let mut plan = self.deployed_plan(&draws, seed).unwrap_or_else(|| self.searching_plan(seed));

        self.draw_limits(&mut plan, &draws);
        self.draw_full_stack(&mut plan, &draws);
        self.draw_link_timeout(&mut plan, &draws);
        self.draw_ages(&mut plan, &draws);
        // The wait for readiness can extend a run, so a stored plan without this key keeps its trace.
        plan.set(PlanKey::EndsReady, 0);
        plan.set(PlanKey::StrictStorms, 0);
        plan.set(PlanKey::ComparesDigests, 0);
        // Other judges than those of lines extend a run until they are satisfied.
        if !spec.processes.judges.is_empty() {
            plan.schedule.end += RunPhases::of(spec, &plan).grace;
        }
        self.edit_plan(&mut plan, seed);
        self.draw_rollout(&mut plan, &draws);
        plan
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        let mut plan = self.unedited_plan(self.usual_size(), None, seed);
        self.edit_plan(&mut plan, seed);
        plan.schedule.turns = Turns::default();
        self.set_link_timeout(&mut plan, SHORTEST_LINK_TIMEOUT);
        if let Some(drawn) = plan.get(&PlanKey::OperationsDrawn) {
            plan.set(PlanKey::OperationsDrawn, drawn.min(EXPLORED_OPERATIONS));
        }
        self.simulation.processes.exploration_scope(&plan)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(self.protocol_scene(plan, seed)?))
    }

    fn canaries(&self) -> Vec<Canary> {
        self.applicable_canaries()
    }

    fn run_canary(&self, canary: Canary, seed: u64) -> CanaryRun {
        self.canary_run(canary, seed).unwrap_or(CanaryRun::NotApplied)
    }
}

impl ProtocolPlanner<'_> {
    pub(super) fn protocol_scene(&self, plan: &Plan, seed: u64) -> Result<ProtocolScene, String> {
        LibraryHost::around(seed, plan.has(&PlanKey::StillClocks), |host| self.hosted_scene(plan, seed, host))
    }

    fn hosted_scene(&self, plan: &Plan, seed: u64, host: Rc<LibraryHost>) -> Result<ProtocolScene, String> {
        let spec = &self.simulation;
        let all = plan.schedule.nodes;
        let founders = plan.get(&PlanKey::Founders).map_or(all, |founders| founders.min(all.into()) as u8);
        self.check_declarations()?;
        self.check_byzantine(plan)?;
        self.check_ages(plan)?;
        self.check_sizes(founders, plan.schedule.clients)?;
        if all > founders {
            plan.schedule.check()?;
        }
        let phases = RunPhases::of(spec, plan);
        let largest = spec.assumptions.sizes.iter().copied().max();
        let size = if largest.is_some() || all > founders { all } else { self.definition.size() as u8 };
        // A family that has no effect on this plan may have one after an edit, or in a larger cluster.
        let has_other_faults = spec.has_edits() || largest > Some(size);
        // It also checks that the plan has every setting.
        let mut observer = spec.processes.observer(size, &self.setting_ranges(), has_other_faults, plan)?;
        observer.grace = phases.grace;
        if spec.pins.is_patient {
            observer.keep_only_deadlines();
        }
        let (nodes, founders) = (existing_nodes(plan), PeerSet::first(founders.into()));

        let allows_caught_panics =
            self.definition.allows_caught_panics || plan.has(&PlanKey::AllowsCaughtPanics);
        host.panics.are_failures.set(!allows_caught_panics);
        let judges = RunningJudges {
            of_states: spec.judges.iter().map(|(name, factory)| RunningJudge::new(name, factory)).collect(),
            specifications: spec.specifications.clone(),
            demands_readiness: plan.has(&PlanKey::EndsReady) && !self.definition.allows_unready_members,
        };
        host.options.set(HostedRunOptions {
            has_conditions_first: plan.has(&PlanKey::ConditionsFirst),
            vacant_ids: plan.vacant_ids(),
            needs_final_time: judges.demands_readiness,
        });
        let running = Rc::new(RunningNodes::new(
            DecidedMembers::new(founders, nodes, self.definition.changes_members || spec.old.is_some()),
            (0..all).map(|id| self.geometry_of(plan, NodeId(id))).collect(),
            judges,
            self.message_limit(plan),
            host,
        ));
        self.assign_builds(plan, seed, &running)?;
        running.inner.borrow_mut().max_message_delay =
            spec.max_message_delays.iter().copied().min().map(super::nanos);
        running.inner.borrow_mut().parks_requests = number(plan, PlanKey::FullStack) >= WITH_PARKING;
        let linked_clients = if phases.is_full_stack { plan.schedule.clients } else { 0 };
        let links: Vec<_> =
            (0..linked_clients).map(|id| ClientLinks::new(ClientId(id), running.arrivals.clone())).collect();
        let has_real_client = number(plan, PlanKey::FullStack) >= WITH_REAL_CLIENT;
        running.inner.borrow_mut().has_real_client = has_real_client;
        let operated = self.operated_cluster(plan, phases, &running)?;
        let operator = operated.as_ref().and_then(|cluster| cluster.client_id());
        let script =
            plan.schedule.clients.checked_sub(1).filter(|_| plan.has(&PlanKey::Directed)).map(ClientId);
        if let Some(client) = script {
            running.script.get_or_init(|| ScriptInbox::new(client).into());
        }
        let workers = script.or(operator).map_or(plan.schedule.clients, |id| id.0);
        let clients = spec.clients.as_ref().filter(|_| workers > 0).map(|clients| {
            let drawn = number(plan, PlanKey::OperationsDrawn)
                .min(clients.operations.saturating_mul(phases.operations_factor));
            let application =
                |id: u8| SimulatedApplication::new(self.definition.name, id, &links[usize::from(id)]);
            let draws = Draws::new(spec.processes.name, seed);
            (clients.factory)(ClientsSetup {
                values: ValueOrder::new(number(plan, PlanKey::ValueBits).min(clients.value_bits), &draws),
                is_patient: number(plan, PlanKey::PatientClients) > 0,
                draws,
                nodes: plan.schedule.nodes,
                servers: self.definition.servers(founders),
                stranded: self.stranded_nodes(&plan.schedule),
                clients: workers.into(),
                phases,
                operations: drawn.saturating_sub(number(plan, PlanKey::OperationsKept)) as usize
                    ..drawn as usize,
                arrivals: running.arrivals.clone(),
                sizes: running.sizes.clone(),
                applications: (0..workers).filter(|_| has_real_client).map(application).collect(),
            })
        });
        let devices =
            |node| if nodes.contains(node) { self.simulated_devices(plan, node) } else { Ok(Vec::new()) };
        Ok(ProtocolScene {
            observer,
            has_line_judges: !spec.processes.judges.is_empty(),
            has_own_judge: spec.has_own_judge,
            has_judges: spec.has_judges(),
            digests: DigestJudge::new(plan.has(&PlanKey::ComparesDigests)),
            definition: self.planned_definition(plan)?,
            faulty_link_timeout: faulty_link_timeout(plan),
            config: NodeConfig {
                origin: NodeOrigin::Founder,
                refounding: None,
                node: NodeId(0),
                nodes: founders,
                present_members: founders,
                settings: self.setting_values(plan),
                has_transport: phases.is_full_stack,
            },
            devices: PeerSet::first(all.into()).iter().map(devices).collect::<Result<_, _>>()?,
            ages: Rc::new(ages::counts_of(plan).into()),
            growth: None,
            links,
            has_small_limits: running.message_limit.is_some() || number(plan, PlanKey::SmallDevice) > 0,
            running,
            clients: clients.transpose()?,
            budget: FaultBudget::new(spec.assumptions.clone(), self.node_groups(all), operated.is_some()),
            operated,
            recovering: spec.recovering.clone(),
            has_max_down: spec.assumptions.max_down.is_some(),
            lies: spec.lies.clone(),
            is_searched: plan.seed_kind().is_some(),
            tolerates_lasting_faults: spec.assumptions.lasting.is_some(),
            untested: self.untested(),
            recovery: phases.recovery + TIMEOUTS_PER_RECOVERY * phases.control.patience,
            judges_only_stalls: spec.pins.is_patient,
            time_scale: TimeScale::of_plan(plan),
            extension: extension(&phases),
            slow_settings: self.slow_settings(plan, seed, phases.recovery),
            healed: None,
            failures: Vec::new(),
            costs: CostJudge::of_run(spec, plan, &phases)?,
        })
    }
}
