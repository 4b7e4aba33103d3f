//! The state of a mesh: its peers, the incoming streams, and the inputs that wait for the process.

use super::claims::ClaimState;
use super::directory::DirectoryState;
use super::failure::DialFailure;
use super::heartbeat::{self, ContactReports, HEARTBEAT};
use super::records::KnownJournals;
use super::{Limits, MeshCounters};
use crate::buffer::{Buffer, Pool};
use crate::id::{GroupId, Kind, MAX_NODES, NodeId, PeerSet};
use crate::input::Input;
use crate::outbox::Outbox;
use crate::random::Random;
use crate::runtime::{Runtime, remember};
use crate::time::Instant;
use crate::transport::frame::{Decoder, HEADER, HeaderBytes};
use crate::transport::{Outgoing, Refused};
use crate::{ensures, invariant};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Context, Poll, Waker};
use seedfast_boundary::QueueRelease;

/// Maximum number of spare buffers for incoming frames.
const SPARE: usize = 1024;
/// The kind and the group of the frame with a node's announcement.
pub(super) const ANNOUNCEMENT: (Kind, GroupId) = (Kind(u8::MAX), GroupId(0));

/// Decides from a peer's announcement whether the frames of its stream are accepted.
pub(super) type AnnouncementCheck = Box<dyn Fn(NodeId, &str) -> bool>;

const _: () = assert!(QueueRelease::FRAME_HEADER == HEADER);

pub(super) struct MeshState<R: Runtime> {
    pub(super) peers: Vec<Option<Peer<R>>>,
    pub(super) arrivals: Vec<Arrival<R>>,
    next_arrival: u64,
    inbox: VecDeque<Input>,
    driver: Option<Waker>,
    pool: Pool,
    /// Number of frames passed to the process since buffers were last reclaimed.
    delivered: usize,
    /// Frames that were copied into every queue, so that their buffers can be recycled.
    pub(super) spent: Vec<Buffer>,
    pub(super) random: Random,
    pub(super) counts: MeshCounters,
    /// The journals that the peers last connected with.
    pub(super) records: KnownJournals,
    /// Why this node no longer participates: a peer has another journal recorded for it.
    pub(super) reformatted: Option<Refused>,
    /// The nodes that have reported that.
    pub(super) objectors: PeerSet,
    /// The text with which this node begins its streams; `None` if it takes no part in announcements.
    pub(super) announcement: Option<String>,
    pub(super) check: Option<AnnouncementCheck>,
    /// The bytes for each node that the process has sent and that no [`QueueRelease`] has covered, dropped ones included.
    /// It is empty unless the process gets these notices.
    pub(super) unreleased: Vec<usize>,
    /// Number of frames that were dropped because a queue was full, and the receiver of the last one.
    pub(super) overflows: (u64, NodeId),
    /// The nodes that were removed from the cluster.
    pub(super) removed: PeerSet,
    pub(super) directory: Option<DirectoryState>,
    pub(super) claims: Option<Box<ClaimState>>,
    /// The position of this node's journal, which its frames state.
    pub(super) position: u64,
}

pub(super) struct Peer<R: Runtime> {
    pub(super) address: String,
    pub(super) contact: PeerContact,
    pub(super) outgoing: Outgoing,
    pub(super) link: LinkState,
    /// Maximum length in bytes of a frame that the peer accepts.
    pub(super) frame_limit: u32,
    /// Whether a stream from the peer was admitted since the last attempt to connect to it began.
    pub(super) admitted: bool,
    /// Bytes of the peer's frames that wait for the process.
    unread: usize,
    incoming: usize,
    pub(super) task: Option<R::Task>,
    pub(super) sender: Option<Waker>,
    /// The task that reads from the peer, while reading is paused.
    reader: Option<Waker>,
}

/// What the streams from and to a peer have shown about it.
#[derive(Default)]
pub(super) struct PeerContact {
    /// The text with which the peer began its last stream.
    pub(super) announced: Option<String>,
    /// The task that waits for a change of the announced address.
    pub(super) dialer: Option<Waker>,
    /// Whether the stream to the peer is open.
    pub(super) is_reached: bool,
    /// Why the last attempt to open it has failed.
    pub(super) failure: Option<DialFailure>,
    /// Whether the peer last connected with a replacement journal.
    pub(super) is_replacement: bool,
    /// Whether the version of its latest hello has heartbeats.
    pub(super) has_heartbeats: bool,
    /// When bytes last arrived from the peer.
    pub(super) last_received: Instant,
    pub(super) reports: ContactReports,
}

