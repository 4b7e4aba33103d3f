//! Derives the steps of Raft from the public state and the messages of raft-rs.

use super::{RaftProcess, node_id, node_set};
use protobuf::Message as _;
use raft::Changer;
use raft::eraftpb::{ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType};
use seedfast::RaftStep;
use seedfast::prelude::*;

/// What the steps so far have said about the state of raft-rs.
#[derive(Default)]
pub(super) struct ReportedState {
    led_term: u64,
    /// The index and the term of the last entry.
    last: (u64, u64),
    snapshot: u64,
    commit: u64,
    /// The number of confirmed reads that wait for the next `Ready`.
    pub(super) reads: usize,
}

/// Returns the step that a message announces.
pub(super) fn announced_step(message: &Message) -> Option<RaftStep> {
    let term = message.term;
    match message.msg_type {
        _ if message.reject => None,
        MessageType::MsgRequestVote => Some(RaftStep::Votes { term, candidate: node_id(message.from)? }),
        MessageType::MsgRequestVoteResponse => {
            Some(RaftStep::Votes { term, candidate: node_id(message.to)? })
        }
        MessageType::MsgAppendResponse => Some(RaftStep::Acknowledges { term, index: message.index }),
        MessageType::MsgHeartbeatResponse => Some(RaftStep::Follows { term }),
        _ => None,
    }
}

/// Returns the number that the context of a read encodes.
pub(super) fn read_id(context: &[u8]) -> u64 {
    u64::from_le_bytes(context.try_into().expect("a context has eight bytes"))
}

impl RaftProcess {
    pub(super) fn report_recovery(&mut self, cx: &mut Context<'_, Self>) {
        let raft = &self.raw.raft;
        let last_index = raft.raft_log.last_index();
        let last_term = raft.raft_log.last_term();
        cx.step(|| RaftStep::Recovers { term: raft.term, vote: node_id(raft.vote), last_index, last_term });
        self.reported.last = (last_index, last_term);
    }

    /// Follows every call of raft-rs. A `Ready` would not do: it lacks entries that were sent and then overwritten.
    pub(super) fn report_changes(&mut self, cx: &mut Context<'_, Self>) {
        let raft = &self.raw.raft;
        let log = &raft.raft_log;
        if self.is_leader() && self.reported.led_term != raft.term {
            self.reported.led_term = raft.term;
            cx.step(|| RaftStep::Leads { term: raft.term });
        }
        let last = (log.last_index(), log.last_term());
        if last != self.reported.last {
            self.reported.last = last;
            let snapshot = log.unstable.snapshot.as_ref().map(|snapshot| snapshot.get_metadata());
            if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.index != self.reported.snapshot) {
                self.reported.snapshot = snapshot.index;
                cx.step(|| RaftStep::Installs { index: snapshot.index, term: snapshot.term });
            }
            let entries = &log.unstable.entries;
            let terms = || entries.iter().map(|entry| entry.term).collect();
            cx.step(|| RaftStep::Appends { index: log.unstable.offset, terms: terms() });
            for entry in entries.iter().filter(|entry| entry.term == self.reported.led_term) {
                if let Some(next) = self.configuration_after(entry) {
                    let voters = node_set(&next.voters);
                    let outgoing = node_set(&next.voters_outgoing);
                    cx.step(|| RaftStep::ChangesMembers { index: entry.index, voters, outgoing });
                }
            }
        }
        if log.committed > self.reported.commit {
            self.reported.commit = log.committed;
            cx.step(|| RaftStep::Commits { index: log.committed });
        }
        for read in &raft.read_states[self.reported.reads..] {
            cx.step(|| RaftStep::GrantsRead { id: read_id(&read.request_ctx), index: read.index });
        }
        self.reported.reads = raft.read_states.len();
    }

    /// Returns what a change that this leader has just appended will result in.
    fn configuration_after(&self, entry: &Entry) -> Option<ConfState> {
        if entry.entry_type != EntryType::EntryConfChangeV2 {
            return None;
        }
        let change = ConfChangeV2::parse_from_bytes(&entry.data).ok()?;
        let mut changer = Changer::new(self.raw.raft.prs());
        let result = match change.enter_joint() {
            _ if change.leave_joint() => changer.leave_joint(),
            Some(auto_leave) => changer.enter_joint(auto_leave, &change.changes),
            None => changer.simple(&change.changes),
        };
        Some(result.ok()?.0.to_conf_state())
    }
}
