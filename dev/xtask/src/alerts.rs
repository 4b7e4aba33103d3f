//! `cargo xtask alerts`: checks the rules in `deploy/prometheus/` with promtool, and runs their tests.

use crate::executables::package;
use crate::{TaskResult, ci, shell};

const PROMTOOL: &str = "/usr/bin/promtool";

pub(crate) fn run() -> TaskResult {
    install()?;
    shell::run(shell::command(PROMTOOL).args(["check", "rules", "deploy/prometheus/alerts.yml"]))?;
    shell::run(shell::command(PROMTOOL).args(["test", "rules", "deploy/prometheus/alerts.test.yml"]))
}

/// Runs the check, unless this machine cannot install promtool.
pub(crate) fn in_ci() -> TaskResult {
    if let Err(why) = install() {
        ci::leave_out(format!("the check of the alerts: {why}"));
        return Ok(());
    }
    run()
}

fn install() -> TaskResult {
    package(PROMTOOL, "prometheus", Some("prometheus"))
}
