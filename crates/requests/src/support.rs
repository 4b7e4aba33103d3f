//! Connects this crate to campaigns.

use crate::explain::ProgramReports;
use crate::faults::{drawn, fixes, regressions, selection};
use seedfast_campaign::programs::install_program_views;
use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    Census, FixCriteria, NumberedSchedules, RepeatedFinding, RequestEvidence, RequestSupport, StoredFinding,
    SurveyOptions, Trial, install_request_support,
};
use seedfast_sim::draw::Branch;
use seedfast_sim::{Outcome, Scenario, World};
use std::sync::Arc;
use std::time::Instant;

struct ProgramRequests;

/// Gives the campaigns of this process the faults at requests, and the views of programs.
pub fn install() {
    install_request_support(&ProgramRequests);
    install_program_views(&ProgramReports);
}

impl RequestSupport for ProgramRequests {
    fn survey(
        &self,
        options: SurveyOptions,
        console: &mut Console<'_>,
    ) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError> {
        selection::survey_requests(options, console)
    }

    fn check_fix(
        &self,
        finding: &StoredFinding<'_>,
        fix: &FixCriteria<'_>,
        console: &mut Console<'_>,
    ) -> Result<RequestEvidence, UserError> {
        fixes::check(finding, fix, console)
    }

    fn try_regression(&self, finding: &StoredFinding<'_>, kept: &str) -> Result<RepeatedFinding, UserError> {
        regressions::repeat(finding, kept)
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
