//! Executes the plans of a cluster in [jobs](crate::job).
//!
//! A run may take several attempts: [`cold_starts`] calls [`overtime`], that [`loops`], and that [`spins`], which sends
//! the request. [`serving`] is the job's side, and [`checkpoints`] decides where its runs begin.

mod advice;
mod checkpoints;
pub(super) mod cold_starts;
mod loops;
mod machine;
pub(super) mod overtime;
mod requests;
mod serving;
pub(super) mod spins;

use crate::cluster::Cluster;
use crate::cluster::plan::switches;
use crate::job::messages::{DiagnosisRequest, JobQuery, JobRequest, JobResponse, RunControl};
use crate::kernel::file_system::remark_on_ext4;
use seedfast_boundary::Instant;
use seedfast_campaign::{CoreFiles, executor, is_repetition};
use seedfast_sim::draw::Branch;
use seedfast_sim::explanation::{Explanation, ExplanationRequest, SourceFrame};
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{
    Broken, MachineReads, MachineRecord, Outcome, Plan, PlanExecutor, RunOutput, RunRequest, SuiteTest,
};
use std::path::Path;
use std::sync::PoisonError;

impl Cluster {
    fn run_branch(
        &self,
        request: RunRequest<'_>,
        branch: Option<Branch>,
        trace: &mut dyn TraceSink,
    ) -> Result<RunOutput, String> {
        let request = JobRequest {
            seed: self.seed_of_draws(request.seed),
            plan: request.plan.clone(),
            branch,
            until: request.until.map(Instant::as_nanos),
            wants_history: request.history,
            wants_trace: !trace.discards(),
            wants_reads: executor::wants_reads(),
            query: is_repetition().then_some(JobQuery::Trace),
            diagnosis: None,
            control: None,
            loops: None,
            overtime: None,
        };
        let mut response = self.run_checking_starts(&request, trace)?;
        response.reads.take().into_iter().for_each(executor::report_reads);
        if !response.failures.is_empty()
            && !response.losses_beyond_ext4.is_empty()
            && request.branch.is_none()
            && request.query.is_none()
            && !executor::is_overdue()
        {
            let on_ext4 = JobRequest {
                control: Some(RunControl::Ext4),
                wants_trace: false,
                wants_reads: true,
                query: Some(JobQuery::Trace),
                until: None,
                ..request
            };
            let on_ext4 = self.run_in_job(&on_ext4, &mut NoTrace)?;
            on_ext4.reads.into_iter().for_each(executor::report_reads);
            if on_ext4.failures.is_empty() {
                for failure in &mut response.failures {
                    remark_on_ext4(&mut failure.what, &response.losses_beyond_ext4);
                }
            }
        }
        let declared = response.declared.iter().map(|name| seedfast_campaign::names::kept(name));
        self.declared.lock().unwrap_or_else(PoisonError::into_inner).extend(declared);
        self.executables.used.lock().unwrap_or_else(PoisonError::into_inner).append(&mut response.executed);
        let [trace_bytes, events, delivered, sim_nanos] = response.counts;
        let mut outcome = Outcome::default();
        outcome.broken = response
            .detected
            .zip(response.failures.first())
            .map(|((at, event), first)| Broken { violation: first.violation(), at, event });
        outcome.failures = response.failures;
        outcome.trace_hash = response.trace_hash;
        outcome.trace_bytes = trace_bytes;
        outcome.events = events;
        outcome.delivered = delivered;
        outcome.sim_nanos = sim_nanos;
        outcome.effects = response
            .effects
            .iter()
            .map(|(name, count)| (seedfast_campaign::names::kept(name), *count))
            .collect_map();
        outcome.probes = response.probes;
        outcome.evidence = response.evidence;
        outcome.activity = response.activity;
        let JobResponse { history, is_cut, is_judged_at_end, .. } = response;
        Ok(RunOutput { outcome, history, events: String::new(), is_cut, is_judged_at_end })
    }
}

impl PlanExecutor for Cluster {
    fn list_drawn_faults(&self, seed: u64, plan: &Plan) -> Result<Option<Plan>, String> {
        let request = JobRequest {
            seed: self.seed_of_draws(seed),
            plan: plan.clone(),
            query: Some(JobQuery::Switches),
            ..JobRequest::default()
        };
        let listed = self.run_checking_starts(&request, &mut NoTrace)?.switches;
        Ok((!listed.is_empty()).then(|| switches::with_listed(plan, listed)))
    }

