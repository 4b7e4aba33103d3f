//! The timers of a protocol, as the trace of one run shows them. Seeds scale their faults and their phases to these.

use crate::sampler::{Draw, MILLI, SECOND};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};
use seedfast_sim::{BTreeMap, Nanos};
use std::ops::RangeInclusive;

/// The timeout for which the default times of a run are made.
const USUAL_TIMEOUT: Nanos = 400 * MILLI;
/// What stands for the timeout of a protocol that has none.
const ASSUMED_TIMEOUT: Nanos = 300 * MILLI;
/// Shorter timers only defer work, and longer ones would make a run too expensive.
pub const TIMER_LENGTHS: RangeInclusive<Nanos> = MILLI..=120 * SECOND;
/// The multiples of a short timer that may be the timeout, because it may be a tick.
const TICKS: [u64; 4] = [1, 4, 10, 20];
/// A timer counts as a backoff once it has grown by this factor, to this length. A shorter one delays no recovery much.
const MIN_BACKOFF_GROWTH: u64 = 4;
const MIN_BACKOFF: Nanos = 2 * SECOND;

/// Returns the factor by which the default times of a run grow for a timeout.
pub fn time_stretch(timeout: Nanos) -> u64 {
    (timeout.min(*TIMER_LENGTHS.end()) / USUAL_TIMEOUT).max(1)
}

/// What a timer is for. The number is its weight in the draws.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TimerPurpose {
    /// It fires without any output.
    Idle = 1,
    /// It fires, and the node acts, as for a heartbeat.
    Action = 3,
    /// It is put off while the cluster works, so it detects failures.
    Timeout = 16,
}

/// All timers of one length.
#[derive(Clone, Debug)]
struct TimerClass {
    length: Nanos,
    purpose: TimerPurpose,
    ids: Vec<u16>,
}

/// What all nodes have done with one id.
#[derive(Default)]
struct TimerUse {
    lengths: Vec<Nanos>,
    put_off: u64,
    fired: u64,
    has_acted: bool,
    /// The times between the actions of an isolated node, if it has fired without one meanwhile. It is a tick then.
    counted: Vec<Nanos>,
}

/// One timer of one node.
#[derive(Default)]
struct NodeTimer {
    due: Option<Nanos>,
    acted_at: Nanos,
    fired_since: u64,
}

/// The timers of a protocol. There is at least one that is not idle.
#[derive(Clone, Debug)]
pub struct TimerProfile {
    classes: Vec<TimerClass>,
    /// Whether a timer may grow with each failure.
    pub(crate) may_back_off: bool,
    /// The timeout of every seed, if the user has stated it.
    stated: Option<Nanos>,
}

fn is_backoff(lengths: &[Nanos]) -> bool {
    let longest = lengths.iter().copied().max().unwrap_or_default();
    longest >= MIN_BACKOFF && lengths.iter().any(|length| *length <= longest / MIN_BACKOFF_GROWTH)
}

/// Returns the top of a random range, but not that of a backoff. It has one digit, so that an edit of the protocol seldom
/// changes it, and with it all plans.
fn typical(mut lengths: Vec<Nanos>) -> Option<Nanos> {
    lengths.retain(|length| TIMER_LENGTHS.contains(length));
    lengths.shared_sort();
    let length = *lengths.get(lengths.len() * 4 / 5)?;
    Some(length.next_multiple_of(10_u64.pow(length.ilog10())))
}

fn timer_uses(events: &mut dyn Iterator<Item = Event<'_>>, isolated_at: Nanos) -> BTreeMap<u16, TimerUse> {
    let mut uses = BTreeMap::<u16, TimerUse>::new();
    let mut timers = BTreeMap::<(u8, u16), NodeTimer>::new();
    // The clock of the current turn, and the timer that has begun its burst.
    let (mut now, mut firing) = (0, None);
    for event in events {
        let Actor::Node(node) = event.who else { continue };
        match event.what {
            EventKind::Turn { reason: TurnCause::EndOfBurst, .. } => {}
            EventKind::Turn { local, reason } => {
                now = local.monotonic.as_nanos();
                firing = if let TurnCause::Timer { id } = reason { Some(id) } else { None };
                if let Some(id) = firing {
                    uses.entry(id).or_default().fired += 1;
                    let timer = timers.entry((node, id)).or_default();
                    timer.due = None;
                    timer.fired_since += 1;
                }
            }
            EventKind::SetTimer { id, due } => {
                let due = due.map(|due| due.as_nanos());
                let former = std::mem::replace(&mut timers.entry((node, id)).or_default().due, due);
                if former != due {
                    let used = uses.entry(id).or_default();
                    used.put_off += u64::from(former.is_some());
                    used.lengths.extend(due.map(|due| due.saturating_sub(now)));
                }
            }
            EventKind::Send { .. }
            | EventKind::Submit { .. }
            | EventKind::Respond { .. }
            | EventKind::Observe { .. } => {
                let Some(id) = firing.take() else { continue };
                let (used, timer) = (uses.entry(id).or_default(), timers.entry((node, id)).or_default());
                used.has_acted = true;
                if timer.fired_since > 1 && timer.acted_at > isolated_at {
                    used.counted.push(event.at.as_nanos() - timer.acted_at);
                }
                timer.acted_at = event.at.as_nanos();
                timer.fired_since = 0;
            }
            _ => {}
        }
    }
    uses
}

