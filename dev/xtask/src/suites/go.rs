//! The packages of Go's standard library that exercise the kernel, from conda-forge, with `-short`.

use super::{ForeignSuite, SuiteEvent, TestOutcome};
use crate::{TaskResult, cannot, shell};
use std::path::{Path, PathBuf};

const VERSION: &str = "1.26.3";

pub(super) struct Go;

fn prefix() -> PathBuf {
    shell::target().join(format!("tools/go-{VERSION}"))
}

impl ForeignSuite for Go {
    fn name(&self) -> &'static str {
        "go"
    }

    fn groups(&self) -> &'static [&'static str] {
        &["net", "os", "os/signal", "syscall"]
    }

    fn install(&self) -> TaskResult<String> {
        if !prefix().join("bin/go").exists() {
            let package = format!("go-nocgo={VERSION}");
            let create = ["create", "--quiet", "--yes", "--channel", "conda-forge", &package, "--prefix"];
            shell::run(shell::command("micromamba").args(create).arg(prefix()))
                .or_else(|why| cannot(format!("Go comes from conda-forge, and needs micromamba: {why}")))?;
        }
        Ok(VERSION.into())
    }

    fn prepare(
        &self,
        group: &str,
        pattern: &str,
        ended: &[&str],
        directory: &Path,
    ) -> TaskResult<Vec<String>> {
        let tests = prefix().join(format!("tests/{group}.test"));
        if !tests.exists() {
            let mut go = shell::command(prefix().join("bin/go"));
            go.env_remove("GOROOT").envs([
                ("CGO_ENABLED", "0"),
                ("GOTOOLCHAIN", "local"),
                ("GOPROXY", "off"),
            ]);
            shell::run(go.args(["test", "-vet=off", "-c", "-o"]).arg(&tests).arg(group))?;
        }
        // The tests read the files of their package, and those of `../testdata`.
        for (from, to) in [(group, "package"), ("testdata", "testdata")] {
            let paths = [prefix().join("go/src").join(from), directory.join(to)];
            shell::text(shell::command("cp").arg("-R").args(paths))?;
        }
        shell::copy(&tests, &directory.join("package/tests"))?;
        // Tests that need the compiler, which a node lacks, must not find it natively either.
        let fixed = "env -C package GOROOT=/nonexistent ./tests -test.short -test.v -test.parallel=1";
        let selection = [format!("-test.run={pattern}"), format!("-test.skip=^({})$", ended.join("|"))];
        Ok(fixed.split(' ').map(String::from).chain(selection).collect())
    }

    fn event(&self, line: &str) -> Option<SuiteEvent> {
        // The results of subtests and of child processes are indented.
        if line.starts_with(char::is_whitespace) {
            return None;
        }
        let (name, outcome) = match Vec::from_iter(line.split_whitespace())[..] {
            ["===", "RUN" | "CONT", name] => return Some(SuiteEvent::Began(name.split('/').next()?.into())),
            ["PASS" | "FAIL"] => return Some(SuiteEvent::Done),
            ["---", "PASS:", name, _] => (name, TestOutcome::Passed),
            ["---", "SKIP:", name, _] => (name, TestOutcome::Skipped),
            ["---", "FAIL:", name, _] => (name, TestOutcome::Failed),
            _ => return None,
        };
        Some(SuiteEvent::Ended(name.into(), outcome, line.into()))
    }
}
