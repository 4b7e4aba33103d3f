//! Phase 2a: commands are collected in batches, and each batch is proposed in the next slot, pipelined up to the
//! window.
//!
//! A slot does not wait for the slots before it: votes arrive and decide in any order, and only the execution is in
//! order (I11). A lost message therefore delays no other slot on its way to a decision.

use super::Leader;
use super::closing::ChangePhase;
use crate::client::{REQUEST_HEADER, Status, Verb};
use crate::id::{PeerSet, SessionId};
use crate::paxos::Slot;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::batch::{self, BatchCommand};
use crate::paxos::log::Value;
use crate::paxos::members::Members;
use crate::paxos::observe::{CommandSeen, Observation, observe};
use crate::paxos::storage::{AcceptorRecord, PendingReply, Storage, vote_of};
use crate::paxos::timer::Timer;
use crate::paxos::turn::Turn;
use crate::paxos::wire::{Accept, Entry, Filling, Message};
use crate::process::Room;
use crate::requires;
use alloc::vec::Vec;

/// Target size in bytes of a frame with entries. All open values together may exceed the frame limit of the transport,
/// so accepts and promises spread them over several frames.
pub(crate) const FRAME_BYTES: usize = 512 << 10;
/// Maximum number of slots that are retransmitted at a time. The others follow when the timer fires again.
const RESEND: usize = 64;

impl Leader {
    /// Starts phase 2a for one slot. This node votes immediately; accepts are sent to the other voters when the burst
    /// ends, before the journal writes this node's vote, so that all devices work at the same time. This node may
    /// therefore crash and forget a proposal that others have voted for. That is safe, because its ballot is spent:
    /// after the restart it campaigns under a higher one and learns of these votes in phase 1.
    ///
    /// The caller has checked that the journal has room for the vote. `quorum` has reported its votes in this slot.
    pub(super) fn propose(
        &mut self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        slot: Slot,
        value: Value,
        quorum: PeerSet,
    ) {
        let ballot = self.ballot;
        // Acceptors rely on one value for each slot and ballot (I5): they treat a second accept under the same ballot
        // as a copy of the first, and acknowledge it without comparing the values.
        requires!("I5", slot >= self.next, "slot {slot} was proposed before under {ballot}");
        // This node's own vote does not pass `Acceptor::is_settled`, so the check is repeated here. A vote for another
        // value than the decided one would be the last one of its slot in the journal, and recovery would take it for
        // the decided value.
        requires!("I3", !acceptor.log.is_chosen(slot), "slot {slot} is decided and was proposed again");
        self.next = slot.next();
        self.unsent.push(slot);
        self.gather.proposed(turn.now.monotonic);
        if let Some(next) = Members::of_value(&value.bytes) {
            observe(turn.out, || Observation::StopSign(value.id, (&next).into()));
        }
        observe(turn.out, || Observation::Propose {
            ballot,
            slot,
            value: value.id,
            quorum,
            commands: commands_seen(&value.bytes),
        });
        let again = acceptor.log.vote_for(slot, value.id).is_some();
        let position = turn.persist(AcceptorRecord::vote(slot, ballot, &value, again), &acceptor.log);
        acceptor.log.vote(slot, ballot, value, position);
        if let Some(cell) = acceptor.log.get_mut(slot) {
            (cell.proposed, cell.sent) = (turn.now.monotonic, turn.now.monotonic);
            cell.timeout = acceptor.config.retransmit;
        }
        // The leader's vote is one like any other: it counts only when it is durable (I7).
        turn.hold(position, PendingReply::OwnAccept { ballot, slot });
    }

    /// Proposes the values that phase 1 has determined, in order, as far as this node has room to vote for them.
    #[inline(never)]
    pub(super) fn propose_inherited(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        while let Some((slot, value, quorum)) = self.inherited.pop_front_if(|(slot, value, _)| {
            let bytes = acceptor.log.vote_for(*slot, value.id).is_none().then_some(value.bytes.len());
            turn.has_room(&acceptor.log, *slot, bytes)
        }) {
            self.propose(acceptor, turn, slot, value, quorum);
        }
        self.next = self.inherited.front().map_or(self.first_free, |(slot, ..)| *slot);
        turn.effects.tasks.free_room |= !self.inherited.is_empty() && self.next <= acceptor.log.decided();
    }

