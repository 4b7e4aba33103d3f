//! The pilot run, which shows the timers of a protocol before its first plan is drawn.
//!
//! It has a fixed seed and no judges, so its result depends only on the program. The cluster works for a while, and then
//! each node is isolated, if the families allow it, so that its timeouts expire.
//! Plans store all that follows from it, so a bundle needs no pilot run.

use super::messages::set_link_timeout;
use super::sample_plan;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::Instant;
use seedfast_harness::TimerProfile;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::sampler::{MILLI, SECOND, environment};
use seedfast_sim::trace::{Event, EventKind, TraceReader, TraceSink, TurnCause};
use seedfast_sim::{Fault, Nanos, Network, RunRequest, Scenario, Target, Timed, Turns, World, run_plan};
use seedfast_typed::LINK_TIMER;
use seedfast_worker::watchdog::within_watchdog;
use std::ops::ControlFlow;

const ISOLATED_AT: Nanos = 20 * SECOND;
const END: Nanos = 60 * SECOND;
/// The length of the trace at which the run ends early. A protocol that is so busy has shown its short timers by then.
const MAX_TRACE: usize = 2 << 20;

struct PilotTrace(Vec<u8>);

impl TraceSink for PilotTrace {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.0.extend_from_slice(bytes);
        if self.0.len() < MAX_TRACE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }
}

pub(in crate::simulation) fn timers<'a>(planner: &'a ProtocolPlanner<'_>) -> &'a TimerProfile {
    planner.simulation.pilot.0.get_or_init(|| {
        let isolated_at = planner
            .simulation
            .processes
            .faults
            .families
            .contains(&FaultFamily::Partitions)
            .then_some(ISOLATED_AT);
        let copy = planner.clone().into_owned();
        let nesting = planner.definition.nesting;
        // Any command may draw a plan. If a turn never returns, the run of the seed reports that.
        let trace =
            within_watchdog(move || nesting.enter(|| pilot_trace(copy, isolated_at))).unwrap_or_default();
        let events = TraceReader::new(&trace).into_iter().flatten().map_while(Result::ok);
        TimerProfile::of_trace(
            &mut events.filter_map(|event| without_link_timer(planner, event)),
            isolated_at,
        )
        .with_stated(planner.simulation.main_timeout)
    })
}

fn pilot_trace(mut planner: ProtocolPlanner<'_>, isolated_at: Option<Nanos>) -> Vec<u8> {
    planner.simulation.to_mut().remove_judges();
    let nodes = planner.usual_size();

    let mut plan = sample_plan(&planner, 0);
    // A broken link would discard the messages that show what a timer does.
    set_link_timeout(&planner, &mut plan, END / MILLI);
    let isolate = |node| Fault::Isolate { target: Target::Node(node), clients_too: false, lasts: END };
    let schedule = &mut plan.schedule;
    schedule.faults = (0..nodes).filter_map(|node| Some(Timed::new(isolated_at?, isolate(node)))).collect();
    schedule.end = END;
    schedule.network = Network::lan();
    schedule.disk = environment::calm_disk();
    schedule.turns = Turns::default();
    schedule.clocks.clear();

    let mut trace = PilotTrace(Vec::new());
    // The first seed reports what is wrong with a protocol that cannot run.
    if let Ok(mut scene) = planner.scene(&plan, 0) {
        let request = RunRequest { until: Some(Instant::from_nanos(END)), ..RunRequest::whole(0, &plan) };
        run_plan(&mut World::new(), request, None, &mut *scene, &mut trace);
    }
    trace.0
}

/// Keeps the timer of the links from being taken for one of the protocol.
fn without_link_timer<'a>(planner: &ProtocolPlanner<'_>, mut event: Event<'a>) -> Option<Event<'a>> {
    match &mut event.what {
        _ if !planner.definition.messaging.is_ordered => {}
        EventKind::SetTimer { id, .. } if *id == LINK_TIMER.0 => return None,
        // Its frames still need a turn to belong to.
        EventKind::Turn { reason, .. } if *reason == (TurnCause::Timer { id: LINK_TIMER.0 }) => {
            *reason = TurnCause::Writable { peer: 0 };
        }
        _ => {}
    }
    Some(event)
}
