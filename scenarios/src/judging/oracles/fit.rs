//! I48: under the quota, every snapshot fits the area of every member. The clients judge the other half, that queries
//! and removals are admitted.
//!
//! Removing a small member raises the quota. That replica may have missed its removal, so what counts is the latest
//! configuration that any replica has entered.

use seedfast_core::paxos::observe::Observation;
use seedfast_core::process::Room;
use seedfast_core::{GroupId, Input, Kind, NodeId, Now, ObservationKind, Outbox, Output, PeerSet, Process};
use std::cell::Cell;
use std::rc::Rc;

/// The epoch and the members of the latest configuration, unless it is the first.
pub(crate) type LatestMembers = Rc<Cell<Option<(u32, PeerSet)>>>;

/// A replica whose snapshots have to fit. It reports those that do not by probes, which no scene receives.
pub(crate) struct FittingSnapshots {
    replica: Box<dyn Process>,
    me: NodeId,
    latest: LatestMembers,
}

impl FittingSnapshots {
    pub(crate) fn wrap(
        replica: Box<dyn Process>,
        has_quota: bool,
        latest: &LatestMembers,
    ) -> Box<dyn Process> {
        if has_quota {
            Box::new(FittingSnapshots { replica, me: NodeId(0), latest: latest.clone() })
        } else {
            replica
        }
    }
}

impl Process for FittingSnapshots {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &input {
            self.me = start.node;
        }
        let earlier = out.outputs().len();
        self.replica.turn(now, input, out);
        for output in &out.outputs()[earlier..] {
            if let Output::Observe { kind, bytes } = output
                && let Ok(Some(Observation::Configure(next))) = Observation::decode(*kind, bytes)
                && self.latest.get().is_none_or(|(epoch, _)| epoch < next.epoch)
            {
                self.latest.set(Some((next.epoch, next.all)));
            }
        }
        let is_member = self.latest.get().is_none_or(|(_, members)| members.contains(self.me));
        let is_misfit = |output: &Output| matches!(output, Output::Observe { kind: ObservationKind::PROBE, bytes } if bytes.ends_with(b"snapshot-too-large"));
        if is_member && out.outputs()[earlier..].iter().any(is_misfit) {
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(b"I48 the state has outgrown a snapshot area")
            });
        }
    }

    fn room(&self, group: GroupId) -> Room {
        self.replica.room(group)
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        self.replica.response_size(group, request)
    }

    fn describe_state(&self) -> Option<String> {
        self.replica.describe_state()
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.replica.describe(kind, frame)
    }
}