    fn execute(&self, request: RunRequest<'_>, trace: &mut dyn TraceSink) -> Result<RunOutput, String> {
        let mut output = self.run_branch(request, None, trace)?;
        if !self.suites.is_empty() {
            self.complete_suite_run(request, &mut output.outcome)?;
        }
        Ok(output)
    }

    fn execute_branch(&self, request: RunRequest<'_>, branch: Branch) -> Result<RunOutput, String> {
        self.run_branch(request, Some(branch), &mut NoTrace)
    }

    fn list_tests(&self) -> Result<Vec<SuiteTest>, String> {
        self.suite_tests()
    }

    fn explain(
        &self,
        request: ExplanationRequest<'_>,
        trace: &mut dyn TraceSink,
    ) -> Result<Option<Explanation>, String> {
        // A second run would start another debugger, or overwrite the copies of the files.
        let is_for_report = request.stop.is_none() && request.files.is_none();
        let request = JobRequest {
            seed: self.seed_of_draws(request.run.seed),
            plan: request.run.plan.clone(),
            until: request.run.until.map(Instant::as_nanos),
            wants_trace: !trace.discards(),
            diagnosis: Some(DiagnosisRequest {
                environment: request.environment.to_vec(),
                stop: request.stop,
                core_files: CoreFiles::requested(),
                files: request.files.cloned(),
            }),
            ..JobRequest::default()
        };
        let mut explanation = self.run_checking_starts(&request, trace)?.explanation;
        if is_for_report && let Some(explanation) = &mut explanation {
            self.check_advice(request, explanation);
        }
        Ok(explanation)
    }

    #[cfg(feature = "cluster-file")]
    fn script(&self, seed: u64, plan: &Plan) -> Option<String> {
        Some(crate::cluster::file::script::print(self, seed, plan))
    }

    fn locate_request(&self, seed: u64, plan: &Plan) -> Result<Vec<SourceFrame>, String> {
        let request = JobRequest {
            seed: self.seed_of_draws(seed),
            plan: plan.clone(),
            query: Some(JobQuery::Sender),
            ..JobRequest::default()
        };
        Ok(self.run_in_job(&request, &mut NoTrace)?.sender)
    }

    fn filter_warnings(&self, evidence: &mut seedfast_sim::evidence::Evidence) {
        self.warnings.apply(evidence);
    }

    fn stop_signal_of(&self, node: u8) -> u8 {
        let program = self.nodes().nth(node.into());
        program.map_or(libc::SIGTERM, |(program, _)| program.lifecycle.policy.stop_signal) as u8
    }

    fn inputs(&self) -> Vec<(String, Vec<u8>)> {
        let mut inputs = Vec::new();
        for program in &self.programs {
            let mut add = |what: String, bytes: &[u8]| {
                inputs.push((format!("{what} of `{}`", program.name), bytes.to_vec()))
            };
            program
                .container
                .image
                .iter()
                .for_each(|image| add("the image".to_owned(), image.digest.as_bytes()));
            for (path, contents) in &program.files {
                // Inputs are only compared, and a file may be large.
                add(
                    format!("the file {path}"),
                    &seedfast_boundary::checksum::xxh3_64(contents).to_le_bytes(),
                );
            }
            program
                .environment
                .iter()
                .for_each(|(name, value)| add(format!("the variable {name}"), value.as_bytes()));
            program
                .arguments
                .iter()
                .zip(1..)
                .for_each(|(value, number)| add(format!("argument {number}"), value.as_bytes()));
        }
        inputs
    }

    fn faults_begin(&self) -> Option<u64> {
        #[cfg(feature = "cluster-file")]
        if self.operators.script.is_some() {
            return None;
        }
        let is_timed = self.outer.is_some() || self.faults.book.has_timed_rules();
        (!is_timed).then_some(self.times.warm_up.as_nanos() as u64)
    }

    fn shares_boot(&self, one: &Plan, other: &Plan) -> bool {
        self.boot_of(one) == self.boot_of(other)
    }

    fn code_files(&self) -> Vec<String> {
        self.known_code()
    }

    fn machine_path_of(&self, on_node: &str) -> String {
        self.executables.on_machine(on_node.as_ref()).display().to_string()
    }

    fn describe_machine(&self, reads: &MachineReads, is_private: &dyn Fn(&Path) -> bool) -> MachineRecord {
        machine::record(self, reads, is_private)
    }

    fn machine_differences(&self, record: &MachineRecord) -> Vec<String> {
        machine::differences(self, record)
    }

    fn usage_note(&self, scenario: &str, is_verbose: bool) -> Option<String> {
        crate::job::usage::note_on(scenario, is_verbose)
    }
}
