//! The actions of operators: commands on a node, stops, starts and upgrades. Rules order them, as they do faults.
//!
//! With `at` and without `lasts`, a server that gets `stop` stays down until a `start`. In a `restart`, the next server
//! waits until this one is ready, at most for the sum of the grace period, the warm-up and 10 s. `wipe` happens once
//! unless `at_most` allows more, and `setup` runs again on the new disk. The command of an action may fail.
//!
//! `{ action = "upgrade", on = "db" }` upgrades every instance of `db`. `stop`, `start` and `restart` also apply to
//! every instance if the rule has `at`. With `every`, or with a role in `on`, each action applies to one host.
//! `at = "end"` means after the clients have ended. The final read, `after_heal` and audits then wait until the servers
//! are ready again. Pending actions alone do not prolong a run after its last client.

use crate::cluster::plan::nanos;
use crate::cluster::plan::test_templates::TestCatalogue;
use crate::cluster::{Cluster, ProgramSpec, strings};
use crate::kernel::progress::{LastFaults, RunOperations, TestKind};
use crate::kernel::{ClusterProgress, NodeSetup, ProgramRole};
use crate::platform::ProgramMain;
use seedfast_harness::RuleSurface;
use seedfast_harness::rules::FaultRule;
use seedfast_harness::sampler::{Draws, SECOND};
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{OperatorAction, PlannedStrike, StrikeEffect};
use seedfast_sim::{Nanos, Plan, Timed};
use std::collections::VecDeque;
use std::process::Termination;
use std::sync::OnceLock;

/// What a restarted server may need beyond its grace period and the time of a boot.
const RECOVERY_TIME: Nanos = 10 * SECOND;

#[derive(Default)]
pub(crate) struct OperatorSettings {
    pub(crate) tests: OnceLock<TestCatalogue>,
    pub(crate) ignores_templates: bool,
    /// Whether test commands wait for `setup_complete`, which the measured boot has shown to come.
    pub(crate) awaits_setup: bool,
    #[cfg(feature = "cluster-file")]
    pub(crate) script: Option<crate::cluster::file::script::FixedScript>,
}

pub(crate) fn action_at(at: Nanos, node: u8, action: OperatorAction) -> Timed {
    Timed { at, fault: PlannedStrike::new(node, StrikeEffect::Action { action, lasts: None }).into() }
}

impl Cluster {
    /// Defines a command that an operator runs beside the server that was added last, such as a compaction. It may
    /// fail. Seeds draw its times and nodes, unless a [rule](Self::rule) names it.
    ///
    /// # Panics
    /// If the program that was added last is not a server, or the command is empty.
    #[track_caller]
    pub fn action(
        mut self,
        name: impl Into<String>,
        command: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        let words = strings(command);
        assert!(!words.is_empty(), "a command begins with its program");
        self.last_server().lifecycle.actions.insert(name.into(), words);
        self.changed()
    }

    /// Sets the executable and the arguments with which the server that was added last starts after its upgrade. The
    /// instances are upgraded one after the other, at times that seeds draw unless a [rule](Self::rule) names `upgrade`.
    ///
    /// # Panics
    /// As [`action`](Self::action).
    #[track_caller]
    pub fn upgrade_command(mut self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let (main, arguments) = crate::cluster::spec::executables::split_command(strings(command));
        self.last_server().lifecycle.upgrade = Some((main, Some(arguments)));
        self.changed()
    }

    /// Like [`upgrade_command`](Self::upgrade_command), with a function and the same arguments.
    #[track_caller]
    pub fn upgrade<T: Termination>(mut self, main: impl Fn() -> T + Copy + Send + Sync + 'static) -> Self {
        self.last_server().lifecycle.upgrade = Some((ProgramMain::function(main), None));
        self.changed()
    }

    /// Lets the server that was added last start only with the action `start`, as a new member does.
    #[track_caller]
    pub fn standby(mut self) -> Self {
        self.last_server().lifecycle.policy.is_standby = true;
        self.changed()
    }

