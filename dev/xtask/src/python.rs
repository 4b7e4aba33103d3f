//! `cargo xtask python`: lints Python files with Ruff, and checks their types with mypy.

use crate::{TaskResult, shell};

pub(crate) fn run() -> TaskResult {
    let list = ["ls-files", "--cached", "--others", "--exclude-standard", "*.py"];
    let files = shell::text(shell::command("git").args(list))?;
    let tools = shell::target().join("tools/python");
    let tool = |name: &str| shell::command(tools.join("bin").join(name));
    if !tools.join("bin/pip").exists() {
        shell::run(shell::command("python3").args(["-m", "venv"]).arg(&tools))?;
    }
    shell::run(tool("pip").args([
        "install",
        "--quiet",
        "--no-compile",
        "--requirement",
        ".ci/python/requirements.txt",
    ]))?;
    for command in [&["check"][..], &["format", "--check"]] {
        shell::run(
            tool("ruff").args(command).args(["--no-cache", "--line-length", "110"]).args(files.lines()),
        )?;
    }
    shell::run(tool("mypy").args(["--strict", "--cache-dir"]).arg(tools.join("cache")).args(files.lines()))
}
