//! Builds the benchmark of another commit, and runs that build.

use crate::measure::FindCount;
use crate::{Error, Options};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
/// The features of subjects on Seedfast. The baselines run only in this tree.
const FEATURES: [(&str, bool); 4] = [
    ("craq", cfg!(feature = "craq")),
    ("example-raft", cfg!(feature = "example-raft")),
    ("omnipaxos", cfg!(feature = "omnipaxos")),
    ("raft-rs", cfg!(feature = "raft-rs")),
];

/// Returns the path of the binary.
pub fn build(commit: &str) -> Result<PathBuf, Error> {
    let package = Path::new(PACKAGE);
    let hash = output(git().args(["rev-parse", "--verify", "--short=8", &format!("{commit}^{{commit}}")]))?;
    let tree = package.join("target/commits").join(&hash);
    let copy = tree.join("examples/deep-bugs");
    if !copy.exists() {
        fs::create_dir_all(&tree)?;
        let archive = tree.with_extension("tar");
        output(git().args(["-C", "../..", "archive", "-o"]).arg(&archive).arg(&hash))?;
        output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&tree))?;
        fs::remove_file(archive)?;
    }
    let mut cargo = Command::new("cargo");
    cargo.current_dir(&copy).args(["build", "--quiet", "--release", "--target-dir", "target"]);
    cargo.args(FEATURES.iter().filter(|(_, is_on)| *is_on).flat_map(|(name, _)| ["--features", name]));
    output(&mut cargo).map_err(|error| {
        format!("the benchmark of {hash} does not build ({error}): choose a later commit")
    })?;
    Ok(copy.join("target/release/deep-bugs"))
}

pub fn measure(binary: &Path, subject: &str, options: &Options) -> Result<FindCount, Error> {
    let mut command = Command::new(binary);
    command.args(["--json", "--set-aside", "--only", subject]);
    command.args(["--base", &options.base.to_string()]);
    command.args(["--budget", &options.budget.to_string()]);
    command.args(["--finds", &options.finds.to_string()]);
    if !options.has_specifications {
        command.arg("--no-specifications");
    }
    if let Some(seeds) = options.controls {
        command.args(["--controls", &seeds.to_string()]);
    }
    let (_name, count): (String, FindCount) = serde_json::from_str(&output(&mut command)?)?;
    Ok(count)
}

fn git() -> Command {
    let mut git = Command::new("git");
    git.current_dir(PACKAGE);
    git
}

fn output(command: &mut Command) -> Result<String, Error> {
    match command.stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8(output.stdout)?.trim().to_owned()),
        Ok(output) => Err(format!("`{command:?}` failed: {}", output.status).into()),
        Err(error) => Err(format!("`{command:?}` cannot start: {error}").into()),
    }
}
