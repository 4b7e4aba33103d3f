//! The table of file descriptors, and the open objects that they refer to.

mod buffers;
pub(super) mod control;
pub(super) mod counter;
mod describe;
mod lifetime;
pub(super) mod pipes;
pub(super) mod splice;
pub(super) mod transfer;

pub(super) use buffers::IoBuffers;

use super::CallResult;
use super::CallStop::Errno;
use super::console::ConsoleKind;
use super::files::OpenInode;
use super::network::SocketObject;
use super::poll::EpollObject;
use super::ring::RingObject;
use super::unix::{UnixDirectory, UnixSocket};
use super::waits::{QueuedThread, WaitQueue, Wakeups};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::{Awaited, Caller};
use libc::*;
use seedfast_sim::BTreeMap;

/// The kernel's `O_LARGEFILE`, which `open` always adds. libc defines that name as 0.
const LARGE_FILE: i32 = 0o100_000;

pub(super) enum ObjectKind {
    Console(ConsoleKind),
    Null,
    /// `/dev/zero`, or `/dev/full`.
    Zero {
        is_full: bool,
    },
    Random,
    File(OpenInode),
    Socket(SocketObject),
    Unix(Box<UnixSocket>),
    Netlink(Box<super::netlink::NetlinkSocket>),
    Pipe(pipes::PipeEnd),
    Terminal(super::terminals::TerminalEnd),
    Counter(counter::EventCounter),
    /// A `timerfd`.
    Timer(super::time::Countdown),
    /// A `signalfd` for a set of signals.
    Signals(u64),
    /// A `pidfd` for the process with this id.
    Process(i32),
    Watcher(Box<super::files::FileWatcher>),
    Epoll(EpollObject),
    Ring(Box<RingObject>),
}

impl ObjectKind {
    pub(super) fn is_socket(&self) -> bool {
        matches!(self, Self::Socket(_) | Self::Unix(_) | Self::Netlink(_))
    }

    /// Whether Linux gives it an anonymous inode.
    fn is_anonymous(&self) -> bool {
        matches!(
            self,
            Self::Counter(_)
                | Self::Timer { .. }
                | Self::Signals(_)
                | Self::Process(_)
                | Self::Watcher(_)
                | Self::Epoll(_)
                | Self::Ring(_)
        )
    }

    /// Whether programs see it as a pipe. The output of a program is one, as under a supervisor.
    fn is_pipe(&self) -> bool {
        matches!(self, Self::Pipe(_) | Self::Console(_))
    }

    /// Whether it has offsets. Such an object is always ready.
    pub(super) fn is_seekable(&self) -> bool {
        !(self.is_socket() || self.is_anonymous() || self.is_pipe() || matches!(self, Self::Terminal(_)))
    }
}

/// What POSIX calls an open file description. Duplicates of a descriptor share it.
pub(super) struct OpenObject {
    pub(super) kind: ObjectKind,
    /// The access mode and the status flags, except `O_NONBLOCK`.
    pub(super) flags: i32,
    pub(super) is_nonblocking: bool,
    /// Counts the events that every edge-triggered watch reports.
    pub(super) edges: u64,
    /// The sequence numbers of the last wake-ups of readers and of writers.
    pub(super) woken: [u64; 2],
    /// Number of descriptors, operations of rings and messages that refer to it.
    pub(super) references: u32,
    /// The process that opened it.
    pub(super) creator: i32,
    waiters: WaitQueue,
    /// The instances of `epoll` that watch it, once for each watch.
    watched_by: Vec<ObjectId>,
}

impl OpenObject {
    #[inline]
    pub(super) fn is_readable(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_RDONLY | O_RDWR)
    }

    #[inline]
    pub(super) fn is_writable(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_WRONLY | O_RDWR)
    }
}

#[derive(Clone, Copy)]
pub(super) struct DescriptorEntry {
    pub(super) object: ObjectId,
    pub(super) closes_on_exec: bool,
    /// Whether the object was opened with `O_PATH`.
    is_path: bool,
}

/// The references of one process to open objects.
#[derive(Default)]
pub(super) struct ProcessDescriptors {
    descriptors: Vec<Option<DescriptorEntry>>,
    /// All descriptors below this one are open.
    first_free: usize,
    /// The rings that threads have registered, by thread and index.
    pub(super) registered_rings: BTreeMap<(usize, u32), ObjectId>,
    /// The objects that the waiting calls of an executable [hold](ObjectTable::hold). Those of a function end with its node.
    held: Vec<ObjectId>,
}

