//! The time of the model, as `docs/operating/commands.md` describes it.

use seedfast_core::machine::TimeStep;
use seedfast_core::{Duration, WallTime};

const MILLI: i64 = 1_000_000;

/// When a key expires, in milliseconds of one of the two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ModelDeadline {
    Steady(i64),
    Wall(i64),
    /// The deadline is from before the group counted elapsed time, and waits for both clocks.
    Both(i64),
}

/// The clocks of a slot, in nanoseconds. Until the group counts elapsed time, `steady` is the timestamp and the only one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ModelClocks {
    pub(super) steady: i64,
    pub(super) wall: Option<i64>,
}

impl ModelClocks {
    pub(crate) fn wall(self) -> WallTime {
        WallTime(self.wall.unwrap_or(self.steady))
    }

    pub(super) fn after(self, step: TimeStep) -> Self {
        let elapsed = step.elapsed.as_nanos().cast_signed();
        let wall = step.wall.map_or(self.wall().0 + elapsed, |wall| wall.0);
        ModelClocks { steady: self.steady + elapsed, wall: Some(wall) }
    }

    /// The step after which the wall clock shows `time`, if the group counts elapsed time.
    pub(crate) fn step_until(self, time: WallTime) -> Option<TimeStep> {
        let elapsed = u64::try_from(time.0 - self.wall?).unwrap_or(0);
        Some(TimeStep::new(Duration::from_nanos(elapsed), Some(time)))
    }

    pub(super) fn at(self, time: WallTime) -> Self {
        self.step_until(time).map_or(ModelClocks { steady: time.0, wall: None }, |step| self.after(step))
    }

    pub(super) fn relative(self, millis: i64) -> ModelDeadline {
        let rounding = if self.wall.is_some() && millis > 0 { MILLI - 1 } else { 0 };
        let kind = if self.wall.is_some() { ModelDeadline::Steady } else { ModelDeadline::Both };
        kind((self.steady + rounding).div_euclid(MILLI) + millis)
    }

    pub(super) fn absolute(self, millis: i64) -> ModelDeadline {
        if self.wall.is_some() { ModelDeadline::Wall(millis) } else { ModelDeadline::Both(millis) }
    }

    /// The wall time at which a deadline passes if the clocks run steadily, unless no clock can show it.
    pub(super) fn expiry(self, deadline: ModelDeadline) -> Option<WallTime> {
        let (millis, offset) = match deadline {
            ModelDeadline::Steady(millis) => (millis, self.wall().0 - self.steady),
            ModelDeadline::Wall(millis) => (millis, 0),
            ModelDeadline::Both(millis) => (millis, (self.wall().0 - self.steady).max(0)),
        };
        millis.max(0).checked_mul(MILLI)?.checked_add(offset).map(WallTime)
    }

    pub(super) fn has_passed(self, deadline: ModelDeadline) -> bool {
        self.expiry(deadline).is_some_and(|expiry| expiry <= self.wall())
    }

    /// The reply to `PTTL`.
    pub(super) fn time_to_live(self, deadline: ModelDeadline) -> i64 {
        match deadline {
            ModelDeadline::Both(millis) => self
                .time_to_live(ModelDeadline::Steady(millis))
                .max(self.time_to_live(ModelDeadline::Wall(millis))),
            ModelDeadline::Steady(millis) if self.wall.is_some() => millis + (-self.steady).div_euclid(MILLI),
            ModelDeadline::Steady(millis) | ModelDeadline::Wall(millis) => {
                millis - self.wall().0.div_euclid(MILLI)
            }
        }
    }
}
