//! Async code as a process of the simulated world.

use crate::executor::Executor;
use crate::runtime::{Inner, RuntimeOwner, SimRuntime};
use crate::stream::{Path, StreamChunk};
use seedfast_boundary::{
    Buffer, GroupId, Input, Kind, NodeId, Now, Outbox, Output, PeerSet, Process, Start, TimerId,
};
use std::cell::RefCell;
use std::fmt;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::rc::Rc;

/// Kind and group of frames between nodes, which carry only chunks of streams.
pub(crate) const STREAMS: (Kind, GroupId) = (Kind(0xfe), GroupId(u32::MAX));
/// Identifier of the node's only timer in the world.
const TIMER: TimerId = TimerId(0);
/// Tasks run at the end of a burst, and after one in `EARLY_RUN_ONE_IN` inputs before it.
const EARLY_RUN_ONE_IN: usize = 4;

type NodeMain = Pin<Box<dyn Future<Output = String>>>;
type NodeFactory = Box<dyn FnOnce(SimRuntime, Start) -> NodeMain>;
/// Describes the bytes sent to a port, or returns `None` if their format is unknown.
type Describe = fn(u16, &[u8]) -> Option<String>;

/// A process whose turns run async code.
///
/// Inputs are queued for endpoints, devices and streams. When a burst ends (sometimes before), tasks run until none
/// is ready, and the operations that they requested are the outputs of that turn. The world's faults therefore apply
/// to async code as to any process: a crash can fall between any two of these outputs, and drops the tasks where they
/// wait.
///
/// ```
/// # use seedfast_boundary::Duration;
/// # use seedfast_runtime::runtime::Runtime;
/// # use seedfast_runtime_sim::AsyncNode;
/// let node = AsyncNode::new(async |runtime, _start| {
///     runtime.sleep(runtime.now().monotonic + Duration::from_secs(1)).await;
///     "a second has passed".to_owned()
/// });
/// ```
pub struct AsyncNode {
    inner: Option<Rc<Inner>>,
    executor: Executor,
    begin: Option<NodeFactory>,
    /// The return value of the main future: the reason why this incarnation ends.
    ended: Rc<RefCell<Option<String>>>,
    describe: Describe,
    control: Box<dyn Fn(Buffer)>,
    detects_missed_wakes: bool,
}

impl fmt::Debug for AsyncNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AsyncNode").field("has_started", &self.inner.is_some()).finish_non_exhaustive()
    }
}

