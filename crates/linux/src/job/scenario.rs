//! What a job needs of the scenario whose plans it runs.

use super::messages::JobStream;
use seedfast_sim::{Plan, PlanExecutor, Scenario};
use std::any::Any;
use std::sync::Weak;
use std::time::Duration;

pub(crate) struct JobSettings {
    /// The CPU time for which a thread may compute without a call, until a request sets another.
    pub(crate) spin_limit: Duration,
    /// Maximum number of bytes of the machine's memory that one node may use.
    pub(crate) resident_limit: usize,
    /// Whether functions of the test are among the programs.
    pub(crate) has_functions: bool,
}

pub(crate) trait JobScenario: Scenario + PlanExecutor {
    /// Returns an allocation that is freed when the scenario is changed or dropped. Its jobs are then out of date.
    fn identity(&self) -> Weak<dyn Any + Send + Sync>;

    /// Returns the settings of a new job, or why the programs cannot run on this machine.
    fn job_settings(&self) -> Result<JobSettings, String>;

    /// Returns the program of each node, and whether that starts during the boot.
    fn node_programs(&self) -> Vec<(&'static str, bool)>;

    /// Returns the last simulated instant of the boot.
    fn end_of_boot(&self) -> u64;

    /// Answers requests in the job process, until the worker closes the stream.
    fn serve_requests(&self, stream: &JobStream, is_ready: Result<(), String>, boot: Option<&Plan>);
}
