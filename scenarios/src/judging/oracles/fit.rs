//! I48: under the quota, every snapshot fits the area of every replica. The clients judge the other half, that queries
//! and removals are admitted.

use seedfast_core::process::Room;
use seedfast_core::{GroupId, Input, Kind, Now, ObservationKind, Outbox, Output, Process};

/// A replica whose snapshots have to fit. It reports those that do not by probes, which no scene receives.
pub(crate) struct FittingSnapshots(Box<dyn Process>);

impl FittingSnapshots {
    pub(crate) fn wrap(replica: Box<dyn Process>, has_quota: bool) -> Box<dyn Process> {
        if has_quota { Box::new(FittingSnapshots(replica)) } else { replica }
    }
}

impl Process for FittingSnapshots {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let earlier = out.outputs().len();
        self.0.turn(now, input, out);
        let is_misfit = |output: &Output| matches!(output, Output::Observe { kind: ObservationKind::PROBE, bytes } if bytes.ends_with(b"snapshot-too-large"));
        if out.outputs()[earlier..].iter().any(is_misfit) {
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(b"I48 the state has outgrown a snapshot area")
            });
        }
    }

    fn room(&self, group: GroupId) -> Room {
        self.0.room(group)
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        self.0.response_size(group, request)
    }

    fn describe_state(&self) -> Option<String> {
        self.0.describe_state()
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.0.describe(kind, frame)
    }
}
