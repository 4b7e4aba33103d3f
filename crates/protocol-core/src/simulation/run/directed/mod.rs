//! Directed tests (`docs/protocols/directed.md`).
//!
//! A script drives the ordinary world and scene, and each of its actions becomes an entry of a plan. That plan is then run
//! like a bundle, which gives the verdict and checks that it has the events that the script saw.

mod cluster;
mod lies;
mod messages;
mod requests;
mod restarts;
mod upgrades;

pub use cluster::{DirectedCluster, IntoNodeId};
pub use messages::MessageHold;
pub(super) use requests::ScriptInbox;
pub use requests::ScriptedRequest;

use crate::definition::ProtocolDefinition;
use crate::simulation::plan::deployed::set_deployed;
use crate::simulation::plan::phases::{RunPhases, set_recovery_time};
use crate::simulation::plan::pilot::timers;
use crate::simulation::plan::sample_plan;
use crate::simulation::statements::ProtocolPlanner;
use crate::simulation::statements::nanos;
use seedfast_boundary::id::MAX_NODES;
use seedfast_harness::reporting::UPGRADE_FROM;
use seedfast_harness::sampler::{MILLI, SECOND, environment};
use seedfast_sim::{
    Fault, LiveRecord, LiveRun, Nanos, Network, Plan, PlanKey, Scenario, Timed, Turns, catch_script,
};
use seedfast_typed::TypedService;
use seedfast_worker::stack::naming_overflow;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::path::Path;

/// The latency of every link. It is constant, so that messages arrive in order unless the test holds one.
const LATENCY: Nanos = MILLI;
/// The least default time for which a script waits.
const MIN_TIMEOUT: Nanos = 10 * SECOND;

/// Nothing if a test has passed, or else its report.
type DirectedVerdict = Result<(), String>;
/// The run of a test, which gets the label of its old program.
type LabelledRun<'a> = Box<dyn FnOnce(&str) -> DirectedVerdict + 'a>;

/// What a directed test needs of `seedfast-campaign`, on which this crate does not depend.
pub struct DirectedTools {
    /// Returns the name of a scenario with these values of `--set`.
    pub name_with_settings: fn(&str, &BTreeMap<&str, &str>) -> String,
    /// Runs a test with the old program at a path.
    pub with_old_program: fn(&str, LabelledRun<'_>) -> DirectedVerdict,
    /// Replays the record of a script, given its scenario, the name of that with its settings, and its seed.
    pub judge: fn(Box<dyn Scenario>, &str, u64, LiveRecord) -> DirectedVerdict,
}

/// A directed test that has not begun. `Protocol::directed` creates it.
#[must_use = "nothing runs before `run` is called"]
pub struct DirectedTest<S> {
    protocol: ProtocolPlanner<'static>,
    tools: DirectedTools,
    seed: u64,
    nodes: u8,
    spares: u8,
    settings: BTreeMap<&'static str, String>,
    timeout: Option<Nanos>,
    has_workload: bool,
    has_recovery: bool,
    old_program: Option<String>,
    service: PhantomData<fn() -> S>,
}

impl<S> fmt::Debug for DirectedTest<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectedTest")
            .field("seed", &self.seed)
            .field("nodes", &self.nodes)
            .field("spares", &self.spares)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

/// Begins a directed test of a protocol.
pub fn directed_test<S>(protocol: ProtocolPlanner<'static>, tools: DirectedTools) -> DirectedTest<S> {
    DirectedTest {
        seed: 0,
        nodes: protocol.usual_size(),
        spares: 0,
        settings: BTreeMap::new(),
        timeout: None,
        has_workload: false,
        has_recovery: true,
        old_program: None,
        protocol,
        tools,
        service: PhantomData,
    }
}

impl<S: TypedService> DirectedTest<S> {
    /// Sets the seed of the nodes' randomness and of their disks' latencies; 0 by default.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Sets the number of founders.
    pub fn nodes(mut self, count: u8) -> Self {
        self.nodes = count;
        self
    }

    /// Adds running [spares](crate::NodeOrigin::Spare), which have the ids after the founders.
    ///
    /// # Panics
    /// Unless the protocol changes its members (`Protocol::changes_members`).
    #[track_caller]
    pub fn spares(mut self, count: u8) -> Self {
        let definition = &self.protocol.definition;
        assert!(
            definition.changes_members,
            "`{}` can have no spares: declare `changes_members`",
            definition.name
        );
        self.spares = count;
        self
    }

    /// Gives a setting (`Protocol::setting`) another value than the deployed one.
    ///
    /// # Panics
    /// If the protocol has no such setting.
    #[track_caller]
    pub fn set(mut self, name: &'static str, value: u64) -> Self {
        let is_declared = self.protocol.definition.settings.contains_key(name);
        assert!(is_declared, "the protocol has no setting `{name}`: declare it with `Protocol::setting`");
        self.settings.insert(name, value.to_string());
        self
    }

    /// Sets the simulated time after which any wait of the script fails the test. The default is the protocol's
    /// time for a recovery (`Protocol::recovers_within`), and at least 10 s.
    pub fn timeout(mut self, time: impl Into<std::time::Duration>) -> Self {
        self.timeout = Some(nanos(time));
        self
    }

    /// Also runs the protocol's clients (`Protocol::clients`), and checks their history. The script's requests are no part
    /// of that history, so they must not change what these clients read.
    ///
    /// # Panics
    /// If the protocol has no clients.
    #[track_caller]
    pub fn with_workload(mut self) -> Self {
        assert!(self.protocol.simulation.clients.is_some(), "the protocol has no workload: add `clients`");
        self.has_workload = true;
        self
    }

