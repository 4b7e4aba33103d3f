//! Checks rules, and turns them into a schedule.

use super::defaults::{MOST_ROUNDS, ROUND};
use super::shapes::{StrikeSite, shuffle};
use super::{FaultRole, FaultRule, FaultShape, RuleTrigger, nanos};
use crate::sampler::generic::{FaultFamily, FaultMix};
use crate::sampler::{Draw, Draws, MILLI, environment};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect, StrikeMoment};
use seedfast_sim::{Fault, Nanos, Network, Schedule, Target, Timed};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// Maximum number of periods of one rule.
const MOST_PERIODS: u64 = 10_000;
/// The number of instances from which a program is taken for a replicated group of its own.
const SMALLEST_GROUP: usize = 3;
/// The number of servers beyond which a family has no bridges and rings, whose cut links grow with its square.
const LARGEST_RING: usize = 12;

/// How a scenario steers its faults.
#[derive(Clone, Default)]
pub struct RuleBook {
    /// The rules, after their names.
    pub rules: Vec<(String, FaultRule)>,
    /// The roles, after their names.
    pub roles: Vec<(String, FaultRole)>,
    /// Programs or hosts, each with a family that strikes it only by a rule that names it.
    pub spared: Vec<(String, FaultFamily)>,
}

impl RuleBook {
    pub(super) fn role(&self, name: &str) -> Option<&FaultRole> {
        self.roles.iter().find(|(own, _)| own == name).map(|(_, role)| role)
    }

    /// Whether a rule prescribes a time during the faults.
    pub fn has_timed_rules(&self) -> bool {
        self.rules.iter().any(|(_, rule)| rule.at.is_some() && !rule.is_last())
    }

    /// Whether a rule can damage the blocks of a device.
    pub fn damages_devices(&self) -> bool {
        self.rules.iter().any(|(_, rule)| rule.file.is_none() && rule.has_family(FaultFamily::DiskDamage))
    }
}

/// What a node is to the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostKind {
    /// Faults strike it.
    Server,
    /// Only rules that name it strike it.
    Client,
    /// It is a client that cannot be restarted.
    Test,
    /// It may be a server, but only its links are struck.
    Bystander,
    /// It does not run while faults strike.
    Idle,
}

/// A node as rules see it.
#[derive(Clone, Debug)]
pub struct FaultHost {
    /// The name of the node.
    pub name: String,
    /// The name of its program.
    pub program: &'static str,
    /// What it is to the faults.
    pub kind: HostKind,
}

impl FaultHost {
    /// Describes a node that is a process.
    pub(crate) fn of_process(node: u8, kind: HostKind) -> Self {
        FaultHost { name: format!("n{node}"), program: "", kind }
    }

    fn is_called(&self, name: &str) -> bool {
        self.name == name || self.program == name
    }
}

/// Draws the fault of a node for a shape that its kernel executes.
pub type KernelFaults = Box<dyn Fn(FaultShape, Target, &mut Draw) -> Option<Fault>>;

/// All that a schedule is drawn from.
pub struct RuleSurface<'a> {
    /// The families and the times. Its targets are not used.
    pub mix: FaultMix<'a>,
    /// The nodes.
    pub hosts: Vec<FaultHost>,
    /// The rules.
    pub book: &'a RuleBook,
    /// The time without faults that judges need to demand a recovery, if any does.
    pub recovery: Option<Duration>,
    /// It is present if the nodes run programs.
    pub kernel_faults: Option<KernelFaults>,
}

impl<'a> RuleSurface<'a> {
    /// Describes nodes that are processes, named `n0` and up.
    pub(crate) fn of_processes(mix: &FaultMix<'a>, book: &'a RuleBook) -> Self {
        let kind = |node| if mix.targets.contains(&node) { HostKind::Server } else { HostKind::Bystander };
        let hosts = (0..mix.nodes).map(|node| FaultHost::of_process(node, kind(node))).collect();
        RuleSurface { mix: mix.clone(), hosts, book, recovery: None, kernel_faults: None }
    }

    pub(super) fn length(&self) -> Nanos {
        self.mix.window.end - self.mix.window.start
    }

