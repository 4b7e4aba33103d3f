//! Tests the program as a process: pipes, exit codes and interrupted campaigns.

use crate::fakes::{Ran, Scratch, read, read_text, saved_campaign};
use std::process::{Command, Output, Stdio};

/// The directory for the local copies of private files, in place of that of the user.
pub(crate) const STATE: (&str, &str) = ("XDG_STATE_HOME", concat!(env!("CARGO_TARGET_TMPDIR"), "/state"));

pub(crate) fn seedfast(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedfast"));
    command.args(arguments).current_dir(std::env::temp_dir()).env_remove("RUST_BACKTRACE").envs([STATE]);
    command
}

pub(crate) fn ended(output: std::io::Result<Output>) -> Ran {
    let output = output.expect("the program can be started");
    let code = output.status.code().unwrap_or_else(|| panic!("a signal ended it: {output:?}")) as u8;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    // Whether a command takes long enough for lines of progress depends on the machine.
    let is_progress = |line: &str| {
        line.split_once(" s  ").is_some_and(|(time, _)| {
            line.starts_with("  ") && time.trim().replace(" min ", ".").parse::<f64>().is_ok()
        })
    };
    let err = text(&output.stderr).split_inclusive('\n').filter(|line| !is_progress(line)).collect();
    Ran { code, out: text(&output.stdout), err }
}

fn run(arguments: &[&str]) -> Ran {
    ended(seedfast(arguments).output())
}

#[test]
fn the_toy_holds_and_its_planted_bug_is_replayed_by_the_printed_command() {
    run(&["run", "toy", "--seeds", "0..200"]).exits(0);

    let out = Scratch::new("binary-planted");
    let ran = run(&["run", "toy-double-vote", "--seeds", "0..3000", "--out", out.path()]).exits(1);
    let line = ran.out.lines().find_map(|line| line.split_once("replay it ")).expect("a replay command").1;
    let words: Vec<&str> = line.split(" replay ").nth(1).expect("the line replays").split(' ').collect();
    let hash =
        |ran: &Ran| ran.out.lines().find(|line| line.trim_start().starts_with("trace ")).map(str::to_owned);
    let replayed = run(&["replay", words[0], words[1]]).exits(1);
    let bundle = out.file(&format!("{}-{}.repro", words[0], words[1]));
    let by_bundle = run(&["replay", &bundle]).exits(1);
    assert!(hash(&replayed).is_some());
    assert_eq!(hash(&replayed), hash(&by_bundle));
}

#[test]
fn the_trace_of_a_seed_is_the_same_file_in_every_process() {
    let scratch = Scratch::new("binary-trace");
    let path = scratch.file("trace");
    let trace = |directory: &str, variable: &str| {
        let mut command = seedfast(&["replay", "toy", "77", "--trace", &path]);
        ended(command.current_dir(directory).env("LANG", variable).output()).exits(0);
        read(&path)
    };
    assert_eq!(trace("/", "C"), trace(env!("CARGO_MANIFEST_DIR"), "de_DE"));
}

#[test]
#[cfg(unix)]
fn a_suspended_campaign_does_not_report_its_seed_as_stuck() {
    let out = Scratch::new("binary-suspended");
    let mut command = seedfast(&["run", "standard", "--for", "3s", "--watchdog", "4s", "--out", out.path()]);
    let campaign = command.stdout(Stdio::piped()).spawn().expect("the program was built");
    let suspend = format!("sleep 1; kill -STOP {0}; sleep 5; kill -CONT {0}", campaign.id());
    assert!(Command::new("sh").args(["-c", &suspend]).status().expect("the shell runs").success());
    ended(campaign.wait_with_output()).exits(0);
}

/// Returns the campaign's file without the fields that may differ between two runs, and all bundles.
fn kept(directory: &str) -> (serde_json::Value, Vec<(String, Vec<u8>)>) {
    let entries = std::fs::read_dir(directory).expect("it exists").flatten();
    let mut bundles: Vec<_> = entries
        .map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))
        .filter(|(name, _)| name != "campaign.json")
        .map(|(name, path)| (name, read(path)))
        .collect();
    bundles.sort();
    (saved_campaign(directory), bundles)
}

#[test]
fn a_repeatedly_killed_campaign_has_the_results_of_an_uninterrupted_one() {
    // A fast machine needs a longer campaign to be killed in the middle of it.
    assert!(["0..8000", "0..80000", "0..800000"].into_iter().any(is_killed_midway));
}

