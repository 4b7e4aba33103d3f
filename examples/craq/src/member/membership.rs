//! How a member follows the managers: heartbeats, new tables, leaving the chain and joining it again.

use super::log::MemberRecord;
use super::{ChainMember, MemberPhase};
use crate::chain::{ChainEntry, ChainTable, LocalState, PublicState};
use crate::messages::{CraqEvent, CraqMessage, CraqResponse};
use crate::{FAILURE_TIMEOUT, managers};
use seedfast::prelude::*;

/// Time without a reply of the managers, or of the disk, after which a member leaves. It outlasts an election.
const STUCK_TIMEOUT: Duration = FAILURE_TIMEOUT.times(2);

impl ChainMember {
    pub(super) fn send_heartbeat(&mut self, cx: &mut Context<'_, Self>) {
        let local = match self.phase {
            MemberPhase::UpToDate => LocalState::UpToDate,
            _ if self.is_online() => LocalState::Online,
            _ => LocalState::Offline,
        };
        // A counter would repeat the ids of an earlier incarnation, whose replies may still arrive.
        let id = cx.random.next();
        self.lease.record_heartbeat(id, local, cx.now.monotonic);
        let heartbeat = CraqMessage::Heartbeat { chain: self.table.version, id, local };
        cx.multicast(managers(cx.nodes), &heartbeat);
    }

    pub(super) fn on_lease(&mut self, id: u64, table: ChainTable, cx: &mut Context<'_, Self>) {
        if !self.lease.confirm(id, cx.now.monotonic) {
            return;
        }
        let is_new = table.version > self.table.version;
        if is_new {
            self.table = table;
        }
        // A member may leave after it was removed, and then no new table follows.
        if is_new || self.phase == MemberPhase::Leaving {
            self.assume_role(self.table.entry(cx.node).expect("a table lists all members"), cx);
            self.retransmit(cx);
        }
    }

    fn assume_role(&mut self, entry: ChainEntry, cx: &mut Context<'_, Self>) {
        match entry.state {
            _ if self.phase == MemberPhase::Discarding => {}
            PublicState::Offline => {
                // The chain may never have received this member's dirty versions. Without them it is merely behind, and
                // synchronisation only has to add.
                self.leave(cx);
                self.phase = MemberPhase::Discarding;
                self.append(MemberRecord::DiscardDirty, cx);
            }
            PublicState::LastServing => {
                // This member keeps its dirty versions: a former tail may have committed them.
                cx.out.sometimes(self.table.version.0 > 1, "last-member-returned");
                self.join(cx);
            }
            _ if self.phase == MemberPhase::Leaving => {}
            // A new table may have another tail. Starting again is cheap, because only missing revisions are copied.
            PublicState::Syncing => self.phase = MemberPhase::Fetching(String::new()),
            PublicState::Waiting | PublicState::Serving => self.phase = MemberPhase::Online,
        }
    }

    pub(super) fn join(&mut self, cx: &mut Context<'_, Self>) {
        cx.observe(|| CraqEvent::Joining(self.store.inventory("", usize::MAX)));
        self.phase = MemberPhase::Online;
        self.send_heartbeat(cx);
    }

    /// Leaves if this member cannot receive or cannot write. Its heartbeats would keep it in the chain, which it blocks.
    pub(super) fn leave_if_stuck(&mut self, cx: &mut Context<'_, Self>) {
        let now = cx.now.monotonic;
        if self.log.durable() == self.log.appended() {
            self.log_progress = now;
        }
        if self.is_online() && now.since(self.log_progress.min(self.lease.last_reply)) > STUCK_TIMEOUT {
            cx.out.sometimes(true, "stuck-member-left");
            self.leave(cx);
        }
    }

    /// Stops serving, so that the managers need not wait for the end of the lease.
    fn leave(&mut self, cx: &mut Context<'_, Self>) {
        self.phase = MemberPhase::Leaving;
        for write in self.writes.drain(..) {
            cx.respond(write.client, &CraqResponse::InDoubt);
        }
        for read in std::mem::take(&mut self.reads).into_values() {
            cx.respond(read.client, &CraqResponse::Refused);
        }
    }
}
