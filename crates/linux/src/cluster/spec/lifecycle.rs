//! How the programs of a cluster are started, stopped and restarted.

use crate::cluster::plan::nanos;
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::operator::composer::TEMPLATES;
use crate::kernel::{NodeLifecycle, ProgramRole, ReadySign, SupervisionPolicy};
use crate::platform::{Launch, ProgramMain};
use crate::{RestartPolicy, StartCondition};
use seedfast_sim::BTreeMap;
use seedfast_sim::strike::OperatorAction;
use std::process::Termination;
use std::rc::Rc;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct LifecycleSpec {
    pub(crate) policy: SupervisionPolicy,
    pub(crate) after: Vec<(&'static str, StartCondition)>,
    pub(crate) actions: BTreeMap<String, Vec<String>>,
    /// The next version, with its arguments if they differ.
    pub(crate) upgrade: Option<(ProgramMain, Option<Vec<String>>)>,
}

/// Returns the number of a signal such as `SIGINT`, `int`, `2` or `SIGRTMIN+3`.
#[cfg(feature = "cluster-file")]
pub(crate) fn signal_number(text: &str) -> Option<i32> {
    use seedfast_sim::SIGNAL_NAMES;
    let text = text.trim().to_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let real_time = [("RTMIN", 34), ("RTMAX", 64)].into_iter().find_map(|(end, number)| {
        let distance = name.strip_prefix(end)?;
        if distance.is_empty() { Some(number) } else { distance.parse::<i32>().ok()?.checked_add(number) }
    });
    let named =
        SIGNAL_NAMES.split(' ').zip(1..).find_map(|(known, number)| (known == name).then_some(number));
    named.or(real_time).or(text.parse().ok()).filter(|number| (1..=64).contains(number))
}

impl Cluster {
    /// Makes the server that was added last a program that has to succeed once during the boot, such as a migration.
    /// Clients wait for that, and no fault strikes it.
    ///
    /// # Panics
    /// If the program that was added last is not a server, as do the other settings of starts and stops.
    #[track_caller]
    pub fn one_shot(mut self) -> Self {
        let program = self.last_server();
        program.role = ProgramRole::OneShot;
        program.ready = Some(ReadySign::Completion);
        self.changed()
    }

    /// Adds a [one-shot program](Self::one_shot) that starts when all servers have been ready and the earlier steps
    /// have succeeded. With [`warm_up_until_ready`](Self::warm_up_until_ready), the faults begin after it.
    pub fn after_boot<T: Termination>(
        self,
        name: &'static str,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.programs(name, 1, main).follows_boot()
    }

    /// Like [`after_boot`](Self::after_boot), for an [executable](Self::executables).
    pub fn after_boot_executable(self, name: &'static str, program: impl Into<String>) -> Self {
        self.executables(name, 1, program).follows_boot()
    }

    fn follows_boot(mut self) -> Self {
        self.last().lifecycle.policy.follows_boot = true;
        self.one_shot()
    }

    /// Sets whether the server that was added last is restarted when it ends by itself. The delay begins at 100 ms and
    /// doubles up to 3.2 s. Without this call, a failure is restarted after a delay that the seed draws.
    #[track_caller]
    pub fn restart(mut self, policy: RestartPolicy) -> Self {
        self.last_server().lifecycle.policy.restart = Some(policy);
        self.changed()
    }

    /// Sets the signal, from 1 to 64, that asks the server that was added last to stop; SIGTERM by default.
    #[track_caller]
    pub fn stop_signal(mut self, signal: i32) -> Self {
        assert!((1..=64).contains(&signal), "{signal} is not the number of a signal");
        self.last_server().lifecycle.policy.stop_signal = signal;
        self.changed()
    }

    /// Sets the time from the [stop signal](Self::stop_signal) to SIGKILL; 2 s by default.
    #[track_caller]
    pub fn stop_grace_period(mut self, time: Duration) -> Self {
        self.last_server().lifecycle.policy.grace = nanos(time);
        self.changed()
    }

    #[track_caller]
    pub(crate) fn last_server(&mut self) -> &mut ProgramSpec {
        let program = self.last();
        assert!(program.role.is_in_boot(), "only a server has this setting, and `{}` is none", program.name);
        program
    }
}

impl ProgramSpec {
    pub(crate) fn health_command(&self) -> Option<&Vec<String>> {
        self.ready.as_ref().and_then(ReadySign::command)
    }

    /// Returns the executables that the supervisor may run on a node, beside the program, its setup and its audit.
    pub(crate) fn further_executables(&self) -> impl Iterator<Item = &String> {
        let upgrade = match &self.lifecycle.upgrade {
            Some((ProgramMain::Executable(program), _)) if self.entrypoint().is_empty() => Some(program),
            _ => None,
        };
        self.health_command()
            .into_iter()
            .chain(self.lifecycle.actions.values())
            .map(|words| &words[0])
            .chain(upgrade)
    }

    pub(crate) fn node_lifecycle(
        &self,
        cluster: &Cluster,
        node: u8,
        instance: u8,
        launch_of: &dyn Fn(&ProgramMain, &Vec<String>) -> Rc<Launch>,
    ) -> NodeLifecycle {
        let launch =
            |words: &Vec<String>| launch_of(&ProgramMain::Executable(words[0].clone()), &words[1..].to_vec());
        let actions = self.lifecycle.actions.iter().map(|(name, words)| (name.clone(), launch(words)));
        let tests = cluster.tests().commands().filter(|command| command.node == node);
        let tests =
            tests.map(|test| (test.name.clone(), launch(&vec![format!("{TEMPLATES}/{}", test.name)])));
        let upgrade = self.lifecycle.upgrade.as_ref().map(|upgrade| match upgrade {
            (ProgramMain::Executable(program), Some(arguments)) => {
                launch(&[self.entrypoint(), std::slice::from_ref(program), arguments].concat())
            }
            (main, _) => launch_of(main, &self.arguments),
        });
        NodeLifecycle {
            policy: SupervisionPolicy {
                declares_panics: !cluster.declared_panics_of(self).is_empty(),
                ..self.lifecycle.policy
            },
            health_check: self.health_command().map(launch),
            upgrade,
            commands: actions.chain(tests).collect(),
            has_start: cluster.faults.book.orders(&OperatorAction::Start, self.name, instance),
        }
    }
}
