//! Validation of schedules. An invalid schedule is refused before anything runs: with a fault that can have no
//! effect, or a probability above one, every run could pass without testing anything.

use crate::deviation::Deviation;
use crate::plan::fields::EffectField;
use crate::schedule::{Clock, Disk, Fault, Impairment, Network, Place, Ppm, Schedule, Target, Turns};
use crate::strike::PlannedStrike;
use crate::strike::lies::LieRule;
use crate::strike::operator::OperatorStep;
use crate::strike::triggers::TriggerRule;
use crate::trace::codec::parse::reserved_command_mistake;
use seedfast_boundary::Duration;

/// A year, the maximum of any time in a schedule, so that no sum of times overflows.
pub(crate) const LONGEST: u64 = 366 * 86_400 * 1_000_000_000;
/// Maximum number of nodes and clients together.
const MAX_ENDPOINTS: usize = 64;
/// Certainty, in parts per million.
const ALWAYS: Ppm = 1_000_000;

type Checked = Result<(), String>;

impl Schedule {
    /// Checks that the world can execute the schedule, because a saved schedule can hold anything.
    ///
    /// # Errors
    /// One sentence that describes the error and where it is.
    pub fn check(&self) -> Result<(), String> {
        let endpoints = usize::from(self.nodes) + usize::from(self.clients);
        if self.nodes == 0 {
            return Err("`nodes` is 0: there must be at least one".into());
        }
        if endpoints > MAX_ENDPOINTS {
            return Err(format!(
                "{} nodes and {} clients are more than {MAX_ENDPOINTS} endpoints",
                self.nodes, self.clients
            ));
        }
        if self.end == 0 {
            return Err("`end` is 0: nothing would happen".into());
        }
        bounded("end", self.end)?;
        bounded("restart_halted_after", self.restart_halted_after.unwrap_or_default())?;
        network(&self.network).map_err(|what| format!("`network`: {what}"))?;
        disk(&self.disk).map_err(|what| format!("`disk`: {what}"))?;
        bounded("rdma.flush_max", self.rdma.flush_max)?;
        bounded("rdma.timeout", self.rdma.timeout)?;
        if self.rdma.failure.max(self.rdma.unflushed) > 1_000_000 {
            return Err("`rdma`: a probability is above a million parts per million".into());
        }
        turns(&self.turns).map_err(|what| format!("`turns`: {what}"))?;
        if self.clocks.len() > usize::from(self.nodes) {
            return Err(format!("there are {} clocks for {} nodes", self.clocks.len(), self.nodes));
        }
        for (node, clock) in self.clocks.iter().enumerate() {
            check_clock(clock).map_err(|what| format!("the clock of n{node}: {what}"))?;
        }
        for (number, timed) in self.faults.iter().enumerate() {
            bounded("at", timed.at).and_then(|()| self.check_fault(&timed.fault)).map_err(|what| {
                let at = Duration::from_nanos(timed.at);
                format!("fault {number} at {at}, `{}`: {what}", timed.fault)
            })?;
        }
        Ok(())
    }

    /// Checks that the rules of triggers that a person has written or changed can do what they say.
    ///
    /// # Errors
    /// One sentence that names the rule, and what it lacks.
    pub fn check_triggers(&self) -> Result<(), String> {
        let end = self.heal_time().unwrap_or(self.end).min(self.end);
        let rules = self.faults.iter().filter_map(|timed| Some((timed.at, timed.fault.triggers()?)));
        for (index, (at, rule)) in rules.enumerate() {
            // A scenario's own edit may have removed what a rule was drawn for, or ended the faults before a later rule.
            let has_action = rule.actions.iter().any(|action| action.is_permitted(&rule.limits, self.nodes));
            let is_only_late = rule.late.is_some() && rule.actions.is_empty();
            let mistake = if !has_action && !is_only_late && rule.steps.is_empty() && rule.removed_limits == 0
            {
                "its `limits` permit none of its `actions`; add a limit"
            } else if (rule.armed == 0 && !is_only_late) || rule.lasts == 0 {
                "`armed` or `lasts` is 0; raise it"
            } else if rule.timeout == Some(0) {
                "`timeout` is 0; raise it"
            } else if index == 0 && end <= at {
                "it begins after the heal or the end; move it"
            } else {
                continue;
            };
            let at = Duration::from_nanos(at);
            return Err(format!(
                "the rule of triggers at {at} cannot fire, because {mistake}, or remove the rule"
            ));
        }
        Ok(())
    }

