//! The description of a cluster: its programs, their settings, the faults and the judges.

mod evidence;
mod executor;
#[cfg(feature = "cluster-file")]
pub mod file;
mod judges;
pub(crate) mod plan;
mod printed;
mod run;
mod shell_words;
mod spec;
mod suites;
mod workloads;

use crate::cluster::run::nodes_of::OuterScenario;
use crate::kernel::{ProgramRole, ReadySign};
use crate::platform::{FileContents, ProgramMain};
use seedfast_harness::FaultSpec;
use seedfast_harness::judges::{Judged, Judges};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::warnings::WarningPolicy;
use seedfast_harness::workloads::ReadyWorkload;
use seedfast_sim::{KnownFailures, Scenario, Seen, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::process::Termination;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A judge with a state of its own, for one run.
pub(crate) type RunObserver = Box<dyn FnMut(Seen<'_>) -> Result<(), Violation>>;

/// A program and its instances.
pub(crate) struct ProgramSpec {
    pub(crate) name: &'static str,
    pub(crate) instances: u8,
    pub(crate) role: ProgramRole,
    pub(crate) main: ProgramMain,
    pub(crate) arguments: Vec<String>,
    /// The arguments that the audit has instead of the usual ones.
    pub(crate) audit_arguments: Option<Vec<String>>,
    pub(crate) setup: SetupSpec,
    pub(crate) container: spec::container::ContainerSpec,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) files: Vec<(String, Arc<FileContents>)>,
    /// The paths of the files in which placeholders are replaced.
    pub(crate) templates: Vec<String>,
    /// The arguments and values in which none are, because they stem from a Compose file.
    verbatim: Vec<String>,
    host_names: crate::kernel::settings::HostNames,
    pub(crate) ready: Option<ReadySign>,
    pub(crate) lifecycle: spec::lifecycle::LifecycleSpec,
    /// Whether its first failure is a violation.
    pub(crate) runs_once: bool,
}

/// What prepares the disk of a program.
#[derive(Default)]
pub(crate) struct SetupSpec {
    /// What it runs instead of the program itself.
    pub(crate) main: Option<ProgramMain>,
    pub(crate) arguments: Option<Vec<String>>,
    pub(crate) arguments_after_loss: Option<Vec<String>>,
}

/// The phases of a run, and the real time for which a thread may compute.
pub(crate) struct ClusterTimes {
    pub(crate) date: Option<String>,
    pub(crate) warm_up: Duration,
    /// Whether a run only measures how long the warm-up has to be.
    pub(crate) ends_when_ready: bool,
    /// Whether the warm-up is the same for all seeds.
    pub(crate) boots_once: bool,
    /// The nanoseconds in which the servers had to be ready, if that shared boot has measured the warm-up.
    pub(crate) boot_limit: Option<u64>,
    pub(crate) settle: Option<Duration>,
    /// The conditions that end a run before that time is up.
    pub(crate) end_conditions: Vec<run::early_end::EndPredicate>,
    pub(crate) spin_limit: Duration,
}

/// A scenario whose nodes are whole programs.
///
/// Instance 1 of the program `shop` runs on the host `shop-1`, and the name `shop` resolves to all of its instances. A
/// run has three phases: the servers start, faults strike for ten seconds while the clients run, and everything heals.
/// It ends when all clients have succeeded.
///
/// A program that fails is restarted. Without any judge, a run fails if a thread panics, if a program still fails again
/// and again after the heal, or if a client has not succeeded a minute after it.
///
/// A `main` has to be `Copy`: every node has its own memory, so that a closure cannot share a value with the test.
/// Programs report to the judges by printing.
#[must_use]
pub struct Cluster {
    pub(crate) name: &'static str,
    pub(crate) programs: Vec<ProgramSpec>,
    pub(crate) numbers: Vec<(&'static str, RangeInclusive<u64>)>,
    pub(crate) faults: FaultSpec,
    default_faults: plan::default_faults::DefaultFaults,
    regions: spec::regions::RegionSettings,
    operators: spec::operators::OperatorSettings,
    /// Whether thread switches are among the faults.
    pub(crate) preempts: bool,
    /// The programs whose threads are preempted after single steps.
    pub(crate) stepped_programs: Vec<&'static str>,
    pub(crate) judges: Judges,
    models: Vec<seedfast_harness::ModelJudge>,
    warnings: WarningPolicy,
    known: KnownFailures,
    pub(crate) observers: Vec<Box<dyn Fn() -> RunObserver + Send + Sync>>,
    pub(crate) network: crate::kernel::NetworkSettings,
    pub(crate) outer: Option<OuterScenario>,
    pub(crate) times: ClusterTimes,
    pub(crate) growth: crate::kernel::settings::GrowthLimits,
    pub(crate) root_certificates: String,
    pub(crate) executables: spec::executables::ExecutableSettings,
    pub(crate) allows_panics: bool,
    /// The programs that panic on purpose, each with one kind of failure.
    declared_panics: Vec<(String, String)>,
    pub(crate) syncs_names: bool,
    pub(crate) crashes: plan::crashes::CrashSettings,
    disks: spec::disks::DiskSettings,
    /// The workloads, by the names of their adapters.
    workloads: BTreeMap<&'static str, ReadyWorkload>,
    suites: BTreeMap<&'static str, suites::SuiteSpec>,
    baselines: suites::SuiteBaselines,
    /// Whether the user has chosen the families, which a suite then keeps.
    has_stated_families: bool,
    /// The `sometimes` assertions that runs have declared. Jobs recognise their cluster by this allocation.
    pub(crate) declared: Arc<Mutex<BTreeSet<&'static str>>>,
    _jobs: crate::job::JobCleanup,
    pub(crate) spins: executor::spins::KnownSpins,
    start_verdicts: executor::cold_starts::StartVerdicts,
    pub(crate) calm_length: std::sync::OnceLock<executor::overtime::CalmLength>,
}

impl Default for Cluster {
    fn default() -> Self {
        Cluster::new()
    }
}

impl Judged for Cluster {
    fn judges(&mut self) -> &mut Judges {
        self.declared = Arc::default();
        &mut self.judges
    }
}

pub(crate) fn strings(texts: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
    texts.into_iter().map(Into::into).collect()
}

impl Cluster {
    /// Creates a cluster without programs, under [`FaultFamily::DEFAULT`].
    pub fn new() -> Self {
        seedfast_requests::install();
        Cluster {
            name: "cluster",
            programs: Vec::new(),
            numbers: Vec::new(),
            faults: FaultSpec::new(Duration::from_secs(10)),
            default_faults: Default::default(),
            regions: Default::default(),
            operators: Default::default(),
            preempts: true,
            stepped_programs: Vec::new(),
            judges: Judges::default(),
            models: Vec::new(),
            warnings: WarningPolicy::default(),
            known: KnownFailures::default(),
            observers: Vec::new(),
            network: Default::default(),
            outer: None,
            growth: Default::default(),
            root_certificates: String::new(),
            executables: Default::default(),
            times: ClusterTimes {
                date: None,
                boots_once: false,
                boot_limit: None,
                warm_up: Duration::from_millis(100),
                ends_when_ready: false,
                settle: None,
                end_conditions: Vec::new(),
                spin_limit: Duration::from_secs(5),
            },
            allows_panics: false,
            declared_panics: Vec::new(),
            syncs_names: false,
            crashes: Default::default(),
            disks: Default::default(),
            workloads: BTreeMap::new(),
            suites: BTreeMap::new(),
            baselines: Default::default(),
            has_stated_families: false,
            declared: Arc::default(),
            _jobs: crate::job::JobCleanup,
            spins: Default::default(),
            start_verdicts: Default::default(),
            calm_length: Default::default(),
        }
    }

    /// Ends every method that changes a setting. A job has a copy of the cluster, so later runs need new jobs.
    pub(crate) fn changed(mut self) -> Self {
        self.operators.tests.take();
        self.times.boot_limit = None;
        Cluster {
            declared: Arc::default(),
            spins: Default::default(),
            start_verdicts: Default::default(),
            calm_length: Default::default(),
            baselines: Default::default(),
            ..self
        }
    }

    /// Sets the name of the scenario, for the command line and for bundles.
    pub fn named(mut self, name: &'static str) -> Self {
        self.name = name;
        self.changed()
    }

    /// Adds instances of a server. Faults strike these nodes.
    pub fn programs<T: Termination>(
        self,
        name: &'static str,
        instances: u8,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.add(name, instances, ProgramRole::Server, ProgramMain::function(main))
    }

    /// Adds instances of a client, which has to end with success. Faults strike only its links and clocks,
    /// unless a [rule](Self::rule) names it.
    pub fn clients<T: Termination>(
        self,
        name: &'static str,
        instances: u8,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.add(name, instances, ProgramRole::Client, ProgramMain::function(main))
    }

    /// Adds a client that starts when the faults and all other clients have ended, to examine the final state.
    pub fn after_heal<T: Termination>(
        self,
        name: &'static str,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.add(name, 1, ProgramRole::AfterHeal, ProgramMain::function(main))
    }

    pub(crate) fn add(
        mut self,
        name: &'static str,
        instances: u8,
        role: ProgramRole,
        main: ProgramMain,
    ) -> Self {
        let (arguments, environment, files) = Default::default();
        self.programs.push(ProgramSpec {
            name,
            instances,
            role,
            main,
            arguments,
            setup: SetupSpec::default(),
            container: Default::default(),
            audit_arguments: None,
            environment,
            files,
            templates: Vec::new(),
            verbatim: Vec::new(),
            host_names: Default::default(),
            ready: None,
            lifecycle: Default::default(),
            runs_once: false,
        });
        self.changed()
    }

    #[track_caller]
    pub(crate) fn last(&mut self) -> &mut ProgramSpec {
        self.programs.last_mut().expect("add a program before its arguments, variables and files")
    }

    /// Sets the arguments of the program that was added last. `{instance}` and `{host}` in them stand for those of the
    /// node, as in variables. For an executable, so does `{address}`, and the `${host}` of a shell stays as it is.
    ///
    /// # Panics
    /// If no program was added yet, as do [`setup`](Self::setup), [`env`](Self::env) and [`file`](Self::file).
    #[track_caller]
    pub fn args(mut self, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.last().arguments = strings(arguments);
        self.changed()
    }

    /// Lets the program that was added last run with these arguments before each start, until that has succeeded once
    /// on its disk. The program starts after a failure too, as after a `;` in the entry point of a container.
    #[track_caller]
    pub fn setup(mut self, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.last().setup.arguments = Some(strings(arguments));
        self.changed()
    }

    /// Replaces the arguments of [`setup`](Self::setup) on a disk that takes the place of a lost one.
    #[track_caller]
    pub fn setup_after_loss(mut self, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.last().setup.arguments_after_loss = Some(strings(arguments));
        self.changed()
    }

    /// Sets a variable for the program that was added last. Programs see none of the test's own variables.
    /// In the value of `PATH`, `$PATH` stands for its former value. Reports mask a secret value.
    #[track_caller]
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name: String = name.into();
        let mut value: String = value.into();
        if name == "PATH" {
            value = value.replace("${PATH}", "$PATH").replace("$PATH", self.last().search_path());
        }
        seedfast_campaign::conceal_variable(self.last().name, &name, &value);
        self.last().environment.push((name, value));
        self.changed()
    }

    /// Puts a file on the disks of the program that was added last. Programs start in `/srv`, to which a relative
    /// path refers. A file that begins with `#!` or is an ELF file may be executed.
    #[track_caller]
    pub fn file(mut self, path: impl Into<String>, contents: impl Into<Vec<u8>>) -> Self {
        self.add_files(vec![(path.into(), contents.into(), None)]);
        self.changed()
    }

    /// Like [`file`](Self::file), with the placeholders of [`args`](Self::args) replaced for each node.
    #[track_caller]
    pub fn template(mut self, path: impl Into<String>, text: impl Into<String>) -> Self {
        let path = path.into();
        self.last().templates.push(path.clone());
        self.file(path, text.into())
    }

    /// Sets a variable for all programs to a number that each seed draws. Shrinking lowers it.
    pub fn number(mut self, variable: &'static str, range: RangeInclusive<u64>) -> Self {
        self.numbers.push((variable, range));
        self.changed()
    }

    /// Adds a judge with a state of its own, which `create` returns for each run. It receives every line, and every
    /// write to `/dev/observations` as an observation whose kind is the first byte, from 0 to 250.
    pub fn observer<O: FnMut(Seen<'_>) -> Result<(), Violation> + 'static>(
        mut self,
        create: impl Fn() -> O + Send + Sync + 'static,
    ) -> Self {
        self.observers.push(Box::new(move || Box::new(create())));
        self.changed()
    }

    /// Makes the programs the nodes of `scenario`, on the hosts `n0` and up. It draws the faults, its clients connect
    /// over simulated streams, and its judges receive the observations and decide when the run ends. Damage strikes
    /// only the file `device`, and only where that scenario allows it on a node's device.
    pub fn as_nodes_of(mut self, scenario: impl Scenario + Send + 'static, device: &'static str) -> Self {
        self.name = scenario.name();
        self.outer = Some(OuterScenario { scenario: Box::new(scenario), device });
        self.changed()
    }

    /// Replaces the families of faults, including [preemption](Self::with_preemption), [resets](Self::resets) and
    /// [slow threads](Self::slow_threads).
    pub fn faults(mut self, families: impl IntoIterator<Item = FaultFamily>) -> Self {
        self.has_stated_families = true;
        self.faults.families = families.into_iter().collect();
        self.without_preemption().resets(false)
    }

    /// Removes a family of faults.
    pub fn without(mut self, family: FaultFamily) -> Self {
        self.faults.families.retain(|other| *other != family);
        self.default_faults.leave_out(family);
        self.changed()
    }

    /// Sets the time for which the servers run before clients and faults begin. Without this call it is 100 ms, in which a
    /// server that changes files can crash, unless its [boot is durable](Self::durable_boot). It is then restarted at once.
    pub fn warm_up(mut self, time: Duration) -> Self {
        self.times.warm_up = time;
        self.crashes.spares_first_start = !time.is_zero();
        self.changed()
    }

    /// Sets the time in which faults strike; 10 s by default.
    pub fn faults_for(mut self, time: Duration) -> Self {
        self.faults.duration = time;
        self.changed()
    }

    /// Sets the time from the heal to the end of the run at the latest. By default it is a minute plus the time that long
    /// clients need without faults, or 10 s without clients. Clock steps extend it by their size.
    pub fn settle(mut self, time: Duration) -> Self {
        self.times.settle = Some(time);
        self.changed()
    }

    /// Sets the real processor time for which a thread may compute without a system call; 5 s by default.
    pub fn spin_limit(mut self, time: Duration) -> Self {
        self.times.spin_limit = time;
        self.changed()
    }

    /// Lets a panic take its course, as in production: it ends its task or thread, or the program, which is restarted.
    pub fn allow_panics(mut self) -> Self {
        self.allows_panics = true;
        self.changed()
    }

    /// Declares that a program panics, aborts or fails an assertion on purpose, as when its lease has expired. A panic of
    /// exactly this kind takes its course, and the run continues. A report prints the call for its failure.
    pub fn allow_panic(mut self, program: &str, kind: &str) -> Self {
        self.declared_panics.push((program.to_owned(), kind.to_owned()));
        self.changed()
    }

    /// Returns the kinds of the panics that a program has declared.
    fn declared_panics_of(&self, program: &ProgramSpec) -> Vec<String> {
        let declared = self.declared_panics.iter().filter(|(name, _)| name == program.name);
        declared.map(|(_, kind)| kind.clone()).collect()
    }

    /// Lets a sync of any file make all earlier changes of names durable, as ext4 does. By default only a sync of their
    /// directory does, which is all that POSIX promises.
    pub fn sync_names_with_files(mut self) -> Self {
        self.syncs_names = true;
        self.changed()
    }

    /// Returns the program and the instance of each node.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&ProgramSpec, u8)> {
        self.programs
            .iter()
            .flat_map(|program| (0..program.instances).map(move |instance| (program, instance)))
    }
}
