//! A protocol whose messages are values, and the process around it.

pub(crate) mod branches;
pub(crate) mod intercepted;
mod ordered;
mod refused;

use crate::description::describe_with_variant;
use crate::encode;
use crate::encoding::{DecodeFailure, decode_message};
use crate::kinds::first_variant;
use crate::limits::{QueueAccount, SizeLimits};
use crate::links::frame::LinkFrame;
use crate::links::{LINK_TIMEOUT, OrderedLinks};
use crate::metrics::MetricSet;
use crate::prepared::take_own_messages;
use crate::timers::LeasedTimerIds;
use branches::BranchOracle;
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Duration, GroupId, HostNote, Input, Instant, Kind, NodeId, Now, OWN_MESSAGES, ObservationKind, Outbox,
    Output, PeerSet, Process, Start, TimerId, note,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Display};
use std::io::Write;
use std::marker::PhantomData;

/// The timer that delivers the messages of a node to itself, so that they get a turn and an end of burst of their own.
const LOOPBACK: TimerId = TimerId(u16::MAX - 1);

/// The encoded messages of a node to itself; `None` if they are discarded.
type LoopbackQueue = Option<Vec<Vec<u8>>>;

/// The transport marks its announcements with the kind above this one.
const MAX_KIND: u8 = 254;

/// What the host of a node has chosen for its turns.
struct HostChoices<'a> {
    has_inner_kinds: bool,
    has_ordered_links: bool,
    deferred_group: GroupId,
    branches: Option<&'a BranchOracle>,
}

/// How a node treats its messages.
#[derive(Clone, Copy)]
pub struct Messaging {
    /// Whether they travel on ordered links.
    pub is_ordered: bool,
    /// The time without an acknowledgement after which such a link breaks.
    pub link_timeout: Duration,
    /// Whether the kind of a message is the variant of the first enum in it. Otherwise it is the first byte.
    pub has_inner_kinds: bool,
}

impl Default for Messaging {
    fn default() -> Self {
        Messaging { is_ordered: false, link_timeout: LINK_TIMEOUT, has_inner_kinds: false }
    }
}

/// One node of a protocol. Each call is one turn.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// /// Sends a heartbeat ten times a second, and collects the peers that do so too.
/// struct Heartbeats {
///     seen: PeerSet,
/// }
///
/// impl TypedProcess for Heartbeats {
///     type Message = ();
///
///     fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
///         self.timer(TimerId(0), cx);
///     }
///
///     fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
///         cx.broadcast(&());
///         cx.set_timer(id, Duration::from_millis(100));
///     }
///
///     fn receive(&mut self, from: NodeId, _: (), _: &mut Context<'_, Self>) {
///         self.seen = self.seen.with(from);
///     }
/// }
/// ```
pub trait TypedProcess: Sized {
    /// The messages between nodes.
    type Message: Serialize + DeserializeOwned + Debug;

