//! Builds the scene of a plan.

use super::ages::RunAges;
use super::branches::RareBranches;
use super::clients::ClientsSetup;
use super::costs::CostJudge;
use super::digests::DigestJudge;
use super::directed::ScriptInbox;
use super::early_end::SettlingRun;
use super::full_stack::{ClientLinks, SimulatedApplication};
use super::host::LibraryHost;
use super::judges::{RunningJudge, RunningJudges};
use super::members::DecidedMembers;
use super::messaging::{faulty_link_timeout, hides_kinds, planned_definition};
use super::nodes::RunningNodes;
use super::operator::operated_cluster;
use super::scene::{ProtocolScene, extension};
use super::slow_settings;
use super::upgrade::assign_builds;
use crate::simulation::plan::devices::geometry_of;
use crate::simulation::plan::full_stack::WITH_REAL_CLIENT;
use crate::simulation::plan::messages::message_limit;
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::plan::restrictions::SeedRestrictions;
use crate::simulation::plan::untested::untested;
use crate::simulation::plan::{existing_nodes, number};
use crate::simulation::statements::ProtocolPlanner;
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_harness::reporting::TimeScale;
use seedfast_harness::sampler::Draws;
use seedfast_harness::{FaultBudget, ValueOrder};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{
    CLUSTER, ClientId, Fault, FaultDescription, Formatted, HostedRunOptions, Impairment, NodeOutage,
    OperatorVerb, Plan, PlanKey, Schedule, Target,
};
use std::rc::Rc;

pub(in crate::simulation) fn protocol_scene(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    seed: u64,
) -> Result<ProtocolScene, String> {
    // The first call runs code of the user's types, which must not count as a use of std by this run.
    hides_kinds(planner);
    LibraryHost::around(seed, |host| hosted_scene(planner, plan, seed, host))
}

fn hosted_scene(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    seed: u64,
    host: Rc<LibraryHost>,
) -> Result<ProtocolScene, String> {
    let spec = &planner.simulation;
    let all = plan.schedule.nodes;
    let founders = plan.get(&PlanKey::Founders).map_or(all, |founders| founders.min(all.into()) as u8);
    planner.check_declarations()?;
    planner.check_byzantine(plan)?;
    planner.check_ages(plan)?;
    planner.check_sizes(founders, plan.schedule.clients)?;
    if all > founders {
        plan.schedule.check()?;
    }
    let phases = RunPhases::of(spec, plan);
    let largest = spec.assumptions.sizes.iter().copied().max();
    let size = if largest.is_some() || all > founders { all } else { planner.definition.size() as u8 };
    // A family that has no effect on this plan may have one after an edit, or in a larger cluster.
    let has_other_faults = SeedRestrictions::of(planner).is_edited || largest > Some(size);
    // It also checks that the plan has every setting.
    let mut observer = spec.processes.observer(size, &planner.setting_ranges(), has_other_faults, plan)?;
    observer.grace = phases.grace;
    if spec.pins.is_patient {
        observer.keep_only_deadlines();
    }
    let (nodes, founders) = (existing_nodes(plan), PeerSet::first(founders.into()));

    host.panics.are_failures.set(!planner.definition.allows_caught_panics);
    host.panics.excused_until.set(Instant::from_nanos(number(plan, PlanKey::PanicsExcusedUntil)));
    let judges = RunningJudges {
        of_states: spec.judges.iter().map(|(name, factory)| RunningJudge::new(name, factory)).collect(),
        specifications: spec.specifications.clone(),
        demands_readiness: !planner.definition.allows_unready_members,
    };
    let branches = RareBranches::of_run(plan, Draws::new(spec.processes.name, seed), phases.window);
    host.options.set(HostedRunOptions {
        has_conditions_first: true,
        vacant_ids: plan.vacant_ids(),
        needs_final_time: judges.demands_readiness,
        has_rare_branches: branches.is_some(),
    });
    let running = Rc::new(RunningNodes::new(
        DecidedMembers::new(founders, nodes, planner.definition.changes_members || spec.old.is_some()),
        (0..all).map(|id| geometry_of(planner, plan, NodeId(id))).collect(),
        judges,
        message_limit(planner, plan),
        host,
    ));
    assign_builds(planner, plan, seed, &running)?;
    running.inner.borrow_mut().max_message_delay = spec.max_message_delay();
    let linked_clients = if phases.is_full_stack { plan.schedule.clients } else { 0 };
    let links: Vec<_> =
        (0..linked_clients).map(|id| ClientLinks::new(ClientId(id), running.arrivals.clone())).collect();
    let has_real_client = number(plan, PlanKey::FullStack) >= WITH_REAL_CLIENT;
    running.inner.borrow_mut().has_real_client = has_real_client;
    let operated = operated_cluster(planner, plan, phases, &running)?;
    let operator = operated.as_ref().and_then(|cluster| cluster.client_id());
    let script = plan.schedule.clients.checked_sub(1).filter(|_| plan.has(&PlanKey::Directed)).map(ClientId);
    if let Some(client) = script {
        running.script.get_or_init(|| ScriptInbox::new(client).into());
    }
    let workers = script.or(operator).map_or(plan.schedule.clients, |id| id.0);
    let clients = spec.clients.as_ref().filter(|_| workers > 0).map(|clients| {
        let drawn = number(plan, PlanKey::OperationsDrawn)
            .min(clients.operations.saturating_mul(phases.operations_factor) / phases.operations_divisor);
        let application =
            |id: u8| SimulatedApplication::new(planner.definition.name, id, &links[usize::from(id)]);
        let draws = Draws::new(spec.processes.name, seed);
        (clients.factory)(ClientsSetup {
            values: ValueOrder::new(number(plan, PlanKey::ValueBits).min(clients.value_bits), &draws),
            is_patient: number(plan, PlanKey::PatientClients) > 0,
            draws,
            nodes: plan.schedule.nodes,
            servers: planner.definition.servers(founders),
            stranded: stranded_nodes(planner, &plan.schedule),
            clients: workers.into(),
            phases,
            operations: drawn.saturating_sub(number(plan, PlanKey::OperationsKept)) as usize..drawn as usize,
            arrivals: running.arrivals.clone(),
            sizes: running.sizes.clone(),
            applications: (0..workers).filter(|_| has_real_client).map(application).collect(),
        })
    });
    let devices =
        |node| if nodes.contains(node) { simulated_devices(planner, plan, node) } else { Ok(Vec::new()) };
    Ok(ProtocolScene {
        observer,
        has_line_judges: !spec.processes.judges.is_empty(),
        has_own_judge: spec.has_own_judge,
        has_judges: spec.has_judges(),
        digests: DigestJudge::default(),
        definition: planned_definition(planner, plan)?,
        faulty_link_timeout: faulty_link_timeout(plan),
        config: NodeConfig {
            origin: NodeOrigin::Founder,
            refounding: None,
            node: NodeId(0),
            nodes: founders,
            present_members: founders,
            settings: planner.setting_values(plan),
            has_transport: phases.is_full_stack,
        },
        devices: PeerSet::first(all.into()).iter().map(devices).collect::<Result<_, _>>()?,
        ages: RunAges::of(plan),
        branches,
        early_end: phases.ending.is_early.then(|| SettlingRun::new(&phases)),
        links,
        has_small_limits: running.message_limit.is_some() || number(plan, PlanKey::SmallDevice) > 0,
        running,
        clients: clients.transpose()?,
        budget: FaultBudget::new(spec.assumptions.clone(), planner.node_groups(all), operated.is_some()),
        operated,
        recovering: spec.recovering.clone(),
        has_max_down: spec.assumptions.max_down.is_some(),
        lies: spec.lies.clone(),
        is_searched: plan.seed_kind().is_some(),
        tolerates_lasting_faults: spec.assumptions.lasting.is_some(),
        untested: untested(planner),
        recovery: phases.stall_time(),
        judges_only_stalls: spec.pins.is_patient,
        time_scale: TimeScale::of_plan(plan),
        extension: extension(&phases),
        slow_settings: slow_settings::of_run(planner, plan, seed, phases.recovery),
        healed: None,
        failures: Vec::new(),
        costs: CostJudge::of_run(spec, &phases)?,
    })
}

