//! Byte streams over RDMA (`docs/operating/rdma.md`): one reliable connection each, with two-sided sends and pre-posted receives.
//! One-sided writes have connections of their own (`grant.rs`, `writer.rs`), which the same listener accepts.
//!
//! The connection manager finds the device and the route from an IP address. Its ports are separate from those of TCP,
//! so that one address can have a listener of each kind.

mod credits;
mod grant;
mod relisten;
mod stream;
mod writer;

pub(crate) use grant::{GrantConnection, OpenGrant};
pub(crate) use stream::RdmaStream;
pub(crate) use writer::{QueuedWrite, RegionWriter};

use crate::connect::{OneShot, explain};
use crate::executor::TaskId;
use crate::machine::Machine;
use crate::runtime::RealRuntime;
use crate::sys_rdma::{QueuePair, RdmaEvent, RdmaId};
use crate::sys_ring::RingRequest;
use crate::sys_verbs::{self, Verbs};
use seedfast_boundary::{Duration, Input, Instant};
use seedfast_runtime::runtime::{Error, remember};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// The beginning of an address that is reached over RDMA, as in `rdma:10.0.0.1:7101`.
pub const RDMA_PREFIX: &str = "rdma:";
/// Maximum number of connections that wait to be accepted. Each holds two megabytes of locked memory.
const MOST_WAITING: usize = 32;
/// Maximum number of one-sided reads in flight on a connection. Every card supports this many.
const READS: u8 = 4;
/// With busy polling, the time after the last completion from which a task waits for a notification instead.
const SPIN: Duration = Duration::from_millis(1);
/// The interval at which a listener whose device was removed tries to listen again.
const RELISTEN: Duration = Duration::from_secs(1);
/// How long a listener rejects streams after a refused send. It covers the next dial of each peer. Without an end, nodes
/// that have each had one refusal would reject each other for ever.
const REJECTION_PERIOD: Duration = Duration::from_secs(10);

/// What the RDMA connections of a runtime have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RdmaCounters {
    /// Number of streams that are open now.
    pub connections: u64,
    /// Number of messages sent, including the empty ones that return credits.
    pub sends: u64,
    /// Number of completions of sends.
    pub send_completions: u64,
    /// Number of completions of receives.
    pub receive_completions: u64,
    /// Number of one-sided writes that completed as durable. Each has one completion here, and none at the peer.
    pub durable_writes: u64,
    /// Number of those that completed as volatile.
    pub volatile_writes: u64,
    /// Number of one-sided writes of peers that woke this process.
    pub region_wakeups: u64,
}

/// Checks that this machine has what RDMA needs.
///
/// # Errors
/// [`Error::Unsupported`] names the library or the device that is missing.
pub fn check_rdma() -> Result<(), Error> {
    verbs().map(drop)
}

/// Whether the library for RDMA is installed. A device may still be missing, and appear later.
pub fn has_rdma_library() -> bool {
    sys_verbs::library().is_some()
}

fn verbs() -> Result<&'static Verbs, Error> {
    sys_verbs::load().map_err(|why| Error::Unsupported(why.into()))
}

fn explain_rdma(address: &str, why: &io::Error) -> Error {
    match why.raw_os_error() {
        Some(libc::ENODEV) => {
            Error::Unsupported(format!("no RDMA device of this machine leads to {address}"))
        }
        Some(libc::ENOMEM) => {
            Error::Exhausted(format!("no memory can be locked for RDMA to {address}: raise `ulimit -l`"))
        }
        _ => explain(address, why),
    }
}

/// Waits until a descriptor is readable, any number of times.
struct Readiness {
    descriptor: Rc<OwnedFd>,
    request: Option<OneShot>,
}

impl Readiness {
    fn new(descriptor: Rc<OwnedFd>) -> Self {
        Readiness { descriptor, request: None }
    }

