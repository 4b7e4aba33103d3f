//! `cargo xtask compose`: builds the images of `examples/compose`, finds its planted bug, and checks the remedy.

use crate::campaign::{Flavour, build};
use crate::roots::debian::prepare_mmdebstrap;
use crate::{TaskResult, ci, executables, failed, shell};
use std::path::{Path, PathBuf};

const DIRECTORY: &str = "examples/compose";

#[derive(clap::Args)]
pub(crate) struct ComposeArgs {
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &ComposeArgs) -> TaskResult {
    build_images(&tools()?)?;
    check(&args.binary.clone().map_or_else(|| build(Flavour::USUAL).map(|binary| binary.path), Ok)?)
}

pub(crate) fn in_ci() -> TaskResult {
    match tools() {
        Ok(mirror) => build_images(&mirror).and_then(|()| check(&build(Flavour::DEBUG)?.path)),
        Err(why) => {
            ci::leave_out(format!("the example with a Compose file: {why}"));
            Ok(())
        }
    }
}

/// Installs what builds the images, and returns the arguments for the machine's mirror.
fn tools() -> TaskResult<Vec<String>> {
    executables::package("/usr/bin/umoci", "umoci", None)?;
    prepare_mmdebstrap(None)
}

fn build_images(mirror: &[String]) -> TaskResult {
    eprintln!("$ {DIRECTORY}/build-images.sh");
    shell::text(shell::command("sh").arg(format!("{DIRECTORY}/build-images.sh")).args(mirror)).map(drop)
}

fn check(binary: &Path) -> TaskResult {
    let scratch = shell::target().join("xtask/compose");
    shell::text(shell::command("rm").arg("-rf").arg(&scratch))?;
    let seedfast = |arguments: &[&str], flags: &str, code: i32, expected: &str| {
        let mut command = shell::command(binary);
        command
            .args(arguments)
            .env("WALLET_FLAGS", flags)
            .env("XDG_CACHE_HOME", &scratch)
            .env("XDG_STATE_HOME", &scratch)
            .env("SEEDFAST_IMAGE_TOOLS", "");
        eprintln!("$ WALLET_FLAGS={flags} {}", shell::line(&command));
        let output = shell::output(&mut command)?;
        let [out, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        if output.status.code() != Some(code) || !out.contains(expected) {
            return failed(format!("that should print `{expected}` and exit with {code}:\n{out}{errors}"));
        }
        Ok(out.into_owned())
    };
    let file = format!("{DIRECTORY}/cluster.toml");
    let out = scratch.display().to_string();
    let campaign = ["run", &file, "--seeds", "0..100", "--jobs", "1", "--no-shrink", "--json", "--out", &out];
    let summary = seedfast(&campaign, "", 1, "is credited")?;
    let seed = serde_json::from_str::<serde_json::Value>(&summary).unwrap_or_default()["failed"][0]["seed"]
        .to_string();
    let password = shell::read(&shell::root().join(DIRECTORY).join("db-password.txt"))?;
    if shell::read(&scratch.join(format!("cluster-{seed}.repro")))?.contains(password.trim()) {
        return failed(format!("the bundle of seed {seed} in {out} contains the secret"));
    }
    seedfast(&["replay", &file, &seed], "--idempotent", 0, "HELD")?;
    println!("{file}: seed {seed} credits a deposit again, and holds with an idempotent worker");
    Ok(())
}