impl AsyncNode {
    /// Creates a node that runs `main` in this incarnation. When `main` returns, the node halts with the returned
    /// reason.
    pub fn new<F>(main: impl FnOnce(SimRuntime, Start) -> F + 'static) -> Self
    where
        F: Future<Output = String> + 'static,
    {
        AsyncNode {
            inner: None,
            executor: Executor::new(),
            begin: Some(Box::new(move |runtime, start| Box::pin(main(runtime, start)))),
            ended: Rc::default(),
            describe: |_, _| None,
            control: Box::new(drop),
            detects_missed_wakes: false,
        }
    }

    /// Sets how the trace describes the bytes that nodes send to each other. `describe` receives the port that their
    /// stream was opened to, and the bytes of one chunk.
    #[must_use]
    pub fn described_by(mut self, describe: fn(u16, &[u8]) -> Option<String>) -> Self {
        self.describe = describe;
        self
    }

    /// Passes an operator's commands to `control`, which may wake tasks. They are discarded otherwise.
    #[must_use]
    pub fn controlled_by(mut self, control: impl Fn(Buffer) + 'static) -> Self {
        self.control = Box::new(control);
        self
    }

    /// Reports a violation if a task waits although it could continue. In half of the incarnations, some turns end with
    /// a poll of every task, which must have no effect, because nothing has woken them. The other incarnations have no
    /// such polls, because a poll also compensates for a waker that a task failed to store, an error that shows only as
    /// a delay.
    #[must_use]
    pub fn detecting_missed_wakes(mut self) -> Self {
        self.detects_missed_wakes = true;
        self
    }

    fn start(&mut self, now: Now, start: Start, observing: bool) -> Rc<Inner> {
        let inner = Inner::new(RuntimeOwner::Node(start.node), observing);
        inner.begin(now);
        inner.choices.seed(&start.entropy);
        inner.incarnation.set(start.incarnation.0);
        inner.devices.borrow_mut().start(&start);
        inner.limit_chunks(start.frame_limit);
        inner.detects_missed_wakes.set(self.detects_missed_wakes && inner.choices.below(2) == 0);
        if let Some(begin) = self.begin.take() {
            let (main, ended) = (begin(SimRuntime(inner.clone()), start), self.ended.clone());
            inner.spawned.spawn(async move {
                let why = main.await;
                *ended.borrow_mut() = Some(why);
            });
        }
        self.inner = Some(inner.clone());
        inner
    }
}

/// Passes an input to the device, stream or timer that it belongs to.
#[deny(clippy::wildcard_enum_match_arm)]
fn deliver(inner: &Inner, input: Input) {
    match input {
        Input::Receive { from, frame, .. } => inner.chunk(Path::Peer(from), &frame),
        Input::Timer { .. } => inner.timer_fired(),
        Input::Completed { op, result } => inner.devices.borrow_mut().completed(op, result),
        Input::Request { connection, bytes, .. } => inner.chunk(Path::Client(connection), &bytes),
        Input::Closed { connection } => inner.break_path(Path::Client(connection)),
        // The world never runs out of room to send, an operator connects to async code over a stream, and no memory
        // was granted.
        Input::Writable { .. } | Input::QueueRelease(_) | Input::Control(_) | Input::Landed { .. } => {}
        Input::Start(_) | Input::EndOfBurst => {}
        _ => unreachable!("the input `{}` has no receiver", input.name()),
    }
}

impl Process for AsyncNode {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let (inner, run) = match input {
            Input::Start(start) => (self.start(now, start, out.observing()), false),
            input => {
                let Some(inner) = self.inner.clone() else { return };
                inner.begin(now);
                let end = matches!(input, Input::EndOfBurst);
                match input {
                    Input::Control(command) => (self.control)(command.bytes),
                    input => deliver(&inner, input),
                }
                let run = end || inner.choices.below(EARLY_RUN_ONE_IN) == 0;
                (inner, run)
            }
        };
        if !run || self.ended.borrow().is_some() {
            return;
        }
        core::mem::swap(out, &mut *inner.out.borrow_mut());
        let send = |path, bytes: Buffer| {
            let mut out = inner.out.borrow_mut();
            match path {
                Path::Client(connection) => out.respond(connection, bytes),
                Path::Peer(node) => out.send(PeerSet::one(node), STREAMS.0, STREAMS.1, bytes),
                // A node has no other paths to the outside.
                Path::Server(NodeId(_)) | Path::Out | Path::In => {}
            }
        };
        // After a panic the world needs its own outbox too, for the descriptions in it.
        let timer = catch_unwind(AssertUnwindSafe(|| inner.run(&mut self.executor, send)));
        core::mem::swap(out, &mut *inner.out.borrow_mut());
        if let Some(at) = timer.unwrap_or_else(|panic| resume_unwind(panic)) {
            out.push(Output::Timer { id: TIMER, at: Some(at) });
        }
        if let Some(why) = &*self.ended.borrow() {
            out.halt(why);
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        let chunk = StreamChunk::decode(frame).ok().filter(|_| kind == STREAMS.0)?;
        let what = (self.describe)(chunk.port, chunk.payload).filter(|_| !chunk.payload.is_empty());
        Some(match what {
            Some(what) => format!("{chunk}: {what}"),
            None => chunk.to_string(),
        })
    }
}

impl Drop for AsyncNode {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.take() {
            self.executor.end(&inner.spawned);
        }
    }
}
