//! How a scene controls the start of a process: whether it happens, on which devices, and within which host.

use super::Formatted;
use crate::host::ProcessHost;
use seedfast_boundary::NodeId;
use std::rc::Rc;

/// Controls the starts of processes. [`Scene::starts`](super::Scene::starts) returns it.
pub trait NodeStarts {
    /// Whether a node must not start now, not even at the beginning or at the heal.
    fn is_switched_off(&self, _node: NodeId) -> bool {
        false
    }

    /// Returns the devices that a canary puts in the place of those of a node that is about to start.
    #[doc(hidden)]
    fn sabotaged_devices(&mut self, _node: NodeId) -> Option<Formatted> {
        None
    }

    /// Returns the host within which the world creates the processes and runs their turns, if the scene has one.
    fn process_host(&self) -> Option<Rc<dyn ProcessHost>> {
        None
    }
}
