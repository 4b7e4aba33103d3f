//! The interface to the outside world, which the simulated world and a real machine both implement.
//!
//! A [`Runtime`] belongs to one node and one thread. Protocols do not use it directly: [`drive`](drive::drive) feeds a
//! [`Process`](seedfast_boundary::Process) from it, one burst at a time. Other code (a server's connections, an operator's
//! endpoint, a client) is async and generic over it. `seedfast-runtime-sim` and `seedfast-runtime-real` implement it,
//! and the same conformance suite runs against both.
//!
//! Functions that are called once per message or per write are plain or `poll_` functions, work on batches, and do not
//! allocate; `async fn` is used where calls are rare. Nothing here is `Send`: a node's tasks share its thread, so state
//! that two of them share needs no lock, and the runtime alone decides which task runs next.

pub mod clients;
pub mod drive;
mod error;
pub mod race;
mod responses;
mod timers;

pub use error::Error;

use crate::buffer::Buffer;
use crate::id::{ClusterId, GroupId, Kind, NodeId, ObservationKind, OperationId, PeerSet};
use crate::input::Input;
use crate::outbox::Outbox;
use crate::output::Output;
use crate::storage::{Chain, Durability, Geometry, Range};
use crate::time::{Instant, Now};
use alloc::string::String;
use alloc::vec::Vec;
use core::future::{Future, poll_fn};
use core::task::{Context, Poll, Waker};

/// A node's interface to the outside world. A clone is another handle to the same runtime.
///
/// ```
/// # use seedfast_runtime::runtime::{Error, Runtime, accept, write_all};
/// /// Greets each connection, in the simulator and on a real machine.
/// async fn greet(runtime: impl Runtime, address: &str) -> Result<(), Error> {
///     let mut listener = runtime.listen(address).await?;
///     loop {
///         let mut stream = accept(&mut listener).await?;
///         // A client that has gone does not stop the server.
///         _ = write_all(&mut stream, b"hello").await;
///     }
/// }
/// ```
pub trait Runtime: Clone + 'static {
    /// See [`Alarm`].
    type Alarm: Alarm;
    /// See [`Task`].
    type Task: Task;
    /// See [`Endpoint`].
    type Endpoint: Endpoint;
    /// See [`Device`].
    type Device: Device;
    /// See [`Listener`].
    type Listener: Listener<Stream = Self::Stream>;
    /// See [`Stream`].
    type Stream: Stream;

    /// Returns the current readings of both clocks of this node.
    fn now(&self) -> Now;

    /// Returns fresh random bytes: unpredictable on a real machine, derived from the seed in the simulated world.
    fn entropy(&self) -> [u8; 32];

    /// Returns a number below `of`, which decides the order in which several ready things are served. The simulated
    /// world draws it at random, so that every order is explored; a real machine takes turns, so that none starves.
    fn choose(&self, _of: usize) -> usize {
        0
    }

    /// Creates an alarm that is not set.
    fn alarm(&self) -> Self::Alarm;

    /// Spawns a task on this thread. It does not run before the caller next waits.
    fn spawn(&self, task: impl Future<Output = ()> + 'static) -> Self::Task;

    /// Joins the network of replicas.
    ///
    /// # Errors
    /// The node's address cannot be listened on, or is invalid.
    fn endpoint(&self, membership: Membership) -> impl Future<Output = Result<Self::Endpoint, Error>>;

    /// Opens a device by its name in this runtime (a path, for example), for the exclusive use of this node.
    ///
    /// # Errors
    /// The device does not exist, another process uses it, or this machine does not support it.
    fn device(&self, name: &str) -> impl Future<Output = Result<Self::Device, Error>>;

    /// Listens for byte streams at `address`.
    ///
    /// # Errors
    /// The address is in use or invalid.
    fn listen(&self, address: &str) -> impl Future<Output = Result<Self::Listener, Error>>;

    /// Opens a byte stream to `address`.
    ///
    /// # Errors
    /// No listener is there, or the address does not respond.
    fn connect(&self, address: &str) -> impl Future<Output = Result<Self::Stream, Error>>;

    /// Whether observations are passed on to the oracles. This is the case only in the simulated world.
    fn observing(&self) -> bool {
        false
    }

    /// Passes an observation on to the oracles, if there are any.
    fn observe(&self, _kind: ObservationKind, _bytes: &[u8]) {}

    /// Sleeps until the monotonic clock reads `until`. Returns at once if it does already.
    fn sleep(&self, until: Instant) -> impl Future<Output = ()> + 'static {
        let mut alarm = self.alarm();
        alarm.set(Some(until));
        async move { poll_fn(|cx| alarm.poll_due(cx)).await }
    }
}

