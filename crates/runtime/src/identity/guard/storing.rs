//! The task that keeps the record stored, and sends the peers a new claim once that is needed.

use super::{IdentityGuard, RecordStore};
use crate::identity::ClusterLineage;
use crate::runtime::race::race;
use crate::runtime::{Runtime, remember};
use crate::time::Duration;
use alloc::rc::Rc;
use core::cell::{Cell, RefCell};
use core::future::poll_fn;
use core::task::{Poll, Waker};

/// Minimum time between two writes that only advance the positions of peers. A crash loses those of this time.
const POSITION_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before a failed write is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How soon a change of the record has to be stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PendingWrite {
    None,
    Positions,
    Immediate,
}

/// What the guard shares with that task.
pub(super) struct RecordWrites {
    pending: Cell<PendingWrite>,
    /// The numbers of the last write that has begun, and of the last one that has succeeded.
    begun: Cell<u64>,
    stored: Cell<u64>,
    pub(super) stored_lineage: RefCell<ClusterLineage>,
    task: RefCell<Option<Waker>>,
    /// It is `None` once the node is ending.
    store: RefCell<Option<RecordStore>>,
}

impl RecordWrites {
    pub(super) fn new(store: RecordStore) -> Self {
        RecordWrites {
            pending: Cell::new(PendingWrite::None),
            begun: Cell::new(0),
            stored: Cell::new(0),
            stored_lineage: RefCell::default(),
            task: RefCell::new(None),
            store: RefCell::new(Some(store)),
        }
    }

    /// Returns the number of the first write that will have the record as it is now.
    pub(super) fn next(&self) -> u64 {
        self.begun.get() + 1
    }

    pub(super) fn has_stored(&self, write: u64) -> bool {
        self.stored.get() >= write
    }
}

impl<R: Runtime> IdentityGuard<R> {
    /// Begins the last write of the record, before the node releases its directory.
    pub fn finish(&self) {
        if let Some(store) = self.writes.store.take() {
            drop(store(self.record().clone()));
        }
    }

    pub(super) fn schedule(&self, urgency: PendingWrite) {
        if urgency > self.writes.pending.get() {
            self.writes.pending.set(urgency);
            self.writes.task.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Ends all streams, so that the peers judge this node again, and it them. That does not wait for the disk.
    pub(super) fn renew_streams(&self) {
        let mesh = self.mesh.clone();
        // The caller may be the task of a stream.
        self.runtime.spawn(async move {
            mesh.end_arrivals();
            mesh.dial_again();
        });
    }

    async fn until_pending(&self, urgency: PendingWrite) {
        poll_fn(|cx| {
            remember(&mut self.writes.task.borrow_mut(), cx);
            if self.writes.pending.get() >= urgency { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    pub(super) async fn keep_stored(self: Rc<Self>) {
        let runtime = &self.runtime;
        loop {
            self.until_pending(PendingWrite::Positions).await;
            let lineage = self.lineage();
            self.writes.pending.set(PendingWrite::None);
            self.writes.begun.set(self.writes.next());
            let Some(written) = self.writes.store.borrow().as_ref().map(|store| store(self.record().clone()))
            else {
                return;
            };
            if !written.await {
                runtime.sleep(runtime.now().monotonic + RETRY_DELAY).await;
                self.schedule(PendingWrite::Immediate);
                continue;
            }
            self.writes.stored.set(self.writes.begun.get());
            self.wake_waiting();
            let former = self.writes.stored_lineage.replace(lineage.clone());
            if former != lineage {
                self.announce_change();
            }
            if self.forming.has_news.take() || (former != lineage && !former.is_formed) {
                self.mesh.dial_again();
            }
            let pause = runtime.sleep(runtime.now().monotonic + POSITION_INTERVAL);
            race(runtime, pause, self.until_pending(PendingWrite::Immediate)).await;
        }
    }
}
