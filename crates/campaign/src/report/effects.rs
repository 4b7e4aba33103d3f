//! The counters of the world that stand for kinds of faults, with their everyday names.

use crate::engine::tally::{Frequency, Tally};
use seedfast_sim::Effect;
use seedfast_sim::sorting::SharedSort;
use std::cmp::Reverse;

/// The other counters are consequences of these, or also grow in a run without faults.
const KINDS: [(Effect, &str); 24] = [
    (Effect::Crash, "crashes"),
    (Effect::PowerLoss, "power losses"),
    (Effect::PartitionStopped, "partitions"),
    (Effect::Paused, "pauses"),
    (Effect::Slowed, "slow nodes"),
    (Effect::Lost, "lost messages"),
    (Effect::Late, "late messages"),
    (Effect::Duplicated, "duplicated messages"),
    (Effect::Corrupted, "corrupted messages"),
    (Effect::Starved, "losses of one kind of message"),
    (Effect::Clogged, "clogged links"),
    (Effect::Throttled, "narrow links"),
    (Effect::ClockStep, "clock jumps"),
    (Effect::Drift, "clock drift"),
    (Effect::Freeze, "frozen clocks"),
    (Effect::Torn, "torn writes"),
    (Effect::Stalled, "disk stalls"),
    (Effect::Hung, "hung disks"),
    (Effect::FailedSync, "failed syncs"),
    (Effect::WriteError, "failed writes"),
    (Effect::ReadError, "failed reads"),
    (Effect::DiskFull, "full disks"),
    (Effect::Damaged, "damaged disks"),
    (Effect::DeviceLost, "lost disks"),
];

/// Returns every kind of fault, beginning with the one that struck in the most seeds.
pub(super) fn by_frequency(tally: &Tally) -> Vec<(&'static str, Frequency)> {
    let frequency = |effect: Effect| tally.effects.get(effect.name()).copied().unwrap_or_default();
    let mut all = Vec::from(KINDS.map(|(effect, name)| (name, frequency(effect))));
    // Only the kernels of programs count these.
    all.extend(tally.effects.get("reset").map(|frequency| ("connection resets", *frequency)));
    all.shared_sort_by_key(|(_, frequency)| Reverse(frequency.seeds));
    all
}
