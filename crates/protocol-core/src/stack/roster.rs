//! Keeps a node's address book, its transport and the books of its peers in step.
//!
//! A node exchanges books with a peer whenever its own has changed, and whenever a stream between the two is opened. The
//! transport keeps connecting to all members. So a member that was down gets the book from nodes of which it has no
//! record, and a spare or a removed node gets it from the members. An idle cluster exchanges nothing.

use super::book::{AddressEntry, ClusterBook};
use seedfast_boundary::{Duration, NodeId, PeerSet};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::{JournalId, Limits, Mesh};
use seedfast_runtime::{MeshControl, PeerDirectory};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

const TITLE: &str = "seedfast addresses, format 1\n";
const RETRY_DELAY: Duration = Limits::DEFAULT.max_delay;
/// Maximum number of times that an incarnation corrects its own entry. Two copies of one directory would never stop.
const MAX_CORRECTIONS: u8 = 8;

/// The members and the addresses of a running node. Clones refer to the same ones.
#[derive(Clone)]
pub struct NodeRoster<R: Runtime>(Rc<SharedRoster<R>>);

struct SharedRoster<R: Runtime> {
    runtime: R,
    mesh: MeshControl<R>,
    me: NodeId,
    book: RefCell<ClusterBook>,
    store: Box<dyn Fn(&ClusterBook)>,
    /// The peers that need an exchange which has not begun yet.
    due: Cell<PeerSet>,
    /// The peers for which a task makes exchanges.
    busy: Cell<PeerSet>,
    corrections: Cell<u8>,
}

impl<R: Runtime> NodeRoster<R> {
    /// Returns a roster that only records the members, until [`share`](Self::share) is called. From then on, `store` gets
    /// each new book before the transport and the peers do.
    pub fn new(
        runtime: &R,
        mesh: &Mesh<R>,
        me: NodeId,
        book: ClusterBook,
        store: impl Fn(&ClusterBook) + 'static,
    ) -> Self {
        NodeRoster(Rc::new(SharedRoster {
            runtime: runtime.clone(),
            mesh: MeshControl::of(mesh),
            me,
            book: RefCell::new(book),
            store: Box::new(store),
            due: Cell::default(),
            busy: Cell::default(),
            corrections: Cell::new(0),
        }))
    }

    /// Begins to manage the transport, whose tasks must not have run yet.
    pub fn share(&self) {
        // After an upgrade, only the transport has the journal of a peer that is down. Spares need it to refuse that
        // peer if it is formatted again.
        for (node, entry) in &mut self.0.book.borrow_mut().entries {
            entry.journal = entry.journal.or(self.0.mesh.journal_of(*node));
        }
        self.0.mesh.attach(Rc::new(self.clone()));
        self.publish();
    }

    /// Returns the latest members that this node or a peer has reported.
    pub fn members(&self) -> PeerSet {
        self.0.book.borrow().members
    }

    /// Returns the version of those members.
    pub fn version(&self) -> u64 {
        self.0.book.borrow().version
    }

    /// Takes the members that the protocol reports, unless their version is outdated.
    pub fn set_members(&self, version: u64, members: PeerSet) {
        if version > self.version() {
            self.update(|book| book.set_members(version, members));
        }
    }

    pub(crate) fn book(&self) -> ClusterBook {
        self.0.book.borrow().clone()
    }

    /// Takes the entry that the members have for a node, in place of that of its first contact.
    pub(super) fn replace_entry(&self, node: NodeId, entry: &AddressEntry) {
        if self.0.mesh.is_attached() {
            self.update(|book| _ = book.entries.insert(node, entry.clone()));
        }
    }

    fn update(&self, change: impl FnOnce(&mut ClusterBook)) {
        let mut book = self.0.book.borrow_mut();
        let former = book.clone();
        change(&mut book);
        // A protocol may report the same members again with each snapshot.
        let has_changed = book.members != former.members || book.entries != former.entries;
        drop(book);
        if has_changed && self.0.mesh.is_attached() {
            self.publish();
        }
    }

