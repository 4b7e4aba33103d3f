//! The pilot run, which shows the timers of a protocol before its first plan is drawn.
//!
//! It has a fixed seed and no judges, so its result depends only on the program. The cluster works for a while, and then
//! each node is isolated, if the families allow it, so that its timeouts expire.
//! Plans store all that follows from it, so a bundle needs no pilot run.

use super::planner::ProtocolPlanner;
use seedfast_boundary::Instant;
use seedfast_campaign::within_watchdog;
use seedfast_harness::TimerProfile;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::sampler::{MILLI, SECOND, environment};
use seedfast_sim::trace::{TraceReader, TraceSink};
use seedfast_sim::{Fault, Nanos, Network, RunRequest, Scenario, Target, Timed, Turns, World, run_plan};
use std::ops::ControlFlow;
use std::sync::OnceLock;

const ISOLATED_AT: Nanos = 20 * SECOND;
const END: Nanos = 60 * SECOND;
/// The length of the trace at which the run ends early. A protocol that is so busy has shown its short timers by then.
const MAX_TRACE: usize = 2 << 20;

/// The result of the pilot run, once a plan has needed it.
#[derive(Default)]
pub(super) struct PilotCache(OnceLock<TimerProfile>);

// A copy of a protocol may get other nodes or clients.
impl Clone for PilotCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

struct PilotTrace(Vec<u8>);

impl TraceSink for PilotTrace {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.0.extend_from_slice(bytes);
        if self.0.len() < MAX_TRACE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }
}

impl ProtocolPlanner<'_> {
    pub(super) fn timers(&self) -> &TimerProfile {
        self.simulation.pilot.0.get_or_init(|| {
            let isolated_at = self
                .simulation
                .processes
                .faults
                .families
                .contains(&FaultFamily::Partitions)
                .then_some(ISOLATED_AT);
            let copy = self.clone().into_owned();
            // Any command may draw a plan. If a turn never returns, the run of the seed reports that.
            let trace = within_watchdog(move || copy.pilot_trace(isolated_at)).unwrap_or_default();
            let events = TraceReader::new(&trace).into_iter().flatten().map_while(Result::ok);
            TimerProfile::of_trace(
                &mut events.filter_map(|event| self.without_link_timer(event)),
                isolated_at,
            )
            .with_stated(self.simulation.main_timeout)
        })
    }

    fn pilot_trace(mut self, isolated_at: Option<Nanos>) -> Vec<u8> {
        self.simulation.to_mut().remove_judges();
        let nodes = self.usual_size();

        let mut plan = self.unedited_plan(nodes, None, 0);
        // A broken link would discard the messages that show what a timer does.
        self.set_link_timeout(&mut plan, END / MILLI);
        let isolate = |node| Fault::Isolate { target: Target::Node(node), clients_too: false, lasts: END };
        let schedule = &mut plan.schedule;
        schedule.faults =
            (0..nodes).filter_map(|node| Some(Timed::new(isolated_at?, isolate(node)))).collect();
        schedule.end = END;
        schedule.network = Network::lan();
        schedule.disk = environment::calm_disk();
        schedule.turns = Turns::default();
        schedule.clocks.clear();

        let mut trace = PilotTrace(Vec::new());
        // The first seed reports what is wrong with a protocol that cannot run.
        if let Ok(mut scene) = self.scene(&plan, 0) {
            let request = RunRequest { until: Some(Instant::from_nanos(END)), ..RunRequest::whole(0, &plan) };
            run_plan(&mut World::new(), request, None, &mut *scene, &mut trace);
        }
        trace.0
    }
}