/// A timer that can be set any number of times.
pub trait Alarm: 'static {
    /// Sets the instant on the monotonic clock, replacing the former one; `None` turns the alarm off.
    fn set(&mut self, at: Option<Instant>);

    /// Ready once the instant has come; this turns the alarm off. Never ready early, and pending while the alarm is not
    /// set.
    fn poll_due(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

/// The handle of a spawned task. Dropping it does not cancel the task.
pub trait Task: 'static {
    /// Whether the task has ended, by itself or by [`cancel`](Self::cancel).
    fn is_finished(&self) -> bool;

    /// Cancels the task: its future is dropped before it runs again. Operations that it has started may still take
    /// effect.
    fn cancel(self);
}

/// The network of replicas that an endpoint joins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The cluster of this node. Frames of other clusters are refused and counted.
    pub cluster: ClusterId,
    /// The id of this node.
    pub me: NodeId,
    /// The id and the address of every member, including this node.
    pub members: Vec<(NodeId, String)>,
}

/// Exchanges messages between replicas. Messages may be lost, delayed, duplicated and reordered. Sending never blocks,
/// and the bytes buffered for each peer are bounded: what does not fit is dropped, and [`Input::Writable`] follows once
/// there is room again. A slow peer does not delay the messages to another.
pub trait Endpoint: 'static {
    /// Maximum length of a frame in bytes.
    fn frame_limit(&self) -> u32;

    /// Sends one frame to every member of `to` except this node.
    fn send(&mut self, to: PeerSet, kind: Kind, group: GroupId, frame: Buffer);

    /// Appends at most `most` inputs, [`Input::Receive`] and [`Input::Writable`], in the order of their arrival;
    /// pending if there is none.
    fn poll_receive(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()>;

    /// Sets the address of a peer, in the form used in [`Membership`], or removes the peer if `address` is `None`.
    /// A `#` ends the address; applications may keep their own data about the peer after it.
    fn peer(&mut self, node: NodeId, address: Option<&[u8]>);

    /// The address of a peer, if it has one.
    fn address_of(&self, node: NodeId) -> Option<String>;

    /// Returns the buffers of sent frames to `out`, so that they are reused.
    fn reclaim(&mut self, out: &mut Outbox);
}

/// A storage device with the semantics of [`seedfast_boundary::storage`].
pub trait Device: 'static {
    /// The geometry of the device.
    fn geometry(&self) -> Geometry;

    /// Maximum number of submissions and reads in flight.
    fn queue_depth(&self) -> u32;

    /// Submits a chain. [`Input::Completed`] reports its end.
    fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability);

    /// Starts a read. [`Input::Completed`] reports its end.
    fn read(&mut self, op: OperationId, range: Range);

    /// Carries out a grant, a revocation or a remote write, and returns whether this device supports them. `address_of`
    /// returns the address of a peer.
    fn one_sided(&mut self, _output: &Output, _address_of: &dyn Fn(NodeId) -> Option<String>) -> bool {
        false
    }

    /// Appends at most `most` inputs ([`Input::Completed`], [`Input::Landed`]); pending if there is none.
    fn poll_completed(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()>;

    /// Returns the chains and buffers of completed writes to `out`, so that they are reused.
    fn reclaim(&mut self, out: &mut Outbox);
}

