//! The command `init`, which writes a first cluster file. It reads the project, and runs nothing of it.
//!
//! It is a crate so that it can be compiled without the optimisation that `seedfast` needs. It is no public interface.
#![forbid(unsafe_code)]

mod compose;
mod languages;
mod machine;
mod service;
mod sources;

use seedfast_campaign::cli::Console;
use seedfast_campaign::files;
use seedfast_campaign::text::shell_word;
use seedfast_campaign::user_error::UserError;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

const CLUSTER_FILE: &str = "cluster.toml";
const SCHEMA_FILE: &str = "cluster.schema.json";
const TEST_FILE: &str = "cluster-test.sh";

const SETTINGS: &str = r#"
strict = true  # a warning, such as that of a test that reached no server, fails the campaign
faults = ["crashes", "partitions", "messages", "pauses"]  # add "power_losses" once this holds
faults_for = "3s"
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
    found: String,
    text: String,
    /// What the user has to do before the first run, each as a cause and its remedy.
    lacks: Vec<String>,
}

impl ClusterDraft {
    fn new(found: impl Into<String>) -> Self {
        ClusterDraft { found: found.into(), text: SETTINGS.to_owned(), lacks: Vec::new() }
    }

    fn sample() -> Self {
        let mut draft =
            ClusterDraft::new("no project of Compose, Cargo, Go, Python or Node, so this is a sample");
        draft.text = include_str!("sample.toml").to_owned();
        draft.need("sync", "coreutils");
        draft
    }

    /// Notes if nodes will not find a program.
    fn need(&mut self, program: &str, package: &str) {
        if !machine::nodes_have(program) {
            self.lacks.push(format!("{program} is not installed below /usr: install the package {package}"));
        }
    }

    /// Adds the test that sends requests to each `HOST:PORT/PATH`.
    fn test_requests(&mut self, targets: &[String]) {
        self.need("bash", "bash");
        self.need("timeout", "coreutils");
        self.text += "\n# It runs on a host of its own during the faults, and has to exit with status 0.\n";
        self.text += &format!(
            "[test.requests]\ncommand = {}\n",
            quoted(&format!("./{TEST_FILE} {}", targets.join(" ")))
        );
    }
}

/// Formats a text for TOML, which has the escapes of JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Creates a file, and returns false if its name is taken.
fn create(path: &Path, text: &str) -> Result<bool, UserError> {
    match File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes())) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => {
            Err(UserError::new(format!("cannot write {}: {}", path.display(), files::plain(&error))))
        }
    }
}

/// Runs the command, and returns its exit code.
///
/// # Errors
/// If the directory has a cluster file, or cannot be written.
pub fn run(directory: &Path, schema: &str, console: &mut Console<'_>) -> Result<u8, UserError> {
    files::prepare_directory(directory)?;
    let path = directory.join(CLUSTER_FILE);
    let typed = shell_word(&path.strip_prefix(".").unwrap_or(&path).to_string_lossy());
    let mut draft = match compose::draft(directory).or_else(|| languages::draft(directory)) {
        Some(draft) => ClusterDraft { text: draft.text + JUDGES, ..draft },
        None => ClusterDraft::sample(),
    };
    if !create(&path, &format!("#:schema ./{SCHEMA_FILE}\n{}", draft.text))? {
        return Err(UserError::new(format!(
            "{typed} exists, so nothing was written: run `seedfast run {typed}`, or move it away first"
        )));
    }
    let mut report = format!("  found  {}\n  wrote  {CLUSTER_FILE}\n", draft.found);
    let test = draft.text.contains(TEST_FILE).then_some((TEST_FILE, include_str!("cluster-test.sh")));
    for (name, text) in test.into_iter().chain([(SCHEMA_FILE, schema)]) {
        let verb = if create(&directory.join(name), text)? { "wrote" } else { "kept " };
        report += &format!("  {verb}  {name}\n");
    }
    draft.lacks.extend(machine::refusal());
    report.extend(draft.lacks.iter().map(|lack| format!("  to do  {lack}\n")));
    console.print(&format!("{report}\nRead the file, and then run:  seedfast run {typed}\n")).map(|()| 0)
}
