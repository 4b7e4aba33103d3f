//! The native clients of a node, which are all disconnected when the node stops.

use crate::buffer::{Buffer, BufferMut, Pool};
use crate::runtime::remember;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use core::cell::{Cell, RefCell, RefMut};
use core::task::{Context, Waker};

/// The maximum number of spare buffers of all connections.
const SPARE: usize = 8192;
/// The maximum capacity of a buffer that a pipeline reuses, in bytes. A request counts only with its length.
const MAX_SPARE_CAPACITY: usize = 1024;

/// The native clients of a node. Clones refer to the same ones.
#[derive(Clone, Default)]
pub struct Connections(Rc<ConnectionSet>);

type WakerSlot = Rc<RefCell<Option<Waker>>>;

struct ConnectionSet {
    /// Buffers of responses, which are reused for requests.
    pool: RefCell<Pool>,
    stopping: Cell<bool>,
    came: Cell<u64>,
    tasks: RefCell<BTreeMap<u64, WakerSlot>>,
}

impl Default for ConnectionSet {
    fn default() -> Self {
        let pool = RefCell::new(Pool::new(SPARE));
        ConnectionSet { pool, stopping: Cell::new(false), came: Cell::new(0), tasks: RefCell::default() }
    }
}

impl Connections {
    /// Stops serving. No stream accepts further requests, and each closes once its pending responses are sent.
    /// [`connected`](Self::connected) returns 0 once all are closed.
    pub fn stop(&self) {
        self.0.stopping.set(true);
        self.wake_all();
    }

    /// Wakes the task of every stream.
    pub fn wake_all(&self) {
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

    #[inline]
    pub(super) fn pool(&self) -> RefMut<'_, Pool> {
        self.0.pool.borrow_mut()
    }

    #[inline]
    pub(super) fn recycle(&self, response: Buffer, is_pipelined: bool) {
        if let Ok(spare) = BufferMut::try_from(response)
            && (!is_pipelined || spare.capacity() <= MAX_SPARE_CAPACITY)
        {
            self.pool().recycle(spare.freeze());
        }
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
