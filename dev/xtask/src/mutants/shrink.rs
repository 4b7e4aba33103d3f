//! Measures how small the failures of planted bugs become: `cargo xtask bugs --shrink`.
//!
//! A failure is shrunk with `seedfast shrink`. Then all promised properties of the result are checked from outside: it
//! breaks the same invariant, a second shrink changes nothing, and if any of its lines is removed from the bundle's
//! text, as a user would do it, the same invariant does not break.

use super::builder::MutantBinary;
use crate::campaign::FirstFailure;
use crate::{TaskError, TaskResult, failed, lines, shell};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Maximum number of lines of faults in a small bundle.
const MOST_LINES: usize = 12;
/// Maximum median of this number over all bundles.
const MEDIAN_LINES: usize = 5;
/// Maximum duration of shrinking in seconds.
const MOST_SECONDS: f64 = 120.0;

/// The result for one failure.
pub(super) struct ShrinkResult {
    name: String,
    invariant: String,
    seed: u64,
    before: u64,
    /// Number of lines of faults.
    lines: usize,
    settings: usize,
    nodes: u64,
    seconds: f64,
    is_whole: bool,
    is_same_again: bool,
    /// Number of lines without which the same invariant breaks.
    superfluous: usize,
}

impl ShrinkResult {
    /// Whether the result meets all limits and has all promised properties.
    pub(super) fn is_good(&self) -> bool {
        self.lines <= MOST_LINES
            && self.seconds <= MOST_SECONDS
            && self.is_whole
            && self.is_same_again
            && self.superfluous == 0
    }

    /// Formats the result as a row of the table.
    pub(super) fn row(&self) -> String {
        let ShrinkResult { name, invariant, seed, before, lines, settings, nodes, seconds, .. } = self;
        let mut text = format!(
            "{name:34} {invariant:6} {seed:>9} {before:>3} -> {lines:>2} faults, {settings:>2} settings, {nodes} nodes, \
             {seconds:6.1} s"
        );
        for (is_bad, words) in [
            (!self.is_whole, ", the time limit was reached"),
            (!self.is_same_again, ", a second shrink changes it"),
            (self.superfluous > 0, ", with superfluous lines"),
        ] {
            text.push_str(if is_bad { words } else { "" });
        }
        text
    }

    /// Formats the result as JSON.
    pub(super) fn json(&self) -> Value {
        json!({
            "bug": self.name, "invariant": self.invariant, "seed": self.seed, "before": self.before,
            "lines": self.lines, "settings": self.settings, "nodes": self.nodes, "seconds": self.seconds,
            "whole": self.is_whole, "same_again": self.is_same_again, "superfluous": self.superfluous,
            "ok": self.is_good(),
        })
    }
}

/// Shrinks a failure of the bug called `name`.
pub(super) fn measure(
    binary: &MutantBinary,
    name: &str,
    scenario: &str,
    failure: &FirstFailure,
) -> TaskResult<ShrinkResult> {
    let directory = shell::target().join("xtask/small");
    std::fs::create_dir_all(&directory)
        .map_err(|error| TaskError::Cannot(format!("{} cannot be made: {error}", shell::name(&directory))))?;
    let file = |end: &str| directory.join(format!("{name}{end}.repro"));
    let (first, second) = (file(""), file("-again"));
    let shrunk = shrink(binary, &[scenario, &failure.seed.to_string()], &first)?;
    shrink(binary, &[&first.to_string_lossy()], &second)?;
    let invariant = shrunk["invariant"].as_str().unwrap_or_default().to_owned();
    if invariant != failure.invariant {
        return failed(format!(
            "{name}: a failure of {} was shrunk to one of {invariant}",
            failure.invariant
        ));
    }
    let text = shell::read(&first)?;
    let count = |list: &Value| list.as_array().map_or(0, Vec::len);
    Ok(ShrinkResult {
        name: name.to_owned(),
        seed: failure.seed,
        before: shrunk["before"]["faults"].as_u64().unwrap_or_default(),
        lines: count(&shrunk["faults"]),
        settings: count(&shrunk["settings"]),
        nodes: shrunk["nodes"].as_u64().unwrap_or_default(),
        seconds: shrunk["wall_seconds"].as_f64().unwrap_or(f64::MAX),
        is_whole: shrunk["whole"] == true,
        is_same_again: plan(&text) == plan(&shell::read(&second)?),
        superfluous: superfluous(binary, &text, count(&shrunk["faults"]), &invariant, &file("-without"))?,
        invariant,
    })
}

