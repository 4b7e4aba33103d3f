//! Safe handles for RDMA: an id of the connection manager, and a reliable queue pair with its buffers.
//!
//! A peer can only fill the receive buffers that were posted, unless `sys_region.rs` registers memory for it.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::sys_memory::AlignedMemory;
use crate::sys_socket::RawAddress;
use crate::sys_verbs::{
    CompletionChannel, ConnectionParameters, Handle, MemoryRegion, QueuePairAttributes, RawConnectionId,
    RawDeviceEvent, Verbs, WorkBuffer, WorkCompletion, WorkRequest,
};
use std::ffi::c_int;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::ptr::{null, null_mut};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The size of each buffer, and so the maximum length of a message.
pub(crate) const MESSAGE: usize = 16 << 10;
/// The number of bytes up to which a send is copied into its request, if the device allows that.
const INLINE: u32 = 256;
/// The time for each step of finding a peer, in milliseconds.
const RESOLVE: c_int = 1_000;
/// An acknowledgement is awaited for 4 µs times two to this power: 67 ms.
const ACK_TIMEOUT: u8 = 14;
/// The number of retransmissions. Seven would mean no limit on soft-RoCE.
const RETRIES: u8 = 6;

// Constants of the libraries.
const PORT_SPACE_TCP: u32 = 0x106;
const OPTION_ACK_TIMEOUT: c_int = 3;
const RELIABLE_CONNECTION: u32 = 2;
pub(crate) const LOCAL_WRITE: c_int = 1;
const SEND_WITH_IMMEDIATE: u32 = 3;
pub(crate) const SEND_SIGNALED: u32 = 2;
const SEND_INLINE: u32 = 8;
const EVENT_CQ_ERROR: u32 = 0;
const EVENT_DEVICE_FATAL: u32 = 8;

/// The number of fatal asynchronous events so far. All connections of a device share one queue of events, and only one of
/// them receives each (`ibv_get_async_event(3)`). Such an event is rare, so it ends all connections that are open.
static DEVICE_FAILURES: AtomicU64 = AtomicU64::new(0);

fn succeeded(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Like [`succeeded`], for the functions that return the error's number.
fn posted(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(result.abs())) }
}

/// Like [`succeeded`], for the functions that take an event from a non-blocking descriptor. Returns whether there was one.
fn received(result: c_int) -> io::Result<bool> {
    match succeeded(result) {
        Ok(()) => Ok(true),
        Err(why) if why.kind() == io::ErrorKind::WouldBlock => Ok(false),
        Err(why) => Err(why),
    }
}

pub(crate) fn created<T>(pointer: *mut T) -> io::Result<*mut T> {
    if pointer.is_null() { Err(io::Error::last_os_error()) } else { Ok(pointer) }
}

/// Makes the open descriptor of a channel non-blocking, and returns a duplicate that a request of the ring can own.
fn watch(descriptor: c_int) -> io::Result<Rc<OwnedFd>> {
    // SAFETY: the caller's channel keeps the descriptor open during this call.
    unsafe {
        succeeded(libc::fcntl(descriptor, libc::F_SETFL, libc::O_NONBLOCK))?;
        BorrowedFd::borrow_raw(descriptor).try_clone_to_owned().map(Rc::new)
    }
}

/// What the connection manager reports.
pub(crate) enum RdmaEvent {
    /// An address or a route was resolved.
    Resolved,
    /// A peer asks a listener for a connection, with these bytes. Dropping the id rejects it.
    Request(RdmaId, Vec<u8>),
    /// The connection is open. The end that asked for it receives the bytes of the one that accepted.
    Established(Vec<u8>),
    /// Nothing listens at the address.
    Rejected,
    /// The connection is over, or cannot be made.
    Ended,
}

/// A listener or one end of a connection, with a channel of its own for its events.
pub(crate) struct RdmaId {
    pub(crate) verbs: &'static Verbs,
    channel: *mut c_int,
    raw: *mut RawConnectionId,
}

