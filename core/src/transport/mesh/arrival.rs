//! Incoming streams, which the peers opened.

use super::SharedMesh;
use super::link::{before, encode_hello, read_hello};
use super::records::admit;
use crate::id::NodeId;
use crate::runtime::{Runtime, Stream, Task, accept, read};
use crate::time::Duration;
use crate::transport::{Decoder, Journals, Refused, Seal};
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
        Some(Ok(from)) => ingest(&shared, from, &mut stream).await,
        Some(Err(why)) => Err(why),
        None => Ok(()),
    };
    let mut state = shared.state.borrow_mut();
    state.leave(id);
    if let Err(why) = result {
        state.refuse(why);
    }
}

/// Exchanges hellos and returns the peer that opened the stream; `None` if its hello does not arrive in time.
async fn handshake<R: Runtime>(
    shared: &SharedMesh<R>,
    id: u64,
    stream: &mut R::Stream,
) -> Option<Result<NodeId, Refused>> {
    let deadline = shared.runtime.now().monotonic + shared.limits.hello;
    let (theirs, journals) = match before(shared, deadline, read_hello(stream)).await?? {
        Ok(theirs) => theirs,
        Err(why) => return Some(Err(why)),
    };
    // This node's hello is sent in any case, so that the peer can report the mismatch too.
    let from = theirs.from;
    let (mine, mut bytes) = encode_hello(shared, from);
    stream.write(&mut bytes);
    let known = shared.state.borrow().peer(from).is_some();
    let is_alone = shared.state.borrow().peers.is_empty();
    let admitted = match (mine.agree(&theirs), journals) {
        (Err(why), _) => Err(why),
        // A node that founded its cluster alone has no peer to connect to after it was formatted again, and would serve
        // an empty state beside the members that were added. Only their own connections can show that.
        (Ok(_), Some(Journals { recorded: Some(recorded), .. }))
            if is_alone && !shared.journal.may_follow(Some(recorded)) =>
        {
            let why = Refused::SelfReformatted { by: from, recorded, own: shared.journal };
            shared.state.borrow_mut().retire(why);
            Err(why)
        }
        (Ok(_), _) if !known => Err(Refused::NotAMember(from)),
        (Ok(_), None) => Err(Refused::Damaged),
        (Ok(_), Some(journals)) => admit(shared, from, journals.own, deadline).await,
    };
    if let Err(why) = admitted {
        let _ = before(shared, deadline, poll_fn(|cx| stream.poll_flush(cx))).await;
        return Some(Err(why));
    }
    let older = shared.state.borrow_mut().assign_peer(id, from);
    older.into_iter().for_each(Task::cancel);
    Some(Ok(from))
}

/// Reads frames until the stream ends.
async fn ingest<R: Runtime>(
    shared: &SharedMesh<R>,
    from: NodeId,
    stream: &mut R::Stream,
) -> Result<(), Refused> {
    let mut decoder = Decoder::new(Seal::new(shared.cluster, from), shared.limits.frame);
    let mut bytes = Vec::new();
    loop {
        poll_fn(|cx| shared.state.borrow_mut().poll_room(cx, from)).await;
        match read(stream, &mut bytes, CHUNK).await {
            Ok(count) if count > 0 => {}
            _ => return Ok(()),
        }
        shared.state.borrow_mut().ingest(from, &mut decoder, &bytes)?;
        bytes.clear();
    }
}
