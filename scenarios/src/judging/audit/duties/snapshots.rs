//! A replica takes a snapshot exactly when there is a reason and no peer needs the old one, writes it without a pause,
//! trims its log behind it, and offers and sends it to peers that ask (I18, I32, I42, I43).

use super::device::DeviceWork;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::journal::frame::{HEADER, RecordKind};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::{Duration, Instant, PeerSet};
use std::collections::BTreeMap;

/// For how many intervals of `retransmit` a snapshot is kept after a peer's last request.
const KEPT: u64 = 8;
/// Bytes of a record in front of its value.
const BEFORE_VALUE: u32 = HEADER as u32 + 8;

/// A lower bound of what was applied since the last snapshot began.
#[derive(Default)]
struct LogGrowth {
    /// The size of each value that was written since the last snapshot began, and those of them that are applied.
    sizes: BTreeMap<Slot, u64>,
    applied_bytes: u64,
    /// The first slot that was applied after that, once there has been a snapshot.
    begun_at: Option<Slot>,
}

/// Who may still need the current snapshot.
#[derive(Default)]
struct SnapshotReaders {
    /// The peers that have fetched, when one of them was last active, and when one that still needs it last asked.
    fetchers: PeerSet,
    served: Option<Instant>,
    fetched: Option<Instant>,
}

/// The snapshots of one incarnation.
#[derive(Default)]
pub(super) struct SnapshotDuties {
    /// The slot of the replica's own snapshot, from its first piece until it is durable.
    writing: Option<Slot>,
    /// The highest slot for which a snapshot was certainly requested, and the highest for which it may have been.
    wanted: Option<Slot>,
    may_be_wanted: Option<Slot>,
    was_half_full: bool,
    growth: LogGrowth,
    oversized: u32,
    not_before: Instant,
    is_unreadable: bool,
    peers: SnapshotReaders,
    /// Whether the previous turn ended with no task, or with one that had nothing to wait for.
    was_free: bool,
    was_paused: bool,
}

fn is_filled(turn: &DutyTurn<'_>, quarters: u64) -> bool {
    4 * turn.after.log_used >= quarters * turn.after.log_bytes
}