#[derive(Default)]
pub(super) struct ObjectTable {
    pub(super) objects: Vec<Option<OpenObject>>,
    pub(super) unix_sockets: UnixDirectory,
    /// Who receives `SIGIO` for an object.
    pub(super) owners: BTreeMap<ObjectId, super::signals::notification::ObjectOwner>,

    /// The timers, rings and descriptors of processes, which become ready without a call on them.
    pub(super) active: Vec<ObjectId>,
    /// The last sequence number. They order the events that `epoll` reports.
    pub(super) sequence: u64,
    pub(super) wakeups: Wakeups,
    pub(super) aio: super::aio::AioTable,
}

impl ProcessDescriptors {
    #[inline]
    pub(super) fn entry(&self, fd: i32) -> CallResult<DescriptorEntry> {
        self.descriptors.get(fd as usize).copied().flatten().ok_or(Errno(EBADF))
    }

    pub(super) fn open(&self) -> impl Iterator<Item = (i32, ObjectId)> {
        (0..).zip(&self.descriptors).filter_map(|(fd, entry)| Some((fd, (*entry)?.object)))
    }

    /// The number of descriptors for which Linux would have allocated room.
    pub(super) fn capacity(&self) -> usize {
        self.descriptors.len().next_power_of_two().max(64)
    }
}

impl ObjectTable {
    #[inline]
    pub(super) fn get(&mut self, id: ObjectId) -> CallResult<&mut OpenObject> {
        self.objects.get_mut(id).and_then(Option::as_mut).ok_or(Errno(EBADF))
    }

    #[inline]
    pub(super) fn peek(&self, id: ObjectId) -> Option<&OpenObject> {
        self.objects.get(id)?.as_ref()
    }

    pub(super) fn next_id(&self) -> ObjectId {
        self.objects.len()
    }

    /// Notes an event that concerns every watch of an object, if that still exists.
    #[inline]
    pub(super) fn edge(&mut self, id: ObjectId) {
        if let Ok(object) = self.get(id) {
            object.edges += 1;
        }
        self.wake(id, READABLE | WRITABLE);
    }

    /// Notes an event that concerns the watches of an object for [`READABLE`], for [`WRITABLE`], or for either.
    #[inline]
    pub(super) fn wake(&mut self, id: ObjectId, events: u32) {
        let sequence = self.next_sequence();
        if let Ok(OpenObject { woken: [readers, writers], .. }) = self.get(id) {
            if events & READABLE != 0 {
                *readers = sequence;
            }
            if events & WRITABLE != 0 {
                *writers = sequence;
            }
        }
        self.notify(Awaited::Object(id));
    }

    /// Adds a reference to an object.
    pub(super) fn retain(&mut self, id: ObjectId) {
        if let Ok(object) = self.get(id) {
            object.references += 1;
        }
    }

    /// Creates an object with the flags of `open`, and returns its descriptor.
    pub(super) fn open(&mut self, caller: &mut Caller, kind: ObjectKind, flags: i32) -> CallResult {
        caller.check_free_descriptor()?;
        let id = self.create(caller, kind, flags);
        self.add_descriptor(caller, id, 0, flags & O_CLOEXEC != 0)
    }

    /// Creates an object to which nothing refers yet.
    pub(super) fn create(&mut self, caller: &Caller, kind: ObjectKind, flags: i32) -> ObjectId {
        let id = self.next_id();
        if matches!(kind, ObjectKind::Timer { .. } | ObjectKind::Process(_) | ObjectKind::Ring(_)) {
            self.active.push(id);
        }
        let status = flags & !(O_CREAT | O_EXCL | O_NOCTTY | O_TRUNC | O_CLOEXEC | O_NONBLOCK);
        let status = match &kind {
            kind if kind.is_socket() || kind.is_anonymous() => O_RDWR,
            _ if flags & O_PATH != 0 => flags & (O_PATH | O_DIRECTORY | O_NOFOLLOW),
            kind if kind.is_pipe() => status,
            _ => status | LARGE_FILE,
        };
        let is_nonblocking = flags & O_NONBLOCK != 0;
        self.objects.push(Some(OpenObject {
            kind,
            flags: status,
            is_nonblocking,
            edges: 0,
            woken: [0; 2],
            references: 0,
            waiters: WaitQueue::default(),
            watched_by: Vec::new(),
            creator: caller.process.attributes.ids.own,
        }));
        id
    }

