//! One run of a cluster: a kernel as the process of each node, and the judges of what the programs log.

mod failures;
mod requests;
mod steering;
mod volumes;

use crate::FileSystem;
use crate::cluster::evidence::ClusterWatch;
use crate::cluster::judges::healing::RunHealing;
use crate::cluster::judges::line_judges::LineJudges;
use crate::cluster::plan::rules::RunSteering;
use crate::cluster::run::ending::{END_OF_EPILOGUE, EndConditions};
use crate::cluster::spec::operators;
use crate::cluster::suites::SuiteDriver;
use crate::cluster::workloads::AdapterDriver;
use crate::cluster::{Cluster, RunObserver};
use crate::kernel::settings::StartMode;
use crate::kernel::settings::switches::CountingLoop;
use crate::kernel::{
    self, ANTITHESIS, ClusterProgress, ClusterSettings, Kernel, NodeSetup, ProgramDriver, ProgramEvent,
    ProgramRole, VIOLATION,
};
use crate::platform::{in_kernel, job_status, leave_nodes};
use seedfast_boundary::{
    DeviceId, Geometry, Incarnation, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Process,
};
use seedfast_harness::judges::LogJudge;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{
    Damage, FailureRecord, Formatted, Nanos, NodeKernels, Plan, Progress, Scene, SceneOptions, SceneReport,
    ScheduleSteering, Seen, Violation,
};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// One incarnation of a node.
struct KernelIncarnation {
    node: NodeId,
    kernel: Rc<RefCell<Kernel>>,
    progress: Rc<ClusterProgress>,
    /// What the node's clock was ahead of true time at its first turn. Progress ignores the drift since then.
    clock_offset: Option<u64>,
    ending: Rc<EndConditions>,
}

impl Process for KernelIncarnation {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if job_status().is_overdue() {
            return out.observe(VIOLATION, |to| {
                to.extend_from_slice(b"stuck\nthe watchdog or a signal ended the run before this turn")
            });
        }
        let gauges = &job_status().gauges;
        let clock = now.monotonic.as_nanos();
        let offset = *self.clock_offset.get_or_insert(clock.wrapping_sub(gauges.time().0));
        gauges.set_time(clock.wrapping_sub(offset), self.progress.recovery.is_healed.get());
        in_kernel(self.node.0, || self.kernel.borrow_mut().turn(now, input, out));
        self.ending.count_turn();
        if self.ending.is_epilogue_over() {
            out.observe(ObservationKind::LOG, |to| to.extend_from_slice(END_OF_EPILOGUE));
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        kernel::describe(kind, frame)
    }
}

/// What a request changes about the settings that its plan gives.
#[derive(Clone, Copy, Default)]
pub(crate) struct RunVariant<'a> {
    /// The time that late clients gain.
    pub(crate) overtime: Nanos,
    /// The loops in which threads are held.
    pub(crate) loops: &'a [CountingLoop],
    pub(crate) records_switches: bool,
    /// The file system whose behaviour in a power loss replaces that of the cluster's.
    pub(crate) crash_model: Option<FileSystem>,
    pub(crate) starts: StartMode,
    /// What takes the place of the warm-up in a measured boot, until the servers are ready.
    pub(crate) boot_limit: Option<Nanos>,
}

pub(crate) type PreparedRun = (Box<dyn Scene>, Rc<ClusterProgress>, Vec<Rc<RefCell<Kernel>>>);

/// The drivers of the programs that no supervisor starts.
struct SceneDrivers {
    adapters: Vec<Rc<AdapterDriver>>,
    suites: Vec<Rc<SuiteDriver>>,
}

pub(crate) struct ProgramScene {
    pub(crate) kernels: Vec<Rc<RefCell<Kernel>>>,
    pub(crate) settings: Rc<ClusterSettings>,
    pub(crate) progress: Rc<ClusterProgress>,
    lines: LineJudges,
    observers: Vec<RunObserver>,
    ending: Rc<EndConditions>,
    /// Whether all servers run. Shrinking removes some, and progress cannot be required then.
    is_complete: bool,
    healing: RunHealing,
    steering: RunSteering,
    drivers: SceneDrivers,
    watch: ClusterWatch,
    /// What was found wrong first.
    failures: Vec<FailureRecord>,
}