    /// The slot of the open batch.
    pub(super) fn open_slot(&self) -> Slot {
        self.next.max(self.first_free)
    }

    /// The length in bytes up to which commands join the open batch.
    #[inline(always)]
    fn batch_limit(&self, acceptor: &Acceptor) -> usize {
        (self.pace.limit() as usize)
            .min((acceptor.config.batch_bytes as usize).saturating_sub(stamp_len(acceptor)))
    }

    /// The length in bytes of the batches that are applied before a command that is submitted now.
    pub(crate) fn pending_bytes(&self, acceptor: &Acceptor) -> usize {
        let cells = acceptor.log.range(acceptor.log.decided(), self.open_slot());
        let values = cells.map(|cell| cell.chosen.as_ref().unwrap_or(&cell.vote));
        let values = values.chain(self.inherited().map(|(_, value)| value));
        let open = if self.open.count() > 0 { self.open.len() } else { 0 };
        open + values.map(|value| value.bytes.len()).sum::<usize>()
    }

    /// Adds a command to the open batch. Returns the slot in which it will be proposed. A command that is rejected here
    /// is in no log, so its client may send it again without a session.
    ///
    /// A full batch is proposed at once and not at the end of the burst. Otherwise each burst could fill only one
    /// batch, and its other commands would be refused although the window has room. On narrow links a batch is full
    /// earlier; a single command that exceeds their limit still gets a batch, because it could never be executed
    /// otherwise.
    ///
    /// # Errors
    /// Why the command is rejected: `Malformed` if no batch can hold it, so that a retry would be useless; `Overloaded`
    /// if the window, the memory for the log or the journal is full (I18).
    #[inline(always)]
    pub(crate) fn submit(
        &mut self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        command: &BatchCommand<'_>,
    ) -> Result<Slot, Status> {
        let (batch_bytes, batch_commands) = (acceptor.config.batch_bytes, acceptor.config.batch_commands);
        let size = batch::COMMAND_HEADER + command.payload.len();
        if command.payload.len() > batch::largest_payload(batch_bytes) {
            return Err(Status::Malformed);
        }
        let max_bytes = self.batch_limit(acceptor);
        let full = self.open.count() >= batch_commands || self.open.len() + size > max_bytes;
        if full {
            self.close_batch(acceptor, turn);
        }
        let still_full = full && self.open.count() > 0;
        let held = self.open.len() + size;
        if still_full
            || acceptor.log.bytes() + held as u64 > acceptor.config.log_bytes
            || !turn.storage.admits_batch(turn.staged(), &acceptor.log, held)
        {
            turn.out.sometimes(true, "command-refused");
            return Err(Status::Overloaded);
        }
        self.open.push(command);
        Ok(self.open_slot())
    }

    /// Makes sure that another slot is proposed, whose timestamp is at least the current time, and returns it. Without
    /// room there is none: reads then continue with the time of the last slot.
    pub(crate) fn advance_time(&mut self, acceptor: &Acceptor, turn: &Turn<'_>) -> Option<Slot> {
        let bytes = self.open.len() + stamp_len(acceptor);
        let fits = acceptor.log.bytes() + bytes as u64 <= acceptor.config.log_bytes
            && turn.storage.admits_batch(turn.staged(), &acceptor.log, bytes)
            && !matches!(self.closing, ChangePhase::Stopped);
        self.needs_timestamp |= fits;
        fits.then_some(self.open_slot())
    }

