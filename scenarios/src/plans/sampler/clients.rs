//! Draws what clients do: one operation at a time, or several in one session; only lists and registers, or every
//! command.

use super::Draw;
use crate::workload::Workload;

/// Draws clients with several operations in flight, of all kinds and sizes.
pub fn clients(workload: &mut Workload, draw: &mut Draw) {
    if draw.percent(50) {
        workload.pipeline = draw.between(2, 8);
    }
    if draw.percent(60) {
        (workload.keys, workload.any_percent) = (draw.one_of(&[6, 60, 4_000]), draw.between(10, 60));
        // Several commands of the maximum length fit the log at once.
        if draw.percent(20) && workload.journal_kib >= 256 {
            workload.large_percent = draw.between(5, 30);
        }
    }
}

/// Opens hundreds of sessions in a table of one or two places, so that each place is reused often.
pub fn many_sessions(workload: &mut Workload, draw: &mut Draw) {
    (workload.sessions, workload.openings) = (draw.between(1, 2), draw.between(300, 700));
}
