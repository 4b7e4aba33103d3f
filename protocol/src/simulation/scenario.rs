//! Turns a seed into the plan of a protocol, and a plan into its scene.

use super::clients::ClientsSetup;
use super::judges::RunningJudge;
use super::nodes::RunningNodes;
use super::scene::ProtocolScene;
use crate::{NodeConfig, Protocol};
use seedfast_boundary::{Geometry, Media, NodeId, PeerSet};
use seedfast_harness::__private::{add_clients, resized};
use seedfast_harness::judges::Judged;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_harness::sampler::{Draws, environment};
use seedfast_runtime::transport;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{CLUSTER, Formatted, KnownFailures, Plan, Probe, Scenario, Scene, Turns};
use std::collections::BTreeMap;

// The parameters of a plan, beside the protocol's settings. Shrinking moves each towards 0.

/// 1 if the devices are NVM.
const NVM: &str = "device-is-nvm";
/// The number of records after which a log asks for a checkpoint; with 0, it asks only when it fills.
const CHECKPOINT_INTERVAL: &str = "log-checkpoint-interval";
/// The clients run the last `operations-kept` of the first `operations-drawn` operations of their workload.
const DRAWN: &str = "operations-drawn";
const KEPT: &str = "operations-kept";

/// The share of the seeds with NVM. It completes writes at once, so most races need a disk.
const NVM_PERCENT: u64 = 25;
/// A run is too short to fill a log, so half of the seeds take checkpoints early.
const CHECKPOINT_INTERVALS: [u64; 6] = [0, 0, 0, 4, 12, 40];
/// Number of operations in an exploration, whose size grows with each message.
const EXPLORED_OPERATIONS: u64 = 4;

fn parameter(plan: &Plan, name: &str) -> u64 {
    plan.workload.get(name).copied().unwrap_or_default()
}

impl<S> Protocol<S> {
    fn cluster(&self) -> ProcessCluster {
        let spec = &self.simulation;
        let mut cluster =
            resized(spec.cluster.clone(), spec.name, self.definition.size() as u8, spec.faults_for);
        for (name, setting) in &self.definition.settings {
            cluster = cluster.setting(name, setting.simulated.clone());
        }
        cluster
    }

    fn simulated_geometry(&self, plan: &Plan) -> Geometry {
        let drawn = if parameter(plan, NVM) == 0 { Media::Disk } else { Media::Nvm };
        match self.simulation.media.unwrap_or(drawn) {
            Media::Disk => Geometry::disk(self.simulation.device_size),
            media => Geometry { media, ..Geometry::nvm(self.simulation.device_size) },
        }
    }

    fn simulated_devices(&self, plan: &Plan, node: NodeId) -> Result<Formatted, String> {
        let geometry = self.simulated_geometry(plan);
        let interval =
            u32::try_from(parameter(plan, CHECKPOINT_INTERVAL)).ok().filter(|records| *records > 0);
        let writes = match &self.definition.group_of(node).formatter {
            Some(format) => format(CLUSTER, node, &geometry),
            None => crate::log::format(CLUSTER, node, 1 + u64::from(node.0), &geometry, interval),
        };
        let writes = writes.map_err(|why| {
            format!("the device of {node} cannot be formatted ({why}): check `device_size`")
        })?;
        Ok(vec![(geometry, writes)])
    }
}

impl<S> Scenario for Protocol<S> {
    fn name(&self) -> &'static str {
        self.simulation.name
    }

    fn about(&self) -> &'static str {
        self.simulation.cluster.about()
    }

    fn probes(&self) -> Vec<Probe> {
        self.simulation.probes.clone()
    }

    fn known_failures(&self) -> KnownFailures {
        self.simulation.cluster.known_failures()
    }

    fn calm(&self) -> BTreeMap<String, u64> {
        self.cluster().calm()
    }

    fn plan(&self, seed: u64) -> Plan {
        let spec = &self.simulation;
        let draws = Draws::new(spec.name, seed);
        let Plan { mut workload, mut schedule } = self.cluster().plan(seed);
        let mut draw = draws.of("devices");
        workload.insert(CHECKPOINT_INTERVAL.to_owned(), draw.one_of(&CHECKPOINT_INTERVALS));
        if spec.media.is_none() {
            workload.insert(NVM.to_owned(), draw.percent(NVM_PERCENT).into());
        }
        // A message that a real node would drop must not pass here.
        schedule.frame_limit = transport::Limits::DEFAULT.frame;
        schedule.turns = environment::turns(&mut draws.of("turns"));
        if let Some(clients) = &spec.clients {
            add_clients(&mut schedule, &draws, clients.count);
            workload.extend([DRAWN, KEPT].map(|name| (name.to_owned(), clients.operations)));
        }
        let mut draw = draws.of("edits");
        for edit in &spec.edits {
            edit(&mut schedule, &mut draw);
            schedule.faults.sort_by_key(|timed| timed.at);
        }
        Plan { workload, schedule }
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        let mut plan = self.plan(seed);
        plan.schedule.turns = Turns::default();
        plan.workload.entry(DRAWN.to_owned()).and_modify(|drawn| *drawn = EXPLORED_OPERATIONS.min(*drawn));
        let mut scope = ExplorationScope::without_faults(plan);
        scope.kinds = self.cluster().exploration_scope(seed).kinds;
        scope
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        let spec = &self.simulation;
        self.definition.check_size(plan.schedule.nodes.into())?;
        let mut cluster = self.cluster();
        // It also checks that the plan has every setting.
        let inner = cluster.scene(plan, seed)?;
        let nodes = PeerSet::first(plan.schedule.nodes.into());
        let settings =
            self.definition.settings.keys().map(|name| ((*name).to_owned(), parameter(plan, name)));

        let running = RunningNodes::new(nodes.len(), &self.simulated_geometry(plan));
        let clients = spec.clients.as_ref().filter(|_| plan.schedule.clients > 0).map(|clients| {
            let drawn = parameter(plan, DRAWN).min(clients.operations);
            (clients.factory)(ClientsSetup {
                draws: Draws::new(spec.name, seed),
                nodes: plan.schedule.nodes,
                servers: self.definition.servers(nodes),
                clients: plan.schedule.clients.into(),
                window: spec.faults_for,
                operations: drawn.saturating_sub(parameter(plan, KEPT)) as usize..drawn as usize,
                arrivals: running.arrivals.clone(),
            })
        });
        Ok(Box::new(ProtocolScene {
            inner,
            has_line_judges: !cluster.judges().is_empty(),
            definition: self.definition.clone(),
            config: NodeConfig { node: NodeId(0), nodes, settings: settings.collect() },
            devices: nodes.iter().map(|node| self.simulated_devices(plan, node)).collect::<Result<_, _>>()?,
            running,
            clients: clients.transpose()?,
            judges: spec.judges.iter().map(|(name, factory)| RunningJudge::new(name, factory)).collect(),
            recovery: spec.recovery(),
            healed: None,
            failures: Vec::new(),
        }))
    }
}
