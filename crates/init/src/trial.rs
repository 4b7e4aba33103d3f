//! Boots a draft in the simulator, and runs a sample of its tests without faults.

use super::ClusterDraft;
use seedfast_campaign::text::count;
use seedfast_requests::{CalmRun, run_calmly};
use seedfast_sim::{TestEnding, TestExecution};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The real time after which no further test starts: once a server was reached, and before.
const SAMPLE_TIMES: [Duration; 2] = [Duration::from_secs(20), Duration::from_secs(60)];
const LEAST_TESTS: usize = 5;
/// The real time after which a compilation, a boot or a run is abandoned.
const MAX_MINUTES: u64 = 10;
/// The stack of the trial's thread, which is as large as that of a main thread.
const STACK_BYTES: usize = 8 << 20;
/// The number of distinct errors of tests that are shown.
const MAX_ERRORS: usize = 5;

#[derive(Default)]
pub(super) struct TrialReport {
    listed: usize,
    tests: BTreeMap<String, TestExecution>,
    pub(super) requests: usize,
    /// A failure that belongs to no test.
    pub(super) failure: Option<String>,
    /// The program that has not started.
    pub(super) unstarted: String,
    /// Whether its thread may still run.
    pub(super) is_abandoned: bool,
}

/// Tries the file of a draft. It ends early at a run for which `is_outdated` returns true.
pub(super) fn run(
    file: &Path,
    draft: &ClusterDraft,
    is_outdated: &mut dyn FnMut(&CalmRun) -> bool,
) -> TrialReport {
    let (sender, runs) = mpsc::channel();
    let (resume, resumed) = mpsc::channel();
    let file = file.display().to_string();
    let whole = draft.has_report.then_some("tests");
    let work = move || {
        run_calmly(&file, whole, &|run, listed| {
            sender.send((run, listed)).ok().and_then(|()| resumed.recv().ok())
        })
    };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(work);
    let mut report = TrialReport::default();
    let mut began = None;
    loop {
        let (run, listed) = match runs.recv_timeout(Duration::from_mins(MAX_MINUTES)) {
            Ok(next) => next,
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                let why =
                    format!("the trial takes over {MAX_MINUTES} minutes: build first, or name fewer tests");
                return TrialReport { failure: Some(why), is_abandoned: true, ..report };
            }
        };
        let is_outdated = is_outdated(&run);
        report.requests += run.requests;
        report.unstarted = run.unstarted;
        let is_of_test = run.tests.iter().any(|one| one.ending.is_failure() && !one.test.name.is_empty());
        report.failure = report.failure.or(run.failure.filter(|_| !is_of_test));
        report.tests.extend(run.tests.into_iter().map(|one| (one.test.name.clone(), one)));
        report.listed = listed.max(report.tests.len());
        let is_late = began.get_or_insert_with(Instant::now).elapsed()
            > SAMPLE_TIMES[usize::from(report.requests == 0)];
        if is_outdated || (is_late && report.tests.len() >= LEAST_TESTS) || resume.send(()).is_err() {
            break;
        }
    }
    // The processes of the boot are ended once their thread is gone.
    drop(resume);
    if !thread.is_ok_and(|thread| thread.join().is_ok()) {
        report.failure = Some("the thread of the trial has failed".to_owned());
    }
    report
}

impl TrialReport {
    fn count(&self, ending: TestEnding) -> usize {
        self.tests.values().filter(|test| test.ending == ending).count()
    }

    /// Whether every test has run and passed, so that no further server is needed.
    pub(super) fn is_complete(&self) -> bool {
        self.failure.is_none() && self.listed > 0 && self.count(TestEnding::Passed) == self.listed
    }

    pub(super) fn has_failure(&self) -> bool {
        self.failure.is_some() || self.tests.values().any(|test| test.ending.is_failure())
    }

    /// Describes the result, as an error if the file cannot be explored yet.
    pub(super) fn summary(&self) -> Result<String, String> {
        let TrialReport { listed, tests, requests, .. } = self;
        match &self.failure {
            Some(failure) => return Err(failure.clone()),
            None if *listed == 0 => return Ok("it runs without faults".to_owned()),
            None => {}
        }
        let passed = self.count(TestEnding::Passed);
        let mut summary = format!(
            "{} of {listed} tests without faults: {passed} passed, with {}",
            tests.len(),
            count(*requests as u64, "request")
        );
        if let skipped @ 1.. = self.count(TestEnding::Skipped) {
            summary += &format!("\n{skipped} skipped: if they need a variable, add it to `env`");
        }
        let mut errors = BTreeSet::new();
        let failed = tests.values().filter(|test| test.ending.is_failure() && errors.insert(&test.error));
        summary.extend(
            failed
                .take(MAX_ERRORS)
                .map(|one| format!("\nfails, so fix or deselect it: {}: {}", one.test.name, one.error)),
        );
        match requests {
            1.. => Ok(summary),
            _ if passed < tests.len() => Err(format!("no passing test reaches a server\n{summary}")),
            _ => Err(format!("these tests reach no server: name others, with `init -- COMMAND`\n{summary}")),
        }
    }
}

/// Runs the smallest cluster, and returns why that failed. A run knows the kernel and the limits that it needs.
pub(super) fn refusal_of_machine() -> Option<String> {
    let file = tempfile::NamedTempFile::with_suffix(".toml").ok()?;
    std::fs::write(&file, "faults = []\nclient.probe.command = 'true'\n").ok()?;
    let why = run(file.path(), &ClusterDraft::default(), &mut |_| false).failure?;
    Some(format!(
        "this machine cannot run programs: {}",
        why.replace(&*file.path().to_string_lossy(), "a probe")
    ))
}
