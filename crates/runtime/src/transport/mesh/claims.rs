//! What the two ends of a stream state about themselves after their hellos, and who is refused for it.
//!
//! A mesh that [screens](screen_peers) its peers needs version 4 or later, in which each end sends a *claim*:
//!
//! ```text
//! length u32 | checksum u64 over the rest | process u64 | its label | the text of its host
//! and for each process with the receiver's id that the sender refuses: that process u64 | the label of the kept one
//! ```
//! Strings follow their length in four bytes. Claims are exchanged even between clusters, so that both ends can name the
//! difference. The host's text is opaque here. If both have version 5, an end that accepts the other's claim then
//! confirms that with one byte.
//!
//! Two processes with one id and one journal run on copies of a directory. A restart or a move also brings a new process,
//! and the former one's streams may still seem open. So before a new process is accepted, this node asks at the address
//! that it has for that id, and keeps the process that replies there. The other misses what the kept one promises, so it
//! stays refused for as long as it runs, unless this node learns that it has asked at an outdated address.

use super::link::{before, encode_hello, exactly, read_hello};
use super::{Mesh, MeshView, SharedMesh};
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Malformed, Reader, Write, long, word};
use crate::id::{MAX_NODES, NodeId};
use crate::runtime::{Runtime, Stream, Task, write_all};
use crate::time::{Duration, Instant};
use crate::transport::{Hello, JournalId, Journals, OLDEST, Refused};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;

/// The version in which claims are confirmed.
const CONFIRMING_VERSION: u16 = 5;
const CONFIRMATION: [u8; 1] = [1];
const SEED: u64 = 0x5eed_fa57_0000_0003;
/// Number of bytes of the length and the checksum.
const PREFIX: usize = 12;
/// Maximum length of a claim in bytes.
const MAX_LENGTH: usize = 1 << 20;
/// Maximum time to wait for a reply at a peer's address. It delays a node that has moved away from a dead machine.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which a conflict is reported after it was last seen. A refused peer retries well within it.
const CONFLICT_LIFETIME: Duration = Duration::from_secs(5);
/// Maximum number of conflicts, and of refused processes. The newest stay.
const MAX_KEPT: usize = 2 * MAX_NODES;

/// Receives the positions that the frames of one stream state.
pub type PositionSink = Box<dyn Fn(u64)>;

/// The host's side.
pub trait PeerScreen {
    /// Returns the text of this node's claim.
    fn claim(&self) -> String;