    /// Begins an incarnation.
    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>);

    /// Processes a message. It may be late and, without ordered links, duplicated or reordered; damaged ones are discarded before.
    fn receive(&mut self, from: NodeId, message: Self::Message, cx: &mut Context<'_, Self>);

    /// Processes a timer that is due.
    fn timer(&mut self, _id: TimerId, _cx: &mut Context<'_, Self>) {}

    /// Processes any other input, such as a client's request, a completion or the end of a burst.
    fn input(&mut self, _input: Input, _cx: &mut Context<'_, Self>) {}

    /// With ordered links: a connection to `peer` has begun. This precedes its first message.
    fn on_link_up(&mut self, _peer: NodeId, _cx: &mut Context<'_, Self>) {}

    /// With ordered links: the connection to `peer` has ended, and its last messages may be lost in both directions.
    /// Messages to `peer` are discarded until [`on_link_up`](Self::on_link_up).
    fn on_link_down(&mut self, _peer: NodeId, _cx: &mut Context<'_, Self>) {}

    /// With ordered links: whether the node can process messages yet. Return false while it reads its log, because a
    /// message that it ignored would be a gap.
    fn accepts_links(&self) -> bool {
        true
    }

    /// Returns the [`Kind`] of a message, up to 254, by which seeds aim faults at rare messages. By default it is the
    /// variant of an enum, and in a `Protocol` that of the first enum within the message.
    fn message_kind(_message: &Self::Message) -> Option<u8> {
        None
    }

    /// Describes a message for reports. By default they show its `Debug` form.
    fn describe_message(_message: &Self::Message) -> Option<String> {
        None
    }

    /// Processes an [`Input::Receive`] that is no `Message` and belongs to another group than 0. A protocol that embeds
    /// another process, such as a replica, gives it a group of its own and passes its frames on from here.
    fn receive_embedded(&mut self, _input: Input, _cx: &mut Context<'_, Self>) {}

    /// Describes a frame of an embedded process for readers of a trace.
    fn describe_embedded(&self, _kind: Kind, _frame: &[u8]) -> Option<String> {
        None
    }

    /// Describes the current state for readers of `replay --at` and of `status`.
    fn describe_state(&self) -> Option<String> {
        None
    }

    /// Returns a hash of what all nodes of this type agree on once they have converged, or `None` while it recovers.
    ///
    /// Every seed compares it between the healthy members. With `--upgrade-from` those include nodes of the old build, so
    /// every release has to compute it alike.
    fn state_digest(&self) -> Option<u64> {
        None
    }

    /// Adds the node's own counters and gauges. The host of a `Protocol` calls it between bursts, when monitoring asks.
    fn report_metrics(&self, _metrics: &mut MetricSet) {}

    /// Checks that clients should be sent to this node, for `/readyz` and `status`. `now` is the monotonic time.
    ///
    /// # Errors
    /// The reason why not, such as "no leader is known". The node receives requests either way.
    fn check_readiness(&self, _now: Instant) -> Result<(), String> {
        Ok(())
    }
}

/// The environment of one turn of a [`TypedProcess`].
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// /// Asks the other members for their votes, and tries again after a random time.
/// fn campaign(term: u64, cx: &mut Context<'_, impl TypedProcess<Message = u64>>) {
///     cx.log(format_args!("campaigns in term {term}"));
///     cx.broadcast(&term);
///     let timeout = Duration::from_millis(150 + cx.random.below(150));
///     cx.set_timer(TimerId(0), timeout);
/// }
/// ```
pub struct Context<'a, P> {
    /// The id of this node.
    pub node: NodeId,
    /// The members of the cluster: its founders, until this incarnation calls [`set_members`](Self::set_members).
    pub nodes: PeerSet,
    /// The readings of this node's clocks.
    pub now: Now,
    /// A generator that is seeded with the entropy of this incarnation.
    pub random: &'a mut Random,
    /// The outputs of the turn, for storage, responses and probes.
    pub out: &'a mut Outbox,
    /// The value of `nodes` in later turns.
    members: &'a mut PeerSet,
    loopback: &'a mut LoopbackQueue,
    queues: &'a mut QueueAccount,
    pub(crate) timer_ids: &'a mut LeasedTimerIds,
    host: HostChoices<'a>,
    /// The receivers of the messages that were too deep to be sent.
    gaps: &'a mut PeerSet,
    protocol: PhantomData<P>,
}

impl<P> fmt::Debug for Context<'_, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("node", &self.node)
            .field("nodes", &self.nodes)
            .field("now", &self.now)
            .finish_non_exhaustive()
    }
}

impl<P: TypedProcess> Context<'_, P> {
    /// Sends a message. A node of a `Protocol` may be its own receiver; under [`Typed::new`] such a message is discarded.
    pub fn send(&mut self, to: NodeId, message: &P::Message) {
        if to != self.node || self.loopback.is_none() {
            self.multicast(PeerSet::one(to), message);
        } else if let Some(frame) = self.encode_message(PeerSet::EMPTY, message) {
            self.loopback.get_or_insert_default().push(frame.to_vec());
            self.set_timer(LOOPBACK, Duration::ZERO);
        }
    }

    /// Sends a message to all other members.
    pub fn broadcast(&mut self, message: &P::Message) {
        self.multicast(self.nodes, message);
    }

    /// Sends a message to the other nodes among `to`. It is encoded once.
    pub fn multicast(&mut self, to: PeerSet, message: &P::Message) {
        let Some(frame) = self.encode_message(to, message) else { return };
        self.out.send(to.without(self.node), self.kind_of(message, &frame), GroupId(0), frame);
    }

    /// Returns the kind and the group with which a later turn sends a message to a peer. An ordered link discards the
    /// message if its connection breaks before that.
    pub(crate) fn deferred_route(&self, message: &P::Message, encoded: &[u8]) -> (Kind, GroupId) {
        (self.kind_of(message, encoded), self.host.deferred_group)
    }

    fn kind_of(&self, message: &P::Message, encoded: &[u8]) -> Kind {
        Kind(match P::message_kind(message) {
            Some(kind) => kind.min(MAX_KIND),
            None if self.host.has_inner_kinds => {
                first_variant(message).unwrap_or(0).min(MAX_KIND.into()) as u8
            }
            // Postcard begins an enum with the index of its variant.
            None => encoded[0],
        })
    }

    /// Reports that the protocol has decided on these members. [`nodes`](Self::nodes), the transport, clients and judges
    /// follow it. Messages still travel to and from other nodes, such as one that catches up before it joins.
    ///
    /// A later decision has a higher `version`, such as its index in the log; the founders have version 0. Call it when
    /// the node learns a decision, also from a snapshot or from its log after a restart.
    pub fn set_members(&mut self, version: u64, members: PeerSet) {
        self.nodes = members;
        *self.members = members;
        note(self.out, HostNote::Members { version, members });
    }

    /// Returns the sizes that this node must keep to.
    pub fn limits(&self) -> SizeLimits {
        self.queues.limits()
    }

    /// Returns how many more bytes fit into the queue towards `peer`. A message beyond that may be dropped.
    ///
    /// If the result is below the limit of a message, [`Input::Writable`] may follow when there is room again. That is
    /// only a hint, so also continue on a timer or on the peer's reply.
    pub fn room_towards(&mut self, peer: NodeId) -> usize {
        self.queues.count(self.out.outputs());
        self.queues.room(peer)
    }

    /// Sets a timer, replacing its former setting. The `Duration` of `std` needs `.into()` here, unlike in
    /// [`ValueTimers`](crate::ValueTimers).
    pub fn set_timer(&mut self, id: TimerId, after: Duration) {
        self.out.timer(id, Some(self.now.monotonic + after));
    }

    /// Reports a line to the judges. Call it before the effect that makes the line true for other nodes: a crash keeps
    /// or discards it together with the next effect.
    pub fn log(&mut self, line: impl Display) {
        self.out.observe(ObservationKind::LOG, |bytes| {
            write!(bytes, "{line}").expect("writing to a vector cannot fail");
        });
    }

    /// Reports a value to the scene, which [`decode`](crate::decode)s it from an observation of kind 0. As with [`log`](Self::log), call
    /// it before the effect. In production `event` is not called.
    pub fn observe<T: Serialize>(&mut self, event: impl FnOnce() -> T) {
        if self.out.observing() {
            let event = event();
            let bytes = encode(&event, self.out.buffer());
            // The encoding has no names, so only the code that has the type can produce JSON.
            #[cfg(feature = "json")]
            if seedfast_boundary::is_describing(self.out) {
                let json = serde_json::to_string(&event).map_err(|error| error.to_string());
                note(self.out, HostNote::Event(bytes.clone(), json));
            }
            self.out.push(Output::Observe { kind: ObservationKind(0), bytes });
        }
    }
}

/// The [`Process`] of a [`TypedProcess`].
pub struct Typed<P> {
    protocol: P,
    node: NodeId,
    nodes: PeerSet,
    random: Random,
    loopback: LoopbackQueue,
    queues: QueueAccount,
    /// Whether the host sends [`Input::QueueRelease`]. Otherwise the queues count as empty after each burst.
    has_transport: bool,
    messaging: Messaging,
    links: Option<Box<OrderedLinks>>,
    timer_ids: LeasedTimerIds,
    /// Present while the host intercepts the messages.
    intercepted: Option<Vec<intercepted::InterceptedMessage>>,
    branches: Option<BranchOracle>,
}

/// Wraps a node of a `Protocol`, which receives the messages that it sends to itself.
pub fn protocol_node<P: TypedProcess>(protocol: P, nodes: PeerSet, has_transport: bool) -> Typed<P> {
    Typed { loopback: Some(Vec::new()), has_transport, ..Typed::new(protocol, nodes) }
}

/// Configures a node. After its start, only the timeout may change.
pub fn set_messaging<P>(node: &mut Typed<P>, messaging: Messaging) {
    node.messaging = messaging;
}

impl<P: TypedProcess> Typed<P> {
    /// Wraps one node of a cluster that consists of `nodes`.
    pub fn new(protocol: P, nodes: PeerSet) -> Self {
        // `Start` replaces the id and the generator before the protocol runs.
        Typed {
            protocol,
            node: NodeId(0),
            nodes,
            random: Random::from_seed(0),
            loopback: None,
            queues: QueueAccount::default(),
            has_transport: false,
            messaging: Messaging::default(),
            links: None,
            timer_ids: LeasedTimerIds::default(),
            intercepted: None,
            branches: None,
        }
    }

    /// Returns the state of the node.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// Calls the node with the context of one turn.
    pub(crate) fn enter(
        &mut self,
        now: Now,
        out: &mut Outbox,
        turn: impl FnOnce(&mut P, &mut Context<'_, P>),
    ) {
        let Typed { protocol, node, nodes, random, loopback, queues, links, timer_ids, messaging, .. } = self;
        let first = out.outputs().len();
        let mut gaps = PeerSet::EMPTY;
        queues.counted = first;
        if let Some(links) = links {
            links.report_backlogs(queues);
        }
        turn(
            protocol,
            &mut Context {
                node: *node,
                nodes: *nodes,
                members: nodes,
                now,
                random,
                out,
                loopback,
                queues,
                timer_ids,
                host: HostChoices {
                    has_inner_kinds: messaging.has_inner_kinds,
                    has_ordered_links: messaging.is_ordered,
                    branches: self.branches.as_ref(),
                    deferred_group: links.as_ref().map_or(GroupId(0), |links| links.deferred_group()),
                },
                gaps: &mut gaps,
                protocol: PhantomData,
            },
        );
        if let Some(messages) = &mut self.intercepted {
            intercepted::take_messages(out, first, messages);
        }
        match links {
            Some(links) => links.wrap_messages(first, gaps, now.monotonic, out),
            None => queues.count(out.outputs()),
        }
        let own = take_own_messages(out, first);
        if let Some(queue) = loopback
            && !own.is_empty()
        {
            queue.extend(own);
            out.timer(LOOPBACK, Some(now.monotonic));
        }
    }

    fn decode(frame: &[u8]) -> Result<P::Message, DecodeFailure> {
        decode_message(frame)
    }

    fn dispatch(protocol: &mut P, input: Input, cx: &mut Context<'_, P>) {
        match input {
            Input::Start(start) => protocol.start(&start, cx),
            Input::Receive { from, group, ref frame, .. } => match Self::decode(frame) {
                Ok(message) => protocol.receive(from, message, cx),
                Err(_) if group != GroupId(0) => protocol.receive_embedded(input, cx),
                Err(DecodeFailure::Damaged) => {}
                Err(failure) => refused::report::<P>(from, &failure, cx.out),
            },
            Input::Timer { id: LOOPBACK } if let Some(frames) = cx.loopback.as_mut().map(std::mem::take) => {
                let messages: Vec<_> = frames.iter().map(|frame| Self::decode(frame)).collect();
                cx.out.describe_write(OWN_MESSAGES, || {
                    messages.iter().flatten().map(Self::text).collect::<Vec<_>>().join(", ")
                });
                for message in messages {
                    Self::deliver(protocol, cx.node, message, cx);
                }
            }
            Input::Timer { id } => {
                cx.timer_ids.fired(id);
                protocol.timer(id, cx);
            }
            Input::QueueRelease(release) => {
                if cx.queues.release(release) {
                    protocol.input(Input::Writable { peer: release.peer }, cx);
                }
            }
            input => protocol.input(input, cx),
        }
    }

    fn text(message: &P::Message) -> String {
        P::describe_message(message).unwrap_or_else(|| describe_with_variant(message))
    }
}

impl<P: TypedProcess> Process for Typed<P> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &input {
            (self.node, self.random) = (start.node, Random::new(&start.entropy));
            self.queues.frame_limit = start.frame_limit as usize;
        }
        if self.messaging.is_ordered {
            return self.ordered_turn(now, input, out);
        }
        let empties_queues = matches!(input, Input::EndOfBurst) && !self.has_transport;
        self.enter(now, out, |protocol, cx| Self::dispatch(protocol, input, cx));
        if empties_queues {
            self.queues.clear();
        }
    }

    fn describe_state(&self) -> Option<String> {
        self.protocol.describe_state()
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        let text = |bytes: &[u8]| Some(Self::text(&Self::decode(bytes).ok()?));
        text(frame)
            .or_else(|| LinkFrame::decode(frame)?.describe(text))
            .or_else(|| self.protocol.describe_embedded(kind, frame))
    }
}
