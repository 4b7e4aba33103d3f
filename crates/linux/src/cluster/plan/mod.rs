//! A [`Cluster`] as a scenario: the plan that a seed draws, and the nodes that a plan stands for.

pub(super) mod crash_points;
pub(super) mod crashes;
pub(super) mod damage;
pub(super) mod default_faults;
pub(super) mod density;
pub(super) mod numbers;
pub(super) mod replicas;
pub(super) mod rules;
pub(super) mod strict_tests;
pub(super) mod switches;
pub(super) mod test_templates;
mod triggers;
pub(super) mod variables;

use crate::cluster::run::nodes_of::ProgramsAsNodes;
use crate::cluster::run::scene::{PreparedRun, ProgramScene, RunVariant};
use crate::cluster::spec::executables::USUAL_PATH;
use crate::cluster::suites::{DrawnTests, PINNED_NUMBERS};
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::judging::JUDGE_PATHS;
use crate::kernel::settings::switches::SwitchPlan;
use crate::kernel::{
    ClusterProgress, ClusterSettings, FailureTolerance, FileSettings, NodeSetup, ProgramRole,
    SupervisionRules,
};
use crate::platform::{FileContents, Launch, ProgramMain};
use seedfast_campaign::is_panic_kind;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::sampler::{Draws, MILLI};
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{KnownFailures, Nanos, Plan, PlanExecutor, PlanKey, PlanNumbers, Probe, Scenario, Scene};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

const MOST_NODES: usize = 64;
/// The time that a run gains for its judge programs, if they start only when it would have ended.
const JUDGE_TIME: Nanos = 60_000 * MILLI;

pub(crate) fn nanos(time: Duration) -> Nanos {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX).min(1 << 60)
}

pub(super) fn instances_key(program: &ProgramSpec) -> PlanKey {
    PlanKey::Instances(program.name.to_owned())
}

impl Cluster {
    /// Whether some program has to end, other than a judge.
    pub(super) fn has_clients(&self) -> bool {
        let mut roles = self.programs.iter().map(|program| program.role);
        roles.any(|role| matches!(role, ProgramRole::Client | ProgramRole::AfterHeal))
            || !self.crashes.audits.is_empty()
            || !self.tests().openings.is_empty()
    }

    /// Whether seeds have faults, and no other scenario draws them.
    fn draws_own_faults(&self) -> bool {
        self.outer.is_none() && !self.faults.duration.is_zero()
    }

    pub(crate) fn has_executables(&self) -> bool {
        self.programs.iter().any(|program| matches!(program.main, ProgramMain::Executable(_)))
    }

    /// Returns the time that servers and clients have after the heal.
    fn recovery_time(&self) -> Nanos {
        let usual = Duration::from_secs(if self.has_clients() { 60 } else { 10 });
        let settle = self.times.settle.unwrap_or(usual).saturating_add(self.workload_wait());
        nanos(settle.max(self.judges.longest_wait() + Duration::from_millis(1))) + self.operator_time()
    }

    /// Returns the time from the heal to the end of a run.
    pub(crate) fn settle_time(&self) -> Nanos {
        self.recovery_time() + if self.has_judge_programs() && !self.has_clients() { JUDGE_TIME } else { 0 }
    }

    /// Checks the names of the programs, and the number of their instances.
    pub(crate) fn check_names(&self) -> Result<(), String> {
        self.programs.iter().try_for_each(ProgramSpec::check_host_name)?;
        let mut names = BTreeSet::new();
        for ProgramSpec { name, instances, .. } in &self.programs {
            if name.is_empty()
                || !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
                || name.len() > 60
            {
                return Err(format!(
                    "`{name}` is not a host name: use up to 60 lower-case letters, digits and hyphens"
                ));
            }
            if *instances == 0 || !names.insert(name) {
                return Err(format!("the program `{name}` has to be added once, with at least one instance"));
            }
        }
        let nodes = self.nodes().count();
        if !(1..=MOST_NODES).contains(&nodes) {
            return Err(format!(
                "the cluster has {nodes} instances of programs, and needs 1 to {MOST_NODES}"
            ));
        }
        Ok(())
    }

