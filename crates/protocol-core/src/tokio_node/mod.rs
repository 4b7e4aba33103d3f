//! The feature `tokio-node`: a typed node that runs async code on a Tokio runtime of its own (`docs/protocols/tokio.md`).
//!
//! Each turn passes its input to the tasks, runs them until they all wait, and then applies their effects in order.
//!
//! - `handle`: what the tasks get; `mailbox` has their inputs
//! - `executor`: the runtime and its clock
//! - `refusals`: the parts of Tokio that a node cannot use
//! - `log`: a `TypedLog` for tasks
//! - `net`: streams between nodes
//! - `current`: how tasks reach those two

mod current;
pub(crate) mod executor;
mod handle;
mod log;
mod mailbox;
pub mod net;
pub mod refusals;

pub use handle::{PeerEvent, TokioHandle, TokioReply};
pub use log::{DurableWrite, TokioLog};

use current::NodeResources;
use executor::TokioExecutor;
use log::TaskLogDriver;
use net::{NodeStreams, StreamMessage, StreamSettings};
use seedfast_boundary::{Duration, Input, Instant, NodeId, Start, TimerId};
use seedfast_typed::{Context, Disposition, MetricSet, ReplyTo, TypedProcess, TypedService};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::error::Error;
use std::fmt::{self, Debug};
use std::rc::Rc;

const TICK_TIMER: TimerId = TimerId(0);
const DEFAULT_TICK: Duration = Duration::from_millis(10);
/// The resolution of Tokio's timers.
const MIN_TICK: Duration = Duration::from_millis(1);
/// Maximum number of messages that wait for [`TokioHandle::recv`].
const MAX_UNREAD_MESSAGES: usize = 65_536;

/// A node that is written as an async function. The value itself is the state that judges read.
///
/// Apart from [`run`](Self::run), the methods are those of [`TypedProcess`] and [`TypedService`].
///
/// ```no_run
/// # use seedfast_protocol as seedfast;
/// use seedfast::prelude::*;
/// use seedfast::{TokioHandle, TokioNode, TokioProcess};
/// use std::cell::Cell;
/// use std::error::Error;
///
/// /// Remembers the nodes from which it has received a heartbeat.
/// #[derive(Default)]
/// struct Member(Cell<PeerSet>);
///
/// impl TokioProcess for Member {
///     type Message = ();
///     type Request = ();
///     type Response = ();
///
///     async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
///         let sender = node.clone();
///         tokio::spawn(async move {
///             loop {
///                 sender.members().iter().for_each(|member| sender.send(member, ()));
///                 tokio::time::sleep(std::time::Duration::from_millis(100)).await;
///             }
///         });
///         loop {
///             let (from, ()) = node.recv().await;
///             self.0.set(self.0.get().with(from));
///         }
///     }
/// }
///
/// fn main() -> ExitCode {
///     Protocol::without_clients("members", 3, |_| TokioNode::new(Member::default()))
///         .converges("all are known", |nodes: &[&TokioNode<Member>]| {
///             nodes.iter().all(|node| node.state().0.get().len() == 3)
///         })
///         .main()
/// }
/// ```
pub trait TokioProcess: Sized + 'static {
    /// The messages between nodes: `Vec<u8>` if a library encodes its own, and [`net::StreamSegment`] for streams.
    type Message: Serialize + DeserializeOwned + Debug + Send;
    /// What clients send; `()` without clients.
    type Request: Serialize + DeserializeOwned + Debug + Send;
    /// What clients receive; `()` without clients.
    type Response: Serialize + DeserializeOwned + Debug + Send;

    /// Runs one incarnation. The future need not be `Send`. If it returns `Ok`, the tasks that it has spawned continue.
    ///
    /// # Errors
    /// An error is a panic of the node: it fails the seed, and stops a real node. So does the panic of a task, unless
    /// the protocol allows it (`Protocol::allow_caught_panics`).
    fn run(&self, node: TokioHandle<Self>) -> impl Future<Output = Result<(), Box<dyn Error>>>;

    /// See [`TypedProcess::message_kind`].
    fn message_kind(_message: &Self::Message) -> Option<u8> {
        None
    }

    /// See [`TypedProcess::describe_message`].
    fn describe_message(_message: &Self::Message) -> Option<String> {
        None
    }

    /// See [`TypedProcess::describe_state`].
    fn describe_state(&self) -> Option<String> {
        None
    }

    /// See [`TypedProcess::state_digest`].
    fn state_digest(&self) -> Option<u64> {
        None
    }

    /// See [`TypedProcess::report_metrics`].
    fn report_metrics(&self, _metrics: &mut MetricSet) {}

    /// See [`TypedProcess::check_readiness`].
    ///
    /// # Errors
    /// The reason why clients should not be sent to this node.
    fn check_readiness(&self, _now: Instant) -> Result<(), String> {
        Ok(())
    }

    /// See [`TypedService::disposition`].
    fn disposition(_response: &Self::Response) -> Disposition {
        Disposition::Completed
    }

    /// See [`TypedService::is_idempotent`].
    fn is_idempotent(_request: &Self::Request) -> bool {
        false
    }

    /// See [`TypedService::is_administrative`].
    fn is_administrative(_request: &Self::Request) -> bool {
        false
    }
}

