//! Draws the faults of a seed from the tables of `kinds.rs`.

use super::RuleSurface;
use super::drawing::ScheduleDraft;
use super::kinds::{SEED_ADDITIONS, SEED_KINDS};
use super::spec::FaultSpec;
use super::triggers::TriggerPattern;
use crate::assumptions::declared::FaultAssumptions;
use crate::sampler::{Draw, Draws};
use crate::timers::TimerProfile;
use seedfast_boundary::PeerSet;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Nanos, Schedule};
use std::cell::Cell;
use std::fmt;
use std::ops::Range;

/// What is known about one seed of a protocol before its faults are drawn.
pub struct ProtocolSearch<'a> {
    /// The draws of the seed.
    pub draws: &'a Draws,
    /// The families and the rules.
    pub faults: &'a FaultSpec,
    /// What the protocol has declared.
    pub assumptions: &'a FaultAssumptions,
    /// The nodes of each type.
    pub groups: &'a [PeerSet],
    /// The time within which messages have to arrive, if at all.
    pub max_message_delay: Option<Nanos>,
    /// The timers of the protocol.
    pub timers: &'a TimerProfile,
    /// The time to which this seed scales its faults.
    pub timeout: Nanos,
    /// The time in which faults are injected.
    pub window: Range<Nanos>,
    /// Whether the run may choose the node of a lasting fault.
    pub may_aim: bool,
    /// Whether the seed is a long run.
    pub is_long: bool,
    /// Whether an operator may request rival changes of members in this seed.
    pub has_rivals: bool,
}

/// The seeds whose draw by `key`, a number below `total`, is in `range`. Rows with one key divide one draw among them.
pub struct SeedShare {
    pub(super) key: &'static str,
    pub(super) range: Range<u64>,
    pub(super) total: u64,
}

/// A precondition of a row. A scenario without a [`ProtocolSearch`] meets none.
pub(super) struct SeedCondition {
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes it into the manual"))]
    pub(super) text: &'static str,
    pub(super) holds: fn(&ProtocolSearch<'_>) -> bool,
}

/// A distribution of faults, with the behaviour of the clients and the operator that suits it.
pub struct SeedKind {
    /// Its name in reports and in the manual.
    pub name: &'static str,
    pub(super) share: SeedShare,
    pub(super) requires: &'static [SeedCondition],
    /// Its faults, in the words of the manual.
    pub summary: &'static str,
    /// Draws its faults and those of the user's rules. If the families forbid them, the next kind draws instead.
    pub(super) draw: fn(&SeedDraft<'_>) -> Option<Schedule>,
    pub(super) additions: AdditionChoice,
    /// Adds the faults that follow the timeout. It runs after the additions.
    pub(super) finish: fn(&mut ScheduleDraft<'_>, &ProtocolSearch<'_>),
    /// How the clients behave.
    pub clients: ClientPattern,
    /// How the operator behaves.
    pub operator: OperatorPattern,
    /// Whether clocks may run many times too fast.
    pub(super) races_clocks: bool,
}

/// The additions that seeds of one kind may get.
pub(super) enum AdditionChoice {
    All,
    AllBut(&'static SeedAddition),
    None,
}

/// How the clients of a seed behave.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClientPattern {
    /// They follow their workload.
    Usual,
    /// They spread their requests over many terms, and give up an attempt soon.
    Paced,
    /// They offer each write to the other servers, and then read from the former one.
    AwaitFailover,
}

/// How the operator of a seed behaves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OperatorPattern {
    /// It draws any of its steps.
    Usual,
    /// It mostly lets a few nodes join and leave, again and again.
    Churn,
    /// It requests rival changes on the two sides of a partition.
    Rivals,
}

/// Something that a share of the seeds gets beside the faults of their kind.
pub struct SeedAddition {
    /// Its name in the manual.
    pub name: &'static str,
    /// The seeds that get it.
    pub share: SeedShare,
    pub(super) requires: &'static [SeedCondition],
    /// Its description in the manual.
    pub summary: &'static str,
    /// Adds its faults.
    pub(super) draw: fn(&mut ScheduleDraft<'_>, &ProtocolSearch<'_>, &mut Draw),
}

/// What the draw of a kind gets.
pub(super) struct SeedDraft<'a> {
    pub(super) surface: &'a RuleSurface<'a>,
    pub(super) search: Option<&'a ProtocolSearch<'a>>,
    pub(super) draws: &'a Draws,
}

impl SeedShare {
    /// Creates the share of a range below 100.
    pub const fn percent(key: &'static str, range: Range<u64>) -> Self {
        SeedShare { key, range, total: 100 }
    }

    /// Creates the share of one seed in so many.
    pub const fn one_in(key: &'static str, total: u64) -> Self {
        SeedShare { key, range: 0..1, total }
    }

    /// Creates the share of all seeds.
    pub const fn all(key: &'static str) -> Self {
        Self::one_in(key, 1)
    }

    /// Returns this share, or another percentage with the same key.
    #[must_use]
    pub fn with_percent(&self, percent: Option<u64>) -> Self {
        let own = || SeedShare { range: self.range.clone(), ..*self };
        percent.map_or_else(own, |percent| Self::percent(self.key, 0..percent))
    }