impl ProgramScene {
    pub(crate) fn new(
        cluster: &Cluster,
        settings: ClusterSettings,
        progress: ClusterProgress,
        nodes: Vec<NodeSetup>,
        adapters: Vec<Rc<AdapterDriver>>,
        suites: Vec<Rc<SuiteDriver>>,
        plan: &Plan,
    ) -> Result<Self, String> {
        let schedule = &plan.schedule;
        let steering = RunSteering::new(cluster, &nodes, schedule)?;
        let clients = nodes
            .iter()
            .filter(|node| (!node.role.is_in_boot() && node.launch.is_some()) || node.audit.is_some());
        progress.unfinished.replace(clients.map(|node| (node.node, node.role)).collect());
        // The first is blamed if the run ends early, and judges only wait for the others.
        progress.unfinished.borrow_mut().shared_sort_by_key(|(_, role)| *role == ProgramRole::Judge);
        let settings = Rc::new(settings);
        let progress = Rc::new(progress);
        let has_clients = !progress.unfinished.borrow().is_empty();
        let is_complete = nodes.iter().all(|node| node.role != ProgramRole::Server || node.launch.is_some());
        let volumes = kernel::SharedVolumes::default();
        let kernel = |setup: NodeSetup| {
            let adapter = adapters.iter().find(|adapter| adapter.node == usize::from(setup.node));
            let driver = adapter.map(|adapter| adapter.clone() as Rc<dyn ProgramDriver>);
            let suite = suites.iter().find(|suite| suite.node == setup.node);
            let driver = driver.or(suite.map(|suite| suite.clone() as Rc<dyn ProgramDriver>));
            Rc::new(RefCell::new(
                Kernel::new(setup, settings.clone(), progress.clone(), driver).with_volumes(&volumes),
            ))
        };
        let kernels = nodes.into_iter().map(kernel).collect();
        Ok(ProgramScene {
            ending: Rc::new(EndConditions::new(cluster, plan, has_clients)),
            is_complete,
            kernels,
            lines: LineJudges::new(cluster, &settings.names),
            settings,
            progress,
            observers: cluster.observers.iter().map(|create| create()).collect(),
            healing: RunHealing::new(cluster, plan),
            steering,
            drivers: SceneDrivers { adapters, suites },
            watch: ClusterWatch::new(cluster, plan),
            failures: Vec::new(),
        })
    }

    /// Continues a boot with the settings and the clients of a scene that has not begun.
    pub(crate) fn adopt(&mut self, of_seed: ProgramScene) {
        // The switches of a plan count the starts of a program from the end of the boot.
        self.progress.switches.take();
        self.drivers
            .adapters
            .iter()
            .zip(&of_seed.drivers.adapters)
            .for_each(|(adapter, of_seed)| adapter.adopt(of_seed));
        self.drivers
            .suites
            .iter()
            .zip(&of_seed.drivers.suites)
            .for_each(|(suite, of_seed)| suite.adopt(of_seed));
        for (kernel, unbooted) in self.kernels.iter().zip(&of_seed.kernels) {
            kernel.borrow_mut().adopt(&unbooted.borrow());
        }
        self.steering.tracker.adopt(of_seed.steering.tracker);
        self.watch.adopt(of_seed.watch);
        self.settings = of_seed.settings;
        self.healing = of_seed.healing;
        self.ending.has_epilogue.set(of_seed.ending.has_epilogue.get());
    }

    pub(crate) fn kernel(&self, node: NodeId) -> &Rc<RefCell<Kernel>> {
        &self.kernels[usize::from(node.0)]
    }

    /// Shows the worker that a node goes up or down.
    pub(crate) fn update_gauges(&self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        let gauges = &job_status().gauges;
        gauges.set_time(at.as_nanos(), self.progress.recovery.is_healed.get());
        if up && (node.0, incarnation.0) == (0, 1) {
            gauges.boots.increment();
        }
    }

    fn servers(&self) -> impl Iterator<Item = u8> {
        (0..self.kernels.len() as u8)
            .filter(|node| self.kernel(NodeId(*node)).borrow().role() == ProgramRole::Server)
    }

    /// Whether progress can be required at the end of the run.
    fn had_time(&self) -> bool {
        self.is_complete && self.healing.lasts_long_enough()
    }

    /// Whether a judge needs lines that may still come, although the clients have ended.
    fn awaits_lines(&self) -> bool {
        // A fault may have delayed the servers' work beyond the end of the clients.
        let has_faults = || self.healing.has_faults || self.progress.activity.borrow().injected.is_some();
        let awaits = |judge: &LogJudge| judge.is_waiting() || (has_faults() && judge.lacks_lines());
        self.lines.rules.as_ref().is_some_and(awaits)
    }
}

