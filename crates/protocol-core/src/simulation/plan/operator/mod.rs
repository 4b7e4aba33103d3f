//! Draws the spares, the operator's steps and the lost disks of a seed.
//!
//! Timed steps assume that all earlier ones have succeeded. The run withholds those that do not fit what has happened.

mod rivals;

use super::course::SeedCourse;
use crate::simulation::statements::operator::{ActionScope, OperatorSpec, RequestPurpose};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::OperatorPattern;
use seedfast_harness::sampler::{Draw, MILLI};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{
    Fault, Nanos, OperatorStep, OperatorVerb, Plan, PlanKey, Target, Timed, TriggerAction, TriggerRule,
};
use std::ops::Range;

/// Idle spares attract faults without effect, so there are few.
const SPARES: [usize; 6] = [1, 1, 2, 2, 2, 3];
/// The shares of the operated seeds with late spares, with lost disks, and with steps right after rare events.
const LATE_PERCENT: u64 = 30;
const LOSSES_PERCENT: u64 = 35;
const TRIGGERS_PERCENT: u64 = 45;
/// The shares of them that have churn instead, with and without early timers. A few nodes then join and
/// leave again and again, so that rival leaders have different changes pending.
const CHURN_PERCENT: (u64, u64) = (70, 20);
const CHURN_INTERVALS: [u16; 2] = [40, 80];
/// The mean times between two steps, in thousandths of the protocol's timeout. Short ones make the steps overlap.
const INTERVALS: [u16; 5] = [150, 400, 1_000, 1_000, 2_500];
/// The number of timed steps beyond which they get rarer, so that a plan stays small.
const MAX_STEPS: u64 = 48;
/// The shares of the changes that are requested only once, and of those that are repeated or contradicted at once.
const ONCE_PERCENT: u64 = 15;
const ECHO_PERCENT: u64 = 20;
/// The share of the receivers and targets that need not be members.
const STRAY_PERCENT: u64 = 15;
/// The number of steps of each kind from which triggers draw.
const TRIGGERED_STEPS: usize = 6;

pub(super) fn draw_spares(course: &mut SeedCourse<'_>, draw: &mut Draw) {
    let (planner, founders) = (course.planner, course.founders);
    let mut wanted = 0;
    if planner.operator_changes_members() {
        let largest = planner.member_counts(founders).last().copied().unwrap_or_default();
        // Some seeds have enough to reach the largest size.
        let missing = if draw.percent(25) { largest.saturating_sub(founders.into()) } else { 0 };
        wanted = draw.one_of(&SPARES).max(missing);
    }
    course.spares = Some(wanted.min(planner.max_spares(founders.into())) as u8);
}

