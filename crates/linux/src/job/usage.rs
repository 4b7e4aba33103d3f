//! Where the CPU time of a slow campaign goes, and what reduces it. What is measured enters no trace, verdict or saved
//! result.

use seedfast_campaign::text::{count, grouped};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A campaign is slow if its runs have taken this long together, and this long on average.
const SLOW_TOTAL: Duration = Duration::from_secs(10);
const SLOW_RUN: Duration = Duration::from_millis(300);
/// Maximum number of programs that are listed.
const MOST_PROGRAMS: usize = 4;
/// Faults restart a server less often than this in an average run, so more restarts are its own.
const CRASH_LOOP_RESTARTS: u64 = 20;

/// What the instances of one program have used.
#[derive(Clone, Default)]
pub(super) struct ProgramUsage {
    /// Whether the program starts during the boot.
    pub(super) is_server: bool,
    /// The time of its turns, which includes their system calls.
    pub(super) time: Duration,
    /// Number of its starts.
    pub(super) starts: u64,
    /// Number of starts that the boots account for.
    pub(super) boot_starts: u64,
}

/// What the runs of a scenario have used. A job always computes, so shares of its time are shares of its CPU time.
#[derive(Clone, Default)]
pub(super) struct RunUsage {
    /// Number of runs, for any purpose.
    pub(super) runs: u64,
    /// Number of times that the cluster has booted.
    pub(super) boots: u64,
    /// The time of all runs.
    pub(super) time: Duration,
    /// The part of it that boots took.
    pub(super) boot_time: Duration,
    /// The programs by their names.
    pub(super) programs: BTreeMap<&'static str, ProgramUsage>,
}

/// Returns the usage of all scenarios, by their names.
fn usages() -> MutexGuard<'static, BTreeMap<&'static str, RunUsage>> {
    static USAGES: Mutex<BTreeMap<&str, RunUsage>> = Mutex::new(BTreeMap::new());
    USAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds to the usage of a scenario.
pub(super) fn charge(scenario: &'static str, add: impl FnOnce(&mut RunUsage)) {
    add(usages().entry(scenario).or_default());
}

/// Formats the usage of a scenario, if it is slow or `is_verbose`. Returns `None` if it has not run.
pub(crate) fn note_on(scenario: &str, is_verbose: bool) -> Option<String> {
    usages().get(scenario).map(|usage| note(scenario, usage, is_verbose))
}

fn note(scenario: &str, usage: &RunUsage, is_verbose: bool) -> String {
    let is_slow = usage.time >= SLOW_TOTAL.max(SLOW_RUN.mul_f64(usage.runs as f64));
    if !is_slow && !is_verbose {
        return String::new();
    }
    let percent = |time: Duration| time.as_nanos() * 100 / usage.time.as_nanos().max(1);
    let mut programs = Vec::from_iter(&usage.programs);
    programs.sort_by_key(|(_, program)| Reverse(program.time));
    let mut text = format!(
        "  CPU time     of {scenario}, in {} with {} ({} % for booting):\n",
        count(usage.runs, "run"),
        count(usage.boots, "boot"),
        percent(usage.boot_time)
    );
    for (name, program) in programs.iter().take(MOST_PROGRAMS) {
        text += &format!(
            "  {:>15} %  {name}, started {}\n",
            percent(program.time),
            count(program.starts, "time")
        );
    }
    let own = usage.time.saturating_sub(programs.iter().map(|(_, program)| program.time).sum());
    text += &format!("  {:>15} %  Seedfast: new jobs, checkpoints, network, judges\n", percent(own));
    if let Some((name, program)) = programs.first().filter(|_| is_slow) {
        text += &format!("  to speed up  {}\n", advice(usage, own, name, program));
    }
    text + "\n"
}

/// Returns the remedy for the largest cost. `program` is the most expensive one, and `own` the time outside of all.
fn advice(usage: &RunUsage, own: Duration, name: &str, program: &ProgramUsage) -> String {
    let runs = usage.runs.max(1);
    let restarts = program.starts.saturating_sub(if program.is_server { program.boot_starts } else { runs });
    if restarts / runs >= CRASH_LOOP_RESTARTS {
        format!(
            "{name} restarts {} times a run, and may be in a crash loop: `replay --verbose --kind log` shows its output",
            grouped(restarts / runs)
        )
    } else if usage.boot_time > usage.time / 2 && usage.boots >= runs && runs > 2 {
        "every run boots the cluster: give the servers a `ready`, or set `boot_once = true`".to_owned()
    } else if usage.boot_time > usage.time / 2 {
        "each job boots once, so further seeds cost much less: run longer with --for".to_owned()
    } else if own > program.time {
        "each run restores the booted cluster and is judged: load less data in the boot, or run fewer operations".to_owned()
    } else if !program.is_server {
        format!("{name} works anew in every run: let it load and do less, and sleep between any retries")
    } else if restarts >= runs {
        format!(
            "make {name} start faster, or, if its recovery is not under test, set `spare = {{ {name:?} = [\"crashes\", \"power_losses\"] }}`"
        )
    } else {
        format!(
            "{name} is busy without restarts: send it fewer requests, or let it and its clients poll less often"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_follows_the_largest_cost() {
        let note_after = |change: fn(&mut RunUsage, &mut ProgramUsage)| {
            let mut usage =
                RunUsage { runs: 10, boots: 1, time: Duration::from_secs(20), ..RunUsage::default() };
            let mut db =
                ProgramUsage { is_server: true, time: Duration::from_secs(15), starts: 41, boot_starts: 1 };
            change(&mut usage, &mut db);
            usage.programs.extend([("api", ProgramUsage::default()), ("db", db)]);
            note("c.toml", &usage, false)
        };
        assert!(note_after(|_, _| ()).contains("75 %  db, started 41 times"));
        assert!(note_after(|_, _| ()).contains("make db start faster"));
        assert!(note_after(|_, db| db.starts = 301).contains("db restarts 30 times a run"));
        assert!(note_after(|_, db| db.starts = 2).contains("db is busy without restarts"));
        assert!(note_after(|_, db| db.is_server = false).contains("db works anew in every run"));
        assert!(note_after(|_, db| db.time /= 5).contains("load less data"));
        assert!(note_after(|all, _| all.boot_time = all.time).contains("run longer"));
        assert!(
            note_after(|all, _| (all.boot_time, all.boots) = (all.time, 10)).contains("`boot_once = true`")
        );
        assert_eq!(note_after(|all, _| all.runs = 1_000), "");
    }
}