impl Scene for ProgramScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        Box::new(KernelIncarnation {
            node,
            progress: self.progress.clone(),
            clock_offset: None,
            ending: self.ending.clone(),
            kernel: self.kernel(node).clone(),
        })
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        in_kernel(node.0, || self.kernel(node).borrow_mut().format())
    }

    fn replacement_devices(&mut self, node: NodeId, _lost: &[Geometry]) -> Formatted {
        in_kernel(node.0, || self.kernel(node).borrow_mut().lose_disk())
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        let is_admitted = self.steering.damage.admit(damage.node);
        if is_admitted {
            self.kernel(damage.node).borrow_mut().note_damage();
        }
        is_admitted
    }

    fn power_lost(&mut self, node: NodeId) {
        in_kernel(node.0, || self.kernel(node).borrow_mut().lose_power());
    }

    fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        self.update_gauges(at, node, incarnation, up);
        self.steering.tracker.ended(node);
        if !up {
            self.leave_volumes(node);
        }
    }

    fn before_turn(&mut self, at: Instant) {
        self.progress.excuses.true_time.set(at.as_nanos());
    }

    fn healed(&mut self, at: Instant) {
        self.steering.tracker.cancel();
        self.steering.publish(&self.progress);
        self.progress.recovery.is_healed.set(true);
        let restarts = self.kernels.iter().filter_map(|kernel| kernel.borrow().time_until_forced_restart());
        self.healing.forced_restart = restarts.max().unwrap_or(0);
        let settled = self.healing.heal(at);
        self.progress.recovery.has_settled.set(settled == at);
        self.kernels.iter().for_each(|kernel| kernel.borrow_mut().end_timed_stop());
        if self.is_complete
            && let Some(judge) = self.lines.loaded_rules()
        {
            judge.healed(at);
            judge.postpone_deadlines(settled);
        }
        self.lines.evaluate_early_end();
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        if self.ending.is_epilogue_over() && seen.bytes == END_OF_EPILOGUE {
            return Ok(());
        }
        self.progress.recovery.is_nearly_over.set(self.healing.is_nearly_over(seen.at));
        if seen.kind == ObservationKind::LOG
            && ProgramEvent::of_line(seen.bytes) == Some(ProgramEvent::Started)
        {
            job_status().gauges.starts[usize::from(seen.node.0)].increment();
        }
        for observer in &mut self.observers {
            leave_nodes();
            observer(seen)?;
        }
        let failures = match seen.kind {
            ObservationKind::LOG if self.steering.line(seen, &self.settings.names, &self.progress) => {
                self.judge_line(seen)
            }
            ANTITHESIS if !self.steering.quiet.take_request(seen) => {
                Vec::from_iter(self.judge_assertion(seen))
            }
            VIOLATION => Vec::from_iter(self.reported_failure(seen)),
            _ => return Ok(()),
        };
        self.conclude_unless_declared(failures)
    }

    fn progress(&self) -> Progress {
        if self.ending.is_in_epilogue() {
            return if self.ending.is_epilogue_over() { Progress::Done } else { Progress::Continue };
        }
        let tests = self.progress.operations.tests.borrow();
        if !tests.is_idle() {
            return Progress::Continue;
        }
        if self.settings.supervision.readiness.ends_the_run
            && self.progress.readiness.pending.get().is_empty()
        {
            return Progress::Done;
        }
        if self.progress.unfinished.borrow().is_empty()
            && !self.progress.recovery.has_suspect_server.get()
            && self.may_end()
            && !self.awaits_lines()
        {
            self.end_or_begin_epilogue()
        } else {
            Progress::Continue
        }
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        leave_nodes();
        let failures = self.judge_end();
        self.conclude(failures)
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        let board = &self.progress.strikes;
        let counts = [
            ("crash", board.kills.get()),
            ("power-loss", board.power_losses.get()),
            ("reset", board.resets.get()),
        ];
        counts.into_iter().filter(|(_, count)| *count > 0).collect()
    }

    fn evidence(&self, _at: Instant, evidence: &mut Evidence) {
        self.lines.evidence(&self.progress, evidence);
        self.drivers.adapters.iter().for_each(|adapter| adapter.evidence(evidence));
        self.drivers.suites.iter().for_each(|suite| suite.evidence(&self.progress, evidence));
        operators::evidence(&self.progress, evidence);
        self.watch.complete(
            &self.kernels,
            &self.settings.names,
            &self.lines.history,
            &|evidence| self.steering.evidence(&self.progress, evidence),
            evidence,
        );
    }

    fn history(&self) -> String {
        self.lines.history.json_lines()
    }

    fn options(&self) -> SceneOptions {
        SceneOptions {
            needs_time_of_turns: self.settings.supervision.tolerance.tolerates_panics_until > 0,
            checks_every_turn: self.kernels.iter().any(|kernel| kernel.borrow().has_shared_volumes()),
            storm_threshold: None,
            link_latencies: self.steering.latencies.clone(),
        }
    }

    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        Some(self)
    }

    fn kernels(&mut self) -> Option<&mut dyn NodeKernels> {
        Some(self)
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl NodeKernels for ProgramScene {
    fn disk_full(&mut self, node: NodeId, device: DeviceId, is: bool) {
        if device == DeviceId(0) {
            self.kernel(node).borrow_mut().set_disk_full(is);
        }
    }

    fn redraw(&mut self, node: NodeId, entropy: &[u8; 32]) {
        in_kernel(node.0, || self.kernel(node).borrow_mut().redraw(entropy));
    }

    fn take_woken(&mut self) -> seedfast_boundary::PeerSet {
        std::mem::take(&mut self.progress.volumes.borrow_mut().woken)
    }

    fn next_unpowered(&mut self) -> Option<NodeId> {
        self.unpowered_reader()
    }
}

impl SceneReport for ProgramScene {
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        std::mem::take(&mut self.failures)
    }
}