    pub(super) fn nodes(&self, is_wanted: &dyn Fn(u8, &FaultHost) -> bool) -> Vec<u8> {
        (0..=u8::MAX)
            .zip(&self.hosts)
            .filter(|(node, host)| is_wanted(*node, host))
            .map(|(node, _)| node)
            .collect()
    }

    /// Whether only a rule that names a node injects this family into it.
    pub fn spares(&self, node: u8, family: FaultFamily) -> bool {
        self.book
            .spared
            .iter()
            .any(|(name, own)| *own == family && self.hosts[usize::from(node)].is_called(name))
    }

    pub(super) fn servers(&self, family: Option<FaultFamily>) -> Vec<u8> {
        self.nodes(&|node, host| {
            host.kind == HostKind::Server && !family.is_some_and(|family| self.spares(node, family))
        })
    }

    fn is_replicated(&self, node: u8) -> bool {
        let own = &self.hosts[usize::from(node)];
        own.kind == HostKind::Server
            && self.hosts.iter().filter(|host| host.program == own.program).count() >= SMALLEST_GROUP
    }

    /// Returns the other servers among which a partition around a node takes its shape.
    pub(super) fn peers_of(&self, node: u8) -> Vec<u8> {
        let program = self.is_replicated(node).then(|| self.hosts[usize::from(node)].program);
        self.nodes(&|other, host| match program {
            _ if other == node || host.kind != HostKind::Server => false,
            Some(program) => host.program == program,
            None => !self.spares(other, FaultFamily::Partitions),
        })
    }

    /// Returns the nodes that a target of a rule stands for. For a role, they are those that are likely to hold it.
    fn named(&self, name: &str) -> Vec<u8> {
        let Some(FaultRole { line, .. }) = self.book.role(name) else {
            return self.nodes(&|_, host| host.is_called(name));
        };
        // With a pattern, a monitor may name the holder.
        let printers = self.nodes(&|_, host| !line.is_pattern() && line.names_program(host.program));
        let choices = [printers, self.nodes(&|node, _| self.is_replicated(node)), self.servers(None)];
        choices.into_iter().find(|nodes| !nodes.is_empty()).unwrap_or_else(|| vec![0])
    }

    /// Returns the nodes that a rule may strike, beside the holders of roles.
    pub fn targets_of(&self, rule: &FaultRule) -> Vec<u8> {
        let shapes = self.shapes_of(rule);
        self.nodes(&|node, host| match rule.on[..] {
            [] => {
                host.kind == HostKind::Server && !shapes.iter().any(|shape| self.spares(node, shape.family()))
            }
            _ => rule.on.iter().any(|name| host.is_called(name)),
        })
    }

    /// Returns the shapes of a rule, each as often as it is to be drawn.
    pub(super) fn shapes_of(&self, rule: &FaultRule) -> Vec<FaultShape> {
        let is_exact =
            !rule.on.is_empty() || rule.lasts.is_some() || rule.at.is_some() || rule.trigger.is_some();
        let fits = |shape: &FaultShape| match shape {
            _ if !rule.families.contains(&shape.family()) => false,
            _ if rule.file.is_some() => shape.in_file(0).is_some(),
            FaultShape::Truncation => false,
            FaultShape::Bridge | FaultShape::Ring => self.servers(None).len() <= LARGEST_RING,
            _ => shape.is_exact() || !is_exact,
        };
        let of_families = FaultShape::NAMED.iter().map(|(_, shape)| *shape).filter(fits);
        of_families.flat_map(|shape| vec![shape; shape.weight()]).chain(rule.shapes.iter().copied()).collect()
    }

    /// Checks the rules, the roles and what is spared.
    ///
    /// # Errors
    /// One sentence about the first mistake.
    pub fn check(&self) -> Result<(), String> {
        let exists = |name: &str| self.hosts.iter().any(|host| host.is_called(name));
        if let Some((name, _)) = self.book.spared.iter().find(|(name, _)| !exists(name)) {
            return Err(format!("cannot spare `{name}`: name a program or a host"));
        }
        if let Some((name, _)) = self.book.roles.iter().find(|(name, _)| exists(name)) {
            return Err(format!("the role `{name}` has the name of a program or a host: give it another"));
        }
        let mut names = BTreeSet::new();
        for (name, rule) in &self.book.rules {
            if name.is_empty() || !names.insert(name) {
                return Err(format!("the rule `{name}` needs a name of its own"));
            }
            self.check_rule(name, rule)?;
        }
        Ok(())
    }

