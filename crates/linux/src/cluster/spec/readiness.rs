//! When the servers of a cluster count as ready, which programs wait for them, and how long that takes.

use crate::cluster::plan::nanos;
use crate::cluster::run::boot::BOOT_SEED;
use crate::cluster::run::failed_boot::BootRecord;
use crate::cluster::run::scene::RunVariant;
use crate::cluster::{Cluster, ProgramSpec};
use crate::job::messages::{BootFailure, BootReport, MeasuredBoot};
use crate::job::{self, StartedJob};
use crate::kernel::operator::composer::NO_SETUP;
use crate::kernel::progress::RunReadiness;
use crate::kernel::settings::ReadinessRules;
use crate::kernel::{NodeSetup, ProgramRole, ReadySign};
use crate::{HealthCheck, StartCondition};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{FailureRule, PlanExecutor, PlanKey, RunRequest, Scenario};
use std::sync::PoisonError;
use std::time::Duration;

/// The simulated time in which all servers have to become ready.
const LONGEST_BOOT: Duration = Duration::from_secs(120);
/// The same with a suite, whose runner may wait for each file that it lists.
const LONGEST_SUITE_BOOT: Duration = Duration::from_secs(600);

/// Returns the warm-up for a boot of this length. The margin is for the seeds whose messages and disks are a little slower.
fn with_margin(needed: Duration) -> Duration {
    Duration::from_millis(needed.as_millis() as u64 * 5 / 4 + 1)
}

impl Cluster {
    /// Counts the server that was added last as ready once it has printed a line that contains `text`. Clients start
    /// only when every instance has been ready.
    ///
    /// # Panics
    /// If the program that was added last is not a server.
    #[track_caller]
    pub fn ready_on_line(self, text: impl Into<String>) -> Self {
        self.ready_on(Some(ReadySign::Line(text.into())))
    }

    /// Like [`ready_on_line`](Self::ready_on_line), once it listens on this port of TCP or has bound it for UDP.
    #[track_caller]
    pub fn ready_on_port(self, port: u16) -> Self {
        self.ready_on(Some(ReadySign::Port(port)))
    }

    /// Like [`ready_on_line`](Self::ready_on_line), once a command has succeeded on its node.
    #[track_caller]
    pub fn ready_on_command(self, check: HealthCheck) -> Self {
        self.ready_on(Some(ReadySign::Command(check)))
    }

    /// Removes the sign of readiness of the server that was added last, such as the health check of its image.
    #[track_caller]
    pub fn without_readiness(self) -> Self {
        self.ready_on(None)
    }

    #[track_caller]
    fn ready_on(mut self, sign: Option<ReadySign>) -> Self {
        assert!(self.last().role.is_in_boot(), "only a server can be ready");
        // A one-shot program often has the image of a server, with its health check.
        if self.last().role == ProgramRole::Server {
            self.last().ready = sign;
        }
        self.changed()
    }

    /// Delays the first start of the program that was added last until all instances of `server` have been ready.
    ///
    /// # Panics
    /// If no program was added yet.
    #[track_caller]
    pub fn starts_after(self, server: &'static str) -> Self {
        self.starts_when(server, StartCondition::Ready)
    }

    /// Like [`starts_after`](Self::starts_after), with another condition.
    #[track_caller]
    pub fn starts_when(mut self, server: &'static str, condition: StartCondition) -> Self {
        self.last().lifecycle.after.push((server, condition));
        self.changed()
    }

    /// Boots the servers once without faults, and extends the [warm-up](Self::warm_up) to the time that they need to be
    /// ready. Call it last. It does nothing if no server has a sign of readiness, and there is no workload.
    ///
    /// # Errors
    /// If the cluster cannot run, or a server is not ready after two simulated minutes. The text ends with the first
    /// error and the last lines of that server, and with what may help.
    pub fn warm_up_until_ready(self) -> Result<Self, String> {
        self.warm_up_with_record(&mut BootRecord::new(&mut |_| {}))
    }

