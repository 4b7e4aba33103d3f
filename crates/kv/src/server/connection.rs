//! The connection of one RESP client.

use super::client::PasswordCheck;
use super::handler::{After, RequestHandler};
use super::replies::Released;
use super::service::{Counter, RespService};
use crate::resp::Parser;
use alloc::vec::Vec;
use core::future::poll_fn;
use core::task::{Context, Poll};
use seedfast_core::Buffer;
use seedfast_core::runtime::Stream;
use seedfast_core::runtime::clients::{BufferedBytes, Connection, Evicted};
use seedfast_runtime::is_crowded;

/// Serves one client until either end closes: after `QUIT`, after an invalid request, once the client has closed its
/// half and has all its replies, when the service [stops](RespService::stop), or when the connection is
/// [evicted](Evicted). Dropping the future closes the connection at once.
pub async fn serve<S: Stream>(service: RespService, stream: S, connection: Connection) {
    serve_with_passwords(service, stream, connection, None).await;
}

/// Like [`serve`], with a check of passwords that belongs to this connection. It is kept until the connection ends.
pub(crate) async fn serve_with_passwords<S: Stream>(
    service: RespService,
    stream: S,
    connection: Connection,
    password: Option<PasswordCheck>,
) {
    let parser = Parser::new(service.settings().limits.requests);
    let handler = RequestHandler::new(service, password);
    *handler.client.ends.borrow_mut() = stream.ends();
    let mut task = ConnectionTask {
        handler,
        stream,
        connection,
        parser,
        input: Vec::new(),
        answers: Vec::new(),
        phase: ConnectionPhase::Open,
        starved: true,
        requests: 0,
        finished: false,
        is_unauthenticated: true,
    };
    poll_fn(|cx| task.poll(cx)).await;
}

