//! Rules say which faults occur, where, when and for how long (`docs/simulating/steering.md`).
//!
//! - `spec` is what a scenario says about its faults
//! - `shapes` turns a [`FaultShape`] and a node into faults
//! - `defaults` draws the rules of a seed for the families that the scenario has not steered
//! - `failovers` replaces those of some seeds by a rolling outage of replicas
//! - `triggers` draws faults that follow rare events instead
//! - `reordering` only delays messages, in some of those seeds
//! - `combined`, `early_timers` and `lasting` draw what the assumptions and timers of a protocol allow
//! - `kinds` is the table that says which seeds get which of all these, and `search` executes it
//! - `programs` lets a cluster of programs add default faults of its own
//! - `drawing` turns rules into the entries of a schedule
//! - `tracker` resolves roles and moments during a run

mod combined;
mod defaults;
pub(crate) mod drawing;
mod early_timers;
pub(crate) mod failovers;
pub(crate) mod kinds;
pub(crate) mod lasting;
mod lies;
mod operators;
pub(crate) mod programs;
mod reordering;
pub(crate) mod search;
mod shapes;
pub(crate) mod spec;
#[cfg(test)]
mod tests;
pub(crate) mod tracker;
pub(crate) mod triggers;

#[doc(hidden)]
pub use drawing::{FaultHost, HostKind, RuleBook};
pub use shapes::FaultShape;
#[doc(hidden)]
pub use tracker::StrikeTracker;

use crate::judges::LineSelector;
use crate::sampler::generic::FaultFamily;
use drawing::RuleSurface;
use seedfast_sim::Nanos;
use seedfast_sim::strike::StrikeEffect;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

fn nanos(time: Duration) -> Nanos {
    time.as_nanos().min(1 << 60) as Nanos
}

/// The event at which a rule strikes.
#[derive(Clone)]
enum RuleTrigger {
    Line(LineSelector),
    File(String),
}

/// Faults that are injected in every seed. A rule without a target, a file, a time and a moment replaces the default draws of
/// its families, and any other adds to them.
///
/// ```
/// use seedfast_harness::rules::{FaultRule, FaultShape};
/// use std::time::Duration;
///
/// let rule = FaultRule::new([FaultShape::Minority]).on("leader").every(Duration::from_secs(3));
/// ```
#[derive(Clone, Default)]
#[must_use]
pub struct FaultRule {
    shapes: Vec<FaultShape>,
    families: Vec<FaultFamily>,
    effect: Option<StrikeEffect>,
    file: Option<String>,
    on: Vec<String>,
    every: Option<Nanos>,
    pub(crate) at: Option<Nanos>,
    trigger: Option<RuleTrigger>,
    delay: Option<RangeInclusive<Nanos>>,
    at_most: Option<usize>,
    lasts: Option<RangeInclusive<Nanos>>,
}

impl fmt::Debug for FaultRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultRule")
            .field("shapes", &self.shapes)
            .field("families", &self.families)
            .field("on", &self.on)
            .finish_non_exhaustive()
    }
}

impl FaultRule {
    /// Creates a rule of which each fault has one of these shapes.
    pub fn new(shapes: impl IntoIterator<Item = FaultShape>) -> Self {
        FaultRule { shapes: shapes.into_iter().collect(), ..Self::default() }
    }

    /// Creates a rule with the shapes of a family.
    pub fn of_family(family: FaultFamily) -> Self {
        Self::default().or_family(family)
    }

    /// Adds the shapes of a family.
    pub fn or_family(mut self, family: FaultFamily) -> Self {
        self.families.push(family);
        self
    }

    /// Creates a rule with a fixed effect, in which node 0 changes places with the target.
    fn of_effect(effect: StrikeEffect) -> Self {
        FaultRule { effect: Some(effect), ..Self::default() }
    }

    /// Targets a program, a host or the holder of a [role](FaultRole), instead of any server. Further calls add choices.
    pub fn on(mut self, target: impl Into<String>) -> Self {
        self.on.push(target.into());
        self
    }

    /// Injects one fault in each period of this length. By default each seed draws a period.
    pub fn every(self, period: Duration) -> Self {
        FaultRule { every: Some(nanos(period)), ..self }
    }

    /// Injects one fault, this long after the faults begin. With [`every`](Self::every), the first period begins then.
    pub fn at(self, time: Duration) -> Self {
        FaultRule { at: Some(nanos(time)), ..self }
    }

    /// Lets each fault wait for such a line. It hits the node that printed it, if that is among its targets.
    pub fn when(self, line: LineSelector) -> Self {
        FaultRule { trigger: Some(RuleTrigger::Line(line)), ..self }
    }

    /// Lets each fault wait until a target creates, writes, renames or removes such a [file](Self::file).
    pub fn when_file(self, path: impl Into<String>) -> Self {
        FaultRule { trigger: Some(RuleTrigger::File(path.into())), ..self }
    }

    /// Sets the time from the line or the change of the file to the fault; none by default.
    pub fn delay(self, range: RangeInclusive<Duration>) -> Self {
        FaultRule { delay: Some(nanos(*range.start())..=nanos(*range.end())), ..self }
    }

    /// Limits the number of its faults in a run.
    pub fn at_most(self, strikes: usize) -> Self {
        FaultRule { at_most: Some(strikes), ..self }
    }

    /// Sets for how long a fault lasts, or a node stays down. The heal ends it earlier.
    pub fn lasts(self, range: RangeInclusive<Duration>) -> Self {
        FaultRule { lasts: Some(nanos(*range.start())..=nanos(*range.end())), ..self }
    }

    /// Aims a failed sync, damage or a truncation at a file, or at those below a directory. `*` stands for any text, and
    /// a relative path may begin in any directory.
    pub fn file(self, path: impl Into<String>) -> Self {
        FaultRule { file: Some(path.into()), ..self }
    }

    fn is_timed(&self) -> bool {
        self.at.is_some() || self.trigger.is_some()
    }

    fn is_aimed(&self) -> bool {
        !self.on.is_empty() || self.file.is_some() || self.is_timed()
    }

    fn replaces(&self, family: FaultFamily) -> bool {
        !self.is_aimed() && self.has_family(family)
    }

    fn ends_programs(&self) -> bool {
        self.has_family(FaultFamily::Crashes) || self.has_family(FaultFamily::PowerLosses)
    }

    fn has_family(&self, family: FaultFamily) -> bool {
        self.families.contains(&family)
            || self.shapes.iter().any(|shape| shape.family() == family && !shape.is_of_programs())
    }
}

/// A role, such as the leader, which printed lines define. A node loses its roles when its program ends.
///
/// ```
/// # use seedfast_harness::{judges::LineSelector, rules::FaultRole};
/// let leader = FaultRole::new(LineSelector::text("leads term")).until(LineSelector::text("steps down"));
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct FaultRole {
    line: LineSelector,
    until: Option<LineSelector>,
}

impl FaultRole {
    /// Gives the role to the node that last printed such a line, or to the host whose name a pattern captures.
    pub fn new(line: LineSelector) -> Self {
        FaultRole { line, until: None }
    }

    /// Lets each holder keep the role until it prints such a line, so that there can be several.
    pub fn until(self, line: LineSelector) -> Self {
        FaultRole { until: Some(line), ..self }
    }
}
