//! A row of the table of situations.

use super::course::SeedCourse;
use super::restrictions::SeedFreedom;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_harness::SeedShare;
use seedfast_harness::sampler::Draw;
use seedfast_sim::Plan;

/// Something that a share of the seeds of a protocol has, beside the faults of their kind.
pub(super) struct Situation {
    /// Its name in reports and in the manual.
    pub(super) name: &'static str,
    pub(super) share: SeedShare,
    /// Returns the percentage that the user has set instead.
    pub(super) stated_percent: fn(&ProtocolPlanner<'_>) -> Option<u64>,
    pub(super) needs: &'static [SituationNeed],
    /// If a statement forbids one of these, no seed has the situation, and reports list it as not tested.
    pub(super) uses: &'static [SeedFreedom],
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes it into the manual"))]
    pub(super) summary: &'static str,
    pub(super) draw: SituationDraw,
    /// Whether `replay` names it for a plan, which may have been shrunk.
    pub(super) is_in: fn(&Plan) -> bool,
}

/// A precondition, with its words in the manual.
#[cfg_attr(not(test), expect(dead_code, reason = "a test writes the words into the manual"))]
pub(super) enum SituationNeed {
    Protocol(&'static str, fn(&ProtocolPlanner<'_>) -> bool),
    Seed(&'static str, fn(&SeedCourse<'_>) -> bool),
}

pub(super) type PlanDraw = fn(&mut Plan, &SeedCourse<'_>, &mut Draw);

/// When a situation is drawn, and the function that does so.
pub(super) enum SituationDraw {
    /// Before the faults, which follow the course.
    Course(fn(&mut SeedCourse<'_>, &mut Draw)),
    /// After the faults, and before the user's edits.
    Plan(PlanDraw),
    /// After those edits, which must not remove it.
    Edited(PlanDraw),
}

impl Situation {
    /// The values of the fields that a row leaves out.
    pub(super) const USUAL: Situation = Situation {
        name: "",
        share: SeedShare::all(""),
        stated_percent: |_| None,
        needs: &[],
        uses: &[],
        summary: "",
        draw: SituationDraw::Course(|_, _| ()),
        is_in: |_| false,
    };

    /// Whether the protocol has what it needs.
    pub(super) fn applies_to(&self, planner: &ProtocolPlanner<'_>) -> bool {
        self.needs.iter().all(|need| match need {
            SituationNeed::Protocol(_, holds) => holds(planner),
            SituationNeed::Seed(..) => true,
        })
    }

    /// Returns the numbers for its draw, if a seed has the situation.
    pub(super) fn select(&self, course: &SeedCourse<'_>) -> Option<Draw> {
        let draw = self.share.with_percent((self.stated_percent)(course.planner)).select(&course.draws)?;
        let is_met = |need: &SituationNeed| match need {
            SituationNeed::Protocol(_, holds) => holds(course.planner),
            SituationNeed::Seed(_, holds) => holds(course),
        };
        (course.restrictions.cause(self.uses).is_none() && self.needs.iter().all(is_met)).then_some(draw)
    }
}