    fn poll(&mut self, machine: &Rc<Machine>, cx: &Context<'_>) -> Poll<()> {
        let readable = || RingRequest::Readable { descriptor: self.descriptor.clone() };
        let result = self.request.get_or_insert_with(|| OneShot::new(machine, readable())).poll(cx);
        result.map(|_| self.request = None)
    }

    async fn next_event(&mut self, machine: &Rc<Machine>, id: &RdmaId) -> RdmaEvent {
        loop {
            match id.event() {
                Some(event) => return event,
                None => poll_fn(|cx| self.poll(machine, cx)).await,
            }
        }
    }
}

/// Wakes the task of a queue pair when there are events or completions.
struct CompletionWatch {
    machine: Rc<Machine>,
    events: Readiness,
    device_events: Readiness,
    notifications: Readiness,
    is_armed: bool,
    /// When the last completion was taken.
    active: Instant,
}

impl CompletionWatch {
    fn new(machine: &Rc<Machine>, pair: &QueuePair) -> io::Result<Self> {
        Ok(CompletionWatch {
            machine: machine.clone(),
            events: Readiness::new(pair.id.events()?),
            device_events: Readiness::new(pair.device_events()?),
            notifications: Readiness::new(pair.notifications()?),
            is_armed: false,
            active: machine.monotonic(),
        })
    }

    fn saw_completion(&mut self) {
        self.active = self.machine.monotonic();
    }

    /// Passes the events to `handle`, and asks to be woken for the next completion. Returns false if that fails, if the
    /// device has failed, or if `handle` returned false. A notification is only for later completions, so the caller polls
    /// the queue afterwards.
    fn poll(
        &mut self,
        pair: &QueuePair,
        cx: &Context<'_>,
        mut handle: impl FnMut(RdmaEvent) -> bool,
    ) -> bool {
        let machine = &self.machine;
        while self.device_events.poll(machine, cx).is_ready() {
            pair.take_device_events();
        }
        let mut is_open = !pair.has_device_failed();
        while self.events.poll(machine, cx).is_ready() {
            while is_open && let Some(event) = pair.id.event() {
                is_open &= handle(event);
            }
        }
        while self.is_armed && self.notifications.poll(machine, cx).is_ready() {
            self.is_armed = false;
        }
        if machine.options.busy && machine.monotonic() < self.active + SPIN {
            cx.waker().wake_by_ref();
        } else if !std::mem::replace(&mut self.is_armed, true) {
            is_open &= pair.arm().is_ok();
            let _ = self.notifications.poll(machine, cx);
        }
        is_open
    }
}

/// The completions of one-sided operations and the writes of peers, until the driver collects them.
#[derive(Default)]
pub(crate) struct OneSidedInputs(RefCell<(VecDeque<Input>, Option<Waker>)>);

impl OneSidedInputs {
    pub(crate) fn push(&self, input: Input) {
        let (inputs, waker) = &mut *self.0.borrow_mut();
        inputs.push_back(input);
        waker.take().into_iter().for_each(Waker::wake);
    }

    pub(crate) fn poll(&self, cx: &Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        let (inputs, waker) = &mut *self.0.borrow_mut();
        if inputs.is_empty() {
            remember(waker, cx);
            return Poll::Pending;
        }
        into.extend(inputs.drain(..inputs.len().min(most)));
        Poll::Ready(())
    }
}

/// Returns an id with the route to the first address behind `address`.
async fn resolve(machine: &Rc<Machine>, address: &str) -> Result<RdmaId, Error> {
    let (verbs, places) = (verbs()?, machine.lookups.resolve(address).await?);
    let routed = async {
        let id = RdmaId::new(verbs)?;
        let mut events = Readiness::new(id.events()?);
        let resolved = |event| match event {
            RdmaEvent::Resolved => Ok(()),
            _ => Err(io::Error::from(io::ErrorKind::HostUnreachable)),
        };
        id.resolve_address(places[0])?;
        resolved(events.next_event(machine, &id).await)?;
        id.resolve_route()?;
        resolved(events.next_event(machine, &id).await).map(|()| id)
    };
    routed.await.map_err(|why| explain_rdma(address, &why))
}

