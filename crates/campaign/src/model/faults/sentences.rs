//! The wording of faults and of the conditions of a run, for reports, `shrink`, `why`, pictures and scripts.

use crate::base::duration::approximate;
use crate::base::text::count;
use seedfast_sim::deviation::{CrashSeverity, Deviation};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{
    Clock, Cut, Disk, Fault, Impairment, Loss, Nanos, Network, PlanExecutor, Ppm, ProgramFault, Scenario,
    Schedule, Target, signal_name, strike_sentence, with_reasons,
};

/// Latencies and errors of clocks below this are not worth a mention.
pub(crate) const NOTICEABLE: Nanos = 5_000_000;

/// Describes the faults of one run with the names of its hosts.
pub struct FaultWording<'a> {
    /// The names of the nodes, and then those of the clients.
    names: Vec<String>,
    /// What runs the programs; `None` for a protocol.
    pub(crate) executor: Option<&'a dyn PlanExecutor>,
    /// The protocol's names for its kinds of messages, as far as a run has shown them.
    pub(crate) message_names: Vec<(u8, String)>,
}

impl<'a> FaultWording<'a> {
    /// Completes the names that a scenario gives to its nodes.
    pub fn new(scenario: &'a dyn Scenario, schedule: &Schedule) -> Self {
        let mut names = scenario.node_names();
        names.truncate(schedule.nodes.into());
        names.extend((names.len()..schedule.nodes.into()).map(|node| format!("n{node}")));
        names.extend((0..schedule.clients).map(|client| format!("c{client}")));
        FaultWording { names, executor: scenario.executor(), message_names: Vec::new() }
    }

    pub(crate) fn of(&self, endpoint: u8) -> &str {
        self.names.get(usize::from(endpoint)).map_or("an unknown host", String::as_str)
    }

    fn link(&self, from: u8, to: u8) -> String {
        format!("from {} to {}", self.of(from), self.of(to))
    }

    /// Describes a fault as its schedule has it, in one line.
    pub fn of_planned(&self, fault: &Fault) -> String {
        let node = if let Some(Target::Node(node)) = fault.target() { Some(node) } else { None };
        self.sentence(fault, node)
    }

    /// Describes a fault of a node in one line. Without a run, the node in focus is not known.
    pub(super) fn sentence(&self, fault: &Fault, node: Option<u8>) -> String {
        let host = node.map_or("the node in focus", |node| self.of(node));

        let sentence = match fault {
            Fault::Strike(strike) => match strike.effect {
                // The supervisor's delay before a restart may be longer.
                StrikeEffect::Kill { lasts: lasts @ 1.. } => {
                    let what = format!("{host} is killed and stays down for at least {}", approximate(lasts));
                    with_reasons(what, strike, host, approximate)
                }
                _ => {
                    let strike = self.with_message_name(strike);
                    strike_sentence(&strike, &self.names, &|part| self.of_planned(part), approximate)
                }
            },
            Fault::Deviation { deviation, .. } => self.deviation(*deviation, host),
            Fault::Program { fault, .. } => self.of_program(fault, node, host),
            plain => self.plain(plain, host),
        };
        // Paths and commands are the user's, and the sentence becomes a comment in bundles, scripts and tests.
        sentence.replace(char::is_control, " ")
    }

    /// Names the message that a trigger has waited for. Plans and traces store its number if the sender gave no name.
    fn with_message_name(&self, strike: &PlannedStrike) -> PlannedStrike {
        let mut strike = strike.clone();
        if let Some(moment) = &mut strike.moment
            && let Some(rest) = moment.event.strip_prefix("sends a message of kind ")
            && let Some(kind) = rest.split(' ').next()
            && let Some(name) = kind.parse().ok().and_then(|kind| self.message_name(kind))
        {
            moment.event = format!("sends {name}{}", &rest[kind.len()..]);
        }
        strike
    }

    fn message_name(&self, kind: u8) -> Option<&str> {
        self.message_names.iter().find(|(named, _)| *named == kind).map(|(_, name)| name.as_str())
    }

