//! Follows roles and moments through one run, and releases the strikes that wait for them.

use super::{FaultRole, FaultRule, FaultShape, RuleSurface, RuleTrigger};
use crate::judges::doubts::COMPARE;
use crate::judges::{LineSelector, LogLine};
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectKind, WarningKind};
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, Fault, Nanos, ProgramFault, Schedule};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

struct TrackedRole {
    name: String,
    lines: FaultRole,
    holders: PeerSet,
    /// The number of times that a node has taken the role.
    taken: u64,
}

struct TrackedRule {
    name: String,
    trigger: Option<RuleTrigger>,
    targets: PeerSet,
    /// What its targets have to do for it to have an effect.
    precondition: Option<&'static str>,
    /// The number of moments at which it may still strike.
    left: usize,
    strikes: u64,
    /// Its faults that have an effect only if their nodes use their disks.
    armed: Vec<(NodeId, Fault)>,
    /// The strikes that wait, after their numbers. They are of one time, because later ones replace them.
    waiting: Vec<(u32, PlannedStrike)>,
    since: Instant,
}

/// The state of the rules and roles in one run.
pub struct StrikeTracker {
    hosts: Vec<String>,
    roles: Vec<TrackedRole>,
    rules: Vec<TrackedRule>,
    /// The position of each rule, and those of the rules with strikes that wait. A script may have many thousands.
    positions: BTreeMap<String, usize>,
    waiting: BTreeSet<usize>,
    due: VecDeque<(u32, NodeId)>,
    /// The times of the faults, other than quiet stretches.
    times: Vec<Nanos>,
}

fn holders(roles: &[TrackedRole], name: &str) -> PeerSet {
    roles.iter().find(|role| role.name == name).map(|role| role.holders).unwrap_or_default()
}

/// Returns the node that a strike takes now, if there is one. It prefers the node at which its moment occurred.
fn choose(
    roles: &[TrackedRole],
    strike: &PlannedStrike,
    targets: PeerSet,
    source: Option<NodeId>,
) -> Option<NodeId> {
    let Some(role) = &strike.role else {
        return source.filter(|node| targets.contains(*node)).or(Some(NodeId(strike.node)));
    };
    let holders = holders(roles, role);
    let drawn = holders.iter().nth(usize::from(strike.node) % holders.len().max(1));
    source.filter(|node| holders.contains(*node)).or(drawn)
}

fn precondition(rule: &FaultRule) -> Option<&'static str> {
    match rule.shapes.first() {
        _ if rule.file.is_some() => Some("write and sync its `file`"),
        // A moment that never came is the likelier reason.
        _ if rule.trigger.is_some() => None,
        Some(FaultShape::SlowThreads) => Some("run threads or child processes"),
        Some(shape) if shape.is_reset() => Some("use TCP connections"),
        _ => None,
    }
}

fn needs_disk_use(fault: &Fault) -> bool {
    match fault {
        Fault::Crash { cut, .. } => *cut == Cut::AfterWrite,
        Fault::FailSync { .. }
        | Fault::FailWrite { .. }
        | Fault::LoseWrite { .. }
        | Fault::Misdirect { .. }
        | Fault::Rot { .. }
        | Fault::Program { fault: ProgramFault::CrashInWrite(_), .. } => true,
        _ => false,
    }
}

impl StrikeTracker {
    /// Prepares a run.
    ///
    /// # Errors
    /// If a rule has a mistake, or the schedule needs a rule or a role that the scenario lacks.
    pub(crate) fn of_run(surface: &RuleSurface<'_>, schedule: &Schedule) -> Result<Self, String> {
        surface.check()?;
        let rules = Vec::from_iter(surface.book.rules.iter().map(|(name, rule)| TrackedRule {
            name: name.clone(),
            trigger: rule.trigger.clone(),
            targets: surface.targets_of(rule).into_iter().map(NodeId).collect(),
            precondition: precondition(rule),
            left: rule.at_most.unwrap_or(usize::MAX),
            strikes: 0,
            armed: Vec::new(),
            waiting: Vec::new(),
            since: Instant::from_nanos(0),
        }));
        let positions = rules.iter().map(|rule| rule.name.clone()).zip(0_usize..).collect_map();
        let mut times = Vec::new();
        for timed in schedule.faults.iter().filter(|timed| timed.fault != Fault::Heal) {
            if let Some(strike) = timed.fault.strike() {
                let rule = positions.get(&strike.rule).map(|position| &rules[*position]);
                let lacks_role = |role: &String| rule.is_none() || surface.book.role(role).is_none();
                if strike.role.as_ref().is_some_and(lacks_role)
                    || (strike.moment.as_ref().is_some_and(|moment| moment.class.is_none())
                        && rule.is_none_or(|rule| rule.trigger.is_none()))
                {
                    return Err(format!(
                        "the plan needs the rule `{}` with its role and its moment: add it again",
                        strike.rule
                    ));
                }
                if matches!(strike.effect, StrikeEffect::Quiet { .. }) {
                    continue;
                }
            }
            times.push(timed.at);
        }
        let roles = surface.book.roles.iter().cloned();
        let roles =
            roles.map(|(name, lines)| TrackedRole { name, lines, holders: PeerSet::default(), taken: 0 });
        let hosts = surface.hosts.iter().take(schedule.nodes.into()).map(|host| host.name.clone()).collect();
        Ok(StrikeTracker {
            hosts,
            roles: roles.collect(),
            rules,
            positions,
            waiting: BTreeSet::new(),
            due: VecDeque::new(),
            times,
        })
    }