    /// Like [`Self::warm_up_until_ready`], with the details of a failure.
    pub(crate) fn warm_up_with_record(mut self, record: &mut BootRecord<'_>) -> Result<Self, String> {
        // All images are loaded, so the decompressed archives can free their space.
        #[cfg(feature = "cluster-file")]
        self.executables.open_archives.close();
        self.check_order()?;
        if !self.knows_boot() {
            return Ok(self);
        }
        let waits = self.programs.iter().flat_map(|program| &program.ready).map(ReadySign::boot_delay);
        let longest = waits.fold(
            if self.suites.is_empty() { LONGEST_BOOT } else { LONGEST_SUITE_BOOT },
            Duration::saturating_add,
        );
        if self.measure_shared_boot(self.times.warm_up.max(longest), record)? {
            return Ok(self);
        }
        let (least, families, preempts) = (self.times.warm_up, self.faults.families.clone(), self.preempts);
        let boots_once = std::mem::take(&mut self.times.boots_once);
        let default_faults = std::mem::take(&mut self.default_faults);
        self.times.ends_when_ready = true;
        let has_stated_families = self.has_stated_families;
        self = self.faults([]).warm_up(least.max(longest));
        self.has_stated_families = has_stated_families;
        let needed = self.measure_boots(record)?;
        (self.times.ends_when_ready, self.faults.families, self.preempts) = (false, families, preempts);
        self.times.boots_once = boots_once;
        self.default_faults = default_faults;
        self = self.warm_up(least.max(with_margin(needed)));
        job::end_outdated();
        Ok(self)
    }

    /// Measures the boot that all seeds share, and keeps its job for them. Returns false if there is no such boot, or if
    /// only a further run, such as one without judges, shows whether the servers start.
    fn measure_shared_boot(&mut self, limit: Duration, record: &mut BootRecord<'_>) -> Result<bool, String> {
        if !self.tests().openings.is_empty() || self.outer.is_some() {
            return Ok(false);
        }
        *self = std::mem::take(self).changed();
        // This leaves out scripts and the tests of suites, which need the warm-up.
        self.times.ends_when_ready = true;
        let plan = self.plan(BOOT_SEED);
        self.times.ends_when_ready = false;
        let Some(boot) = self.boot_of(&plan) else { return Ok(false) };
        let settings = job::prepare(self, &boot, BOOT_SEED)?;
        self.times.boot_limit = Some(nanos(limit));
        let mut job =
            StartedJob::start(&settings, |stream, is_ready| self.serve_measured(stream, is_ready, &boot))?;
        let report = match job.await_boot(self, record.on_retry)? {
            MeasuredBoot::Ready(report) => report,
            MeasuredBoot::Failed(failure, trace) => {
                record.trace.0 = trace;
                return Err(self.explain_boot(*failure, record));
            }
            MeasuredBoot::Undecided => {
                self.times.boot_limit = None;
                return Ok(false);
            }
        };
        self.apply_boot_report(&report);
        job.with_boot(self.boot_of(&plan)).keep(self);
        Ok(true)
    }

    /// Completes the cluster. The job that has measured the boot does the same with its copy.
    pub(crate) fn apply_boot_report(&mut self, report: &BootReport) {
        self.times.warm_up = self.times.warm_up.max(with_margin(Duration::from_nanos(report.ready_at)));
        self.note_start_costs(&report.start_costs);
        let used = self.executables.used.get_mut().unwrap_or_else(PoisonError::into_inner);
        used.extend(report.executed.iter().cloned());
    }

    /// Whether anything shows when the boot has ended.
    pub(crate) fn knows_boot(&self) -> bool {
        self.programs.iter().any(|program| program.ready.is_some()) || !self.tests().openings.is_empty()
    }

    /// Returns the time of the longest boot. Each `first_` command of a test template has its own.
    fn measure_boots(&mut self, record: &mut BootRecord<'_>) -> Result<Duration, String> {
        let openings = self.tests().openings.iter().zip(1..);
        let mut numbers =
            Vec::from_iter(openings.filter_map(|((_, first), number)| first.as_ref().map(|_| number)));
        numbers.resize(numbers.len().max(1), 0);
        self.operators.awaits_setup = !self.tests().openings.is_empty();
        let mut longest = Duration::ZERO;
        for number in numbers {
            let mut needed = self.measure_boot(number, record);
            if needed.as_ref().is_err_and(|why| why == NO_SETUP) {
                self.operators.awaits_setup = false;
                *self = std::mem::take(self).changed();
                needed = self.measure_boot(number, record);
            }
            longest = longest.max(needed?);
        }
        Ok(longest)
    }

