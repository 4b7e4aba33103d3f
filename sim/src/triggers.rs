//! Decides at which events triggers fire. `triggers/effects.rs` decides what they do, and `world/triggers.rs` does it.
//!
//! Deep bugs need a fault within a short step of a rare procedure, such as an election, and often several times in a row.
//! A fault at a drawn time nearly always meets the steady state instead. So the chance of an event grows with the time for
//! which its node has had none of its class: one vote weighs as much as many heartbeats.
//!
//! What can never happen: a strike outside the time of its rule, after the heal, or beyond the limits in the plan.

mod effects;

use crate::class::EventClass;
use crate::draw::KeyedDraws;
use crate::schedule::{Disk, Fault, Nanos, Network, Schedule, Target};
use crate::strike::PlannedStrike;
use crate::strike::triggers::{RelativeTime, TriggerAction, TriggerRule};
use seedfast_boundary::{NodeId, PeerSet};

/// The earliest start of a rule. The first turns precede all listed strikes that wait for an event, so none could wait for them.
const FIRST_START: Nanos = 1;
/// The most strikes of one rule, so that their list can be shrunk.
const MAX_STRIKES: usize = 128;
/// A rule that is renewed gains one more strike in each period of this length.
const RENEWAL: Nanos = 25_000_000;
/// The most classes of one node. Lines can have values that look like words.
const MAX_CLASSES: usize = 128;
/// A timer says nothing about the pace of a protocol unless this many fit into the time of a rule.
const FEWEST_TIMERS: u64 = 2;
/// A timer is short if this many fit into the time of a rule.
const FEWEST_SHORT_TIMERS: u64 = 5;
/// A timeout that is guessed from a tick fits at least this often into the time of a rule.
const FEWEST_TIMEOUTS: u64 = 10;

/// An event as triggers distinguish it.
#[derive(Clone, Copy)]
pub(crate) struct WatchedEvent {
    pub(crate) class: EventClass,
    /// A node that acts before its disk has responded may promise what it can still lose.
    pub(crate) is_disk_busy: bool,
}

impl WatchedEvent {
    /// Returns the `class` of a moment. Plans store it, so it never changes.
    pub(crate) fn key(self) -> u64 {
        self.class.key() << 1 | u64::from(self.is_disk_busy)
    }
}

/// A listed strike that waits for its event.
pub(crate) struct AwaitedClass {
    pub(crate) number: u32,
    pub(crate) node: usize,
    pub(crate) class: u64,
    pub(crate) delay: Nanos,
}

/// A strike that a rule has fired, until it takes effect.
pub(crate) struct FiredStrike {
    pub(crate) number: u32,
    pub(crate) is_outage: bool,
}

/// What a rule has seen of one node.
#[derive(Clone, Default)]
struct WatchedNode {
    /// Whether any limit names it. The many classes of a client must not make the faults of servers rarer.
    is_exposed: bool,
    is_vacant: bool,
    /// The armed classes that it has had, each with the time of its latest event.
    classes: Vec<(u64, Nanos)>,
    /// The end of its latest outage, until a follow-up has struck it.
    returns_at: Option<Nanos>,
}

fn limited_node(limit: &Fault) -> Option<u8> {
    match (limit, limit.target()) {
        (&(Fault::Clog { from: node, .. } | Fault::Sever { from: node, .. }), _)
        | (_, Some(Target::Node(node))) => Some(node),
        _ => None,
    }
}

/// The triggers of a run.
#[derive(Default)]
pub(crate) struct TriggerTable {
    /// The rules that have not ended.
    pub(crate) rules: Vec<ArmedRule>,
    pub(crate) awaited: Vec<AwaitedClass>,
    pub(crate) fired: Vec<FiredStrike>,
    /// The number of the latest outage.
    pub(crate) outage: Option<u32>,
    /// The ids that no node has.
    pub(crate) vacant: PeerSet,
}

impl TriggerTable {
    /// Takes the rules of a schedule.
    pub(crate) fn configure(&mut self, schedule: &Schedule) {
        for timed in &schedule.faults {
            let Some(rule) = timed.fault.triggers() else { continue };
            let unseen = WatchedNode { is_exposed: !rule.steps.is_empty(), ..WatchedNode::default() };
            let mut nodes = vec![unseen; schedule.nodes.into()];
            for node in rule.limits.iter().filter_map(limited_node) {
                if let Some(node) = nodes.get_mut(usize::from(node)) {
                    node.is_exposed = true;
                }
            }
            for (node, id) in nodes.iter_mut().zip(0..) {
                node.is_vacant = self.vacant.contains(NodeId(id));
            }
            // A scenario may have moved the heal.
            let heal = schedule.heal_time().unwrap_or(Nanos::MAX);
            self.rules.push(ArmedRule {
                start: timed.at.max(FIRST_START),
                end: heal.min(timed.at + rule.lasts),
                rule: rule.clone(),
                network: schedule.network,
                disk: schedule.disk,
                nodes,
                ..ArmedRule::default()
            });
        }
    }

    /// Whether events have to be classified.
    #[inline(always)]
    pub(crate) fn is_watching(&self) -> bool {
        !self.rules.is_empty() || !self.awaited.is_empty()
    }

    /// Returns the present rule of the operator, or that of the faults.
    #[inline]
    pub(crate) fn active_rule(&mut self, now: Nanos, of_operator: bool) -> Option<&mut ArmedRule> {
        self.rules.iter_mut().find(|armed| armed.is_active(now) && armed.rule.steps.is_empty() != of_operator)
    }