/// The node of a [`TokioProcess`], which has an example. Its tasks run only within its turns, and end with it.
///
/// It needs the feature `tokio-node`.
///
/// If a task keeps yielding, the turn ends after a few thousand polls, and the next turn continues. If a task never yields,
/// the turn hangs, and the watchdog reports that. What destructors send during a crash is discarded.
pub struct TokioNode<P: TokioProcess> {
    /// The executor has another reference and is dropped later, so the state's destructor finds a runtime.
    state: Rc<P>,
    tick: Duration,
    /// The start moves them into `running`.
    streams: Option<StreamSettings<P::Message>>,
    /// Present from the start on.
    running: Option<RunningTasks<P>>,
}

struct RunningTasks<P: TokioProcess> {
    /// It is dropped before the tasks, so that their destructors find it gone.
    log: Option<Rc<RefCell<dyn TaskLogDriver>>>,
    executor: TokioExecutor,
    handle: TokioHandle<P>,
    start: Start,
    streams: Option<NodeStreams<P::Message>>,
    has_ordered_links: bool,
}

impl<P: TokioProcess> TokioNode<P> {
    /// Creates a node that calls [`run`](TokioProcess::run) when it starts.
    pub fn new(state: P) -> Self {
        #[cfg(feature = "sim")]
        if !executor::HAS_SEED {
            seedfast_harness::reporting::set_mismatch_advice(
                "`tokio::select!` and `watch` replay only in a build with `--cfg tokio_unstable`, which this one lacks: \
                 set it in .cargo/config.toml (docs/protocols/tokio.md)",
            );
        }
        TokioNode { state: Rc::new(state), tick: DEFAULT_TICK, streams: None, running: None }
    }

    /// Sets the interval at which an idle node takes a turn, 10 ms by default. Tokio does not report its next deadline,
    /// so a timer fires in the first turn after it, up to one tick late. A longer tick makes seeds faster.
    ///
    /// # Panics
    /// If it is below 1 ms, the resolution of Tokio's timers.
    #[must_use]
    #[track_caller]
    pub fn tick(mut self, tick: impl Into<Duration>) -> Self {
        self.tick = tick.into();
        assert!(self.tick >= MIN_TICK, "the tick of a `TokioNode` is {}: give it at least 1 ms", self.tick);
        self
    }

    /// Gives the node the listeners and streams of [`net`], which need ordered links (`Protocol::ordered_links`).
    /// `hosts` names the nodes in the order of their ids. It may be empty, because node 2 is also `n2`.
    #[must_use]
    pub fn streams(mut self, hosts: &[&str]) -> Self
    where
        P::Message: StreamMessage,
    {
        self.streams = Some(StreamSettings::new(hosts));
        self
    }

    /// Returns the state, for judges. No task runs meanwhile, but one may hold an async lock across an `await`.
    pub fn state(&self) -> &P {
        &self.state
    }

    fn running(&mut self) -> &mut RunningTasks<P> {
        self.running.as_mut().expect("`Start` is the first input")
    }
}