struct ConnectionTask<S> {
    handler: RequestHandler,
    stream: S,
    connection: Connection,
    parser: Parser,
    /// Received bytes that are not parsed yet.
    input: Vec<u8>,
    answers: Vec<Buffer>,
    phase: ConnectionPhase,
    /// Whether `input` contains no complete request.
    starved: bool,
    /// The number of requests handled so far.
    requests: u64,
    /// Whether the client has closed its half.
    finished: bool,
    /// Whether the client was never admitted. After a `RESET` it may still be owed large replies.
    is_unauthenticated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionPhase {
    Open,
    /// No further requests are accepted; pending replies are still sent.
    Ending,
    /// All replies were sent and this half is closed. Further bytes of the client are read and discarded, because
    /// closing a socket with unread bytes resets the connection, and the client could lose the last replies.
    Lingering {
        discarded: usize,
    },
}

/// The connection has ended.
struct Over;

/// The maximum number of rounds per poll, so that other tasks can run. Each round may read
/// [`Limits::read`](super::Limits::read) bytes.
const ROUNDS: usize = 4;
/// The maximum number of bytes that are read and discarded after this end has closed.
const LINGER: usize = 1 << 20;
/// The maximum number of bytes of requests and replies that are held for a client without a password.
const UNAUTHENTICATED_LIMIT: usize = 16 << 10;
/// The maximum number of pending replies while all connections together have very many.
const FEW_REPLIES: usize = 32;
/// The capacity, in bytes, above which an empty buffer is released.
const MAX_IDLE_CAPACITY: usize = 16 << 10;

impl<S: Stream> ConnectionTask<S> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut progress = true;
        for _ in 0..ROUNDS {
            match self.round(cx) {
                Ok(true) => {}
                Ok(false) => {
                    progress = false;
                    break;
                }
                Err(Over) => return Poll::Ready(()),
            }
        }
        self.connection.hold(self.held());
        if progress {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn held(&self) -> BufferedBytes {
        let RequestHandler { batch, replies, transaction, out, .. } = &self.handler;
        // While the batch is not submitted, this node does not read, and the rest of the request may have arrived.
        let is_partial =
            self.phase == ConnectionPhase::Open && self.starved && batch.is_empty() && !self.input.is_empty();
        let input = if is_partial { self.input.capacity() + self.parser.held() } else { self.input.len() };
        BufferedBytes {
            received: self.stream.unread() + input + batch.held() + transaction.held(),
            unsent: out.len() + self.stream.backlog(),
            behind: replies.held(),
            // A missing password has the same time limit, however many requests are sent meanwhile.
            partial: if self.handler.client.is_admitted() {
                is_partial.then_some(self.requests)
            } else {
                Some(u64::MAX)
            },
        }
    }

    /// Handles an eviction. A client with a half-sent request and no pending reply receives an error with the reason.
    fn evicted(&mut self, why: Evicted) -> Over {
        let RequestHandler { service, replies, .. } = &self.handler;
        match why {
            Evicted::Memory => {
                service.add(Counter::Evicted, 1);
                // The client does not read its replies, and their memory is needed now.
                self.stream.abort_for_memory();
            }
            Evicted::HalfSent => {
                service.add(Counter::HalfSent, 1);
                if replies.is_empty() {
                    let patience = self.connection.limits().patience;
                    self.handler.refuse_half_sent(patience.as_nanos() / 1_000_000_000);
                    self.stream.write(&mut self.handler.out);
                    self.stream.close();
                }
            }
        }
        Over
    }

    /// Does all work that is possible now. Returns whether there was any. If not, every source will wake this task.
    fn round(&mut self, cx: &mut Context<'_>) -> Result<bool, Over> {
        self.handler.client.remember(cx);
        if let Some(why) = self.connection.evicted() {
            return Err(self.evicted(why));
        }
        if self.handler.service.is_stopping() {
            match self.phase {
                ConnectionPhase::Open => self.phase = ConnectionPhase::Ending,
                ConnectionPhase::Ending => {}
                // This client has all its replies, and further bytes from it would be discarded.
                ConnectionPhase::Lingering { .. } => return Err(Over),
            }
        }
        if self.handler.client.poll_delay(cx).is_pending() {
            return Ok(false);
        }
        let mut progress = self.take_answers(cx)?;
        progress |= self.release(cx)?;
        progress |= self.take_requests();
        if self.handler.client.is_delayed() {
            // A reply, or the end of the connection, would reveal the verdict. The next round begins the wait.
            return Ok(true);
        }
        progress |= self.send(cx)?;
        // A few strangers could otherwise use up the memory for clients, and evict those that have a password.
        self.is_unauthenticated &= !self.handler.client.is_admitted();
        if self.is_unauthenticated
            && self.input.len() + self.parser.held() + self.stream.backlog() > UNAUTHENTICATED_LIMIT
        {
            self.stream.abort();
            return Err(Over);
        }
        progress |= self.read(cx)?;
        Ok(progress)
    }

    fn take_answers(&mut self, cx: &mut Context<'_>) -> Result<bool, Over> {
        if self.connection.poll_answers(cx, &mut self.answers).is_pending() {
            return Ok(false);
        }
        let RequestHandler { service, batch, replies, .. } = &mut self.handler;
        for frame in self.answers.drain(..) {
            // After a malformed frame from the replicas no further response can be relied on.
            let answered = replies.accept(frame, service).map_err(|_| Over)?;
            if let Some(in_log) = answered {
                batch.answered(in_log.0);
            }
        }
        Ok(true)
    }

    /// Writes the replies that are next in order, as long as the client reads them.
    fn release(&mut self, cx: &mut Context<'_>) -> Result<bool, Over> {
        let mut progress = false;
        while self.may_write() {
            let RequestHandler { service, replies, transaction, out, .. } = &mut self.handler;
            match replies.release(cx, service, out).map_err(|_| Over)? {
                Released::Nothing => break,
                Released::Written => {}
                Released::Watched(Some(revision)) => transaction.watched(revision),
                Released::Watched(None) => transaction.unwatched(),
            }
            progress = true;
        }
        Ok(progress)
    }

    fn may_write(&self) -> bool {
        self.handler.out.len() + self.stream.backlog() < self.handler.service.settings().limits.output
    }

    fn may_take(&self) -> bool {
        let RequestHandler { service, replies, transaction, .. } = &self.handler;
        let limits = service.settings().limits;
        !transaction.is_watching()
            && !self.handler.client.is_delayed()
            && replies.len() < limits.waiting
            && (replies.len() < FEW_REPLIES || !is_crowded(&self.connection))
            && replies.held() < limits.output
            && self.may_write()
    }

    /// Submits the current batch, and parses further requests once it is submitted completely.
    fn take_requests(&mut self) -> bool {
        let mut progress = false;
        loop {
            let RequestHandler { service, batch, replies, .. } = &mut self.handler;
            progress |= batch.submit(&self.connection, replies, service);
            if !batch.is_empty() || !self.gather() {
                return progress;
            }
            progress = true;
        }
    }

    /// Parses the complete requests in `input`. Returns whether there was any.
    fn gather(&mut self) -> bool {
        let (mut start, mut any) = (0, false);
        self.starved = false;
        while self.phase == ConnectionPhase::Open && self.handler.batch.has_room() && self.may_take() {
            match self.parser.next(&self.input[start..]) {
                Ok((Some(args), consumed)) => {
                    start += consumed;
                    any = true;
                    self.requests += 1;
                    if self.handler.take(args) == After::Close {
                        self.phase = ConnectionPhase::Ending;
                    }
                }
                Ok((None, consumed)) => {
                    start += consumed;
                    self.starved = true;
                    break;
                }
                Err(error) => {
                    any = true;
                    self.handler.refuse(error);
                    self.phase = ConnectionPhase::Ending;
                }
            }
        }
        self.handler.batch.close();
        if self.phase == ConnectionPhase::Ending {
            // The remaining input will not be processed.
            (self.input, self.parser) = (Vec::new(), Parser::default());
            return any;
        }
        if start == self.input.len() {
            self.input.clear();
            if self.input.capacity() > 4 * MAX_IDLE_CAPACITY {
                // Shrinking it in place would leave a gap that is too short for the next such request.
                self.input = Vec::with_capacity(MAX_IDLE_CAPACITY);
            }
            self.input.shrink_to(MAX_IDLE_CAPACITY);
        } else {
            self.input.drain(..start);
        }
        any
    }

    fn send(&mut self, cx: &mut Context<'_>) -> Result<bool, Over> {
        let blocked = !self.may_write();
        let RequestHandler { service, replies, out, .. } = &mut self.handler;
        if !out.is_empty() {
            service.add(Counter::BytesOut, out.len());
            self.stream.write(out);
            out.clear();
            out.shrink_to(MAX_IDLE_CAPACITY);
        }
        let flushed = match self.stream.poll_flush(cx) {
            Poll::Ready(Err(_)) => return Err(Over),
            Poll::Ready(Ok(())) => true,
            Poll::Pending => false,
        };
        let owing = !replies.is_empty() || !self.handler.batch.is_empty();
        if self.phase == ConnectionPhase::Ending && flushed && !owing {
            self.stream.close();
            if self.finished {
                return Err(Over);
            }
            self.phase = ConnectionPhase::Lingering { discarded: 0 };
            return Ok(true);
        }
        // If writing was blocked, waiting replies and requests can now continue.
        Ok(blocked && self.may_write())
    }

    fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, Over> {
        let most = self.handler.service.settings().limits.read;
        match self.phase {
            ConnectionPhase::Open if !self.handler.batch.is_empty() || !self.may_take() => return Ok(false),
            // Bytes that were read earlier are parsed first.
            ConnectionPhase::Open if !self.starved => return Ok(true),
            ConnectionPhase::Ending => return Ok(false),
            ConnectionPhase::Open | ConnectionPhase::Lingering { .. } => {}
        }
        let count = match self.stream.poll_read(cx, &mut self.input, most) {
            Poll::Pending => return Ok(false),
            Poll::Ready(Err(_)) => return Err(Over),
            Poll::Ready(Ok(count)) => count,
        };
        match &mut self.phase {
            ConnectionPhase::Lingering { discarded } => {
                *discarded += count;
                self.input.clear();
                if count == 0 || *discarded > LINGER {
                    return Err(Over);
                }
            }
            phase if count == 0 => {
                *phase = ConnectionPhase::Ending;
                self.finished = true;
            }
            _ => {
                self.handler.service.add(Counter::BytesIn, count);
                self.handler.client.active.set(self.handler.service.now().monotonic);
            }
        }
        Ok(true)
    }
}
