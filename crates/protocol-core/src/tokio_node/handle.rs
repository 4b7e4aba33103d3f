//! The handle through which tasks receive the inputs of their node, and queue its outputs.

use super::mailbox::{TaskMailbox, lock};
use super::{RunningTasks, TokioNode, TokioProcess};
use seedfast_boundary::random::Random;
use seedfast_boundary::{Incarnation, NodeId, Now, PeerSet, Start};
use seedfast_typed::{BranchOracle, Context, ReplyTo};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Display};
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{self, Poll, ready};

/// Something that a task has asked for. It is applied at the end of the turn, when the context is available.
type TaskEffect<P> = Box<dyn FnOnce(&mut RunningTasks<P>, &mut Context<'_, TokioNode<P>>) + Send>;

/// What a node receives from its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerEvent<M> {
    /// A message, after its sender.
    Message(NodeId, M),
    /// With ordered links (`Protocol::ordered_links`): a connection has begun. This precedes its first message.
    LinkUp(NodeId),
    /// With ordered links: a connection has ended, and its last messages may be lost in both directions.
    LinkDown(NodeId),
}

/// The socket to a node's peers, the stream of its clients' requests, and the rest of its environment.
///
/// It is `Clone`, `Send` and `Sync`, so that any task of the node can have it. Each message and each request goes to one
/// of the tasks that wait, and none is lost if such a wait is cancelled. [`TokioProcess`] has an example.
pub struct TokioHandle<P: TokioProcess>(Arc<TaskEnvironment<P>>);

struct TaskEnvironment<P: TokioProcess> {
    id: NodeId,
    incarnation: Incarnation,
    /// The clocks and the members in the present turn.
    turn: Mutex<(Now, PeerSet)>,
    random: Mutex<Random>,
    branches: Option<BranchOracle>,
    events: TaskMailbox<PeerEvent<P::Message>>,
    requests: TaskMailbox<(P::Request, ReplyTo)>,
    effects: Mutex<Vec<TaskEffect<P>>>,
}

impl<P: TokioProcess> TokioHandle<P> {
    pub(super) fn new(start: &Start, seed: u64, branches: Option<BranchOracle>) -> Self {
        TokioHandle(Arc::new(TaskEnvironment {
            id: start.node,
            incarnation: start.incarnation,
            turn: Mutex::default(),
            random: Mutex::new(Random::from_seed(seed)),
            branches,
            events: TaskMailbox::new(),
            requests: TaskMailbox::new(),
            effects: Mutex::default(),
        }))
    }

    pub(super) fn begin_turn(&self, now: Now, members: PeerSet) {
        *lock(&self.0.turn) = (now, members);
    }

    pub(super) fn events(&self) -> &TaskMailbox<PeerEvent<P::Message>> {
        &self.0.events
    }

    pub(super) fn requests(&self) -> &TaskMailbox<(P::Request, ReplyTo)> {
        &self.0.requests
    }

    pub(super) fn add_effect(&self, effect: TaskEffect<P>) {
        lock(&self.0.effects).push(effect);
    }

    pub(super) fn take_effects(&self) -> Vec<TaskEffect<P>> {
        std::mem::take(&mut lock(&self.0.effects))
    }

    /// Returns the id of this node.
    pub fn id(&self) -> NodeId {
        self.0.id
    }

    /// Returns the number of this incarnation, which grows with each restart.
    pub fn incarnation(&self) -> Incarnation {
        self.0.incarnation
    }

    /// Returns the members of the cluster, as `Context::nodes` has them in this turn.
    pub fn members(&self) -> PeerSet {
        lock(&self.0.turn).1
    }

    /// Returns the node's clocks in this turn. Unlike `SystemTime`, its wall clock is part of a recording.
    pub fn now(&self) -> Now {
        lock(&self.0.turn).0
    }

    /// Returns 64 random bits, which follow from the entropy of this incarnation. They are not fit for secrets.
    pub fn random(&self) -> u64 {
        lock(&self.0.random).next()
    }

    /// Sends a message, also to this node. Without ordered links it may be lost, duplicated or reordered.
    pub fn send(&self, to: NodeId, message: P::Message) {
        self.with_context(move |cx| cx.send(to, &message));
    }

    /// Waits for the next message, and returns it after its sender. Beyond 65,536 unread messages, the node drops further
    /// ones, or halts if its links are ordered.
    pub async fn recv(&self) -> (NodeId, P::Message) {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Like [`recv`](Self::recv), for a library whose socket is polled.
    pub fn poll_recv(&self, cx: &mut task::Context<'_>) -> Poll<(NodeId, P::Message)> {
        loop {
            if let PeerEvent::Message(from, message) = ready!(self.0.events.poll_pop(cx)) {
                return Poll::Ready((from, message));
            }
        }
    }

    /// Like [`recv`](Self::recv), but it also returns the events of ordered links, which that method discards.
    pub async fn recv_event(&self) -> PeerEvent<P::Message> {
        poll_fn(|cx| self.0.events.poll_pop(cx)).await
    }

    /// Waits for the next request of a client.
    pub async fn next_request(&self) -> (P::Request, TokioReply<P>) {
        let (request, to) = poll_fn(|cx| self.0.requests.poll_pop(cx)).await;
        (request, TokioReply { node: self.clone(), to })
    }

    /// Reports a line to the judges, as [`Context::log`] does.
    pub fn log(&self, line: impl Display) {
        let line = line.to_string();
        self.with_context(move |cx| cx.log(line));
    }

    /// Asks whether to take a rare branch, as [`Context::buggify`] does.
    pub fn buggify(&self, name: &'static str) -> bool {
        let is_taken = self.0.branches.as_ref().is_some_and(|oracle| oracle(name));
        if is_taken {
            self.with_context(move |cx| cx.out.sometimes(true, name));
        }
        is_taken
    }

    /// Reports a step to its specification, as [`Context::step`] does.
    pub fn step<T: Serialize + DeserializeOwned + Debug + Send + 'static>(&self, step: T) {
        self.with_context(move |cx| cx.step(|| step));
    }

    /// Calls `effect` at the end of this turn, in order with the messages. It can use what this handle lacks, such as
    /// `set_members`, `observe` and `out.halt`. The timers belong to the node.
    pub fn with_context(&self, effect: impl FnOnce(&mut Context<'_, TokioNode<P>>) + Send + 'static) {
        self.add_effect(Box::new(|_, cx| effect(cx)));
    }
}

impl<P: TokioProcess> Clone for TokioHandle<P> {
    fn clone(&self) -> Self {
        TokioHandle(self.0.clone())
    }
}

impl<P: TokioProcess> Debug for TokioHandle<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokioHandle").field("id", &self.0.id).finish_non_exhaustive()
    }
}

/// The means to respond to one request, from any task. [`TokioLog`](super::TokioLog) has an example.
#[must_use = "without a response, the client waits until its timeout"]
pub struct TokioReply<P: TokioProcess> {
    node: TokioHandle<P>,
    to: ReplyTo,
}

impl<P: TokioProcess> TokioReply<P> {
    /// Sends the response.
    pub fn send(self, response: P::Response) {
        let to = self.to;
        self.node.with_context(move |cx| cx.respond(to, &response));
    }
}

impl<P: TokioProcess> Debug for TokioReply<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TokioReply").field(&self.to).finish()
    }
}
