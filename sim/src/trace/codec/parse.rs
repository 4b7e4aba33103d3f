//! Reads the text of commands.
//!
//! The deserializers of all faults are large, and no seed of a protocol runs them. So every function of this crate
//! that leads to [`from_json`] is `#[inline]`: its code is then generated in the crate that calls it, and not here.

use super::commands::{ESCAPED, REMARK, REQUEST, STRIKE, WORLD, program_command};
use crate::deviation::{CrashSeverity, Deviation};
use crate::plan::{AimedCrash, ProgramFault, SwitchTrigger, ThreadSwitch};
use crate::schedule::{Fault, Loss, Target};
use crate::scope::OFFERED_CRASH;
use crate::strike::{PlannedStrike, StrikeEffect};
use core::str::FromStr;

const DEVIATION_ADVICE: &str = "a deviation needs a numbered node as its target, and one of the forms `lose from A to B \
    skip N`, `delay|duplicate from A to B skip N nanos T`, `fire timer ID` and `crash|power|tear skip N outputs N nanos T`";
const SWITCH_ADVICE: &str =
    "this is not a thread switch; write `preempt before|after N depth N pass N start N nanos N build N`";
const REQUEST_ADVICE: &str = "this is not a fault at a request; copy one from a bundle of `explore`";
const RESERVED_ADVICE: &str =
    "only traces write this fault as a command; give it its own `kind` or variant of `Fault`";
const PROGRAM_ADVICE: &str = "a program takes no commands; write `Fault::Program` with a `ProgramFault`, or in a bundle \
    the `kind` `terminate`, `signal` or `crash-in-write`";
const POINT_ADVICE: &str = "write `crash|power|tear at point N`, with N from 1";

/// What interprets the commands that are not the world's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommandReceiver {
    /// A user's process, whose own commands may look like those for programs.
    Process,
    /// The kernel of a program.
    Kernel,
}

/// Returns the fault that a command stands for, if any. The error is advice for a reserved beginning with an invalid rest.
#[inline]
fn parse(target: Target, command: &str, receiver: CommandReceiver) -> Result<Option<Fault>, &'static str> {
    let node = if let Target::Node(node) = target { Some(node) } else { None };
    if let Some((node, strike)) = node.zip(parse_strike(command.as_bytes())) {
        // An edit may have changed only the target of a stored command.
        return Ok(Some(strike.with_decoded_parts(receiver).aimed_at(node).into()));
    }
    if let Some(fault) = command.strip_prefix(ESCAPED).and_then(|json| from_json(json.as_bytes())) {
        return Ok(Some(fault));
    }
    if let Some(text) = command.strip_prefix(WORLD) {
        let deviation = node.and_then(|node| parse_deviation(node, text)).ok_or(DEVIATION_ADVICE)?;
        return Ok(Some(Fault::Deviation {
            deviation,
            traced_as: node.filter(|node| *node != deviation.node()),
        }));
    }
    match receiver {
        CommandReceiver::Process => Ok(None),
        CommandReceiver::Kernel => {
            Ok(parse_program_fault(node, command)?.map(|fault| Fault::Program { target, fault }))
        }
    }
}

/// Returns the typed form of a fault. A command that is the process's own, or [malformed](command_mistake), stays as it is.
#[inline]
pub(super) fn decode(fault: &Fault, receiver: CommandReceiver) -> Fault {
    if let Fault::Control { target, command } = fault
        && let Ok(Some(typed)) = parse(*target, command, receiver)
        // The trace has the bytes that a kernel receives, so another spelling of them has to stay.
        && typed.program().is_none_or(|own| own.is_placed() || program_command(own) == *command)
    {
        return typed;
    }
    fault.clone()
}

/// Returns advice if a command has a reserved beginning, so that it would not do what it says.
#[inline]
pub fn command_mistake(fault: &Fault, receiver: CommandReceiver) -> Option<&'static str> {
    let Fault::Control { target, command } = fault else { return None };
    match parse(*target, command, receiver) {
        Ok(None) => None,
        // An older file may have another spelling, which `decode` has to keep and a kernel parses when it receives it.
        Ok(Some(Fault::Program { fault: own, .. })) if !own.is_placed() => {
            (program_command(&own) == *command).then_some(PROGRAM_ADVICE)
        }
        Ok(Some(_)) => Some(RESERVED_ADVICE),
        Err(advice) => Some(advice),
    }
}