    /// Decides on a peer, before the mesh records its journal or acts on its objection.
    fn judge(&self, peer: &ScreenedPeer<'_>) -> PeerVerdict;

    /// Receives the claim of a peer that has this node's own id. The mesh refuses that peer in any case.
    fn note_namesake(&self, claim: &str);

    /// Receives a peer of this cluster id after both ends have accepted each other's claims.
    ///
    /// # Errors
    /// The host has learnt since its verdict that it has to refuse the peer.
    fn confirm(&self, peer: &ScreenedPeer<'_>) -> Result<Option<PositionSink>, Refused>;
}

/// What the other end of a stream has stated. Its id is valid, and is not that of this node.
pub struct ScreenedPeer<'a> {
    /// Its cluster id and its receiver have not been checked yet.
    pub hello: Hello,
    /// Its own journal, and the one that it has recorded for this node.
    pub journals: Journals,
    /// The text of its host.
    pub claim: &'a str,
    /// Whether this node has opened the stream.
    pub was_dialed: bool,
}

/// A host's decision on a peer.
pub enum PeerVerdict {
    /// The checks of the mesh follow.
    Accept,
    /// The stream ends, and that is no mistake of the operator.
    Ignore,
    /// The stream ends, and this sentence is among the [`conflicts`].
    Refuse(String),
}

pub(super) struct ClaimState {
    host: Rc<dyn PeerScreen>,
    /// Drawn for each mesh.
    process: u64,
    label: String,
    /// The process that runs as each peer.
    accepted: BTreeMap<NodeId, u64>,
    refused: VecDeque<RefusedProcess>,
    conflicts: VecDeque<(String, Instant)>,
}

struct RefusedProcess {
    node: NodeId,
    process: u64,
    /// The label of the process that was kept.
    kept: String,
    /// The address at which that process replied.
    address: String,
    /// The hello deadline of a stream that began when the kept process had replied.
    proving_deadline: Instant,
}

pub(super) struct PeerClaim {
    process: u64,
    label: String,
    text: String,
    /// The processes with the receiver's id that the sender refuses, each with the label of the kept one.
    refused: Vec<(u64, String)>,
}

/// Makes a mesh exchange claims. Its tasks must not have run yet. `label` lets an operator find this process.
pub fn screen_peers<R: Runtime>(mesh: &Mesh<R>, label: String, host: Rc<dyn PeerScreen>) {
    mesh.shared.state.borrow_mut().claims = Some(Box::new(ClaimState {
        host,
        process: long(&mesh.shared.runtime.entropy(), 0),
        label,
        accepted: BTreeMap::new(),
        refused: VecDeque::new(),
        conflicts: VecDeque::new(),
    }));
}

/// Returns a sentence for each recent refusal that followed from a claim.
pub fn conflicts<R: Runtime>(mesh: &MeshView<R>) -> Vec<String> {
    let now = mesh.0.runtime.now().monotonic;
    let state = mesh.0.state.borrow();
    let all = state.claims.iter().flat_map(|claims| &claims.conflicts);
    all.filter(|(_, seen)| now < *seen + CONFLICT_LIFETIME).map(|(text, _)| text.clone()).collect()
}

impl ClaimState {
    fn note_conflict(&mut self, text: String, now: Instant) {
        match self.conflicts.iter_mut().find(|(known, _)| *known == text) {
            Some((_, seen)) => *seen = now,
            None => push_bounded(&mut self.conflicts, (text, now)),
        }
    }

