//! What a user has stated about the simulation of a protocol. Nothing here draws a number.
//!
//! - the methods of `Protocol` fill a [`SimulationSpec`]; `operator` has one part of it, and `settings` and `old_build` what
//!   the command line adds
//! - `queries` derives facts from the statements, and `checks` refuses plans that contradict them

mod checks;
pub(super) mod old_build;
pub(super) mod operator;
mod queries;
pub(super) mod settings;

use super::run::byzantine::LieMaker;
use super::run::clients::{ClientsFactory, ProtocolClients};
use super::run::costs::CostJudge;
use super::run::judges::{JudgeFactory, StateJudge};
use super::run::steps::SpecificationSet;
use super::run::workload::ClientWorkload;
use crate::definition::ProtocolDefinition;
use old_build::DeployedBuild;
use seedfast_boundary::Media;
use seedfast_harness::assumptions::{ClusterAssumption, NodeLimit};
use seedfast_harness::sampler::generic::bound_delays;
use seedfast_harness::sampler::{Draw, SECOND};
use seedfast_harness::{FaultAssumptions, ProcessSpec, TimerProfile};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeSet, Nanos, Probe, Scenario, Schedule};
use seedfast_typed::{TypedProcess, TypedService};
use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// The statements of a protocol, without its types. So what draws and runs its plans is compiled once, and not in every
/// user's crate. It owns them if it outlives the builder or changes them, as for `--set`.
#[derive(Clone)]
pub struct ProtocolPlanner<'a> {
    /// What both worlds need.
    pub definition: Cow<'a, ProtocolDefinition>,
    /// What only the simulator needs.
    pub simulation: Cow<'a, SimulationSpec>,
}

impl ProtocolPlanner<'_> {
    /// Copies the statements that are borrowed.
    pub fn into_owned(self) -> ProtocolPlanner<'static> {
        ProtocolPlanner {
            definition: Cow::Owned(self.definition.into_owned()),
            simulation: Cow::Owned(self.simulation.into_owned()),
        }
    }
}

/// The result of the pilot run, once a plan has needed it.
#[derive(Default)]
pub(in crate::simulation) struct PilotCache(pub(in crate::simulation) OnceLock<TimerProfile>);

// A copy of a protocol may get other nodes or clients.
impl Clone for PilotCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// Whether the state of a running node has a certain type, and has not recovered yet.
pub(in crate::simulation) type RecoveringNodes = Arc<dyn Fn(&dyn Any) -> bool + Send + Sync>;

type SeededEdit = Arc<dyn Fn(&mut Schedule, &mut Draw) + Send + Sync>;

/// The clients of a protocol.
#[derive(Clone)]
pub(in crate::simulation) struct ClientsSpec {
    pub(in crate::simulation) count: u8,
    pub(in crate::simulation) operations: u64,
    /// Whether a long seed may have more operations.
    pub(in crate::simulation) may_grow: bool,
    /// Whether a sparse seed may have fewer.
    pub(in crate::simulation) may_thin: bool,
    /// Whether the user has stated `final_read_after`.
    pub(in crate::simulation) has_own_final_wait: bool,
    pub(in crate::simulation) allows_local_writes: bool,
    pub(in crate::simulation) timeout: Nanos,
    pub(in crate::simulation) value_bits: u64,
    /// The name of the judge of their history, unless that is unchecked.
    pub(in crate::simulation) judge: Option<&'static str>,
    pub(in crate::simulation) factory: ClientsFactory,
}

/// What only the simulator needs of a protocol.
#[derive(Clone)]
pub struct SimulationSpec {
    /// What any cluster of processes has: its name, faults, judges of lines, and known failures.
    pub processes: ProcessSpec,
    /// The faults that the protocol tolerates.
    pub assumptions: FaultAssumptions,
    /// The properties of a new cluster that every real one keeps.
    pub cluster_assumptions: BTreeSet<ClusterAssumption>,
    pub(in crate::simulation) recovering: Vec<RecoveringNodes>,
    /// What a Byzantine node makes of its messages.
    pub lies: Option<LieMaker>,
    pub(in crate::simulation) pilot: PilotCache,
    /// Whether the first byte of a message is not its kind, once a run has needed that.
    pub(in crate::simulation) hides_kinds: OnceLock<bool>,
    pub(in crate::simulation) pins: settings::PinnedSettings,
    /// The share of the seeds that run the full stack, if the user has set it.
    pub full_stack_percent: Option<u64>,
    /// The lowest limit of a message with which the nodes work, in bytes.
    pub smallest_message_limit: Option<u32>,
    /// The smallest device on which the nodes work, in bytes.
    pub smallest_device: Option<u64>,
    /// Whether the user has set the time of the faults.
    pub has_own_duration: bool,
    /// `None` reads it from the timers.
    pub(in crate::simulation) main_timeout: Option<Nanos>,
    /// Whether the user has added a [`StateJudge`], which gets the times of events.
    pub has_own_judge: bool,
    /// Whether the user has stated `converges`.
    pub has_converges: bool,
    /// Whether the nodes converge only while clients send requests.
    pub needs_requests_to_converge: bool,
    pub(in crate::simulation) clients: Option<ClientsSpec>,
    pub(in crate::simulation) operator: Option<operator::OperatorSpec>,
    pub(in crate::simulation) restored: Vec<operator::RestoredCondition>,
    pub(in crate::simulation) judges: Vec<(&'static str, JudgeFactory)>,
    /// The rules for the steps of the nodes.
    pub specifications: SpecificationSet,
    /// The bounds on the delay of a message. The lowest applies.
    pub max_message_delays: Vec<std::time::Duration>,
    /// `None` derives it from the timers, and from the timeout of the clients.
    pub recovery: Option<Nanos>,
    /// `None` derives it from the length of the run.
    pub device_size: Option<u64>,
    /// `None` draws it for each seed.
    pub media: Option<Media>,
    /// The user's changes of each drawn schedule.
    pub edits: Vec<SeededEdit>,
    /// The places that a campaign should reach.
    pub probes: Vec<Probe>,
    /// The budget of a run, and whether it may have storms.
    pub costs: CostJudge,
    /// The further scenarios of the command line.
    pub others: Vec<&'static dyn Scenario>,
    /// How long a node may return to the old program.
    pub rollback: Option<old_build::RollbackRule>,
    /// The program of `--upgrade-from`.
    pub(in crate::simulation) old: Option<DeployedBuild>,
}

impl SimulationSpec {
    /// Returns the defaults for the protocol with this name.
    pub fn new(name: &'static str) -> Self {
        SimulationSpec {
            processes: ProcessSpec::new(name, "the protocol under seeded faults"),
            assumptions: FaultAssumptions::default(),
            cluster_assumptions: BTreeSet::new(),
            recovering: Vec::new(),
            lies: None,
            pilot: PilotCache::default(),
            hides_kinds: OnceLock::new(),
            pins: settings::PinnedSettings::default(),
            full_stack_percent: None,
            smallest_message_limit: None,
            smallest_device: None,
            has_own_duration: false,
            main_timeout: None,
            has_own_judge: false,
            has_converges: false,
            needs_requests_to_converge: false,
            clients: None,
            operator: None,
            restored: Vec::new(),
            judges: Vec::new(),
            specifications: SpecificationSet::default(),
            max_message_delays: Vec::new(),
            recovery: None,
            device_size: None,
            media: None,
            edits: Vec::new(),
            probes: Vec::new(),
            costs: CostJudge::default(),
            others: Vec::new(),
            rollback: None,
            old: None,
        }
    }

