//! A snapshot frees the log (I18), and is offered to the peers that need it (I44).

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Message, kind};

/// The snapshots of one incarnation.
#[derive(Default)]
pub(super) struct SnapshotDuties {
    is_unreadable: bool,
}

impl SnapshotDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let DutyTurn { before, after, .. } = *turn;
        let mut is_reported = false;
        for observed in &turn.messages.observed {
            is_reported |= matches!(observed, Observation::Trim { .. });
            if let Observation::Snapshot { slot, .. } = *observed {
                let is_trimmed = after.first.plus(turn.config.tail_slots) >= slot;
                require!("I18", "log-trimmed", is_trimmed, "the log is not trimmed behind slot {slot}");
                self.is_unreadable = false;
            }
        }
        let is_right = is_reported == (after.first > before.first) || turn.messages.has_installed;
        require!("I22", "trim-reported", is_right, "the log does not begin where the oracles assume");
        self.is_unreadable |= turn.has_probe("snapshot-unreadable");
        let is_needed = match turn.received() {
            Some((_, Message::CatchUp(request))) if request.stateless => request.from <= before.snapshot,
            Some((_, Message::CatchUp(request))) => request.from < before.first.min(before.snapshot),
            Some((_, Message::Fetch(fetch))) => fetch.name.slot < before.snapshot,
            _ => false,
        };
        if is_needed && before.snapshot > Slot(0) && turn.has_state() && !self.is_unreadable {
            require!(
                "I44",
                "snapshot-offered",
                turn.sends(kind::SNAPSHOT),
                "a peer is not offered the snapshot that it needs"
            );
        }
        Ok(())
    }
}
