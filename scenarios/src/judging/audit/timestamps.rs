//! A leader's batch is not behind its time, and later than every value that it has stored (I25).

use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::WallTime;
use seedfast_core::journal::frame::{Header, RecordKind};
use seedfast_core::paxos::observe::Observation;
use std::collections::VecDeque;

/// The timestamps in the records of one incarnation.
#[derive(Default)]
pub(super) struct TimestampAudit {
    /// Whether a term began in this turn. Its first proposals may be values of earlier leaders.
    is_elected: bool,
    /// Whether values of phase 1 may still wait for space.
    has_inherited: bool,
    /// The ballot, the slot and the least timestamp of each new batch that is not written yet.
    proposed: VecDeque<((u64, u64), WallTime)>,
    latest: Option<WallTime>,
    /// The time after that of the last applied slot, which an earlier incarnation or a snapshot may have stored.
    after_applied: WallTime,
}

impl TimestampAudit {
    #[inline(always)]
    pub(super) fn see<M>(&mut self, turn: &AuditedTurn<'_, M>, event: &AuditEvent<'_>) {
        match event {
            AuditEvent::Observed(Observation::Leader { .. }) => self.is_elected = true,
            AuditEvent::Observed(Observation::Propose { ballot, slot, .. }) if !self.is_elected => {
                self.proposed.push_back(((ballot.0, slot.0), turn.now.wall.max(self.after_applied)));
            }
            AuditEvent::Observed(Observation::Apply { time, .. }) => {
                self.after_applied = WallTime(time.0 + 1)
            }
            // The rest of the inherited values follows in later turns, with the timestamps of earlier leaders.
            AuditEvent::Probe(b"leader-for-a-part") => self.has_inherited = true,
            AuditEvent::Observed(Observation::StepDown { .. })
            | AuditEvent::Probe(b"leader-proposed-the-rest") => self.has_inherited = false,
            AuditEvent::End => self.is_elected = self.has_inherited,
            _ => {}
        }
    }

    pub(super) fn written(&mut self, header: &Header, payload: &[u8]) -> Verdict {
        let (Some(RecordKind::Vote | RecordKind::Learned), [_id, time, ..]) =
            (RecordKind::of(header.kind), payload.as_chunks().0)
        else {
            return Ok(());
        };
        let (time, slot) = (WallTime(i64::from_le_bytes(*time)), header.slot);
        if let Some(&(_, wall)) = self.proposed.front().filter(|(vote, _)| *vote == (header.ballot, slot)) {
            self.proposed.pop_front();
            require!(
                "I25",
                "time-current",
                time >= wall,
                "the timestamp of slot {slot} is behind the leader's clock or state"
            );
            require!(
                "I25",
                "time-ascends",
                Some(time) > self.latest,
                "the timestamp of slot {slot} is not after that of an earlier record"
            );
        }
        self.latest = self.latest.max(Some(time));
        Ok(())
    }
}