    /// Checks one rule, apart from the others.
    ///
    /// # Errors
    /// One sentence about the first mistake.
    pub fn check_rule(&self, name: &str, rule: &FaultRule) -> Result<(), String> {
        let exists = |name: &str| self.hosts.iter().any(|host| host.is_called(name));
        if let Some(target) = rule.on.iter().find(|on| !exists(on) && self.book.role(on).is_none()) {
            return Err(format!(
                "the rule `{name}` cannot target `{target}`: name a program, a host or a role"
            ));
        }
        match rule.operator_mistake(self.kernel_faults.is_some()).or_else(|| self.mistake_in(rule)) {
            Some(mistake) => Err(format!("the rule `{name}` {mistake}")),
            None => Ok(()),
        }
    }

    fn mistake_in(&self, rule: &FaultRule) -> Option<&'static str> {
        let shapes = self.shapes_of(rule);
        let has_target =
            |kind| self.targets_of(rule).iter().any(|node| self.hosts[usize::from(*node)].kind == kind);
        let has_file = rule.file.is_some() || matches!(rule.trigger, Some(RuleTrigger::File(_)));
        let mistakes = [
            (has_file && self.kernel_faults.is_none(), "names a file, which only programs have"),
            (
                rule.file.is_some()
                    && (shapes.is_empty() || shapes.iter().any(|shape| shape.in_file(0).is_none())),
                "has a `file`, which only failed_sync, damage and truncation take: for a moment, use `when_file`",
            ),
            (
                shapes.iter().any(|shape| shape.is_of_programs()) && self.kernel_faults.is_none(),
                "needs connections or threads, which only programs have",
            ),
            (
                shapes.iter().any(|shape| shape.is_of_programs()) && rule.is_last(),
                "has a fault that ends with the heal: give `at` a time",
            ),
            (shapes.is_empty() && rule.effect.is_none(), "has no fault: name a family or a shape"),
            (rule.file.is_none() && shapes.contains(&FaultShape::Truncation), "needs the `file` to truncate"),
            (
                rule.delay.is_some() && rule.trigger.is_none(),
                "has a `delay` after nothing: add `when`, or use `at`",
            ),
            (
                rule.lasts.iter().chain(&rule.delay).any(|range| range.is_empty()),
                "has an empty range of times: put the shorter one first",
            ),
            (
                rule.lasts.is_some()
                    && !shapes.is_empty()
                    && shapes.iter().all(|shape| !shape.has_duration()),
                "has a fault without a duration: remove `lasts`",
            ),
            (
                rule.every.is_some_and(|period| period == 0 || self.length() / period > MOST_PERIODS),
                "would be injected more than 10,000 times: raise `every`",
            ),
            (
                rule.at.is_some_and(|at| at >= self.length()) && !rule.is_last(),
                "begins when the faults have ended: lower `at`, or raise `faults_for`",
            ),
            (
                !shapes.is_empty() && has_target(HostKind::Idle),
                "targets a program that does not run during the faults: name a server or a client",
            ),
            (
                matches!(rule.effect, Some(StrikeEffect::Wipe { .. }))
                    && [HostKind::Client, HostKind::Test, HostKind::Idle].into_iter().any(has_target),
                "wipes a program that is no server: name a server",
            ),
            (
                rule.ends_programs() && has_target(HostKind::Test),
                "would end a test, which runs only once: make it a client",
            ),
            (
                rule.file.is_none()
                    && rule.has_family(FaultFamily::DiskDamage)
                    && self.servers(None).len() < SMALLEST_GROUP,
                "damages a device, which takes a minority of at least three servers: name a `file`",
            ),
        ];
        mistakes.into_iter().find(|(is_made, _)| *is_made).map(|(_, mistake)| mistake)
    }

    /// Draws the times in which faults strike. Between two of them, judges demand a recovery.
    pub(super) fn phases(&self, draw: &mut Draw) -> Vec<Range<Nanos>> {
        let Range { mut start, end } = self.mix.window;
        let mut phases = Vec::new();
        if let Some(quiet) = self.recovery.map(|time| nanos(time) + MILLI) {
            let longest = (2 * quiet).max(ROUND / 2).max(self.length() / MOST_ROUNDS);
            while end - start > quiet + quiet / 4 {
                let most = longest.min(end - start - quiet - 1);
                let busy = draw.between(most / 3, most);
                phases.push(start..start + busy);
                start += busy + quiet;
            }
        }
        phases.push(start..end);
        phases
    }

    /// Draws a schedule without client endpoints.
    pub fn schedule(&self, draws: &Draws) -> Schedule {
        self.schedule_with(draws, &|draft| draft.add_defaults(draws))
    }

    /// Draws a schedule of the scenario's rules, its quiet stretches and these default faults.
    pub(super) fn schedule_with(
        &self,
        draws: &Draws,
        add_defaults: &dyn Fn(&mut ScheduleDraft<'_>),
    ) -> Schedule {
        let schedule = Schedule {
            nodes: self.mix.nodes,
            end: self.mix.window.end + self.mix.settle,
            network: Network::lan(),
            disk: environment::calm_disk(),
            ..Schedule::default()
        };
        let phases = self.phases(&mut draws.of("phases"));
        let mut draft = ScheduleDraft { surface: self, phases: &phases, schedule };
        add_defaults(&mut draft);
        // The scene reports a mistake, because a plan cannot.
        if self.check().is_ok() {
            for (name, rule) in &self.book.rules {
                draft.add_rule(name, rule, &mut draws.of(&format!("rule {name}")));
            }
        }
        let mut schedule = draft.schedule;
        for pair in phases.windows(2) {
            let quiet = PlannedStrike::new(0, StrikeEffect::Quiet { lasts: pair[1].start - pair[0].end });
            schedule.faults.push(Timed::new(pair[0].end, quiet));
        }
        schedule.faults.shared_sort_by_key(|timed| timed.at);
        schedule.faults.push(Timed::new(self.mix.window.end, Fault::Heal));
        schedule
    }
}