/// Adds the steps and the lost disks to a plan that has its faults.
pub(super) fn draw_steps(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let (planner, search) = (course.planner, course.search());
    let Some(founders) = plan.get(&PlanKey::Founders) else { return };
    let all = PeerSet::first(plan.schedule.nodes.into());
    let founders = PeerSet::first(founders as usize);
    let candidates = planner.node_groups(plan.schedule.nodes)[0];
    let pattern = search.kind().operator;
    let exposed = planner.exposed_to_crashes(all);
    let survives_losses = planner.replaces_nodes() || planner.definition.recovers_lost_data;
    let churn_percent = if pattern == OperatorPattern::Churn { CHURN_PERCENT.0 } else { CHURN_PERCENT.1 };
    let has_churn = draw.percent(churn_percent)
        && planner
            .simulation
            .operator
            .as_ref()
            .is_some_and(|operator| operator.changes_members() && operator.reuses_ids);
    let has_losses = !has_churn && survives_losses && !exposed.is_empty() && draw.percent(LOSSES_PERCENT);
    let choices = [
        (PlanKey::LateSpares, all != founders && draw.percent(LATE_PERCENT)),
        (
            PlanKey::ReplacesNodes,
            has_losses
                && planner.replaces_nodes()
                && (!planner.definition.recovers_lost_data || draw.percent(50)),
        ),
        (PlanKey::RemovesFirst, has_losses && planner.replaces_nodes() && draw.percent(50)),
    ];
    for (key, _) in choices.into_iter().filter(|(_, is_chosen)| *is_chosen) {
        plan.set(key, 1);
    }
    let mut draft = OperationsDraft {
        operator: planner.simulation.operator.as_ref(),
        draw,
        timeout: search.timeout,
        counts: planner.member_counts(founders.len() as u8),
        servers: planner.definition.servers(all),
        candidates,
        members: founders.and(candidates),
        others: founders.and_not(candidates),
        exposed: if has_losses { exposed } else { PeerSet::EMPTY },
        replaces: plan.has(&PlanKey::ReplacesNodes),
        entries: Vec::new(),
        history: vec![(0, founders)],
    };
    let has_triggers = if pattern == OperatorPattern::Rivals {
        draft.add_rivals(&search.window);
        false
    } else if has_churn {
        draft.add_churn(&search.window)
    } else {
        draft.add_timed_steps(&search.window);
        draft.draw.percent(TRIGGERS_PERCENT) && draft.add_triggers(&search.window)
    };
    let faults = &mut plan.schedule.faults;
    // Otherwise the plan does not show when a spare joins, or a member may be exempt from faults.
    if !has_triggers
        && planner.operator_changes_members()
        && planner.simulation.processes.faults.book.spared.is_empty()
    {
        faults.iter_mut().for_each(|timed| draft.aim_at_members(timed));
    }
    let quiet = |timed: &Timed| match timed.fault.effect()? {
        StrikeEffect::Quiet { lasts } => Some(timed.at..timed.at + lasts),
        _ => None,
    };
    let pauses: Vec<_> = faults.iter().filter_map(quiet).collect();
    draft.entries.retain(|timed| {
        search.window.contains(&timed.at) && !pauses.iter().any(|pause| pause.contains(&timed.at))
    });
    draft.entries.retain(|timed| match timed.fault.effect() {
        Some(StrikeEffect::Operator(step)) if step.does == OperatorVerb::SwitchOff => {
            exposed.contains(NodeId(step.nodes[0]))
        }
        _ => true,
    });
    faults.append(&mut draft.entries);
    faults.shared_sort_by_key(|timed| timed.at);
}

#[derive(Clone, Copy)]
enum OperatorChoice {
    Change,
    Action,
    Switch,
    DiskLoss,
}

struct OperationsDraft<'a> {
    operator: Option<&'a OperatorSpec>,
    draw: &'a mut Draw,
    timeout: Nanos,
    counts: Vec<usize>,
    servers: PeerSet,
    /// The nodes that can be added and removed, those of them that are assumed to be members, and all other nodes.
    candidates: PeerSet,
    members: PeerSet,
    others: PeerSet,
    /// The nodes that may lose their disks, and whether spares replace them.
    exposed: PeerSet,
    replaces: bool,
    entries: Vec<Timed>,
    /// The assumed members from each time on.
    history: Vec<(Nanos, PeerSet)>,
}

