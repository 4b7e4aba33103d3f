//! A node's side of one native client's stream.

use super::connections::Connections;
use super::frame::{FramedRequest, LENGTH, find_request, put_answer};
use crate::buffer::Buffer;
use crate::id::GroupId;
use crate::runtime::clients::{BufferedBytes, Connection, Evicted};
use crate::runtime::race::{Either, race};
use crate::runtime::{Runtime, Stream};
use alloc::vec::Vec;
use core::future::poll_fn;
use core::task::Poll;

/// The maximum number of bytes per read.
const READ: usize = 16 << 10;
/// The capacity, in bytes, that an empty buffer may keep.
const MAX_IDLE_CAPACITY: usize = 16 << 10;
/// Responses are copied to the stream until it holds this many bytes, so that no large amount exists twice.
const MAX_COPIED: usize = 1 << 20;
/// From this length on, the buffer of a request grows by a quarter instead of doubling.
const LONG_BUFFER: usize = 64 << 10;

/// Where the requests of a stream go.
pub struct RequestRoute<'a> {
    /// The group that receives them.
    pub group: GroupId,
    /// Whether a request is passed on as it is. Otherwise an empty one takes its place.
    pub accepts: &'a dyn Fn(&[u8]) -> bool,
    /// Whether the process is known to respond to every request.
    pub always_responds: bool,
    /// A request that does not reach the process, and the response that it always gets.
    pub introduction: Option<(&'a [u8], &'a [u8])>,
    /// It gets each other request before the process does.
    pub host: Option<&'a dyn HostResponder>,
}

impl RequestRoute<'_> {
    fn host_response(&self, request: &FramedRequest) -> Option<Vec<u8>> {
        match self.introduction {
            Some((query, response)) if *request.bytes == *query => Some(response.to_vec()),
            _ => self.host?.respond(request),
        }
    }
}

/// What the host of a process sends on one stream by itself.
pub trait HostResponder {
    /// Returns the response to a request that is not to reach the process.
    fn respond(&self, request: &FramedRequest) -> Option<Vec<u8>>;

    /// Whether there is a frame to send without a request. [`Connections::wake_all`] makes all streams check that.
    fn has_notice(&self) -> bool;

    /// Returns that frame.
    fn take_notice(&self) -> Vec<u8>;
}

