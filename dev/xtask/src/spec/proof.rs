//! Checks an inductive proof with IVy, whole or without one of its rules.
//!
//! IVy exits with the same status after a counterexample, a syntax error and an inconclusive solver. Only a complete
//! report therefore counts, as a proof or as a refutation; everything else is "not proved".

use super::SpecOutcome;
use crate::{TaskResult, cannot, failed, python, shell};
use std::path::{Path, PathBuf};
use std::process::Output;

/// The only version of Python for which the pinned IVy has a wheel.
const PYTHON_VERSION: &str = "3.10";

/// The limit of one check, which takes a few seconds. It is CPU time, so that a busy machine does not fail a proof.
const MAX_CPU_SECONDS: u32 = 120;

/// Returns the path of `ivy_check`. It is installed beside the builds the first time.
pub(super) fn prover() -> TaskResult<PathBuf> {
    install().or_else(|why| {
        cannot(format!(
            "not proved: IVy cannot be installed ({why}); it needs Linux on x86-64, and python{PYTHON_VERSION} or \
             micromamba on the PATH"
        ))
    })
}

fn install() -> TaskResult<PathBuf> {
    let tools = python::environment_with(&interpreter()?, "ivy", "dev/spec/requirements.txt")?;
    let prover = tools.join("bin/ivy_check");
    // IVy rewrites its parser's tables on its first run, which must not overlap with another run.
    let empty = directory().join("empty.ivy");
    shell::write(&empty, "#lang ivy1.7\n")?;
    shell::text(shell::command(&prover).arg(empty))?;
    Ok(prover)
}

/// Returns the developer's Python of the right version, or one from conda-forge.
fn interpreter() -> TaskResult<PathBuf> {
    // The name alone is not enough: pyenv has a shim for each inactive version, and Debian's Python may lack `venv`.
    let works =
        |program: &Path| shell::text(shell::command(program).args(["-c", "import ensurepip"])).is_ok();
    let own = PathBuf::from(format!("python{PYTHON_VERSION}"));
    if works(&own) {
        return Ok(own);
    }
    let prefix = shell::target().join(format!("tools/python-{PYTHON_VERSION}"));
    let installed = prefix.join("bin").join(own);
    if !works(&installed) {
        let mut create = shell::command("micromamba");
        create.args(["create", "--quiet", "--yes", "--channel", "conda-forge", "--prefix"]).arg(prefix);
        shell::run(create.arg(format!("python={PYTHON_VERSION}")))?;
    }
    Ok(installed)
}

/// Returns the directory of the checked files, which stay there for `ivy_check trace=true`.
fn directory() -> PathBuf {
    shell::target().join("xtask/spec")
}

/// Runs a line of the list: `FILE.ivy`, or `FILE.ivy --without RULE`.
pub(super) fn check(prover: &Path, arguments: &[String]) -> TaskResult<SpecOutcome> {
    let read = |file: &str| shell::read(&shell::root().join("dev/spec").join(file));
    let (name, text) = match arguments {
        [file] => (file.clone(), read(file)?),
        [file, flag, rule] if flag == "--without" => match without(&read(file)?, rule) {
            Some(text) => (format!("without-{rule}-{file}"), text),
            None => return failed(format!("dev/spec/{file} has no line that ends with `# rule: {rule}`")),
        },
        _ => {
            return failed(format!(
                "dev/spec/check.list: `{}` is not `FILE [--without RULE]`",
                arguments.join(" ")
            ));
        }
    };
    shell::write(&directory().join(&name), text)?;
    let mut command = shell::command("sh");
    command.arg("-c").arg(format!("ulimit -t {MAX_CPU_SECONDS} && exec \"$0\" \"$1\"")).arg(prover).arg(name);
    // The order of Python's sets determines the solver's input, and so its time.
    command.current_dir(directory()).env("PYTHONHASHSEED", "0");
    Ok(outcome(&shell::output(&mut command)?))
}

/// Returns the proof with the lines of a rule left empty, so that the others keep their numbers, if it has the rule.
fn without(proof: &str, rule: &str) -> Option<String> {
    let mark = format!("# rule: {rule}");
    let is_marked = |line: &str| line.ends_with(&mark);
    let lines: Vec<&str> = proof.lines().map(|line| if is_marked(line) { "" } else { line }).collect();
    proof.lines().any(is_marked).then(|| lines.join("\n") + "\n")
}

/// Reads IVy's report, which has a line such as `FILE: line 9: agreement ... PASS` for each invariant and action.
fn outcome(output: &Output) -> SpecOutcome {
    let report = String::from_utf8_lossy(&output.stdout);
    let passed = report.lines().filter(|line| line.ends_with(" ... PASS")).count();
    let refuted: Vec<&str> =
        report.lines().filter_map(|line| line.strip_suffix(" ... FAIL")?.rsplit(' ').next()).collect();
    let summary = report.trim_end().lines().last().unwrap_or_default();
    match (output.status.code(), refuted.first()) {
        (Some(0), None) if summary == "OK" && passed > 0 => SpecOutcome::Proved(passed as u64),
        (Some(1), Some(first)) if summary == format!("error: failed checks: {}", refuted.len()) => {
            SpecOutcome::Violates((*first).to_owned())
        }
        (None, _) => SpecOutcome::Unknown(format!(
            "not proved: IVy ended with {}; its limit is {MAX_CPU_SECONDS} CPU seconds",
            output.status
        )),
        _ => SpecOutcome::Unknown(format!("not proved: IVy ended with `{}`", super::last_line(output))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    const PASS: &str = "  a.ivy: line 8: ordered ... PASS\n";
    const FAIL: &str = "  a.ivy: line 9: agreement ... FAIL\n";
    /// Statuses as `wait` returns them.
    const SUCCESS: i32 = 0;
    const FAILURE: i32 = 1 << 8;
    const KILLED: i32 = 9;

    fn read(status: i32, lines: &[&str]) -> SpecOutcome {
        let stdout = lines.concat().into_bytes();
        outcome(&Output { status: ExitStatus::from_raw(status), stdout, stderr: Vec::new() })
    }

    #[test]
    fn only_a_complete_report_proves_or_refutes() {
        assert_eq!(read(SUCCESS, &[PASS, PASS, "\nOK\n"]), SpecOutcome::Proved(2));
        let refuted = read(FAILURE, &[PASS, FAIL, "error: failed checks: 1\n"]);
        assert_eq!(refuted, SpecOutcome::Violates("agreement".into()));
        for incomplete in [
            read(SUCCESS, &[]),
            read(SUCCESS, &["OK\n"]),
            read(SUCCESS, &[PASS, "OK, but used 'sorry'\n"]),
            read(SUCCESS, &[PASS, FAIL, "OK\n"]),
            read(FAILURE, &["a.ivy: line 3: error: token '}': syntax error\n"]),
            read(FAILURE, &[FAIL, "error: Solver produced inconclusive result\n"]),
            read(KILLED, &[PASS, FAIL]),
        ] {
            assert!(incomplete.to_string().starts_with("not proved: "), "{incomplete}");
        }
    }

    #[test]
    fn a_variant_lacks_exactly_the_named_rule() {
        let proof = "a;  # rule: quorum\nb;  # rule: quorum-size\n";
        assert_eq!(without(proof, "quorum").unwrap(), "\nb;  # rule: quorum-size\n");
        assert_eq!(without(proof, "size"), None);
    }
}