    pub(crate) fn check_declared_panics(&self) -> Result<(), String> {
        for (name, kind) in &self.declared_panics {
            if !self.programs.iter().any(|program| program.name == name) {
                return Err(format!(
                    "there is no program `{name}` that could panic; copy the line `if intended` of the report"
                ));
            }
            if !is_panic_kind(kind) {
                return Err(format!(
                    "`{kind}` is not the kind of a panic; copy the line `if intended` of the report"
                ));
            }
        }
        Ok(())
    }

    fn check(&self, plan: &Plan) -> Result<(), String> {
        self.check_names()?;
        self.check_declared_panics()?;
        self.check_order()?;
        self.check_disks()?;
        self.check_actions()?;
        self.check_workloads()?;
        self.check_suites()?;
        let nodes = self.nodes().count();
        if usize::from(plan.schedule.nodes) != nodes || (plan.schedule.clients != 0 && self.outer.is_none()) {
            return Err(format!(
                "the schedule needs {nodes} nodes and no client endpoints, like the cluster"
            ));
        }
        self.check_numbers(plan)
    }

    fn host_name(&self, node: u8, program: &ProgramSpec, instance: u8) -> String {
        if self.outer.is_some() { format!("n{node}") } else { format!("{}-{instance}", program.name) }
    }

