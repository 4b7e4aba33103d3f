//! A mesh whose host manages the peers while it runs. Replicas of Paxos get theirs from the log, and use none of this.
//!
//! Hosts share what they have stored in *exchanges*. An exchange is a stream of its own, which any node of the cluster
//! may open, also one that is no peer yet. Its opener adds [`EXCHANGE`] to the receiver's id in its hello. After the
//! hellos, each end sends one frame. An exchange that ends before those only carries the claims, also between replicas.

use super::link::{self, before, encode_hello, read_hello};
use super::records::{admit, heed, record, record_successor};
use super::state::{ANNOUNCEMENT, LinkState, MeshState, Peer};
use super::{Limits, Mesh, MeshView, SharedMesh, claims};
use crate::buffer::{Buffer, Pool};
use crate::id::{MAX_NODES, NodeId, PeerSet};
use crate::runtime::{Error, Membership, Runtime, Stream, Task, read, remember, write_all};
use crate::time::Instant;
use crate::transport::{Decoder, HELLO, Hello, JournalId, Journals, Refused, Seal};
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Context, Poll, Waker};

const EXCHANGE: u8 = 128;
/// Maximum length of the frame of an exchange in bytes.
const MAX_LENGTH: u32 = 1 << 20;

/// The host's side.
pub trait PeerDirectory {
    /// Whether one of these nodes has taken over the address of the other. It must not use the mesh.
    fn share_address(&self, one: NodeId, other: NodeId) -> bool;

    /// Called when a stream for frames from or to `node` has been opened.
    fn connected(&self, node: NodeId, journal: JournalId);

    /// Returns the reply in an exchange that another node has opened.
    fn reply(&self, received: &[u8]) -> Vec<u8>;
}

pub(super) struct DirectoryState {
    host: Rc<dyn PeerDirectory>,
    members: PeerSet,
}

/// The handle with which a host changes the peers of a mesh.
#[derive(Clone)]
pub struct MeshControl<R: Runtime>(Rc<SharedMesh<R>>);

/// Opens a mesh that states a journal, and keeps those of its peers only in memory.
pub async fn open_without_registry<R: Runtime>(
    runtime: &R,
    membership: Membership,
    limits: Limits,
    journal: JournalId,
) -> Result<Mesh<R>, Error> {
    Mesh::begin(runtime, membership, limits, journal, None).await
}

impl<R: Runtime> MeshControl<R> {
    /// Returns a handle, which changes nothing until [`attach`](Self::attach) is called.
    pub fn of(mesh: &Mesh<R>) -> Self {
        MeshControl(mesh.shared.clone())
    }

    /// Returns a read-only view.
    pub fn view(&self) -> MeshView<R> {
        MeshView(self.0.clone())
    }

    /// Accepts exchanges from now on, and lets replacement journals [supersede](super::super::journals::supersedes) others.
    pub fn attach(&self, host: Rc<dyn PeerDirectory>) {
        self.0.state.borrow_mut().directory = Some(DirectoryState { host, members: PeerSet::EMPTY });
    }

    /// Whether a host was attached, and the mesh has not been dropped since.
    pub fn is_attached(&self) -> bool {
        self.0.state.borrow().directory.is_some()
    }

    /// Adds a peer, or changes its address.
    pub fn set_address(&self, node: NodeId, address: &str) {
        let mut state = self.0.state.borrow_mut();
        match state.peer_mut(node) {
            Some(peer) if peer.address == address => {}
            Some(peer) => {
                peer.address = address.into();
                peer.admitted = true;
                peer.sender.take().into_iter().chain(peer.contact.dialer.take()).for_each(Waker::wake);
            }
            None => {
                let mut peer = Peer::new(address.into(), self.0.limits);
                peer.task = Some(self.0.runtime.spawn(link::keep(self.0.clone(), node)));
                state.insert_peer(node, peer);
            }
        }
    }

    /// Returns the journal that is recorded for a peer.
    pub fn journal_of(&self, node: NodeId) -> Option<JournalId> {
        self.0.state.borrow().records.of(node)
    }

    /// Records the journal of a peer, unless another one is recorded that it does not supersede.
    pub fn set_journal(&self, node: NodeId, journal: JournalId) {
        record_successor(&self.0, node, journal);
    }

    /// Records the journal of a peer in place of any other.
    pub fn replace_journal(&self, node: NodeId, journal: JournalId) {
        if self.journal_of(node) != Some(journal) {
            record(&self.0, node, journal);
        }
    }

    pub(crate) fn position(&self) -> u64 {
        self.0.state.borrow().position
    }

    pub(crate) fn advance_position(&self, position: u64) {
        let mut state = self.0.state.borrow_mut();
        state.position = state.position.max(position);
    }

    /// Ends all incoming streams. No task of the mesh may call it.
    pub(crate) fn end_arrivals(&self) {
        let ended = self.0.state.borrow_mut().remove_arrivals(|_| true);
        ended.into_iter().for_each(Task::cancel);
    }

    /// Opens all outgoing streams anew, so that the peers get this node's present claim. No task of the mesh may call it.
    pub(crate) fn dial_again(&self) {
        let peers = self.0.state.borrow().peers_with(|_| true);
        for node in peers.iter() {
            let task = self.0.runtime.spawn(link::keep(self.0.clone(), node));
            let ended = self.0.state.borrow_mut().peer_mut(node).and_then(|peer| {
                peer.link = LinkState::Wanted;
                peer.contact.is_reached = false;
                peer.outgoing.clear();
                peer.task.replace(task)
            });
            ended.into_iter().for_each(Task::cancel);
        }
    }

