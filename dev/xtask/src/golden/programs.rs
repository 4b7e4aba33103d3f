//! The traces of one pinned executable on the model of Linux (`dev/xtask/golden/README.md`).
//!
//! A trace depends on every byte of a program and of its libraries. So this one has no libc, and its compiled form is
//! checked in.

use super::HashLines;
use crate::campaign::{Binary, summary};
use crate::{TaskResult, determinism, failed, lines, parallel, shell};
use std::path::PathBuf;
use std::process::Command;
use twox_hash::XxHash3_128;

/// The cluster files, each with the value of its parameter if it has one.
const CASES: [(&str, Option<&str>); 9] = [
    ("calls.toml", None),
    ("disk.toml", Some("file_system=posix")),
    ("disk.toml", Some("file_system=ext4")),
    ("disk.toml", Some("file_system=xfs")),
    ("disk.toml", Some("file_system=btrfs")),
    ("write-back.toml", None),
    ("store.toml", Some("boot_once=true")),
    ("store.toml", Some("boot_once=false")),
    ("operators.toml", None),
];

/// The seeds of each case that are replayed one by one. Only a replay runs the diagnosis.
const REPLAYED_SEEDS: u64 = 2;
/// The seeds that run as a campaign. Only there does a seed begin from the checkpoint of a boot.
const CAMPAIGN_SEEDS: &str = "0..24";

/// The flags for a static program without libc, which uses no instruction that an x86-64 processor may lack.
const COMPILER_FLAGS: &str = "-std=gnu11 -Os -Wall -Werror -march=x86-64 -mgeneral-regs-only -ffreestanding \
    -fno-stack-protector -fno-strict-aliasing -fcf-protection=none -fno-pie -no-pie -nostdlib -static -s \
    -Wl,--build-id=none";

fn directory() -> PathBuf {
    shell::root().join("dev/xtask/golden/programs")
}

fn executable() -> PathBuf {
    directory().join("node")
}

/// Returns the hash of the program's sources, which the executable contains as text.
fn hash_of_sources() -> TaskResult<String> {
    let files = ["h", "c"].map(|extension| lines::files(&directory(), extension)).concat();
    let text = files.iter().map(|file| shell::read(file)).collect::<TaskResult<String>>()?;
    Ok(format!("{:032x}", XxHash3_128::oneshot(text.as_bytes())))
}

/// Replaces the pinned executable.
pub(super) fn compile() -> TaskResult {
    let mut cc = shell::command("cc");
    cc.args(COMPILER_FLAGS.split_whitespace()).arg(format!("-DSOURCES=\"{}\"", hash_of_sources()?));
    shell::run(cc.arg("-o").arg(executable()).args(lines::files(&directory(), "c")))
}

/// Returns the hashes of all cases. Each of their runs has to hold.
pub(super) fn table(binary: &Binary) -> TaskResult<HashLines> {
    let hash = hash_of_sources()?;
    let bytes = std::fs::read(executable()).unwrap_or_default();
    if !bytes.windows(hash.len()).any(|part| part == hash.as_bytes()) {
        return failed(format!(
            "{} was not compiled from the sources beside it; run `cargo xtask golden --bless --compile`",
            shell::name(&executable())
        ));
    }
    let tables = parallel::map(CASES.iter().enumerate(), |(number, (file, parameter))| {
        let scratch = shell::target().join(format!("xtask/golden/{number}"));
        GoldenCase { binary, file, parameter: *parameter, scratch }.table()
    })?;
    Ok(tables.concat())
}

/// A cluster file with its parameter, and the means to run it.
struct GoldenCase<'a> {
    binary: &'a Binary,
    file: &'a str,
    parameter: Option<&'a str>,
    scratch: PathBuf,
}

impl GoldenCase<'_> {
    fn table(&self) -> TaskResult<HashLines> {
        let name = [self.file, self.parameter.unwrap_or("-")].join(" ");
        let mut table = HashLines::new();
        for seed in 0..REPLAYED_SEEDS {
            table.push(format!("{name} {seed} {:032x}", self.hash_of(seed)?));
        }
        table.push(format!("{name} {CAMPAIGN_SEEDS} {}", self.sum_of_campaign()?));
        Ok(table)
    }

    fn command(&self, subcommand: &str) -> Command {
        let mut command = self.binary.command();
        command.arg(subcommand).arg(directory().join(self.file));
        command.args(self.parameter.iter().flat_map(|parameter| ["--set", parameter]));
        // A developer's cache of images stays as it is.
        command.env("XDG_CACHE_HOME", self.scratch.join("cache"));
        command
    }

    fn hash_of(&self, seed: u64) -> TaskResult<u128> {
        let file = self.scratch.join("trace");
        shell::write(&file, "")?;
        let mut replay = self.command("replay");
        determinism::elsewhere(&mut replay);
        let ended = shell::output(replay.arg(seed.to_string()).arg("--trace").arg(&file))?;
        match std::fs::read(&file) {
            Ok(trace) if ended.status.success() && !trace.is_empty() => Ok(XxHash3_128::oneshot(&trace)),
            _ => failed(format!(
                "`{}` should hold and write a trace, but ended with {}:\n{}",
                shell::line(&replay),
                ended.status,
                String::from_utf8_lossy(&[ended.stderr, ended.stdout].concat())
            )),
        }
    }

    fn sum_of_campaign(&self) -> TaskResult<String> {
        let mut run = self.command("run");
        run.args(["--seeds", CAMPAIGN_SEEDS, "--jobs", "1", "--rerun", "0"]);
        let summary = summary(&mut run, &self.scratch.join("failures"))?;
        match summary["trace_hash_sum"].as_str() {
            Some(sum) if summary["exit_code"] == 0 => Ok(sum.to_owned()),
            _ => failed(format!(
                "`{}` should hold, but has the failures {}",
                shell::line(&run),
                summary["failed"]
            )),
        }
    }
}
