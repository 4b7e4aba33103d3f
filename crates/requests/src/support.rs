//! Connects this crate to campaigns.

use crate::explain::ProgramReports;
use crate::faults::again::FindingSchedules;
use crate::faults::{drawn, survey};
use seedfast_campaign::programs::install_program_views;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    Census, NumberedSchedules, RepeatedExploration, RequestSupport, RequestSurvey, Trial,
    install_request_support,
};
use seedfast_sim::draw::Branch;
use seedfast_sim::{Outcome, RequestDeviation, Scenario, SuiteTest, World};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

struct ProgramRequests;

/// Gives the campaigns of this process the faults at requests, and the views of programs.
pub fn install() {
    install_request_support(&ProgramRequests);
    install_program_views(&ProgramReports);
}

impl RequestSupport for ProgramRequests {
    fn survey(
        &self,
        settings: &RequestSurvey,
        tests: Vec<SuiteTest>,
        progress: &mut dyn FnMut(u64, bool) -> ControlFlow<()>,
    ) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError> {
        let (space, census) = survey::run(settings, tests, progress)?;
        Ok((Arc::new(space), census))
    }

    fn explore_again(
        &self,
        scenario: &'static dyn Scenario,
        seed: u64,
        former: &RequestDeviation,
        tests: Vec<SuiteTest>,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Option<Box<dyn RepeatedExploration>>, UserError> {
        let schedules = FindingSchedules::prepare(scenario, seed, former, tests, jobs, watchdog)?;
        Ok(schedules.map(|schedules| Box::new(schedules) as _))
    }

    fn apply_controls(
        &self,
        world: &mut World,
        scenario: &'static dyn Scenario,
        (trial, branch): (&Trial, Option<Branch>),
        outcome: &mut Outcome,
        deadline: Option<Instant>,
        before_run: &dyn Fn(),
    ) {
        drawn::apply_controls(world, scenario, trial, branch, outcome, deadline, before_run);
    }
}