    /// Keeps connecting to these peers. Any other is connected to again only when it connects, or when a frame waits.
    pub fn set_members(&self, members: PeerSet) {
        let mut state = self.0.state.borrow_mut();
        if let Some(directory) = &mut state.directory {
            directory.members = members;
        }
        state.peers.iter_mut().flatten().filter_map(|peer| peer.sender.take()).for_each(Waker::wake);
    }

    /// Sends bytes to the host of a peer, and returns its reply. The link to that peer reports the cause of a failure.
    pub async fn exchange(&self, node: NodeId, bytes: &[u8]) -> Option<Buffer> {
        let shared = &*self.0;
        let deadline = shared.runtime.now().monotonic + shared.limits.hello;
        let steps = async {
            let (mut stream, journals) = open_exchange(shared, node, deadline).await?;
            heed(shared, node, journals).ok()?;
            admit(shared, node, journals.own, deadline).await.ok()?;
            send(shared, &mut stream, bytes).await?;
            receive(shared, node, &mut stream).await
        };
        before(shared, deadline, steps).await?
    }

    /// Exchanges only the claims with a peer. Returns whether this node has accepted that of the peer.
    pub(crate) async fn trade_claims(&self, node: NodeId) -> bool {
        let deadline = self.0.runtime.now().monotonic + self.0.limits.hello;
        before(&self.0, deadline, open_exchange(&self.0, node, deadline)).await.flatten().is_some()
    }
}

/// Opens an exchange, up to the end of the claims.
async fn open_exchange<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    deadline: Instant,
) -> Option<(R::Stream, Journals)> {
    let address = String::from(shared.state.borrow().peer(node)?.current_address());
    let mut stream = shared.runtime.connect(&address).await.ok()?;
    let (mine, usual) = encode_hello(shared, node);
    let mut marked = Vec::new();
    Hello { to: NodeId(node.0 + EXCHANGE), ..mine }.encode(&mut marked);
    marked.extend_from_slice(&usual[HELLO..]);
    stream.write(&mut marked);
    let (theirs, journals) = read_hello(&mut stream).await?.ok()?;
    claims::screen(shared, &mut stream, (theirs, journals), true, deadline).await?.ok()?;
    mine.agree(&theirs).ok()?;
    Some((stream, journals?))
}

/// Whether a hello opens an exchange in which this mesh would take part.
pub(super) fn is_exchange<R: Runtime>(shared: &SharedMesh<R>, hello: &Hello) -> bool {
    let state = shared.state.borrow();
    hello.to.0 >= EXCHANGE && (state.directory.is_some() || state.claims.is_some())
}

/// Completes an exchange whose hellos have been read and written.
pub(super) async fn reply<R: Runtime>(
    shared: &SharedMesh<R>,
    stream: &mut R::Stream,
    (mine, theirs): (Hello, Hello),
    journals: Option<Journals>,
) -> Option<()> {
    write_all(stream, &[]).await.ok()?;
    host(shared)?;
    mine.agree(&Hello { to: NodeId(theirs.to.0 - EXCHANGE), ..theirs }).ok()?;
    let from = Some(theirs.from).filter(|from| *from != shared.me && usize::from(from.0) < MAX_NODES)?;
    admit(shared, from, journals?.own, shared.runtime.now().monotonic + shared.limits.hello).await.ok()?;
    let received = receive(shared, from, stream).await?;
    send(shared, stream, &host(shared)?.reply(&received)).await
}

pub(super) fn report_connection<R: Runtime>(shared: &SharedMesh<R>, node: NodeId) {
    let journal = shared.state.borrow().records.of(node);
    if let (Some(host), Some(journal)) = (host(shared), journal) {
        host.connected(node, journal);
    }
}

fn host<R: Runtime>(shared: &SharedMesh<R>) -> Option<Rc<dyn PeerDirectory>> {
    shared.state.borrow().directory.as_ref().map(|directory| directory.host.clone())
}

async fn send<R: Runtime>(shared: &SharedMesh<R>, stream: &mut R::Stream, frame: &[u8]) -> Option<()> {
    let mut bytes = Vec::new();
    shared.seal.encode(ANNOUNCEMENT.0, ANNOUNCEMENT.1, frame, &mut bytes);
    write_all(stream, &bytes).await.ok()
}

async fn receive<R: Runtime>(shared: &SharedMesh<R>, from: NodeId, stream: &mut R::Stream) -> Option<Buffer> {
    let mut decoder = Decoder::new(Seal::new(shared.cluster, from), MAX_LENGTH);
    let mut received = None;
    while received.is_none() {
        let mut bytes = Vec::new();
        read(stream, &mut bytes, MAX_LENGTH as usize).await.ok().filter(|count| *count > 0)?;
        decoder.push(&bytes, &mut Pool::new(0), |_, _, frame| received = Some(frame)).ok()?;
    }
    received
}

impl<R: Runtime> MeshState<R> {
    /// Ready once there is a reason to connect to this peer again.
    pub(super) fn poll_needed(&mut self, cx: &Context<'_>, node: NodeId) -> Poll<()> {
        let is_member = self.directory.as_ref().is_none_or(|directory| directory.members.contains(node));
        let is_needed = is_member || self.connected_peers().contains(node);
        match self.peer_mut(node) {
            Some(peer) if !is_needed && !peer.admitted && peer.outgoing.held() == 0 => {
                peer.link = LinkState::Wanted;
                remember(&mut peer.sender, cx);
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    /// Whether a refusal is no mistake in a cluster whose members change.
    pub(super) fn is_routine(&self, why: Refused) -> bool {
        let Some(directory) = &self.directory else { return false };
        match why {
            // The exchange that brings its address is under way.
            Refused::NotAMember(_) => true,
            Refused::Node { expected, found } => directory.host.share_address(expected, found),
            _ => false,
        }
    }
}
