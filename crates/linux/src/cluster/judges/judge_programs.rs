//! Judges that are programs. Each is a node that runs [`once`](Cluster::once), so that it replays like any other.
//!
//! A judge is simulated too, so `settle` and `spin_limit` apply to it. In a cluster without clients, it starts after
//! `settle` and has a minute to finish. With such a judge, a history in JSON may use functions (`f`) of your own.
//! Seedfast then checks only the operations on registers and lists, unless you name a `model`.

use crate::cluster::Cluster;
use crate::cluster::printed::PrintedHistory;
use crate::kernel::ProgramRole;
use crate::platform::ProgramMain;
use seedfast_harness::checkers::Datum;
use seedfast_sim::Seen;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use std::fmt::Write;
use std::process::Termination;

impl Cluster {
    /// Adds a program that judges the run, when the faults, all clients and all audits have ended. If it fails, the
    /// violation has its name and its output.
    ///
    /// Its standard input has the lines of all other programs. The variable `SEEDFAST_LINES` names a file that has them
    /// as JSON, with their nodes and times, and `SEEDFAST_HISTORY` one with the history.
    pub fn judge_program<T: Termination>(
        self,
        name: &'static str,
        main: impl Fn() -> T + Copy + Send + Sync + 'static,
    ) -> Self {
        self.add(name, 1, ProgramRole::Judge, ProgramMain::function(main)).once()
    }

    /// Like [`judge_program`](Self::judge_program), for an [executable](Self::executables).
    pub fn judge_executable(self, name: &'static str, program: impl Into<String>) -> Self {
        self.add(name, 1, ProgramRole::Judge, ProgramMain::Executable(program.into())).once()
    }

    pub(crate) fn has_judge_programs(&self) -> bool {
        self.programs.iter().any(|program| program.role == ProgramRole::Judge)
    }
}

/// Collects the input of these judges in one run.
#[derive(Default)]
pub(crate) struct RunTranscript {
    /// The program and the role of each node.
    nodes: Vec<(&'static str, ProgramRole)>,
    text: String,
    json: String,
    /// The number of lines that programs have printed themselves.
    printed: u64,
    is_delivered: bool,
}

impl RunTranscript {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let nodes = cluster.nodes().map(|(program, _)| (program.name, program.role)).collect();
        RunTranscript { nodes, ..RunTranscript::default() }
    }

    pub(crate) fn is_judge(&self, node: u8) -> bool {
        self.nodes[usize::from(node)].1 == ProgramRole::Judge
    }

    pub(crate) fn push(&mut self, seen: Seen<'_>, host: &str, text: &str, is_notice: bool) {
        if self.is_delivered {
            return;
        }
        let (program, _) = self.nodes[usize::from(seen.node.0)];
        let time = seen.at.as_nanos();
        self.printed += u64::from(!is_notice);
        self.text.extend([text, "\n"]);
        let text = Datum::from(text);
        let _ =
            writeln!(self.json, r#"{{"time":{time},"node":"{host}","program":"{program}","text":{text}}}"#);
    }

    /// Returns the contents of the files of a judge.
    pub(crate) fn deliver(&mut self, history: &PrintedHistory) -> [String; 3] {
        self.is_delivered = true;
        [std::mem::take(&mut self.text), std::mem::take(&mut self.json), history.json_lines()]
    }

    pub(crate) fn evidence(&self, evidence: &mut Evidence) {
        let given = if self.is_delivered { self.printed } else { 0 };
        for (name, _) in self.nodes.iter().filter(|(_, role)| *role == ProgramRole::Judge) {
            evidence.of(name).count("lines given", given).expect(WarningKind::NoOutput, given > 0, || {
                let remedy = "let the programs log to standard output or standard error, and flush each line";
                Doubt::new("was given no line of a program", remedy)
            });
        }
    }
}
