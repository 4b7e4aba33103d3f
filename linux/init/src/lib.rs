//! The command `init`, which writes a first cluster file for a project and tries it.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! It is a crate so that it can be compiled without the optimisation that `seedfast` needs. It is no public interface.
#![forbid(unsafe_code)]

mod command;
mod compose;
mod corrections;
mod machine;
mod migrations;
mod project;
mod servers;
mod settings;
mod sources;
mod spare;
mod trial;

pub use command::{InitSteps, run_with};

use seedfast_languages::projects::lack_of;

const CLUSTER_FILE: &str = "cluster.toml";
const SCHEMA_FILE: &str = "cluster.schema.json";
const TEST_FILE: &str = "cluster-test.sh";

const SETTINGS: &str = r#"
faults = ["crashes", "partitions", "messages", "pauses"]  # add "power_losses" once this holds
faults_for = "3s"
"#;
const SETTINGS_WITHOUT_SERVERS: &str = r#"
faults = ["preemption"]  # most others need a [server.NAME]
"#;
const JUDGES: &str = r#"
# Crashes, deadlocks and failed tests are always judged. Add what the printed lines have to satisfy:
# [judges]
# "no order is charged twice" = { unique = "charged order " }
# A database or a queue is best tested by a [workload.NAME]: see "Ready workloads" in the manual.
"#;

/// A cluster file in the making.
#[derive(Default)]
struct ClusterDraft {
    /// What the directory holds.
    found: Vec<String>,
    /// The keys of the whole cluster.
    settings: String,
    machine_paths: Vec<String>,
    tables: String,
    /// The names and the contents of further files to write.
    files: Vec<(&'static str, &'static str)>,
    /// What the user has to do before the first run, each as a cause and its remedy.
    lacks: Vec<String>,
    /// The same for what does not prevent a run.
    notes: Vec<String>,
    has_servers: bool,
    has_suite: bool,
    /// Whether that suite writes JUnit XML.
    has_report: bool,
}

impl ClusterDraft {
    fn new(found: impl Into<String>) -> Self {
        ClusterDraft { found: vec![found.into()], has_servers: true, ..ClusterDraft::default() }
    }

    fn text(&self) -> String {
        let (mut settings, judges) = match (self.has_suite, self.has_servers) {
            _ if self.tables.is_empty() => (include_str!("sample.toml").to_owned(), ""),
            (true, _) => (String::new(), ""),
            (false, true) => (SETTINGS.to_owned(), JUDGES),
            (false, false) => (SETTINGS_WITHOUT_SERVERS.to_owned(), JUDGES),
        };
        if !self.machine_paths.is_empty() {
            settings += &format!("machine_paths = {}\n", quoted_array(&self.machine_paths));
        }
        format!("#:schema ./{SCHEMA_FILE}\n{settings}{}{}{judges}", self.settings, self.tables)
    }

    /// Notes if nodes will not find a program.
    fn need(&mut self, program: &str, package: &str) {
        self.lacks.extend(lack_of(program, package));
    }

    /// Adds the test that sends requests to each `HOST:PORT/PATH`.
    fn test_requests(&mut self, targets: &[String]) {
        self.need("bash", "bash");
        self.need("timeout", "coreutils");
        self.files.push((TEST_FILE, include_str!("cluster-test.sh")));
        self.tables += "\n# It runs on a host of its own during the faults, and has to exit with status 0.\n";
        self.tables += &format!(
            "[test.requests]\ncommand = {}\n",
            quoted(&format!("./{TEST_FILE} {}", targets.join(" ")))
        );
    }
}

/// Formats a text for TOML, which has the escapes of JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn quoted_array(texts: &[String]) -> String {
    format!("[{}]", Vec::from_iter(texts.iter().map(|text| quoted(text))).join(", "))
}
