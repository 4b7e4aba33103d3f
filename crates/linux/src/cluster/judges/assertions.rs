//! Judges the assertions of the Antithesis SDKs in one run.
//!
//! A `sometimes`, `reachable` or `always` that was true in no seed is the warning `never-true`. For code that never
//! ran, the warning needs an SDK that declares its assertions at the start, as those for Rust and C++ do. Guidance and
//! custom events are ignored.
//!
//! Seedfast sets `ANTITHESIS_SDK_LOCAL_OUTPUT` for the SDKs, and `ANTITHESIS_OUTPUT_DIR`, where a script can append to
//! `sdk.jsonl`; an empty value in `env` removes the latter.

use crate::cluster::Cluster;
use crate::kernel::{ANTITHESIS_DIRECTORY, ANTITHESIS_PATH, ClusterProgress, antithesis};
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::{FailureName, FailureRecord};
use std::collections::BTreeSet;

const SUBJECT: &str = "Antithesis";

#[derive(Default)]
pub(crate) struct AssertionJudge {
    /// The number of evaluations that were reported. An SDK reports only the first of each result.
    evaluated: u64,
    were_true: BTreeSet<String>,
    /// The first line that may have been an assertion.
    unread: Option<String>,
    /// A program whose environment sends its assertions elsewhere, and the variable that does.
    redirected: Option<(&'static str, String)>,
}

impl AssertionJudge {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let redirected = cluster.programs.iter().find_map(|program| {
            let (name, _) = program.environment.iter().find(|(name, value)| {
                matches!(name.as_str(), "ANTITHESIS_OUTPUT_DIR" | "ANTITHESIS_SDK_LOCAL_OUTPUT")
                    && !matches!(value.as_str(), "" | ANTITHESIS_PATH)
                    && !value.starts_with(ANTITHESIS_DIRECTORY)
            })?;
            Some((program.name, name.clone()))
        });
        AssertionJudge { redirected, ..AssertionJudge::default() }
    }

    pub(crate) fn line(&mut self, line: &str, progress: &ClusterProgress) -> Option<FailureRecord> {
        for assertion in antithesis::parse(line.as_bytes()) {
            let Some(assertion) = assertion else {
                self.unread.get_or_insert_with(|| line.to_owned());
                continue;
            };
            self.evaluated += u64::from(assertion.is_evaluated);
            if let Some(what) = assertion.failure {
                return Some(FailureRecord {
                    values: Vec::from_iter(assertion.details),
                    ..FailureRecord::new(FailureName::user(&assertion.message), what)
                });
            }
            if assertion.has_to_be_reached {
                progress.findings.declared.borrow_mut().insert(assertion.message.clone());
            }
            if assertion.is_true {
                self.were_true.insert(assertion.message);
            }
        }
        None
    }

    pub(crate) fn evidence(&self, progress: &ClusterProgress, evidence: &mut Evidence) {
        if self.evaluated > 0 {
            evidence.of(SUBJECT).count("assertions", self.evaluated);
        }
        if let Some((program, variable)) = &self.redirected {
            let doubt = Doubt::new(
                format!("{program} has its own {variable}, and assertions that go there are not judged"),
                "remove the variable from its `env`",
            );
            evidence.of(SUBJECT).warn(WarningKind::RedirectedAssertions, doubt);
        }
        if let Some(line) = &self.unread {
            let remedy =
                "write each as one line of JSON with `assert_type`, `message`, `hit` and `condition`";
            let doubt = Doubt::new("an assertion could not be read, or the SDK reported an error", remedy);
            evidence.of(SUBJECT).warn(WarningKind::UnreadLine, doubt.with_example(line));
        }
        for message in progress.findings.declared.borrow().iter() {
            evidence.of(message).expect(WarningKind::NeverTrue, self.were_true.contains(message), || {
                Doubt::new(
                    "this assertion was true in no seed",
                    "run more seeds, or extend the workload so that it is reached",
                )
            });
        }
    }
}