fn shrink(binary: &MutantBinary, what: &[&str], out: &Path) -> TaskResult<Value> {
    let mut command = binary.command();
    command.arg("shrink").args(what).args(["--json", "--out"]).arg(out);
    let output = shell::text(&mut command)?;
    serde_json::from_str(&output)
        .map_err(|error| TaskError::Failed(format!("`{}` prints no JSON: {error}", shell::line(&command))))
}

/// Returns the parts of a bundle that determine what is run: its seed, and the text from its plan up to the events.
fn plan(bundle: &str) -> (Option<&str>, Option<&str>) {
    let seed = bundle.lines().find(|line| line.starts_with("seed = "));
    let plan = bundle.split_once("\n[plan").map(|(_, plan)| plan.split("\n[events").next().unwrap_or(plan));
    (seed, plan)
}

/// Returns how many of the `faults` lines of a bundle's text can be removed one at a time so that the same invariant
/// still breaks.
fn superfluous(
    binary: &MutantBinary,
    text: &str,
    faults: usize,
    invariant: &str,
    file: &PathBuf,
) -> TaskResult<usize> {
    let lines: Vec<&str> = text.lines().collect();
    let (mut seen, mut found) = (0, 0);
    for (number, line) in lines.iter().enumerate() {
        if !line.starts_with("    { at = ") {
            continue;
        }
        seen += 1;
        // A stall keeps its heal, without which a correct protocol may stall too.
        if line.contains("kind = \"heal\"") {
            continue;
        }
        let without = lines.iter().enumerate().filter(|(other, _)| *other != number);
        let without: String = without.flat_map(|(_, line)| [*line, "\n"]).collect();
        shell::write(file, without)?;
        let ended = shell::output(binary.command().arg("replay").arg(file))?;
        if !matches!(ended.status.code(), Some(0 | 1 | 3)) {
            let errors = String::from_utf8_lossy(&ended.stderr);
            return failed(format!("without line {} the bundle is invalid: {}", number + 1, errors.trim()));
        }
        let output = String::from_utf8_lossy(&ended.stdout);
        found += usize::from(output.lines().any(|line| line.starts_with(&format!("  {invariant}  "))));
    }
    if seen != faults {
        return failed(format!("found {seen} lines of faults in a bundle with {faults} faults"));
    }
    Ok(found)
}

/// Judges all results together.
pub(super) fn judge(small: &[ShrinkResult], has_json: bool) -> TaskResult {
    let counts: Vec<usize> = small.iter().map(|small| small.lines).collect();
    let seconds: Vec<f64> = small.iter().map(|small| small.seconds).collect();
    let (Some(median), Some(most)) = (lines::median(&counts), counts.iter().max()) else {
        return failed("no failure was found, so none was shrunk");
    };
    let slowest = seconds.iter().copied().fold(0.0, f64::max);
    if !has_json {
        println!(
            "{} bugs: {median} lines in the median, {most} at most; {:.1} s in the median, {slowest:.1} s at most",
            small.len(),
            lines::median(&seconds).unwrap_or_default()
        );
    }
    let bad: Vec<&str> =
        small.iter().filter(|small| !small.is_good()).map(|small| small.name.as_str()).collect();
    match (bad.is_empty(), median <= MEDIAN_LINES) {
        (true, true) => Ok(()),
        (true, false) => failed(format!("{median} lines in the median, not at most {MEDIAN_LINES}")),
        (false, _) => failed(format!("not shrunk as required: {}", bad.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_extracted_from_a_bundle() {
        let bundle =
            "# seed = 1\nseed = 2\n\n[build]\nx = 1\n\n[plan.schedule]\nnodes = 3\n\n[events]\nhead = 1\n";
        assert_eq!(plan(bundle), (Some("seed = 2"), Some(".schedule]\nnodes = 3\n")));
        assert_eq!(plan("").1, None);
    }
}
