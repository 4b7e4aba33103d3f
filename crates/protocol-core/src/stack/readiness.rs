//! Decides whether a node is ready. `/readyz`, `status` and the final check of a seed all call [`HostedCondition::check`].

use seedfast_boundary::{HostNote, NodeId, PeerSet};

/// Why a node is not ready during the recovery of its log.
pub const READING_LOG: &str = "the log is being read";

/// What one incarnation has reported to its host.
#[derive(Clone, Copy, Default)]
pub struct ReportedProgress {
    /// The newest members that the protocol has reported, or else the founders.
    pub(crate) members: PeerSet,
    pub(crate) version: u64,
    pub(crate) has_opened_log: bool,
    has_recovered_log: bool,
    /// The position of its log's journal; 0 without a `TypedLog`.
    pub(crate) position: u64,
}

impl ReportedProgress {
    /// Returns the progress of an incarnation that has reported nothing yet.
    pub fn new(founders: PeerSet) -> Self {
        ReportedProgress { members: founders, ..Self::default() }
    }

    /// Adds what one note reports.
    pub fn with_note(mut self, note: &HostNote) -> Self {
        match *note {
            HostNote::LogOpened(_) => self.has_opened_log = true,
            HostNote::LogRecovered => self.has_recovered_log = true,
            HostNote::LogPosition(position) => self.position = position,
            HostNote::Members { version, members } if version > self.version => {
                self.members = members;
                self.version = version;
            }
            _ => {}
        }
        self
    }
}

/// A node, as its host sees it.
pub struct HostedCondition {
    /// The id of the node.
    pub node: NodeId,
    /// Why the host or the device cannot serve, whatever the protocol does.
    pub obstacle: Option<&'static str>,
    /// What its present incarnation has reported.
    pub progress: ReportedProgress,
    /// The members in the host's address book, which peers may have updated before the protocol has.
    pub members: PeerSet,
}

impl HostedCondition {
    /// Returns why the node is not ready. `of_protocol` is called only if the host has no reason of its own.
    pub fn check(&self, of_protocol: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
        if let Some(obstacle) = self.obstacle {
            return Err(obstacle.into());
        }
        if self.progress.has_opened_log && !self.progress.has_recovered_log {
            return Err(READING_LOG.into());
        }
        if !self.members.contains(self.node) {
            return Err("this node is not a member".into());
        }
        if !self.progress.members.contains(self.node) {
            return Err("this node has not caught up with the decision that added it".into());
        }
        of_protocol()
    }
}
