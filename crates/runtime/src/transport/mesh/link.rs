//! Maintains the stream to one peer.

use super::failure::{DialFailure, fail};
use super::records::{admit, heed};
use super::state::{ANNOUNCEMENT, LinkState};
use super::{SharedMesh, claims, directory, heartbeat, removal};
use crate::id::NodeId;
use crate::runtime::{Runtime, Stream, read, remember};
use crate::time::{Duration, Instant};
use crate::transport::{Backoff, HELLO, Hello, JOURNALS, Journals, Refused};
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::future::{Future, poll_fn};
use core::pin::pin;
use core::task::Poll;

/// Connects, sends the queued frames, and connects again, until it is cancelled.
pub(super) async fn keep<R: Runtime>(shared: Rc<SharedMesh<R>>, node: NodeId) {
    let limits = shared.limits;
    let mut backoff = Backoff::new(limits.min_delay, limits.max_delay);
    loop {
        let Some(address) = shared.state.borrow().peer(node).map(|peer| String::from(peer.current_address()))
        else {
            return;
        };
        let mut uptime = Duration::ZERO;
        let link = async {
            if let Some(mut stream) = open(&shared, node, &address).await {
                directory::report_connection(&shared, node);
                let since = shared.runtime.now().monotonic;
                pump(&shared, node, &mut stream).await;
                uptime = shared.runtime.now().monotonic.since(since);
            }
        };
        // The machine at the previous address may be gone, and then only a timeout would end the attempt.
        unless(link, poll_fn(|cx| shared.state.borrow_mut().poll_moved(cx, node, &address))).await;
        let wait = {
            let mut state = shared.state.borrow_mut();
            if let Some(peer) = state.peer_mut(node) {
                peer.link = LinkState::BackingOff;
                peer.contact.is_reached = false;
                peer.outgoing.clear();
            }
            backoff.ended(uptime, &mut state.random)
        };
        let until = shared.runtime.now().monotonic + wait;
        if uptime == Duration::ZERO {
            // A peer that connects to this node can be reached again, so the next attempt begins at once.
            before(&shared, until, poll_fn(|cx| shared.state.borrow_mut().poll_admitted(cx, node))).await;
        } else {
            // This delay is always kept: two nodes that end each other's streams would connect without a pause.
            shared.runtime.sleep(until).await;
        }
        poll_fn(|cx| shared.state.borrow_mut().poll_needed(cx, node)).await;
        if let Some(peer) = shared.state.borrow_mut().peer_mut(node) {
            peer.link = LinkState::Wanted;
            peer.admitted = false;
        }
    }
}

/// Returns the result of `future`, if it is ready before `deadline`.
pub(super) async fn before<R: Runtime, T>(
    shared: &SharedMesh<R>,
    deadline: Instant,
    future: impl Future<Output = T>,
) -> Option<T> {
    unless(future, shared.runtime.sleep(deadline)).await
}

/// Returns the result of `future`, if it is ready no later than `end`.
async fn unless<T>(future: impl Future<Output = T>, end: impl Future<Output = ()>) -> Option<T> {
    let (mut future, mut end) = (pin!(future), pin!(end));
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => end.as_mut().poll(cx).map(|()| None),
    })
    .await
}

/// Reads exactly `length` bytes; `None` if the stream ended first.
pub(super) async fn exactly(stream: &mut impl Stream, length: usize) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let missing = length - bytes.len();
        if read(stream, &mut bytes, missing).await.ok()? == 0 {
            return None;
        }
    }
    Some(bytes)
}

/// Reads the peer's hello and journals; `None` if the stream ended first.
pub(super) async fn read_hello(
    stream: &mut impl Stream,
) -> Option<Result<(Hello, Option<Journals>), Refused>> {
    let hello = match Hello::decode(&exactly(stream, HELLO).await?) {
        Ok(hello) => hello,
        Err(why) => return Some(Err(why)),
    };
    // Version 1 sends no journals. The caller refuses it for its version.
    if hello.versions.0 < 2 {
        return Some(Ok((hello, None)));
    }
    let journals = Journals::decode(&exactly(stream, JOURNALS).await?);
    Some(journals.map(|journals| (hello, Some(journals))))
}