    fn node_setup(
        &self,
        plan: &Plan,
        node: u8,
        program: &ProgramSpec,
        instance: u8,
        mounts: &crate::cluster::spec::volumes::ClusterMounts<'_>,
    ) -> Result<NodeSetup, String> {
        let container = program.node_container(node, mounts)?;
        let host = self.host_name(node, program, instance);
        let is_executable = matches!(program.main, ProgramMain::Executable(_));
        let replace = |text: &str| text.replace("{instance}", &instance.to_string()).replace("{host}", &host);
        let expand = |text: &String| {
            if program.verbatim.contains(text) {
                return text.clone();
            }
            if !is_executable {
                return replace(text);
            }
            let address = crate::kernel::node_address(node).to_string();
            Vec::from_iter(text.split("${").map(|part| replace(part).replace("{address}", &address)))
                .join("${")
        };
        let contents = |path: &String, bytes: &Arc<FileContents>| match program.templates.contains(path) {
            true => {
                let text = expand(&String::from_utf8_lossy(bytes).into_owned());
                Arc::new(FileContents::on_heap(text.into_bytes()))
            }
            false => bytes.clone(),
        };
        let mut environment = program.default_variables(instance, &host, &container);
        let stop_faults = self.stop_faults_file(program);
        environment.extend(stop_faults.iter().map(|(path, _)| ("ANTITHESIS_STOP_FAULTS", path.clone())));
        if program.role == ProgramRole::Judge {
            let [_, lines, history] = JUDGE_PATHS.map(str::to_owned);
            environment.extend([("SEEDFAST_LINES", lines), ("SEEDFAST_HISTORY", history)]);
        }
        // Judges take the time of a line for the time of what it reports.
        environment.extend(is_executable.then(|| ("PYTHONUNBUFFERED", "1".to_owned())));
        environment
            .extend(program.image_environment().iter().map(|(name, value)| (name.as_str(), value.clone())));
        environment.extend(
            self.numbers.iter().map(|(name, _)| (*name, plan.workload[&PlanKey::named(name)].to_string())),
        );
        environment.extend(program.environment.iter().map(|(name, value)| (name.as_str(), expand(value))));
        // Some programs behave differently whenever this variable exists, so a test has to be able to remove it.
        environment.retain(|name, value| *name != "ANTITHESIS_OUTPUT_DIR" || !value.is_empty());
        let launch_of = |main: &ProgramMain, arguments: &Vec<String>| {
            let (mut main, mut name, mut path) = (main.clone(), program.name.to_owned(), None);
            if let ProgramMain::Executable(given) = &mut main {
                if let Some(found) = self.executables.locate(program, given) {
                    *given = found.display().to_string();
                }
                name.clone_from(given);
                path = (!environment.contains_key("PATH")).then(|| format!("PATH={USUAL_PATH}"));
            }
            Rc::new(Launch {
                main,
                arguments: [name].into_iter().chain(arguments.iter().map(expand)).collect(),
                environment: environment
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"))
                    .chain(path)
                    .collect(),
            })
        };
        let behind_entrypoint = |arguments: &Vec<String>| {
            let (main, words) = program.entry();
            let mut launch = launch_of(&main, arguments);
            // The braces in the words of an image are no placeholders.
            Rc::get_mut(&mut launch).expect("it is new").arguments.splice(1..1, words);
            launch
        };
        let setup = |arguments: &Vec<String>| match &program.setup.main {
            Some(main) if container.root.is_some() => launch_of(main, arguments),
            // It never runs again after a success, and commands such as `mkdir` leave their work to a later sync.
            Some(ProgramMain::Executable(command)) => {
                let path = self
                    .executables
                    .locate(program, command)
                    .unwrap_or_else(|| command.into())
                    .display()
                    .to_string();
                let shell = ["-c", "\"$@\" && /bin/sync", "setup", &path].map(str::to_owned);
                launch_of(&ProgramMain::Executable("/bin/sh".to_owned()), &[&shell[..], arguments].concat())
            }
            _ => behind_entrypoint(arguments),
        };
        let is_present = u64::from(instance) < plan.workload[&instances_key(program)];
        let audit = self.crashes.audits.get(program.name).filter(|_| is_present);
        let absolute = |path: &String| program.directory().join(path).display().to_string();
        let strict_arguments = program.strict_arguments();
        let arguments = strict_arguments.as_ref().unwrap_or(&program.arguments);
        Ok(NodeSetup {
            node,
            role: program.role,
            lifecycle: program.node_lifecycle(self, node, instance, &launch_of),
            is_driven: false,
            disk: self.disks.setup(program, plan),
            audit: audit
                .map(|main| launch_of(main, program.audit_arguments.as_ref().unwrap_or(&program.arguments))),
            launch: is_present.then(|| behind_entrypoint(arguments)),
            preparation: program.setup.arguments.as_ref().map(setup),
            preparation_after_loss: program.setup.arguments_after_loss.as_ref().map(setup),
            files: program
                .files
                .iter()
                .map(|(path, bytes)| (absolute(path), contents(path, bytes)))
                .chain(program.trust_stores(&self.root_certificates))
                .chain(stop_faults)
                .collect(),
            container,
        })
    }

    /// Returns the scene of a plan, with the parts that are examined after the run.
    pub(crate) fn prepared_run(
        &self,
        plan: &Plan,
        seed: u64,
        variant: RunVariant<'_>,
    ) -> Result<PreparedRun, String> {
        let Some(outer) = &self.outer else {
            let programs = self.program_scene(plan, seed, variant)?;
            let (progress, kernels) = (programs.progress.clone(), programs.kernels.clone());
            return Ok((Box::new(programs), progress, kernels));
        };
        if self.times.boots_once {
            return Err("`boot_once` cannot be combined with `as_nodes_of`: remove one of them".into());
        }
        let ranges = self.ranges();
        let is_own = |name: &PlanKey| ranges.contains_key(name) || *name == PlanKey::PanicsExcusedUntil;
        let (own, other) = plan.workload.clone().into_iter().partition(|(name, _)| is_own(name));
        let with = |numbers| Plan::new(plan.schedule.clone(), numbers);
        let (programs, scene) =
            (self.program_scene(&with(own), seed, variant)?, outer.scenario.scene(&with(other), seed)?);
        let (progress, kernels) = (programs.progress.clone(), programs.kernels.clone());
        Ok((Box::new(ProgramsAsNodes::new(programs, scene, outer.device)), progress, kernels))
    }