    /// Returns the conditions of the rule that begins with the run, unless it has yet to learn its timeout.
    pub(crate) fn first_conditions(&mut self) -> Vec<PlannedStrike> {
        match self.active_rule(FIRST_START, false) {
            Some(armed) if armed.rule.timeout.is_some() => armed.scaled_conditions(0),
            _ => Vec::new(),
        }
    }

    pub(crate) fn take_fired(&mut self, number: u32) -> Option<FiredStrike> {
        let index = self.fired.iter().position(|fired| fired.number == number)?;
        Some(self.fired.remove(index))
    }

    /// Ends the rules that have begun, and drops the strikes that wait.
    pub(crate) fn heal(&mut self, now: Nanos) {
        self.rules.retain(|rule| rule.start > now);
        self.awaited.clear();
    }
}

/// A rule with what it has learned in the run.
#[derive(Default)]
pub(crate) struct ArmedRule {
    rule: TriggerRule,
    start: Nanos,
    end: Nanos,
    /// The links and the disks without faults.
    network: Network,
    disk: Disk,
    longest_timer: Nanos,
    longest_short_timer: Option<Nanos>,
    /// The timeout to which the links and the disks were last scaled.
    scaled_to: Nanos,
    nodes: Vec<WatchedNode>,
    strikes: usize,
    /// The time at which the latest strike takes effect. Until then no other is drawn, which would undo it at once.
    pending_until: Nanos,
}

impl ArmedRule {
    fn is_active(&self, now: Nanos) -> bool {
        (self.start..self.end).contains(&now)
    }

    /// Learns that a process has set a timer this far ahead.
    pub(crate) fn timer_set(&mut self, ahead: Nanos) {
        if ahead <= self.rule.lasts / FEWEST_TIMERS {
            self.longest_timer = self.longest_timer.max(ahead);
        }
        if (1..=self.rule.lasts / FEWEST_SHORT_TIMERS).contains(&ahead) {
            self.longest_short_timer = self.longest_short_timer.max(Some(ahead));
        }
    }

    /// Estimates the time after which the protocol reacts to a failure.
    fn timeout(&self) -> Nanos {
        if let Some(timeout) = self.rule.timeout {
            return timeout;
        }
        let longest_guess = self.rule.lasts / FEWEST_TIMEOUTS;
        let preferred = self.longest_short_timer.filter(|_| self.rule.prefers_short_timers);
        match preferred.unwrap_or(self.longest_timer) {
            0 => longest_guess,
            timer => timer.saturating_mul(self.rule.ticks.into()).min(longest_guess).max(timer),
        }
    }

    fn nanos(&self, time: RelativeTime) -> Nanos {
        self.timeout() / 1000 * u64::from(time)
    }

    /// Records an event, and returns the action that follows it, if any.
    pub(crate) fn action_after(
        &mut self,
        n: usize,
        event: WatchedEvent,
        now: Nanos,
        draws: KeyedDraws,
    ) -> Option<TriggerAction> {
        let silence = self.record(n, event, now);
        let renewed = if self.rule.is_renewed { (now - self.start) / RENEWAL } else { 0 };
        // A list of strikes cannot keep the order of two in one instant, so none fires when the latest takes effect.
        let is_pending = now <= self.pending_until;
        if is_pending || self.strikes >= MAX_STRIKES + renewed as usize {
            return None;
        }
        if let Some(follow_up) = self.rule.follow_up
            && self.is_catching_up(n, now)
            && event.class == EventClass::Write
            && draws.chance(2, follow_up.chance)
        {
            self.nodes[n].returns_at = None;
            return Some(follow_up.action);
        }
        let silence = silence?;
        let known: usize = self.nodes.iter().map(|node| node.classes.len()).sum();
        let period = self.nanos(self.rule.interval).saturating_mul(known as u64);
        // A procedure that is interrupted every time never reaches its later steps.
        if draws.below(0, period) >= silence.min(period / 2) {
            return None;
        }
        let actions = &self.rule.actions;
        actions.get(draws.below(1, actions.len() as u64) as usize).copied()
    }

    /// Returns the time for which the node has had no event of this class, if the class is armed.
    fn record(&mut self, n: usize, event: WatchedEvent, now: Nanos) -> Option<Nanos> {
        let is_armed = KeyedDraws::of(self.rule.salt.into(), event.class.key()).chance(0, self.rule.armed);
        if !is_armed || !self.nodes[n].is_exposed {
            return None;
        }
        let classes = &mut self.nodes[n].classes;
        match classes.iter().position(|(key, _)| *key == event.key()) {
            Some(index) => Some(now - std::mem::replace(&mut classes[index].1, now)),
            None if classes.len() < MAX_CLASSES => {
                classes.push((event.key(), now));
                Some(now - self.start + self.timeout() / 2)
            }
            None => None,
        }
    }

    fn is_catching_up(&self, n: usize, now: Nanos) -> bool {
        self.nodes[n].returns_at.is_some_and(|at| (at..at + self.timeout()).contains(&now))
    }

    /// Records an outage, which ends those of the other nodes.
    fn record_outage(&mut self, node: u8, begins: Nanos, lasts: Option<Nanos>) {
        for returns_at in self.nodes.iter_mut().filter_map(|node| node.returns_at.as_mut()) {
            *returns_at = begins.min(*returns_at);
        }
        self.nodes[usize::from(node)].returns_at = lasts.map(|lasts| begins + lasts);
    }
}
