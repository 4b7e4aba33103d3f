//! The moves of a player, as changes of a schedule. A move leaves what happened before its instant.
//!
//! A lasting fault is scheduled until the heal, and a repair shortens it. So a saved game has the same few kinds of
//! faults as a drawn schedule.

use super::conditions::{self, Repairs, is_repair};
use super::level::Level;
use super::outages::OutageKind;
use super::run::PlayedRun;
use super::scheduled::{self, StruckEntry, is_cancellable, shorten};
use crate::base::user_error::UserError;
use crate::model::faults::FaultWording;
use crate::show::messages::Class;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::{
    Cut, Fault, FaultCategory, FaultDescription, FaultRecord, Loss, Nanos, Plan, Schedule, Target, Timed,
};
use serde::{Deserialize, Serialize};

/// The size of a step of a wall clock, in nanoseconds.
const CLOCK_STEP: i64 = 1_000_000_000;
/// The minimum duration of a slow node's turn. On a slower network, a turn takes as long as a message.
const SLOW_TURN: Nanos = 5_000_000;

/// What a player can do. Endpoints are numbered as in a schedule, messages as in the trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum PlayerMove {
    Kill { node: u8 },
    Power { node: u8 },
    Restart { node: u8 },
    Pause { node: u8 },
    Resume { node: u8 },
    Slow { node: u8 },
    FullSpeed { node: u8 },
    ClockForward { node: u8 },
    ClockBack { node: u8 },
    Cut { node: u8, peer: u8 },
    Mend { node: u8, peer: u8 },
    Hold { message: u64 },
    Release { message: u64 },
    Drop { message: u64 },
    CancelScheduled,
}

impl PlayerMove {
    /// Whether the move adds a fault, as opposed to repairing one.
    pub(super) fn is_fault(self) -> bool {
        use PlayerMove::{CancelScheduled, FullSpeed, Mend, Release, Restart, Resume};
        !matches!(
            self,
            Restart { .. }
                | Resume { .. }
                | FullSpeed { .. }
                | Mend { .. }
                | Release { .. }
                | CancelScheduled
        )
    }
}

/// Returns the time of the first heal after `now`.
pub(super) fn next_heal(schedule: &Schedule, now: Nanos) -> Option<Nanos> {
    schedule
        .faults
        .iter()
        .filter(|timed| timed.fault == Fault::Heal && timed.at > now)
        .map(|timed| timed.at)
        .min()
}

/// A plan with the moves up to some time.
#[derive(Clone)]
pub(super) struct GamePosition {
    pub(super) plan: Plan,
    /// For each fault of the schedule, whether the level has brought it and the player can cancel it.
    is_scheduled: Vec<bool>,
    /// The faults that the player has aimed at single messages, by the identifiers of these.
    intercepted: Vec<(u64, Timed)>,
}

impl GamePosition {
    pub(super) fn new(plan: Plan) -> Self {
        let is_fault =
            |timed: &Timed| is_cancellable(&timed.fault) && !is_repair(&timed.fault, &plan.schedule);
        let is_scheduled = plan.schedule.faults.iter().map(is_fault).collect();
        GamePosition { plan, is_scheduled, intercepted: Vec::new() }
    }

    /// Returns the level's faults that strike in `run`, which is the run of this position.
    pub(super) fn scheduled(&self, run: &PlayedRun, wording: &FaultWording<'_>) -> Vec<StruckEntry> {
        let mut struck = scheduled::struck(run, wording);
        struck.retain(|entry| entry.index.is_none_or(|index| self.is_scheduled[index]));
        struck
    }

    fn remove(&mut self, index: usize) {
        self.plan.schedule.faults.remove(index);
        self.is_scheduled.remove(index);
    }

    /// Returns the position after a move. `run` is the run of this position, which the player has seen up to and
    /// including `now`; the move takes effect one nanosecond later.
    pub(super) fn after(
        &self,
        action: PlayerMove,
        now: Nanos,
        run: &PlayedRun,
        level: &Level,
    ) -> Result<Self, UserError> {
        let mut edit = PositionEdit { position: self.clone(), now, at: now + 1, run, level };
        edit.apply(action).map_err(UserError::new)?;
        Ok(edit.position)
    }
}

struct PositionEdit<'a> {
    position: GamePosition,
    now: Nanos,
    at: Nanos,
    run: &'a PlayedRun,
    level: &'a Level,
}

