//! The interface of scenarios that run their plans elsewhere.

use crate::draw::Branch;
use crate::explanation::{Explanation, ExplanationRequest, SourceFrame};
use crate::suite::SuiteTest;
use crate::{MachineReads, MachineRecord, Plan, RunOutput, RunRequest, TraceSink};
use std::path::Path;

/// Runs the plans of a scenario whose worlds cannot share a process, such as one of whole programs.
pub trait PlanExecutor {
    /// Returns why no plan can run on the platform that this was built for. Tests are then skipped.
    fn unsupported_platform(&self) -> Option<&'static str> {
        None
    }

    /// Runs a plan as `run_plan` does with a branch, without keeping its trace.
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

    /// Runs a plan as `run_plan` does.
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

    /// Describes what a run has read, as it is on the real machine. Of a private file it keeps too little to confirm a guess.
    fn describe_machine(&self, _reads: &MachineReads, _is_private: &dyn Fn(&Path) -> bool) -> MachineRecord {
        MachineRecord::default()
    }

    /// Names what differs between this machine and the one of a record.
    fn machine_differences(&self, _record: &MachineRecord) -> Vec<String> {
        Vec::new()
    }

    /// Formats where the runs of the scenario with this name have spent their CPU time, if they are slow or `is_verbose`.
    /// Returns `None` if none has run.
    fn usage_note(&self, _scenario: &str, _is_verbose: bool) -> Option<String> {
        None
    }
}