impl<P: TokioProcess> RunningTasks<P> {
    fn run(&mut self, cx: &mut Context<'_, TokioNode<P>>) {
        self.handle.begin_turn(cx.now, cx.nodes);
        let network = self.streams.as_ref().map(NodeStreams::network);
        let resources = NodeResources { network, log: self.log.clone() }.enter();
        self.executor.run(cx.now.monotonic);
        drop(resources);
        for effect in self.handle.take_effects() {
            effect(self, cx);
        }
        self.transmit_segments(cx);
    }

    fn transmit_segments(&self, cx: &mut Context<'_, TokioNode<P>>) {
        if let Some(streams) = &self.streams {
            streams.transmit(cx);
        }
    }

    fn deliver(&mut self, event: PeerEvent<P::Message>, cx: &mut Context<'_, TokioNode<P>>) {
        let event = match &self.streams {
            Some(streams) => streams.receive(event),
            None => Some(event),
        };
        let Some(event) = event else { return self.run(cx) };
        let events = self.handle.events();
        if events.len() < MAX_UNREAD_MESSAGES {
            events.push(event);
        } else if self.has_ordered_links {
            // A socket for datagrams drops what does not fit, but an ordered link must have no gap.
            return cx
                .out
                .halt("too many messages are unread: call `TokioHandle::recv` in a task that keeps up");
        }
        self.run(cx);
    }
}

impl<P: TokioProcess> TypedProcess for TokioNode<P> {
    type Message = P::Message;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        let handle = TokioHandle::new(start, cx.random.next(), cx.branch_oracle());
        let state = self.state.clone();
        let node = handle.clone();
        let main = async move {
            if let Err(error) = state.run(node).await {
                let causes = std::iter::successors(Some(&*error), |error| (*error).source());
                let causes: Vec<String> = causes.map(ToString::to_string).collect();
                panic!("`TokioProcess::run` has failed: {}", causes.join(": "));
            }
            std::future::pending().await
        };
        let executor = TokioExecutor::new(main, self.state.clone(), cx.now.monotonic, cx.random.next());
        let start = start.clone();
        let streams = self.streams.take().map(|settings| NodeStreams::start(settings, cx));
        self.running =
            Some(RunningTasks { log: None, executor, handle, start, streams, has_ordered_links: false });
        self.timer(TICK_TIMER, cx);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        self.running().run(cx);
        cx.set_timer(TICK_TIMER, self.tick);
    }

    fn receive(&mut self, from: NodeId, message: P::Message, cx: &mut Context<'_, Self>) {
        self.running().deliver(PeerEvent::Message(from, message), cx);
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        self.running().has_ordered_links = true;
        self.running().deliver(PeerEvent::LinkUp(peer), cx);
    }

    fn on_link_down(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        self.running().deliver(PeerEvent::LinkDown(peer), cx);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let running = self.running();
        if let Input::Writable { .. } = input {
            running.transmit_segments(cx);
        }
        if running.log.as_ref().is_some_and(|log| log.borrow_mut().input(&input, cx.out)) {
            running.run(cx);
        }
    }

    fn message_kind(message: &P::Message) -> Option<u8> {
        P::message_kind(message)
    }

    fn describe_message(message: &P::Message) -> Option<String> {
        P::describe_message(message)
    }

    fn describe_state(&self) -> Option<String> {
        self.state.describe_state()
    }

    fn state_digest(&self) -> Option<u64> {
        self.state.state_digest()
    }

    fn report_metrics(&self, metrics: &mut MetricSet) {
        self.state.report_metrics(metrics);
    }

    fn check_readiness(&self, now: Instant) -> Result<(), String> {
        self.state.check_readiness(now)
    }
}

impl<P: TokioProcess> TypedService for TokioNode<P> {
    type Request = P::Request;
    type Response = P::Response;

    fn request(&mut self, request: P::Request, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let running = self.running();
        // The host bounds the requests without a response, and thus this queue.
        running.handle.requests().push((request, reply));
        running.run(cx);
    }

    fn disposition(response: &P::Response) -> Disposition {
        P::disposition(response)
    }

    fn is_idempotent(request: &P::Request) -> bool {
        P::is_idempotent(request)
    }

    fn is_administrative(request: &P::Request) -> bool {
        P::is_administrative(request)
    }
}

impl<P: TokioProcess> Debug for TokioNode<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokioNode").field("tick", &self.tick).finish_non_exhaustive()
    }
}
