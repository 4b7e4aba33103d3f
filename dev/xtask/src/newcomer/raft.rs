//! `cargo xtask raft-tutorial`: follows the tutorial for protocols in a new crate beside a link to this checkout.
//!
//! Every block is run, applied, or compared with the sources. Seeds and process ids differ from those on the page, so
//! they are taken from the output, as a reader does. The crate then runs the commands of the manual's workflow for CI.
//! The guide to specifications is followed in the same way, in a second crate that shares the build.

use super::commands::NEW_CRATE;
use super::tutorial::changed;
use super::{ExpectedVerdict, empty_directory, labelled, markdown, transcript, typed};
use crate::campaign::{Flavour, build};
use crate::{TaskError, TaskResult, failed, shell};
use seedfast_server::launcher::{ChildProcess, PATIENCE, POLL_INTERVAL, poll, signal};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(super) const PAGE: &str = "docs/protocols/tutorial.md";
/// The guide that plants a bug in the template, and the heading from which on it is not followed.
const SPECIFYING_PAGE: &str = "docs/protocols/specifying.md";
const NEEDS_JAVA: &str = "## Check a run with TLC";
/// The page whose first workflow is for this crate.
const CI_PAGE: &str = "docs/simulating/ci.md";
/// The sizes in that workflow, and the smaller ones with which it runs here. It also reuses the build of the tutorial.
const SMALL_SCALE: [(&str, &str); 5] = [
    ("0..2000", "0..2"),
    ("1000000", "4"),
    ("${{ strategy.job-total }}", "2"),
    (" --release", ""),
    ("target/release", "target/debug"),
];
const SHARD: &str = "${{ matrix.shard }}";

/// The terminal of a reader.
struct ReaderShell {
    directory: PathBuf,
    /// All that the commands have printed.
    printed: String,
    /// The command that ended in `&`.
    job: Option<ChildProcess>,
}

#[derive(clap::Args)]
pub(crate) struct RaftTutorialArgs {
    /// Use this `seedfast` instead of that of the tests
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &RaftTutorialArgs) -> TaskResult {
    match &args.binary {
        Some(binary) => run_from(binary, None),
        None => run_from(&build(Flavour::DEBUG)?.path, None),
    }
}

/// With `patches`, the crate depends on a version of Seedfast, which that configuration of cargo provides.
pub(super) fn run_from(binary: &Path, patches: Option<&Path>) -> TaskResult {
    let place = empty_directory("raft")?;
    shell::run(shell::command("ln").arg("-s").arg(shell::root()).arg(place.path().join("seedfast")))?;
    let reader = follow_page(PAGE, "raft", binary, place.path(), patches)?;
    if patches.is_none() {
        follow_page(SPECIFYING_PAGE, "registers", binary, place.path(), None)?;
    }
    reader.run_workflow()
}

/// Follows a page whose first block creates the crate `name` in `place`.
fn follow_page(
    path: &str,
    name: &str,
    binary: &Path,
    place: &Path,
    patches: Option<&Path>,
) -> TaskResult<ReaderShell> {
    let mut reader = ReaderShell { directory: place.join(name), printed: String::new(), job: None };
    let with_program = format!("seedfast new {name} && cd {name}\n");
    let with_alias = format!("{NEW_CRATE} {name} --in .. && cd ../{name}\n");
    let page = shell::read(&shell::root().join(path))?;
    let mut parts = page.split(NEEDS_JAVA).next().unwrap_or_default().split("```");
    while let (Some(prose), Some(fenced)) = (parts.next(), parts.next()) {
        let (language, block) = fenced.split_once('\n').unwrap_or_default();
        let source = || between(prose, "`src/", "`").map(|file| place.join(name).join("src").join(file));
        match language {
            "sh" if let Some(rest) =
                block.strip_prefix(&with_program).or(block.strip_prefix(&with_alias)) =>
            {
                // A user of packages has no checkout, and so no alias.
                if block.starts_with(&with_alias) && patches.is_none() {
                    shell::run(typed(NEW_CRATE, shell::root()).args([name, "--in"]).arg(place))?;
                } else {
                    shell::run(shell::command(binary).args(["new", name, "--in"]).arg(place))?;
                }
                if let Some(patches) = patches {
                    reader.use_packages(patches)?;
                }
                shell::run(&mut reader.command(&format!("set -e\n{rest}")))?;
            }
            "rust" if unindented(&shell::read(&source()?)?).contains(&unindented(block)) => {}
            "diff" => shell::write(&source()?, changed(&shell::read(&source()?)?, block)?)?,
            "console" => {
                let phrases: Vec<&str> =
                    between(prose, "<!-- prints: ", " -->").unwrap_or_default().split("; ").collect();
                for (line, shown) in transcript::commands(block) {
                    reader.follow(line, shown, &phrases)?;
                }
            }
            _ => {
                return failed(format!(
                    "{path} has a block that is no step, and not in the sources:\n{block}"
                ));
            }
        }
    }
    Ok(reader)
}

fn target() -> PathBuf {
    shell::target().join("raft-tutorial")
}

