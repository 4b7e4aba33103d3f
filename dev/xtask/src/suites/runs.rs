//! Runs a group of tests without privileges, in namespaces whose only network interface is the loopback.

use super::{ForeignSuite, SuiteEvent, TestOutcome, TestOutcomes};
use crate::{TaskError, TaskResult, cannot, shell};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The real time after which a command is killed, and that after which the simulator reports a run as stuck.
const TIMEOUT: &str = "400s";
const WATCHDOG: &str = "300s";
/// The beginnings of the lines with which the simulator reports that a run did not hold.
const VERDICTS: [&str; 5] = ["BROKEN", "STUCK", "REFUSED", "NOT THE SAME", "error:"];
/// Number of words of such a report that are shown.
const REASON_WORDS: usize = 50;
const WITHOUT_FAULTS: &str = "faults = []\nfaults_for = \"1s\"\n";
/// Seeds draw no faults for a client, so rules name it. A pause outlasts short timeouts, but not the tolerance of most tests.
const WITH_FAULTS: &str = r#"faults = ["preemption"]
faults_for = "3m"
rules.pauses = { fault = "pause", on = "tests", every = "100ms", lasts = ["1ms", "30ms"] }
rules.slowness = { fault = "slowdown", on = "tests", every = "1s", lasts = ["50ms", "300ms"] }
"#;

/// Returns where the logs and the native outcomes are kept.
pub(super) fn directory() -> PathBuf {
    shell::target().join("suites")
}

fn scratch_directory() -> TaskResult<tempfile::TempDir> {
    tempfile::tempdir().map_err(|error| TaskError::Cannot(format!("no temporary directory: {error}")))
}

/// Returns a command whose further arguments run confined, with their errors on the standard output.
fn confined(home: &Path) -> TaskResult<Command> {
    let mut command = shell::command("timeout");
    command.args(["--signal=KILL", TIMEOUT, "unshare", "--net", "--pid", "--mount-proc", "--kill-child"]);
    let unprivileged = if shell::text(shell::command("id").arg("-u"))?.trim() == "0" {
        "chown -R 65534:65534 . && setpriv --reuid 65534 --regid 65534 --clear-groups"
    } else {
        command.args(["--map-current-user", "--keep-caps"]);
        "setpriv --inh-caps -all --ambient-caps -all"
    };
    // The mount hides the sockets of the machine's services. The shell stays, since process 1 ignores most signals.
    let setup = "ip link set lo up && mount -t tmpfs run /run && ulimit -c 0 && ulimit -n 4096";
    command.args(["sh", "-c", &format!("{setup} && {unprivileged} \"$@\" 2>&1; exit $?"), "sh"]);
    command.current_dir(home).env_clear().envs([("HOME", home), ("TMPDIR", home)]);
    command.envs([("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"), ("TZ", "UTC"), ("PYTHONUNBUFFERED", "1")]);
    Ok(command)
}

pub(super) fn check_namespaces() -> TaskResult {
    match shell::text(confined(scratch_directory()?.path())?.arg("true")) {
        Ok(_) => Ok(()),
        Err(why) => {
            cannot(format!("the tests need util-linux, iproute2, and root or user namespaces: {why}"))
        }
    }
}

/// The selected tests of one module or package.
pub(super) struct TestGroup<'a> {
    pub(super) suite: &'static dyn ForeignSuite,
    pub(super) name: &'static str,
    pub(super) pattern: &'a str,
}

