//! Triggers as a plan holds them, and as a trace records those that have fired.

use super::operator::OperatorStep;
use super::{PlannedStrike, StrikeEffect};
use crate::plan::{Plan, PlanKey};
use crate::schedule::{Fault, Nanos, Ppm, Schedule, Timed};
use crate::sorting::SharedSort;
use crate::trace::codec::parse::fired_strike;
use crate::trace::{Event, EventKind};
use serde::{Deserialize, Serialize};

/// A time in thousandths of the protocol's [timeout](TriggerRule::timeout).
pub type RelativeTime = u16;

/// The time from an event to a strike without a delay. The instant of the event thus ends first.
pub(crate) const REACTION: Nanos = 1;
/// A strike "right after" an event has a drawn delay below this. A fixed one would make it coincide with the timers of a
/// node that an earlier strike has resumed, and a listed plan might order the two differently.
pub(crate) const JITTER: Nanos = 1_000;

/// Strikes nodes right after they have done something rare.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TriggerRule {
    /// The time until it ends, and all of its faults with it.
    pub lasts: Nanos,
    /// The worst faults that it may inject. A trigger gives a node only a fault that is among them, and for no longer.
    #[serde(rename = "own_limits", skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<Fault>,
    /// The number of limits that were drawn and are not in that list. If an edit has removed any, the scenario may count
    /// its faults, so each remaining limit permits only one.
    #[serde(rename = "limits")]
    pub removed_limits: usize,
    /// The numbers that the limits take in a trace, if an edit has left them out of the order of time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limit_numbers: Vec<usize>,
    /// Whether its limits are [listed among the faults](Schedule::list_limits), instead of in `limits`.
    #[serde(skip)]
    pub has_listed_limits: bool,
    /// The timeout as a multiple of the longest timer, if that is short enough to be a tick.
    pub ticks: u8,
    /// The timeout, if the plan has chosen it. Otherwise the rule learns it from the timers of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Nanos>,
    /// Whether it disregards long timers as soon as it has seen a short one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub prefers_short_timers: bool,
    /// Whether its maximum number of strikes grows with the time, so that it lasts to the end of a long run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_renewed: bool,
    /// Selects the classes of events that are armed.
    pub salt: u32,
    /// The share of the classes that are armed.
    pub armed: Ppm,
    /// The actions, each as often as it is to be drawn.
    pub actions: Vec<TriggerAction>,
    /// The steps of which [`TriggerAction::Operate`] draws one. A rule that has any runs beside the rule of the faults.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<OperatorStep>,
    /// What may strike a node while it catches up after an outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follow_up: Option<FollowUp>,
    /// The mean time between two strikes if all armed classes keep occurring.
    pub interval: RelativeTime,
    /// The times of its strikes.
    pub times: TriggerTimes,
    /// The greatest latency of all links meanwhile.
    pub latency: RelativeTime,
    /// The longest sync of each node meanwhile.
    pub syncs: Vec<RelativeTime>,
    /// The messages that are late without a trigger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late: Option<LateSelection>,
}

/// A second fault for a node that has returned from an outage less than a timeout ago. The node then replaces outdated
/// data, whereas a crash at any other time would undo what the outages have prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FollowUp {
    /// What happens to the node.
    pub action: TriggerAction,
    /// The probability for each write that the node begins.
    pub chance: Ppm,
}

/// The times of the strikes of a [`TriggerRule`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TriggerTimes {
    /// The longest time from an event to its strike.
    pub delay: RelativeTime,
    /// If not 0, it replaces `delay` for crashes, and the disk of the event's node stalls meanwhile. Other nodes thus get
    /// the time to rely on what the node has acknowledged too early.
    pub stall_before_crash: RelativeTime,
    /// The mean duration of a cut, a pause or a stall, unless the next one ends it.
    pub outage: RelativeTime,
    /// The mean time until a crashed node restarts.
    pub downtime: RelativeTime,
    /// The longest delay of a late message.
    pub lateness: RelativeTime,
}

