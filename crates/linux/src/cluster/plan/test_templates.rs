//! Finds the Antithesis test templates of a cluster's servers, and draws which of their commands a seed runs, and when.
//!
//! | prefix | runs |
//! |---|---|
//! | `first_` | one of them, in the boot: when the servers are ready, and after `setup_complete` if a program reports that within 30 s |
//! | `parallel_driver_`, `serial_driver_` | 4 to 32 times during the faults: up to eight parallel ones together, or a serial one alone |
//! | `singleton_driver_` | once, as the only driver of its seed |
//! | `anytime_` | up to eight times, beside any driver |
//! | `eventually_`, `finally_` | one of them after the heal. The former kills the drivers; the latter runs if all have ended by themselves |
//!
//! Seedfast changes the template or its `first_` command every four seeds. A server with drivers and without `ready`
//! counts as a client for faults, if there are other servers.
//!
//! `$ANTITHESIS_STOP_FAULTS 5` ends all faults, and drops those of the next five seconds. Actions still happen. In a
//! cluster with templates, the variable is set on nodes that have `/bin/sh`.

use crate::cluster::plan::nanos;
use crate::cluster::spec::operators::action_at;
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::operator::composer::{STOP_REQUEST, TEMPLATES};
use crate::kernel::progress::{TestComposer, TestKind};
use crate::kernel::{ANTITHESIS_PATH, NodeSetup, ProgramRole, ReadySign};
use crate::platform::{FileContents, ProgramMain};
use seedfast_boundary::NodeId;
use seedfast_harness::sampler::Draws;
use seedfast_sim::strike::OperatorAction;
use seedfast_sim::{Nanos, Plan, PlanKey, Seen};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The number of consecutive seeds with the same opening. Another `first_` command needs another boot.
const SEEDS_OF_OPENING: u64 = 4;

/// The program that `ANTITHESIS_STOP_FAULTS` names. Its argument is the number of seconds without faults.
const STOP_FAULTS: &str = "/run/antithesis/stop_faults";

/// The quiet stretch that programs have asked for.
#[derive(Default)]
pub(crate) struct RequestedQuiet {
    pub(crate) until: Nanos,
    /// Whether the active faults have yet to end.
    pub(crate) is_new: bool,
}

impl RequestedQuiet {
    /// Returns whether a line is a request. One never shortens another, on which its caller relies.
    pub(crate) fn take_request(&mut self, line: Seen<'_>) -> bool {
        let Some(seconds) = line.bytes.strip_prefix(STOP_REQUEST.as_bytes()) else { return false };
        let time = String::from_utf8_lossy(seconds)
            .parse()
            .ok()
            .and_then(|time| Duration::try_from_secs_f64(time).ok());
        self.until = self.until.max(line.at.as_nanos() + nanos(time.unwrap_or(Duration::MAX)));
        self.is_new = true;
        true
    }
}

/// A command, named `TEMPLATE/FILE`, on one node.
#[derive(Clone)]
pub(crate) struct TestCommand {
    pub(crate) node: u8,
    pub(crate) name: String,
    kind: TestKind,
}

#[derive(Default)]
pub(crate) struct TestCatalogue {
    templates: BTreeMap<String, Vec<TestCommand>>,
    /// The ways to begin a run: a template, with one of its `first_` commands if it has any.
    pub(crate) openings: Vec<(String, Option<TestCommand>)>,
}

impl TestCatalogue {
    pub(crate) fn commands(&self) -> impl Iterator<Item = &TestCommand> {
        self.templates.values().flatten()
    }

    fn opening(&self, plan: &Plan) -> Option<&(String, Option<TestCommand>)> {
        self.openings.get(plan.get(&PlanKey::TestTemplate)?.checked_sub(1)? as usize)
    }

    /// Returns the opening with which a plan boots. Those without a `first_` command share 0.
    pub(crate) fn boot_number(&self, plan: &Plan) -> Option<(PlanKey, u64)> {
        self.opening(plan)?.1.as_ref().map(|_| (PlanKey::TestTemplate, plan.workload[&PlanKey::TestTemplate]))
    }
}

impl Cluster {
    /// Returns names that a directory of a program may have: by its files, its container and the paths of the machine.
    fn names_in(&self, program: &ProgramSpec, directory: &Path) -> BTreeSet<String> {
        let mut names = program.container_names(directory);
        names.extend(self.executables.visible_names(directory));
        for (path, _) in &program.files {
            let below = Path::new(path).strip_prefix(directory).ok();
            names.extend(below.and_then(|below| below.iter().next()).map(ToOwned::to_owned));
        }
        names.into_iter().filter_map(|name| name.into_string().ok()).collect()
    }

    pub(crate) fn tests(&self) -> &TestCatalogue {
        self.operators.tests.get_or_init(|| {
            let mut catalogue = TestCatalogue::default();
            for ((program, _), node) in self.nodes().zip(0..u8::MAX) {
                let is_host =
                    program.role == ProgramRole::Server && matches!(program.main, ProgramMain::Executable(_));
                if !is_host || self.operators.ignores_templates {
                    continue;
                }
                for template in self.names_in(program, TEMPLATES.as_ref()) {
                    for file in self.names_in(program, &Path::new(TEMPLATES).join(&template)) {
                        let name = format!("{template}/{file}");
                        if let Some(kind) = TestKind::of(&name).filter(|_| !template.starts_with("helper_"))
                            && self.executables.may_execute(program, &format!("{TEMPLATES}/{name}"))
                        {
                            catalogue.templates.entry(template.clone()).or_default().push(TestCommand {
                                node,
                                name,
                                kind,
                            });
                        }
                    }
                }
            }
            for (template, commands) in &catalogue.templates {
                let mut firsts =
                    Vec::from_iter(commands.iter().filter(|one| one.kind == TestKind::First).map(Some));
                firsts.resize(firsts.len().max(1), None);
                catalogue.openings.extend(firsts.into_iter().map(|first| (template.clone(), first.cloned())));
            }
            catalogue
        })
    }

