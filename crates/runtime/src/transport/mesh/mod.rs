//! An [`Endpoint`] over any runtime's streams.
//!
//! One task per peer maintains a stream to it (`link`), one accepts streams (`arrival`), one per accepted stream
//! reads it, one records the peers' journals (`records`), and one for each removed node reports the removal at its
//! address (`removal`). Before a stream carries frames, both ends may
//! be screened (`claims`). The tasks and the endpoint share one state, which is never borrowed across an `await`.

mod arrival;
pub(crate) mod claims;
pub(crate) mod directory;
pub(crate) mod failure;
pub(crate) mod heartbeat;
mod link;
mod records;
mod removal;
mod state;

use super::registry::{PeerJournals, Registry};
use super::{JournalId, Refused, Seal};
use crate::buffer::Buffer;
use crate::id::{ClusterId, GroupId, Kind, MAX_NODES, NodeId, PeerSet};
use crate::input::Input;
use crate::journal::DeviceOrigin;
use crate::outbox::Outbox;
use crate::random::Random;
use crate::runtime::{Endpoint, Error, Listener, Membership, Runtime, Task};
use crate::time::Duration;
use alloc::format;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::cell::RefCell;
use core::task::{Context, Poll};
use records::KnownJournals;
use state::{AnnouncementCheck, MeshState, Peer};

/// Limits on what a mesh buffers and how long it waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum length of a frame in bytes.
    pub frame: u32,
    /// Maximum number of bytes that wait for one peer. Further frames to it are dropped.
    pub outgoing: usize,
    /// Maximum number of bytes of one peer's frames that wait for the process. Above it, no more is read from the peer.
    pub incoming: usize,
    /// Maximum time for connecting and for the other end's hello.
    pub hello: Duration,
    /// The first delay before connecting again.
    pub min_delay: Duration,
    /// The longest delay before connecting again.
    pub max_delay: Duration,
}

impl Limits {
    /// The defaults of a replica.
    pub const DEFAULT: Limits = Limits {
        frame: 1 << 20,
        outgoing: 8 << 20,
        incoming: 8 << 20,
        hello: Duration::from_secs(3),
        min_delay: Duration::from_millis(20),
        // A replica that was formatted again has to be reached before it can be elected.
        max_delay: Duration::from_millis(250),
    };
}

impl Default for Limits {
    fn default() -> Self {
        Limits::DEFAULT
    }
}

/// Counters of a mesh since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MeshCounters {
    /// Frames queued for a stream, counted once for each receiver.
    pub sent: u64,
    /// Frames received completely.
    pub received: u64,
    /// Frames dropped because the queue was full, there was no stream, or they were too long; counted once for each
    /// receiver.
    pub dropped: u64,
    /// Frames dropped because they exceeded the frame limit of this node or of the peer, which is a bug in the
    /// process that sent them.
    pub oversized: u64,
    /// Length of the last oversized frame and the limit that it exceeded, in bytes.
    pub last_oversized: Option<(u64, u32)>,
    /// Streams to peers that were opened and confirmed by the peer's hello.
    pub links: u64,
    /// Streams in either direction that were refused or ended because of the bytes received on them.
    pub refused: u64,
    /// Why the last of them was refused or ended.
    pub last_refused: Option<Refused>,
}

/// A node's own journal, and the device on which it records its peers' journals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identification {
    /// The node's own journal.
    pub journal: JournalId,
    /// The runtime's name of a device of at least [`REGISTRY`](super::REGISTRY) bytes for the journals of the peers.
    /// The device of a new node is blank.
    pub registry: String,
}

/// The identity used by nodes without a journal. It is the same for all of them.
const NO_JOURNAL: JournalId = JournalId { serial: 0, origin: DeviceOrigin::Founding };

/// The endpoint of one node in the network of replicas.
pub struct Mesh<R: Runtime> {
    shared: Rc<SharedMesh<R>>,
    /// Tasks that run for the lifetime of the mesh.
    tasks: Vec<R::Task>,
    address: String,
    /// The peers whose addresses the process cannot change.
    pinned: PeerSet,
}

/// The state that the endpoint and its tasks share.
struct SharedMesh<R: Runtime> {
    runtime: R,
    cluster: ClusterId,
    me: NodeId,
    journal: JournalId,
    seal: Seal,
    limits: Limits,
    state: RefCell<MeshState<R>>,
}

/// A read-only view of a [`Mesh`] that is owned by another task.
pub struct MeshView<R: Runtime>(Rc<SharedMesh<R>>);

impl<R: Runtime> MeshView<R> {
    /// The counters of the mesh since it was opened.
    pub fn counts(&self) -> MeshCounters {
        self.0.state.borrow().counts
    }

    /// The peers whose streams to this node are open.
    pub fn connected_peers(&self) -> PeerSet {
        self.0.state.borrow().connected_peers()
    }