impl ReaderShell {
    /// Makes the crate depend on a version of Seedfast, and no longer on the checkout.
    fn use_packages(&self, patches: &Path) -> TaskResult {
        let path = self.directory.join("Cargo.toml");
        let manifest = shell::read(&path)?;
        let checkout = format!("path = \"{}\"", between(&manifest, "path = \"", "\"")?);
        shell::write(
            &path,
            manifest.replace(&checkout, concat!("version = \"", env!("CARGO_PKG_VERSION"), "\"")),
        )?;
        shell::copy(patches, &self.directory.join(".cargo/config.toml"))?;
        shell::run(&mut self.command("rm Cargo.lock"))
    }

    fn follow(&mut self, line: &str, shown: &str, phrases: &[&str]) -> TaskResult {
        eprintln!("$ {line}");
        if let Some(line) = line.strip_suffix(" &") {
            return self.start_job(line);
        }
        let line = match line.rsplit_once(' ') {
            Some(("kill", "%1")) => return self.end_job(),
            Some(("kill -9", _)) => format!("kill -9 {}", self.process_of_leader()?),
            Some((command, last)) if last.ends_with(".repro") => {
                // The reader takes it from the latest report.
                format!("{command} {}", between(&self.printed, "its bundle", "\n")?.trim())
            }
            _ => line.to_owned(),
        };
        let output = shell::output(&mut self.command(&format!("{line} 2>&1")))?;
        let printed = String::from_utf8_lossy(&output.stdout);
        shell::write(&shell::target().join("xtask/raft-tutorial.log"), self.printed.clone() + &printed)?;
        if output.status.code() != Some(transcript::exit_code(shown)) {
            return failed(format!("`{line}` ended with {}:\n{printed}", output.status));
        }
        if let Some(missing) = transcript::first_missing(shown, phrases, &printed) {
            return failed(format!(
                "the page shows `{missing}` after `{line}`, but the output is:\n{printed}"
            ));
        }
        self.printed += &printed;
        Ok(())
    }

    /// Runs the steps of all jobs in the crate's directory, which takes the place of their artefacts.
    fn run_workflow(&self) -> TaskResult {
        let page = shell::read(&shell::root().join(CI_PAGE))?;
        let mut workflow = markdown::blocks(&page, "yaml").into_iter().next().unwrap_or_default();
        for (shown, small) in SMALL_SCALE {
            if !workflow.contains(shown) {
                return failed(format!("{CI_PAGE} lacks `{shown}`: correct SMALL_SCALE in {}", file!()));
            }
            workflow = workflow.replace(shown, small);
        }
        shell::run(shell::command("ln").arg("-s").arg(target()).arg(self.directory.join("target")))?;
        let variables = [("PROGRAM", labelled(&workflow, "PROGRAM:")?), ("GITHUB_RUN_ID", "7")];
        let mut last_report = String::new();
        for step in workflow.lines().filter_map(|line| line.trim().strip_prefix("- run: ")) {
            let shards = if step.contains(SHARD) { 2 } else { 1 };
            for shard in 1..=shards {
                let mut command = self.command(&step.replace(SHARD, &shard.to_string()));
                command.envs(variables);
                if step.starts_with("$PROGRAM ") {
                    last_report = ExpectedVerdict::HELD.of(&mut command)?;
                } else {
                    shell::run(&mut command)?;
                }
            }
        }
        if !last_report.contains("4 seeds in 2 parts") || !self.directory.join("report.html").is_file() {
            return failed(format!("{CI_PAGE} should merge all shards into report.html:\n{last_report}"));
        }
        Ok(())
    }

    fn command(&self, line: &str) -> Command {
        let mut command = shell::command("sh");
        command.args(["-c", line]).current_dir(&self.directory);
        command.env("CARGO_TARGET_DIR", target());
        // The few seeds of the tutorial do not repay an optimised build.
        command.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
        command
    }

    /// Starts `local`, and waits until it has printed its nodes.
    fn start_job(&mut self, line: &str) -> TaskResult {
        let log = self.directory.join("job.log");
        let job = ChildProcess::spawn(&mut self.command(&format!("exec {line} >&2")), &log);
        self.job = Some(job.map_err(|error| TaskError::Cannot(error.to_string()))?);
        let started = || shell::read(&log).ok().filter(|printed| printed.contains("Ctrl-C"));
        let Some(printed) = poll(PATIENCE, POLL_INTERVAL, started) else {
            return failed(format!("`{line}` has started no cluster:\n{}", shell::read(&log)?));
        };
        self.printed += &printed;
        Ok(())
    }

    fn end_job(&mut self) -> TaskResult {
        let status =
            self.job.take().and_then(|mut job| signal(&job, "TERM").ok().and(job.wait_for(PATIENCE)));
        match status {
            Some(status) if status.success() => Ok(()),
            _ => failed(format!("the cluster did not end cleanly: {status:?}")),
        }
    }

    fn process_of_leader(&self) -> TaskResult<&str> {
        let leader = self.printed.lines().find_map(|line| line.strip_suffix(" responded"));
        between(labelled(&self.printed, &format!("{}:", leader.unwrap_or("the leader")))?, "(process ", ",")
    }
}

/// Returns the last part of `text` between these marks.
fn between<'a>(text: &'a str, start: &str, end: &str) -> TaskResult<&'a str> {
    match text.rsplit_once(start).and_then(|(_, rest)| rest.split_once(end)) {
        Some((part, _)) => Ok(part),
        None => failed(format!("{start} is missing in:\n{text}")),
    }
}

fn unindented(code: &str) -> String {
    code.lines().map(str::trim).collect()
}