impl RdmaId {
    pub(crate) fn new(verbs: &'static Verbs) -> io::Result<Self> {
        // SAFETY: the id is created on a channel that outlasts it.
        unsafe {
            let mut id =
                RdmaId { verbs, channel: created((verbs.rdma_create_event_channel)())?, raw: null_mut() };
            succeeded((verbs.rdma_create_id)(id.channel, &raw mut id.raw, null_mut(), PORT_SPACE_TCP))?;
            Ok(id)
        }
    }

    /// Returns a descriptor that is readable when there is an event. It has to be called before [`Self::event`].
    pub(crate) fn events(&self) -> io::Result<Rc<OwnedFd>> {
        // SAFETY: a channel begins with its descriptor.
        watch(unsafe { *self.channel })
    }

    pub(crate) fn listen(&self, address: SocketAddr, backlog: usize) -> io::Result<()> {
        // SAFETY: the id is valid, and the address is copied during the call.
        unsafe {
            succeeded((self.verbs.rdma_bind_addr)(self.raw, RawAddress::from(address).parts().0))?;
            succeeded((self.verbs.rdma_listen)(self.raw, backlog as c_int))
        }
    }

    pub(crate) fn resolve_address(&self, address: SocketAddr) -> io::Result<()> {
        let address = RawAddress::from(address);
        // SAFETY: the id is valid, and the address is copied during the call.
        succeeded(unsafe { (self.verbs.rdma_resolve_addr)(self.raw, null(), address.parts().0, RESOLVE) })
    }

    pub(crate) fn resolve_route(&self) -> io::Result<()> {
        // SAFETY: the id is valid.
        succeeded(unsafe { (self.verbs.rdma_resolve_route)(self.raw, RESOLVE) })
    }

    /// Returns the local and the remote address.
    pub(crate) fn addresses(&self) -> [SocketAddr; 2] {
        // SAFETY: the id is valid, and only this thread's calls change it.
        unsafe { (*self.raw).addresses }.map(|raw| {
            let is_v6 = c_int::from(u16::from_ne_bytes([raw[0], raw[1]])) == libc::AF_INET6;
            let v6: [u8; 16] = std::array::from_fn(|index| raw[8 + index]);
            let ip = if is_v6 { IpAddr::from(v6) } else { IpAddr::from([raw[4], raw[5], raw[6], raw[7]]) };
            SocketAddr::new(ip, u16::from_be_bytes([raw[2], raw[3]]))
        })
    }

    /// Returns the next event, if there is one. A channel that cannot be read reports [`RdmaEvent::Ended`] at every call.
    pub(crate) fn event(&self) -> Option<RdmaEvent> {
        loop {
            let mut event = null_mut();
            // SAFETY: the channel is valid.
            match received(unsafe { (self.verbs.rdma_get_cm_event)(self.channel, &raw mut event) }) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(_) => return Some(RdmaEvent::Ended),
            }
            // SAFETY: the event and its private data are valid until they are acknowledged, and not used afterwards.
            let (kind, id, bytes) = unsafe {
                let ConnectionParameters { private_data, private_length, .. } = (*event).parameters;
                let bytes = match private_data.is_null() {
                    true => Vec::new(),
                    false => std::slice::from_raw_parts(private_data, private_length.into()).to_vec(),
                };
                let read = ((*event).kind, (*event).id, bytes);
                (self.verbs.rdma_ack_cm_event)(event);
                read
            };
            return Some(match kind {
                0 | 2 => RdmaEvent::Resolved,
                4 => match self.adopt(id) {
                    Some(id) => RdmaEvent::Request(id, bytes),
                    None => continue,
                },
                8 => RdmaEvent::Rejected,
                9 => RdmaEvent::Established(bytes),
                _ => RdmaEvent::Ended,
            });
        }
    }

    /// Takes the new id of a request, and moves it to a channel of its own.
    fn adopt(&self, raw: *mut RawConnectionId) -> Option<RdmaId> {
        // SAFETY: the receiver of a request owns its id. If it is not moved, dropping the handle destroys it.
        unsafe {
            let id = RdmaId { verbs: self.verbs, channel: (self.verbs.rdma_create_event_channel)(), raw };
            (!id.channel.is_null() && (self.verbs.rdma_migrate_id)(raw, id.channel) == 0).then_some(id)
        }
    }
}

