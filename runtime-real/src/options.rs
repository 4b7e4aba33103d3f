//! Options of a runtime.

use seedfast_boundary::time::Duration;
use seedfast_runtime::runtime::Error;
use seedfast_runtime::transport::Limits;
use std::str::FromStr;
use std::{env, fmt};

/// Time without a response from the other end's kernel after which an accepted stream counts as broken. While a send
/// waits for the other end to read, it is twenty times as long.
const DEAD_AFTER: Duration = Duration::from_secs(30);
/// The same time for a stream that this process opened. It also limits how long the other end may leave its receive
/// buffer full. It is short because the owner of such a stream opens a new one at once, while TCP waits ever longer
/// between retransmissions, so that the old stream would remain silent for many seconds after a network failure has
/// ended.
const OUTGOING_DEAD_AFTER: Duration = Duration::from_secs(3);
/// How long a dropped stream may continue to send the bytes that were written to it.
const LINGER: Duration = Duration::from_secs(5);

/// How a runtime performs I/O. Stored data and the bytes on the network do not depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum IoBackend {
    /// One `io_uring` for sockets and files, on Linux 5.11 or newer.
    IoUring,
    /// `epoll` or `kqueue` for sockets, and a few threads for files.
    Portable,
}

impl fmt::Display for IoBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            IoBackend::IoUring => "io_uring",
            IoBackend::Portable => "portable",
        })
    }
}

impl FromStr for IoBackend {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        match name {
            "io_uring" | "io-uring" => Ok(IoBackend::IoUring),
            "portable" => Ok(IoBackend::Portable),
            _ => Err(Error::Invalid("write io_uring or portable".into())),
        }
    }
}

/// How a single write is made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durably {
    Through,
    Linked,
    Quicker,
}

/// Options of a runtime. Every combination works; values out of bounds are replaced by the nearest valid one.
#[derive(Clone, Debug)]
pub struct Options {
    backend: Option<IoBackend>,
    pub(crate) entries: u32,
    pub(crate) deferred: bool,
    pub(crate) multishot: bool,
    pub(crate) receive_buffers: u16,
    pub(crate) blocks: u32,
    pub(crate) files: u32,
    pub(crate) queue_depth: u32,
    pub(crate) busy: bool,
    pub(crate) durably: Option<Durably>,
    pub(crate) direct: bool,
    pub(crate) network: NetworkOptions,
}

/// The timeouts of streams and the limits of the transport between peers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkOptions {
    pub(crate) dead_after: Duration,
    pub(crate) outgoing_dead_after: Duration,
    pub(crate) linger: Duration,
    pub(crate) limits: Limits,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            backend: None,
            entries: 1024,
            deferred: true,
            multishot: true,
            receive_buffers: 1024,
            blocks: 64,
            files: 1024,
            queue_depth: 128,
            busy: false,
            durably: None,
            direct: true,
            network: NetworkOptions {
                dead_after: DEAD_AFTER,
                outgoing_dead_after: OUTGOING_DEAD_AFTER,
                linger: LINGER,
                limits: Limits::default(),
            },
        }
    }
}

impl Options {
    /// Returns the default options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Insists on a back end. Without this, the variable `SEEDFAST_RUNTIME` may name one; otherwise the runtime uses
    /// `io_uring`, and the portable back end where that is refused. The portable one ignores the options that tune the
    /// ring: `entries`, `deferred`, `multishot`, `receive_buffers` and `files`.
    #[must_use]
    pub fn backend(mut self, backend: IoBackend) -> Self {
        self.backend = Some(backend);
        self
    }

    /// Returns the back end on which the program or its environment insists.
    pub(crate) fn required_backend(&self) -> Result<Option<IoBackend>, Error> {
        let name = env::var_os("SEEDFAST_RUNTIME").unwrap_or_default();
        if self.backend.is_some() || name.is_empty() {
            return Ok(self.backend);
        }
        let name = name.to_string_lossy();
        let explain = |why| Error::Invalid(format!("SEEDFAST_RUNTIME is {name:?}: {why}, or unset it"));
        name.parse().map(Some).map_err(explain)
    }

    /// Sets the maximum number of requests per submission, 8 to 32768; more requests are submitted in several.
    #[must_use]
    pub fn entries(mut self, entries: u32) -> Self {
        self.entries = entries.clamp(8, 1 << 15);
        self
    }

    /// Sets whether the thread busy-waits when it has no work, instead of sleeping: the lowest latency, at the cost
    /// of a whole core. On a core that other threads need it sleeps nevertheless, because it would have to wait for
    /// their time slices.
    #[must_use]
    pub fn busy_poll(mut self, busy: bool) -> Self {
        self.busy = busy;
        self
    }

    /// Sets whether completions are processed only when this thread asks for them (`DEFER_TASKRUN`), if the kernel
    /// supports it.
    #[must_use]
    pub fn deferred(mut self, deferred: bool) -> Self {
        self.deferred = deferred;
        self
    }

    /// Sets whether one request accepts and receives repeatedly, if the kernel supports it.
    #[must_use]
    pub fn multishot(mut self, multishot: bool) -> Self {
        self.multishot = multishot;
        self
    }

    /// Sets the number of buffers of 8 KiB that all streams receive into, up to 32768.
    #[must_use]
    pub fn receive_buffers(mut self, count: u16) -> Self {
        self.receive_buffers = count.clamp(1, 1 << 15);
        self
    }

    /// Sets the number of blocks of 64 KiB that are kept for device writes, at most 4096. They count against the
    /// limit of locked memory where there is one; beyond it they are used without being registered.
    #[must_use]
    pub fn blocks(mut self, count: u32) -> Self {
        self.blocks = count.min(4096);
        self
    }

    /// Sets the number of open files that are registered with the kernel, at most 32768: those of devices and the
    /// sockets of streams. Further files are used without being registered; with 0 the ring itself is not registered
    /// either.
    #[must_use]
    pub fn files(mut self, count: u32) -> Self {
        self.files = count.min(1 << 15);
        self
    }

    /// Sets the number of submissions and reads that each device accepts at the same time.
    #[must_use]
    pub fn queue_depth(mut self, depth: u32) -> Self {
        self.queue_depth = depth.max(1);
        self
    }

    /// Sets whether a single write is made durable by itself (`RWF_DSYNC`), or by a sync linked to it.
    ///
    /// If this is not set, direct writes to disks that report forced unit access, or no volatile cache, are made
    /// durable by themselves, because that is one request to the disk. On disks that report neither, both methods are
    /// measured, as with [`write_quicker`](Self::write_quicker). All other writes are followed by a sync.
    #[must_use]
    pub fn write_through(mut self, through: bool) -> Self {
        self.durably = Some(if through { Durably::Through } else { Durably::Linked });
        self
    }

    /// Makes a single write durable with the method that takes less time, as measured.
    #[must_use]
    pub fn write_quicker(mut self) -> Self {
        self.durably = Some(Durably::Quicker);
        self
    }

    /// Sets whether files are written directly, bypassing the page cache, where their file system allows it.
    #[must_use]
    pub fn direct(mut self, direct: bool) -> Self {
        self.direct = direct;
        self
    }
}