impl TimerProfile {
    /// Reads a run whose only fault is that all nodes are isolated from some time on, if at all.
    pub fn of_trace(events: &mut dyn Iterator<Item = Event<'_>>, isolated_at: Option<Nanos>) -> Self {
        // Only failures show a backoff.
        let mut profile =
            TimerProfile { classes: Vec::new(), may_back_off: isolated_at.is_none(), stated: None };
        for (id, used) in timer_uses(events, isolated_at.unwrap_or(Nanos::MAX)) {
            profile.may_back_off |= is_backoff(&used.lengths) || is_backoff(&used.counted);
            // A change of roles also puts off a heartbeat, but seldom.
            let purpose = match used {
                _ if used.put_off > used.fired / 8 => TimerPurpose::Timeout,
                TimerUse { has_acted: true, .. } => TimerPurpose::Action,
                TimerUse { fired: 1.., .. } => TimerPurpose::Idle,
                _ => continue,
            };
            profile.add(typical(used.lengths), purpose, Some(id));
            profile.add(typical(used.counted), TimerPurpose::Timeout, None);
        }
        if profile.active().next().is_none() {
            profile.add(Some(ASSUMED_TIMEOUT), TimerPurpose::Timeout, None);
        }
        profile
    }

    /// Describes timers that are known without a run, each by its id and its length. None of them may back off without a bound.
    pub fn declared(timeout: (u16, Nanos), others: &[(u16, Nanos)]) -> Self {
        let mut profile = TimerProfile { classes: Vec::new(), may_back_off: false, stated: None };
        profile.add(Some(timeout.1), TimerPurpose::Timeout, Some(timeout.0));
        for &(id, length) in others {
            profile.add(Some(length), TimerPurpose::Action, Some(id));
        }
        profile
    }

    /// Replaces the guesses at the timeout by the user's statement, if there is one. The timers still bound a recovery.
    #[must_use]
    pub fn with_stated(self, stated: Option<Nanos>) -> Self {
        TimerProfile { stated, ..self }
    }

    fn add(&mut self, length: Option<Nanos>, purpose: TimerPurpose, id: Option<u16>) {
        let Some(length) = length else { return };
        match self.classes.iter_mut().find(|class| class.length == length) {
            Some(class) => {
                class.purpose = class.purpose.max(purpose);
                class.ids.extend(id);
            }
            None => self.classes.push(TimerClass { length, purpose, ids: id.into_iter().collect() }),
        }
    }

    fn active(&self) -> impl Iterator<Item = &TimerClass> {
        self.classes.iter().filter(|class| class.purpose != TimerPurpose::Idle)
    }

    /// Returns the likeliest time after which the protocol reacts to a failure. A timeout that is far longer than its
    /// other timers is rather that of a session.
    pub fn main(&self) -> Nanos {
        let rank = |class: &&TimerClass| {
            ((class.purpose as u64).pow(2) * 1000 / time_stretch(class.length), class.length)
        };
        let likeliest = self.active().max_by_key(rank).map(|class| class.length);
        self.stated.or(likeliest).unwrap_or(ASSUMED_TIMEOUT)
    }

    /// Returns the longest timer for which a recovery may have to wait.
    pub fn longest(&self) -> Nanos {
        self.active().map(|class| class.length).chain(self.stated).max().unwrap_or(ASSUMED_TIMEOUT)
    }

    /// Draws a timer of at most some length. Those that need a longer run get as many times fewer seeds.
    fn draw(&self, longest: Nanos, draw: &mut Draw) -> Option<&TimerClass> {
        let usual = time_stretch(self.main());
        let weight =
            |class: &TimerClass| class.purpose as u64 * 1000 * usual / time_stretch(class.length).max(usual);
        let mut classes = self.classes.iter().filter(|class| class.length <= longest);
        let mut rest = draw.between(0, classes.clone().map(weight).sum::<u64>().checked_sub(1)?);
        classes.find(|class| rest.checked_sub(weight(class)).map(|less| rest = less).is_none())
    }

    /// Draws the time to which a seed scales its faults. If the user has fixed their duration, a guess fits into that.
    pub fn draw_timeout(&self, fixed: Option<Nanos>, draw: &mut Draw) -> Nanos {
        if let Some(stated) = self.stated {
            return stated;
        }
        let guess = fixed.map_or(ASSUMED_TIMEOUT * time_stretch(self.main()), |duration| duration / 10);
        match self.draw(fixed.map_or(Nanos::MAX, |duration| duration / 2), draw) {
            Some(timer) => (timer.length * draw.one_of(&TICKS)).min(guess).max(timer.length),
            None => guess,
        }
    }

    /// Draws a timer to fire early, unless the protocol counts ticks for it, or uses ever new ids.
    pub(crate) fn draw_id(&self, draw: &mut Draw) -> Option<u16> {
        const MAX_IDS: usize = 8;
        let ids = &self.draw(Nanos::MAX, draw)?.ids;
        // Each early firing would double a backoff, whereas a racing clock bounds it.
        ((1..=MAX_IDS).contains(&ids.len()) && !self.may_back_off).then(|| draw.one_of(ids))
    }
}