    pub(crate) fn has_operators(&self) -> bool {
        self.programs.iter().any(|program| program.own_actions().next().is_some())
            || self.faults.book.rules.iter().any(|(_, rule)| rule.is_of_operator())
            || !self.tests().openings.is_empty()
    }

    pub(crate) fn patience(&self) -> Nanos {
        let grace = self.programs.iter().map(|program| program.lifecycle.policy.grace).max();
        grace.unwrap_or_default() + nanos(self.times.warm_up) + RECOVERY_TIME
    }

    /// Returns the time that a run gains after the heal, for the actions that precede the final read.
    pub(crate) fn operator_time(&self) -> Nanos {
        let restarts = self.nodes().filter(|(program, instance)| {
            program.lifecycle.upgrade.is_some()
                || self.faults.book.orders(&OperatorAction::Restart, program.name, *instance)
        });
        if self.has_operators() {
            self.patience().saturating_mul(1 + restarts.count() as u64).min(1 << 60)
        } else {
            0
        }
    }

    /// Checks that the targets of each rule have its action.
    pub(crate) fn check_actions(&self) -> Result<(), String> {
        let surface = self.fault_surface();
        self.faults.book.rules.iter().try_for_each(|(name, rule)| self.check_action(&surface, name, rule))
    }

    pub(crate) fn check_action(
        &self,
        surface: &RuleSurface<'_>,
        name: &str,
        rule: &FaultRule,
    ) -> Result<(), String> {
        let reads_finally =
            |program: &ProgramSpec| matches!(program.role, ProgramRole::AfterHeal | ProgramRole::Judge);
        if rule.is_last()
            && !self.programs.iter().any(reads_finally)
            && self.workloads.is_empty()
            && self.crashes.audits.is_empty()
            && self.tests().openings.is_empty()
        {
            return Err(format!(
                "the rule `{name}` precedes the final read, but there is none: add an `after_heal`"
            ));
        }
        let Some(action) = rule.operator_action() else { return Ok(()) };
        let is_own = matches!(action, OperatorAction::Run(_) | OperatorAction::Upgrade);
        let has = |program: &ProgramSpec| {
            program.role == ProgramRole::Server
                && (!is_own || program.own_actions().any(|own| own == *action))
        };
        if !self.programs.iter().any(has) {
            return Err(match action {
                OperatorAction::Run(_) => format!(
                    "the rule `{name}` has the unknown action `{action}`: write stop, start, restart, upgrade or \
                         wipe, or add it to the `actions` of a server"
                ),
                _ => format!("the rule `{name}` needs a server with `{action}`"),
            });
        }
        let mut targets =
            surface.targets_of(rule).into_iter().filter_map(|node| self.nodes().nth(node.into()));
        if let Some((program, _)) = targets.find(|(program, _)| !has(program)) {
            return Err(format!(
                "the rule `{name}` may target `{}`, which has no action `{action}`: name its server with `on`",
                program.name
            ));
        }
        Ok(())
    }

    /// Adds the actions that no rule orders and the commands of a test template to a plan, and applies a script.
    pub(crate) fn with_operators(&self, mut plan: Plan, seed: u64, draws: &Draws) -> Plan {
        if self.times.ends_when_ready {
            return plan;
        }
        let start = nanos(self.times.warm_up);
        let end = start + nanos(self.faults.duration);
        let before = plan.schedule.faults.len();
        let firsts = self
            .nodes()
            .zip(0..u8::MAX)
            .filter(|((program, instance), _)| *instance == 0 && program.role == ProgramRole::Server);
        for ((program, _), first) in firsts {
            let all = Vec::from_iter(first..first.saturating_add(program.instances));
            for action in program.own_actions().filter(|action| {
                !(0..program.instances)
                    .any(|instance| self.faults.book.orders(action, program.name, instance))
            }) {
                let mut draw = draws.of(&format!("{action} of {}", program.name));
                let nodes = match action {
                    OperatorAction::Run(_) => {
                        (0..draw.one_of(&[1, 3, 6, 12])).map(|_| draw.one_of(&all)).collect()
                    }
                    // Some bugs need mixed versions for longer than a rollout takes, so half of them stop on the way.
                    OperatorAction::Upgrade if all.len() > 1 && draw.percent(50) => {
                        let mut some = all.clone();
                        some.rotate_left(draw.node(all.len() as u8).into());
                        some.truncate(draw.between(1, all.len() as u64 - 1) as usize);
                        some
                    }
                    _ => all.clone(),
                };
                let strikes =
                    nodes.into_iter().map(|node| action_at(draw.between(start, end), node, action.clone()));
                plan.schedule.faults.splice(0..0, strikes);
            }
        }
        self.draw_tests(&mut plan, seed, draws);
        if plan.schedule.faults.len() > before {
            plan.schedule.faults.shared_sort_by_key(|timed| timed.at);
        }
        #[cfg(feature = "cluster-file")]
        if let Some(script) = &self.operators.script {
            script.apply(self, &mut plan);
        }
        plan
    }

