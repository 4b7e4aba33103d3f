//! The native clients of a node, which are all disconnected when the node stops.

use crate::runtime::remember;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use core::cell::{Cell, RefCell};
use core::task::{Context, Waker};

/// The native clients of a node. Clones refer to the same ones.
#[derive(Clone, Default)]
pub struct Connections(Rc<ConnectionSet>);

type WakerSlot = Rc<RefCell<Option<Waker>>>;

#[derive(Default)]
struct ConnectionSet {
    stopping: Cell<bool>,
    came: Cell<u64>,
    tasks: RefCell<BTreeMap<u64, WakerSlot>>,
}

impl Connections {
    /// Stops serving. No stream accepts further requests, and each closes once its pending responses are sent.
    /// [`connected`](Self::connected) returns 0 once all are closed.
    pub fn stop(&self) {
        self.0.stopping.set(true);
        for task in self.0.tasks.borrow().values() {
            if let Some(task) = task.take() {
                task.wake();
            }
        }
    }

    /// Returns the number of connected clients.
    pub fn connected(&self) -> usize {
        self.0.tasks.borrow().len()
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.0.stopping.get()
    }

    /// Adds a client.
    pub(super) fn enter(&self) -> OpenConnection {
        let number = self.0.came.replace(self.0.came.get() + 1);
        let task = WakerSlot::default();
        self.0.tasks.borrow_mut().insert(number, task.clone());
        OpenConnection { connections: self.clone(), number, task }
    }
}

/// A connected client, until it is dropped.
pub(super) struct OpenConnection {
    connections: Connections,
    number: u64,
    task: WakerSlot,
}

impl OpenConnection {
    /// Stores the task to wake when the node stops serving.
    pub(super) fn remember(&self, cx: &Context<'_>) {
        remember(&mut self.task.borrow_mut(), cx);
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.connections.0.tasks.borrow_mut().remove(&self.number);
    }
}