    fn publish(&self) {
        let SharedRoster { mesh, me, book, store, .. } = &*self.0;
        let book = book.borrow();
        store(&book);
        mesh.set_members(book.members);
        for (node, entry) in book.entries.iter().filter(|(node, _)| *node != me) {
            mesh.set_address(*node, entry.peer_address());
            if let Some(journal) = entry.journal {
                mesh.set_journal(*node, journal);
            }
            self.schedule_exchange(*node);
        }
    }

    fn schedule_exchange(&self, peer: NodeId) {
        let SharedRoster { runtime, book, due, busy, .. } = &*self.0;
        let book = book.borrow();
        // Founders that are as they were formatted have nothing to exchange.
        if book.version == 0 && book.entries.values().all(|entry| entry.version == 0) {
            return;
        }
        due.update(|due| due.with(peer));
        if !busy.replace(busy.get().with(peer)).contains(peer) {
            runtime.spawn(self.clone().exchange_while_due(peer));
        }
    }

    async fn exchange_while_due(self, peer: NodeId) {
        let SharedRoster { runtime, mesh, due, busy, .. } = &*self.0;
        while due.replace(due.get().without(peer)).contains(peer) && mesh.is_attached() {
            if let Some(reply) = mesh.exchange(peer, &self.encode()).await {
                self.merge(&reply);
                continue;
            }
            runtime.sleep(runtime.now().monotonic + RETRY_DELAY).await;
            // For a node that reaches no member, any former node may be the only way back to the cluster.
            let (reached, others) = (mesh.view().reached_peers(), self.members().without(self.0.me));
            let is_cut_off = !others.is_empty() && others.and(reached).is_empty();
            if reached.contains(peer) || is_cut_off && !others.contains(peer) {
                due.update(|due| due.with(peer));
            }
        }
        busy.update(|busy| busy.without(peer));
    }

    fn encode(&self) -> Vec<u8> {
        format!("{TITLE}{}", self.0.book.borrow()).into_bytes()
    }

    fn merge(&self, bytes: &[u8]) {
        let text = str::from_utf8(bytes).ok().and_then(|text| text.strip_prefix(TITLE));
        if let Some(other) = text.and_then(ClusterBook::parse) {
            self.merge_book(other);
        }
    }

    /// Takes the book of a peer, if books are shared.
    pub(super) fn merge_book(&self, mut other: ClusterBook) {
        let SharedRoster { mesh, me, corrections, .. } = &*self.0;
        if !mesh.is_attached() {
            return;
        }
        let stated = other.entries.remove(me).unwrap_or_default();
        self.update(|book| {
            book.merge(&other);
            // The peer has a wrong address that this node's entry would not replace, as after a lost book.
            if let Some(own) = book.entries.get_mut(me)
                && stated.address != own.address
                && stated.version >= own.version.max(1)
                && corrections.get() < MAX_CORRECTIONS
            {
                own.version = stated.version.saturating_add(1);
                corrections.update(|count| count + 1);
            }
        });
    }
}

impl<R: Runtime> PeerDirectory for NodeRoster<R> {
    fn share_address(&self, one: NodeId, other: NodeId) -> bool {
        let book = self.0.book.borrow();
        let entries = book.entries.get(&one).zip(book.entries.get(&other));
        entries.is_some_and(|(one, other)| one.peer_address() == other.peer_address())
    }

    fn connected(&self, node: NodeId, journal: JournalId) {
        self.update(|book| {
            if let Some(entry) = book.entries.get_mut(&node) {
                entry.accept_journal(journal);
            }
        });
        self.schedule_exchange(node);
    }

    fn reply(&self, received: &[u8]) -> Vec<u8> {
        self.merge(received);
        self.encode()
    }
}
