//! Builds this benchmark against the crates of another commit, and runs that build.

use crate::measure::FindCount;
use crate::{Error, Options};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const FEATURES: [(&str, bool); 5] = [
    ("craq", cfg!(feature = "craq")),
    ("example-raft", cfg!(feature = "example-raft")),
    ("omnipaxos", cfg!(feature = "omnipaxos")),
    ("raft-rs", cfg!(feature = "raft-rs")),
    ("turmoil", cfg!(feature = "turmoil")),
];

/// Returns the path of the binary.
pub fn build(commit: &str) -> Result<PathBuf, Error> {
    let package = Path::new(PACKAGE);
    let hash = output(git().args(["rev-parse", "--verify", "--short=8", &format!("{commit}^{{commit}}")]))?;
    let target = package.join("target");
    let tree = target.join("commits").join(&hash);
    let copy = tree.join("examples/deep-bugs");
    if !copy.exists() {
        fs::create_dir_all(&tree)?;
        let archive = tree.with_extension("tar");
        output(
            git().args(["-C", "../..", "archive", "-o"]).arg(&archive).args([&hash, ":!examples/deep-bugs"]),
        )?;
        output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&tree))?;
        fs::remove_file(archive)?;
    }
    // Both builds share their third-party crates in one directory, so the binaries need different names.
    let binary = format!("deep-bugs-{hash}");
    for name in output(git().args(["ls-files", "--cached", "--others", "--exclude-standard"]))?.lines() {
        let mut text = fs::read_to_string(package.join(name)).map_err(|error| format!("{name}: {error}"))?;
        if name == "Cargo.toml" {
            text += &format!("\n[[bin]]\nname = \"{binary}\"\npath = \"src/main.rs\"\n");
        }
        let path = copy.join(name);
        if !fs::read_to_string(&path).is_ok_and(|old| old == text) {
            fs::create_dir_all(path.parent().expect("it is inside the copy"))?;
            fs::write(path, text)?;
        }
    }
    let mut cargo = Command::new("cargo");
    cargo.current_dir(copy).args(["build", "--quiet", "--release", "--target-dir"]).arg(&target);
    cargo.args(FEATURES.iter().filter(|(_, is_on)| *is_on).flat_map(|(name, _)| ["--features", name]));
    output(&mut cargo)
        .map_err(|error| format!("{hash} cannot build this benchmark ({error}): choose a later commit"))?;
    Ok(target.join("release").join(binary))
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