/// Opens a stream to the first address behind `address`, and checks that the device can send on it.
pub(crate) async fn connect(machine: &Rc<Machine>, address: &str) -> Result<RdmaStream, Error> {
    let id = resolve(machine, address).await?;
    let connected = async {
        let stream = RdmaStream::open(machine, id, true)?;
        poll_fn(|cx| stream.poll_established(cx)).await.map(|()| stream)
    };
    connected.await.map_err(|why| explain_rdma(&[RDMA_PREFIX, address].concat(), &why))
}

fn accepts_streams(send_refused_at: Option<Instant>, now: Instant) -> bool {
    send_refused_at.is_none_or(|at| at + REJECTION_PERIOD < now)
}

#[derive(Default)]
struct AcceptQueue {
    streams: VecDeque<RdmaStream>,
    waker: Option<Waker>,
}

/// A listener. Like the kernel for TCP, a task accepts connections before they are asked for.
pub(crate) struct RdmaListener {
    machine: Rc<Machine>,
    task: TaskId,
    queue: Rc<RefCell<AcceptQueue>>,
    pub(crate) address: String,
}

impl RdmaListener {
    pub(crate) async fn open(machine: &Rc<Machine>, address: &str) -> Result<Self, Error> {
        let (verbs, places) = (verbs()?, machine.lookups.resolve(address).await?);
        let listen = move |place| -> io::Result<(Readiness, RdmaId)> {
            let id = RdmaId::new(verbs)?;
            id.listen(place, MOST_WAITING)?;
            Ok((Readiness::new(id.events()?), id))
        };
        let first = listen(places[0]).map_err(|why| explain_rdma(address, &why))?;
        let bound = first.1.addresses()[0];
        let address = format!("{RDMA_PREFIX}{bound}");
        let queue = Rc::<RefCell<AcceptQueue>>::default();
        let (host, accepted) = (machine.clone(), queue.clone());
        let task = machine.spawn(Box::pin(async move {
            let next_event =
                async |(events, id): &mut (Readiness, RdmaId)| events.next_event(&host, id).await;
            // A request that cannot be served is rejected, and its sender reports that.
            let accept = |request, greeting: Vec<u8>| {
                if let Some(region) = greeting.strip_prefix(grant::PROTOCOL) {
                    let _ = grant::accept(&host, request, region);
                } else if greeting.starts_with(stream::PROTOCOL)
                    // The requester cannot see that this end refuses to send, but it falls back after a rejection.
                    && accepts_streams(host.send_refused_at.get(), host.monotonic())
                    && accepted.borrow().streams.len() < MOST_WAITING
                    && let Ok(stream) = RdmaStream::open(&host, request, false)
                {
                    let mut queue = accepted.borrow_mut();
                    queue.streams.push_back(stream);
                    queue.waker.take().into_iter().for_each(Waker::wake);
                }
            };
            let runtime = RealRuntime { machine: host.clone() };
            relisten::serve(runtime, RELISTEN, first, || listen(bound), next_event, accept).await;
        }));
        Ok(RdmaListener { machine: machine.clone(), task, queue, address })
    }

    pub(crate) fn poll_accept(&mut self, cx: &Context<'_>) -> Poll<RdmaStream> {
        let mut queue = self.queue.borrow_mut();
        remember(&mut queue.waker, cx);
        queue.streams.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for RdmaListener {
    fn drop(&mut self) {
        self.machine.end(self.task);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_send_rejects_streams_only_for_a_while() {
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        assert!(accepts_streams(None, at(0)));
        assert_eq!([5, 15, 16].map(|now| accepts_streams(Some(at(5)), at(now))), [false, false, true]);
    }
}
