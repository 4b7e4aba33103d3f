//! Derives the steps of Raft from the library's messages and from the changes of its storage.

use crate::storage::MemLogChange;
use raft_consensus::Log;
use raft_consensus::message::{AppendEntriesResponse, PeerMessage, RequestVoteResponse};
use seedfast::RaftStep;
use seedfast::prelude::NodeId;

pub(crate) fn recovery(log: &impl Log) -> Option<RaftStep> {
    Some(RaftStep::Recovers {
        term: log.current_term().ok()?.as_u64(),
        vote: log.voted_for().ok()?.map(|server| NodeId(server.0 as u8)),
        last_index: log.latest_log_index().ok()?.as_u64(),
        last_term: log.latest_log_term().ok()?.as_u64(),
    })
}

pub(crate) fn appended(change: &MemLogChange) -> Option<RaftStep> {
    let MemLogChange::Entries(from, entries) = change else { return None };
    let terms = entries.iter().map(|(term, _)| term.as_u64()).collect();
    Some(RaftStep::Appends { index: from.as_u64(), terms })
}

/// Returns the acknowledgement of the entries that a leader has appended, for which it sends itself no message.
pub(crate) fn own_copy(change: &MemLogChange) -> Option<RaftStep> {
    let MemLogChange::Entries(from, entries) = change else { return None };
    let (term, _) = entries.last()?;
    Some(RaftStep::Acknowledges { term: term.as_u64(), index: from.as_u64() + entries.len() as u64 - 1 })
}

/// Returns the election that a message shows. The specification ignores a repeated one.
pub(crate) fn election(message: &PeerMessage) -> Option<RaftStep> {
    let PeerMessage::AppendEntriesRequest(request) = message else { return None };
    Some(RaftStep::Leads { term: request.term.as_u64() })
}

/// Returns the vote or the acknowledgement that a message announces.
pub(crate) fn announced(from: NodeId, to: NodeId, message: &PeerMessage) -> Option<RaftStep> {
    match message {
        PeerMessage::RequestVoteRequest(request) => {
            Some(RaftStep::Votes { term: request.term.as_u64(), candidate: from })
        }
        PeerMessage::RequestVoteResponse(RequestVoteResponse::Granted(term)) => {
            Some(RaftStep::Votes { term: term.as_u64(), candidate: to })
        }
        PeerMessage::AppendEntriesResponse(AppendEntriesResponse::Success(term, index)) => {
            Some(RaftStep::Acknowledges { term: term.as_u64(), index: index.as_u64() })
        }
        _ => None,
    }
}