impl Drop for RdmaId {
    fn drop(&mut self) {
        // SAFETY: both are owned, every event was acknowledged, and a queue pair is destroyed before its id.
        unsafe {
            if !self.raw.is_null() {
                (self.verbs.rdma_destroy_id)(self.raw);
            }
            if !self.channel.is_null() {
                (self.verbs.rdma_destroy_event_channel)(self.channel);
            }
        }
    }
}

/// A queue pair with one completion queue, and registered buffers of [`MESSAGE`] bytes each.
///
/// The device accesses the buffers at any time, so they are only copied to and from, and never borrowed.
pub(crate) struct QueuePair {
    pub(crate) id: RdmaId,
    pub(crate) domain: Handle,
    region: *mut MemoryRegion,
    channel: *mut CompletionChannel,
    queue: Handle,
    inline: usize,
    memory: AlignedMemory,
    /// [`DEVICE_FAILURES`] when it was created.
    earlier_failures: u64,
}

impl QueuePair {
    /// Creates the queue pair of an id whose route is resolved or that was requested.
    pub(crate) fn new(id: RdmaId, sends: usize, receives: usize, buffers: usize) -> io::Result<Self> {
        let (verbs, memory) = (id.verbs, AlignedMemory::new(buffers * MESSAGE));
        let (domain, region, channel, queue) = (null_mut(), null_mut(), null_mut(), null_mut());
        let earlier_failures = DEVICE_FAILURES.load(Ordering::Relaxed);
        let mut pair = QueuePair { id, domain, region, channel, queue, inline: 0, memory, earlier_failures };
        // SAFETY: each object is created from valid ones. Dropping the pair destroys those that exist, before the memory.
        unsafe {
            let context = (*pair.id.raw).verbs;
            assert!(!context.is_null(), "the id is bound to a device");
            pair.domain = created((verbs.ibv_alloc_pd)(context))?;
            pair.region = created((verbs.ibv_reg_mr)(
                pair.domain,
                pair.memory.start(),
                pair.memory.len(),
                LOCAL_WRITE,
            ))?;
            pair.channel = created((verbs.ibv_create_comp_channel)(context))?;
            let entries = (sends + receives) as c_int;
            pair.queue = created((verbs.ibv_create_cq)(context, entries, null_mut(), pair.channel, 0))?;
            // An older kernel lacks the option, and only detects a dead peer later.
            (verbs.rdma_set_option)(pair.id.raw, 0, OPTION_ACK_TIMEOUT, &ACK_TIMEOUT, 1);
        }
        let create = |inline| {
            let mut attributes = QueuePairAttributes {
                handles: [null_mut(), pair.queue, pair.queue, null_mut()],
                capacities: [sends as u32, receives as u32, 1, 1, inline],
                kind: RELIABLE_CONNECTION,
                signals_all: 0,
            };
            // SAFETY: the id, the domain and the queue are valid, and of one device.
            succeeded(unsafe { (verbs.rdma_create_qp)(pair.id.raw, pair.domain, &raw mut attributes) })
                .map(|()| inline)
        };
        // No call reports how much a device can send inline.
        pair.inline = create(INLINE).or_else(|_| create(0))? as usize;
        Ok(pair)
    }