    pub(crate) fn program_scene(
        &self,
        plan: &Plan,
        seed: u64,
        variant: RunVariant<'_>,
    ) -> Result<ProgramScene, String> {
        self.check(plan)?;
        let mut mounts = self.mounts()?;
        self.assign_writers(&mut mounts);
        let nodes = self
            .nodes()
            .zip(0..)
            .map(|((program, instance), node)| self.node_setup(plan, node, program, instance, &mounts));
        let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let adapters = self.adapters(plan, seed);
        for adapter in &adapters {
            nodes[adapter.node].is_driven = true;
        }
        let suites = self.suite_drivers(plan, &mut nodes)?;
        let (readiness_rules, readiness) = self.readiness(&nodes, variant);
        let (switches, crash_points) = self.placed_faults(plan)?;
        let settings = ClusterSettings {
            names: self.node_names(),
            further_names: self.nodes().map(|(program, instance)| program.host_names_of(instance)).collect(),
            files: FileSettings {
                machine_paths: self.visible_paths()?,
                stated_paths: self.stated_paths()?,
                root_certificates: self.root_certificates.clone(),
                has_write_back: plan.workload[&PlanKey::WriteBack] > 0,
                has_durable_boot: self
                    .crashes
                    .durable_boot
                    .unwrap_or(plan.get(&PlanKey::UnsyncedBoot) == Some(0)),
                file_system: self.crashes.file_system,
                crash_rules: self.crash_rules(variant.crash_model.unwrap_or(self.crashes.file_system)),
                crash_points,
            },
            supervision: SupervisionRules {
                readiness: readiness_rules,
                patience: self.patience(),
                needs_test_driver: self.has_test_driver(plan),
                judge_delay: if self.has_clients() { 0 } else { self.recovery_time() },
                warm_up: variant.boot_limit.unwrap_or(nanos(self.times.warm_up)),
                restart_delay: plan.workload[&PlanKey::RestartMillis] * MILLI,
                // No longer than a drawn delay, and short enough for a crash loop to show before the run ends.
                longest_backoff: (1_000 * MILLI).min(self.recovery_time() / 8),
                overtime: variant.overtime,
                tolerance: FailureTolerance {
                    allows_panics: self.allows_panics,
                    tolerates_panics_until: plan.get(&PlanKey::PanicsExcusedUntil).unwrap_or_default(),
                    allows_crash_loops: self.outer.is_some(),
                },
                checks_wakeups: std::env::var_os("SEEDFAST_CHECK_WAKEUPS").is_some(),
                watches_buffers: self.has_line_readers(),
                growth: self.growth,
            },
            starts: variant.starts,
            logs_starts: std::env::var_os("SEEDFAST_LOG_STARTS").is_some(),
            request_faults: crate::cluster::spec::network::request_faults(&plan.schedule)?,
            calendar: self.calendar(&plan.schedule)?,
            network: self.network_settings(plan.workload[&PlanKey::SplitPercent]),
            switches: SwitchPlan {
                loops: variant.loops.to_vec(),
                is_recorded: variant.records_switches,
                ..switches
            },
        };
        let operations = self.operations(plan, &nodes);
        let progress = ClusterProgress { readiness, operations, ..ClusterProgress::default() };
        let scene = ProgramScene::new(self, settings, progress, nodes, adapters, suites, plan)?;
        if plan.get(&PlanKey::RecordTraffic) == Some(1) {
            let log = Rc::default();
            scene.kernels.iter().for_each(|kernel| kernel.borrow_mut().log_conversations(Rc::clone(&log)));
        }
        Ok(scene)
    }