impl OperationsDraft<'_> {
    fn any_of(&mut self, nodes: PeerSet) -> Option<NodeId> {
        nodes.iter().nth(self.draw.between(0, nodes.len().checked_sub(1)? as u64) as usize)
    }

    fn usually_a_member(&mut self) -> NodeId {
        let members = self.members.or(self.others).and(self.servers);
        let nodes = if self.draw.percent(STRAY_PERCENT) { self.servers } else { members };
        self.any_of(nodes).unwrap_or_default()
    }

    /// Draws a time below the timeout. Half of them are within a few round trips.
    fn soon(&mut self) -> Nanos {
        self.draw.between(0, self.timeout) >> self.draw.one_of(&[0, 2, 6, 8])
    }

    fn add_step(&mut self, at: Nanos, step: OperatorStep) {
        let is_switch = matches!(step.does, OperatorVerb::SwitchOff | OperatorVerb::SwitchOn);
        let node = if is_switch { step.nodes[0] } else { self.usually_a_member().0 };
        self.entries.push(Timed::new(at, PlannedStrike::new(node, StrikeEffect::Operator(step))));
    }

    fn add_timed_steps(&mut self, window: &Range<Nanos>) {
        // Each seed has its own mixture. Many changes in doubt would leave no room for the loss of a disk.
        let has_losses = !self.exposed.is_empty();
        let changes = self.draw.one_of(if has_losses { &[0, 0, 1, 3] } else { &[1, 4, 4, 8] });
        let weights = [
            (OperatorChoice::Change, self.operator.is_some_and(OperatorSpec::changes_members), changes),
            (
                OperatorChoice::Action,
                self.operator.is_some_and(|operator| operator.actions().next().is_some()),
                self.draw.one_of(&[0, 1, 1, 4]),
            ),
            (OperatorChoice::Switch, self.candidates != self.members, self.draw.one_of(&[0, 1])),
            (OperatorChoice::DiskLoss, has_losses, 1),
        ];
        let mixture: Vec<_> = weights
            .iter()
            .flat_map(|&(kind, exists, weight)| vec![kind; usize::from(exists) * weight])
            .collect();
        let mean = (self.timeout / 1000 * u64::from(self.draw.one_of(&INTERVALS)))
            .clamp(window.end / MAX_STEPS, window.end / 3);
        // Some seeds begin before the cluster has formed, and others when it has a state.
        let mut at = window.start + (self.draw.between(0, window.end / 2) >> self.draw.one_of(&[0, 0, 1, 6]));
        while at < window.end && !mixture.is_empty() {
            match self.draw.one_of(&mixture) {
                OperatorChoice::Change => self.add_change(at),
                OperatorChoice::Action => self.action().map(|step| self.add_step(at, step)),
                OperatorChoice::Switch => self.add_switch(at),
                OperatorChoice::DiskLoss => self.add_disk_loss(at).map(|delay| at += delay),
            };
            self.history.push((at, self.members));
            at += self.draw.between(1, 2 * mean);
        }
    }

    fn takes_sets(&self) -> bool {
        self.operator.is_some_and(|operator| operator.has(RequestPurpose::SetMembers))
    }

    /// Draws the members that one request makes of the assumed ones.
    fn next_members(&mut self) -> Option<PeerSet> {
        let (present, takes_sets) = (self.members.len(), self.takes_sets());
        let is_reachable =
            |count: &usize| *count <= self.candidates.len() && (takes_sets || count.abs_diff(present) == 1);
        let counts: Vec<usize> = self.counts.iter().copied().filter(is_reachable).collect();
        let count = (!counts.is_empty()).then(|| self.draw.one_of(&counts))?;
        let mut free = self.candidates.and_not(self.members);
        let fewest = count.saturating_sub(present).max(usize::from(count == present)).min(free.len());
        let joining = if takes_sets {
            self.draw.between(fewest as u64, free.len().min(count) as u64) as usize
        } else {
            fewest
        };
        let mut next = self.members;
        while next.len() + joining > count {
            next = next.without(self.any_of(next)?);
        }
        while next.len() < count {
            next = next.with(self.any_of(free)?);
            free = free.and_not(next);
        }
        Some(next)
    }

    fn change(&mut self, from: PeerSet, to: PeerSet) -> OperatorStep {
        let mut step = match to.and_not(from) {
            _ if self.takes_sets() => OperatorStep::new(OperatorVerb::SetMembers, to),
            added if added.is_empty() => OperatorStep::new(OperatorVerb::Remove, from.and_not(to)),
            added => OperatorStep::new(OperatorVerb::Add, added),
        };
        step.once = self.draw.percent(ONCE_PERCENT);
        if step.does != OperatorVerb::Remove && self.draw.percent(LATE_PERCENT) {
            step.delay = Some(self.draw.between(MILLI, MILLI + 3 * self.timeout));
        }
        step
    }

    fn add_change(&mut self, at: Nanos) -> Option<()> {
        let (from, to) = (self.members, self.next_members()?);
        let step = self.change(from, to);
        self.add_step(at, step.clone());
        self.members = to;
        if self.draw.percent(ECHO_PERCENT) {
            let echo = if self.draw.percent(50) {
                OperatorStep { once: true, ..step }
            } else {
                self.members = from;
                self.change(to, from)
            };
            let at = at + self.soon();
            self.add_step(at, echo);
        }
        if self.operator.is_some_and(|operator| !operator.reuses_ids) {
            self.candidates = self.candidates.and_not(from.or(to).and_not(self.members));
        }
        Some(())
    }

    fn action(&mut self) -> Option<OperatorStep> {
        let actions: Vec<_> = self.operator?.actions().collect();
        let (name, scope) = (!actions.is_empty()).then(|| self.draw.one_of(&actions))?;
        let nodes = if scope == ActionScope::Targeted {
            PeerSet::one(self.usually_a_member())
        } else {
            PeerSet::EMPTY
        };
        Some(OperatorStep { name: name.to_owned(), ..OperatorStep::new(OperatorVerb::Action, nodes) })
    }

    fn add_switch(&mut self, at: Nanos) -> Option<()> {
        let knows_members = self.operator.is_some_and(OperatorSpec::changes_members);
        let node =
            self.any_of(if knows_members { self.candidates.and_not(self.members) } else { self.candidates })?;
        let verb = self.draw.one_of(&[OperatorVerb::SwitchOff, OperatorVerb::SwitchOn]);
        self.add_step(at, OperatorStep::new(verb, PeerSet::one(node)));
        Some(())
    }

    /// Returns the time until the node returns, or the operator begins to replace it.
    fn add_disk_loss(&mut self, at: Nanos) -> Option<Nanos> {
        let node = self.any_of(self.members.or(self.others).and(self.exposed))?;
        if self.replaces && self.members.contains(node) {
            let spare = self.candidates.and_not(self.members).iter().next()?;
            self.members = self.members.without(node).with(spare);
            self.candidates = self.candidates.without(node);
        }
        let lasts = MILLI + 2 * self.soon();
        self.entries.push(Timed::new(at, PlannedStrike::new(node.0, StrikeEffect::Wipe { lasts })));
        Some(lasts)
    }

    /// However many of its changes are in doubt, they keep within the sizes, so none of them is withheld for that.
    fn add_churn(&mut self, window: &Range<Nanos>) -> bool {
        let founders = self.members;
        let mut steps = Vec::new();
        let mut toggled = PeerSet::EMPTY;
        for _ in 0..self.draw.between(2, 3) {
            let fits = |node: &NodeId| {
                let nodes = toggled.with(*node);
                [founders.or(nodes), founders.and_not(nodes)]
                    .iter()
                    .all(|members| self.counts.contains(&members.len()))
            };
            let next = if self.takes_sets() {
                self.next_members()
            } else {
                let node = self.any_of(self.candidates.and_not(toggled).iter().filter(fits).collect());
                toggled = toggled.or(node.into_iter().collect());
                node.map(
                    |node| if founders.contains(node) { founders.without(node) } else { founders.with(node) },
                )
            };
            if let Some(next) = next {
                steps.extend([self.change(founders, next), self.change(next, founders)]);
            }
        }
        let interval = self.draw.one_of(&CHURN_INTERVALS);
        self.add_rule(window, steps, interval)
    }

    fn add_triggers(&mut self, window: &Range<Nanos>) -> bool {
        let mut steps = Vec::new();
        if self.takes_sets() {
            for _ in 0..TRIGGERED_STEPS {
                steps.extend(self.next_members().map(|to| self.change(self.members, to)));
            }
        } else if self.operator.is_some_and(OperatorSpec::changes_members) {
            for node in self.candidates.iter().map(PeerSet::one) {
                steps.extend([self.change(PeerSet::EMPTY, node), self.change(node, PeerSet::EMPTY)]);
            }
        }
        if steps.is_empty() || self.draw.percent(50) {
            steps.extend((0..TRIGGERED_STEPS).filter_map(|_| self.action()));
        }
        let interval = self.draw.one_of(&INTERVALS) / 2;
        self.add_rule(window, steps, interval)
    }

    /// Adds a rule that sends a request to a node right after it has done something rare, such as winning an election.
    fn add_rule(&mut self, window: &Range<Nanos>, steps: Vec<OperatorStep>, interval: u16) -> bool {
        if steps.is_empty() {
            return false;
        }
        let rule = TriggerRule {
            lasts: window.end - window.start - MILLI,
            timeout: Some(self.timeout),
            is_renewed: true,
            salt: self.draw.between(0, u32::MAX.into()) as u32,
            armed: self.draw.one_of(&[300_000, 500_000, 1_000_000]),
            interval,
            actions: vec![TriggerAction::Operate],
            steps,
            ..TriggerRule::default()
        };
        self.entries
            .push(Timed::new(window.start, PlannedStrike::new(0, StrikeEffect::Triggers(Box::new(rule)))));
        true
    }

    /// Moves the outage of a spare that is not about to join to a member.
    fn aim_at_members(&mut self, timed: &mut Timed) {
        let (Fault::Crash { target, .. } | Fault::Pause { target, .. } | Fault::Isolate { target, .. }) =
            &mut timed.fault
        else {
            return;
        };
        let until =
            |time| self.history.iter().take_while(move |(at, _)| *at <= time).map(|(_, members)| *members);
        let involved = until(timed.at + self.timeout).fold(PeerSet::EMPTY, PeerSet::or);
        let members = until(timed.at).last().unwrap_or_default();
        if matches!(*target, Target::Node(node) if !involved.contains(NodeId(node))) {
            *target = Target::Node(self.any_of(members).unwrap_or_default().0);
        }
    }
}
