//! The process in which the operations of a ring run, because they point into its memory.
//!
//! That is the one which has entered the ring last. Its operations wait while it is stopped, and end with its program.

use super::RingObject;
use super::chains::OperationChain;
use crate::kernel::CallStop::Refused;
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::{CallResult, Kernel};

impl ObjectTable {
    /// Returns a ring, if its operations run in this process.
    #[inline]
    pub(in crate::kernel) fn ring_of(&self, id: ObjectId, process: i32) -> Option<&RingObject> {
        match &self.peek(id)?.kind {
            ObjectKind::Ring(ring) if ring.owner == Some(process) => Some(ring),
            _ => None,
        }
    }
}

impl RingObject {
    /// Makes a process the owner. A daemon, for example, uses the ring that its parent has created.
    pub(super) fn claim(&mut self, process: i32) -> CallResult<()> {
        if self.owner != Some(process) && !self.chains.is_empty() {
            return Err(Refused("a ring with operations of another process"));
        }
        self.owner = Some(process);
        Ok(())
    }
}

impl Kernel {
    /// Returns when the next operation of a ring is due. None is while its owner cannot run.
    pub(in crate::kernel) fn ring_deadline(&self, ring: &RingObject) -> Option<u64> {
        let deadline = ring.chains.iter().filter_map(OperationChain::next_attempt).min()?;
        self.active_processes().any(|process| Some(process.id()) == ring.owner).then_some(deadline)
    }

    /// Cancels the operations of the current process, which ends or executes another program. Its children may keep
    /// the rings open.
    pub(in crate::kernel) fn abandon_rings(&mut self) {
        let own = Some(self.caller.process.id());
        for id in self.objects.active.clone() {
            if let Ok(ring) = self.objects.ring(id)
                && ring.owner == own
            {
                ring.owner = None;
                let chains = std::mem::take(&mut ring.chains);
                chains.iter().flat_map(OperationChain::objects).for_each(|held| self.release(held));
            }
        }
    }
}