/// The state of the stream to a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    /// The stream is open or being opened. Frames are queued for it.
    Wanted,
    /// The next attempt to connect is delayed. Frames are dropped, because they would be stale by then.
    BackingOff,
}

/// An incoming stream.
pub(super) struct Arrival<R: Runtime> {
    id: u64,
    pub(super) from: Option<NodeId>,
    pub(super) task: Option<R::Task>,
}

impl<R: Runtime> Peer<R> {
    pub(super) fn new(address: String, limits: Limits) -> Self {
        Peer {
            address,
            contact: PeerContact::default(),
            outgoing: Outgoing::new(limits.outgoing),
            link: LinkState::Wanted,
            frame_limit: limits.frame,
            admitted: false,
            unread: 0,
            incoming: limits.incoming,
            task: None,
            sender: None,
            reader: None,
        }
    }

    /// The address to connect to: the one that the peer has announced, or else the configured one.
    pub(super) fn current_address(&self) -> &str {
        let announced = self.contact.announced.as_deref().and_then(|text| text.split('#').next());
        announced.filter(|address| !address.is_empty()).unwrap_or(&self.address)
    }
}

impl<R: Runtime> MeshState<R> {
    pub(super) fn new(random: Random, records: KnownJournals) -> Self {
        MeshState {
            records,
            reformatted: None,
            objectors: PeerSet::EMPTY,
            announcement: None,
            check: None,
            unreleased: Vec::new(),
            overflows: (0, NodeId(0)),
            removed: PeerSet::EMPTY,
            directory: None,
            claims: None,
            position: 0,
            peers: Vec::new(),
            arrivals: Vec::new(),
            next_arrival: 0,
            inbox: VecDeque::new(),
            driver: None,
            pool: Pool::new(SPARE),
            delivered: 0,
            spent: Vec::new(),
            random,
            counts: MeshCounters::default(),
        }
    }

    pub(super) fn peer(&self, node: NodeId) -> Option<&Peer<R>> {
        self.peers.get(usize::from(node.0))?.as_ref()
    }

    pub(super) fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer<R>> {
        self.peers.get_mut(usize::from(node.0))?.as_mut()
    }

    /// Removes a peer and every stream from and to it. Returns the tasks to cancel.
    pub(super) fn forget(&mut self, node: NodeId) -> Vec<R::Task> {
        let mut ended = self.remove_arrivals(|arrival| arrival.from == Some(node));
        let peer = self.peers.get_mut(usize::from(node.0)).and_then(Option::take);
        ended.extend(peer.and_then(|peer| peer.task));
        ended
    }

    pub(super) fn remove_arrivals(&mut self, which: impl Fn(&Arrival<R>) -> bool) -> Vec<R::Task> {
        self.arrivals.extract_if(.., |arrival| which(arrival)).filter_map(|arrival| arrival.task).collect()
    }

    /// Adds a peer. The table ends with the highest node, because every poll visits all of it.
    pub(super) fn insert_peer(&mut self, node: NodeId, peer: Peer<R>) {
        let index = usize::from(node.0);
        self.peers.resize_with(self.peers.len().max(index + 1), || None);
        self.peers[index] = Some(peer);
        self.removed = self.removed.without(node);
    }

    /// The peers with an open incoming stream.
    pub(super) fn connected_peers(&self) -> PeerSet {
        self.arrivals.iter().filter_map(|arrival| arrival.from).collect()
    }

    pub(super) fn peers_with(&self, holds: impl Fn(&Peer<R>) -> bool) -> PeerSet {
        let nodes = PeerSet::first(self.peers.len()).iter();
        nodes.filter(|node| self.peer(*node).is_some_and(&holds)).collect()
    }