    /// Continues a boot, in which roles were taken, with the schedule of a seed.
    pub fn adopt(&mut self, of_seed: StrikeTracker) {
        self.times = of_seed.times;
    }

    /// Returns the node that a strike would take now, unless its role has no holder.
    pub fn holder(&self, strike: &PlannedStrike) -> Option<NodeId> {
        choose(&self.roles, strike, PeerSet::default(), None)
    }

    /// Implements [`ScheduleSteering::aim`](seedfast_sim::ScheduleSteering::aim).
    pub fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        if matches!(strike.effect, StrikeEffect::Quiet { .. }) {
            self.cancel();
        }
        if strike.moment.is_none()
            && let Some(node) = self.holder(strike)
        {
            return Some(node);
        }
        let position = *self.positions.get(&strike.rule)?;
        let rule = Some(&mut self.rules[position]).filter(|rule| rule.left > 0)?;
        self.waiting.insert(position);
        if std::mem::replace(&mut rule.since, at) != at {
            rule.waiting.clear();
        }
        rule.waiting.push((number, strike.clone()));
        None
    }

    /// Implements [`ScheduleSteering::due_strike`](seedfast_sim::ScheduleSteering::due_strike).
    pub fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        self.due.pop_front()
    }

    /// Drops the strikes that wait, because the faults end.
    pub fn cancel(&mut self) {
        for position in std::mem::take(&mut self.waiting) {
            self.rules[position].waiting.clear();
        }
        self.due.clear();
    }

    /// Implements [`ScheduleSteering::struck`](seedfast_sim::ScheduleSteering::struck).
    pub fn struck(&mut self, strike: &PlannedStrike) {
        let Some(&position) = self.positions.get(&strike.rule) else { return };
        let rule = &mut self.rules[position];
        match strike.effect.parts().into_iter().find(needs_disk_use) {
            Some(fault) => rule.armed.push((NodeId(strike.node), fault)),
            None => rule.strikes += 1,
        }
    }

    /// Counts that a rule has had its effect.
    pub fn count(&mut self, rule: &str) {
        if let Some(&position) = self.positions.get(rule) {
            self.rules[position].strikes += 1;
        }
    }

    /// Returns for how long no fault follows, if a strike begins a quiet stretch. A script or shrinking may shorten it.
    pub fn quiet_time(&self, at: Instant, strike: &PlannedStrike) -> Option<Nanos> {
        let StrikeEffect::Quiet { lasts } = strike.effect else { return None };
        Some(self.times.iter().filter_map(|time| time.checked_sub(at.as_nanos())).fold(lasts, Nanos::min))
    }

    fn awaited(&self) -> impl Iterator<Item = &RuleTrigger> {
        self.waiting.iter().filter_map(|position| self.rules[*position].trigger.as_ref())
    }

    /// Whether a strike waits for a line.
    pub fn awaits_line(&self) -> bool {
        self.awaited().any(|trigger| matches!(trigger, RuleTrigger::Line(_)))
    }

    /// Returns the paths for whose changes strikes wait.
    pub fn awaited_files(&self) -> Vec<String> {
        let path = |trigger: &RuleTrigger| match trigger {
            RuleTrigger::File(path) => Some(path.clone()),
            RuleTrigger::Line(_) => None,
        };
        self.awaited().filter_map(path).collect()
    }

    /// Whether [`line`](Self::line) has anything to do.
    pub fn reads_lines(&self) -> bool {
        !self.roles.is_empty() || self.awaits_line()
    }

    /// Follows a line.
    pub fn line(&mut self, line: &LogLine) {
        let subject = |selector: &LineSelector| {
            let key = selector.key_of(line)?;
            let named = self.hosts.iter().position(|host| selector.is_pattern() && *host == key);
            Some(named.map_or(line.node, |node| NodeId(node as u8)))
        };
        for role in &mut self.roles {
            // `until` comes first, because "no longer leader" contains "leader".
            if let Some(node) = role.lines.until.as_ref().and_then(subject) {
                role.holders = role.holders.without(node);
            } else if let Some(node) = subject(&role.lines.line) {
                role.taken += u64::from(!role.holders.contains(node));
                role.holders =
                    if role.lines.until.is_some() { role.holders.with(node) } else { PeerSet::one(node) };
            }
        }
        self.release(
            line.node,
            &|trigger, _| matches!(trigger, RuleTrigger::Line(selector) if selector.key_of(line).is_some()),
        );
    }

    /// Follows a change of a file that matches one of the [awaited paths](Self::awaited_files).
    pub fn file_changed(&mut self, node: NodeId, is_named_by: &dyn Fn(&str) -> bool) {
        self.release(node, &|trigger, is_target| {
            is_target && matches!(trigger, RuleTrigger::File(path) if is_named_by(path))
        });
    }

    /// Takes its roles from a node whose program has ended.
    pub fn ended(&mut self, node: NodeId) {
        self.roles.iter_mut().for_each(|role| role.holders = role.holders.without(node));
    }

    fn release(&mut self, source: NodeId, is_met: &dyn Fn(&RuleTrigger, bool) -> bool) {
        for &position in &self.waiting {
            let rule = &mut self.rules[position];
            let Some((_, first)) = rule.waiting.first_mut() else { continue };
            let Some(node) = choose(&self.roles, first, rule.targets, Some(source)) else { continue };
            if let (Some(moment), Some(trigger)) = (&mut first.moment, &rule.trigger) {
                if !is_met(trigger, node == source) {
                    continue;
                }
                if moment.skip > 0 {
                    moment.skip -= 1;
                    continue;
                }
            }
            // Several strikes of one time are those of all targets, and each keeps its own.
            let is_single = rule.waiting.len() == 1;
            for (number, strike) in rule.waiting.drain(..) {
                self.due.push_back((
                    number,
                    if is_single || strike.role.is_some() { node } else { NodeId(strike.node) },
                ));
            }
            rule.left -= 1;
        }
        self.waiting.retain(|position| !self.rules[*position].waiting.is_empty());
    }

    /// Reports how often each rule struck and each role was taken. `has_met` returns whether a node has
    /// suffered what a fault was armed for.
    pub(crate) fn add_evidence(&self, evidence: &mut Evidence, has_met: &dyn Fn(NodeId, &Fault) -> bool) {
        for TrackedRole { name, lines, taken, .. } in &self.roles {
            evidence
                .of_kind(SubjectKind::Activity, &format!("role {name}"))
                .count("times taken", *taken)
                .expect(WarningKind::NoHolder, *taken > 0, || {
                    Doubt::new(
                        format!("no node ever held it, because none logged {}", lines.line.in_words()),
                        COMPARE,
                    )
                });
        }
        for rule in &self.rules {
            let subject = evidence.of_kind(SubjectKind::Activity, &format!("rule {}", rule.name));
            for (label, number) in [("strikes", rule.strikes), ("times armed", rule.armed.len() as u64)] {
                if number > 0 {
                    subject.count(label, number);
                }
            }
            let has_struck = rule.strikes > 0 || rule.armed.iter().any(|(node, fault)| has_met(*node, fault));
            subject.expect(WarningKind::NeverStruck, has_struck, || {
                let remedy = match (&rule.trigger, rule.precondition) {
                    _ if !rule.armed.is_empty() => {
                        "check that its targets write and sync files during the faults".to_owned()
                    }
                    (_, Some(activity)) => {
                        format!("check that its targets {activity} during the faults")
                    }
                    (Some(RuleTrigger::Line(line)), _) => {
                        format!("check that {} is logged during the faults", line.in_words())
                    }
                    (Some(RuleTrigger::File(path)), _) => {
                        format!("check that its targets change {path} during the faults")
                    }
                    (None, _) => {
                        "check that it has a target, and that the clients work until it is due".to_owned()
                    }
                };
                Doubt::new("it injected nothing", remedy)
            });
        }
    }
}
