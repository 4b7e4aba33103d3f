//! What still acts when a run ends.

use crate::base::duration::approximate;
use crate::model::faults::sentences::NOTICEABLE;
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Fault, Nanos, Schedule};
use std::cmp::Reverse;

impl InjectedFault {
    pub(crate) fn acts_at(&self, time: Nanos) -> bool {
        self.at <= time && time < self.end
    }
}

/// Describes the wall clocks that are wrong after these faults, beginning with the one that is furthest off. For programs,
/// the heal sets them right.
pub(crate) fn wrong_clocks(
    schedule: &Schedule,
    struck: &[InjectedFault],
    names: &FaultWording<'_>,
) -> Vec<String> {
    let mut offsets = Vec::from_iter(schedule.clocks.iter().map(|clock| clock.wall_offset));
    offsets.resize(schedule.nodes.into(), 0);
    let mut has_steps = false;
    for fault in struck {
        if let (Some(node), &Fault::Step { by, .. }) = (fault.target, &fault.what)
            && let Some(offset) = offsets.get_mut(usize::from(node))
        {
            *offset = offset.saturating_add(by);
            has_steps = true;
        } else if names.executor.is_some() && fault.course == FaultCourse::Heal {
            offsets.fill(0);
        }
    }
    let mut wrong = Vec::from_iter(offsets.into_iter().zip(0..));
    // Without a step, the conditions of the run name the offsets already.
    wrong.retain(|(offset, _)| has_steps && offset.unsigned_abs() >= NOTICEABLE);
    wrong.shared_sort_by_key(|(offset, _)| Reverse(offset.unsigned_abs()));
    let describe = |(offset, node): (i64, u8)| {
        let side = if offset < 0 { "behind" } else { "ahead" };
        format!("the wall clock of {} is {} {side}", names.of(node), approximate(offset.unsigned_abs()))
    };
    wrong.into_iter().map(describe).collect()
}

/// Returns the heals of programs that undo steps of clocks, which is a further step to a program.
pub(crate) fn clock_corrections(struck: &[InjectedFault]) -> impl Iterator<Item = InjectedFault> {
    struck.split_inclusive(|fault| fault.course == FaultCourse::Heal).filter_map(|period| {
        let heal = period.last().filter(|last| last.course == FaultCourse::Heal)?;
        let is_step = |fault: &InjectedFault| {
            matches!(fault.what, Fault::Step { by, .. } if by.unsigned_abs() >= NOTICEABLE)
        };
        let sentence = "the faults end, so the wall clocks jump to the true time".to_owned();
        period.iter().any(is_step).then(|| InjectedFault { sentence, ..heal.clone() })
    })
}
