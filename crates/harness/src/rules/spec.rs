//! The one description of faults under `Protocol`, `ProcessCluster` and `Cluster`.

use super::{FaultHost, FaultRole, FaultRule, RuleBook, RuleSurface};
use crate::judges::Judges;
use crate::sampler::generic::{FaultFamily, FaultMix};
use seedfast_sim::Nanos;
use seedfast_sim::scope::DeviationKind;
use std::ops::Range;
use std::time::Duration;

/// What a scenario says about its faults, whatever its nodes are.
#[derive(Clone)]
pub struct FaultSpec {
    /// The families from which seeds draw their default faults.
    pub families: Vec<FaultFamily>,
    /// The scenario's own rules.
    pub book: RuleBook,
    /// The time for which faults are injected.
    pub duration: Duration,
}

impl FaultSpec {
    /// Describes the default faults.
    pub fn new(duration: Duration) -> Self {
        FaultSpec { families: FaultFamily::DEFAULT.to_vec(), book: RuleBook::default(), duration }
    }

    /// Adds a rule.
    pub fn add_rule(&mut self, name: String, rule: FaultRule) {
        self.book.rules.push((name, rule));
    }

    /// Defines a role that rules can target.
    pub fn add_role(&mut self, name: String, role: FaultRole) {
        self.book.roles.push((name, role));
    }

    /// Injects these families into a host or a program only by a rule that names it.
    pub fn spare(&mut self, name: &str, families: impl IntoIterator<Item = FaultFamily>) {
        self.book.spared.extend(families.into_iter().map(|family| (name.to_owned(), family)));
    }

    /// Returns the deviations that an exploration tries.
    pub fn deviations(&self) -> Vec<DeviationKind> {
        self.families.iter().flat_map(FaultFamily::deviations).copied().collect()
    }

    /// Applies it to the hosts of a run, which heals at the end of `window` and ends `settle` later.
    pub fn surface(
        &self,
        hosts: Vec<FaultHost>,
        window: Range<Nanos>,
        settle: Nanos,
        judges: &Judges,
    ) -> RuleSurface<'_> {
        let mix =
            FaultMix { nodes: hosts.len() as u8, targets: &[], families: &self.families, window, settle };
        RuleSurface { mix, hosts, book: &self.book, recovery: judges.longest_recovery(), kernel_faults: None }
    }
}
