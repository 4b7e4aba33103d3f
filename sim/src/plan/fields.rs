//! The kinds of fields by which an effect describes itself, and what follows from them: its endpoints, sizes and times.

use super::ProgramFault;
use crate::deviation::Deviation;
use crate::requests::{RequestDeviation, RequestFault};
use crate::schedule::{Disk, Fault, Nanos, Network, Ppm, Schedule, Timed};
use crate::strike::StrikeEffect;
use crate::strike::directed::DirectedStep;
use crate::strike::operator::OperatorStep;
use crate::strike::triggers::{LateSelection, TriggerRule};

/// A field of a [`StrikeEffect`]. A name is that of the field in the message about its bound.
pub(crate) enum EffectField<'a> {
    /// Nodes or clients beside the node of the strike.
    Endpoints(&'a mut [u8]),
    /// How long the effect lasts, or its node stays down.
    Lasts(&'a mut Nanos),
    /// Any other time, which is a size: shrinking lowers it.
    Delay(&'static str, &'a mut Nanos),
    /// A size in parts per million.
    Probability(&'static str, &'a mut Ppm),
    /// A size without a bound.
    Count(&'a mut u32),
    /// The classes of messages to which a lie applies.
    Kinds(&'a [u8]),
    // The others have fields of their own.
    Messages(&'a mut LateSelection),
    Part(&'a mut Fault),
    Directed(&'a mut DirectedStep),
    Rule(&'a mut TriggerRule),
    Step(&'a mut OperatorStep),
}

type TimeVisitor<'a> = &'a mut dyn FnMut(&mut Nanos);

impl<'a> EffectField<'a> {
    pub(crate) fn duration(self) -> Option<&'a mut Nanos> {
        match self {
            Self::Lasts(lasts) => Some(lasts),
            Self::Part(fault) => {
                if fault.lasts().is_some() {
                    fault.lasts_mut()
                } else {
                    fault.restart_after_mut()
                }
            }
            Self::Rule(rule) => Some(&mut rule.lasts),
            Self::Step(step) => step.delay.as_mut(),
            Self::Endpoints(_) | Self::Messages(_) | Self::Directed(_) => None,
            Self::Delay(..) | Self::Probability(..) | Self::Count(_) | Self::Kinds(_) => None,
        }
    }

    pub(crate) fn each_endpoint(self, visit: &mut dyn FnMut(&mut u8)) {
        match self {
            Self::Endpoints(endpoints) => endpoints.iter_mut().for_each(visit),
            Self::Part(part) => part.each_endpoint(visit),
            Self::Directed(step) => step.each_endpoint(visit),
            Self::Rule(rule) => {
                rule.steps.iter_mut().flat_map(|step| &mut step.nodes).for_each(&mut *visit);
                rule.limits.iter_mut().for_each(|limit| limit.each_endpoint(&mut *visit));
            }
            Self::Step(step) => step.nodes.iter_mut().for_each(visit),
            Self::Lasts(_) | Self::Delay(..) | Self::Probability(..) | Self::Count(_) => {}
            Self::Messages(_) | Self::Kinds(_) => {}
        }
    }

    fn each_time(self, visit: TimeVisitor<'_>) {
        match self {
            Self::Lasts(time) | Self::Delay(_, time) => visit(time),
            Self::Part(part) => part.each_time(visit),
            Self::Rule(rule) => {
                visit(&mut rule.lasts);
                rule.timeout.iter_mut().for_each(&mut *visit);
                rule.steps.iter_mut().flat_map(|step| &mut step.delay).for_each(&mut *visit);
                rule.limits.iter_mut().for_each(|limit| limit.each_time(visit));
            }
            Self::Step(step) => step.delay.iter_mut().for_each(visit),
            Self::Endpoints(_)
            | Self::Probability(..)
            | Self::Count(_)
            | Self::Kinds(_)
            | Self::Messages(_)
            | Self::Directed(_) => {}
        }
    }
}

/// Calls `visit` for each number of an effect that shrinking lowers beside its duration.
pub fn each_size(effect: &mut StrikeEffect, visit: &mut dyn FnMut(&mut u64)) {
    for field in effect.fields() {
        if let EffectField::Delay(_, delay) = field {
            visit(delay);
        } else if let EffectField::Probability(_, number) | EffectField::Count(number) = field {
            let mut wide = u64::from(*number);
            visit(&mut wide);
            *number = wide as u32;
        }
    }
}

impl Fault {
    /// Calls `visit` for each number that a bundle writes as a time. A negative one is in two's complement.
    pub fn each_time(&mut self, visit: TimeVisitor<'_>) {
        self.lasts_mut().into_iter().for_each(&mut *visit);
        self.restart_after_mut().into_iter().for_each(&mut *visit);
        match self {
            Self::Slow { turn: time, .. } | Self::Flap { period: time, .. } => visit(time),
            Self::Step { by, .. } => signed_time(by, visit),
            Self::Degrade { network, .. } => times_of_network(network, visit),
            Self::DiskDegrade { disk, .. } => times_of_disk(disk, visit),
            Self::Strike(strike) => {
                if let Some(moment) = &mut strike.moment {
                    visit(&mut moment.delay);
                    moment.wait_max.iter_mut().for_each(&mut *visit);
                }
                strike.effect.fields().into_iter().for_each(|field| field.each_time(visit));
            }
            Self::Deviation { deviation, .. } => match deviation {
                Deviation::Message { delay, .. } => delay.iter_mut().for_each(visit),
                Deviation::Duplicate { delay, .. } => visit(delay),
                Deviation::Crash { downtime, .. } => visit(downtime),
                Deviation::Timer { .. } => {}
            },
            Self::Program { fault: ProgramFault::Preemption { switch, .. }, .. } => visit(&mut switch.hold),
            Self::Program {
                fault: ProgramFault::Request(RequestDeviation { fault: RequestFault::HeldReply(hold), .. }),
                ..
            } => visit(hold),
            // Stored bundles have the latency of an impairment as a bare number.
            Self::Impair { .. } => {}
            Self::Program { .. }
            | Self::Crash { .. }
            | Self::Restart { .. }
            | Self::Pause { .. }
            | Self::Partition { .. }
            | Self::Isolate { .. }
            | Self::Sever { .. }
            | Self::Clog { .. }
            | Self::Starve { .. }
            | Self::Drift { .. }
            | Self::Freeze { .. }
            | Self::FailSync { .. }
            | Self::FailWrite { .. }
            | Self::LoseWrite { .. }
            | Self::Misdirect { .. }
            | Self::DiskFull { .. }
            | Self::Unreadable { .. }
            | Self::Rot { .. }
            | Self::LoseDevices { .. }
            | Self::Control { .. }
            | Self::Heal => {}
        }
    }
}

impl Timed {
    /// Calls `visit` for its time, and for [those of its fault](Fault::each_time).
    pub fn each_time(&mut self, visit: TimeVisitor<'_>) {
        visit(&mut self.at);
        self.fault.each_time(visit);
    }
}

impl Schedule {
    /// Calls `visit` for the [times](Fault::each_time) of its world and of its faults.
    pub fn each_time(&mut self, visit: TimeVisitor<'_>) {
        let of_world =
            [&mut self.end, &mut self.rdma.timeout, &mut self.rdma.flush_max, &mut self.turns.burst_max];
        of_world.into_iter().chain(&mut self.restart_halted_after).for_each(&mut *visit);
        times_of_network(&mut self.network, visit);
        times_of_disk(&mut self.disk, visit);
        for clock in &mut self.clocks {
            visit(&mut clock.monotonic_offset);
            signed_time(&mut clock.wall_offset, visit);
        }
        self.faults.iter_mut().for_each(|timed| timed.each_time(visit));
    }
}

fn times_of_network(network: &mut Network, visit: TimeVisitor<'_>) {
    [&mut network.latency_min, &mut network.latency_max, &mut network.tail_max].into_iter().for_each(visit);
}

fn times_of_disk(disk: &mut Disk, visit: TimeVisitor<'_>) {
    let Disk { write_min, write_max, sync_min, sync_max, stall_max, .. } = disk;
    [write_min, write_max, sync_min, sync_max, stall_max].into_iter().for_each(visit);
}

fn signed_time(time: &mut i64, visit: TimeVisitor<'_>) {
    let mut bits = time.cast_unsigned();
    visit(&mut bits);
    *time = bits.cast_signed();
}