type EditResult = Result<(), &'static str>;

impl PositionEdit<'_> {
    fn apply(&mut self, action: PlayerMove) -> EditResult {
        let lasts = self.horizon() - self.at;
        let crash = |node, loss| Fault::Crash {
            target: Target::Node(node),
            loss,
            cut: Cut::Now,
            restart_after: None,
        };
        match action {
            PlayerMove::Kill { node } => self.begin(OutageKind::Down { node }, crash(node, Loss::Process))?,
            // A machine whose process was killed still has caches to lose.
            PlayerMove::Power { node } => self.add(crash(node, Loss::Power)),
            PlayerMove::Restart { node } => {
                self.end(OutageKind::Down { node })?;
                self.add(Fault::Restart { node });
            }
            PlayerMove::Pause { node } => {
                let fault = Fault::Pause { target: Target::Node(node), lasts, sampled: false };
                self.begin(OutageKind::Paused { node }, fault)?;
            }
            PlayerMove::Resume { node } => self.end(OutageKind::Paused { node })?,
            PlayerMove::Slow { node } => {
                let turn = self.position.plan.schedule.network.latency_max.max(SLOW_TURN);
                self.begin(
                    OutageKind::Slow { node },
                    Fault::Slow { target: Target::Node(node), turn, lasts },
                )?;
            }
            PlayerMove::FullSpeed { node } => self.end(OutageKind::Slow { node })?,
            PlayerMove::ClockForward { node } => {
                self.add(Fault::Step { target: Target::Node(node), by: CLOCK_STEP })
            }
            PlayerMove::ClockBack { node } => {
                self.add(Fault::Step { target: Target::Node(node), by: -CLOCK_STEP })
            }
            PlayerMove::Cut { node, peer } => {
                self.begin(OutageKind::cut(node, peer), Fault::Sever { from: node, to: peer, lasts })?;
                self.add(Fault::Sever { from: peer, to: node, lasts });
            }
            PlayerMove::Mend { node, peer } => self.end(OutageKind::cut(node, peer))?,
            PlayerMove::Hold { message } => self.intercept(message, Some(self.horizon()))?,
            PlayerMove::Drop { message } => self.intercept(message, None)?,
            PlayerMove::Release { message } => self.release(message)?,
            PlayerMove::CancelScheduled => self.cancel_scheduled(),
        }
        Ok(())
    }

    /// Ends the level's faults that last, and removes those that have not struck before this instant. The instant itself
    /// counts, because no time precedes a fault at 0 s. The past changes in two ways: messages that a `Late` strike
    /// would deliver after its new end arrive on time, and a fault that is only armed loses its record and its command.
    fn cancel_scheduled(&mut self) {
        let position = &mut self.position;
        let wording = FaultWording::new(self.level.scenario, &position.plan.schedule);
        let mut is_removed = position.is_scheduled.clone();
        for (timed, is_removed) in position.plan.schedule.faults.iter().zip(&mut is_removed) {
            // Without a record, only its time says whether an entry has struck.
            *is_removed &=
                timed.at >= self.now || FaultDescription::of(&timed.fault).record != FaultRecord::Omitted;
        }
        let mut lasting = position.scheduled(self.run, &wording);
        lasting.retain(|entry| entry.at < self.now);
        lasting.iter().filter_map(|entry| entry.index).for_each(|index| is_removed[index] = false);
        lasting.retain(|entry| entry.until.is_some_and(|until| until > self.at));
        for entry in &lasting {
            if let Some(index) = entry.index {
                shorten(&mut position.plan.schedule.faults[index].fault, self.at - entry.began);
            }
        }
        for index in (0..is_removed.len()).rev().filter(|index| is_removed[*index]) {
            position.remove(index);
        }
        if self.now == 0 {
            conditions::remove(&mut position.plan);
        }
        lasting.iter().for_each(|entry| self.repair(&entry.repairs));
    }

    fn repair(&mut self, repairs: &Repairs) {
        let mut times = vec![self.at];
        if repairs.outlasts_heal {
            let later = self.position.plan.schedule.faults.iter().filter(|timed| timed.at > self.at);
            let heals =
                later.filter(|timed| FaultDescription::of(&timed.fault).category == FaultCategory::Heal);
            times.extend(heals.map(|timed| timed.at));
        }
        for at in times {
            for timed in repairs.faults.iter().map(|fault| Timed::new(at, fault.clone())) {
                // One repair ends both the losses and the delays of a network.
                if !self.position.plan.schedule.faults.contains(&timed) {
                    self.insert(timed);
                }
            }
        }
    }

    /// The time at which a fault ends unless the player repairs it.
    fn horizon(&self) -> Nanos {
        let schedule = &self.position.plan.schedule;
        next_heal(schedule, self.at).unwrap_or(schedule.end).max(self.at)
    }

    fn add(&mut self, fault: Fault) {
        self.insert(Timed::new(self.at, fault));
    }

    /// Inserts a fault behind all that strike before it, so that these keep their numbers in the trace.
    fn insert(&mut self, timed: Timed) {
        let faults = &mut self.position.plan.schedule.faults;
        let index = faults.iter().rposition(|other| other.at <= timed.at).map_or(0, |index| index + 1);
        faults.insert(index, timed);
        self.position.is_scheduled.insert(index, false);
    }

    fn begin(&mut self, kind: OutageKind, fault: Fault) -> EditResult {
        if self.run.outages_at(self.now).any(|outage| outage.kind == kind) {
            return Err("that fault is already in effect");
        }
        self.add(fault);
        Ok(())
    }

    /// Ends every lasting fault that causes an outage, whether the player or the seed scheduled it.
    fn end(&mut self, kind: OutageKind) -> EditResult {
        let mut outages = self.run.outages_at(self.now).filter(|outage| outage.kind == kind).peekable();
        outages.peek().ok_or("there is no such fault to repair")?;
        for outage in outages {
            if let Some(timed) =
                outage.fault.and_then(|index| self.position.plan.schedule.faults.get_mut(index))
            {
                shorten(&mut timed.fault, self.at - outage.from);
            }
        }
        Ok(())
    }

    /// Delays a message in flight `until` some time, or drops it.
    fn intercept(&mut self, id: u64, until: Option<Nanos>) -> EditResult {
        const NOT_IN_FLIGHT: &str = "that message is no longer in flight; step back to catch it";
        if self.position.intercepted.iter().any(|(message, _)| *message == id) {
            return Err("that message was already held or dropped; undo that move first");
        }
        let mut picture = self.run.picture(self.level, self.now);
        // A deviation neither strikes nor counts the end of a connection.
        picture.messages.retain(|message| message.kind != Class::Close);
        let mut sent =
            picture.messages.iter().filter(|message| picture.records[message.sent as usize].at <= self.now);
        let message = sent.find(|message| message.id == id).ok_or(NOT_IN_FLIGHT)?;
        let due = message.due[0].filter(|due| *due > self.now).ok_or(NOT_IN_FLIGHT)?;
        let (from, to) = (message.from, message.to);
        // Messages that are due at the same instant arrive in the order in which they were sent.
        let earlier =
            picture.messages.iter().filter(|other| other.id < id && (other.from, other.to) == (from, to));
        let skip = earlier.flat_map(|other| other.due).filter(|other| *other == Some(due)).count() as u32;
        let delay = until.map(|until| until.saturating_sub(due).max(1));
        let timed = Timed { at: due, fault: Deviation::Message { from, to, skip, delay }.into() };
        self.position.intercepted.push((id, timed.clone()));
        self.insert(timed);
        Ok(())
    }

    /// Lets a held message arrive now, or when it was due if that is later.
    fn release(&mut self, id: u64) -> EditResult {
        const NOT_HELD: &str = "that message is not being held";
        let GamePosition { plan: Plan { schedule, .. }, intercepted, .. } = &mut self.position;
        let (_, held) = intercepted.extract_if(.., |(message, _)| *message == id).next().ok_or(NOT_HELD)?;
        let index = schedule.faults.iter().position(|timed| *timed == held).ok_or(NOT_HELD)?;
        let Some(Deviation::Message { from, to, skip, delay: Some(delay) }) = held.fault.deviation() else {
            return Err(NOT_HELD);
        };
        match self.at.saturating_sub(held.at) {
            0 => self.position.remove(index),
            waited if waited > delay => return Err(NOT_HELD),
            waited => {
                schedule.faults[index].fault =
                    Deviation::Message { from, to, skip, delay: Some(waited) }.into()
            }
        }
        Ok(())
    }
}
