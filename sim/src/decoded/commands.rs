//! The text of control commands. Schedules and traces contain it, so it never changes.

use super::{AimedCrash, DecodedFault, SwitchTrigger, ThreadSwitch};
use crate::deviation::{CrashSeverity, Deviation};
use crate::schedule::{Fault, Loss, Nanos, Target, Timed};
use crate::strike::PlannedStrike;
use core::str::FromStr;

/// The beginning of the commands that the world executes itself.
const WORLD: &str = "world: ";
const STRIKE: &str = "world: strike ";
const REQUEST: &str = "at request ";
const REMARK: &str = " # ";

const DEVIATION_ADVICE: &str = "a deviation needs a numbered node as its target, and one of the forms `lose from A to B \
    skip N`, `delay from A to B skip N nanos T`, `fire timer ID` and `crash|power|tear skip N outputs N nanos T`";
const SWITCH_ADVICE: &str =
    "this is not a thread switch; write `preempt before|after N depth N pass N start N nanos N build N`";
const REQUEST_ADVICE: &str = "this is not a fault at a request; copy one from a bundle of `explore`";
const POINT_ADVICE: &str = "write `crash|power|tear at point N`, with N from 1";

impl DecodedFault {
    /// Decodes a fault of a cluster of programs.
    pub fn of(fault: &Fault) -> Self {
        match fault {
            Fault::Control { target, command } => Self::of_command(*target, command),
            _ => Self::Plain(fault.clone()),
        }
    }

    /// Decodes a fault of any other process, whose own commands may look like those for programs.
    pub fn of_process(fault: &Fault) -> Self {
        match fault {
            Fault::Control { command, .. } if !command.starts_with(WORLD) => Self::Command(command.clone()),
            _ => Self::of(fault),
        }
    }

    /// Decodes a command for a node that runs a program.
    pub fn of_command(target: Target, command: &str) -> Self {
        let node = if let Target::Node(node) = target { Some(node) } else { None };
        let malformed = |advice| Self::Malformed { command: command.to_owned(), advice };
        if let Some((node, strike)) = node.zip(PlannedStrike::of_command(command.as_bytes())) {
            // Code that handles only `Fault` may have changed the target.
            return Self::Strike(strike.aimed_at(node));
        }
        if let Some(text) = command.strip_prefix(WORLD) {
            let deviation = node.and_then(|node| parse_deviation(node, text));
            return deviation.map_or_else(|| malformed(DEVIATION_ADVICE), Self::Deviation);
        }
        if let Some(json) = command.strip_prefix(REQUEST) {
            return serde_json::from_str(json).map_or_else(|_| malformed(REQUEST_ADVICE), Self::Request);
        }
        let (text, remark) = command.split_once(REMARK).unwrap_or((command, ""));
        let remark = remark.to_owned();
        let words = Vec::from_iter(text.split(' ').take_while(|word| *word != "#"));
        let decoded = match words[..] {
            ["signal", signal] => match number(signal) {
                Some(15) => Some(Self::Terminate),
                Some(signal @ 1..=64) => Some(Self::Signal(signal)),
                _ => None,
            },
            ["kill", "after", ref rest @ ..] => parse_crash(Loss::Process, rest),
            ["power", "off", "after", ref rest @ ..] => parse_crash(Loss::Power, rest),
            ["offer", "crash", "points"] => Some(Self::OfferCrashPoints),
            ["last", "crash", "point"] => Some(Self::LastCrashPoint),
            [severity, "at", "point", ref rest @ ..] => {
                CrashSeverity::named(severity).map(|severity| match number(&rest.join(" ")) {
                    Some(point @ 1..) => Self::CrashAtPoint { severity, point, remark },
                    _ => malformed(POINT_ADVICE),
                })
            }
            ["preempt", ref rest @ ..] => match node.and_then(|node| parse_switch(node, rest)) {
                Some(switch) => Some(Self::Preemption { switch, remark }),
                None => Some(malformed(SWITCH_ADVICE)),
            },
            _ => None,
        };
        decoded.unwrap_or_else(|| Self::Command(command.to_owned()))
    }

