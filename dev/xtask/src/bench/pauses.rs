//! Measures pauses of writes with `cargo xtask torture` (`dev/torture/src/lib.rs`), and reads them from its report.
//!
//! - `failover.median_ms`, `failover.p90_ms`, `failover.longest_ms`: when all replicas are killed and restarted
//! - `handover...`: the same for a planned transfer of the leadership
//! - `members.add_ms`, `members.remove_ms`: the longest change of the members; `members.add_pause_ms`,
//!   `members.remove_pause_ms`: the longest pause during one

use super::figures::Figures;
use crate::{TaskError, TaskResult, dist, failed, shell};

/// Number of failovers for each of `--runs`. Quantiles are taken over all of them together.
const FAILOVERS: u64 = 20;

/// Measures failovers, with values of nearly the maximum size.
pub(super) fn failover(runs: u64, figures: &mut Figures) -> TaskResult {
    quantiles(
        "failover",
        &torture(&format!("--failover {} --value-bytes 256000", FAILOVERS * runs))?,
        figures,
    )
}

/// Measures planned transfers.
pub(super) fn handover(runs: u64, figures: &mut Figures) -> TaskResult {
    let flags = format!("--failover {} --value-bytes 65536 --planned", FAILOVERS * runs);
    quantiles("handover", &torture(&flags)?, figures)
}

/// Measures how a cluster grows from one replica to five and shrinks to three.
pub(super) fn members(runs: u64, figures: &mut Figures) -> TaskResult {
    (0..runs).try_for_each(|_| changes(&torture("--members 1 --value-bytes 100")?, figures))
}

fn torture(flags: &str) -> TaskResult<String> {
    let xtask = std::env::current_exe()
        .map_err(|error| TaskError::Cannot(format!("xtask cannot find its own file: {error}")))?;
    let mut command = shell::command(xtask);
    command.args(["torture", "--release", "--binary"]).arg(dist::server()?).args(flags.split(' '));
    eprintln!("$ {}", shell::line(&command));
    shell::text(&mut command)
}

/// Returns the numbers in each line that begins with `prefix` and has `N` of them.
fn numbers<const N: usize>(report: &str, prefix: &str) -> Vec<[f64; N]> {
    let numbers = |line: &str| line.split(' ').filter_map(|word| word.parse().ok()).collect::<Vec<f64>>();
    report.lines().filter_map(|line| numbers(line.strip_prefix(prefix)?).try_into().ok()).collect()
}

fn quantiles(name: &str, report: &str, figures: &mut Figures) -> TaskResult {
    let [[_, median, p90, longest]] = numbers(report, "time without successful writes:")[..] else {
        return failed(format!("the report of the torture has no quantiles:\n{report}"));
    };
    for (quantile, seconds) in [("median", median), ("p90", p90), ("longest", longest)] {
        figures.add(&format!("{name}.{quantile}_ms"), (seconds * 1000.0).round());
    }
    Ok(())
}

fn changes(report: &str, figures: &mut Figures) -> TaskResult {
    let changes = numbers(report, "from ");
    for (name, grows) in [("add", true), ("remove", false)] {
        let times = changes.iter().filter(|[before, after, _, _]| (after > before) == grows);
        let longest =
            times.map(|[_, _, took, pause]| (*took, *pause)).reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)));
        let Some((took, pause)) = longest else {
            return failed(format!("the report of the torture has no time to {name} a replica:\n{report}"));
        };
        figures.add(&format!("members.{name}_ms"), (took * 1000.0).round());
        figures.add(&format!("members.{name}_pause_ms"), (pause * 1000.0).round());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reports_of_the_torture_are_parsed() {
        let report = "\
time without successful writes: shortest 0.201 s, median 0.380 s, p90 0.510 s, longest 0.840 s
from 1 to 2 voters in 1.400 s; longest time without a write 0.100 s
from 2 to 3 voters in 1.000 s; longest time without a write 0.513 s
from 3 to 2 voters in 0.050 s; longest time without a write 0.136 s
";
        let mut figures = Figures::default();
        quantiles("failover", report, &mut figures).and_then(|()| changes(report, &mut figures)).unwrap();
        let expected = serde_json::json!({
            "failover.median_ms": 380.0, "failover.p90_ms": 510.0, "failover.longest_ms": 840.0,
            "members.add_ms": 1400.0, "members.add_pause_ms": 513.0,
            "members.remove_ms": 50.0, "members.remove_pause_ms": 136.0,
        });
        assert_eq!(serde_json::Value::Object(figures.medians(|_| true)), expected);
        assert!(quantiles("failover", "", &mut figures).is_err() && changes("", &mut figures).is_err());
    }
}