    /// Asks for the connection, or accepts it. `greeting` goes to the other end, and `reads` is the number of one-sided
    /// reads that may be in flight.
    pub(crate) fn open(&self, is_requester: bool, greeting: &[u8], reads: u8) -> io::Result<()> {
        let parameters = ConnectionParameters {
            private_data: greeting.as_ptr(),
            private_length: greeting.len() as u8,
            reads_and_flow_control: [reads, reads, 0],
            retries: RETRIES,
            // Credits guarantee a posted receive for every message, and a one-sided write may fail.
            not_ready_retries: 0,
            shared_receive_queue: 0,
            queue_pair_number: 0,
        };
        let open = if is_requester { self.id.verbs.rdma_connect } else { self.id.verbs.rdma_accept };
        // SAFETY: the id has a queue pair, and the parameters are copied during the call.
        succeeded(unsafe { open(self.id.raw, &raw const parameters) })
    }

    pub(crate) fn disconnect(&self) {
        // SAFETY: the id is valid. The call fails harmlessly if it is not connected.
        unsafe { (self.id.verbs.rdma_disconnect)(self.id.raw) };
    }

    /// Returns a descriptor that is readable after the notification that [`Self::arm`] asks for.
    pub(crate) fn notifications(&self) -> io::Result<Rc<OwnedFd>> {
        // SAFETY: the channel is valid.
        watch(unsafe { (*self.channel).descriptor })
    }

    /// Returns a descriptor that is readable when the device has an asynchronous event. It has to be called before
    /// [`Self::take_device_events`].
    pub(crate) fn device_events(&self) -> io::Result<Rc<OwnedFd>> {
        // SAFETY: the id keeps the context of its device open.
        watch(unsafe { (*(*self.id.raw).verbs).events })
    }