    fn measure_boot(&mut self, opening: u64, record: &mut BootRecord<'_>) -> Result<Duration, String> {
        let mut plan = self.calm_start_of(&self.plan(BOOT_SEED));
        plan.workload.entry(PlanKey::TestTemplate).and_modify(|number| *number = opening);
        plan.schedule.end = self.times.warm_up.as_nanos() as u64;
        let outcome = self.execute(RunRequest::whole(BOOT_SEED, &plan), &mut NoTrace)?.outcome;
        let Some(failure) = outcome.failures.first() else {
            self.note_start_costs(&outcome.activity.start_costs);
            return Ok(Duration::from_nanos(outcome.sim_nanos));
        };
        if failure.identity.rule == FailureRule::Setup {
            return Err(NO_SETUP.to_owned());
        }
        // The trace of a boot can be long, so it is recorded only now.
        let trace = &mut record.trace;
        let request = RunRequest::whole(BOOT_SEED, &plan);
        let explanation = match self.explain(ExplanationRequest::of(request), trace) {
            Ok(explanation) => explanation.unwrap_or_default(),
            // The diagnostic replay is slower and needs more memory, and the last lines do without it.
            Err(_) => {
                trace.0.clear();
                self.execute(request, trace).map(|_| Explanation::default())?
            }
        };
        let failure =
            BootFailure { failure: failure.clone(), explanation, contacts: outcome.activity.contacts };
        Err(self.explain_boot(failure, record))
    }

    /// Checks that each program waits only for servers that can become ready.
    pub(crate) fn check_order(&self) -> Result<(), String> {
        for ProgramSpec { name, lifecycle, .. } in &self.programs {
            let mut awaited = lifecycle.after.clone();
            let mut seen = Vec::new();
            while let Some((next, condition)) = awaited.pop() {
                if next == *name {
                    return Err(format!("`{name}` waits for itself: remove one step of the order of starts"));
                }
                let server =
                    self.programs.iter().find(|server| server.name == next && server.role.is_in_boot());
                let (server, advice) = match condition {
                    StartCondition::Started => (server, "add that server"),
                    StartCondition::Ready => {
                        (server.filter(|server| server.ready.is_some()), "state when that is ready")
                    }
                    StartCondition::Completed => (
                        server.filter(|server| server.role == ProgramRole::OneShot),
                        "make that a one-shot program",
                    ),
                };
                let server = server.ok_or_else(|| format!("`{name}` starts after `{next}`: {advice}"))?;
                if !seen.contains(&next) {
                    seen.push(next);
                    awaited.extend(&server.lifecycle.after);
                }
            }
        }
        Ok(())
    }

    pub(crate) fn readiness(
        &self,
        nodes: &[NodeSetup],
        variant: RunVariant<'_>,
    ) -> (ReadinessRules, RunReadiness) {
        let servers = |is_wanted: &dyn Fn(&ProgramSpec, u8) -> bool| -> PeerSet {
            let present = self.nodes().zip(nodes).filter(|(_, setup)| setup.launch.is_some());
            let wanted = present.filter(|((server, _), setup)| is_wanted(server, setup.node));
            wanted.map(|(_, setup)| NodeId(setup.node)).collect()
        };
        let starts_awaited_by = |(program, _): (&ProgramSpec, u8)| {
            servers(&|server, _| program.lifecycle.after.contains(&(server.name, StartCondition::Started)))
        };
        let awaited_by = |((program, _), setup): ((&ProgramSpec, u8), &NodeSetup)| {
            let awaited = servers(&|server, node| {
                if program.lifecycle.policy.follows_boot {
                    return server.role.is_in_boot()
                        && (!server.lifecycle.policy.follows_boot || node < setup.node);
                }
                let mut after = program.lifecycle.after.iter();
                !program.role.is_in_boot()
                    || after.any(|(name, condition)| {
                        *name == server.name && *condition != StartCondition::Started
                    })
            });
            // Adapters start one after the other, so that their setups do not race.
            let later = nodes[setup.node.into()..].iter().filter(|other| setup.is_driven && other.is_driven);
            later.fold(awaited, |awaited, other| awaited.without(NodeId(other.node)))
        };
        let rules = ReadinessRules {
            signs: self.nodes().map(|(program, _)| program.ready.clone()).collect(),
            awaited: self.nodes().zip(nodes).map(awaited_by).collect(),
            awaited_starts: self.nodes().map(starts_awaited_by).collect(),
            with_dependants: servers(&|server, _| {
                let mut others = self.programs.iter().filter(|other| other.role.is_in_boot());
                others.any(|other| other.lifecycle.after.contains(&(server.name, StartCondition::Ready)))
            }),
            is_calm_boot: self.times.ends_when_ready || variant.boot_limit.is_some(),
            ends_the_run: self.times.ends_when_ready,
        };
        let pending = servers(&|server, _| server.ready.is_some() && !server.lifecycle.policy.is_standby);
        (rules, RunReadiness::awaiting(pending))
    }
}