    /// Returns the seed of the draws within a run, which a script may fix.
    pub(crate) fn seed_of_draws(&self, seed: u64) -> u64 {
        #[cfg(feature = "cluster-file")]
        if let Some(script) = self.operators.script.as_ref().filter(|_| !self.times.ends_when_ready) {
            return script.seed.unwrap_or(seed);
        }
        seed
    }

    pub(crate) fn operations(&self, plan: &Plan, nodes: &[NodeSetup]) -> RunOperations {
        let actions = self
            .programs
            .iter()
            .flat_map(ProgramSpec::own_actions)
            .filter(|action| *action != OperatorAction::Start);
        let tests = self.tests().commands().map(|command| command.name.clone());
        let names = actions.map(|action| action.to_string()).chain(tests);
        let operations = RunOperations {
            is_active: self.has_operators().into(),
            tests: self.composer(plan, nodes).into(),
            ..RunOperations::default()
        };
        operations.tallies.borrow_mut().extend(names.map(|name| (name, Default::default())));
        operations
    }
}

impl ProgramSpec {
    /// Returns the actions that its settings define.
    fn own_actions(&self) -> impl Iterator<Item = OperatorAction> {
        let commands = self.lifecycle.actions.keys().cloned().map(OperatorAction::Run);
        commands
            .chain(self.lifecycle.upgrade.is_some().then_some(OperatorAction::Upgrade))
            .chain(self.lifecycle.policy.is_standby.then_some(OperatorAction::Start))
    }
}

/// The strikes that wait for the end of the clients, after their numbers.
#[derive(Default)]
pub(crate) struct LastStrikes(VecDeque<(u32, PlannedStrike)>);

impl LastStrikes {
    pub(crate) fn hold(&mut self, number: u32, strike: &PlannedStrike, progress: &ClusterProgress) {
        progress.operations.is_active.set(true);
        progress.operations.last_faults.set(LastFaults::Held);
        self.0.push_back((number, strike.clone()));
    }

    pub(crate) fn next_due(&mut self, progress: &ClusterProgress) -> Option<(u32, PlannedStrike)> {
        let last_faults = &progress.operations.last_faults;
        if last_faults.get() != LastFaults::Due {
            return None;
        }
        if self.0.len() <= 1 {
            last_faults.set(LastFaults::Over);
        }
        self.0.pop_front()
    }
}

/// Reports how often each command has succeeded.
pub(crate) fn evidence(progress: &ClusterProgress, evidence: &mut Evidence) {
    for (name, tally) in &*progress.operations.tallies.borrow() {
        let (noun, remedy) = match TestKind::of(name) {
            Some(_) => ("test command", "run more seeds; a driver that is slow needs a longer `settle`"),
            None => ("action", "check its command, and that the clients work until it has ended"),
        };
        let subject = evidence.of(&format!("{noun} {name}")).count("successes", tally.successes);
        if let Some(failure) = &tally.failure {
            subject.count("failures", tally.failures).quote(failure);
        }
        subject.expect(WarningKind::NeverSucceeded, tally.successes > 0, || {
            Doubt::new("it never succeeded", remedy)
        });
    }
}