    /// Takes the asynchronous events of the device, which the kernel would otherwise queue without a bound.
    ///
    /// Only a failed device or completion queue needs an action, because no completion reports it. A failed queue pair
    /// flushes its requests, and requests on a failed port time out.
    pub(crate) fn take_device_events(&self) {
        let (verbs, mut event) = (self.id.verbs, RawDeviceEvent::default());
        loop {
            // SAFETY: the id keeps the context of its device open.
            match received(unsafe { (verbs.ibv_get_async_event)((*self.id.raw).verbs, &raw mut event) }) {
                // SAFETY: each event is acknowledged once, and the object that it names cannot be destroyed until then.
                Ok(true) => unsafe { (verbs.ibv_ack_async_event)(&raw mut event) },
                Ok(false) => return,
                // The device was removed.
                Err(_) => break,
            }
            if [EVENT_CQ_ERROR, EVENT_DEVICE_FATAL].contains(&event.kind) {
                break;
            }
        }
        DEVICE_FAILURES.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether [`Self::take_device_events`] of any queue pair has met a failure since this one was created.
    pub(crate) fn has_device_failed(&self) -> bool {
        DEVICE_FAILURES.load(Ordering::Relaxed) != self.earlier_failures
    }

    /// Discards the last notification, and asks for one at the next completion.
    pub(crate) fn arm(&self) -> io::Result<()> {
        let (verbs, mut queue, mut context) = (self.id.verbs, null_mut(), null_mut());
        // SAFETY: the channel belongs to this queue alone, and every event is acknowledged at once.
        unsafe {
            if (verbs.ibv_get_cq_event)(self.channel, &raw mut queue, &raw mut context) == 0 {
                (verbs.ibv_ack_cq_events)(queue, 1);
            }
            posted(((*(*self.id.raw).verbs).req_notify_cq)(self.queue, 0))
        }
    }

    /// Takes completions, and returns their number.
    pub(crate) fn poll(&self, into: &mut [WorkCompletion]) -> io::Result<usize> {
        // SAFETY: the queue is valid, and at most as many completions are written as there is room for.
        let count =
            unsafe { ((*(*self.id.raw).verbs).poll_cq)(self.queue, into.len() as c_int, into.as_mut_ptr()) };
        usize::try_from(count).map_err(|_| io::ErrorKind::ConnectionAborted.into())
    }

    fn address(&self, buffer: usize, range: &Range<usize>) -> *mut u8 {
        assert!(buffer < self.memory.len() / MESSAGE && range.start <= range.end && range.end <= MESSAGE);
        self.memory.start().wrapping_add(buffer * MESSAGE + range.start)
    }

    /// Posts a buffer for a receive, whose completion has the buffer's number as its id.
    pub(crate) fn receive(&self, buffer: usize) -> io::Result<()> {
        self.post_request(buffer as u64, self.buffer(buffer, MESSAGE), None)
    }

    /// Copies a message into a buffer and sends it. Only a send with an `id` has a completion, unless it fails.
    pub(crate) fn send(
        &self,
        buffer: usize,
        message: &[u8],
        immediate: [u8; 4],
        id: Option<u64>,
    ) -> io::Result<()> {
        // SAFETY: the range was checked, and no reference to the buffers exists.
        unsafe {
            self.address(buffer, &(0..message.len()))
                .copy_from_nonoverlapping(message.as_ptr(), message.len())
        };
        let flags = if id.is_some() { SEND_SIGNALED } else { 0 }
            | if (1..=self.inline).contains(&message.len()) { SEND_INLINE } else { 0 };
        let send = (SEND_WITH_IMMEDIATE, flags, immediate, [0; 2]);
        self.post_request(id.unwrap_or(u64::MAX), self.buffer(buffer, message.len()), Some(send))
    }

    /// The first `length` bytes of a buffer.
    pub(crate) fn buffer(&self, buffer: usize, length: usize) -> WorkBuffer {
        // SAFETY: the region is valid.
        let local_key = unsafe { (*self.region).local_key };
        WorkBuffer { address: self.address(buffer, &(0..length)), length: length as u32, local_key }
    }

    /// Posts a receive, or a request with an operation, flags, immediate data and the peer's address and key.
    pub(crate) fn post_request(
        &self,
        id: u64,
        mut part: WorkBuffer,
        send: Option<(u32, u32, [u8; 4], [u64; 2])>,
    ) -> io::Result<()> {
        let ((operation, flags, immediate, remote), mut refused) = (send.unwrap_or_default(), null_mut());
        let buffer_count = (part.length > 0).into();
        let (next, buffers, unused) = (null_mut(), &raw mut part, [0; 9]);
        let mut request =
            WorkRequest { id, next, buffers, buffer_count, operation, flags, immediate, remote, unused };
        // SAFETY: the request is copied during the call, and the card accesses only memory that is registered.
        unsafe {
            let context = (*self.id.raw).verbs;
            let post = if send.is_some() { (*context).post_send } else { (*context).post_recv };
            posted(post((*self.id.raw).queue_pair, &raw mut request, &raw mut refused))
        }
    }

    /// Appends a part of a buffer whose receive has completed.
    pub(crate) fn read(&self, buffer: usize, range: Range<usize>, into: &mut Vec<u8>) {
        let from = self.address(buffer, &range);
        into.reserve(range.len());
        // SAFETY: the range was checked, the memory is initialised, and the vector has room for it.
        unsafe {
            from.copy_to_nonoverlapping(into.as_mut_ptr().add(into.len()), range.len());
            into.set_len(into.len() + range.len());
        }
    }
}

impl Drop for QueuePair {
    fn drop(&mut self) {
        let verbs = self.id.verbs;
        // SAFETY: each object that exists is destroyed once, after those that use it. The device then no longer
        // accesses the memory, which is freed afterwards.
        unsafe {
            if !(*self.id.raw).queue_pair.is_null() {
                (verbs.rdma_destroy_qp)(self.id.raw);
            }
            if !self.queue.is_null() {
                (verbs.ibv_destroy_cq)(self.queue);
            }
            if !self.channel.is_null() {
                (verbs.ibv_destroy_comp_channel)(self.channel);
            }
            if !self.region.is_null() {
                (verbs.ibv_dereg_mr)(self.region);
            }
            if !self.domain.is_null() {
                (verbs.ibv_dealloc_pd)(self.domain);
            }
        }
    }
}