    /// Returns the text of its command; a plain fault has none, and gives the empty string.
    pub fn command(&self) -> String {
        match self {
            Self::Plain(_) => String::new(),
            Self::Strike(strike) => {
                let json = serde_json::to_string(strike).expect("a strike has only numbers, texts and lists");
                // `#` would begin a remark.
                format!("{STRIKE}{}", json.replace('#', "\\u0023"))
            }
            Self::Deviation(Deviation::Message { from, to, skip, delay }) => match delay {
                None => format!("{WORLD}lose from {from} to {to} skip {skip}"),
                Some(delay) => format!("{WORLD}delay from {from} to {to} skip {skip} nanos {delay}"),
            },
            Self::Deviation(Deviation::Timer { id, .. }) => format!("{WORLD}fire timer {id}"),
            Self::Deviation(Deviation::Crash { skip, outputs, severity, downtime, .. }) => {
                format!("{WORLD}{} skip {skip} outputs {outputs} nanos {downtime}", severity.name())
            }
            Self::Command(command) | Self::Malformed { command, .. } => command.clone(),
            Self::Request(deviation) => {
                let json = serde_json::to_string(deviation).expect("it has only numbers and strings");
                format!("{REQUEST}{}", json.replace('#', "\\u0023"))
            }
            Self::Terminate => "signal 15".to_owned(),
            Self::Signal(signal) => format!("signal {signal}"),
            Self::CrashInWrite(AimedCrash { loss, changes, is_for_next_start }) => {
                let verb = if *loss == Loss::Power { "power off" } else { "kill" };
                let start = if *is_for_next_start { " in the next start" } else { "" };
                format!("{verb} after {changes}{start}")
            }
            Self::CrashAtPoint { severity, point, remark } => {
                format!("{} at point {point}{REMARK}{remark}", severity.name())
            }
            Self::OfferCrashPoints => "offer crash points".to_owned(),
            Self::LastCrashPoint => "last crash point".to_owned(),
            Self::Preemption { switch: ThreadSwitch { trigger, is_after, hold, build }, remark } => {
                let SwitchTrigger { start, point, depth, pass, .. } = trigger;
                let side = if *is_after { "after" } else { "before" };
                format!(
                    "preempt {side} {point} depth {depth} pass {pass} start {start} nanos {hold} build {build}{REMARK}{remark}"
                )
            }
        }
    }

    /// Returns the fault that stands for it in a schedule. A plain fault keeps its own target.
    pub fn encode(self, target: Target) -> Fault {
        match self {
            Self::Plain(fault) => fault,
            _ => Fault::Control { target, command: self.command() },
        }
    }

    /// Returns its entry of a schedule.
    pub fn timed(self, at: Nanos, node: u8) -> Timed {
        Timed { at, fault: self.encode(Target::Node(node)) }
    }
}

impl PlannedStrike {
    /// Returns the strike that a process has received as a command, if it is one.
    pub fn of_command(command: &[u8]) -> Option<Self> {
        // Going through a value instantiates the deserializers of all faults only once.
        serde_json::from_value(serde_json::from_slice(command.strip_prefix(STRIKE.as_bytes())?).ok()?).ok()
    }
}

fn number<T: FromStr>(word: &str) -> Option<T> {
    word.parse().ok()
}

fn parse_deviation(node: u8, text: &str) -> Option<Deviation> {
    let message = |from, to, skip, delay| {
        Some(Deviation::Message { from: number(from)?, to: number(to)?, skip: number(skip)?, delay })
    };
    match Vec::from_iter(text.split_ascii_whitespace())[..] {
        ["lose", "from", from, "to", to, "skip", skip] => message(from, to, skip, None),
        ["delay", "from", from, "to", to, "skip", skip, "nanos", delay] => {
            message(from, to, skip, Some(number(delay)?))
        }
        ["fire", "timer", id] => Some(Deviation::Timer { node, id: number(id)? }),
        [severity, "skip", skip, "outputs", outputs, "nanos", downtime] => Some(Deviation::Crash {
            node,
            skip: number(skip)?,
            outputs: number(outputs)?,
            severity: CrashSeverity::named(severity)?,
            downtime: number(downtime)?,
        }),
        _ => None,
    }
}

fn parse_crash(loss: Loss, words: &[&str]) -> Option<DecodedFault> {
    let ([changes] | [changes, "in", "the", "next", "start"]) = words else { return None };
    let is_for_next_start = words.len() > 1;
    Some(DecodedFault::CrashInWrite(AimedCrash { loss, changes: number(changes)?, is_for_next_start }))
}

fn parse_switch(node: u8, words: &[&str]) -> Option<ThreadSwitch> {
    let [side, point, "depth", depth, "pass", pass, "start", start, "nanos", hold, "build", build] = *words
    else {
        return None;
    };
    let point = number(point)?;
    let trigger =
        SwitchTrigger { node, start: number(start)?, point, depth: number(depth)?, pass: number(pass)? };
    let hold = number::<u32>(hold)?.into();
    let switch = ThreadSwitch { trigger, is_after: side == "after", hold, build: number(build)? };
    matches!(side, "before" | "after").then_some(switch)
}