    fn of_program(&self, fault: &ProgramFault, node: Option<u8>, host: &str) -> String {
        let receives = |signal: u8| format!("{host} receives {}", signal_name(signal.into()));
        match fault {
            ProgramFault::Terminate => match self.executor.zip(node) {
                Some((executor, node)) => receives(executor.stop_signal_of(node)),
                None => format!("{host} receives its stop signal"),
            },
            ProgramFault::Signal { number } => receives(*number),
            ProgramFault::CrashInWrite(crash) => {
                let start = if crash.is_for_next_start { " after a restart" } else { "" };
                format!("{host} {} while it changes files{start}", crashes(crash.loss))
            }
            ProgramFault::CrashAtPoint { severity, point, .. } => {
                format!("{host} {} at its crash point {point}", crashes_with(*severity))
            }
            ProgramFault::OfferCrashPoints => "the servers list their crash points".to_owned(),
            ProgramFault::Request(deviation) => deviation.clause(&self.names),
            ProgramFault::LastCrashPoint => format!("{host} reaches its last crash point"),
            ProgramFault::Preemption { switch, remark } if remark.is_empty() => {
                format!("preempt a thread of {host} for {}", approximate(switch.hold))
            }
            ProgramFault::Preemption { remark, .. } => remark.clone(),
        }
    }

