//! Runs a plan and keeps what it exports.

use crate::base::user_error::UserError;
use crate::base::{interrupt, panics};
use crate::run::rerun::Capped;
use crate::run::{execute, executor};
use seedfast_boundary::{Instant, NodeId};
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{DescribedWrite, Outcome, Plan, RunOutput, RunRequest, Scenario, World};
use std::ops::ControlFlow;
use std::time::Duration;

/// What a replay keeps in memory besides the outcome and the states; by default nothing.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReplayExports {
    /// Maximum size of the trace in bytes. A longer one is only hashed.
    pub(crate) max_trace_bytes: usize,
    pub(crate) history: bool,
    pub(crate) events: bool,
}

/// The results of a replay.
pub(crate) struct Replayed {
    pub(crate) outcome: Outcome,
    /// The whole trace, or nothing if it exceeds [`ReplayExports::max_trace_bytes`].
    pub(crate) trace: Vec<u8>,
    pub(crate) history: String,
    pub(crate) events: String,
    /// Whether `--until` ended it, rather than the run itself.
    pub(crate) is_cut: bool,
    /// What each process reports about its state at the end.
    pub(crate) states: Vec<Option<String>>,
    pub(crate) writes: Vec<DescribedWrite>,
}

/// Keeps a trace that is not too long.
struct ReplayTrace {
    kept: Capped,
    /// Whether it ends a run that is overdue. An executor does that itself, and then sends the last events.
    ends_run: bool,
}

impl TraceSink for ReplayTrace {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.kept.write(bytes)?;
        // A scene may move its run to a thread that has no cancellation.
        if self.ends_run && (executor::is_overdue() || interrupt::received().is_some()) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }
}

/// Runs the plan in a new world.
pub(crate) fn run(
    scenario: &'static dyn Scenario,
    seed: u64,
    plan: &Plan,
    exports: ReplayExports,
    until: Option<Duration>,
) -> Result<Replayed, UserError> {
    let until = until.map(|until| Instant::from_nanos(u64::try_from(until.as_nanos()).unwrap_or(u64::MAX)));
    let request = RunRequest { seed, plan, until, history: exports.history, events: exports.events };
    let mut world = World::new();
    let kept = Capped::new(exports.max_trace_bytes);
    let mut sink = ReplayTrace { kept, ends_run: scenario.executor().is_none() };
    let (RunOutput { outcome, history, events, is_cut, .. }, writes) =
        execute::run_described(&mut world, scenario, request, &mut sink)?;
    let states = final_states(&world, plan);
    Ok(Replayed {
        outcome,
        trace: sink.kept.bytes.unwrap_or_default(),
        history,
        events,
        is_cut,
        states,
        writes,
    })
}

/// Returns how each process describes its state after a run.
pub(crate) fn final_states(world: &World, plan: &Plan) -> Vec<Option<String>> {
    // A process that has panicked may panic again.
    let state = |node| panics::quietly(|| world.process(NodeId(node))?.describe_state()).ok()?;
    (0..plan.schedule.nodes).map(state).collect()
}
