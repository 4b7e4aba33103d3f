//! Follows the tutorial of the replicated core in one Bash, because its commands share variables and jobs.

use super::{empty_directory, markdown, transcript};
use crate::{TaskError, TaskResult, cannot, executables, failed, shell};
use seedfast_server::launcher::{PATIENCE, poll};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

const PAGE: &str = "docs/operating/tutorial.md";
const PORTS: [u16; 6] = [7101, 7102, 7103, 8101, 8102, 8103];
/// The beginning of the line that follows the output of each command.
const EXIT_MARK: &str = "exit code of the step: ";
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Installs `redis-cli`, and checks that the page's requests cannot reach another server.
pub(super) fn prepare() -> TaskResult {
    match PORTS.iter().find(|port| TcpListener::bind(("127.0.0.1", **port)).is_err()) {
        Some(port) => cannot(format!("{PAGE} needs port {port}: stop the program that uses it")),
        None => executables::redis(),
    }
}

/// Runs every command of the page with these programs, and compares the unindented lines of its output.
pub(super) fn check(simulator: &Path, server: &Path) -> TaskResult {
    prepare()?;
    let place = empty_directory("replicas")?;
    shell::copy(simulator, &place.path().join("bin/seedfast"))?;
    shell::copy(server, &place.path().join("bin/seedfast-kv"))?;
    let mut bash = BashSession::start(place.path())?;
    let blocks = markdown::blocks(&shell::read(&shell::root().join(PAGE))?, "console").concat();
    for (line, shown) in transcript::commands(&blocks) {
        eprintln!("$ {line}");
        // Indented lines have the faults and hashes of one run.
        let shown: String = shown.split_inclusive('\n').filter(|line| !line.starts_with(' ')).collect();
        // A reader waits for elections, which take longer on a loaded machine.
        let is_request = line.starts_with("redis-cli ") || line.contains(" --server ");
        let timeout = if is_request { PATIENCE } else { Duration::ZERO };
        let mut result = Ok(());
        poll(timeout, RETRY_INTERVAL, || {
            result = bash.follow(line, &shown);
            result.is_ok().then_some(())
        });
        result?;
    }
    Ok(())
}

/// A shell that reads commands from a pipe. It kills its jobs when it is dropped.
struct BashSession {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl BashSession {
    fn start(directory: &Path) -> TaskResult<Self> {
        let mut bash = shell::command("bash");
        bash.current_dir(directory).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process =
            bash.spawn().map_err(|error| TaskError::Cannot(format!("bash cannot be started: {error}")))?;
        let output = BufReader::new(process.stdout.take().expect("it is a pipe"));
        let mut session = BashSession { process, output };
        session.execute("exec 2>&1; PATH=$PWD/bin:$PATH; trap 'kill -9 $(jobs -p); wait' EXIT")?;
        Ok(session)
    }

    fn follow(&mut self, line: &str, shown: &str) -> TaskResult {
        let printed = self.execute(line)?;
        match transcript::first_missing(shown, &[], &printed) {
            Some(missing) => failed(format!("{PAGE} shows `{missing}`, but the output is:\n{printed}")),
            None => Ok(()),
        }
    }

    /// Runs a line that must succeed, and returns its output.
    fn execute(&mut self, line: &str) -> TaskResult<String> {
        let input = self.process.stdin.as_mut().expect("it is a pipe");
        writeln!(input, "{line}\nprintf '\\n{EXIT_MARK}%s\\n' $?")
            .map_err(|error| TaskError::Failed(format!("bash ended before `{line}`: {error}")))?;
        let mut printed = String::new();
        for row in (&mut self.output).lines().map_while(Result::ok) {
            match row.strip_prefix(EXIT_MARK) {
                Some("0") => return Ok(printed),
                Some(code) => return failed(format!("`{line}` exited with {code}:\n{printed}")),
                None => printed.extend([row.as_str(), "\n"]),
            }
        }
        failed(format!("bash ended during `{line}`:\n{printed}"))
    }
}

impl Drop for BashSession {
    fn drop(&mut self) {
        // This first closes the input, so the shell exits.
        let _ = self.process.wait();
    }
}
