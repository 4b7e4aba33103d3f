//! Makes the files of a node's first boot durable when the warm-up ends.
//!
//! Few servers sync their identity or their first empty log. Linux writes such files back within a minute, so a real
//! cluster has them long before its first fault. Without this, their loss would end most seeds before any other bug shows.

use super::{FileCall, NodeFiles};
use seedfast_boundary::NodeId;

/// How far the first boot on a disk has come.
#[derive(Default)]
pub(super) struct FirstBoot {
    /// Whether the preparation of the node has succeeded.
    pub(super) is_prepared: bool,
    /// When the warm-up ends, until it has.
    pub(super) ends_at: Option<u64>,
}

impl NodeFiles {
    /// Whether the warm-up of this disk has ended, and [`FileCall::finish_first_boot`] is still to come.
    #[inline]
    pub(super) fn is_first_boot_over(&self, now: u64) -> bool {
        self.first_boot.ends_at.is_some_and(|at| at <= now)
    }

    pub(in crate::kernel) fn move_end_of_first_boot(&mut self, to: u64) {
        self.first_boot.ends_at = self.first_boot.ends_at.and(Some(to));
    }

    /// Makes all changes durable at once, on a node with a container image.
    pub(super) fn settle_root(&mut self) {
        if self.machine.root.tree.is_some() {
            self.store.commit_all(&mut self.names);
        }
    }
}

impl FileCall<'_> {
    /// Ends the first boot, unless the server is not ready yet: a slow disk can delay it beyond the warm-up.
    #[cold]
    pub(super) fn finish_first_boot_if_ready(&mut self) {
        if !self.progress.readiness.pending.get().contains(NodeId(self.node.setup.node)) {
            self.finish_first_boot();
        }
    }

    /// Ends the first boot, unless that has happened.
    pub(super) fn finish_first_boot(&mut self) {
        // The entry scripts of container images install whole databases without a sync, so they are spared in every seed.
        let is_durable = self.cluster.files.has_durable_boot || self.files.machine.root.tree.is_some();
        if self.files.first_boot.ends_at.take().is_some() && is_durable {
            self.collect_mapped_on_disk();
            self.files.store.commit_all(&mut self.files.names);
        }
    }
}