/// Returns the fault that the kernel of a node has received as an input.
#[inline]
pub fn received_fault(node: u8, command: &[u8]) -> Option<Fault> {
    parse(Target::Node(node), &String::from_utf8_lossy(command), CommandReceiver::Kernel).ok()?
}

/// Does what [`command_mistake`] does for a process. Every plan is checked with it, so it reads no JSON.
pub(crate) fn reserved_command_mistake(target: Target, command: &str) -> Option<&'static str> {
    let text = command.strip_prefix(WORLD)?;
    let is_deviation = matches!(target, Target::Node(node) if parse_deviation(node, text).is_some());
    let is_fault = is_deviation || command.starts_with(STRIKE) || command.starts_with(ESCAPED);
    Some(if is_fault { RESERVED_ADVICE } else { DEVIATION_ADVICE })
}

/// Returns the crash that a probe offers, if any.
#[inline]
pub fn offered_crash(probe: &[u8]) -> Option<ProgramFault> {
    parse_program_fault(None, str::from_utf8(probe).ok()?.strip_prefix(OFFERED_CRASH)?).ok()?
}

/// Returns the strike of a record, if a trigger has fired it.
#[inline]
pub(crate) fn fired_strike(record: &str) -> Option<PlannedStrike> {
    parse_strike(record.as_bytes()).map(|strike| strike.with_decoded_parts(CommandReceiver::Kernel))
}

impl PlannedStrike {
    #[inline]
    fn with_decoded_parts(mut self, receiver: CommandReceiver) -> Self {
        if let StrikeEffect::Faults(faults) = &self.effect {
            self.effect = StrikeEffect::Faults(faults.iter().map(|fault| decode(fault, receiver)).collect());
        }
        self
    }
}

fn from_json<T: serde::de::DeserializeOwned>(json: &[u8]) -> Option<T> {
    // Going through a value instantiates the deserializers of all faults only once.
    serde_json::from_value(serde_json::from_slice(json).ok()?).ok()
}

#[inline]
fn parse_strike(command: &[u8]) -> Option<PlannedStrike> {
    from_json(command.strip_prefix(STRIKE.as_bytes())?)
}

#[inline]
fn parse_program_fault(node: Option<u8>, command: &str) -> Result<Option<ProgramFault>, &'static str> {
    if let Some(json) = command.strip_prefix(REQUEST) {
        return Ok(Some(ProgramFault::Request(from_json(json.as_bytes()).ok_or(REQUEST_ADVICE)?)));
    }
    let (text, remark) = command.split_once(REMARK).unwrap_or((command, ""));
    let remark = remark.to_owned();
    let words: Vec<&str> = text.split(' ').take_while(|word| *word != "#").collect();
    Ok(match words[..] {
        ["signal", signal] => match number(signal) {
            Some(15) => Some(ProgramFault::Terminate),
            Some(number @ 1..=64) => Some(ProgramFault::Signal { number }),
            _ => None,
        },
        ["kill", "after", ref rest @ ..] => parse_crash(Loss::Process, rest),
        ["power", "off", "after", ref rest @ ..] => parse_crash(Loss::Power, rest),
        ["offer", "crash", "points"] => Some(ProgramFault::OfferCrashPoints),
        ["last", "crash", "point"] => Some(ProgramFault::LastCrashPoint),
        [severity, "at", "point", ref rest @ ..] if let Some(severity) = CrashSeverity::named(severity) => {
            let point = number(&rest.join(" ")).filter(|point| *point > 0).ok_or(POINT_ADVICE)?;
            Some(ProgramFault::CrashAtPoint { severity, point, remark })
        }
        ["preempt", ref rest @ ..] => {
            let switch = node.and_then(|node| parse_switch(node, rest)).ok_or(SWITCH_ADVICE)?;
            Some(ProgramFault::Preemption { switch, remark })
        }
        _ => None,
    })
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
        ["duplicate", "from", from, "to", to, "skip", skip, "nanos", delay] => Some(Deviation::Duplicate {
            from: number(from)?,
            to: number(to)?,
            skip: number(skip)?,
            delay: number(delay)?,
        }),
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

fn parse_crash(loss: Loss, words: &[&str]) -> Option<ProgramFault> {
    let ([changes] | [changes, "in", "the", "next", "start"]) = words else { return None };
    let is_for_next_start = words.len() > 1;
    Some(ProgramFault::CrashInWrite(AimedCrash { loss, changes: number(changes)?, is_for_next_start }))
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
