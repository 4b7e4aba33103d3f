//! Selects the faults that most likely matter, where there is no room for all. Only shrinking can prove that they do.

use crate::model::faults::{FaultCourse, InjectedFault};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Fault, Nanos};
use std::mem::discriminant;
use std::ops::RangeInclusive;

/// The length of a typical timeout, against which delays, outages and errors of clocks are measured.
const TIMEOUT: f64 = 0.3e9;
/// The time from the end of a fault to a clue after which their relation counts half.
const HALF_DISTANCE: f64 = 2e9;
/// The factor for a fault that was in effect while something failed or was slow.
const TROUBLE: f64 = 3.0;
/// The closeness of a fault to no clue. It may still have acted through other nodes.
const UNRELATED: f64 = 0.1;
/// The factor by which a selected fault lowers others of its kind on its node, so that dozens of crashes hide no clock step.
const REPETITION: f64 = 0.6;

/// Something that belongs to a failure: a request, a printed line, or the violation itself.
pub struct FailureClue {
    /// The nodes that took part; empty if they are not known.
    pub nodes: Vec<u8>,
    /// When it was under way.
    pub during: RangeInclusive<Nanos>,
    /// Whether it failed or was slow.
    pub is_troubled: bool,
    /// How certainly it belongs to the failure, from 0 to 1.
    pub weight: f64,
}

/// Returns how much a fault disturbs a program, from 0 to 1.
fn severity(fault: &InjectedFault) -> f64 {
    let size = |nanos: Nanos| nanos as f64 / (nanos as f64 + TIMEOUT);
    let share = |ppm: u32| (f64::from(ppm) / 1e6).sqrt();
    let length = size(fault.end - fault.at).sqrt();
    match &fault.what {
        Fault::Step { by, .. } => size(by.unsigned_abs()),
        Fault::Drift { drift, .. } => size(drift.unsigned_abs()),
        Fault::Slow { turn, .. } => length * size(*turn).sqrt(),
        Fault::Degrade { network, .. } => {
            let delay = size(network.latency_max).max(share(network.tail) * size(network.tail_max));
            length * delay.max(share(network.loss.max(network.duplication).max(network.corruption)))
        }
        Fault::DiskDegrade { disk, .. } => {
            let delay = size(disk.sync_max.max(disk.write_max)).max(share(disk.stall) * size(disk.stall_max));
            let errors = [
                disk.sync_failure,
                disk.write_error,
                disk.no_space,
                disk.read_error,
                disk.lost_write,
                disk.misdirected,
            ];
            length * errors.into_iter().map(share).fold(delay, f64::max)
        }
        _ if fault.course == FaultCourse::Crash || fault.end == fault.at => 1.0,
        _ => length,
    }
}

fn closeness(fault: &InjectedFault, clue: &FailureClue) -> f64 {
    let involves = |node: u8| clue.nodes.is_empty() || clue.nodes.contains(&node);
    let is_on_path = match fault.what {
        Fault::Sever { from, to, .. } | Fault::Flap { from, to, .. } | Fault::Clog { from, to, .. } => {
            involves(from) || involves(to)
        }
        _ => fault.target.is_none_or(involves),
    };
    match clue.during.start().saturating_sub(fault.end) {
        _ if !is_on_path || fault.at > *clue.during.end() => 0.0,
        0 if clue.is_troubled => clue.weight * TROUBLE,
        distance => clue.weight / (1.0 + distance as f64 / HALF_DISTANCE),
    }
}

/// Whether two faults differ only in their nodes and numbers.
pub(crate) fn is_same_kind(one: &Fault, other: &Fault) -> bool {
    match (one, other) {
        (Fault::Strike(one), Fault::Strike(other)) => {
            discriminant(&one.effect) == discriminant(&other.effect)
        }
        (Fault::Program { fault: one, .. }, Fault::Program { fault: other, .. }) => {
            discriminant(one) == discriminant(other)
        }
        (one, other) => discriminant(one) == discriminant(other),
    }
}

fn is_alike(one: &InjectedFault, other: &InjectedFault) -> bool {
    one.target == other.target && is_same_kind(&one.what, &other.what)
}

/// Returns the `most` faults that are most severe and closest to the clues, in the order of time.
pub(crate) fn most_relevant<'a>(
    faults: &'a [InjectedFault],
    clues: &[FailureClue],
    most: usize,
) -> Vec<&'a InjectedFault> {
    let rate = |fault| {
        let closest = clues.iter().map(|clue| closeness(fault, clue)).fold(0.0, f64::max);
        (severity(fault) * (UNRELATED + closest), fault)
    };
    let mut candidates =
        Vec::from_iter(faults.iter().filter(|fault| fault.course != FaultCourse::Heal).map(rate));
    let mut selected = Vec::new();
    while selected.len() < most {
        candidates.shared_sort_by(|(one, _), (other, _)| one.total_cmp(other));
        let Some((_, best)) = candidates.pop() else { break };
        for (score, _) in candidates.iter_mut().filter(|(_, other)| is_alike(best, other)) {
            *score *= REPETITION;
        }
        selected.push(best);
    }
    selected.shared_sort_by_key(|fault| (fault.at, fault.event));
    selected
}
