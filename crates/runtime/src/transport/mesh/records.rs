//! Records the journals of peers before any of their frames is accepted.

use super::SharedMesh;
use super::link::before;
use super::state::MeshState;
use crate::id::NodeId;
use crate::journal::DeviceOrigin;
use crate::runtime::{Runtime, Task, remember};
use crate::time::{Duration, Instant};
use crate::transport::journals::supersedes;
use crate::transport::registry::{PeerJournals, Registry};
use crate::transport::{JournalId, Journals, Refused};
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::future::poll_fn;
use core::task::{Context, Poll, Waker};

/// Delay before a failed write is retried.
const PAUSE: Duration = Duration::from_secs(1);

/// The journals that the peers last connected with, in memory and on the registry's device.
pub(super) struct KnownJournals {
    seen: PeerJournals,
    /// The record that is durable on the device; `None` without a device.
    durable: Option<PeerJournals>,
    writer: Option<Waker>,
    waiting: Vec<Waker>,
    write: RegistryWrite,
}

/// The state of the write to the registry's device.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RegistryWrite {
    Idle,
    Pending,
    /// It has been pending for so long that a peer was refused.
    Overdue,
}

impl KnownJournals {
    /// Starts with the record on the device, if there is one.
    pub(super) fn new(durable: Option<PeerJournals>) -> Self {
        let seen = durable.unwrap_or([None; _]);
        KnownJournals { seen, durable, writer: None, waiting: Vec::new(), write: RegistryWrite::Idle }
    }

    /// The journal that `node` last connected with.
    pub(super) fn of(&self, node: NodeId) -> Option<JournalId> {
        self.seen.get(usize::from(node.0)).copied().flatten()
    }

    fn see(&mut self, node: NodeId, journal: JournalId) {
        if let Some(seen) = self.seen.get_mut(usize::from(node.0)) {
            *seen = Some(journal);
        }
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
    }

    /// Ready once this journal of `node` is durable.
    fn poll_durable(&mut self, cx: &Context<'_>, node: NodeId, journal: JournalId) -> Poll<()> {
        let durable = self.durable.as_ref().unwrap_or(&self.seen);
        if durable.get(usize::from(node.0)) == Some(&Some(journal)) {
            return Poll::Ready(());
        }
        self.waiting.push(cx.waker().clone());
        Poll::Pending
    }

    /// Ready with the record to write once it differs from the durable one.
    fn poll_changed(&mut self, cx: &Context<'_>) -> Poll<PeerJournals> {
        if self.durable.as_ref().is_some_and(|durable| *durable != self.seen) {
            return Poll::Ready(self.seen);
        }
        remember(&mut self.writer, cx);
        Poll::Pending
    }

    fn written(&mut self, recorded: PeerJournals) {
        self.durable = Some(recorded);
        self.waiting.drain(..).for_each(Waker::wake);
    }
}

impl<R: Runtime> MeshState<R> {
    /// Whether no frames are sent, because the disk hangs while a new peer waits to be admitted. A leader can go on with
    /// the disks of its followers, but could never add the spare that is to replace it. Without its frames, the others
    /// elect a node that can. The store has no directory, and its leaders step down by themselves.
    pub(super) fn is_muted(&self) -> bool {
        self.records.write == RegistryWrite::Overdue && self.directory.is_some()
    }

    fn end_registry_write(&mut self) {
        if self.is_muted() {
            // These tasks report to the process that there is room again.
            self.peers.iter_mut().flatten().filter_map(|peer| peer.sender.take()).for_each(Waker::wake);
        }
        self.records.write = RegistryWrite::Idle;
    }
}