    /// Whether it has the key of another share, and some of its seeds. Both would then have the same further numbers.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.key == other.key && self.range.start < other.range.end && other.range.start < self.range.end
    }

    /// Returns the further numbers of its key, if it contains a seed.
    pub fn select(&self, draws: &Draws) -> Option<Draw> {
        let mut draw = draws.of(self.key);
        (self.total == 1 || self.range.contains(&draw.between(0, self.total - 1))).then_some(draw)
    }

    /// Whether it contains a seed.
    pub fn contains(&self, draws: &Draws) -> bool {
        self.select(draws).is_some()
    }

    /// Returns the numbers of its key that follow the one which selects the seeds.
    pub(super) fn further_draws(&self, draws: &Draws) -> Draw {
        let mut draw = draws.of(self.key);
        draw.between(0, self.total - 1);
        draw
    }
}

impl fmt::Display for SeedShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let per_mille = 1000 * (self.range.end - self.range.start) / self.total;
        match (per_mille / 10, per_mille % 10) {
            (100, _) => f.write_str("all"),
            (percent, 0) => write!(f, "{percent} %"),
            (percent, tenths) => write!(f, "{percent}.{tenths} %"),
        }
    }
}

impl SeedKind {
    /// The values of the fields that a row leaves out.
    pub(super) const USUAL: SeedKind = SeedKind {
        name: "",
        share: SeedShare::percent("", 0..0),
        requires: &[],
        summary: "",
        draw: |_| None,
        additions: AdditionChoice::All,
        finish: |_, _| (),
        clients: ClientPattern::Usual,
        operator: OperatorPattern::Usual,
        races_clocks: false,
    };

    /// Returns the rows that may take a seed, in their order.
    fn candidates(
        search: Option<&ProtocolSearch<'_>>,
        draws: &Draws,
    ) -> impl Iterator<Item = &'static SeedKind> {
        SEED_KINDS.iter().filter(move |kind| {
            let is_possible = search.map_or(kind.requires.is_empty(), |search| search.meets(kind.requires));
            is_possible && kind.share.contains(draws)
        })
    }
}

impl ProtocolSearch<'_> {
    /// Returns the kind that the clients and the operator follow, even if the families forbid its faults.
    pub fn kind(&self) -> &'static SeedKind {
        SeedKind::candidates(Some(self), self.draws).next().expect("the last kind takes every seed")
    }

    /// Whether the seed has drawn an addition.
    pub fn has(&self, addition: &SeedAddition) -> bool {
        addition.share.contains(self.draws) && self.meets(addition.requires)
    }

    fn meets(&self, conditions: &[SeedCondition]) -> bool {
        conditions.iter().all(|condition| (condition.holds)(self))
    }
}

impl SeedDraft<'_> {
    /// Returns a schedule without default faults.
    pub(super) fn calm(&self) -> Schedule {
        self.surface.schedule_with(self.draws, &|_| ())
    }

    pub(super) fn rounds(&self) -> Schedule {
        self.surface.schedule_with(self.draws, &|draft| draft.add_defaults(self.draws))
    }

    pub(super) fn with_triggers(&self, pattern: TriggerPattern) -> Option<Schedule> {
        self.with_faults(&|draft| draft.add_triggers(pattern, &mut self.draws.of("triggers")))
    }

    /// Returns a schedule with the default faults of `add`, unless that returns false because they are forbidden.
    pub(super) fn with_faults(&self, add: &dyn Fn(&mut ScheduleDraft<'_>) -> bool) -> Option<Schedule> {
        let is_allowed = Cell::new(false);
        let schedule = self.surface.schedule_with(self.draws, &|draft| is_allowed.set(add(draft)));
        is_allowed.get().then_some(schedule)
    }
}

impl RuleSurface<'_> {
    /// Draws a schedule for processes, and returns it with the kind that has drawn its faults.
    pub(crate) fn schedule_of_seed(
        &self,
        search: Option<&ProtocolSearch<'_>>,
        draws: &Draws,
    ) -> (Schedule, &'static SeedKind) {
        let seed = SeedDraft { surface: self, search, draws };
        let (schedule, kind) = SeedKind::candidates(search, draws)
            .find_map(|kind| Some(((kind.draw)(&seed)?, kind)))
            .expect("the last kind takes every seed");
        match search {
            Some(search) => (self.completed(schedule, kind, search), kind),
            None => (schedule, kind),
        }
    }

    /// Adds what needs the timeout and the assumptions of a protocol.
    fn completed(&self, schedule: Schedule, kind: &SeedKind, search: &ProtocolSearch<'_>) -> Schedule {
        let omitted = match kind.additions {
            AdditionChoice::All => None,
            AdditionChoice::AllBut(addition) => Some(addition.name),
            AdditionChoice::None => return schedule,
        };
        let phases = self.phases(&mut search.draws.of("phases"));
        let mut draft = ScheduleDraft { surface: self, phases: &phases, schedule };
        for rule in draft.schedule.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
            rule.timeout = Some(search.timeout);
            rule.is_renewed = true;
        }
        for addition in SEED_ADDITIONS {
            if omitted != Some(addition.name) && search.has(addition) {
                (addition.draw)(&mut draft, search, &mut addition.share.further_draws(search.draws));
            }
        }
        (kind.finish)(&mut draft, search);
        draft.schedule.faults.shared_sort_by_key(|timed| timed.at);
        draft.schedule
    }
}
