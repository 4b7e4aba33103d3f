//! The judges that read what the programs of one run print.
//!
//! Judges read lines without colours. `per = "start"` compares only the lines of one start. `never_decreases` reads the
//! key's first word as a number, such as `-1.5` or `0x1f`, or as a sequence of numbers, such as `17-0`. Patterns have
//! the syntax of the crate `regex-lite`, without look-around, and `\w` is ASCII. In a run with faults, `has` and
//! `at_end` wait for a missing line until `settle` is over.
//!
//! A selected line that is still buffered at the end of a run raises the warning `buffered`, and so does a forbidden
//! one that is lost with its process. Seedfast reads the buffers of glibc, and those of Perl and Ruby if they use
//! glibc's `malloc`.

use crate::cluster::Cluster;
use crate::cluster::judges::assertions::AssertionJudge;
use crate::cluster::judges::judge_programs::RunTranscript;
use crate::cluster::printed::PrintedHistory;
use crate::cluster::run::early_end::EarlyEnd;
use crate::kernel::{ClusterProgress, ProgramRole};
use crate::platform::leave_nodes;
use seedfast_harness::judges::{LogJudge, LogLine};
use seedfast_harness::{judged_log, line_failures};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureRecord, KernelNotice, NOTICE, Seen};

pub(crate) struct LineJudges {
    /// `None` if the cluster has no rules, so that no line has to be kept.
    pub(crate) rules: Option<LogJudge>,
    pub(crate) early_end: Option<EarlyEnd>,
    pub(crate) history: PrintedHistory,
    pub(crate) assertions: AssertionJudge,
    /// `None` if no program is a judge.
    transcript: Option<RunTranscript>,
    servers: Vec<&'static str>,
}

impl LineJudges {
    pub(crate) fn new(cluster: &Cluster, names: &[String]) -> Self {
        let early_end = EarlyEnd::of(cluster);
        let has_rules = early_end.is_some() || (!cluster.judges.is_empty() && !cluster.times.ends_when_ready);
        let servers = cluster.programs.iter().filter(|program| program.role == ProgramRole::Server);
        LineJudges {
            rules: has_rules.then(|| LogJudge::new(&cluster.judges)),
            early_end,
            history: cluster.printed_history(names),
            assertions: AssertionJudge::new(cluster),
            transcript: cluster.has_judge_programs().then(|| RunTranscript::new(cluster)),
            servers: servers.map(|server| server.name).collect(),
        }
    }

    /// Returns the rules, with the statics loaded that their closures expect.
    pub(crate) fn loaded_rules(&mut self) -> Option<&mut LogJudge> {
        self.rules.as_mut().inspect(|_| leave_nodes())
    }

    /// Judges a line of a program or of its kernel.
    pub(crate) fn line(
        &mut self,
        seen: Seen<'_>,
        names: &[String],
        progress: &ClusterProgress,
    ) -> Vec<FailureRecord> {
        let Seen { at, node, incarnation, .. } = seen;
        let is_notice = seen.bytes.starts_with(NOTICE.as_bytes());
        if is_notice && self.rules.is_none() && self.transcript.is_none() {
            return Vec::new();
        }
        let text = String::from_utf8_lossy(seen.bytes);
        let name = &names[usize::from(node.0)];
        if let Some(transcript) = &mut self.transcript {
            // A judge may quote what it has read, so no other judge gets its lines.
            if transcript.is_judge(node.0) {
                if KernelNotice::decode(&text) == Some(KernelNotice::JudgeIsDue) {
                    progress.judge_input.files.get_or_init(|| transcript.deliver(&self.history));
                }
                return Vec::new();
            }
            transcript.push(seen, name, &text, is_notice);
        }
        self.history.line(at, node, &text);
        let Some(rules) = self.loaded_rules() else { return Vec::new() };
        let failures =
            line_failures(rules, LogLine { at, node, name: name.clone(), incarnation, text: text.into() });
        if failures.is_empty() && progress.recovery.is_healed.get() {
            self.evaluate_early_end();
        }
        failures
    }

    /// Evaluates the conditions of `ends_when`, at the heal or after a later line.
    pub(crate) fn evaluate_early_end(&mut self) {
        if let (Some(early_end), Some(rules)) = (&mut self.early_end, &self.rules) {
            leave_nodes();
            early_end.evaluate(judged_log(rules));
        }
    }

    pub(crate) fn evidence(&self, progress: &ClusterProgress, evidence: &mut Evidence) {
        if let Some(rules) = &self.rules {
            rules.evidence(evidence);
            rules.expect_output_of(&self.servers, evidence);
        }
        if let Some(transcript) = &self.transcript {
            transcript.evidence(evidence);
        }
        if let Some(early_end) = &self.early_end {
            early_end.evidence(evidence);
        }
        self.history.evidence(evidence);
        self.assertions.evidence(progress, evidence);
    }
}