/// Writes each change of the record to the device of this name, for the lifetime of the mesh.
pub(super) async fn keep<R: Runtime>(
    shared: Rc<SharedMesh<R>>,
    name: String,
    mut registry: Registry<R::Device>,
) {
    loop {
        let recorded = poll_fn(|cx| shared.state.borrow_mut().records.poll_changed(cx)).await;
        shared.state.borrow_mut().records.write = RegistryWrite::Pending;
        let is_written = registry.write(&recorded).await;
        shared.state.borrow_mut().end_registry_write();
        if is_written {
            shared.state.borrow_mut().records.written(recorded);
            continue;
        }
        // After a failed sync, a device reports every later one as failed until it is opened again.
        let closed = registry.on(());
        let device = loop {
            shared.runtime.sleep(shared.runtime.now().monotonic + PAUSE).await;
            if let Ok(device) = shared.runtime.device(&name).await {
                break device;
            }
        };
        registry = closed.on(device);
    }
}

/// Acts on what `node` reports about this node.
///
/// # Errors
/// This node was formatted again, or was removed.
pub(super) fn heed<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    report: Journals,
) -> Result<(), Refused> {
    let mut state = shared.state.borrow_mut();
    if report.is_removed {
        state.removed = state.removed.with(shared.me);
    }
    let is_accepted = |recorded| match state.directory {
        Some(_) => shared.journal == recorded || supersedes(shared.journal, recorded),
        None => shared.journal.may_follow(Some(recorded)),
    };
    if let Some(recorded) = report.recorded.filter(|recorded| !is_accepted(*recorded)) {
        let why = Refused::SelfReformatted { by: node, recorded, own: shared.journal };
        state.retire(node, why);
        return Err(why);
    }
    if report.is_removed { Err(Refused::SelfRemoved(node)) } else { Ok(()) }
}

/// Records a journal that is the first of `node` or supersedes the recorded one. Returns the one that is then recorded.
pub(super) fn record_successor<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    journal: JournalId,
) -> JournalId {
    let recorded = shared.state.borrow().records.of(node);
    if let Some(recorded) = recorded.filter(|recorded| !supersedes(journal, *recorded)) {
        return recorded;
    }
    record(shared, node, journal);
    journal
}

pub(super) fn record<R: Runtime>(shared: &SharedMesh<R>, node: NodeId, journal: JournalId) {
    let mut state = shared.state.borrow_mut();
    state.records.see(node, journal);
    // A process may still run on the former journal. It is refused when it connects again.
    let ended = state.remove_arrivals(|arrival| arrival.from == Some(node));
    drop(state);
    ended.into_iter().for_each(Task::cancel);
}

/// Admits `node` with this journal once the journal is recorded durably. So for every value decided with the node's
/// vote, this node has a record of the journal that holds the vote, even after a crash.
pub(super) async fn admit<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    journal: JournalId,
    deadline: Instant,
) -> Result<(), Refused> {
    if shared.state.borrow().directory.is_some() {
        let recorded = record_successor(shared, node, journal);
        if recorded != journal {
            return Err(Refused::PeerReformatted { node, recorded, found: journal });
        }
    }
    let is_replacement = journal.origin == DeviceOrigin::Replacement;
    let journal = {
        let records = &mut shared.state.borrow_mut().records;
        let recorded = records.of(node);
        if let Some(recorded) = recorded
            && !journal.may_follow(Some(recorded))
        {
            return Err(Refused::PeerReformatted { node, recorded, found: journal });
        }
        let journal = journal.recorded_after(recorded);
        if recorded != Some(journal) {
            records.see(node, journal);
        }
        journal
    };
    if let Some(peer) = shared.state.borrow_mut().peer_mut(node) {
        peer.contact.is_replacement = is_replacement;
    }
    let durable = poll_fn(|cx| shared.state.borrow_mut().records.poll_durable(cx, node, journal));
    if before(shared, deadline, durable).await.is_some() {
        return Ok(());
    }
    let records = &mut shared.state.borrow_mut().records;
    if records.write == RegistryWrite::Pending {
        records.write = RegistryWrite::Overdue;
    }
    Err(Refused::Unrecorded(node))
}