/// What a trigger does to the node of its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerAction {
    /// It crashes.
    Crash,
    /// Its program crashes at one of its next calls that change a file.
    CrashInWrite,
    /// All nodes crash.
    CrashAll,
    /// It crashes, and its last messages arrive late.
    CrashAndDelay,
    /// Its last messages arrive late.
    Delay,
    /// It is cut off from the other nodes.
    Isolate,
    /// Its links to and from the other nodes hold their messages back.
    Hold,
    /// Its messages to some other nodes are lost.
    Mute,
    /// It is suspended.
    Pause,
    /// Its disk stalls.
    Stall,
    /// It is cut off from the other nodes and its disk stalls, so that it returns with outdated writes in flight.
    IsolateAndStall,
    /// It receives a request of the operator.
    Operate,
}

/// Which messages between nodes are very late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LateSelection {
    /// The probability that a message is late.
    pub share: Ppm,
    /// Whether such a message also arrives on time.
    pub is_copy: bool,
}

/// Collects the strikes that triggers have fired in a run.
#[derive(Default)]
pub struct FiredStrikes(Vec<(u32, Nanos, PlannedStrike)>);

impl FiredStrikes {
    /// Adds the next event of the run.
    #[inline]
    pub fn add_event(&mut self, event: &Event<'_>) {
        let now = event.at.as_nanos();
        match event.what {
            EventKind::Fault { number, text, .. } => {
                self.0.extend(fired_strike(text).map(|strike| (number, now, strike)));
            }
            EventKind::FaultEnded { number } => {
                if let Some((_, began, strike)) = self.0.iter_mut().find(|(own, ..)| *own == number) {
                    strike.effect.durations_mut().into_iter().for_each(|lasts| *lasts = now - *began);
                }
            }
            _ => {}
        }
    }

    /// Returns the strikes after their numbers in the trace. Each has the time of its event and the duration that it
    /// really had.
    pub fn into_faults(self) -> Vec<(u32, Timed)> {
        let entry = |(number, began, strike): (u32, Nanos, PlannedStrike)| {
            let timed = match (&strike.moment, &strike.effect.parts()[..]) {
                (Some(moment), _) => Timed { at: began - moment.delay - REACTION, fault: strike.into() },
                (None, [only]) => Timed { at: began, fault: only.clone() },
                (None, _) => Timed { at: began, fault: strike.into() },
            };
            (number, timed)
        };
        self.0.into_iter().map(entry).collect()
    }
}

/// Returns [the strikes](FiredStrikes::into_faults) of a whole trace.
#[inline]
pub fn fired_strikes(events: &mut dyn Iterator<Item = Event<'_>>) -> Vec<(u32, Timed)> {
    let mut fired = FiredStrikes::default();
    events.for_each(|event| fired.add_event(&event));
    fired.into_faults()
}

/// Replaces the triggers of a schedule by the strikes that they have fired in its run. The run stays the same.
#[inline]
pub fn list_fired_strikes(schedule: &mut Schedule, events: &mut dyn Iterator<Item = Event<'_>>) {
    schedule.remove_triggers();
    schedule.faults.extend(fired_strikes(events).into_iter().map(|(_, timed)| timed));
    // A strike has to wait for its event before any fault of that instant causes it, as an early timer does.
    let awaits_event = |strike: &PlannedStrike| {
        strike.is_triggered() || matches!(strike.effect, StrikeEffect::Branch { .. })
    };
    let is_waiting = |timed: &Timed| timed.fault.strike().is_some_and(awaits_event);
    schedule.faults.shared_sort_by_key(|timed| (timed.at, !is_waiting(timed)));
}

impl Plan {
    /// Whether its run draws further strikes: by triggers, or as rare branches.
    #[doc(hidden)]
    pub fn draws_strikes(&self) -> bool {
        self.schedule.has_triggers() || self.get(&PlanKey::RareBranches) > Some(0)
    }

    /// Lists all of those, given the events of its run.
    #[doc(hidden)]
    #[inline]
    pub fn list_drawn_strikes(&mut self, events: &mut dyn Iterator<Item = Event<'_>>) {
        list_fired_strikes(&mut self.schedule, events);
        self.remove(&PlanKey::RareBranches);
    }
}
