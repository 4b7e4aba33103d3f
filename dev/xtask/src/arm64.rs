//! `cargo xtask arm64`: checks under QEMU's user mode that a seed gives the same bytes on arm64 as on x86-64.

use crate::campaign::{Binary, Flavour, build};
use crate::executables::package;
use crate::{TaskResult, cannot, cross, failed, shell};
use std::ffi::OsStr;
use std::path::PathBuf;

const TARGET: &str = "aarch64-unknown-linux-gnu";
const C_COMPILER: &str = "/usr/bin/aarch64-linux-gnu-gcc";
const EMULATOR: &str = "/usr/bin/qemu-aarch64";
/// The directory of Debian's C library for the target.
const SYSROOT: &str = "/usr/aarch64-linux-gnu";

/// A campaign that finds a planted bug.
const FAILING_CAMPAIGN: [&str; 3] = ["toy-double-vote", "--seeds", "0..100"];

#[derive(clap::Args)]
pub(crate) struct Arm64Args {
    /// Record the bundle with this `seedfast` for x86-64, instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Arm64Args) -> TaskResult {
    if !cfg!(target_arch = "x86_64") {
        return cannot("this task emulates arm64 on x86-64: on another processor, run `.ci/golden`");
    }
    let native = args.binary.as_deref().map_or_else(|| build(Flavour::DEBUG), |path| Ok(Binary::at(path)))?;
    let bundle = record_bundle(&native)?;
    let [emulated, components, raft] = build_emulated()?;
    let emulated = Binary { path: emulated };

    let trace = replay(&native, &bundle, "x86-64")?;
    if replay(&emulated, &bundle, "arm64")? != trace {
        return failed(format!(
            "{bundle} replays differently on arm64: compare the traces in {}",
            shell::name(&cross::directory())
        ));
    }
    println!("a bundle from x86-64 replays on arm64 with the same {} bytes of trace", trace.len());

    // The last file of hashes is for programs, which run only on x86-64.
    let golden = ["golden", "toy", "paxos", "components", "raft"].map(OsStr::new);
    let programs = [("--binary", &emulated.path), ("--components", &components), ("--raft", &raft)];
    let programs = programs.into_iter().flat_map(|(flag, path)| [OsStr::new(flag), path.as_os_str()]);
    crate::task_with(golden.into_iter().chain(programs)).inspect_err(|_| {
        eprintln!("if `cargo xtask golden` passes, the platform is the cause: do not bless these hashes");
    })
}

/// Builds `seedfast`, `seedfast-components` and the program with the hashes of Raft for arm64, and returns scripts that start them in the emulator.
fn build_emulated() -> TaskResult<[PathBuf; 3]> {
    package(EMULATOR, "qemu-user", None)?;
    package(C_COMPILER, "gcc-aarch64-linux-gnu", None)?;
    package(&format!("{SYSROOT}/include/stdlib.h"), "libc6-dev-arm64-cross", None)?;
    let mut cargo = cross::cargo("build", TARGET)?;
    cargo.args([
        "--quiet",
        "-p",
        "seedfast",
        "-p",
        "example-raft",
        "--bin",
        "seedfast",
        "--example",
        "golden",
    ]);
    cargo.args(["-p", "seedfast-components", "--bin", "seedfast-components"]);
    // `seedfast/contracts` would also name the example's dependency, which has that name.
    cargo.args(["--no-default-features", "--features", "contracts,example-raft/sim"]);
    shell::run(cargo.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", C_COMPILER))?;

    Ok([
        write_script("seedfast-arm64", "seedfast")?,
        write_script("components-arm64", "seedfast-components")?,
        write_script("raft-arm64", "examples/golden")?,
    ])
}

fn write_script(name: &str, program: &str) -> TaskResult<PathBuf> {
    let path = cross::directory().join(name);
    let program = format!("$(dirname \"$0\")/{TARGET}/debug/{program}");
    // Under emulation, a long seed takes more than the watchdog's usual minute.
    let watchdog = r#"[ "$1" != replay ] || set -- "$@" --watchdog 1h"#;
    let start = format!(r#"exec {EMULATOR} -L {SYSROOT} "{program}" "$@""#);
    shell::write(&path, format!("#!/bin/sh\n{watchdog}\n{start}\n"))?;
    shell::text(shell::command("chmod").arg("+x").arg(&path))?;
    Ok(path)
}

/// Returns the path of a new bundle of a failure.
fn record_bundle(binary: &Binary) -> TaskResult<String> {
    match binary.run(&FAILING_CAMPAIGN)?["failed"][0]["bundle"].as_str() {
        Some(path) => Ok(path.to_owned()),
        None => failed(format!("`seedfast run {}` saved no bundle", FAILING_CAMPAIGN.join(" "))),
    }
}

/// Replays the bundle of a failure, and returns its trace.
fn replay(binary: &Binary, bundle: &str, platform: &str) -> TaskResult<Vec<u8>> {
    let file = cross::directory().join(format!("{platform}.trace"));
    // The trace of an earlier run must not pass for this one's.
    shell::write(&file, "")?;
    let ended = shell::output(binary.command().args(["replay", bundle, "--trace"]).arg(&file))?;
    match std::fs::read(&file) {
        Ok(trace) if ended.status.code() == Some(1) && !trace.is_empty() => Ok(trace),
        _ => failed(format!(
            "{bundle} does not reproduce its failure on {platform} ({})\n{}",
            ended.status,
            String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).trim_end()
        )),
    }
}