    /// Returns how many more requests this leader accepts now. The driver passes on no more requests than that, so that
    /// clients wait instead of being refused. The sizes of the next commands are unknown, so this is an estimate.
    pub(crate) fn room(&self, acceptor: &Acceptor, storage: &Storage) -> Room {
        let config = &acceptor.config;
        let (count, held) = (self.open.count() as usize, self.open.len());
        let most = config.batch_commands as usize;
        let max_bytes = self.batch_limit(acceptor);
        let largest = REQUEST_HEADER + batch::largest_payload(config.batch_bytes);
        let one_batch = REQUEST_HEADER + batch::largest_payload(max_bytes as u32) + Room::EACH;
        let ahead =
            storage.reservation.left_to_propose(&acceptor.log) / vote_of(Some(config.batch_bytes as usize));
        let batches = self.window_left(acceptor).min(ahead + u64::from(self.next <= acceptor.log.decided()));
        let (requests, bytes, first) = match batches as usize {
            // While the window is full, commands can only join the open batch.
            0 => (most.saturating_sub(count), max_bytes.saturating_sub(held), 0),
            // A command that does not fit into the open batch starts the next one, so each batch may be only half full.
            // There is always room for one command of the maximum size, even if batches are limited to less: the driver
            // passes on requests in order, and one without room holds up all requests behind it.
            batches => {
                ((batches * most / 2).max(1), (batches * max_bytes / 2).max(one_batch), largest + Room::EACH)
            }
        };
        // The open batch is in neither the log nor the journal yet, but will need room in both.
        let log = config.log_bytes.saturating_sub(acceptor.log.bytes()).saturating_sub(held as u64);
        let free =
            log.min(storage.room(&acceptor.log, config.batch_bytes).saturating_sub(held as u64)) as usize;
        let alone =
            if count == 0 { log.min(storage.largest_admitted(&acceptor.log, config.batch_bytes)) } else { 0 };
        let first = first.min(free.max(alone as usize));
        Room { requests, bytes: bytes.min(free), first, largest }
    }

    /// How many more batches may be proposed before one is decided, if the journal has room for them.
    fn window_left(&self, acceptor: &Acceptor) -> u64 {
        let (config, decided) = (&acceptor.config, acceptor.log.decided());
        let in_flight = self.next.0.saturating_sub(decided.0);
        let mut left = u64::from(config.window).saturating_sub(in_flight);
        if self.pace.limit() < u64::MAX {
            // The links to a quorum carry less than the clients write. Batches are small then. With one at a time,
            // clients wait outside the replica and are not refused.
            let is_free = in_flight == 0 || self.bytes_in_flight(acceptor) < self.pace.limit();
            left = left.min(u64::from(is_free));
        }
        if self.inherited.is_empty() { left } else { 0 }
    }

    /// Returns the size in bytes of the values that this leader proposed and that are not decided.
    pub(super) fn bytes_in_flight(&self, acceptor: &Acceptor) -> u64 {
        let open = acceptor.log.range(acceptor.log.decided(), self.next);
        open.map(|cell| cell.vote.bytes.len() as u64).sum()
    }

    /// Proposes the open batch if the window has room for it. Otherwise the batch stays open. Its commands keep the
    /// slot that `submit` returned for them, because no other batch can be proposed before this one.
    fn close_batch(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        if self.open.count() == 0 && !self.needs_timestamp {
            return;
        }
        if self.window_left(acceptor) == 0 {
            turn.out.sometimes(true, "window-full");
            // A limit for narrow links is raised only if it keeps batches back.
            self.pace.reached();
            return;
        }
        // The batch waits until earlier slots are decided, or until a snapshot frees space.
        let (slot, decided, len) = (self.next, acceptor.log.decided(), self.open.len());
        let has_room = |bytes| {
            let fits_peers =
                slot <= decided || vote_of(bytes) <= turn.storage.reservation.left_to_propose(&acceptor.log);
            fits_peers && turn.has_room(&acceptor.log, slot, bytes)
        };
        // No command is refused for the sake of a stamp. Without one, deadlines only pass later.
        let fits_stamp = acceptor.stopwatch.is_running
            && len + batch::STAMP <= acceptor.config.batch_bytes as usize
            && acceptor.log.bytes() + (len + batch::STAMP) as u64 <= acceptor.config.log_bytes
            && has_room(Some(len + batch::STAMP));
        if !fits_stamp && !has_room(Some(len)) {
            return;
        }
        turn.out.sometimes(slot > decided, "proposals-pipelined");
        turn.out.sometimes(self.open.count() > 1, "batch-of-several");
        requires!(
            "I18",
            slot.0 - decided.0 < u64::from(acceptor.config.window),
            "slot {slot} lies outside the window"
        );
        self.needs_timestamp = false;
        self.attach_upgrade(acceptor, turn);
        let has_settings = self.open.len() > len;
        if fits_stamp
            && !has_settings
            && let Some(stamp) =
                acceptor.stamp(acceptor.stopwatch_at(slot, Some(self.ballot), turn.now), turn.now)
        {
            self.open.end_with_stamp(stamp);
        }
        let time = acceptor.tick(turn.now);
        let (id, bytes) = self.open.seal(time, |bytes| acceptor.log.keep(bytes));
        self.propose(acceptor, turn, slot, Value { id, bytes }, self.quorum);
    }