    /// The peers to which a stream of this node is open.
    pub fn reached_peers(&self) -> PeerSet {
        self.0.state.borrow().peers_with(|peer| peer.contact.is_reached)
    }

    /// The peers that last connected with a replacement journal, with which they never vote.
    pub fn replacements(&self) -> PeerSet {
        self.0.state.borrow().peers_with(|peer| peer.contact.is_replacement)
    }

    /// What a peer has [announced](Mesh::announce) on its last stream to this node.
    pub fn announcement(&self, node: NodeId) -> Option<String> {
        self.0.state.borrow().peer(node)?.contact.announced.clone()
    }

    /// The nodes that have reported another journal for this node.
    pub fn objectors(&self) -> PeerSet {
        self.0.state.borrow().objectors
    }

    /// Whether a peer has refused this node because it was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.0.state.borrow().removed.contains(self.0.me)
    }

    /// Why this node no longer participates: another node has another journal recorded for it. The
    /// node's journal was reformatted, so the process must end.
    pub fn reformatted(&self) -> Option<Refused> {
        self.0.state.borrow().reformatted
    }
}

impl<R: Runtime> Mesh<R> {
    /// Listens at this node's own address and starts to connect to the other nodes. This is for processes without a
    /// journal; processes with one use [`open_identified`](Self::open_identified).
    ///
    /// # Errors
    /// This node is not a member, a node id is invalid or occurs twice, or the address cannot be listened on.
    pub async fn open(runtime: &R, membership: Membership, limits: Limits) -> Result<Self, Error> {
        Self::begin(runtime, membership, limits, NO_JOURNAL, None).await
    }

    /// Like [`open`](Self::open), but also refuses peers whose journal was reformatted, and detects whether this
    /// node's own journal was.
    ///
    /// # Errors
    /// The errors of [`open`](Self::open), and a registry that cannot be opened or read.
    pub async fn open_identified(
        runtime: &R,
        membership: Membership,
        limits: Limits,
        identification: Identification,
    ) -> Result<Self, Error> {
        let device = runtime.device(&identification.registry).await?;
        let registry = Registry::open(device, membership.cluster).await;
        let (registry, recorded) = registry.map_err(|why| {
            let error = if matches!(why, Error::Invalid(_)) { Error::Invalid } else { Error::Other };
            error(format!("{}: {why}", identification.registry))
        })?;
        let registry = Some((identification.registry, registry, recorded));
        Self::begin(runtime, membership, limits, identification.journal, registry).await
    }

    async fn begin(
        runtime: &R,
        membership: Membership,
        limits: Limits,
        journal: JournalId,
        registry: Option<(String, Registry<R::Device>, PeerJournals)>,
    ) -> Result<Self, Error> {
        let Membership { cluster, me, members } = membership;
        let mut seen = PeerSet::EMPTY;
        for (node, _) in &members {
            if usize::from(node.0) >= MAX_NODES || seen.contains(*node) {
                return Err(Error::Invalid(format!(
                    "{node} is not a node of its own: use 0 to 63, each once"
                )));
            }
            seen = seen.with(*node);
        }
        let Some((_, own)) = members.iter().find(|(node, _)| *node == me) else {
            return Err(Error::Invalid(format!("{me} is not among the members, so it has no address")));
        };
        let listener = runtime.listen(own).await?;
        let address = listener.address();
        let records = KnownJournals::new(registry.as_ref().map(|(_, _, recorded)| *recorded));
        let state = RefCell::new(MeshState::new(Random::new(&runtime.entropy()), records));
        let seal = Seal::new(cluster, me);
        let shared =
            Rc::new(SharedMesh { runtime: runtime.clone(), cluster, me, journal, seal, limits, state });
        let mut tasks = vec![runtime.spawn(arrival::accept_all(shared.clone(), listener))];
        if let Some((name, registry, _)) = registry {
            tasks.push(runtime.spawn(records::keep(shared.clone(), name, registry)));
        }
        let mut mesh = Mesh { shared, tasks, address, pinned: PeerSet::EMPTY };
        for (node, address) in members {
            mesh.add(node, address);
        }
        Ok(mesh)
    }

    /// The address that the mesh is bound to. If port 0 was requested, it contains the port that was chosen.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The counters of the mesh since it was opened.
    pub fn counts(&self) -> MeshCounters {
        self.shared.state.borrow().counts
    }

    /// Returns a read-only view that can be used while the mesh is driven.
    pub fn watch(&self) -> MeshView<R> {
        MeshView(self.shared.clone())
    }

    /// Keeps the present addresses of these peers, even if the process reports others. An operator's are more recent
    /// than those in the log. When one of them is removed, the mesh goes on reporting that at its address.
    pub fn pin(&mut self, peers: PeerSet) {
        self.pinned = peers;
    }

