//! Gives more time to clients that need long even without faults, so that a slow test is not reported as a hang.
//!
//! A run without faults shows how long they need. It is made only once a run has ended with late clients, and that run is
//! then repeated if they gain time. Overtime changes nothing before the usual end, so a trace does not depend on when it
//! was measured.

use super::loops::ContinuedTrace;
use crate::cluster::Cluster;
use crate::cluster::plan::nanos;
use crate::cluster::run::boot::BOOT_SEED;
use crate::job::messages::{JobQuery, JobRequest, JobResponse, RunControl};
use crate::kernel::settings::StartMode;
use seedfast_campaign::duration::human;
use seedfast_campaign::executor::is_overdue;
use seedfast_harness::sampler::SECOND;
use seedfast_harness::sampler::environment::calm_disk;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{FailureName, Fault, Nanos, Network, Plan, PlanKey};

/// The time by which the run without faults may exceed the usual end.
const LONGEST_OVERTIME: Nanos = 600 * SECOND;
/// Clients that need at most one part in this number of the time after the heal can begin again within that time.
const SHORT_CLIENTS: u64 = 4;

/// How long the clients need without faults.
#[derive(Clone, Copy)]
pub(crate) enum CalmLength {
    /// The time from the end of the warm-up to the end of the run.
    Finite(Nanos),
    /// They were still running [`LONGEST_OVERTIME`] after the usual end.
    Endless,
}

impl Cluster {
    /// Returns the results of a run, and writes its trace to a sink.
    pub(super) fn run_in_job(
        &self,
        request: &JobRequest,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let Some((plan, aliases)) = self.resolve_aliases(&request.plan)? else {
            return self.run_with_overtime(request, sink);
        };
        let mut response = self.run_with_overtime(&JobRequest { plan, ..request.clone() }, sink)?;
        let activity = &mut response.activity;
        let repeated = activity.repeats.iter_mut().map(|repeat| &mut repeat.last);
        for execution in activity.tests.iter_mut().chain(repeated) {
            aliases.restore(&execution.test.suite, &mut execution.test.name);
        }
        for failure in &mut response.failures {
            aliases.restore(&failure.identity.program, &mut failure.identity.test);
        }
        Ok(response)
    }

    fn run_with_overtime(
        &self,
        request: &JobRequest,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let mut trace = ContinuedTrace::new(sink);
        let mut first_attempt = None;
        let length = match self.calm_length.get() {
            Some(length) => *length,
            None => {
                let response = self.run_holding_loops(request, &mut trace)?;
                if !response.has_late_clients {
                    return Ok(response);
                }
                first_attempt = Some(response);
                trace.rewind();
                self.measure_calm_length()
            }
        };
        let request = JobRequest { overtime: Some(self.overtime(length)), ..request.clone() };
        let mut response = match first_attempt {
            Some(response) if request.overtime == Some(0) && !request.wants_trace => response,
            _ => self.run_holding_loops(&request, &mut trace)?,
        };
        if let Some(failure) = response
            .failures
            .iter_mut()
            .find(|failure| failure.identity.invariant == FailureName::ClientsFinish)
            && response.has_late_clients
            && let Some(remark) = self.remark_on(length)
        {
            failure.what += &format!("\n{remark}");
        }
        Ok(response)
    }

    /// Returns a plan with all of the work that a seed can draw, and the actions of operators, but no fault.
    fn longest_calm_plan(&self) -> Plan {
        let mut plan = self.draw_plan(BOOT_SEED, Default::default());
        let schedule = &mut plan.schedule;
        let is_action = |strike: &PlannedStrike| matches!(strike.effect, StrikeEffect::Action { .. });
        schedule
            .faults
            .retain(|timed| timed.fault == Fault::Heal || timed.fault.strike().is_some_and(is_action));
        schedule.network = Network::lan();
        schedule.disk = calm_disk();
        schedule.clocks.clear();
        schedule.end = schedule.end.saturating_add(LONGEST_OVERTIME);
        plan.workload.extend(self.numbers.iter().map(|(name, range)| (PlanKey::named(name), *range.end())));
        self.remove_drawn_faults(&mut plan);
        plan
    }

    fn measure_calm_length(&self) -> CalmLength {
        let request = JobRequest {
            seed: self.seed_of_draws(BOOT_SEED),
            plan: self.longest_calm_plan(),
            query: Some(JobQuery::Trace),
            ..JobRequest::default()
        };
        let mut calm = self.run_holding_loops(&request, &mut NoTrace);
        // A cached start may be what has ended it early.
        if calm
            .as_ref()
            .is_ok_and(|run| run.has_cached_start && !run.has_late_clients && !run.failures.is_empty())
        {
            let cold = JobRequest { control: Some(RunControl::Starts(StartMode::Cold)), ..request };
            calm = self.run_holding_loops(&cold, &mut NoTrace);
        }
        let length = match calm {
            Ok(response) if response.has_late_clients => CalmLength::Endless,
            Ok(JobResponse { counts: [.., end], .. }) => {
                CalmLength::Finite(end.saturating_sub(nanos(self.times.warm_up)))
            }
            // The seed has a verdict of its own, which an error of this longer run must not replace.
            Err(_) => CalmLength::Finite(0),
        };
        // A run that the watchdog has cut short says nothing about the clients.
        if is_overdue() { length } else { *self.calm_length.get_or_init(|| length) }
    }

    /// Returns the time that late clients gain. It covers all of their work, because a fault may have made them begin again.
    fn overtime(&self, length: CalmLength) -> Nanos {
        match length {
            // A `settle` of the user's is a bound that the user wants checked.
            CalmLength::Finite(length)
                if self.times.settle.is_none() && length > self.settle_time() / SHORT_CLIENTS =>
            {
                (length + length / 4).next_multiple_of(SECOND)
            }
            _ => 0,
        }
    }

    /// Explains why clients were late, if the faults are not the reason.
    fn remark_on(&self, length: CalmLength) -> Option<String> {
        let usual = nanos(self.faults.duration) + self.settle_time();
        match length {
            CalmLength::Endless => Some(format!(
                "Even without faults, the clients are not done after {}. If they need longer, raise `settle`.",
                human((usual + LONGEST_OVERTIME).into())
            )),
            CalmLength::Finite(length) if length > usual && self.times.settle.is_some() => Some(format!(
                "Even without faults, the clients need {}: raise `settle`, or remove it.",
                human(length.into())
            )),
            CalmLength::Finite(_) => None,
        }
    }
}