impl SnapshotDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (device, progress) = (turn.device, turn.replica.progress());
        self.judge_trimming(turn)?;
        if device.has_failed {
            return Ok(());
        }
        require!(
            "I43",
            !turn.sets(Timer::Snapshot)
                || turn.timers.due(Timer::Snapshot) != turn.timers_before.due(Timer::Snapshot)
                || !progress.is_fetching
                || turn.is_timer(Timer::Snapshot),
            "the timer of a transfer is set again"
        );
        self.judge_peers(turn)?;
        self.note_reasons(turn);
        self.judge_writes(turn, progress.is_fetching)?;
        let is_waiting = turn.timers.is_set(Timer::Snapshot)
            || [DeviceWork::Piece, DeviceWork::Sync, DeviceWork::Checkpoint]
                .iter()
                .any(|work| device.has(*work));
        // Each stage of a task begins in the turn after the one before it.
        let is_paused = self.writing.is_some() && !is_waiting;
        require!(
            "I42",
            !(std::mem::replace(&mut self.was_paused, is_paused) && is_paused),
            "a snapshot is not continued"
        );
        let is_kept = self.peers.served.is_some_and(|at| turn.now < at + turn.config.retransmit.times(KEPT));
        let is_free = self.writing.is_none()
            && !is_waiting
            && !is_kept
            && !progress.is_fetching
            && progress.applied.is_some()
            && self.not_before <= turn.now;
        if std::mem::replace(&mut self.was_free, is_free)
            && is_free
            && !turn.has_probe("peer-snapshot-too-large")
        {
            require!("I32", !self.is_due(turn), "no snapshot is taken at slot {}", turn.after.applied);
        }
        Ok(())
    }

    fn is_due(&self, turn: &DutyTurn<'_>) -> bool {
        let (config, after) = (turn.config, turn.after);
        let multiple = Slot(after.applied.0 - after.applied.0 % config.snapshot_slots);
        let is_regular = multiple > turn.before.applied || multiple == after.applied;
        let is_worth_it =
            is_filled(turn, 2) && 8 * self.growth.applied_bytes >= after.log_bytes.min(config.log_bytes);
        let has_reason = is_regular
            || self.wanted.is_some()
            || is_filled(turn, 3)
            || is_worth_it
            || self.growth.applied_bytes >= config.snapshot_bytes;
        self.is_unreadable || has_reason && after.applied > after.snapshot
    }

    fn note_reasons(&mut self, turn: &DutyTurn<'_>) {
        let (applied, is_newer) = (turn.after.applied, turn.before.applied > turn.before.snapshot);
        if is_newer && (turn.command() == Some(Control::Snapshot) || turn.messages.lacks_room_to_lead) {
            self.wanted = self.wanted.max(Some(turn.before.applied));
        }
        self.is_unreadable |= turn.has_probe("snapshot-unreadable");
        // The votes of a region may lack room, and a leader may get an offer without asking.
        if turn.has_region() || turn.ends_configuration || turn.has_probe("proposal-for-decided-slot") {
            self.may_be_wanted = Some(applied);
        }
        self.was_half_full |= is_filled(turn, 2);
        for record in turn
            .device
            .written
            .iter()
            .filter(|record| record.kind != RecordKind::Piece as u8 && record.length > BEFORE_VALUE)
        {
            // The decided value may be that of a record which is still to be written, unless the ballot has lasted.
            if record.ballot == turn.after.promised.0 {
                self.growth.sizes.insert(Slot(record.slot), (record.length - BEFORE_VALUE).into());
            }
        }
        if turn.after.promised != turn.before.promised || turn.has_probe("value-learned") {
            self.growth.sizes.clear();
        }
        for observed in &turn.messages.observed {
            if let Observation::Apply { slot, .. } = observed {
                self.growth.applied_bytes += self.growth.sizes.remove(slot).unwrap_or(0);
            }
        }
    }

    fn judge_writes(&mut self, turn: &DutyTurn<'_>, is_fetching: bool) -> Verdict {
        let (device, config) = (turn.device, turn.config);
        for piece in device.written.iter().filter(|record| record.kind == RecordKind::Piece as u8) {
            let is_bounded =
                piece.length - HEADER as u32 <= config.piece_bytes && device.count(DeviceWork::Piece) == 1;
            require!("I18", is_bounded, "more than one piece of a snapshot is written at once");
            if piece.number == 1 && !is_fetching {
                self.begin(turn, Slot(piece.slot))?;
            }
        }
        if device.begun.contains(&DeviceWork::Checkpoint) {
            require!(
                "I43",
                self.writing.is_some() || is_fetching || is_filled(turn, 2),
                "the metadata is written without a cause"
            );
        }
        if turn.has_probe("snapshot-too-large") {
            self.not_before = turn.now + Duration::from_secs(1 << self.oversized.min(6));
            (self.writing, self.oversized, self.growth.applied_bytes) = (None, self.oversized + 1, 0);
        } else if is_fetching || turn.has_probe("peer-snapshot-too-large") {
            (self.writing, self.growth.applied_bytes) = (None, 0);
        }
        Ok(())
    }

    fn begin(&mut self, turn: &DutyTurn<'_>, slot: Slot) -> Verdict {
        let config = turn.config;
        require!("I43", self.not_before <= turn.now, "a snapshot that did not fit is tried again too soon");
        require!(
            "I43",
            slot > turn.before.snapshot || self.is_unreadable,
            "the snapshot of slot {slot} is taken again"
        );
        if turn.has_ample_memory() && !self.is_unreadable {
            let most_bytes = (slot.0 - self.growth.begun_at.unwrap_or_default().0)
                .saturating_mul(config.batch_bytes.into());
            let has_reason = self.wanted.or(self.may_be_wanted).is_some()
                || slot.0.is_multiple_of(config.snapshot_slots)
                || self.was_half_full
                || most_bytes >= config.snapshot_bytes;
            require!("I43", has_reason, "a snapshot is taken at slot {slot} without a reason");
            // With the timer set, the state may have been frozen in an earlier turn.
            let is_needed =
                self.peers.fetched.is_some_and(|at| turn.now < at + config.retransmit.times(KEPT))
                    && !turn.timers_before.is_set(Timer::Snapshot);
            require!(
                "I44",
                !is_needed || is_filled(turn, 3),
                "a snapshot is replaced while a peer fetches it"
            );
        }
        (self.writing, self.growth.begun_at, self.growth.applied_bytes, self.was_half_full) =
            (Some(slot), Some(slot), 0, false);
        Ok(())
    }

    fn judge_trimming(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after) = (turn.before, turn.after);
        let mut is_reported = false;
        for observed in &turn.messages.observed {
            match *observed {
                Observation::Snapshot { slot, .. } => {
                    require!(
                        "I18",
                        after.first.plus(turn.config.tail_slots) >= slot,
                        "the log is not trimmed behind the snapshot of slot {slot}"
                    );
                    (self.writing, self.oversized, self.is_unreadable) = (None, 0, false);
                    self.wanted.take_if(|wanted| *wanted <= slot);
                    self.may_be_wanted.take_if(|wanted| *wanted <= slot);
                }
                Observation::Trim { .. } => is_reported = true,
                _ => {}
            }
        }
        let is_right = is_reported == (after.first > before.first) || turn.messages.has_installed;
        require!(
            "I22",
            is_right,
            "the log begins at slot {} after {}, which is not reported so",
            after.first,
            before.first
        );
        Ok(())
    }

    fn judge_peers(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, config) = (turn.before, turn.config);
        let has_snapshot = || before.snapshot > Slot(0) && turn.has_state() && !self.is_unreadable;
        match turn.received() {
            Some((from, Message::CatchUp(request))) => {
                if request.stateless || request.from < before.first {
                    let least = if request.stateless { request.from } else { request.from.next() };
                    let is_useful = has_snapshot() && before.snapshot >= least;
                    require!(
                        "I44",
                        turn.sends(kind::SNAPSHOT) == is_useful,
                        "the snapshot of slot {} has to be offered exactly if it reaches slot {least}",
                        before.snapshot
                    );
                    self.wanted = self.wanted.max((!is_useful && least <= before.applied).then_some(least));
                }
                if self.peers.served.is_none_or(|at| at + config.retransmit.times(KEPT) <= turn.now) {
                    self.peers.fetchers = PeerSet::EMPTY;
                }
                if self.peers.fetchers.contains(from) {
                    let is_far =
                        request.from.plus(config.tail_slots.max(config.window.into())) < before.decided;
                    if request.stateless || request.from < before.snapshot || is_far {
                        let is_certain = self.peers.fetchers.len() == 1
                            && !self.is_unreadable
                            && self
                                .peers
                                .fetched
                                .is_some_and(|at| turn.now < at + config.retransmit.times(KEPT));
                        (self.peers.served, self.peers.fetched) =
                            (Some(turn.now), is_certain.then_some(turn.now));
                    } else {
                        (self.peers.fetchers, self.peers.fetched) = (self.peers.fetchers.without(from), None);
                        self.peers.served = self.peers.served.filter(|_| !self.peers.fetchers.is_empty());
                    }
                }
            }
            Some((from, Message::Fetch(fetch))) if has_snapshot() && !turn.sends(kind::SNAPSHOT) => {
                require!(
                    "I44",
                    fetch.name.slot == before.snapshot,
                    "{from} is not offered the snapshot that replaced the one it fetches"
                );
                let is_read = turn.device.has(DeviceWork::Read) || turn.replica.progress().is_fetching;
                // The range of another peer may belong to a longer snapshot, which ends all transfers.
                require!(
                    "I44",
                    is_read || !self.peers.fetchers.without(from).is_empty(),
                    "the bytes that {from} requests are not read"
                );
                (self.peers.fetchers, self.peers.served, self.peers.fetched) =
                    (self.peers.fetchers.with(from), Some(turn.now), Some(turn.now));
            }
            _ => {}
        }
        if turn.device.begun.contains(&DeviceWork::Read) {
            self.peers.served = Some(turn.now);
        }
        Ok(())
    }
}