/// Compares a campaign with one that is killed until it ends. Returns whether a kill met it between two saves.
fn is_killed_midway(seeds: &str) -> bool {
    let scratch = Scratch::new("binary-killed");
    let (whole, pieces) = (scratch.file("whole"), scratch.file("pieces"));
    let scenarios = ["run", "toy", "toy-double-vote", "--seeds", seeds];
    let arguments = [&scenarios[..], &["--keep-going", "--resume", "--jobs", "2", "--out"]].concat();
    run(&[&arguments[..], &[&whole]].concat()).exits(1);
    let mut killed_midway = 0;
    for run in 0_u64.. {
        let mut child = seedfast(&[&arguments[..], &[&pieces]].concat())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("the program was built");
        // The delay increases, so that the campaign ends on the slowest machine too.
        std::thread::sleep(std::time::Duration::from_millis(120 + 37 * run));
        if let Some(status) = child.try_wait().expect("the test created it") {
            assert_eq!(status.code(), Some(1));
            break;
        }
        child.kill().expect("the test created it");
        child.wait().expect("it was killed");
        if let Ok(file) = std::fs::read(format!("{pieces}/campaign.json")) {
            let kept: serde_json::Value = serde_json::from_slice(&file).expect("the file is always complete");
            killed_midway += u64::from(kept["sums"]["seeds"] != 0 && kept["is_complete"] == false);
        }
    }
    assert_eq!(kept(&pieces), kept(&whole));
    run(&["merge", &pieces]).exits(1);
    killed_midway > 0
}