    // `Fault` is non-exhaustive, so this lint takes the place of the compiler's demand for a sentence.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn plain(&self, fault: &Fault, host: &str) -> String {
        let disk = |device| match device {
            0 => format!("the disk of {host}"),
            _ => format!("device {device} of {host}"),
        };
        let lasts = match fault.lasts() {
            Some(0) => " for an instant".to_owned(),
            Some(lasts) => format!(" for {}", approximate(lasts)),
            None => String::new(),
        };
        match fault {
            Fault::Crash { loss, cut, .. } => {
                let moment = match cut {
                    Cut::AfterWrite => " with a write in flight",
                    Cut::Tear => " in the middle of a write",
                    Cut::Now | Cut::AfterOutput(_) | Cut::Drawn => "",
                };
                format!("{host} {}{moment}", crashes(*loss))
            }
            Fault::Restart { node } => format!("{} is started", self.of(*node)),
            Fault::Pause { sampled: true, .. } if self.executor.is_none() => {
                format!("{host} is paused{lasts}, right after reading its clock")
            }
            Fault::Pause { .. } => format!("{host} is paused{lasts}"),
            Fault::Slow { turn, .. } => {
                format!("{host} is slow{lasts}: each step takes {}", approximate(*turn))
            }
            Fault::Partition { groups, .. } => format!("the network is split{lasts}: {}", self.sides(groups)),
            Fault::Isolate { clients_too: true, .. } => format!("{host} is cut off from all others{lasts}"),
            Fault::Isolate { .. } => format!("{host} is cut off from the other nodes{lasts}"),
            Fault::Sever { from, to, .. } => {
                format!("all traffic {} is dropped{lasts}", self.link(*from, *to))
            }
            Fault::Flap { from, to, period, .. } => {
                format!(
                    "the link {} goes down or up every {}{lasts}",
                    self.link(*from, *to),
                    approximate(*period)
                )
            }
            Fault::Clog { from, to, .. } => {
                format!("all traffic {} is held back{lasts}", self.link(*from, *to))
            }
            Fault::Degrade { from, to, network, .. } => {
                let from = from.map(|from| format!(" from {}", self.of(from))).unwrap_or_default();
                let to = to.map(|to| format!(" to {}", self.of(to))).unwrap_or_default();
                format!("the network{from}{to} changes{lasts}: {}", of_network(network, 0).join(", "))
            }
            Fault::Starve { message, to, .. } => {
                let to = to.map(|to| format!(" to {}", self.of(to))).unwrap_or_default();
                match self.message_name(*message) {
                    Some(name) => format!("all `{name}` messages{to} are lost{lasts}"),
                    None => format!("all messages of kind {message}{to} are lost{lasts}"),
                }
            }
            Fault::Drift { drift, .. } => format!("the clock of {host} runs {}", pace(*drift)),
            Fault::Step { by, .. } => {
                let direction = if *by < 0 { "back" } else { "ahead" };
                format!("the wall clock of {host} jumps {} {direction}", approximate(by.unsigned_abs()))
            }
            Fault::Freeze { .. } => format!("the clock of {host} stands still{lasts}"),
            Fault::DiskDegrade { disk, .. } => {
                format!("the disk of {host} changes{lasts}: {}", of_disk(disk, 0).join(", "))
            }
            Fault::FailSync { device, .. } => format!("a sync fails on {}", disk(*device)),
            Fault::FailWrite { device, .. } => format!("a write fails on {}", disk(*device)),
            Fault::LoseWrite { device, .. } => format!("{} silently drops its next write", disk(*device)),
            Fault::Misdirect { device, .. } => {
                format!("{} puts its next write in the wrong place", disk(*device))
            }
            Fault::DiskFull { device, .. } => format!("{} is full{lasts}", disk(*device)),
            Fault::Unreadable { device, .. } => format!("a part of {} is unreadable{lasts}", disk(*device)),
            Fault::Rot { device, .. } => format!("bits flip on {}", disk(*device)),
            Fault::LoseDevices { .. } => format!("{host} loses its disk"),
            Fault::Impair { how, .. } => format!("{host} {}{lasts}", self.impairment(*how)),
            Fault::Control { command, .. } => format!("{host} receives the command `{command}`"),
            Fault::Heal => "the faults end".to_owned(),
            Fault::Strike(_) | Fault::Deviation { .. } | Fault::Program { .. } => self.of_planned(fault),
            _ => fault.to_string(),
        }
    }

    fn sides(&self, groups: &[Vec<u8>]) -> String {
        let side =
            |group: &Vec<u8>| Vec::from_iter(group.iter().map(|endpoint| self.of(*endpoint))).join(", ");
        let listed = groups.concat();
        // An endpoint in no group is alone.
        let alone = self.names.iter().zip(0..).filter(|(_, endpoint)| !listed.contains(endpoint));
        let sides = groups.iter().filter(|group| !group.is_empty()).map(side);
        Vec::from_iter(sides.chain(alone.map(|(name, _)| name.clone()))).join(" | ")
    }

    fn impairment(&self, how: Impairment) -> String {
        match how {
            Impairment::CannotReceiveFrom(other) => format!("cannot receive from {}", self.of(other)),
            Impairment::CutOffFrom(other) => format!("is cut off from {}", self.of(other)),
            Impairment::FarAway { latency, .. } => {
                format!("has slow links with a latency of {}", approximate(latency))
            }
            _ => how.to_string(),
        }
    }

    fn deviation(&self, deviation: Deviation, host: &str) -> String {
        match deviation {
            Deviation::Message { from, to, delay: None, .. } => {
                format!("a message {} is lost", self.link(from, to))
            }
            Deviation::Message { from, to, delay: Some(delay), .. } => {
                format!("a message {} arrives {} late", self.link(from, to), approximate(delay))
            }
            Deviation::Duplicate { from, to, delay, .. } => {
                format!("a message {} arrives again {} later", self.link(from, to), approximate(delay))
            }
            Deviation::Timer { id, .. } => format!("timer {id} of {host} fires early"),
            Deviation::Crash { severity, .. } => format!("{host} {}", crashes_with(severity)),
            _ => deviation.to_string(),
        }
    }

    /// Describes what is wrong with the network, the disks and the clocks from the start of a run.
    pub(crate) fn conditions(&self, schedule: &Schedule) -> Vec<String> {
        let mut all =
            [of_network(&schedule.network, NOTICEABLE), of_disk(&schedule.disk, NOTICEABLE)].concat();
        let clocks = schedule.clocks.iter().zip(&self.names);
        // The clock that is furthest off stands for all.
        let others = |error: fn(&Clock) -> i64| match schedule
            .clocks
            .iter()
            .filter(|clock| error(clock).unsigned_abs() >= NOTICEABLE)
            .count()
        {
            0 | 1 => String::new(),
            all => format!(" (the worst of {all})"),
        };
        if let Some((clock, host)) = clocks.clone().max_by_key(|(clock, _)| clock.wall_offset.unsigned_abs())
            && clock.wall_offset.unsigned_abs() >= NOTICEABLE
        {
            let side = if clock.wall_offset < 0 { "behind" } else { "ahead" };
            all.push(format!(
                "the wall clock of {host} is {} {side}{}",
                approximate(clock.wall_offset.unsigned_abs()),
                others(|clock| clock.wall_offset)
            ));
        }
        if let Some((clock, host)) = clocks.max_by_key(|(clock, _)| clock.drift.unsigned_abs())
            && clock.drift.unsigned_abs() >= NOTICEABLE
        {
            all.push(format!(
                "the clock of {host} runs {}{}",
                pace(clock.drift),
                others(|clock| clock.drift)
            ));
        }
        all
    }
}