/// Accepts byte streams.
pub trait Listener: 'static {
    /// The type of the accepted streams.
    type Stream: Stream;

    /// The address that the listener is bound to, for clients on the same network. If port 0 was requested, it contains
    /// the port that was chosen.
    fn address(&self) -> String;

    /// Accepts the next stream.
    ///
    /// # Errors
    /// The machine cannot accept a stream now (it is out of file descriptors, for example), but may later.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<Result<Self::Stream, Error>>;
}

/// The addresses of a stream's two ends, for lists of connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ends {
    /// The address of the other end.
    pub peer: String,
    /// The address of this end.
    pub local: String,
    /// The file descriptor of the socket.
    pub descriptor: i32,
}

/// A bidirectional stream of bytes, ordered in each direction. Written bytes can be lost only if the stream breaks.
pub trait Stream: 'static {
    /// Appends received bytes, at least one and at most `most`; returns `Ok(0)` once the other end has closed its half.
    ///
    /// # Errors
    /// The stream is broken.
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>>;

    /// Number of bytes that this end has received and keeps in memory, because not all of them were read.
    fn unread(&self) -> usize {
        0
    }

    /// Takes all of `bytes` to be sent in order, and leaves the vector empty (possibly another vector, with capacity).
    /// It never blocks: callers that write large amounts must wait for [`poll_flush`](Self::poll_flush) in between.
    fn write(&mut self, bytes: &mut Vec<u8>);

    /// Number of written bytes that the network has not accepted yet.
    fn backlog(&self) -> usize;

    /// Ready once the network has accepted everything written.
    ///
    /// # Errors
    /// The stream is broken. How much of the written data the other end received is unknown.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>>;

    /// Closes this half after everything written so far; reading is still possible.
    fn close(&mut self);

    /// Breaks the stream and releases what was written but not sent. Without this call, a dropped stream may hold it
    /// for a while, until it is sent.
    fn abort(&mut self) {}

    /// Aborts the stream of a client that is evicted for lack of memory, which a runtime may take time to reclaim.
    #[doc(hidden)]
    fn abort_for_memory(&mut self) {
        self.abort();
    }

    /// Returns how the stream's own handshake has failed, if the stream has ended during one.
    #[doc(hidden)]
    fn handshake_failure(&self) -> Option<crate::DialFailure> {
        None
    }

    /// Returns the addresses of both ends, if the runtime has addresses.
    fn ends(&self) -> Option<Ends> {
        None
    }
}

/// Stores the waker of the task that polled last. A `poll_` function calls this before it returns `Pending`.
#[inline]
pub fn remember(waker: &mut Option<Waker>, cx: &Context<'_>) {
    match waker {
        Some(known) if known.will_wake(cx.waker()) => {}
        _ => *waker = Some(cx.waker().clone()),
    }
}

/// Reads once: see [`Stream::poll_read`].
///
/// # Errors
/// The stream is broken.
pub async fn read(stream: &mut impl Stream, into: &mut Vec<u8>, most: usize) -> Result<usize, Error> {
    poll_fn(|cx| stream.poll_read(cx, into, most)).await
}

/// Writes `bytes` and waits until the network has accepted them.
///
/// # Errors
/// The stream is broken.
pub async fn write_all(stream: &mut impl Stream, bytes: &[u8]) -> Result<(), Error> {
    let mut bytes = bytes.to_vec();
    stream.write(&mut bytes);
    poll_fn(|cx| stream.poll_flush(cx)).await
}

/// Accepts the next stream: see [`Listener::poll_accept`].
///
/// # Errors
/// The machine cannot accept a stream now.
pub async fn accept<L: Listener>(listener: &mut L) -> Result<L::Stream, Error> {
    poll_fn(|cx| listener.poll_accept(cx)).await
}
