//! Incoming streams, which the peers opened.

use super::claims::PositionSink;
use super::link::{before, encode_hello, read_hello};
use super::records::{admit, heed};
use super::{SharedMesh, claims, directory};
use crate::id::NodeId;
use crate::runtime::{Runtime, Stream, Task, accept, read};
use crate::time::Duration;
use crate::transport::{Decoder, Refused, Seal};
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::future::poll_fn;

/// Maximum number of bytes per read.
const CHUNK: usize = 64 << 10;
/// Delay before the next attempt after this machine could not accept a stream.
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts streams for the lifetime of the mesh.
pub(super) async fn accept_all<R: Runtime>(shared: Rc<SharedMesh<R>>, mut listener: R::Listener) {
    loop {
        let Ok(stream) = accept(&mut listener).await else {
            shared.runtime.sleep(shared.runtime.now().monotonic + PAUSE).await;
            continue;
        };
        // If there are too many streams, this one is dropped, and the peer that opened it connects again.
        let id = shared.state.borrow_mut().arrive();
        if let Some(id) = id {
            let task = shared.runtime.spawn(serve(shared.clone(), id, stream));
            if let Some(arrival) = shared.state.borrow_mut().arrival(id) {
                arrival.task = Some(task);
            }
        }
    }
}

async fn serve<R: Runtime>(shared: Rc<SharedMesh<R>>, id: u64, mut stream: R::Stream) {
    let result = match handshake(&shared, id, &mut stream).await {
        Some(Ok((from, positions))) => ingest(&shared, from, positions, &mut stream).await,
        Some(Err(why)) => Err(why),
        None => Ok(()),
    };
    let mut state = shared.state.borrow_mut();
    state.leave(id);
    if let Err(why) = result {
        state.refuse(why);
    }
}

/// Exchanges hellos and returns the peer that opened the stream; `None` if its hello does not arrive in time, or the
/// stream is not for frames.
async fn handshake<R: Runtime>(
    shared: &SharedMesh<R>,
    id: u64,
    stream: &mut R::Stream,
) -> Option<Result<(NodeId, Option<PositionSink>), Refused>> {
    let deadline = shared.runtime.now().monotonic + shared.limits.hello;
    let (theirs, journals) = match before(shared, deadline, read_hello(stream)).await?? {
        Ok(theirs) => theirs,
        Err(why) => return Some(Err(why)),
    };
    // This node's hello is sent in any case, so that the peer can report the mismatch too.
    let from = theirs.from;
    let (mine, mut bytes) = encode_hello(shared, from);
    stream.write(&mut bytes);
    let positions = match claims::screen(shared, stream, (theirs, journals), false, deadline).await? {
        Ok(positions) => positions,
        Err(why) => {
            let _ = before(shared, deadline, poll_fn(|cx| stream.poll_flush(cx))).await;
            return Some(Err(why));
        }
    };
    if directory::is_exchange(shared, &theirs) {
        before(shared, deadline, directory::reply(shared, stream, (mine, theirs), journals)).await;
        return None;
    }
    let known = shared.state.borrow().peer(from).is_some();
    let admitted = match (mine.agree(&theirs), journals) {
        (Err(why), _) => Err(why),
        // A founder that was formatted again does not connect to the members that were added later, and would serve an
        // empty state beside them. Only their own connections can show that. Its peers report it when it connects.
        (Ok(_), Some(journals)) if !known => heed(shared, from, journals).and(Err(Refused::NotAMember(from))),
        (Ok(_), None) => Err(Refused::Damaged),
        // This stream only reports a removal, and carries no frames.
        (Ok(_), Some(journals)) if journals.is_removed => heed(shared, from, journals),
        (Ok(_), Some(journals)) => admit(shared, from, journals.own, deadline).await,
    };
    if let Err(why) = admitted {
        let _ = before(shared, deadline, poll_fn(|cx| stream.poll_flush(cx))).await;
        return Some(Err(why));
    }
    let older = shared.state.borrow_mut().assign_peer(id, from);
    older.into_iter().for_each(Task::cancel);
    directory::report_connection(shared, from);
    Some(Ok((from, positions)))
}

/// Reads frames until the stream ends.
async fn ingest<R: Runtime>(
    shared: &SharedMesh<R>,
    from: NodeId,
    positions: Option<PositionSink>,
    stream: &mut R::Stream,
) -> Result<(), Refused> {
    let mut decoder = Decoder::new(Seal::new(shared.cluster, from), shared.limits.frame);
    let (mut bytes, mut is_first) = (Vec::new(), true);
    loop {
        if let Some(peer) = shared.state.borrow_mut().peer_mut(from) {
            peer.contact.last_received = shared.runtime.now().monotonic;
        }
        poll_fn(|cx| shared.state.borrow_mut().poll_room(cx, from)).await;
        match read(stream, &mut bytes, CHUNK).await {
            Ok(count) if count > 0 => {}
            _ => return Ok(()),
        }
        shared.state.borrow_mut().ingest(from, &mut decoder, &bytes, &mut is_first)?;
        if let Some(sink) = &positions {
            sink(decoder.position);
        }
        bytes.clear();
    }
}
