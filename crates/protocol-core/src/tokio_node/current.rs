//! The parts of the running node that its tasks reach without a handle.

use super::log::TaskLogDriver;
use super::net::SharedNetwork;
use std::cell::RefCell;
use std::rc::Rc;

#[derive(Default)]
pub(super) struct NodeResources {
    /// Libraries bind and connect in places to which no handle can be passed.
    pub(super) network: Option<SharedNetwork>,
    /// The log is not `Send`, so no task can own it.
    pub(super) log: Option<Rc<RefCell<dyn TaskLogDriver>>>,
}

thread_local! {
    /// It is empty between turns, because the simulated nodes share a thread.
    pub(super) static CURRENT: RefCell<NodeResources> = RefCell::default();
}

/// Empties [`CURRENT`] when it is dropped, also after a panic.
pub(super) struct ResourcesGuard;

impl NodeResources {
    pub(super) fn enter(self) -> ResourcesGuard {
        CURRENT.set(self);
        ResourcesGuard
    }
}

impl Drop for ResourcesGuard {
    fn drop(&mut self) {
        CURRENT.take();
    }
}