    /// Ends a burst: proposes the open batch unless it waits for more commands, sends the proposals, and starts one
    /// heartbeat round that confirms all new reads. Inputs arrive in bursts under load, and one batch, one group of
    /// records and one round for all of them cost as much as for a single command.
    #[inline(always)]
    pub(crate) fn end_burst(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        if !self.inherited.is_empty() {
            self.propose_inherited(acceptor, turn);
            turn.out.sometimes(self.inherited.is_empty(), "leader-proposed-the-rest");
        }
        // Most bursts bring only replies to heartbeats.
        let has_batch = self.open.count() > 0 || self.needs_timestamp || self.gathering.is_some();
        if has_batch || self.gather.has_answered() {
            self.propose_if_due(acceptor, turn);
        }
        self.send_proposals(acceptor, turn);
        if self.needs_round {
            self.begin_round(acceptor, turn);
        }
    }

    /// Proposes the open batch unless it waits for more commands.
    #[inline(never)]
    fn propose_if_due(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        let config = &acceptor.config;
        let eager = self.next.0.saturating_sub(acceptor.log.decided().0) < u64::from(config.eager);
        // A batch without room for even an empty command is full.
        let (held, bytes) =
            (self.open.count(), self.open.len() + batch::COMMAND_HEADER + stamp_len(acceptor));
        let full = held >= config.batch_commands || bytes > config.batch_bytes as usize;
        let until = if eager && !full {
            self.gather.wait_until(turn.now.monotonic, held, config.gather)
        } else {
            None
        };
        turn.out.sometimes(until.is_some(), "batch-waited");
        if self.gathering != until {
            self.gathering = until;
            turn.out.timer(Timer::Gather.id(), until);
        }
        // With many slots open already, another small batch would not be decided earlier. Its commands wait for the
        // next decision, and share one slot then.
        if eager && until.is_none() {
            self.close_batch(acceptor, turn);
        }
    }

    /// Records that `requests` requests of this leader's clients were decided and get their responses.
    pub(crate) fn answered(&mut self, requests: usize) {
        self.gather.answered(requests);
    }

    pub(super) fn send_proposals(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        if self.unsent.is_empty() {
            return;
        }
        let mut slots = core::mem::take(&mut self.unsent);
        let written = self.write_accepts(acceptor, turn, &slots);
        let others = PeerSet(acceptor.config.voters.0 & !written.0);
        self.send_accepts(acceptor, turn, others, &slots);
        slots.clear();
        self.unsent = slots;
    }

    /// Sends this leader's proposals for `slots` to `to`, in as few frames as their sizes allow. Each frame also
    /// carries the commit index, so that followers learn of decisions without further messages while clients are busy.
    pub(super) fn send_accepts(
        &self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        to: PeerSet,
        slots: &[Slot],
    ) {
        let (ballot, commit) = (self.ballot, acceptor.log.decided());
        let mut entries = core::mem::take(&mut acceptor.entries);
        let empty = Filling::new(FRAME_BYTES, acceptor.frame_limit);
        let mut frame = empty;
        let mut send = |acceptor: &Acceptor, entries| {
            let message = Message::Accept(Accept { ballot, commit, entries });
            acceptor.send(to, &message, turn.out);
            // The emptied vector is used again.
            message.into_entries()
        };
        for slot in slots {
            // The slot may have been decided and trimmed since it was selected.
            let Some(cell) = acceptor.log.get_mut(*slot).filter(|cell| cell.ballot == ballot) else {
                continue;
            };
            // Links usually deliver in order: a peer that confirms a later round without a vote for this slot has
            // probably not received the proposal, and `retransmit` sends it again.
            (cell.sent, cell.round) = (turn.now.monotonic, self.round);
            let entry = Entry { slot: *slot, ballot, id: cell.vote.id, value: cell.vote.bytes.clone() };
            if !frame.take(entry.value.len()) {
                entries = send(acceptor, entries);
                frame = empty;
                frame.take(entry.value.len());
            }
            entries.push(entry);
        }
        if !entries.is_empty() {
            entries = send(acceptor, entries);
        }
        acceptor.entries = entries;
    }

