//! `cargo xtask python`: lints Python files with Ruff, and checks their types with mypy.

use crate::{TaskResult, shell};
use std::path::{Path, PathBuf};

pub(crate) fn run() -> TaskResult {
    let list = ["ls-files", "--cached", "--others", "--exclude-standard", "*.py"];
    let files = shell::text(shell::command("git").args(list))?;
    let tools = environment("python", ".ci/python/requirements.txt")?;
    let tool = |name: &str| shell::command(tools.join("bin").join(name));
    for command in [&["check"][..], &["format", "--check"]] {
        shell::run(
            tool("ruff").args(command).args(["--no-cache", "--line-length", "110"]).args(files.lines()),
        )?;
    }
    shell::run(tool("mypy").args(["--strict", "--cache-dir"]).arg(tools.join("cache")).args(files.lines()))
}

/// Returns a virtual environment with the tools that a file of requirements lists.
pub(crate) fn environment(name: &str, requirements: &str) -> TaskResult<PathBuf> {
    environment_with(Path::new("python3"), name, requirements)
}

/// Like [`environment`], for any interpreter.
pub(crate) fn environment_with(python: &Path, name: &str, requirements: &str) -> TaskResult<PathBuf> {
    let tools = shell::target().join("tools").join(name);
    let pip = tools.join("bin/pip");
    if !pip.exists() {
        shell::run(shell::command(python).args(["-m", "venv"]).arg(&tools))?;
    }
    shell::run(shell::command(pip).args([
        "install",
        "--quiet",
        "--no-compile",
        "--requirement",
        requirements,
    ]))?;
    Ok(tools)
}
