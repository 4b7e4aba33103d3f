//! Samples which node of a job is running, for the progress and for the note on CPU time.

use super::messages::JobRequest;
use super::position::{ProgressPhase, ProgressPosition, describe};
use super::scenario::JobScenario;
use super::usage;
use crate::platform::sys_status::JobStatus;
use seedfast_campaign::{RunMonitor, executor};
use std::time::{Duration, Instant};

/// A longer gap between samples means that the process was suspended.
const LONGEST_SAMPLE: Duration = Duration::from_secs(1);

/// What one node has used in this run.
struct NodeUsage {
    program: &'static str,
    is_server: bool,
    time: Duration,
    starts: u64,
}

/// The samples of one run.
pub(super) struct RunSampler<'a> {
    scenario: &'a dyn JobScenario,
    status: &'a JobStatus,
    /// There is none while a boot is measured.
    request: Option<&'a JobRequest>,
    monitor: RunMonitor,
    nodes: Vec<NodeUsage>,
    sampled: Instant,
}

impl<'a> RunSampler<'a> {
    pub(super) fn new(
        scenario: &'a dyn JobScenario,
        status: &'a JobStatus,
        request: Option<&'a JobRequest>,
    ) -> Self {
        let monitor = RunMonitor::new(scenario.name());
        usage::charge(scenario.name(), |usage| usage.runs += u64::from(request.is_some()));
        let unused = |(program, is_server)| NodeUsage { program, is_server, time: Duration::ZERO, starts: 0 };
        RunSampler {
            scenario,
            status,
            request,
            monitor,
            nodes: scenario.node_programs().into_iter().map(unused).collect(),
            sampled: Instant::now(),
        }
    }

    fn phase(&self) -> ProgressPhase {
        match self.status.gauges.time() {
            (_, true) => ProgressPhase::Settling,
            (simulated, _) if self.request.is_none() || simulated <= self.scenario.end_of_boot() => {
                ProgressPhase::Boot
            }
            _ => ProgressPhase::Faults,
        }
    }

    /// Attributes the time since the last sample to what runs now.
    pub(super) fn sample(&mut self) {
        let time = std::mem::replace(&mut self.sampled, Instant::now()).elapsed();
        self.charge(time.min(LONGEST_SAMPLE));
    }

    fn charge(&mut self, time: Duration) {
        let is_booting = self.phase() == ProgressPhase::Boot;
        let running = self.status.running_node();
        let gauges = &self.status.gauges;
        let boots = gauges.boots.take();
        usage::charge(self.scenario.name(), |usage| {
            usage.boots += boots;
            usage.time += time;
            if is_booting {
                usage.boot_time += time;
            }
            for (index, (node, starts)) in self.nodes.iter_mut().zip(&gauges.starts).enumerate() {
                let time = if running == Some(index) { time } else { Duration::ZERO };
                let starts = starts.take();
                node.time += time;
                node.starts += starts;
                let program = usage.programs.entry(node.program).or_default();
                program.is_server = node.is_server;
                program.time += time;
                program.starts += starts;
                program.boot_starts += boots;
            }
        });
    }

    /// Reports how far the run has come.
    pub(super) fn show(&mut self, names: &[String]) {
        let busy = self.nodes.iter().zip(names).filter(|(node, _)| !node.time.is_zero());
        let busiest = busy.max_by_key(|(node, _)| node.time).map(|(node, name)| (name.as_str(), node.starts));
        if let Some(((name, _), request)) = busiest.zip(self.request) {
            executor::report_busiest(self.scenario, request.seed, name);
        }
        self.monitor.show(describe(&ProgressPosition {
            plan: self.request.map(|request| &request.plan),
            is_diagnostic: self.request.is_some_and(|request| request.diagnosis.is_some()),
            phase: self.phase(),
            simulated: self.status.gauges.time().0,
            busiest,
        }));
    }
}

impl Drop for RunSampler<'_> {
    fn drop(&mut self) {
        // No node runs any more, so the last moments would always count as the simulator's.
        self.charge(Duration::ZERO);
    }
}
