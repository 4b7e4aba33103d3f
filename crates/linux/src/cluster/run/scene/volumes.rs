//! What the crash of a node means for the nodes with which it shares volumes.

use super::ProgramScene;
use crate::kernel::ProgramRole;
use crate::platform::in_kernel;
use seedfast_boundary::NodeId;

impl ProgramScene {
    pub(crate) fn leave_volumes(&self, node: NodeId) {
        if self.kernel(node).borrow().has_shared_volumes() {
            in_kernel(node.0, || self.kernel(node).borrow_mut().leave_volumes());
        }
    }

    /// Returns a reader of a volume whose writer has just lost power.
    pub(super) fn unpowered_reader(&self) -> Option<NodeId> {
        let unfinished = self.progress.unfinished.borrow();
        // A client that has succeeded would start again with its machine.
        self.progress.volumes.borrow_mut().next_unpowered(|node| {
            self.kernel(node).borrow().role() == ProgramRole::Server
                || unfinished.iter().any(|(other, _)| *other == node.0)
        })
    }
}
