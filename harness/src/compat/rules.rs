//! The released interface of the rules, which has frozen schedules and commands as text.

use crate::rules::drawing::{KernelFaults, RuleSurface};
use crate::rules::{FaultHost, FaultRule, FaultShape, RuleBook, StrikeTracker};
use crate::sampler::generic::FaultMix;
use crate::sampler::{Draw, Draws};
use seedfast_boundary::NodeId;
use seedfast_sim::__private::{CommandReceiver, RunFault, RunSchedule};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, Schedule};
use std::time::Duration;

type KernelCommand = fn(FaultShape, &mut Draw) -> Option<String>;

/// All that a schedule is drawn from.
pub struct FaultSurface<'a> {
    /// The families and the times. Its targets are not used.
    pub mix: FaultMix<'a>,
    /// The nodes.
    pub hosts: Vec<FaultHost>,
    /// The rules.
    pub book: &'a RuleBook,
    /// The time without faults that judges need to demand a recovery, if any does.
    pub recovery: Option<Duration>,
    /// If the nodes run programs, draws the command for a shape that their kernels execute.
    pub kernel_command: Option<KernelCommand>,
}

impl<'a> FaultSurface<'a> {
    fn typed(&self) -> RuleSurface<'a> {
        let kernel_faults = self.kernel_command.map(|command_of| -> KernelFaults {
            Box::new(move |shape, target, draw| {
                Some(Fault::Control { target, command: command_of(shape, draw)? }.into())
            })
        });
        RuleSurface {
            mix: self.mix.clone(),
            hosts: self.hosts.clone(),
            book: self.book,
            recovery: self.recovery,
            kernel_faults,
        }
    }

    /// Returns the nodes that a rule may target, beside the holders of roles.
    pub fn targets_of(&self, rule: &FaultRule) -> Vec<u8> {
        self.typed().targets_of(rule)
    }

    /// Checks the rules, the roles and what is spared.
    ///
    /// # Errors
    /// One sentence about the first mistake.
    pub fn check(&self) -> Result<(), String> {
        self.typed().check()
    }

    /// Draws a schedule without client endpoints.
    pub fn schedule(&self, draws: &Draws) -> Schedule {
        self.typed().schedule(draws).released()
    }
}

impl StrikeTracker {
    /// Prepares a run.
    ///
    /// # Errors
    /// If a rule has a mistake, or the schedule needs a rule or a role that the scenario lacks.
    pub fn new(surface: &FaultSurface<'_>, schedule: &Schedule) -> Result<Self, String> {
        Self::of_run(&surface.typed(), &RunSchedule::of_released(schedule, CommandReceiver::Process))
    }

    /// Reports how often each rule was injected and each role was taken. `has_met` returns whether a node has
    /// suffered what a fault was armed for.
    pub fn evidence(&self, evidence: &mut Evidence, has_met: &dyn Fn(NodeId, &Fault) -> bool) {
        self.add_evidence(evidence, &|node, fault| has_met(node, &fault.released()));
    }
}

/// Converts an effect whose parts are released faults.
pub(crate) fn typed_effect(effect: StrikeEffect) -> StrikeEffect {
    let StrikeEffect::Faults(faults) = &effect else { return effect };
    StrikeEffect::group(
        faults.iter().map(|fault| RunFault::of_released(fault, CommandReceiver::Kernel)).collect(),
    )
}
