//! What a user has stated about the simulation of a protocol. Nothing here draws a number.
//!
//! - `builder`, `assumptions` and `operator` have the methods of [`Protocol`], and `settings` and `old_build` what the
//!   command line adds
//! - `queries` derives facts from the statements, and `checks` refuses plans that contradict them

pub(super) mod assumptions;
pub(super) mod builder;
mod checks;
pub(super) mod old_build;
pub(super) mod operator;
mod queries;
pub(super) mod settings;

use super::run::byzantine::LieMaker;
use super::run::clients::ClientsFactory;
use super::run::costs::CostJudge;
use super::run::judges::JudgeFactory;
use super::run::steps::SpecificationSet;
use crate::Protocol;
use crate::definition::ProtocolDefinition;
use assumptions::RecoveringNodes;
use old_build::DeployedBuild;
use seedfast_boundary::Media;
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_harness::sampler::generic::bound_delays;
use seedfast_harness::sampler::{Draw, SECOND};
use seedfast_harness::{FaultAssumptions, ProcessSpec, TimerProfile};
use seedfast_sim::{Nanos, Probe, Scenario, Schedule};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// The statements of a protocol, without its types. So what draws and runs its plans is compiled once, and not in every
/// user's crate. It owns them if it outlives the builder or changes them, as for `--set`.
#[derive(Clone)]
pub(in crate::simulation) struct ProtocolPlanner<'a> {
    pub(in crate::simulation) definition: Cow<'a, ProtocolDefinition>,
    pub(in crate::simulation) simulation: Cow<'a, SimulationSpec>,
}

impl ProtocolPlanner<'_> {
    pub(in crate::simulation) fn into_owned(self) -> ProtocolPlanner<'static> {
        ProtocolPlanner {
            definition: Cow::Owned(self.definition.into_owned()),
            simulation: Cow::Owned(self.simulation.into_owned()),
        }
    }
}

impl<S> Protocol<S> {
    pub(in crate::simulation) fn planner(&self) -> ProtocolPlanner<'_> {
        ProtocolPlanner {
            definition: Cow::Borrowed(&self.definition),
            simulation: Cow::Borrowed(&self.simulation),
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
pub(crate) struct SimulationSpec {
    pub(in crate::simulation) processes: ProcessSpec,
    pub(in crate::simulation) assumptions: FaultAssumptions,
    pub(in crate::simulation) cluster_assumptions: BTreeSet<ClusterAssumption>,
    pub(in crate::simulation) recovering: Vec<RecoveringNodes>,
    pub(in crate::simulation) lies: Option<LieMaker>,
    pub(in crate::simulation) pilot: PilotCache,
    /// Whether the first byte of a message is not its kind, once a plan has needed that.
    pub(in crate::simulation) hides_kinds: OnceLock<bool>,
    pub(in crate::simulation) pins: settings::PinnedSettings,
    pub(in crate::simulation) full_stack_percent: Option<u64>,
    pub(in crate::simulation) smallest_message_limit: Option<u32>,
    pub(in crate::simulation) smallest_device: Option<u64>,
    /// Whether the user has set the time of the faults.
    pub(in crate::simulation) has_own_duration: bool,
    /// `None` reads it from the timers.
    pub(in crate::simulation) main_timeout: Option<Nanos>,
    /// Whether the user has added a [`StateJudge`], which gets the times of events.
    pub(in crate::simulation) has_own_judge: bool,
    /// Whether the user has stated `converges`.
    pub(in crate::simulation) has_converges: bool,
    pub(in crate::simulation) needs_requests_to_converge: bool,
    pub(in crate::simulation) clients: Option<ClientsSpec>,
    pub(in crate::simulation) operator: Option<operator::OperatorSpec>,
    pub(in crate::simulation) restored: Vec<operator::RestoredCondition>,
    pub(in crate::simulation) judges: Vec<(&'static str, JudgeFactory)>,
    pub(in crate::simulation) specifications: SpecificationSet,
    pub(in crate::simulation) max_message_delays: Vec<std::time::Duration>,
    /// `None` derives it from the timers, and from the timeout of the clients.
    pub(in crate::simulation) recovery: Option<Nanos>,
    /// `None` derives it from the length of the run.
    pub(in crate::simulation) device_size: Option<u64>,
    /// `None` draws it for each seed.
    pub(in crate::simulation) media: Option<Media>,
    pub(in crate::simulation) edits: Vec<SeededEdit>,
    pub(in crate::simulation) probes: Vec<Probe>,
    pub(in crate::simulation) costs: CostJudge,
    pub(in crate::simulation) others: Vec<&'static dyn Scenario>,
    pub(in crate::simulation) rollback: Option<old_build::RollbackRule>,
    /// The program of `--upgrade-from`.
    pub(in crate::simulation) old: Option<DeployedBuild>,
}

impl SimulationSpec {
    pub(crate) fn new(name: &'static str) -> Self {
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
            schedule.faults.sort_by_key(|timed| timed.at);
        }
    }
}

/// Converts a duration of either kind, and limits it to a year, so that sums of times cannot overflow.
pub(in crate::simulation) fn nanos(duration: impl Into<std::time::Duration>) -> Nanos {
    const YEAR: Nanos = 365 * 24 * 3600 * SECOND;
    duration.into().as_nanos().min(YEAR.into()) as Nanos
}
