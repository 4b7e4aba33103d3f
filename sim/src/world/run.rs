//! One run from its plan to its results, in this process or elsewhere.

use super::World;
use crate::context::QueuedEvent;
use crate::draw::{Branch, SeedKeys};
use crate::explanation::{Explanation, ExplanationRequest, SourceFrame};
use crate::outcome::Outcome;
use crate::scene::{Plan, Scene, Violation};
use crate::schedule::Schedule;
use crate::suite::SuiteTest;
use crate::trace::TraceSink;
use seedfast_boundary::{Instant, NodeId};

/// What to run, and which results are wanted beside the outcome.
#[derive(Clone, Copy, Debug)]
pub struct RunRequest<'a> {
    /// The seed.
    pub seed: u64,
    /// The plan, drawn for the seed or read from a bundle.
    pub plan: &'a Plan,
    /// The true time after which the run is cut short, without its final check.
    pub until: Option<Instant>,
    /// Whether [`Scene::history`] is wanted.
    pub history: bool,
    /// Whether [`Scene::events`] is wanted.
    pub events: bool,
}

impl<'a> RunRequest<'a> {
    /// Requests a whole run, and only its outcome.
    pub fn whole(seed: u64, plan: &'a Plan) -> Self {
        RunRequest { seed, plan, until: None, history: false, events: false }
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct RunOutput {
    /// The verdict and the counts.
    pub outcome: Outcome,
    /// The history of the clients, if it was requested.
    pub history: String,
    /// The protocol trace, if it was requested.
    pub events: String,
    /// Whether [`RunRequest::until`] ended the run.
    pub is_cut: bool,
    /// Whether it was the final check that failed, so that no single event is to blame.
    pub is_judged_at_end: bool,
}

/// Runs the plans of a scenario whose worlds cannot share a process, such as one of whole programs.
#[doc(hidden)]
pub trait PlanExecutor {
    /// Returns why no plan can run on the platform that this was built for. Tests are then skipped.
    fn unsupported_platform(&self) -> Option<&'static str> {
        None
    }

    /// Runs a plan as [`World::run_branch`] does, without keeping its trace.
    ///
    /// # Errors
    /// One sentence that says why the plan cannot be run.
    fn execute_branch(&self, _request: RunRequest<'_>, _branch: Branch) -> Result<RunOutput, String> {
        Err("its executor cannot change the draws in the middle of a run".to_owned())
    }

    /// Returns the time from which faults are drawn, if they may strike at any time from then until the heal.
    fn faults_begin(&self) -> Option<crate::Nanos> {
        None
    }

    /// Whether a job that has run one plan can run the other without booting again.
    fn shares_boot(&self, _one: &Plan, _other: &Plan) -> bool {
        true
    }

    /// Runs a plan as [`World::run_plan`] does.
    ///
    /// # Errors
    /// One sentence that says why the plan cannot be run.
    fn execute(&self, request: RunRequest<'_>, trace: &mut dyn TraceSink) -> Result<RunOutput, String>;

    /// Returns a plan for the same run whose schedule lists the faults that are otherwise drawn during the run, so that
    /// shrinking can remove them one by one. Returns `None` if there are no such faults.
    ///
    /// # Errors
    /// As [`execute`](Self::execute).
    fn list_drawn_faults(&self, _seed: u64, _plan: &Plan) -> Result<Option<Plan>, String> {
        Ok(None)
    }

    /// Runs a plan with the same trace as [`execute`](Self::execute), and collects what the trace does not contain.
    /// Returns `None` if there is nothing of that kind.
    ///
    /// # Errors
    /// As [`execute`](Self::execute).
    fn explain(
        &self,
        _request: ExplanationRequest<'_>,
        _trace: &mut dyn TraceSink,
    ) -> Result<Option<Explanation>, String> {
        Ok(None)
    }

    /// Returns the tests of all suites, in the order of their runners. There are none without a suite.
    ///
    /// # Errors
    /// Why a suite cannot list its tests, or has none.
    fn list_tests(&self) -> Result<Vec<SuiteTest>, String> {
        Ok(Vec::new())
    }

    /// Returns the stack that sends the request at which a plan injects its fault, the innermost frame first.
    ///
    /// # Errors
    /// As [`execute`](Self::execute).
    fn locate_request(&self, _seed: u64, _plan: &Plan) -> Result<Vec<SourceFrame>, String> {
        Ok(Vec::new())
    }

    /// Removes the warnings that the scenario allows, from evidence to which a campaign has added.
    fn filter_warnings(&self, _evidence: &mut crate::evidence::Evidence) {}

    /// Returns the signal that asks the program of a node to stop; by default SIGTERM.
    fn stop_signal_of(&self, _node: u8) -> u8 {
        15
    }

    /// Returns the text that makes the scenario's file run exactly this seed and plan, if it has such a file.
    fn script(&self, _seed: u64, _plan: &Plan) -> Option<String> {
        None
    }

    /// Returns the name and the contents of each input on which runs depend beside their seeds and plans.
    fn inputs(&self) -> Vec<(String, Vec<u8>)> {
        Vec::new()
    }

    /// Returns the executables and libraries that runs are known to use so far, by their paths on a node.
    fn code_files(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the path on the real machine of one of those files.
    fn machine_path_of(&self, on_node: &str) -> String {
        on_node.to_owned()
    }
}

impl World {
    /// Runs a seed from beginning to end. A panic of a process (or of the scene) ends the run and is reported as the
    /// violation `panic`, or under the contract's number if a contract panicked.
    pub fn run(
        &mut self,
        seed: u64,
        schedule: &Schedule,
        scene: &mut dyn Scene,
        trace: &mut dyn TraceSink,
    ) -> Outcome {
        self.run_at_most(Self::reset, None, None, seed, schedule, scene, trace).outcome
    }

    /// Runs a plan as [`run`](Self::run) does, as far as it is requested.
    #[doc(hidden)]
    pub fn run_plan(
        &mut self,
        request: RunRequest<'_>,
        scene: &mut dyn Scene,
        trace: &mut dyn TraceSink,
    ) -> RunOutput {
        self.run_branch(request, None, scene, trace)
    }

    /// Runs a plan as [`run_plan`](Self::run_plan) does, with other draws after the branch.
    #[doc(hidden)]
    pub fn run_branch(
        &mut self,
        request: RunRequest<'_>,
        branch: Option<Branch>,
        scene: &mut dyn Scene,
        trace: &mut dyn TraceSink,
    ) -> RunOutput {
        if request.events {
            scene.collect_events();
        }
        let output = self.run_at_most(
            Self::reset,
            branch,
            request.until,
            request.seed,
            &request.plan.schedule,
            scene,
            trace,
        );
        RunOutput {
            history: if request.history { scene.history() } else { String::new() },
            events: if request.events { scene.events() } else { String::new() },
            ..output
        }
    }

    /// Runs the beginning that many seeds have in common, up to [`RunRequest::until`].
    #[doc(hidden)]
    pub fn boot(&mut self, request: RunRequest<'_>, scene: &mut dyn Scene, trace: &mut dyn TraceSink) {
        let ran = crate::panics::catch(|| {
            self.reset(request.seed, &request.plan.schedule, scene);
            self.run_until(request.until.unwrap_or(self.now()), scene, trace);
        });
        if let Err(panic) = ran {
            self.cx.panicked(*panic);
        }
    }

    /// Continues a [boot](Self::boot) with the seed, the faults and the end of a plan. Overdue faults strike at once.
    #[doc(hidden)]
    pub fn run_booted(
        &mut self,
        request: RunRequest<'_>,
        branch: Option<Branch>,
        scene: &mut dyn Scene,
        trace: &mut dyn TraceSink,
    ) -> RunOutput {
        let output = self.run_at_most(
            Self::adopt,
            branch,
            request.until,
            request.seed,
            &request.plan.schedule,
            scene,
            trace,
        );
        RunOutput { history: if request.history { scene.history() } else { String::new() }, ..output }
    }

    pub(super) fn adopt(&mut self, seed: u64, schedule: &Schedule, scene: &mut dyn Scene) {
        if let Err(what) = schedule.check() {
            return self.cx.violate(Violation { invariant: "schedule".into(), what });
        }
        self.redraw(seed, scene);
        self.cx.timeline.set_end(schedule.end);
        let of_triggers = self.triggers.configure(schedule);
        for (index, timed) in schedule.faults.iter().enumerate() {
            let number = self.faults.add(timed.fault.clone());
            if !of_triggers.contains(&index) {
                self.cx.timeline.push(timed.at.max(self.cx.now()), QueuedEvent::Fault(number));
            }
        }
    }

    /// Takes all later draws from `seed`. Messages and operations in flight keep the times that were drawn for them.
    fn redraw(&mut self, seed: u64, scene: &mut dyn Scene) {
        self.cx.keys = SeedKeys::new(seed);
        self.nodes.rekey(&self.cx.keys);
        self.network.rekey(&self.cx.keys);
        for node in (0..self.nodes.count() as u8).map(NodeId) {
            scene.redraw(node, &self.cx.keys.entropy(node.0, self.incarnation(node).0));
        }
    }

    #[expect(clippy::too_many_arguments, reason = "its callers differ in each of them")]
    pub(super) fn run_at_most(
        &mut self,
        begin: fn(&mut Self, u64, &Schedule, &mut dyn Scene),
        branch: Option<Branch>,
        until: Option<Instant>,
        seed: u64,
        schedule: &Schedule,
        scene: &mut dyn Scene,
        trace: &mut dyn TraceSink,
    ) -> RunOutput {
        let (mut is_cut, mut held_until_end) = (false, false);
        let ran = crate::panics::catch(|| {
            begin(self, seed, schedule, scene);
            if let Some(branch) =
                branch.filter(|branch| until.is_none_or(|until| branch.after < until.as_nanos()))
            {
                self.run_until(Instant::from_nanos(branch.after), scene, trace);
                self.redraw(branch.seed, scene);
            }
            match until {
                Some(at) => self.run_until(at, scene, trace),
                None => while self.step(scene, trace) {},
            }
            is_cut = until.is_some() && !self.has_ended();
            if !is_cut {
                held_until_end = self.broken().is_none();
                self.judge(scene);
            }
        });
        if let Err(panic) = ran {
            self.cx.panicked(*panic);
        }
        let outcome = self.stop(scene, trace);
        let is_judged_at_end = held_until_end && outcome.broken.is_some();
        RunOutput { outcome, is_cut, is_judged_at_end, ..RunOutput::default() }
    }
}