    /// Begins with all nodes in an earlier build of the program, until the script [upgrades](DirectedCluster::upgrade) them.
    pub fn upgrade_from(mut self, program: impl AsRef<Path>) -> Self {
        self.old_program = Some(program.as_ref().to_string_lossy().into_owned());
        self
    }

    /// Ends the run with the script, so that the cluster need not recover.
    pub fn without_recovery(mut self) -> Self {
        self.has_recovery = false;
        self
    }

    /// Runs the script. Then all faults end, and the cluster has to recover as at the end of a seed.
    ///
    /// # Panics
    /// If the script or a judge fails, with a report that names the bundle.
    #[track_caller]
    pub fn run(self, script: impl FnOnce(&mut DirectedCluster<S>)) {
        let verdict = |label: Option<&str>| self.verdict(Box::new(script), label);
        let run = || match &self.old_program {
            Some(path) => (self.tools.with_old_program)(path, Box::new(|label| verdict(Some(label)))),
            None => verdict(None),
        };
        let definition = &self.protocol.definition;
        let describe = || {
            (
                format!("a directed test of `{}` with seed {}", definition.name, self.seed),
                "the same test".to_owned(),
            )
        };
        if let Err(report) = naming_overflow(&describe, || definition.nesting.enter(run)) {
            panic!("{report}");
        }
    }

    fn verdict(&self, script: BoxedScript<'_, S>, old_label: Option<&str>) -> Result<(), String> {
        let cannot_run = |why| format!("the directed test of `{}` cannot run: {why}", self.protocol.name());
        let mut values: BTreeMap<_, _> =
            self.settings.iter().map(|(name, value)| (*name, value.as_str())).collect();
        values.extend(old_label.map(|label| (UPGRADE_FROM, label)));
        let name = (self.tools.name_with_settings)(self.protocol.name(), &values).leak();
        values.extend(self.old_program.as_deref().map(|path| (UPGRADE_FROM, path)));
        let protocol = self.protocol.with_pins(name, &values)?;
        let plan = self.plan(&protocol).map_err(cannot_run)?;
        let scene = super::protocol_scene(&protocol, &plan, self.seed).map_err(cannot_run)?;
        let RunPhases { recovery, grace, .. } = RunPhases::of(&protocol.simulation, &plan);

        let mut cluster = DirectedCluster {
            nodes: scene.running.clone(),
            size: plan.schedule.nodes,
            definition: ProtocolDefinition::clone(&protocol.definition),
            timeout: self.timeout.unwrap_or(recovery.max(MIN_TIMEOUT)),
            holds: Vec::new(),
            requests: Vec::new(),
            server: None,
            mistake: Default::default(),
            run: LiveRun::begin(self.seed, plan, Box::new(scene)),
        };
        let result = catch_script(|| {
            cluster.stop_if_over();
            script(&mut cluster);
            if self.has_recovery {
                cluster.end_holds();
            }
        });
        if let Some(sentence) = cluster.mistake.take() {
            return Err(sentence);
        }
        if let Err(panic) = result {
            cluster.fail(panic);
        }

        let mut live = cluster.run.into_record();
        if self.has_recovery && !live.is_broken {
            let schedule = &mut live.plan.schedule;
            schedule.faults.push(Timed::new(schedule.end + 1, Fault::Heal));
            schedule.end += nanos(protocol.simulation.processes.judges.longest_wait()) + grace + SECOND;
        }
        (self.tools.judge)(Box::new(self.protocol.clone()), protocol.name(), self.seed, live)
    }

    /// Returns a plan without faults, in which the last client is the script.
    fn plan(&self, protocol: &ProtocolPlanner<'_>) -> Result<Plan, String> {
        let workload = protocol.simulation.clients.as_ref().filter(|_| self.has_workload);
        let clients = workload.map_or(0, |clients| usize::from(clients.count)) + 1;
        let nodes = usize::from(self.nodes) + usize::from(self.spares);
        protocol.definition.check_size(self.nodes.into())?;
        if nodes + clients > MAX_NODES {
            return Err(format!(
                "its nodes and clients are more than {MAX_NODES} endpoints: use fewer nodes"
            ));
        }
        let mut plan = sample_plan(protocol, self.seed);
        plan.set(PlanKey::Directed, 1);
        plan.set(PlanKey::Founders, self.nodes.into());
        if self.old_program.is_some() {
            plan.set(PlanKey::Rollout("directed".to_owned()), 0);
        }
        plan.remove(&PlanKey::DeviceIsNvm);
        plan.remove(&PlanKey::LogCheckpointInterval);
        set_recovery_time(timers(protocol.deployed()), &mut plan);
        if self.settings.len() < protocol.definition.settings.len() {
            set_deployed(protocol, &mut plan);
        }

        let schedule = &mut plan.schedule;
        schedule.nodes = nodes as u8;
        schedule.clients = clients as u8;
        schedule.faults.clear();
        schedule.clocks.clear();
        let latency =
            protocol.simulation.max_message_delays.iter().copied().map(nanos).fold(LATENCY, Nanos::min);
        schedule.network = Network::between(latency.max(1), latency.max(1));
        schedule.disk = environment::calm_disk();
        schedule.turns = Turns::default();
        Ok(plan)
    }
}

/// A script in a box, so that the code around it is compiled once for all tests.
type BoxedScript<'a, S> = Box<dyn FnOnce(&mut DirectedCluster<S>) + 'a>;