    /// Ready once the peer's address is another one than `address`.
    pub(super) fn poll_moved(&mut self, cx: &Context<'_>, node: NodeId, address: &str) -> Poll<()> {
        let Some(peer) = self.peer_mut(node) else { return Poll::Pending };
        remember(&mut peer.contact.dialer, cx);
        if peer.current_address() == address { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Registers an incoming stream and returns its id; `None` if there are too many.
    pub(super) fn arrive(&mut self) -> Option<u64> {
        let most = 2 * self.peers.iter().flatten().count() + 16;
        if self.arrivals.len() >= most {
            return None;
        }
        self.next_arrival += 1;
        self.arrivals.push(Arrival { id: self.next_arrival, from: None, task: None });
        Some(self.next_arrival)
    }

    pub(super) fn arrival(&mut self, id: u64) -> Option<&mut Arrival<R>> {
        self.arrivals.iter_mut().find(|arrival| arrival.id == id)
    }

    pub(super) fn leave(&mut self, id: u64) {
        self.arrivals.retain(|arrival| arrival.id != id);
    }

    /// Assigns the stream `id` to this peer and removes the peer's earlier incoming streams. Returns the tasks to
    /// cancel.
    pub(super) fn assign_peer(&mut self, id: u64, from: NodeId) -> Vec<R::Task> {
        let older = self.remove_arrivals(|arrival| arrival.from == Some(from) && arrival.id != id);
        if let Some(arrival) = self.arrival(id) {
            arrival.from = Some(from);
        }
        if let Some(peer) = self.peer_mut(from) {
            peer.admitted = true;
            // The peer may now run a release that reports no contacts. Any other begins its stream with them.
            peer.contact.reports.theirs = None;
            if let Some(sender) = peer.sender.take() {
                sender.wake();
            }
        }
        older
    }

    /// Ready once a stream from this peer was admitted since the last attempt to connect to it began.
    pub(super) fn poll_admitted(&mut self, cx: &Context<'_>, node: NodeId) -> Poll<()> {
        let Some(peer) = self.peer_mut(node) else { return Poll::Pending };
        remember(&mut peer.sender, cx);
        if peer.admitted { Poll::Ready(()) } else { Poll::Pending }
    }

    pub(super) fn refuse(&mut self, why: Refused) {
        if self.is_routine(why) {
            return;
        }
        self.counts.refused += 1;
        self.counts.last_refused = Some(why);
    }

    /// Stops participating, because this node's journal was reformatted and it must not vote: from now on no frame is
    /// sent, and none is passed to the process.
    pub(super) fn retire(&mut self, by: NodeId, why: Refused) {
        self.reformatted = Some(why);
        // A stranger's hello may name any id.
        if usize::from(by.0) < MAX_NODES {
            self.objectors = self.objectors.with(by);
        }
        self.inbox.clear();
        for peer in self.peers.iter_mut().flatten() {
            peer.outgoing.clear();
            peer.unread = 0;
            peer.reader.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Counts a dropped frame that is longer than `limit`. The process gets no notice of free room later, because a
    /// retry would fail as well.
    pub(super) fn drop_oversized(&mut self, length: usize, limit: u32) {
        self.counts.dropped += 1;
        self.counts.oversized += 1;
        self.counts.last_oversized = Some((length as u64, limit));
    }

    pub(super) fn send(&mut self, node: NodeId, header: &HeaderBytes, frame: &[u8]) {
        let retired = self.reformatted.is_some();
        let is_muted = self.is_muted();
        let peer = self.peers.get_mut(usize::from(node.0)).and_then(Option::as_mut);
        if let Some(limit) = peer.as_ref().map(|peer| peer.frame_limit)
            && frame.len() > limit as usize
        {
            return self.drop_oversized(frame.len(), limit);
        }
        let taken = peer.is_some_and(|peer| {
            if peer.link == LinkState::BackingOff || retired || is_muted {
                peer.outgoing.miss();
                return false;
            }
            let taken = peer.outgoing.offer(header, frame);
            if !taken {
                self.overflows = (self.overflows.0 + 1, node);
            }
            if let Some(sender) = peer.sender.take() {
                sender.wake();
            }
            taken
        });
        if taken {
            self.counts.sent += 1;
        } else {
            self.counts.dropped += 1;
        }
    }

    /// Updates the number of bytes that the connection holds, and notifies the process if there is room again.
    pub(super) fn settle(&mut self, node: NodeId, backlog: usize) {
        let is_writable = self.peer_mut(node).is_some_and(|peer| peer.outgoing.settle(backlog));
        self.release(node);
        if is_writable {
            self.inbox.push_back(Input::Writable { peer: node });
            self.wake_driver();
        }
    }

    /// Counts a frame as the process does, whether or not it is queued.
    pub(super) fn charge(&mut self, node: NodeId, length: usize) {
        if let Some(bytes) = self.unreleased.get_mut(usize::from(node.0)) {
            *bytes += HEADER + length;
            self.release(node);
        }
    }

    /// Notifies the process once as many bytes as the largest frame has have left the queue towards `node`.
    fn release(&mut self, node: NodeId) {
        let index = usize::from(node.0);
        let is_muted = self.is_muted();
        let (Some(unreleased), Some(Some(peer))) = (self.unreleased.get_mut(index), self.peers.get(index))
        else {
            return;
        };
        let bytes = unreleased.saturating_sub(peer.outgoing.held());
        // Without a stream, a process that refills the queue at each notice would spin.
        if bytes >= peer.frame_limit as usize && peer.contact.is_reached && !is_muted {
            *unreleased -= bytes;
            self.inbox.push_back(Input::QueueRelease(QueueRelease { peer: node, bytes: bytes as u64 }));
            self.wake_driver();
        }
    }

    /// Decodes bytes from a peer and queues their frames for the process. `is_first` holds until the stream's first
    /// frame, which replaces the peer's announcement.
    pub(super) fn ingest(
        &mut self,
        from: NodeId,
        decoder: &mut Decoder,
        bytes: &[u8],
        is_first: &mut bool,
    ) -> Result<(), Refused> {
        if let Some(why) = self.reformatted {
            return Err(why);
        }
        let MeshState { inbox, pool, counts, peers, announcement, check, .. } = self;
        let mut is_accepted = true;
        let (mut unread, mut announced) = (0, None);
        let result = decoder.push(bytes, pool, |kind, group, frame| {
            if core::mem::take(is_first) && announcement.is_some() {
                let is_text = (kind, group) == ANNOUNCEMENT;
                let text = is_text.then(|| String::from_utf8_lossy(&frame).into_owned());
                is_accepted =
                    check.as_ref().is_none_or(|check| text.as_ref().is_some_and(|text| check(from, text)));
                if announced.insert(text).is_some() {
                    return;
                }
            }
            if !is_accepted {
                return;
            }
            if (kind, group) == HEARTBEAT {
                if let Some(Some(peer)) = peers.get_mut(usize::from(from.0)) {
                    peer.contact.reports.theirs = heartbeat::decode(&frame);
                }
                return;
            }
            unread += HEADER + frame.len();
            counts.received += 1;
            inbox.push_back(Input::Receive { from, kind, group, frame });
        });
        if let Some(peer) = peers.get_mut(usize::from(from.0)).and_then(Option::as_mut) {
            peer.unread += unread;
            if let Some(text) = announced.filter(|text| *text != peer.contact.announced) {
                peer.contact.announced = text;
                peer.contact.dialer.take().into_iter().for_each(Waker::wake);
            }
        }
        if unread > 0 {
            self.wake_driver();
        }
        if is_accepted { result } else { Err(Refused::Incompatible(from)) }
    }

    /// Ready while more may be read from this peer. Reading pauses above the limit, and resumes at half of it.
    pub(super) fn poll_room(&mut self, cx: &mut Context<'_>, from: NodeId) -> Poll<()> {
        match self.peer_mut(from) {
            Some(peer) if peer.unread > peer.incoming || peer.reader.is_some() => {
                peer.reader = Some(cx.waker().clone());
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    fn wake_driver(&mut self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    pub(super) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<Input>,
        most: usize,
    ) -> Poll<()> {
        if self.inbox.is_empty() {
            invariant!(
                "I18",
                self.peers.iter().flatten().all(|peer| peer.unread == 0),
                "bytes are counted as unread although nothing waits"
            );
            remember(&mut self.driver, cx);
            return Poll::Pending;
        }
        for _ in 0..most {
            let Some(input) = self.inbox.pop_front() else { break };
            if let Input::Receive { from, frame, .. } = &input {
                self.delivered += 1;
                if let Some(peer) = self.peers.get_mut(usize::from(from.0)).and_then(Option::as_mut) {
                    peer.unread = peer.unread.saturating_sub(HEADER + frame.len());
                    if peer.unread <= peer.incoming / 2
                        && let Some(reader) = peer.reader.take()
                    {
                        reader.wake();
                    }
                }
            }
            into.push(input);
        }
        Poll::Ready(())
    }

    /// Returns the buffers of sent frames to `out`, and takes as many spare buffers as frames were passed to the
    /// process, whose driver recycles the buffers of those frames in `out`.
    pub(super) fn reclaim(&mut self, out: &mut Outbox) {
        for frame in self.spent.drain(..) {
            out.pool().recycle(frame);
        }
        ensures!("I18", self.spent.is_empty(), "{} sent frames stay in memory", self.spent.len());
        for _ in 0..core::mem::take(&mut self.delivered).min(SPARE) {
            let spare = out.buffer().freeze();
            self.pool.recycle(spare);
        }
    }
}