    pub(crate) fn check_fault(&self, fault: &Fault) -> Checked {
        if let Some(Target::Node(node)) = fault.target() {
            self.check_node(node)?;
        }
        bounded("lasts", fault.lasts().unwrap_or_default())?;
        match fault {
            Fault::Strike(strike) => self.check_strike(strike),
            Fault::Deviation { deviation, .. } => match *deviation {
                Deviation::Message { from, to, delay, .. } => {
                    self.check_link(from, to)?;
                    bounded("delay", delay.unwrap_or_default())
                }
                Deviation::Duplicate { from, to, delay, .. } => {
                    self.check_node(from.max(to))?;
                    self.check_link(from, to)?;
                    bounded("delay", delay)
                }
                Deviation::Crash { downtime, .. } => bounded("downtime", downtime),
                Deviation::Timer { .. } => Ok(()),
            },
            Fault::Sever { from, to, .. } | Fault::Clog { from, to, .. } => self.check_link(*from, *to),
            Fault::Flap { from, to, period, .. } => {
                self.check_link(*from, *to)?;
                if *period == 0 {
                    return Err("a flap's period is zero".into());
                }
                bounded("period", *period)
            }
            Fault::Degrade { from, to, network: degraded, .. } => {
                match (*from, *to) {
                    (Some(from), Some(to)) => self.check_link(from, to)?,
                    (from, to) => from.into_iter().chain(to).try_for_each(|end| self.check_endpoint(end))?,
                }
                network(degraded)
            }
            Fault::Starve { to, .. } => to.map_or(Ok(()), |to| self.check_node(to)),
            Fault::Partition { groups, .. } => self.check_groups(groups),
            Fault::DiskDegrade { disk: degraded, .. } => disk(degraded),
            Fault::Drift { drift: rate, .. } => drift(*rate),
            Fault::Slow { turn, .. } => bounded("turn", *turn),
            Fault::Impair { how: Impairment::FarAway { latency, .. }, .. } => bounded("latency", *latency),
            Fault::Impair { how: Impairment::DevicesSlow(0), .. } => {
                Err("its devices take 0 times as long: the factor must be at least 1".into())
            }
            Fault::Unreadable { place, .. } => check_place(place),
            Fault::Rot { place, bits, .. } => {
                check_place(place)?;
                if (1..=64).contains(bits) {
                    Ok(())
                } else {
                    Err(format!("`bits` is {bits}, outside 1..=64"))
                }
            }
            Fault::Crash { restart_after, .. } | Fault::LoseDevices { restart_after, .. } => {
                bounded("restart_after", restart_after.unwrap_or_default())
            }
            Fault::Control { target, command } => {
                reserved_command_mistake(*target, command).map_or(Ok(()), |advice| Err(advice.into()))
            }
            Fault::Restart { .. }
            | Fault::Pause { .. }
            | Fault::Isolate { .. }
            | Fault::Step { .. }
            | Fault::Freeze { .. }
            | Fault::FailSync { .. }
            | Fault::FailWrite { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. }
            | Fault::DiskFull { .. }
            | Fault::Impair { .. }
            | Fault::Program { .. }
            | Fault::Heal => Ok(()),
        }
    }

    fn check_strike(&self, strike: &PlannedStrike) -> Checked {
        bounded("lasts", strike.lasts().unwrap_or_default())?;
        bounded("delay", strike.moment.as_ref().map_or(0, |moment| moment.delay))?;
        strike.effect.clone().fields().into_iter().try_for_each(|field| self.check_field(field))?;
        strike.effect.parts().into_iter().try_for_each(|fault| {
            if fault == Fault::Heal || fault.strike().is_some() {
                return Err("a strike can contain neither the heal nor another strike".into());
            }
            self.check_fault(&fault)
        })?;
        if strike.effect.is_group() {
            return Ok(());
        }
        let mut highest = 0;
        strike.clone().each_endpoint(&mut |endpoint| highest = highest.max(*endpoint));
        self.check_endpoint(highest)
    }

    fn check_field(&self, field: EffectField<'_>) -> Checked {
        match field {
            EffectField::Delay(name, delay) => bounded(name, *delay),
            EffectField::Probability(name, ppm) => check_probability(name, *ppm),
            EffectField::Messages(messages) => check_probability("share", messages.share),
            EffectField::Directed(step) => step.check(self.clients),
            EffectField::Step(step) => self.check_step(step),
            EffectField::Rule(rule) => self.check_rule(rule),
            EffectField::Kinds(kinds) if kinds.iter().any(|kind| *kind >= LieRule::KINDS) => {
                Err(format!("`kinds` has {kinds:?}: give each kind modulo {}", LieRule::KINDS))
            }
            EffectField::Count(_) | EffectField::Kinds(_) => Ok(()),
            // These are checked for the strike as a whole.
            EffectField::Lasts(_) | EffectField::Endpoints(_) | EffectField::Part(_) => Ok(()),
        }
    }

