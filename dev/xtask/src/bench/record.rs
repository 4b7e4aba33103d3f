//! Measures the cost of the flight recorder: the same load alternately on replicas that do not record and on replicas
//! that all do.
//!
//! - `kv.record_cpu_ratio.64`: the processor time of all replicas for a put of 64 clients, with recorders over without;
//!   `kv.record_cpu_ratio.pipelined`: for a set of `redis-benchmark -P 64 -c 50`
//! - `kv.record_off_per_s...`, `kv.record_on_per_s...`, `kv.record_speed_ratio...`: commands per second, and with
//!   recorders over without
//! - `kv.record_off_cpu_us...`, `kv.record_on_cpu_us...`: both, in microseconds; `kv.record_thread_us...`: the part of
//!   the threads that write the recordings, which hardly depends on other load on the machine
//!
//! Processor time is a better measure than commands per second, because other load on the machine affects it less.

use super::clusters::Kv;
use super::figures::Figures;
use super::service::{Programs, pipelined, puts};
use crate::TaskResult;
use std::path::Path;

/// Prefix of the names of these figures.
pub(super) const FIGURES: &str = "kv.record";
/// The loads, by their names in the figures.
const LOADS: [&str; 2] = ["64", "pipelined"];
/// Number of times that each run measures both, one after the other.
const TURNS: u32 = 2;

/// Measures both alternately. `kv` must not be running, and is stopped again afterwards.
pub(super) fn measure(programs: &Programs, kv: &mut Kv, place: &Path, figures: &mut Figures) -> TaskResult {
    let recordings = place.join("recordings");
    let directory = recordings.display().to_string();
    for _ in 0..TURNS {
        let without = turn(programs, kv, &[])?;
        let with = turn(programs, kv, &["--record", &directory, "--record-limit", "8GiB"])?;
        // The recordings are not replayed, so failing to remove them does not affect the figures.
        let _ = std::fs::remove_dir_all(&recordings);
        for ((load, off), on) in LOADS.iter().zip(without).zip(with) {
            figures.add(&format!("{FIGURES}_off_cpu_us.{load}"), off.cpu_us);
            figures.add(&format!("{FIGURES}_on_cpu_us.{load}"), on.cpu_us);
            figures.add(&format!("{FIGURES}_thread_us.{load}"), on.recorder_us);
            figures.add(&format!("{FIGURES}_off_per_s.{load}"), off.per_s);
            figures.add(&format!("{FIGURES}_on_per_s.{load}"), on.per_s);
        }
    }
    Ok(())
}

/// Computes the figures that are derived from medians.
pub(super) fn compare(figures: &mut Figures) {
    for load in LOADS {
        let name = |what: &str| format!("{FIGURES}_{what}.{load}");
        figures.ratio(&name("cpu_ratio"), &name("on_cpu_us"), &name("off_cpu_us"));
        figures.ratio(&name("speed_ratio"), &name("on_per_s"), &name("off_per_s"));
    }
}

/// The processor time of all replicas for one command, and commands per second.
struct RecorderCost {
    cpu_us: f64,
    recorder_us: f64,
    per_s: f64,
}

/// Measures both loads on replicas with these options.
fn turn(programs: &Programs, kv: &mut Kv, options: &[&str]) -> TaskResult<Vec<RecorderCost>> {
    kv.start(options)?;
    // Warm up until every block of memory has been used once.
    puts(programs, &kv.leader()?, "resp", 64, 64, &[])?;
    let mut costs = Vec::new();
    for load in LOADS {
        let before = kv.spent()?;
        let per_s = match load {
            "64" => puts(programs, &kv.leader()?, "resp", 64, 64, &[])?["per_s"],
            _ => pipelined(&kv.leader()?, "set", 3)?,
        };
        let spent = kv.spent()?.since(&before);
        let (cpu_us, recorder_us) = (spent.cpu_us / spent.commands, spent.recorder_us / spent.commands);
        costs.push(RecorderCost { cpu_us, recorder_us, per_s });
    }
    kv.stop();
    Ok(costs)
}