    /// Makes the first free descriptor from `lowest` on refer to an object.
    pub(super) fn add_descriptor(
        &mut self,
        caller: &mut Caller,
        object: ObjectId,
        lowest: usize,
        closes_on_exec: bool,
    ) -> CallResult {
        let (fd, is_path) = (caller.free_descriptor(lowest)?, self.get(object)?.flags & O_PATH != 0);
        let table = &mut caller.process.descriptors;
        table.descriptors.resize(table.descriptors.len().max(fd + 1), None);
        table.descriptors[fd] = Some(DescriptorEntry { object, closes_on_exec, is_path });
        if lowest <= table.first_free {
            table.first_free = fd + 1;
        }
        self.retain(object);
        Ok(fd as i64)
    }

    /// Keeps an object open until the call ends. As in Linux, a waiting call is not affected if `fd` is closed.
    #[inline]
    pub(super) fn hold(&mut self, caller: &mut Caller, fd: Option<i32>, id: ObjectId) {
        if caller.call.held.is_none() {
            caller.call.held = Some((fd, id));
            if caller.process.space.has_own_runtime() {
                caller.process.descriptors.held.push(id);
            }
            self.retain(id);
        }
    }

    /// Lets the calls that await an event be attempted again.
    #[inline]
    pub(super) fn notify(&mut self, event: Awaited) {
        match event {
            Awaited::Object(id) => self.notify_object(id),
            event => self.wakeups.notify(event),
        }
    }

    /// Wakes the waiters of an object and of the instances of `epoll` that watch it, which form no cycle.
    fn notify_object(&mut self, id: ObjectId) {
        let Some(Some(object)) = self.objects.get_mut(id) else { return };
        self.wakeups.wake_all(&mut object.waiters);
        let mut index = 0;
        while let Some(&epoll) = self.peek(id).and_then(|object| object.watched_by.get(index)) {
            if let Ok(OpenObject { kind: ObjectKind::Epoll(instance), .. }) = self.get(epoll) {
                instance.add_candidate(id);
            }
            self.notify_object(epoll);
            index += 1;
        }
    }

    /// Notes that an instance of `epoll` has begun or ceased to watch an object.
    pub(super) fn set_watched(&mut self, id: ObjectId, epoll: ObjectId, is_watched: bool) {
        let Ok(OpenObject { watched_by, .. }) = self.get(id) else { return };
        if is_watched {
            watched_by.push(epoll);
        } else if let Some(index) = watched_by.iter().position(|watcher| *watcher == epoll) {
            watched_by.swap_remove(index);
        }
    }

    /// Lets a thread wait for the next change of an object.
    #[inline]
    pub(super) fn join(&mut self, id: ObjectId, waiter: QueuedThread) {
        if let Ok(object) = self.get(id) {
            object.waiters.join(waiter);
        }
    }

    #[inline]
    pub(super) fn next_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }
}

impl Caller {
    #[inline]
    pub(super) fn object_id(&self, fd: i32) -> CallResult<ObjectId> {
        if let Some((Some(named), id)) = self.call.held
            && named == fd
        {
            return Ok(id);
        }
        let entry = self.process.descriptors.entry(fd)?;
        if entry.is_path { Err(Errno(EBADF)) } else { Ok(entry.object) }
    }

    /// Like [`Self::object_id`], for the calls that accept a descriptor with `O_PATH`.
    pub(super) fn path_object_id(&self, fd: i32) -> CallResult<ObjectId> {
        Ok(self.process.descriptors.entry(fd)?.object)
    }

    pub(super) fn open_descriptors(&self) -> impl Iterator<Item = (i32, ObjectId)> {
        self.process.descriptors.open()
    }

    fn free_descriptor(&self, lowest: usize) -> CallResult<usize> {
        let table = &self.process.descriptors;
        let is_free = |fd: &usize| table.descriptors.get(*fd).is_none_or(Option::is_none);
        (lowest.max(table.first_free)..self.soft_limit(RLIMIT_NOFILE) as usize)
            .find(is_free)
            .ok_or(Errno(EMFILE))
    }

    /// Fails if the program has reached its limit. A call that returns a descriptor checks this before any effect.
    pub(super) fn check_free_descriptor(&self) -> CallResult<()> {
        self.free_descriptor(0).map(drop)
    }

    /// Writes the next two descriptors to the program's memory, for a call that is about to open them.
    pub(super) fn put_free_pair(&mut self, to: usize) -> CallResult<()> {
        let first = self.free_descriptor(0)?;
        let pair = [first, self.free_descriptor(first + 1)?];
        self.put(to, pair.map(|fd| (fd as i32).to_ne_bytes()).as_flattened())
    }
}
