//! The state that a scene keeps for its nodes outside their processes, as the kernels of unmodified programs do.

use seedfast_boundary::{DeviceId, NodeId, PeerSet};

/// Keeps the kernels of the nodes in step with the world. [`Scene::kernels`](super::Scene::kernels) returns it.
pub trait NodeKernels {
    /// Reports that the fault `DiskFull` has begun on a device, or has ended if `is` is false.
    fn disk_full(&mut self, node: NodeId, device: DeviceId, is: bool);

    /// Reports that the run [branches](crate::draw::Branch). A kernel takes its later random numbers from `entropy`, so
    /// that `seedfast why` can find the draw that decided a failure.
    fn redraw(&mut self, node: NodeId, entropy: &[u8; 32]);

    /// Returns the nodes that need a turn because of state that they share outside the network. Each soon gets the timer
    /// `u16::MAX`. Called after a crash, and whenever [`Scene::after_turn`](super::Scene::after_turn) is.
    fn take_woken(&mut self) -> PeerSet;

    /// Returns a node that has to lose power now, because a node with which it shares state has. It restarts at once.
    /// Called whenever [`take_woken`](Self::take_woken) is.
    fn next_unpowered(&mut self) -> Option<NodeId>;
}
