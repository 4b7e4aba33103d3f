//! `cargo xtask workflows`: checks the workflows of GitHub with actionlint, this repository's, the manual's and the template's.

use crate::executables::conda_package;
use crate::newcomer::markdown;
use crate::{TaskResult, ci, shell};
use std::path::PathBuf;

const ACTIONLINT: &str = "1.7.12";

pub(crate) fn run() -> TaskResult {
    let listed = |pattern: &str| {
        shell::text(shell::command("git").args([
            "ls-files",
            "--cached",
            "--others",
            "--exclude-standard",
            pattern,
        ]))
    };
    let mut actionlint = shell::command(install()?);
    actionlint.args(listed(".github/workflows")?.lines());
    for page in listed("docs/*.md")?.lines() {
        let blocks = markdown::blocks(&shell::read(&shell::root().join(page))?, "yaml");
        for (number, workflow) in blocks.iter().filter(|block| block.contains("\njobs:")).enumerate() {
            let file = shell::target().join(format!("xtask/workflows/{page}.{number}.yml"));
            shell::write(&file, workflow)?;
            actionlint.arg(file);
        }
    }
    let template = |name: &str| shell::read(&shell::root().join("crates/new/template").join(name));
    let file = shell::target().join("xtask/workflows/template.yml");
    shell::write(&file, template("simulation.yml")?.replace("      # @FETCH@\n", &template("fetch.yml")?))?;
    actionlint.arg(file);
    shell::run(&mut actionlint)
}

/// Runs the check, unless this machine cannot install actionlint.
pub(crate) fn in_ci() -> TaskResult {
    if let Err(why) = install() {
        ci::leave_out(format!("the check of the workflows: {why}"));
        return Ok(());
    }
    run()
}

fn install() -> TaskResult<PathBuf> {
    let prefix = shell::target().join(format!("tools/actionlint-{ACTIONLINT}"));
    conda_package("actionlint", ACTIONLINT, &prefix)?;
    Ok(prefix.join("bin/actionlint"))
}