fn simulated_devices(planner: &ProtocolPlanner<'_>, plan: &Plan, node: NodeId) -> Result<Formatted, String> {
    let geometry = geometry_of(planner, plan, node);
    let interval =
        u32::try_from(number(plan, PlanKey::LogCheckpointInterval)).ok().filter(|records| *records > 0);
    Ok(vec![(geometry, planner.definition.format_simulated(CLUSTER, node, &geometry, interval)?)])
}

/// Returns the nodes whose writes a tolerated fault of this plan may keep from the others permanently.
fn stranded_nodes(planner: &ProtocolPlanner<'_>, schedule: &Schedule) -> PeerSet {
    let strikes = schedule.faults.iter().filter_map(|timed| timed.fault.strike());
    let lost = strikes.filter_map(|strike| match &strike.effect {
        StrikeEffect::Operator(step) if step.does == OperatorVerb::SwitchOff => step.nodes.first().copied(),
        effect => {
            let is_wiped = FaultDescription::of_effect(effect).outage == Some(NodeOutage::Wiped);
            (is_wiped && planner.is_operated()).then_some(strike.node)
        }
    });
    let lost: PeerSet = lost.filter(|node| *node < schedule.nodes).map(NodeId).collect();
    if planner.simulation.assumptions.lasting.is_none() {
        return lost;
    }
    let targets = schedule.faults.iter().filter_map(|timed| match timed.fault {
        Fault::Impair {
            target,
            how: Impairment::Down | Impairment::CannotSend | Impairment::DevicesHang,
            lasts: None,
        } => Some(target),
        _ => None,
    });
    targets.fold(lost, |nodes, target| match target {
        Target::Node(node) if node < schedule.nodes => nodes.with(NodeId(node)),
        Target::Node(_) => nodes,
        // Only the run shows which node that is.
        Target::Focus => PeerSet::first(schedule.nodes.into()),
    })
}