/// Forwards the requests of one stream along `route` and returns the responses, until either end closes the stream. When
/// the node [stops](Connections::stop), it accepts no further request and returns once all pending responses are sent.
/// If the memory held for its client exceeds [`Limits`](crate::runtime::clients::Limits), the connection is
/// evicted.
pub async fn serve_client<R: Runtime>(
    runtime: R,
    stream: &mut impl Stream,
    connection: Connection,
    route: RequestRoute<'_>,
    connections: Connections,
) {
    let entry = connections.enter();
    let (mut came, mut answers, mut out) = (Vec::new(), Vec::<Buffer>::new(), Vec::new());
    let most = connection.limits().responses;
    let (mut ended, mut owed, mut number) = (false, 0, 0);
    loop {
        let stopping = connections.is_stopping();
        let mut taken = 0;
        let mut starved = false;
        // Respect the limit of requests in progress, and take none from a client that does not read its responses.
        while !stopping && connection.has_room() && stream.backlog() < most {
            match find_request(&came[taken..], &mut connections.pool()) {
                Ok(Some((request, length))) if let Some(response) = route.host_response(&request) => {
                    (taken, number) = (taken + length, number + 1);
                    put_answer(&mut out, &response);
                    stream.write(&mut out);
                }
                Ok(Some((request, length))) => {
                    (taken, owed, number) = (taken + length, owed + 1, number + 1);
                    let bytes =
                        if (route.accepts)(&request.bytes) { request.bytes } else { Buffer::default() };
                    connection.request(route.group, request.session, request.sequence, bytes);
                }
                Ok(None) => {
                    starved = true;
                    break;
                }
                Err(_) => return,
            }
        }
        came.drain(..taken);
        if came.capacity() > 2 * (came.len() + READ) {
            // Shrinking it in place would leave a gap that is too short for the next such request.
            came = came.to_vec();
        }
        if stopping && owed == 0 && answers.is_empty() {
            let _ = poll_fn(|cx| stream.poll_flush(cx)).await;
            return stream.close();
        }
        let unsent = stream.backlog() + answers.iter().map(Buffer::len).sum::<usize>();
        // A stream without room is not read, so its end would go unnoticed if the responses never come. It expires
        // like an incomplete request.
        let is_stalled = !route.always_responds && !connection.has_room();
        let held = BufferedBytes {
            received: came.len() + stream.unread(),
            unsent,
            behind: 0,
            partial: (is_stalled || starved && !came.is_empty()).then_some(number),
        };
        connection.hold(held);
        if let Some(why) = connection.evicted() {
            if why == Evicted::Memory {
                // The client does not read its responses, and their memory is needed now.
                stream.abort_for_memory();
            }
            return;
        }
        // `hold` may have used up the room. Unless a response is certain, only a stalled stream is woken for new room.
        let has_room = if route.always_responds { connection.has_room() } else { !is_stalled };
        let reads = !stopping && has_room && unsent < most;
        let answered = poll_fn(|cx| {
            // Evicted connections are woken here.
            let answered = connection.poll_answers(cx, &mut answers);
            if connection.evicted().is_some() { Poll::Ready(()) } else { answered }
        });
        let moved = poll_fn(|cx| {
            entry.remember(cx);
            let has_notice = route.host.is_some_and(HostResponder::has_notice);
            if has_notice || connections.is_stopping() != stopping || is_stalled && connection.has_room() {
                return Poll::Ready(Ok(false));
            }
            // The wait ends once the bytes that were unsent at its start are sent: further responses have room then.
            if unsent > 0
                && let Poll::Ready(flushed) = stream.poll_flush(cx)
            {
                return Poll::Ready(flushed.map(|()| false));
            }
            if reads {
                if came.len() >= LONG_BUFFER && came.capacity() - came.len() < READ {
                    came.reserve_exact(came.len() / 4);
                }
                return stream.poll_read(cx, &mut came, READ).map(|read| read.map(|count| count == 0));
            }
            // Bytes also arrive while none are read.
            connection.hold(BufferedBytes { received: came.len() + stream.unread(), ..held });
            Poll::Pending
        });
        match race(&runtime, answered, moved).await {
            Either::First(()) => {}
            Either::Second(Ok(end)) => ended |= end,
            Either::Second(Err(_)) => return,
        }
        // A notice comes first, because a response may refer to it.
        if let Some(host) = route.host.filter(|host| host.has_notice()) {
            put_answer(&mut out, &host.take_notice());
            stream.write(&mut out);
        }
        if !answers.is_empty() {
            let recycle = |answer| connections.recycle(answer, owed > 1);
            let count = write_answers(&mut answers, &mut out, stream, recycle);
            // A process may respond twice.
            owed -= count.min(owed);
        }
        if ended {
            // The client has closed its stream, so it expects no further responses.
            return stream.close();
        }
    }
}

/// Moves the first responses to the stream, and returns their number. `out` is an empty buffer.
fn write_answers(
    answers: &mut Vec<Buffer>,
    out: &mut Vec<u8>,
    stream: &mut impl Stream,
    recycle: impl Fn(Buffer),
) -> usize {
    let room = MAX_COPIED.saturating_sub(stream.backlog());
    let (mut count, mut bytes) = (0, 0);
    while count < answers.len() && bytes < room {
        bytes += LENGTH + answers[count].len();
        count += 1;
    }
    out.reserve(bytes);
    for answer in answers.drain(..count) {
        put_answer(out, &answer);
        recycle(answer);
    }
    stream.write(out);
    out.shrink_to(MAX_IDLE_CAPACITY);
    count
}