    /// Returns the sentence about a duplicate, if this node refuses the peer's process, or the peer this one. A stream
    /// from before the refusal, which has an earlier `deadline`, may be a second late one of an ended process.
    fn known_duplicate(
        &self,
        me: NodeId,
        peer: NodeId,
        claim: &PeerClaim,
        deadline: Instant,
    ) -> Option<String> {
        if let Some((_, kept)) = claim.refused.iter().find(|(process, _)| *process == self.process) {
            return Some(describe_duplicate(me, kept, &self.label));
        }
        let known = self.refused.iter().find(|known| known.node == peer && known.process == claim.process)?;
        (deadline >= known.proving_deadline).then(|| describe_duplicate(peer, &known.kept, &claim.label))
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, value: T) {
    if queue.len() == MAX_KEPT {
        queue.pop_front();
    }
    queue.push_back(value);
}

fn describe_duplicate(NodeId(node): NodeId, kept: &str, refused: &str) -> String {
    format!(
        "two processes run as node {node}, on copies of one directory: {kept} is kept, and {refused} is refused until it \
         ends; stop the one that is outdated, and delete its directory"
    )
}

fn with_claims<R: Runtime, T>(
    shared: &SharedMesh<R>,
    access: impl FnOnce(&mut ClaimState) -> T,
) -> Option<T> {
    shared.state.borrow_mut().claims.as_deref_mut().map(access)
}

/// Exchanges claims on a stream whose hellos were exchanged, and decides on the peer. It returns `None` if the stream has
/// ended or `deadline` has passed. A mesh that does not screen its peers accepts at once.
pub(super) async fn screen<R: Runtime>(
    shared: &SharedMesh<R>,
    stream: &mut R::Stream,
    (hello, journals): (Hello, Option<Journals>),
    was_dialed: bool,
    deadline: Instant,
) -> Option<Result<Option<PositionSink>, Refused>> {
    let host = with_claims(shared, |claims| claims.host.clone());
    let Some((host, journals)) = host.zip(journals) else { return Some(Ok(None)) };
    let claim = match before(shared, deadline, trade(shared, stream, &hello)).await?? {
        Ok(Some(claim)) => claim,
        // The caller refuses the peer for its version.
        Ok(None) => return Some(Ok(None)),
        Err(why) => return Some(Err(why)),
    };
    let node = hello.from;
    if node == shared.me || usize::from(node.0) >= MAX_NODES {
        if node == shared.me {
            host.note_namesake(&claim.text);
        }
        // An opener compares the id with the one that it expects.
        return Some(if was_dialed { Ok(None) } else { Err(Refused::NotAMember(node)) });
    }
    let is_own_cluster = hello.cluster == shared.cluster;
    if is_own_cluster && is_duplicate(shared, node, journals.own, &claim, was_dialed, deadline).await? {
        return Some(Err(Refused::Conflict(node)));
    }
    let peer = ScreenedPeer { hello, journals, claim: &claim.text, was_dialed };
    match host.judge(&peer) {
        PeerVerdict::Accept => {}
        PeerVerdict::Ignore => return None,
        PeerVerdict::Refuse(why) => {
            with_claims(shared, |claims| claims.note_conflict(why, shared.runtime.now().monotonic));
            return Some(Err(Refused::Conflict(node)));
        }
    }
    let is_recorded = shared.state.borrow().records.of(node).is_none_or(|recorded| recorded == journals.own);
    if is_own_cluster && is_recorded {
        accept_process(shared, node, claim.process);
    }
    if hello.versions.0 < CONFIRMING_VERSION || !is_own_cluster {
        return Some(Ok(None));
    }
    // A peer that refuses this node ends the stream instead. Its objection, or its report of a removal, still counts.
    let is_confirmed = before(shared, deadline, trade_confirmations(stream)).await?;
    Some(if is_confirmed { host.confirm(&peer) } else { Ok(None) })
}

async fn trade_confirmations(stream: &mut impl Stream) -> bool {
    write_all(stream, &CONFIRMATION).await.is_ok()
        && exactly(stream, CONFIRMATION.len()).await.is_some_and(|bytes| bytes == CONFIRMATION)
}

/// Whether the peer's process, or this one, is the second of its id. It returns `None` if the mesh was dropped.
async fn is_duplicate<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    journal: JournalId,
    claim: &PeerClaim,
    was_dialed: bool,
    hello_deadline: Instant,
) -> Option<bool> {
    if let Some(text) =
        with_claims(shared, |claims| claims.known_duplicate(shared.me, node, claim, hello_deadline))?
    {
        with_claims(shared, |claims| claims.note_conflict(text, shared.runtime.now().monotonic));
        return Some(true);
    }
    let is_refused = |known: &RefusedProcess| known.node == node && known.process == claim.process;
    if with_claims(shared, |claims| claims.refused.iter().any(is_refused))? {
        return Some(true);
    }
    if was_dialed || with_claims(shared, |claims| claims.accepted.get(&node) == Some(&claim.process))? {
        return Some(false);
    }
    let deadline = shared.runtime.now().monotonic + PROBE_TIMEOUT;
    let Some(address) = address_of(shared, node) else { return Some(false) };
    let resident = before(shared, deadline, probe(shared, node, &address, journal)).await.flatten();
    let Some(resident) = resident.filter(|resident| resident.process != claim.process) else {
        return Some(false);
    };
    // The claim may be the late one of a process that has ended since. Only its next attempt proves a conflict.
    let proving_deadline = shared.runtime.now().monotonic + shared.limits.hello;
    let refused =
        RefusedProcess { node, process: claim.process, kept: resident.label, address, proving_deadline };
    with_claims(shared, |claims| push_bounded(&mut claims.refused, refused))?;
    Some(true)
}

fn address_of<R: Runtime>(shared: &SharedMesh<R>, node: NodeId) -> Option<String> {
    Some(shared.state.borrow().peer(node)?.current_address().into())
}

/// Returns the claim of the process that has this journal and replies as `node` at `address`.
async fn probe<R: Runtime>(
    shared: &SharedMesh<R>,
    node: NodeId,
    address: &str,
    journal: JournalId,
) -> Option<PeerClaim> {
    let mut stream = shared.runtime.connect(address).await.ok()?;
    let (mine, mut bytes) = encode_hello(shared, node);
    stream.write(&mut bytes);
    let (theirs, journals) = read_hello(&mut stream).await?.ok()?;
    if mine.agree(&theirs).is_err() || journals?.own != journal {
        return None;
    }
    // Without a claim of this node, the stream has no effect at its other end.
    receive(&mut stream).await?.ok()
}

/// Ends the streams of the process that ran as `node` before this one.
fn accept_process<R: Runtime>(shared: &SharedMesh<R>, node: NodeId, process: u64) {
    let former = with_claims(shared, |claims| claims.accepted.insert(node, process)).flatten();
    if former.is_some_and(|former| former != process) {
        let ended = shared.state.borrow_mut().remove_arrivals(|arrival| arrival.from == Some(node));
        ended.into_iter().for_each(Task::cancel);
    }
}

/// Sends this node's claim and returns that of the peer, if both have claims. It returns `None` if the stream ends first.
pub(super) async fn trade<R: Runtime>(
    shared: &SharedMesh<R>,
    stream: &mut R::Stream,
    theirs: &Hello,
) -> Option<Result<Option<PeerClaim>, Refused>> {
    let host = with_claims(shared, |claims| claims.host.clone());
    let Some(host) = host.filter(|_| theirs.versions.0 >= OLDEST) else {
        return Some(Ok(None));
    };
    let text = host.claim();
    let address = (usize::from(theirs.from.0) < MAX_NODES).then(|| address_of(shared, theirs.from)).flatten();
    let own = with_claims(shared, |claims| {
        // A node that had missed a move has kept the copy at the former address.
        claims
            .refused
            .retain(|refused| refused.node != theirs.from || Some(&refused.address) == address.as_ref());
        let refused = claims.refused.iter().filter(|refused| refused.node == theirs.from);
        let refused = refused.map(|refused| (refused.process, refused.kept.clone())).collect();
        PeerClaim { process: claims.process, label: claims.label.clone(), text, refused }
    })?;
    stream.write(&mut own.encode());
    let received = receive(stream).await?;
    // The peer needs the claim even if this node refuses it.
    write_all(stream, &[]).await.ok()?;
    Some(received.map(Some))
}

async fn receive(stream: &mut impl Stream) -> Option<Result<PeerClaim, Refused>> {
    let prefix = exactly(stream, PREFIX).await?;
    let length = word(&prefix, 0) as usize;
    if length > MAX_LENGTH {
        return Some(Err(Refused::Damaged));
    }
    let body = exactly(stream, length).await?;
    if xxh3_64_with_seed(&body, SEED) != long(&prefix, 4) {
        return Some(Err(Refused::Damaged));
    }
    Some(PeerClaim::decode(&mut Reader::new(&body)).map_err(|Malformed| Refused::Damaged))
}

impl PeerClaim {
    fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        body.u64(self.process);
        body.block(self.label.as_bytes());
        body.block(self.text.as_bytes());
        for (process, kept) in &self.refused {
            body.u64(*process);
            body.block(kept.as_bytes());
        }
        let mut bytes = Vec::new();
        bytes.u32(body.len() as u32);
        bytes.u64(xxh3_64_with_seed(&body, SEED));
        bytes.bytes(&body);
        bytes
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let process = reader.u64()?;
        let label = string(reader.block()?);
        let text = string(reader.block()?);
        let mut refused = Vec::new();
        while reader.remaining() > 0 {
            refused.push((reader.u64()?, string(reader.block()?)));
        }
        Ok(PeerClaim { process, label, text, refused })
    }
}
