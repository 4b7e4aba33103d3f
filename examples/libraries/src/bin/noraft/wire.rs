//! Mirrors of noraft's types, which lack serde.

use adapters::{MapRequest, ReplicatedMap};
use noraft::Message::{self, AppendEntriesCall, AppendEntriesReply, RequestVoteCall, RequestVoteReply};
use noraft::{ClusterConfig, LogEntries, LogEntry, LogPosition};
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};

/// A term and an index.
type TermAndIndex = (u64, u64);
/// Entries, and the position that precedes them.
pub(crate) type WireEntries = (TermAndIndex, Vec<WireEntry>);
/// The voters and the registers at a position.
pub(crate) type WireSnapshot = (TermAndIndex, [PeerSet; 2], ReplicatedMap);
/// noraft orders commands, and leaves their contents to its user.
pub(crate) type CommandTable = std::collections::BTreeMap<LogPosition, MapRequest>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum WireEntry {
    Term(u64),
    Voters([PeerSet; 2]),
    Command(MapRequest),
}

/// A message, without its sender and its term.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Rpc {
    Campaign(TermAndIndex),
    Vote(bool),
    /// The leader's commit index, and entries.
    Append(u64, WireEntries),
    Appended(TermAndIndex),
    Snapshot(WireSnapshot),
}

pub(crate) fn position((term, index): TermAndIndex) -> LogPosition {
    LogPosition::new(term.into(), index.into())
}

pub(crate) fn pair(at: LogPosition) -> TermAndIndex {
    (at.term.get(), at.index.get())
}

/// Returns the voters and, during a change, the new voters.
pub(crate) fn voters(config: &ClusterConfig) -> [PeerSet; 2] {
    [&config.voters, &config.new_voters].map(|set| set.iter().map(|id| NodeId(id.get() as u8)).collect())
}

pub(crate) fn config(sets: [PeerSet; 2]) -> ClusterConfig {
    let [voters, new_voters] = sets.map(|set| set.iter().map(|id| u64::from(id.0).into()).collect());
    ClusterConfig { voters, new_voters, ..ClusterConfig::new() }
}

pub(crate) fn export(entries: &LogEntries, commands: &CommandTable) -> WireEntries {
    let mirrors = entries.iter_with_positions().map(|(at, entry)| match entry {
        LogEntry::Term(term) => WireEntry::Term(term.get()),
        LogEntry::ClusterConfig(config) => WireEntry::Voters(voters(&config)),
        LogEntry::Command => WireEntry::Command(commands[&at]),
    });
    (pair(entries.prev_position()), mirrors.collect())
}

pub(crate) fn import((previous, mirrors): WireEntries, commands: &mut CommandTable) -> LogEntries {
    let mut entries = LogEntries::new(position(previous));
    for mirror in mirrors {
        match mirror {
            WireEntry::Term(term) => entries.push(LogEntry::Term(term.into())),
            WireEntry::Voters(sets) => entries.push(LogEntry::ClusterConfig(config(sets))),
            WireEntry::Command(request) => {
                entries.push(LogEntry::Command);
                commands.insert(entries.last_position(), request);
            }
        }
    }
    entries
}

pub(crate) fn rpc(message: &Message, commands: &CommandTable) -> Rpc {
    match message {
        RequestVoteCall { last_position, .. } => Rpc::Campaign(pair(*last_position)),
        RequestVoteReply { vote_granted, .. } => Rpc::Vote(*vote_granted),
        AppendEntriesCall { commit_index: at, entries, .. } => {
            Rpc::Append(at.get(), export(entries, commands))
        }
        AppendEntriesReply { last_position, .. } => Rpc::Appended(pair(*last_position)),
    }
}
