//! What a seed decides before its faults are drawn: its nodes, its time scale and its length.

use super::phases::LONG_FACTOR;
use super::pilot;
use super::restrictions::{SeedFreedom, SeedRestrictions};
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::PeerSet;
use seedfast_harness::sampler::{Draw, Draws, MILLI};
use seedfast_harness::{ProtocolSearch, TimerProfile, time_stretch};
use seedfast_sim::{Nanos, Plan, PlanKey};

/// The divisors by which a sparse seed has fewer operations, and the factors by which its faults last longer.
const SPARSE_DIVISORS: [u64; 3] = [2, 3, 4];
const SPARSE_FACTORS: [u64; 3] = [1, 2, 3];

/// How a seed spends its time.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RunLength {
    Usual,
    Long,
    Brief,
    /// It has the usual operations divided by this number.
    Sparse(u64),
}

impl RunLength {
    fn key(self) -> Option<PlanKey> {
        let name = match self {
            Self::Usual => return None,
            Self::Long => "long",
            Self::Brief => "brief",
            Self::Sparse(_) => "sparse",
        };
        Some(PlanKey::RunLength(name.to_owned()))
    }

    /// Whether a plan was drawn with this length, whatever its divisor.
    pub(super) fn is_in(self, plan: &Plan) -> bool {
        self.key().is_some_and(|key| plan.has(&key))
    }
}

/// The course of one seed. It begins as that of a seed without any situation.
pub(super) struct SeedCourse<'a> {
    pub(super) planner: &'a ProtocolPlanner<'a>,
    pub(super) restrictions: SeedRestrictions,
    pub(super) draws: Draws,
    pub(super) is_deployed: bool,
    pub(super) founders: u8,
    /// The founders of each type.
    groups: Vec<PeerSet>,
    /// `None` in a seed with fixed members and no operator.
    pub(super) spares: Option<u8>,
    pub(super) has_rivals: bool,
    /// The time to which the seed scales its faults.
    timeout: Nanos,
    /// The time of the faults.
    duration: Nanos,
    pub(super) length: RunLength,
}

impl<'a> SeedCourse<'a> {
    pub(super) fn new(planner: &'a ProtocolPlanner<'a>, seed: u64) -> Self {
        let restrictions = SeedRestrictions::of(planner);
        let mut course = SeedCourse {
            planner,
            draws: Draws::new(planner.simulation.processes.name, seed),
            is_deployed: false,
            founders: 0,
            groups: Vec::new(),
            spares: None,
            has_rivals: false,
            timeout: 0,
            duration: restrictions.usual_duration,
            length: RunLength::Usual,
            restrictions,
        };
        course.set_founders(planner.usual_size());
        course
    }

    fn set_founders(&mut self, founders: u8) {
        self.founders = founders;
        self.groups = self.planner.node_groups(founders);
        self.spares = self.planner.fixed_spares(founders.into());
    }

    /// Deployed settings have timers of their own.
    fn timers(&self) -> &'a TimerProfile {
        pilot::timers(if self.is_deployed { self.planner.deployed() } else { self.planner })
    }

    /// Returns what the tables of faults need to know.
    pub(super) fn search(&self) -> ProtocolSearch<'_> {
        let spec = &self.planner.simulation;
        ProtocolSearch {
            draws: &self.draws,
            faults: &spec.processes.faults,
            assumptions: &spec.assumptions,
            groups: &self.groups,
            max_message_delay: spec.max_message_delay(),
            timers: self.timers(),
            timeout: self.timeout,
            window: 0..self.duration,
            is_long: self.length == RunLength::Long,
            has_rivals: self.has_rivals,
            // Such clients doubt the results of a node that will be impaired, so the plan has to name it.
            may_aim: !spec.clients.as_ref().is_some_and(|clients| clients.allows_local_writes),
        }
    }

    /// Sets the time of the faults, and returns whether the rules are valid with it.
    fn try_duration(&mut self, duration: Nanos) -> bool {
        let is_valid = self.restrictions.allows(SeedFreedom::MovedHeal)
            && self.planner.simulation.processes.allows_window(self.founders, 0..duration);
        if is_valid {
            self.duration = duration;
        }
        is_valid
    }

    /// Stores the times in a plan, so that its bundle needs no pilot run.
    pub(super) fn set_times(&self, plan: &mut Plan) {
        plan.set(PlanKey::TimeoutMillis, self.timers().main() / MILLI);
        plan.set(PlanKey::SeedTimeoutMillis, self.timeout / MILLI);
        plan.set(PlanKey::LongestTimerMillis, self.timers().longest() / MILLI);
        if self.duration != self.restrictions.usual_duration {
            plan.set(PlanKey::WorkloadMillis, self.duration / MILLI);
        }
        if let Some(key) = self.length.key() {
            plan.set(key, 0);
        }
        if let Some(backoff) = self.search().backoff_time() {
            plan.set(PlanKey::GraceMillis, backoff / MILLI);
        }
    }
}

pub(super) fn draw_size(course: &mut SeedCourse<'_>, draw: &mut Draw) {
    let planner = course.planner;
    course.set_founders(planner.simulation.assumptions.size(planner.definition.size() as u8, draw));
}

/// Draws the time to which a seed scales its faults, and lengthens those for a slow protocol.
pub(super) fn draw_scale(course: &mut SeedCourse<'_>, draw: &mut Draw) {
    let (timers, usual) = (course.timers(), course.restrictions.usual_duration);
    let is_fixed = !course.restrictions.allows(SeedFreedom::MovedHeal);
    course.timeout = timers.draw_timeout(is_fixed.then_some(usual), draw);
    let mut duration = usual * time_stretch(course.timeout.max(timers.main()));
    if let Some(max) = course.restrictions.max_duration.filter(|max| *max < duration && !is_fixed) {
        course.timeout = timers.draw_timeout(Some(max), draw);
        duration = max;
    }
    course.try_duration(duration);
}

pub(super) fn lengthen(course: &mut SeedCourse<'_>, _: &mut Draw) {
    // The product of both factors would outgrow the default device.
    if course.try_duration(course.duration.max(LONG_FACTOR * course.restrictions.usual_duration)) {
        course.length = RunLength::Long;
    }
}

pub(super) fn thin_out(course: &mut SeedCourse<'_>, draw: &mut Draw) {
    course.length = RunLength::Sparse(draw.one_of(&SPARSE_DIVISORS));
    if !course.restrictions.has_limits {
        // The default device grows with the time, up to the factor of a long run.
        let longest = course.duration.max(LONG_FACTOR * course.restrictions.usual_duration);
        course.try_duration(longest.min(course.duration * draw.one_of(&SPARSE_FACTORS)));
    }
}

pub(super) fn halve(course: &mut SeedCourse<'_>, _: &mut Draw) {
    if course.try_duration(course.duration / 2) {
        course.length = RunLength::Brief;
    }
}
