//! Formats a case as lines: one for each fault, with its effect in the run, and one for each setting that differs from
//! that of a calm run.

use super::case::{CALM_NETWORK, Trial, calm_disk, time};
use crate::explain::faults;
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault, RunPeriods, sentences};
use crate::model::{self, RunFact, TurnInput};
use seedfast_boundary::Media;
use seedfast_sim::trace::{Actor, ImageWrite};
use seedfast_sim::{
    Clock, Cut, Disk, Fault, Nanos, Network, PlanKey, PlanNumbers, Scenario, Schedule, Timed,
};
use std::collections::BTreeMap;

/// Returns a line for every fault of a case; `trace` is that of its run.
pub(crate) fn faults(scenario: &dyn Scenario, case: &Trial, trace: &[u8]) -> Vec<String> {
    let schedule = &case.plan.schedule;
    let wording = FaultWording::new(scenario, schedule);
    let injected = RunPeriods::of(schedule, trace, &wording).faults;
    // Turns and devices mean nothing to the author of a program.
    let details =
        if scenario.executor().is_none() { crash_details(&injected, trace) } else { BTreeMap::new() };
    let line = |(index, timed): (usize, &Timed)| {
        let fault = injected.iter().find(|fault| fault.index == index);
        if faults::is_placed(scenario, timed) {
            return wording.of_planned(&timed.fault);
        }
        let mut text = fault.map_or_else(|| wording.of_planned(&timed.fault), |fault| fault.label(timed.at));
        if fault.is_some_and(|fault| fault.course == FaultCourse::Crash && fault.end == Nanos::MAX) {
            text += "; the node stays down";
        }
        text.extend(details.get(&index).map(|details| format!(" ({})", details.join(", "))));
        format!("t={} {text}", time(timed.at))
    };
    schedule.faults.iter().enumerate().map(line).collect()
}

/// The progress of a node.
#[derive(Default)]
struct NodeProgress<'a> {
    turns: u64,
    /// Number of effects in the present turn.
    effects: u64,
    /// The crash that waits for its place in a turn, or that fell last.
    crash: Option<&'a InjectedFault>,
    /// The types of its devices.
    media: Vec<Media>,
}

/// Describes where each crash fell and what the devices kept, by its index in the schedule.
fn crash_details(injected: &[InjectedFault], trace: &[u8]) -> BTreeMap<usize, Vec<String>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    let mut nodes = BTreeMap::<u8, NodeProgress<'_>>::new();
    for event in model::read(trace) {
        if let RunFact::Fault { target: Some(node) } = event.fact
            && let Some(fault) = injected.iter().find(|fault| fault.event == event.index)
            && fault.course == FaultCourse::Crash
        {
            nodes.entry(node).or_default().crash = Some(fault);
        }
        let Actor::Node(number) = event.who else { continue };
        let node = nodes.entry(number).or_default();
        if let Some((detail, crash)) = follow(&event.fact, node).zip(node.crash)
            && crash.at == event.at
        {
            found.entry(crash.index).or_default().push(detail);
        }
    }
    found
}

/// Counts an event of a node, and returns what it shows of a crash.
fn follow(fact: &RunFact<'_>, node: &mut NodeProgress<'_>) -> Option<String> {
    match fact {
        RunFact::Turn { input, .. } => {
            node.turns += 1;
            node.effects = 0;
            if let TurnInput::Start(devices) = input {
                node.turns = 1;
                node.media = devices.iter().map(|device| device.media).collect();
            }
        }
        RunFact::Observe { .. } => {}
        _ if fact.is_output() => node.effects += 1,
        RunFact::Stop { .. } => {
            let is_between_turns =
                matches!(node.crash?.what, Fault::Crash { cut: Cut::Now, .. } | Fault::LoseDevices { .. });
            return (!is_between_turns)
                .then(|| format!("down after output {} of turn {}", node.effects, node.turns));
        }
        RunFact::Image { device, writes, .. } => {
            let is_nvm = node.media.get(usize::from(*device)) == Some(&Media::Nvm);
            return kept(writes, if is_nvm { "words" } else { "sectors" });
        }
        _ => {}
    }
    None
}

/// Maximum number of writes that are described one by one.
const WRITES: usize = 3;

/// Describes what is left of writes that were not durable; `units` is the name of the device's atomic units.
fn kept(writes: &[ImageWrite<'_>], units: &str) -> Option<String> {
    let survived = |write: &ImageWrite<'_>| {
        let is_kept = |unit: u32| write.survived[unit as usize / 8] >> (unit % 8) & 1 == 1;
        (0..write.units).filter(|unit| is_kept(*unit)).collect::<Vec<_>>()
    };
    let counts: Vec<usize> = writes.iter().map(|write| survived(write).len()).collect();
    let all = writes.iter().zip(&counts).filter(|(write, count)| write.units as usize == **count).count();
    let none = counts.iter().filter(|count| **count == 0).count();
    let of = |count: usize| if count == 1 { "write".to_owned() } else { format!("{count} writes") };
    if writes.is_empty() {
        return None;
    }
    if none == writes.len() {
        return Some(format!("keeping nothing of the last {}", of(writes.len())));
    }
    if all == writes.len() {
        return Some(format!("keeping the last {}", of(writes.len())));
    }
    if writes.len() > WRITES {
        let torn = writes.len() - all - none;
        return Some(format!("keeping {all} of the last {} writes and parts of {torn} more", writes.len()));
    }
    let describe = |write: &ImageWrite<'_>| {
        format!("{units} 0b{} of {} at {}", survived_bits(write), write.units, write.at)
    };
    Some(format!("keeping {}", writes.iter().map(describe).collect::<Vec<_>>().join(" and ")))
}