/// Sends a signal as soon as the process `id` has started a worker, and returns the output of `program`.
#[cfg(target_os = "linux")]
fn interrupted(program: std::process::Child, id: impl Fn() -> String, signal: &str) -> Ran {
    let threads = || std::fs::read_dir(format!("/proc/{}/task", id())).map_or(0, Iterator::count);
    let began = std::time::Instant::now();
    // The others are the main thread and those for signals and progress.
    while threads() < 4 {
        assert!(began.elapsed().as_secs() < 60, "it starts no worker");
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    // A second signal must not prevent the save.
    shell("sh", &["-c", &format!("kill -s {signal} {0}; kill -s {signal} {0}", id())], &[]);
    ended(program.wait_with_output())
}

#[test]
#[cfg(target_os = "linux")]
fn the_advised_command_completes_an_interrupted_campaign() {
    let scratch = Scratch::new("binary-it's interrupted");
    let (whole, junit) = (scratch.file("whole"), scratch.file("junit.xml"));
    let flags = [
        "run",
        "toy",
        "toy-double-vote",
        "--seeds",
        "0..12000",
        "--keep-going",
        "--no-shrink",
        "--rerun",
        "5",
    ];
    run(&[&flags[..], &["--shard", "2/2", "--out", &whole]].concat()).exits(1);

    let mut command =
        seedfast(&[&flags[..], &["--shard", "auto/2", "--jobs", "1", "--json", "--junit", &junit]].concat());
    command.env("JOB_COMPLETION_INDEX", "1").current_dir(scratch.path());
    let campaign =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program was built");
    let id = campaign.id();
    let ran = interrupted(campaign, || id.to_string(), "TERM").exits(143);
    let (found, last) = (ran.json(), ran.err.lines().last().expect("it has a verdict"));
    let resume = found["interrupted"]["resume"].as_str().expect("the state was saved");
    assert!(last.starts_with("INTERRUPTED  by SIGTERM after ") && last.ends_with(resume), "{last}");
    assert_eq!(found["exit_code"], 143);
    assert!(read_text(&junit).contains("type=\"interrupted\""));

    shell("sh", &["-c", &format!("cd \"$HERE\" && {resume}")], &[("HERE", scratch.path())]).exits(1);
    assert_eq!(kept(&scratch.file("seedfast-failures")), kept(&whole));
    assert!(!read_text(&junit).contains("interrupted\""));
}

#[test]
#[cfg(target_os = "linux")]
fn signals_end_process_1() {
    let namespace = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child"];
    if !Command::new("unshare").args(namespace).arg("true").output().is_ok_and(|ran| ran.status.success()) {
        return seedfast_testkit::skip::leave_out("`unshare` may not create a PID namespace");
    }
    let scratch = Scratch::new("binary-process-1");
    for (arguments, signal, code) in [("run toy --for 90s", "TERM", 143), ("run toy --for 90s", "INT", 130)] {
        let mut command = Command::new("unshare");
        command.args(namespace).arg(env!("CARGO_BIN_EXE_seedfast")).args(arguments.split(' '));
        command.current_dir(scratch.path()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let outer = command.spawn().expect("it ran before");
        let children = format!("/proc/{0}/task/{0}/children", outer.id());
        let inner = || read_text(&children).trim().to_owned();
        let ran = interrupted(outer, inner, signal).exits(code);
        assert!(!ran.out.contains("HELD"), "{ran:?}");
    }
}

#[test]
fn a_directory_named_like_a_scenario_does_not_affect_a_replay() {
    let here = Scratch::new("binary-directory-toy");
    std::fs::create_dir(here.file("toy")).expect("a scratch directory");
    ended(seedfast(&["replay", "toy", "7"]).current_dir(here.path()).output()).exits(0);
}

/// Runs a shell's command as a scheduler does, with the program on its path.
pub(crate) fn shell(program: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Ran {
    let program_directory =
        std::path::Path::new(env!("CARGO_BIN_EXE_seedfast")).parent().expect("it has one");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = Command::new(program);
    command.args(arguments).current_dir(std::env::temp_dir()).envs(variables.iter().copied());
    ended(command.env("PATH", format!("{}:{path}", program_directory.display())).output())
}

#[test]
fn the_job_for_kubernetes_runs_a_whole_campaign() {
    let scratch = Scratch::new("binary-kubernetes");
    let out = scratch.path();
    let manifest = read_text(format!("{}/../deploy/kubernetes/campaign.yaml", env!("CARGO_MANIFEST_DIR")));
    let (_, rest) = manifest.split_once("- >-\n").expect("the command is a folded scalar");
    let lines = rest.lines().take_while(|line| line.starts_with("              "));
    let command = lines.map(str::trim).collect::<Vec<_>>().join(" ");
    let command = command
        .replace("run --seeds 0..1000000", "run toy --seeds 0..400")
        .replace("/campaign/", &format!("{out}/"));
    assert!(command.contains("run toy") && command.contains(out), "{command}");
    let count = manifest.split_once("completions: ").expect("the manifest has the number of completions").1;
    let count: u64 = count.lines().next().and_then(|line| line.parse().ok()).expect("a number");
    for index in 0..count {
        shell("sh", &["-c", &command], &[("JOB_COMPLETION_INDEX", &index.to_string())]).exits(0);
    }
    run(&["merge", out]).exits(0).prints("HELD  400 seeds");
}

#[test]
fn the_job_for_slurm_runs_a_whole_campaign() {
    let scratch = Scratch::new("binary-slurm");
    let out = scratch.file("campaign");
    let script = format!("{}/../deploy/slurm/campaign.sbatch", env!("CARGO_MANIFEST_DIR"));
    for task in ["3", "4", "5"] {
        let variables = [
            ("SEEDFAST", "seedfast"),
            ("OUT", &out),
            ("SEEDS", "0..300"),
            ("SCENARIOS", "toy"),
            ("SLURM_ARRAY_TASK_ID", task),
            ("SLURM_ARRAY_TASK_COUNT", "3"),
            ("SLURM_ARRAY_TASK_MIN", "3"),
            ("SLURM_ARRAY_TASK_MAX", "5"),
            ("SLURM_ARRAY_TASK_STEP", "1"),
            ("SLURM_CPUS_PER_TASK", "1"),
        ];
        shell("bash", &[&script], &variables).exits(0);
    }
    run(&["merge", &out]).exits(0).prints("HELD  300 seeds");
}

#[test]
fn a_closed_output_pipe_causes_no_panic() {
    for arguments in
        [&["scenarios"][..], &["replay", "toy", "1", "--verbose"], &["run", "toy", "--seeds", "5", "--json"]]
    {
        let mut child = seedfast(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program was built");
        drop(child.stdout.take());
        let ran = ended(child.wait_with_output()).exits(0);
        assert!(!ran.err.contains("panicked"), "{ran:?}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_gives_exit_code_2() {
    let full = || std::fs::OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
    for arguments in [&["scenarios"][..], &["run", "toy", "--seeds", "5", "--json"]] {
        ended(seedfast(arguments).stdout(full()).stderr(Stdio::piped()).output()).exits(2);
    }
    run(&["replay", "toy", "1", "--trace", "/dev/full"]).exits(2).notes("no space left");
}

#[test]
fn help_and_version_exit_0_and_name_the_exit_codes() {
    run(&["--help"]).exits(0).prints("3 two runs of one seed differed");
    run(&["--version"]).exits(0);
    run(&[]).exits(2);
}

#[test]
fn the_command_is_identified_by_more_sources_than_the_simulator() {
    let summary = run(&["run", "toy", "--seeds", "0..1", "--json"]).exits(0).json();
    let sources = summary["build"]["sources"].as_str().expect("it is a hash");
    // That is the stamp of this package, and not that of `seedfast-campaign`. A test that links the package has it too.
    assert_eq!(sources, env!("SEEDFAST_SOURCES"));
    assert_eq!(sources, seedfast::identity::BuildIdentity::current().sources);
}