/// A schedule that is being drawn.
pub(super) struct ScheduleDraft<'a> {
    pub(super) surface: &'a RuleSurface<'a>,
    pub(super) phases: &'a [Range<Nanos>],
    pub(super) schedule: Schedule,
}

impl ScheduleDraft<'_> {
    fn add_rule(&mut self, name: &str, rule: &FaultRule, draw: &mut Draw) {
        let whole = self.surface.length();
        let first = self.surface.mix.window.start + rule.at.unwrap_or_default().min(whole);
        let usual = whole.min(ROUND).max(whole / MOST_ROUNDS) / draw.one_of(&[1, 2, 3, 4, 8]);
        let longest = rule.lasts.as_ref().map_or(0, |range| *range.end());
        let period = rule.every.unwrap_or(usual.max(longest + longest / 2).min(whole)).max(1);
        let duration = |draw: &mut Draw| match &rule.lasts {
            Some(range) => draw.between(*range.start(), *range.end()),
            None if rule.is_last() => 100 * MILLI,
            None => (draw.between(period / 4, period / 4 * 3) >> draw.one_of(&[0, 0, 0, 2, 7])).max(MILLI),
        };
        if rule.at.is_some() && rule.every.is_none() {
            return self.strike(name, rule, first, duration(draw), draw);
        }
        let mut times = Vec::new();
        for start in (first..self.surface.mix.window.end).step_by(period as usize) {
            let lasts = duration(draw);
            // A strike that waits from the beginning also meets an event that occurs only once. But a rule with few
            // strikes must not spend one on the first occurrence in every seed.
            let waits_at_once =
                start == first && rule.trigger.is_some() && (rule.at_most.is_none() || draw.percent(33));
            let room = if rule.lasts.is_some() && lasts < period { period - lasts } else { period };
            times.push((if waits_at_once { start } else { draw.time(&(start..start + room)) }, lasts));
        }
        times.retain(|(at, _)| self.phases.iter().any(|phase| phase.contains(at)));
        // Which of the strikes that wait take effect shows only in the run, where they are counted.
        if let Some(most) = rule.at_most.filter(|_| rule.trigger.is_none()) {
            shuffle(&mut times, draw);
            times.truncate(most);
        }
        times.into_iter().for_each(|(at, lasts)| self.strike(name, rule, at, lasts, draw));
    }

    /// Whether a time lies in the second half of its phase.
    fn is_late(&self, at: Nanos) -> bool {
        self.phases.iter().any(|phase| (phase.start.midpoint(phase.end)..=phase.end).contains(&at))
    }

    /// Draws the shape and the target of one strike of a rule, and adds it.
    pub(super) fn strike(&mut self, name: &str, rule: &FaultRule, at: Nanos, lasts: Nanos, draw: &mut Draw) {
        let surface = self.surface;
        let shape = rule.effect.is_none().then(|| draw.one_of(&surface.shapes_of(rule)));
        let on = (!rule.on.is_empty()).then(|| &rule.on[draw.between(0, rule.on.len() as u64 - 1) as usize]);
        let role = on.filter(|name| surface.book.role(name).is_some());
        let targets =
            on.map_or_else(|| surface.servers(shape.map(FaultShape::family)), |name| surface.named(name));
        if targets.is_empty() {
            return;
        }
        let mut node = draw.one_of(&targets);
        if shape.map(FaultShape::family) == Some(FaultFamily::Partitions) && !surface.is_replicated(node) {
            node = draw.one_of(&targets);
        }
        let nodes = match shape {
            // No heal ends a shutdown, so a late one would use up the time that the program has for its recovery.
            Some(FaultShape::Terminate)
                if name.is_empty() && surface.kernel_faults.is_some() && self.is_late(at) =>
            {
                return;
            }
            Some(FaultShape::KillAll | FaultShape::Blackout) if role.is_none() => surface.targets_of(rule),
            None if role.is_none() && rule.acts_on_all() => surface.targets_of(rule),
            _ => vec![node],
        };
        let moment = rule.trigger.as_ref().map(|trigger| moment(rule, trigger, draw));
        let is_exact = !name.is_empty();
        for node in nodes {
            let effect = match (shape, &rule.file) {
                (None, _) => rule.effect_for(lasts).map(|mut effect| {
                    if rule.lasts.is_some() {
                        effect.durations_mut().into_iter().for_each(|duration| *duration = lasts);
                    }
                    PlannedStrike::new(0, effect).aimed_at(node).effect
                }),
                (Some(shape), Some(path)) => {
                    let is_next = shape == FaultShape::FailedSync && (rule.at.is_some() || moment.is_some());
                    let fault =
                        shape.in_file(if is_next { 0 } else { draw.between(0, u32::MAX.into()) as u32 });
                    fault.map(|fault| StrikeEffect::File { path: path.clone(), fault })
                }
                (Some(shape), None) => StrikeSite {
                    surface,
                    node,
                    lasts,
                    is_exact,
                    is_aimed: on.is_some(),
                    is_timed: rule.is_timed(),
                }
                .effect(shape, draw),
            };
            let Some(effect) = effect else { continue };
            // Scenarios of protocols edit what was drawn, and expect plain faults where those can express it.
            let parts = effect.parts();
            if name.is_empty() && !parts.is_empty() && (surface.kernel_faults.is_none() || effect.is_group())
            {
                self.schedule.faults.extend(parts.into_iter().map(|fault| Timed::new(at, fault)));
                continue;
            }
            let mut strike = PlannedStrike::new(node, effect);
            strike.rule = name.to_owned();
            strike.is_last = rule.is_last();
            strike.role = role.cloned();
            strike.moment.clone_from(&moment);
            self.schedule.faults.push(Timed::new(at, strike));
        }
    }
}

fn moment(rule: &FaultRule, trigger: &RuleTrigger, draw: &mut Draw) -> StrikeMoment {
    let mut moment = StrikeMoment::default();
    moment.delay = rule.delay.as_ref().map_or(0, |range| draw.between(*range.start(), *range.end()));
    match trigger {
        RuleTrigger::Line(selector) => moment.event = selector.in_words(),
        RuleTrigger::File(path) => {
            moment.event = format!("a change of {path}");
            // Changes come in bursts, of which the first is seldom the delicate one.
            let most = if rule.at.is_some() { 0 } else { draw.one_of(&[0, 2, 4, 12]) };
            moment.skip = draw.between(0, most);
        }
    }
    moment
}