/// Encodes this node's hello and journals for a stream from or to `node`.
pub(super) fn encode_hello<R: Runtime>(shared: &SharedMesh<R>, node: NodeId) -> (Hello, Vec<u8>) {
    let mut hello = Hello::new(shared.cluster, shared.me, node, shared.limits.frame);
    let state = shared.state.borrow();
    if state.claims.is_some() {
        hello = hello.with_claims();
    }
    let journals = Journals {
        own: shared.journal,
        recorded: state.records.of(node),
        is_removed: state.removed.contains(node),
    };
    let mut bytes = Vec::with_capacity(HELLO + JOURNALS);
    hello.encode(&mut bytes);
    journals.encode(&mut bytes);
    (hello, bytes)
}

/// Opens a stream to a peer and exchanges hellos; `None` if the peer does not respond or is refused.
async fn open<R: Runtime>(shared: &SharedMesh<R>, node: NodeId, address: &str) -> Option<R::Stream> {
    let deadline = shared.runtime.now().monotonic + shared.limits.hello;
    let mut stream = match before(shared, deadline, shared.runtime.connect(address)).await {
        Some(Ok(stream)) => stream,
        Some(Err(why)) => return fail(shared, node, DialFailure::Connect(why)),
        None => return fail(shared, node, DialFailure::ConnectTimeout),
    };
    let (mine, mut bytes) = encode_hello(shared, node);
    stream.write(&mut bytes);
    let theirs = match before(shared, deadline, read_hello(&mut stream)).await {
        Some(Some(theirs)) => theirs,
        Some(None) => return fail(shared, node, stream.handshake_failure().unwrap_or(DialFailure::Closed)),
        None => return fail(shared, node, DialFailure::HelloTimeout),
    };
    let agreed = match theirs {
        Ok(theirs) => {
            let Some(screened) = claims::screen(shared, &mut stream, theirs, true, deadline).await else {
                return fail(shared, node, DialFailure::Closed);
            };
            screened.and(mine.agree(&theirs.0)).map(|_| theirs)
        }
        Err(why) => Err(why),
    };
    let admitted = match agreed {
        Ok((theirs, Some(journals))) => match heed(shared, node, journals) {
            Ok(()) => admit(shared, node, journals.own, deadline).await.map(|()| theirs),
            Err(why) => Err(why),
        },
        Ok((_, None)) => Err(Refused::Damaged),
        Err(why) => Err(why),
    };
    // A removed node runs at the address that its successor took over.
    if let Err(Refused::Node { found, .. }) = admitted
        && found != shared.me
        && shared.state.borrow().removed.contains(found)
    {
        removal::report(shared, found, address).await;
    }
    let mut state = shared.state.borrow_mut();
    match admitted {
        Ok(theirs) => {
            state.counts.links += 1;
            if let Some(text) = state.announcement.as_ref().filter(|text| !text.is_empty()) {
                let mut bytes = Vec::new();
                shared.seal.encode(ANNOUNCEMENT.0, ANNOUNCEMENT.1, text.as_bytes(), &mut bytes);
                stream.write(&mut bytes);
            }
            let position = state.position;
            let peer = state.peer_mut(node)?;
            (peer.frame_limit, peer.contact.is_reached) = (theirs.frame_limit, true);
            peer.contact.failure = None;
            peer.contact.has_heartbeats = heartbeat::is_supported(&theirs);
            // A peer that has just started would otherwise take this node's links for intact.
            heartbeat::send(shared, position, peer);
            Some(stream)
        }
        Err(why) => {
            state.refuse(why);
            drop(state);
            fail(shared, node, DialFailure::Refused(why))
        }
    }
}

/// Sends the queued frames until the stream ends.
async fn pump<R: Runtime>(shared: &SharedMesh<R>, node: NodeId, stream: &mut R::Stream) {
    let mut unexpected = Vec::new();
    poll_fn(|cx| {
        let mut broken = false;
        loop {
            let backlog = stream.backlog();
            let mut state = shared.state.borrow_mut();
            state.settle(node, backlog);
            let Some(peer) = state.peer_mut(node) else { return Poll::Ready(()) };
            remember(&mut peer.sender, cx);
            let next = peer.outgoing.next_bytes();
            if next.is_empty() {
                break;
            }
            stream.write(next);
            drop(state);
            // Bytes that the network accepts at once make room for more frames.
            broken |= matches!(stream.poll_flush(cx), Poll::Ready(Err(_)));
            if broken {
                break;
            }
        }
        // Flush even if nothing was written now: that registers this task to be woken when there is room.
        broken |= matches!(stream.poll_flush(cx), Poll::Ready(Err(_)));
        // The peer sends nothing after its hello, so bytes, an end of stream and an error all end this stream.
        let over = stream.poll_read(cx, &mut unexpected, HELLO).is_ready();
        if broken || over { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}
