//! An in-memory stream, a single store in place of the replicas, which responds as the test selects, and the server's
//! task between them.

use seedfast_core::Input;
use seedfast_core::client::{REQUEST_HEADER, Request, Response, Status, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::process::Room;
use seedfast_core::runtime::clients::{self, Clients};
use seedfast_core::runtime::{Error, Stream};
use seedfast_core::{Buffer, ClusterId, GroupId, Instant, NodeId, Now, WallTime};
use seedfast_kv::Store;
use seedfast_kv::server::{self, Limits, Member, RespService, Settings};
use seedfast_kv::slot_map::SlotMap;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Whether the task was woken. It runs only then, so that a lost wake-up makes the test fail.
#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Both ends of a stream.
#[derive(Default)]
pub(crate) struct Wire {
    to_server: VecDeque<u8>,
    finished: bool,
    /// The bytes that the server has sent.
    pub(crate) sent: Vec<u8>,
    backlog: Vec<u8>,
    /// Number of bytes that the network still accepts.
    pub(crate) window: usize,
    /// Maximum number of bytes per read.
    pub(crate) chunk: usize,
    pub(crate) closed: bool,
    /// Whether the server has discarded what the network had not accepted.
    pub(crate) aborted: bool,
    broken: bool,
    /// Number of writes of the server.
    pub(crate) writes: usize,
    /// Whether bytes are sent only while the server flushes.
    pub(crate) lazy: bool,
    reader: Option<Waker>,
    flusher: Option<Waker>,
}

#[derive(Clone)]
pub(crate) struct Memory(pub(crate) Rc<RefCell<Wire>>);

impl Memory {
    pub(crate) fn new() -> Self {
        Memory(Rc::new(RefCell::new(Wire { window: usize::MAX, chunk: usize::MAX, ..Wire::default() })))
    }

    pub(crate) fn push(&self, bytes: &[u8]) {
        let mut wire = self.0.borrow_mut();
        wire.to_server.extend(bytes);
        wake(&mut wire.reader);
    }

    /// Lets the network accept `more` bytes.
    pub(crate) fn take(&self, more: usize) {
        let mut wire = self.0.borrow_mut();
        wire.window = wire.window.saturating_add(more);
        if wire.lazy {
            wake(&mut wire.flusher);
        } else {
            wire.flow();
        }
    }

    /// Closes the client's half of the stream.
    pub(crate) fn finish(&self) {
        let mut wire = self.0.borrow_mut();
        wire.finished = true;
        wake(&mut wire.reader);
    }

    pub(crate) fn cut(&self) {
        let mut wire = self.0.borrow_mut();
        wire.broken = true;
        wake(&mut wire.reader);
        wake(&mut wire.flusher);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl Wire {
    fn flow(&mut self) {
        let count = self.backlog.len().min(self.window);
        self.window -= if self.window == usize::MAX { 0 } else { count };
        self.sent.extend(self.backlog.drain(..count));
        if self.backlog.is_empty() {
            wake(&mut self.flusher);
        }
    }
}

impl Stream for Memory {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        let mut wire = self.0.borrow_mut();
        let count = wire.to_server.len().min(most).min(wire.chunk);
        if wire.broken {
            return Poll::Ready(Err(Error::Broken));
        }
        if count == 0 {
            if wire.finished {
                return Poll::Ready(Ok(0));
            }
            wire.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        into.extend(wire.to_server.drain(..count));
        Poll::Ready(Ok(count))
    }

    fn unread(&self) -> usize {
        self.0.borrow().to_server.len()
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        let mut wire = self.0.borrow_mut();
        assert!(!wire.closed, "the server wrote after it had closed its half");
        wire.writes += 1;
        wire.backlog.append(bytes);
        if !wire.lazy {
            wire.flow();
        }
    }

    fn backlog(&self) -> usize {
        self.0.borrow().backlog.len()
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let mut wire = self.0.borrow_mut();
        wire.flow();
        match (wire.broken, wire.backlog.is_empty()) {
            (true, _) => Poll::Ready(Err(Error::Broken)),
            (false, true) => Poll::Ready(Ok(())),
            (false, false) => {
                wire.flusher = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn close(&mut self) {
        self.0.borrow_mut().closed = true;
    }

    fn abort(&mut self) {
        self.0.borrow_mut().aborted = true;
    }
}

/// A request from the server to the replicas.
pub(crate) struct Asked {
    connection: seedfast_core::ConnectionId,
    sequence: u64,
    pub(crate) group: GroupId,
    pub(crate) verb: Verb,
    pub(crate) payload: Vec<u8>,
}

/// The status and the leader in the replicas' responses.
pub(crate) type Fate = (Status, Option<NodeId>);

/// The server's side of one connection, which the test runs step by step.
pub(crate) struct Bench {
    pub(crate) service: RespService,
    pub(crate) clients: Clients,
    pub(crate) store: Rc<RefCell<Store>>,
    pub(crate) wire: Memory,
    pub(crate) fate: Fate,
    task: Pin<Box<dyn Future<Output = ()>>>,
    woken: Arc<Woken>,
    pub(crate) over: bool,
    /// Whether the process was notified that the connection was closed.
    pub(crate) gone: bool,
    pub(crate) asked: VecDeque<Asked>,
    pub(crate) seen: Rc<Cell<u64>>,
}

pub(crate) const ME: NodeId = NodeId(1);
pub(crate) const GROUP: GroupId = GroupId(0);

pub(crate) fn service(limits: Limits) -> RespService {
    service_of(limits, 1)
}

/// Returns the service of a node that leads the first of `groups` groups.
pub(crate) fn service_of(limits: Limits, groups: usize) -> RespService {
    let member = |node: u8| Member {
        node: NodeId(node),
        host: format!("10.0.0.{node}"),
        port: 7000 + u16::from(node),
        peer_port: 7100 + u16::from(node),
    };
    let settings = Settings {
        cluster: ClusterId(0xc1),
        node: ME,
        groups: SlotMap { first: GROUP, groups },
        members: [1, 2, 3].map(member).to_vec(),
        version: "0.1.0",
        limits,
    };
    let now = || Now { monotonic: Instant::from_nanos(5_000_000_000), wall: WallTime(0) };
    let service = RespService::new(settings, now);
    service.set_leader(GROUP, Some(ME));
    service
}

impl Bench {
    pub(crate) fn new(limits: Limits, in_flight: usize) -> Self {
        Self::with(service(limits), Rc::default(), in_flight)
    }

    /// Creates a connection to a service and a store that other connections may share.
    pub(crate) fn with(service: RespService, store: Rc<RefCell<Store>>, in_flight: usize) -> Self {
        let limits = clients::Limits { in_flight, ..clients::Limits::SHIPPED };
        Self::within(service, store, limits)
    }

    pub(crate) fn within(service: RespService, store: Rc<RefCell<Store>>, limits: clients::Limits) -> Self {
        let (clients, wire) = (Clients::with_limits(limits), Memory::new());
        let task = Box::pin(server::serve(service.clone(), wire.clone(), clients.connect()));
        Bench {
            service,
            clients,
            store,
            wire,
            fate: (Status::Done, Some(ME)),
            task,
            woken: Arc::new(Woken(AtomicBool::new(true))),
            over: false,
            gone: false,
            asked: VecDeque::new(),
            seen: Rc::default(),
        }
    }

    /// Runs the task until it waits, and collects its requests.
    pub(crate) fn turn(&mut self) {
        let waker = Waker::from(self.woken.clone());
        let mut cx = Context::from_waker(&waker);
        let mut polls = 0;
        while !self.over && self.woken.0.swap(false, Ordering::Relaxed) {
            self.over = self.task.as_mut().poll(&mut cx).is_ready();
            polls += 1;
            assert!(polls < 100_000, "the task never waits");
        }
        let mut inputs = Vec::new();
        let mut driver = Context::from_waker(Waker::noop());
        let response = |request: &[u8]| self.store.borrow().reply_size(&request[REQUEST_HEADER..]);
        let _ = self.clients.poll_within(
            &mut driver,
            &mut inputs,
            usize::MAX,
            |_| Room::ANY,
            |_, request| response(request),
        );
        for input in inputs {
            self.gone |= matches!(input, Input::Closed { .. });
            if let Input::Request { connection, sequence, group, bytes, .. } = input {
                let request = Request::decode(&bytes).expect("the server frames its requests");
                let (verb, payload) = (request.verb, request.payload.to_vec());
                self.seen.set(self.seen.get() + 1);
                self.asked.push_back(Asked { connection, sequence, group, verb, payload });
            }
        }
    }

    /// Executes a request and returns the payload of its response.
    pub(crate) fn carry_out(&self, asked: &Asked) -> Vec<u8> {
        let mut payload = Vec::new();
        if self.fate.0 == Status::Done {
            let mut store = self.store.borrow_mut();
            match asked.verb {
                Verb::Query | Verb::QueryInLog => store.query(&asked.payload, &mut payload),
                _ => store.apply(WallTime(0), &asked.payload, &mut payload),
            }
        }
        payload
    }

    pub(crate) fn answer(&self, asked: &Asked, payload: &[u8]) {
        let (status, leader) = self.fate;
        let session = seedfast_core::SessionId::NONE;
        let mut frame = Vec::new();
        Response { status, leader, session, sequence: asked.sequence, payload }.encode(&mut frame);
        self.clients.respond(asked.connection, Buffer::from(frame));
    }

    /// Runs until the connection is idle. Each request gets its response at once and in order.
    pub(crate) fn settle(&mut self) {
        self.turn();
        while !self.asked.is_empty() {
            while let Some(asked) = self.asked.pop_front() {
                let payload = self.carry_out(&asked);
                self.answer(&asked, &payload);
            }
            self.turn();
        }
    }

    /// Returns the bytes received since the last call, as in a Rust byte string.
    pub(crate) fn received(&self) -> String {
        std::mem::take(&mut self.wire.0.borrow_mut().sent).escape_ascii().to_string()
    }

    /// Sends the words of each line as an array, without running the server.
    pub(crate) fn send(&self, lines: &[&str]) {
        lines.iter().for_each(|line| self.wire.push(&array(line.split(' '))));
    }

    /// Sends lines at once and returns the replies.
    pub(crate) fn pipeline(&mut self, lines: &[&str]) -> String {
        self.send(lines);
        self.settle();
        self.received()
    }

    /// Sends one line and returns the reply.
    pub(crate) fn ask(&mut self, line: &str) -> String {
        self.pipeline(&[line])
    }
}

/// Encodes words as clients send them.
pub(crate) fn array<'a>(words: impl Iterator<Item = &'a str> + Clone) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.clone().count()).into_bytes();
    for word in words {
        bytes.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
    }
    bytes
}