    fn check_rule(&self, rule: &TriggerRule) -> Checked {
        rule.steps.iter().try_for_each(|step| self.check_step(step))?;
        bounded("timeout", rule.timeout.unwrap_or_default())?;
        check_probability("armed", rule.armed)?;
        check_probability("chance", rule.follow_up.map_or(0, |follow_up| follow_up.chance))?;
        check_probability("share", rule.late.map_or(0, |late| late.share))?;
        rule.limits.iter().try_for_each(|limit| {
            if !limit.can_be_limit() {
                return Err("a limit is a plain fault, and neither the heal nor a command".into());
            }
            self.check_fault(limit).map_err(|what| format!("the limit `{limit}`: {what}"))
        })
    }

    fn check_step(&self, step: &OperatorStep) -> Checked {
        step.check()?;
        step.nodes.iter().try_for_each(|node| self.check_node(*node))
    }

    fn check_node(&self, node: u8) -> Checked {
        let last = self.nodes - 1;
        if node <= last { Ok(()) } else { Err(format!("there is no node {node}, the last one is {last}")) }
    }

    fn check_endpoint(&self, endpoint: u8) -> Checked {
        let last = usize::from(self.nodes) + usize::from(self.clients) - 1;
        if usize::from(endpoint) <= last {
            Ok(())
        } else {
            Err(format!("there is no endpoint {endpoint}, the last one is {last}"))
        }
    }

    fn check_link(&self, from: u8, to: u8) -> Checked {
        self.check_endpoint(from)?;
        self.check_endpoint(to)?;
        if from == to { Err(format!("no link leads from endpoint {from} to itself")) } else { Ok(()) }
    }

    fn check_groups(&self, groups: &[Vec<u8>]) -> Checked {
        let mut grouped = 0u64;
        for endpoint in groups.iter().flatten() {
            self.check_endpoint(*endpoint)?;
            if grouped & 1 << endpoint != 0 {
                return Err(format!("endpoint {endpoint} is in the groups twice"));
            }
            grouped |= 1 << endpoint;
        }
        Ok(())
    }
}

fn network(network: &Network) -> Checked {
    ordered("latency_min", network.latency_min, "latency_max", network.latency_max)?;
    bounded("latency_max", network.latency_max)?;
    bounded("tail_max", network.tail_max)?;
    check_probability("tail", network.tail)?;
    check_probability("loss", network.loss)?;
    check_probability("duplication", network.duplication)?;
    check_probability("reordering", network.reordering)?;
    check_probability("corruption", network.corruption)
}

fn disk(disk: &Disk) -> Checked {
    ordered("write_min", disk.write_min, "write_max", disk.write_max)?;
    ordered("sync_min", disk.sync_min, "sync_max", disk.sync_max)?;
    bounded("write_max", disk.write_max)?;
    bounded("sync_max", disk.sync_max)?;
    bounded("stall_max", disk.stall_max)?;
    check_probability("stall", disk.stall)?;
    disk.failures().into_iter().try_for_each(|(name, ppm)| check_probability(name, ppm))
}

fn check_place(place: &Place) -> Checked {
    match place {
        Place::Drawn(0) | Place::Range { length: 0, .. } => Err("`place` is empty".into()),
        Place::Range { at, length } if at.checked_add(*length).is_none() => {
            Err("`place` reaches beyond any device".into())
        }
        Place::Drawn(_) | Place::Range { .. } => Ok(()),
    }
}

fn turns(turns: &Turns) -> Checked {
    check_probability("burst", turns.burst)?;
    bounded("burst_max", turns.burst_max)
}

fn check_clock(clock: &Clock) -> Checked {
    bounded("monotonic_offset", clock.monotonic_offset)?;
    drift(clock.drift)
}

fn ordered(low_name: &str, low: u64, high_name: &str, high: u64) -> Checked {
    if low <= high {
        return Ok(());
    }
    Err(format!("`{low_name}` ({low} ns) is above `{high_name}` ({high} ns)"))
}

fn bounded(name: &str, time: u64) -> Checked {
    if time <= LONGEST {
        return Ok(());
    }
    Err(format!("`{name}` is {}, longer than a year", Duration::from_nanos(time)))
}

fn check_probability(name: &str, ppm: Ppm) -> Checked {
    if ppm <= ALWAYS {
        return Ok(());
    }
    Err(format!("`{name}` is {ppm} parts per million, more than {ALWAYS}, which is always"))
}

fn drift(rate: i64) -> Checked {
    if (-999_999_999..=999_000_000_000).contains(&rate) {
        return Ok(());
    }
    Err(format!("a drift of {rate} parts per billion is outside -999999999..=999000000000"))
}

#[cfg(test)]
mod tests;