impl TestGroup<'_> {
    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.suite.name(), self.name)
    }

    /// Returns the outcomes on the real kernel. They are reused while that and the tests stay the same.
    pub(super) fn native(&self, version: &str) -> TaskResult<TestOutcomes> {
        let kernel = shell::read(Path::new("/proc/version"))?;
        let key = twox_hash::XxHash3_128::oneshot([version, &kernel, self.pattern].join("\n").as_bytes());
        let file = directory().join(format!("{}.{key:032x}.json", self.path()));
        if let Some(kept) = shell::read(&file).ok().and_then(|text| serde_json::from_str(&text).ok()) {
            return Ok(kept);
        }
        let outcomes = self.run_all("native", |command, home| {
            let output = shell::output(confined(home)?.args(command))?;
            Ok((String::from_utf8_lossy(&output.stdout).into_owned(), String::new()))
        })?;
        shell::write(&file, json!(outcomes).to_string())?;
        Ok(outcomes)
    }

    /// Returns the outcomes on one node, which has faults only if there is a seed for them.
    pub(super) fn simulated(&self, binary: &Path, fault_seed: Option<u64>) -> TaskResult<TestOutcomes> {
        let faults = if fault_seed.is_some() { WITH_FAULTS } else { WITHOUT_FAULTS };
        let seed = fault_seed.unwrap_or(1).to_string();
        self.run_all("simulated", |command, home| {
            shell::write(&home.join("cluster.toml"), cluster_file(faults, command, home))?;
            shell::copy(binary, &home.join("seedfast"))?;
            let replay = [
                "./seedfast",
                "replay",
                "cluster.toml",
                &seed,
                "-v",
                "--kind",
                "log",
                "--watchdog",
                WATCHDOG,
            ];
            let output = shell::output(confined(home)?.args(replay))?;
            Ok(split_replay(&String::from_utf8_lossy(&output.stdout)))
        })
    }

    /// Calls `run`, which returns the printed lines and the verdict, and again after each test that ends its process.
    fn run_all(
        &self,
        way: &str,
        run: impl Fn(&[String], &Path) -> TaskResult<(String, String)>,
    ) -> TaskResult<TestOutcomes> {
        let mut outcomes = TestOutcomes::new();
        let mut log = String::new();
        loop {
            let home = scratch_directory()?;
            let ended = Vec::from_iter(outcomes.keys().map(String::as_str));
            let command = self.suite.prepare(self.name, self.pattern, &ended, home.path())?;
            let (printed, verdict) = run(&command, home.path())?;
            log.extend([&printed[..], &verdict]);
            shell::write(&directory().join(format!("{}.{way}.log", self.path())), &log)?;
            let mut running = None;
            for event in printed.lines().filter_map(|line| self.suite.event(line)) {
                match event {
                    SuiteEvent::Began(test) => running = Some(test),
                    SuiteEvent::Ended(test, outcome, why) => {
                        running.take_if(|running| *running == test);
                        outcomes.insert(test, (outcome, why));
                    }
                    SuiteEvent::Done => return Ok(outcomes),
                }
            }
            let Some(test) = running.filter(|test| !outcomes.contains_key(test)) else {
                outcomes.insert("(outside any test)".into(), early_end(&verdict));
                return Ok(outcomes);
            };
            outcomes.insert(test, early_end(&verdict));
        }
    }
}

/// Returns a cluster of one client, which has the files in `home` and runs a command once, whatever its status.
fn cluster_file(faults: &str, command: &[String], home: &Path) -> String {
    let entries = std::fs::read_dir(home).into_iter().flatten().flatten();
    let mut files = Vec::from_iter(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    files.sort();
    let once = ["sh", "-c", "\"$@\"; echo \"status $?\"", "sh"].map(String::from);
    format!(
        "{faults}settle = \"20m\"\nallow_panics = true\n[client.tests]\nfiles = {}\ncommand = {}\n",
        json!(files),
        json!([&once, command].concat())
    )
}

/// Divides the output of a replay into the lines of the program and the report of a run that did not hold.
fn split_replay(output: &str) -> (String, String) {
    let is_event = |line: &&str| !VERDICTS.iter().any(|verdict| line.starts_with(verdict));
    let lines = output.split_inclusive('\n');
    let printed = lines.clone().take_while(is_event).filter_map(|line| line.split_once(" log         "));
    (printed.map(|(_, text)| text).collect(), lines.skip_while(is_event).collect())
}

/// Returns the outcome of the test during which a run has ended.
fn early_end(verdict: &str) -> (TestOutcome, String) {
    let why = Vec::from_iter(verdict.split_whitespace().take(REASON_WORDS)).join(" ");
    if verdict.is_empty() {
        (TestOutcome::Failed, "the process has ended".into())
    } else if verdict.lines().any(|line| line.starts_with("  unsupported ")) {
        (TestOutcome::Refused, why)
    } else {
        (TestOutcome::Hung, why)
    }
}