    /// Returns [`STOP_FAULTS`] with its contents, if the cluster has test templates and the program a shell.
    pub(crate) fn stop_faults_file(&self, program: &ProgramSpec) -> Option<(String, Arc<FileContents>)> {
        self.tests().openings.first()?;
        self.executables.locate(program, "/bin/sh")?;
        let script = format!(
            "#!/bin/sh\n\
             case $1 in '' | . | *.*.* | *[!0-9.]*) echo \"usage: $0 SECONDS\" >&2; exit 2;; esac\n\
             echo \"{STOP_REQUEST}$1\" >>{ANTITHESIS_PATH}\n"
        );
        Some((STOP_FAULTS.to_owned(), Arc::new(FileContents::on_heap(script.into_bytes()))))
    }

    /// Does not run the Antithesis test templates that servers have in `/opt/antithesis/test/v1`.
    pub fn without_test_templates(mut self) -> Self {
        self.operators.ignores_templates = true;
        self.changed()
    }

    /// Whether a server only hosts drivers. Faults then treat it as a client: drivers keep state in unsynced files.
    pub(crate) fn only_hosts_drivers(&self, node: u8) -> bool {
        let is_such = |node: u8| {
            self.tests().commands().any(|command| command.node == node && command.kind.is_driver())
                && self.nodes().nth(node.into()).is_some_and(|(program, _)| match &program.ready {
                    Some(ReadySign::Line(text)) => text == "antithesis_setup",
                    sign => sign.is_none(),
                })
        };
        let mut nodes = self.nodes().zip(0..u8::MAX);
        is_such(node)
            && nodes.any(|((program, _), other)| program.role == ProgramRole::Server && !is_such(other))
    }

    pub(crate) fn draw_tests(&self, plan: &mut Plan, seed: u64, draws: &Draws) {
        let tests = self.tests();
        let Some(opening) = (seed / SEEDS_OF_OPENING).checked_rem(tests.openings.len() as u64) else {
            return;
        };
        plan.set(PlanKey::TestTemplate, opening + 1);
        let all = &tests.templates[&tests.openings[opening as usize].0];
        let of = |kinds: &[TestKind]| Vec::from_iter(all.iter().filter(|one| kinds.contains(&one.kind)));
        let mut draw = draws.of("test-template");
        let start = nanos(self.times.warm_up);
        let end = start + nanos(self.faults.duration);
        let mut requests = Vec::new();
        let mut drivers = of(&[TestKind::Parallel, TestKind::Serial]);
        let singletons = of(&[TestKind::Singleton]);
        if !singletons.is_empty() && (drivers.is_empty() || draw.percent(33)) {
            requests.push((start, draw.one_of(&singletons)));
            drivers.clear();
        }
        for (mut commands, counts) in [(drivers, [4, 12, 32]), (of(&[TestKind::Anytime]), [1, 3, 8])] {
            if commands.is_empty() {
                continue;
            }
            // Some bugs need a run in which one command is frequent, or another is absent.
            if draw.percent(50) {
                let favourite = draw.one_of(&commands);
                commands.retain(|_| draw.percent(50));
                commands.push(favourite);
            }
            let mut at = start;
            for _ in 0..draw.one_of(&counts) {
                requests.push((at, draw.one_of(&commands)));
                // Short commands overlap only if they start together.
                if draw.percent(60) {
                    at = draw.between(start, end);
                }
            }
        }
        let last = of(&[TestKind::Eventually, TestKind::Finally]);
        if !last.is_empty() {
            requests.push((end, draw.one_of(&last)));
        }
        let strikes = requests
            .into_iter()
            .map(|(at, command)| action_at(at, command.node, OperatorAction::Test(command.name.clone())));
        plan.schedule.faults.splice(0..0, strikes);
    }

    pub(crate) fn composer(&self, plan: &Plan, nodes: &[NodeSetup]) -> TestComposer {
        let tests = self.tests();
        let servers = nodes.iter().filter(|setup| {
            setup.role.is_in_boot() && setup.launch.is_some() && !setup.lifecycle.policy.is_standby
        });
        let mut composer = TestComposer::new(
            tests.commands().map(|command| NodeId(command.node)).collect(),
            servers.map(|setup| NodeId(setup.node)).collect(),
            self.operators.awaits_setup,
        );
        if let Some((_, first)) = tests.opening(plan) {
            first.iter().for_each(|first| composer.request(first.node, first.kind, &first.name));
        }
        composer
    }

    /// Whether the template that a plan has chosen has a driver.
    pub(crate) fn has_test_driver(&self, plan: &Plan) -> bool {
        let tests = self.tests();
        tests.opening(plan).is_some_and(|(template, _)| {
            tests.templates[template].iter().any(|command| command.kind.is_driver())
        })
    }
}