fn crashes(loss: Loss) -> &'static str {
    if loss == Loss::Power { "loses power" } else { "is killed" }
}

fn crashes_with(severity: CrashSeverity) -> String {
    let writes = match severity {
        CrashSeverity::Power => " and all unsynced writes",
        CrashSeverity::Tear => " and some unsynced writes",
        _ => "",
    };
    format!("{}{writes}", crashes(severity.loss()))
}

/// Formats parts per million as a percentage with two significant digits.
pub(crate) fn share(parts: u64) -> String {
    let unit = 10_u64.pow(parts.max(10).ilog10() - 1);
    format!("{} %", (parts / unit * unit) as f64 / 1e4)
}

fn pace(drift: i64) -> String {
    format!("{} {}", share(drift.unsigned_abs().div_ceil(1000)), if drift < 0 { "slow" } else { "fast" })
}

fn chances(all: &[(Ppm, &str)]) -> Vec<String> {
    let possible = all.iter().filter(|(parts, _)| *parts > 0);
    possible.map(|(parts, what)| format!("{} {what}", share((*parts).into()))).collect()
}

/// Lists the flaws of a network, and its latency if that reaches `least`.
pub(crate) fn of_network(network: &Network, least: Nanos) -> Vec<String> {
    let mut flaws = chances(&[
        (network.loss, "lost"),
        (network.duplication, "duplicated"),
        (network.reordering, "reordered"),
        (network.corruption, "corrupted"),
        (network.tail, &format!("up to {} late", approximate(network.tail_max))),
    ]);
    if let Some(first) = flaws.first_mut() {
        *first = first.replacen('%', "% of messages are", 1);
    }
    if network.latency_max >= least {
        flaws.push(format!("a message takes up to {}", approximate(network.latency_max)));
    }
    if network.throttle > 0 {
        flaws.push(format!("a link carries {} a second", count(network.throttle, "byte")));
    }
    flaws
}

/// Lists the flaws of a disk, and the duration of a sync if that reaches `least`.
pub(crate) fn of_disk(disk: &Disk, least: Nanos) -> Vec<String> {
    let mut flaws = chances(&[
        (disk.stall, &format!("of disk operations stall for up to {}", approximate(disk.stall_max))),
        (disk.sync_failure, "of syncs fail"),
        (disk.write_error, "of writes fail"),
        (disk.no_space, "of writes find the disk full"),
        (disk.read_error, "of reads fail"),
        (disk.lost_write, "of writes are silently dropped"),
        (disk.misdirected, "of writes go to the wrong place"),
    ]);
    let longest = disk.sync_max.max(disk.write_max);
    if longest >= least {
        flaws.push(format!("a write or sync takes up to {}", approximate(longest)));
    }
    flaws
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_have_host_names_and_everyday_units() {
        let names = ["api-0", "db-0", "c0"].map(String::from).into();
        let wording = FaultWording { names, executor: None, message_names: Vec::new() };
        let network = Network { loss: 25_432, duplication: 9, ..Network::lan() };
        let crash =
            |severity| Fault::from(Deviation::Crash { node: 1, skip: 0, outputs: 0, severity, downtime: 1 });
        for (fault, expected) in [
            (crash(CrashSeverity::Process), "db-0 is killed"),
            (crash(CrashSeverity::Tear), "db-0 loses power and some unsynced writes"),
            (
                Fault::Control { target: Target::Focus, command: "signal 9 # a\nb".into() },
                "the node in focus receives the command `signal 9 # a b`",
            ),
            (
                Fault::Pause { target: Target::Node(1), lasts: 1_114_000_000, sampled: false },
                "db-0 is paused for 1.11 s",
            ),
            (
                Fault::Partition { groups: vec![vec![0, 2]], lasts: None },
                "the network is split: api-0, c0 | db-0",
            ),
            (
                Fault::Drift { target: Target::Node(0), drift: -50_000_000 },
                "the clock of api-0 runs 5 % slow",
            ),
            (
                Fault::Degrade { from: None, to: Some(1), network, lasts: 20_000_000 },
                "the network to db-0 changes for 20 ms: 2.5 % of messages are lost, 0.0009 % duplicated, a message \
                 takes up to 500 µs",
            ),
        ] {
            assert_eq!(wording.of_planned(&fault), expected);
        }
    }
}
