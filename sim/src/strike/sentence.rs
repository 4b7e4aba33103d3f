//! Strikes in plain words, for reports and for traces. A change of a released sentence changes traces.

use super::triggers::JITTER;
use super::{FileFault, OperatorAction, PlannedStrike, ResetPoint, StrikeEffect};
use crate::schedule::{Fault, Nanos};
use seedfast_boundary::Duration;

/// Marks a strike in a trace that has waited for its event in vain.
pub const AT_DEADLINE: &str = " (at its deadline: its event did not occur)";

pub(crate) fn exact_time(nanos: Nanos) -> String {
    Duration::from_nanos(nanos).to_string()
}

/// Describes a strike as a trace does.
pub(crate) fn traced_sentence(strike: &PlannedStrike) -> String {
    strike_sentence(strike, &[], &Fault::to_string, exact_time)
}

/// Describes a strike with the names of the nodes. `describe` formats the faults that it contains, and `time` its durations.
pub fn strike_sentence(
    strike: &PlannedStrike,
    names: &[String],
    describe: &dyn Fn(&Fault) -> String,
    time: fn(Nanos) -> String,
) -> String {
    let name = |node: &u8| names.get(usize::from(*node)).cloned().unwrap_or_else(|| format!("n{node}"));
    let list = |nodes: &[u8]| match nodes {
        [first @ .., last] if !first.is_empty() => {
            format!("{} and {}", Vec::from_iter(first.iter().map(name)).join(", "), name(last))
        }
        _ => nodes.iter().map(name).collect(),
    };
    let host = name(&strike.node);
    let lasts = time(strike.lasts().unwrap_or_default());
    let what = match &strike.effect {
        StrikeEffect::Faults(_) => {
            strike.effect.parts().iter().map(describe).collect::<Vec<_>>().join(", and ")
        }
        StrikeEffect::Split { sides: [near, far], .. } => {
            let verb = if near.len() == 1 { "is" } else { "are" };
            format!("{} {verb} cut off from {} for {lasts}, but from no other host", list(near), list(far))
        }
        StrikeEffect::Ring { order, .. } => {
            format!("{} form a ring for {lasts}, in which each reaches only its neighbours", list(order))
        }
        StrikeEffect::Hold { sides: [near, far], .. } => {
            format!("all traffic of {} with {} is held back for {lasts}", list(near), list(far))
        }
        StrikeEffect::Stall { is_isolated: false, .. } => format!("the disk of {host} stalls for {lasts}"),
        StrikeEffect::Stall { .. } => {
            format!("{host} is cut off from the other nodes and its disk stalls for {lasts}")
        }
        StrikeEffect::Late { messages, delay, .. } => {
            let percent = messages.share.div_ceil(10_000);
            let again = if messages.is_copy { " a second time," } else { "" };
            format!(
                "for {lasts}, {percent} % of the messages between nodes arrive{again} up to {} late",
                time(*delay)
            )
        }
        StrikeEffect::Operator(step) => step.sentence(&host, &list(&step.nodes)),
        StrikeEffect::Triggers(rule) if !rule.steps.is_empty() => {
            format!("the operator acts after rare events for {lasts}")
        }
        StrikeEffect::Triggers(_) => format!("faults follow rare events for {lasts}"),
        StrikeEffect::Quiet { .. } => format!("all faults end for {lasts}"),
        StrikeEffect::Kill { lasts: 0 } => format!("{host} is killed"),
        StrikeEffect::Kill { .. } => format!("{host} is killed and stays down for {lasts}"),
        StrikeEffect::Reset { point, .. } => reset_sentence(&format!("a connection of {host}"), *point),
        StrikeEffect::SlowThreads { delay, .. } => {
            format!("threads and children of {host} are slow for {lasts}, each by up to {}", time(*delay))
        }
        StrikeEffect::Directed(step) => step.sentence(&host, &list),
        StrikeEffect::Byzantine => format!("{host} is Byzantine"),
        StrikeEffect::Lie(rule) => rule.sentence(&host, &list(&rule.to), &lasts),
        StrikeEffect::Branch { name, .. } => {
            format!("{host} takes the rare branch `{}`", name.escape_debug())
        }
        StrikeEffect::Wipe { .. } => format!("the disk of {host} is wiped"),
        StrikeEffect::Upgrade { lasts: downtime, is_rollback } => {
            let what =
                if *is_rollback { "rolled back to the old build" } else { "upgraded to the new build" };
            let outage = if *downtime == 0 { String::new() } else { format!(" and stays down for {lasts}") };
            format!("{host} is {what}{outage}")
        }
        StrikeEffect::Action { action, lasts: end } => match action {
            OperatorAction::Stop if end.is_some() => format!("{host} is stopped for {lasts}"),
            OperatorAction::Stop => format!("{host} is stopped"),
            OperatorAction::Start => format!("{host} is started"),
            OperatorAction::Restart => format!("{host} is restarted"),
            OperatorAction::Upgrade => format!("{host} is upgraded"),
            OperatorAction::Run(name) | OperatorAction::Test(name) => format!("`{name}` runs on {host}"),
        },
        StrikeEffect::File { path, fault } => match fault {
            FileFault::FailedSync(0) => format!("the next sync of {path} on {host} fails"),
            FileFault::FailedSync(skip) => format!("a sync of {path} on {host} fails, after {skip} more"),
            FileFault::Damage(_) => format!("a bit flips in {path} on {host}"),
            FileFault::Truncation(_) => format!("{path} on {host} loses its end"),
        },
    };
    with_reasons(what, strike, &host, time)
}

/// Describes the reset of a connection, which is given in words.
pub fn reset_sentence(connection: &str, point: ResetPoint) -> String {
    match point {
        ResetPoint::Now => format!("{connection} is reset"),
        ResetPoint::Request => format!("{connection} is reset, and a request is lost"),
        ResetPoint::Reply => format!("{connection} is reset, and a reply is lost"),
    }
}

/// Adds to `what` a strike does why it has chosen its host and its moment.
pub fn with_reasons(what: String, strike: &PlannedStrike, host: &str, time: fn(Nanos) -> String) -> String {
    if let Some(moment) = strike.moment.as_ref().filter(|moment| moment.class.is_some()) {
        let is_subject = what.starts_with(&format!("{host} ")) && strike.effect.parts().len() == 1;
        let subject = if is_subject { "it" } else { host };
        return match moment.delay {
            ..JITTER => format!("{what} right after {subject} {}", moment.event),
            delay => format!("{what}, {} after {subject} {}", time(delay), moment.event),
        };
    }
    let role = strike.role.as_ref().map(|role| format!("{host} is `{role}`"));
    let moment = strike.moment.as_ref().map(|moment| match moment.delay {
        0 => format!("right after {}", moment.event),
        delay => format!("{} after {}", time(delay), moment.event),
    });
    let last = strike.is_last.then(|| "before the final read".to_owned());
    let outage = strike.delays_heal.then(|| "a long outage".to_owned());
    let reasons = Vec::from_iter([role, moment, last, outage].into_iter().flatten());
    if reasons.is_empty() { what } else { format!("{what} ({})", reasons.join("; ")) }
}