    /// Whether the protocol has clients.
    pub fn has_clients(&self) -> bool {
        self.clients.is_some()
    }

    /// Runs a workload on `count` clients.
    pub fn set_clients<S: TypedService>(
        &mut self,
        count: u8,
        workload: ClientWorkload<S::Request, S::Response>,
    ) {
        self.clients = Some(ClientsSpec {
            count,
            operations: workload.settings.operations,
            may_grow: workload.may_grow(),
            may_thin: workload.may_thin(),
            has_own_final_wait: workload.has_own_final_wait(),
            allows_local_writes: workload.allows_local_writes(),
            timeout: nanos(workload.settings.timeout),
            value_bits: workload.value_bits(),
            judge: workload.judge_name(),
            factory: Arc::new(move |setup| Ok(Box::new(ProtocolClients::<S>::new(&workload, setup)?))),
        });
    }

    /// Adds a judge that `judge` creates for each run.
    pub fn add_judge<J: StateJudge>(
        &mut self,
        name: &'static str,
        judge: impl Fn() -> J + Send + Sync + 'static,
    ) {
        self.judges.push((name, Arc::new(move || Box::new(judge()))));
    }

    /// Sets the timeout to which seeds scale their faults.
    pub fn set_main_timeout(&mut self, time: Nanos) {
        self.main_timeout = Some(time);
        self.pilot = PilotCache::default();
    }

    /// Takes the part of `Protocol::max_down` that only seeds need.
    pub fn limit_down_nodes<T: TypedProcess + 'static>(
        &mut self,
        nodes: NodeLimit,
        is_recovering: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) {
        self.assumptions.max_down = Some(nodes);
        self.recovering.push(Arc::new(move |state| state.downcast_ref().is_some_and(&is_recovering)));
    }

    /// Prepares a run that only shows how the nodes behave.
    pub(in crate::simulation) fn remove_judges(&mut self) {
        self.judges.clear();
        self.specifications = Default::default();
        self.processes.judges = Default::default();
    }

    /// Returns the names of the user's judges of histories, steps and states.
    pub(in crate::simulation) fn judge_names(&self) -> impl Iterator<Item = &'static str> {
        let of_history = self.clients.iter().filter_map(|clients| clients.judge);
        of_history.chain(self.specifications.names()).chain(self.judges.iter().map(|(name, _)| *name))
    }

    /// Whether the user has added any judge. `unchecked` clients are none.
    pub(in crate::simulation) fn has_judges(&self) -> bool {
        self.judge_names().next().is_some() || !self.processes.judges.is_empty()
    }

    /// Whether a statement implies that the nodes converge without requests.
    pub(in crate::simulation) fn implies_idle_convergence(&self) -> bool {
        self.has_converges || self.assumptions.lasting.is_some()
    }

    pub(in crate::simulation) fn max_message_delay(&self) -> Option<Nanos> {
        self.max_message_delays.iter().copied().min().map(nanos)
    }

    pub(in crate::simulation) fn edit(&self, schedule: &mut Schedule, draw: &mut Draw) {
        self.max_message_delays.iter().for_each(|longest| bound_delays(schedule, *longest));
        for edit in &self.edits {
            edit(schedule, draw);
            schedule.faults.shared_sort_by_key(|timed| timed.at);
        }
    }
}

/// Converts a duration of either kind, and limits it to a year, so that sums of times cannot overflow.
pub fn nanos(duration: impl Into<std::time::Duration>) -> Nanos {
    const YEAR: Nanos = 365 * 24 * 3600 * SECOND;
    duration.into().as_nanos().min(YEAR.into()) as Nanos
}