    /// Begins every stream that is opened from now on with `text`, unless it is empty, and accepts such announcements
    /// from peers. If a peer's text has an address before its first `#`, the peer has moved, and is connected to there.
    ///
    /// An announcement is a frame of kind 255 and group 0. A peer that has not called this passes it to its process,
    /// where a replica drops it.
    pub fn announce(&mut self, text: &str) {
        self.shared.state.borrow_mut().announcement = Some(text.into());
    }

    fn add(&mut self, node: NodeId, address: String) {
        let shared = &self.shared;
        if node == shared.me || usize::from(node.0) >= MAX_NODES {
            return;
        }
        let known = shared.state.borrow().peer(node).is_some_and(|peer| peer.address == address);
        if known {
            return;
        }
        self.forget(node);
        let shared = &self.shared;
        let peer = Peer::new(address, shared.limits);
        shared.state.borrow_mut().insert_peer(node, peer);
        let task = shared.runtime.spawn(link::keep(shared.clone(), node));
        if let Some(peer) = shared.state.borrow_mut().peer_mut(node) {
            peer.task = Some(task);
        }
    }

    fn forget(&mut self, node: NodeId) {
        // Tasks are cancelled while the state is not borrowed, because what they drop may access it.
        let ended = self.shared.state.borrow_mut().forget(node);
        ended.into_iter().for_each(Task::cancel);
    }
}

/// Makes a mesh send [`QueueRelease`](seedfast_boundary::QueueRelease)s to its process.
pub fn report_queues<R: Runtime>(mesh: &Mesh<R>) {
    mesh.shared.state.borrow_mut().unreleased = vec![0; MAX_NODES];
}

/// Makes a mesh that [announces](Mesh::announce) a text refuse the peers that fail `check`.
pub fn check_announcements<R: Runtime>(mesh: &Mesh<R>, check: AnnouncementCheck) {
    mesh.shared.state.borrow_mut().check = Some(check);
}

/// Returns the number of frames that were dropped because a queue was full, and the receiver of the last one.
pub fn queue_overflows<R: Runtime>(mesh: &MeshView<R>) -> (u64, NodeId) {
    mesh.0.state.borrow().overflows
}

impl<R: Runtime> Endpoint for Mesh<R> {
    fn frame_limit(&self) -> u32 {
        self.shared.limits.frame
    }

    fn send(&mut self, to: PeerSet, kind: Kind, group: GroupId, frame: Buffer) {
        let limit = self.shared.limits.frame;
        let mut state = self.shared.state.borrow_mut();
        // A correct process never sends such a frame. Dropping it is better than a crash: the protocol tolerates the
        // loss of any frame, and the counts report it.
        if frame.len() > limit as usize {
            state.drop_oversized(frame.len(), limit);
            to.iter().for_each(|node| state.charge(node, frame.len()));
            return state.spent.push(frame);
        }
        let header = self.shared.seal.header_at(state.position, kind, group, &frame);
        for node in to.without(self.shared.me).iter() {
            state.send(node, &header, &frame);
            state.charge(node, frame.len());
        }
        state.spent.push(frame);
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        self.shared.state.borrow_mut().poll_receive(cx, into, most)
    }

    fn peer(&mut self, node: NodeId, address: Option<&[u8]>) {
        match address.and_then(|bytes| bytes.split(|byte| *byte == b'#').next()) {
            Some(_) if self.pinned.contains(node) => {}
            Some(address) => self.add(node, String::from_utf8_lossy(address).into_owned()),
            None => {
                if let Some(address) = self.address_of(node).filter(|_| self.pinned.contains(node)) {
                    self.tasks.push(self.shared.runtime.spawn(removal::keep(
                        self.shared.clone(),
                        node,
                        address,
                    )));
                }
                self.forget(node);
                let removed = &mut self.shared.state.borrow_mut().removed;
                *removed = removed.with(node);
            }
        }
    }

    fn address_of(&self, node: NodeId) -> Option<String> {
        self.shared.state.borrow().peer(node).map(|peer| peer.address.clone())
    }

    fn reclaim(&mut self, out: &mut Outbox) {
        self.shared.state.borrow_mut().reclaim(out);
    }
}

impl<R: Runtime> Drop for Mesh<R> {
    fn drop(&mut self) {
        // The host has a handle of the mesh, so the two would keep each other.
        let _directory = self.shared.state.borrow_mut().directory.take();
        let _claims = self.shared.state.borrow_mut().claims.take();
        let mut ended = core::mem::take(&mut self.tasks);
        for node in PeerSet::first(MAX_NODES).iter() {
            ended.extend(self.shared.state.borrow_mut().forget(node));
        }
        ended.extend(self.shared.state.borrow_mut().remove_arrivals(|_| true));
        ended.into_iter().for_each(Task::cancel);
    }
}