/// Formats the first 64 units as binary digits, 1 for each that survived. As in numbers, the first unit is the last
/// digit.
fn survived_bits(write: &ImageWrite<'_>) -> String {
    let bit = |unit: u32| if write.survived[unit as usize / 8] >> (unit % 8) & 1 == 1 { '1' } else { '0' };
    (0..write.units.min(64)).rev().map(bit).collect()
}

/// Returns a line for every setting of a case that differs from that of a calm run. `describe` words its numbers.
pub(crate) fn settings(
    case: &Trial,
    calm: &PlanNumbers,
    describe: fn(&PlanKey, u64) -> Option<String>,
) -> Vec<String> {
    let Schedule { network, disk, turns, clocks, .. } = &case.plan.schedule;
    let mut lines = Vec::new();
    for (name, value) in case.plan.numbers_by_name() {
        if *value != calm.get(name).copied().unwrap_or_default() {
            lines.extend(describe(name, *value).map(|text| format!("workload: {text}")));
        }
    }
    lines.extend(of_network(network).into_iter().map(|line| format!("network: {line}")));
    lines.extend(of_disk(disk).into_iter().map(|line| format!("devices: {line}")));
    if case.plan.schedule.halt_on_panic {
        lines.push("processes: halt when they panic".to_owned());
    }
    if let Some(after) = case.plan.schedule.restart_halted_after {
        lines.push(format!("processes: restart {} after a halt", time(after)));
    }
    if turns.burst > 0 {
        lines.push(format!("bursts: {} ppm, up to {}", turns.burst, time(turns.burst_max)));
    }
    for (node, Clock { monotonic_offset, wall_offset, drift }) in clocks.iter().enumerate() {
        if *monotonic_offset != 0 {
            lines.push(format!("clocks of n{node}: monotonic from {}", time(*monotonic_offset)));
        }
        if *wall_offset != 0 {
            lines.push(format!("clocks of n{node}: wall {wall_offset:+} ns"));
        }
        if *drift != 0 {
            lines.push(format!("clocks of n{node}: {drift:+} ppb"));
        }
    }
    lines
}

/// Describes a range of times, unless it is always the calm time.
fn range(name: &str, (least, most): (u64, u64), calm: u64) -> Option<String> {
    if least != most {
        return Some(format!("{name} {} to {}", time(least), time(most)));
    }
    (least != calm).then(|| format!("{name} always {}", time(least)))
}

fn of_network(network: &Network) -> Vec<String> {
    let latency = range("latency", (network.latency_min, network.latency_max), CALM_NETWORK.latency_min);
    latency.into_iter().chain(sentences::of_network(network, Nanos::MAX)).collect()
}

fn of_disk(disk: &Disk) -> Vec<String> {
    let (d, calm) = (disk, calm_disk());
    let mut lines = Vec::new();
    lines.extend(range("write", (d.write_min, d.write_max), calm.write_min));
    lines.extend(range("sync", (d.sync_min, d.sync_max), calm.sync_min));
    lines.extend(sentences::of_disk(disk, Nanos::MAX));
    if d.caches != calm.caches {
        lines.push(format!("caches {:?}", d.caches));
    }
    if d.atlas != calm.atlas {
        lines.push(format!("damage may affect {:?}", d.atlas));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(units: u32, survived: &[u8]) -> ImageWrite<'_> {
        let op = seedfast_boundary::OperationId { incarnation: seedfast_boundary::Incarnation(1), number: 1 };
        ImageWrite { op, step: 0, at: 4096, units, survived }
    }

    #[test]
    fn writes_that_survived_a_power_loss_are_summarised() {
        let all = |writes: &[ImageWrite<'_>]| kept(writes, "words").unwrap_or_default();
        assert_eq!(all(&[]), "");
        assert_eq!(all(&[write(2, &[0])]), "keeping nothing of the last write");
        assert_eq!(all(&[write(2, &[3]), write(1, &[1])]), "keeping the last 2 writes");
        assert_eq!(all(&[write(2, &[1])]), "keeping words 0b01 of 2 at 4096");
        let many = [write(1, &[1]), write(1, &[0]), write(2, &[2]), write(1, &[0])];
        assert_eq!(all(&many), "keeping 1 of the last 4 writes and parts of 1 more");
    }
}