    /// Retransmits the proposals that a peer has not received. Decided slots are not sent again, even if a peer has not
    /// voted for them: a peer that lacks decided values requests them (`CatchUp`), so the leader stores no log position
    /// for each peer.
    pub(crate) fn retransmit(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>) {
        let (now, config) = (turn.now.monotonic, &acceptor.config);
        turn.out.timer(Timer::Retransmit.id(), Some(now + config.retransmit));
        // The due slots are selected before anything is sent, because sending a slot to one peer restarts its timeout
        // for all.
        let mut due = Vec::new();
        // Heartbeats may overtake long frames that wait for the link, so a confirmed one does not prove that an earlier
        // proposal was lost. The others usually vote within this time.
        let usual = self.device.usual().times(2).min(config.election_min);
        let mut slot = acceptor.log.decided();
        // Progress ends long waits. Acceptors that are short of room refuse the slots above a gap, so after an outage they
        // would otherwise vote for only a few in each period of the longest wait (I31).
        if core::mem::replace(&mut self.decided_at_retransmit, slot) < slot {
            for open in (slot.0..self.next.0).map(Slot) {
                if let Some(cell) = acceptor.log.get_mut(open) {
                    cell.timeout = cell.timeout.min(config.election_min.max(config.retransmit));
                }
            }
        }
        while slot < self.next && due.len() < RESEND {
            let cell = acceptor.log.get_mut(slot).filter(|cell| cell.chosen.is_none());
            if let Some(cell) = cell.filter(|cell| cell.sent + cell.timeout.max(usual) <= now) {
                // A proposal is lost only if the peer has confirmed a later heartbeat. Otherwise it may still wait in
                // front of a slow link, and copies would make this queue longer.
                let reached = self.peers.iter().filter(|peer| peer.round > cell.round).map(|peer| peer.node);
                let to: PeerSet = reached
                    .filter(|node| !cell.acks.contains(*node) && !cell.remote.contains(*node))
                    .collect();
                if !to.is_empty() {
                    // The wait doubles: copies of large values must not load slow acceptors even more.
                    cell.timeout = cell.timeout.times(2).min(config.election_max.times(4));
                    due.push((slot, to));
                }
            }
            slot = slot.next();
        }
        turn.out.sometimes(!due.is_empty(), "accept-repeated");
        if due.is_empty() {
            return;
        }
        // Peers lack different slots, and values are large, so each peer receives only those that it lacks.
        for peer in config.peers(acceptor.me).iter() {
            let missing = due.iter().filter(|(_, to)| to.contains(peer));
            let slots: Vec<Slot> = missing.map(|(slot, _)| *slot).collect();
            self.send_accepts(acceptor, turn, PeerSet::one(peer), &slots);
        }
    }
}

#[inline(always)]
fn stamp_len(acceptor: &Acceptor) -> usize {
    if acceptor.stopwatch.is_running { batch::STAMP } else { 0 }
}

fn commands_seen(batch: &[u8]) -> Vec<CommandSeen> {
    // Commands without a session cannot be distinguished from each other, except for requests to open a session.
    let is_named =
        |command: &BatchCommand<'_>| command.verb == Verb::OpenSession || command.session != SessionId::NONE;
    batch::BatchCommands::of(batch)
        .into_iter()
        .flatten()
        .flatten()
        .filter(is_named)
        .map(|command| CommandSeen { session: command.session, sequence: command.sequence })
        .collect()
}
