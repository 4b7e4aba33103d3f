//! Connects a client of the scenarios to nodes by streams, one per node, which carry its requests and the responses.

use super::resp::Dialogue;
use super::server::{address, resp_address};
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Alarm, Runtime, Stream, Task};
use seedfast_core::{Buffer, BufferMut, ConnectionId, Duration, Instant, NodeId, SessionId};
use seedfast_kv::native::frame::{InvalidFrame, put_request, take_answer};
use seedfast_sim::{ClientInput, ClientOutbox, ClientOutput};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// A queue between tasks of one thread.
struct Mailbox<T> {
    items: VecDeque<T>,
    waker: Option<Waker>,
}

type SharedMailbox<T> = Rc<RefCell<Mailbox<T>>>;

fn mailbox<T>() -> SharedMailbox<T> {
    Rc::new(RefCell::new(Mailbox { items: VecDeque::new(), waker: None }))
}

fn post<T>(to: &SharedMailbox<T>, item: T) {
    let mut mailbox = to.borrow_mut();
    mailbox.items.push_back(item);
    if let Some(waker) = mailbox.waker.take() {
        waker.wake();
    }
}

async fn next<T>(of: &SharedMailbox<T>) -> T {
    poll_fn(|cx| {
        let mut mailbox = of.borrow_mut();
        match mailbox.items.pop_front() {
            Some(item) => Poll::Ready(item),
            None => {
                mailbox.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    })
    .await
}

/// Collects the outputs of one turn of a client.
#[derive(Default)]
struct TurnOutputs(Vec<ClientOutput>);

impl ClientOutbox for TurnOutputs {
    fn buffer(&mut self) -> BufferMut {
        BufferMut::new()
    }

    fn push(&mut self, output: ClientOutput) {
        self.0.push(output);
    }
}

/// The protocol between a client and the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// The native protocol, with sessions and exactly-once semantics.
    Native,
    /// RESP, the protocol of Redis clients.
    Resp,
}

/// A request of the client.
struct BridgedRequest {
    session: SessionId,
    sequence: u64,
    bytes: Buffer,
}

/// A stream to one node, which may still be connecting.
struct NodeStream<R: Runtime> {
    task: R::Task,
    requests: SharedMailbox<BridgedRequest>,
    number: u64,
}

/// The events that links report to the client.
enum BridgeEvent {
    Answer(NodeId, Buffer),
    /// The link with this number has ended.
    Gone(NodeId, u64),
}

/// Runs a client forever. `turn` executes its turns, alarms of the runtime are its timers, and streams are its
/// connections. If `reads_slowly`, some of them are read only now and then, so that the data from nodes accumulates.
pub async fn play<R: Runtime>(
    runtime: R,
    nodes: u8,
    dialect: Dialect,
    reads_slowly: bool,
    mut turn: impl FnMut(Instant, ClientInput, &mut dyn ClientOutbox),
) {
    let mut links: Vec<Option<NodeStream<R>>> = (0..nodes).map(|_| None).collect();
    let mut timers: Vec<(u16, R::Alarm)> = Vec::new();
    let (events, mut opened) = (mailbox(), 0);
    let mut input = ClientInput::Start { entropy: runtime.entropy() };
    loop {
        let mut out = TurnOutputs::default();
        turn(runtime.now().monotonic, input, &mut out);
        for output in out.0 {
            match output {
                ClientOutput::Request { to, session, sequence, bytes } => {
                    let link = links[usize::from(to.0)].get_or_insert_with(|| {
                        opened += 1;
                        let requests = mailbox();
                        let codec = match dialect {
                            Dialect::Native => Codec::Native,
                            Dialect::Resp => Codec::Resp(None, nodes),
                        };
                        let is_slow = reads_slowly && runtime.choose(4) == 0;
                        let carries = carry(
                            runtime.clone(),
                            to,
                            opened,
                            codec,
                            is_slow,
                            requests.clone(),
                            events.clone(),
                        );
                        NodeStream { task: runtime.spawn(carries), requests, number: opened }
                    });
                    post(&link.requests, BridgedRequest { session, sequence, bytes });
                }
                ClientOutput::Control { .. } => unreachable!("clients of the workload send only requests"),
                ClientOutput::Close { to } => {
                    if let Some(link) = links[usize::from(to.0)].take() {
                        link.task.cancel();
                    }
                }
                ClientOutput::Timer { id, at } => match timers.iter_mut().find(|(name, _)| *name == id) {
                    Some((_, alarm)) => alarm.set(at),
                    None => {
                        let mut alarm = runtime.alarm();
                        alarm.set(at);
                        timers.push((id, alarm));
                    }
                },
            }
        }
        input = loop {
            let due = poll_fn(|cx| {
                let due =
                    timers.iter_mut().find_map(|(id, alarm)| alarm.poll_due(cx).is_ready().then_some(*id));
                due.map_or(Poll::Pending, Poll::Ready)
            });
            match race(&runtime, next(&events), due).await {
                Either::First(BridgeEvent::Answer(node, bytes)) => {
                    break ClientInput::Response { connection: ConnectionId(0), node, bytes };
                }
                Either::First(BridgeEvent::Gone(node, number)) => {
                    let link = &mut links[usize::from(node.0)];
                    if link.as_ref().is_some_and(|link| link.number == number) {
                        *link = None;
                        break ClientInput::Closed { connection: ConnectionId(0), node };
                    }
                }
                Either::Second(id) => break ClientInput::Timer { id },
            }
        };
    }
}

/// Encodes requests and decodes responses in the protocol of a stream.
enum Codec {
    Native,
    /// The dialogue, which begins with the first request, and the number of nodes.
    Resp(Option<Dialogue>, u8),
}

impl Codec {
    fn address(&self, node: NodeId) -> String {
        match self {
            Codec::Native => address(node),
            Codec::Resp(..) => resp_address(node),
        }
    }

    /// Encodes a request to `out`, or returns its response if no message is necessary.
    fn put<R: Runtime>(&mut self, runtime: &R, asked: &BridgedRequest, out: &mut Vec<u8>) -> Option<Buffer> {
        let BridgedRequest { session, sequence, bytes } = asked;
        match self {
            Codec::Native => {
                put_request(out, *session, *sequence, bytes);
                None
            }
            Codec::Resp(dialogue, nodes) => {
                let dialogue =
                    dialogue.get_or_insert_with(|| Dialogue::new(*nodes, runtime.choose(2) == 1, out));
                if runtime.choose(4) == 0 {
                    dialogue.echo(out);
                }
                let answer = dialogue.put(*session, *sequence, bytes, out);
                if runtime.choose(4) == 0 {
                    dialogue.echo(out);
                }
                answer
            }
        }
    }

    /// Decodes the next response. Returns an error if the rest of the stream cannot be decoded.
    fn take(&mut self, received: &mut Vec<u8>) -> Result<Option<Buffer>, InvalidFrame> {
        match self {
            Codec::Native => take_answer(received),
            Codec::Resp(dialogue, _) => Ok(dialogue.as_mut().and_then(|dialogue| dialogue.take(received))),
        }
    }
}

/// Opens a stream to `to` and carries requests and responses until the stream breaks or ends.
async fn carry<R: Runtime>(
    runtime: R,
    to: NodeId,
    number: u64,
    mut codec: Codec,
    is_slow: bool,
    requests: SharedMailbox<BridgedRequest>,
    events: SharedMailbox<BridgeEvent>,
) {
    if let Ok(mut stream) = runtime.connect(&codec.address(to)).await {
        let (mut received, mut out) = (Vec::new(), Vec::new());
        loop {
            if is_slow && runtime.choose(8) == 0 {
                let pause = Duration::from_micros(runtime.choose(4_000) as u64);
                runtime.sleep(runtime.now().monotonic + pause).await;
            }
            let read = poll_fn(|cx| stream.poll_read(cx, &mut received, 4 << 10));
            match race(&runtime, next(&requests), read).await {
                Either::First(asked) => {
                    if let Some(answer) = codec.put(&runtime, &asked, &mut out) {
                        post(&events, BridgeEvent::Answer(to, answer));
                    }
                    stream.write(&mut out);
                }
                Either::Second(Ok(1..)) => {}
                Either::Second(Ok(0) | Err(_)) => break,
            }
            let is_invalid = loop {
                match codec.take(&mut received) {
                    Ok(Some(answer)) => post(&events, BridgeEvent::Answer(to, answer)),
                    Ok(None) => break false,
                    Err(_) => break true,
                }
            };
            if is_invalid {
                break;
            }
        }
    }
    post(&events, BridgeEvent::Gone(to, number));
}