    pub(super) fn draw_plan(&self, seed: u64, tests: DrawnTests) -> Plan {
        let draws = Draws::new("cluster", seed);
        let mut surface = self.fault_surface();
        let mut draw = draws.of("programs");
        let (mut schedule, mut workload) = match &self.outer {
            Some(outer) => {
                let mut plan = outer.scenario.plan(seed);
                plan.schedule.edit(|schedule| self.add_kills(schedule, &mut draw));
                (plan.schedule, plan.workload)
            }
            None => (tests.schedule(&mut surface, &draws), tests.numbers),
        };
        let has_unsynced_boot = self.draw_unsynced_boot(&draws);
        // Triggers cannot crash a first start, so seeds of functions that test the first boot keep their drawn faults.
        let may_trigger = self.has_executables() || !has_unsynced_boot;
        let has_triggers = may_trigger && self.replace_by_triggers(&mut schedule, &surface, seed, &draws);
        let is_light = has_triggers || self.lighten(&mut schedule, &surface, seed, &draws);
        if !is_light {
            self.add_crashes_in_starts(&mut schedule, has_unsynced_boot, &draws);
        }
        self.scale_clock_steps(&mut schedule, &draws);
        if self.times.boots_once {
            self.spare_boot(&mut schedule);
        }
        if !has_triggers {
            self.limit_restarts(&mut schedule, seed, &draws);
        }
        if !is_light {
            self.add_default_faults(&mut schedule, surface, seed, &draws);
        }
        let splits = self.faults.families.contains(&FaultFamily::Messages);
        workload.extend([
            (PlanKey::RestartMillis, self.draw_restart_millis(&schedule, &mut draw)),
            (PlanKey::SplitPercent, if splits { draw.one_of(&[0, 0, 5, 50]) } else { 0 }),
            (PlanKey::WriteBack, draw.one_of(&[0, 1, 1, 1, 1])),
            (PlanKey::UnsyncedBoot, has_unsynced_boot.into()),
        ]);
        workload
            .extend(self.programs.iter().map(|program| (instances_key(program), program.instances.into())));
        workload.extend(self.draw_preemption(&draws));
        workload.extend(self.draw_epilogue(&draws));
        workload.extend(self.workload_numbers());
        for (name, range) in self.numbers.iter().filter(|(_, range)| !range.is_empty()) {
            let span = (range.end() - range.start()).min(u64::MAX - 1);
            workload.insert(PlanKey::named(name), range.start() + draws.of(name).between(0, span));
        }
        self.with_operators(Plan::new(schedule, workload), seed, &draws)
    }
}

impl Scenario for Cluster {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.outer
            .as_ref()
            .map_or("unmodified programs as the nodes of a cluster", |outer| outer.scenario.about())
    }

    fn plan(&self, seed: u64) -> Plan {
        self.draw_plan(seed, self.draw_suite_tests(seed))
    }

    fn pinned(&self) -> Vec<&'static str> {
        let keys = [PlanKey::TestTemplate].into_iter().chain(PINNED_NUMBERS);
        keys.map(|key| seedfast_campaign::names::kept(&key.to_string())).collect()
    }

    fn known_failures(&self) -> KnownFailures {
        self.warnings.apply_to_known(self.known.clone())
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        if !self.suites.is_empty() {
            return self.suite_scope(seed);
        }
        let mut plan = self.plan(seed);
        self.remove_drawn_faults(&mut plan);
        // An exploration has to reach every state that a crash can leave.
        plan.set(PlanKey::UnsyncedBoot, (self.crashes.durable_boot != Some(true)).into());
        self.scope_of(&plan)
    }

    fn calm(&self) -> PlanNumbers {
        self.calm_numbers()
    }

    fn probes(&self) -> Vec<Probe> {
        let declared = self.declared.lock().unwrap_or_else(PoisonError::into_inner);
        declared
            .iter()
            .map(|name| Probe { name, meaning: "an assertion that has to be true in some run" })
            .chain(self.outer.iter().flat_map(|outer| outer.scenario.probes()))
            .collect()
    }

    fn node_names(&self) -> Vec<String> {
        let nodes = self.nodes().take(MOST_NODES).zip(0..);
        nodes.map(|((program, instance), node)| self.host_name(node, program, instance)).collect()
    }

    fn executor(&self) -> Option<&dyn PlanExecutor> {
        Some(self)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(self.prepared_run(plan, seed, RunVariant::default())?.0)
    }
}
