//! Faults as the bars of a picture.

use crate::model::faults::{FaultCourse, InjectedFault};
use seedfast_sim::{Fault, Nanos};
use serde_json::{Value, json};

/// Returns the bar of a fault in a run that lasts until `end`. Its kind selects the colour and the drawing on the lanes.
pub(super) fn span(fault: &InjectedFault, record: Option<usize>, end: Nanos) -> Value {
    let (kind, groups) = match (&fault.what, fault.course) {
        (_, FaultCourse::Crash) => ("crash", None),
        (_, FaultCourse::Heal) => ("heal", None),
        (Fault::Partition { groups, .. }, _) => ("partition", Some(groups)),
        (Fault::Pause { .. }, _) => ("pause", None),
        _ => ("fault", None),
    };
    json!({
        "record": record,
        "at": fault.at,
        "end": (fault.end > fault.at).then(|| fault.end.min(end)),
        "target": fault.target,
        "kind": kind,
        "text": fault.sentence,
        "groups": groups,
    })
}
