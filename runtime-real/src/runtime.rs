//! [`Runtime`] on one thread of a real machine.

use crate::connect::{OneShot, connect, explain};
use crate::device::RealDevice;
use crate::executor::TaskId;
use crate::listener::SocketListener;
use crate::machine::Machine;
use crate::options::{IoBackend, Options};
use crate::rdma::{self, RDMA_PREFIX, RdmaCounters, RdmaListener};
use crate::sys_ring::{Abilities, RingCounters, RingRequest};
use crate::transports::{RealListener, RealStream, TcpOrRdma};
use crate::{sys_os, sys_signal};
use seedfast_boundary::time::{Duration, Instant, Now};
use seedfast_runtime::runtime::{Alarm, Error, Membership, Runtime, Task};
use seedfast_runtime::transport::Mesh;
use std::future::Future;
use std::net::TcpListener;
use std::rc::Rc;
use std::task::{Context, Poll};

/// A runtime on one thread. A clone is another handle of the same runtime.
#[derive(Clone)]
pub struct RealRuntime {
    pub(crate) machine: Rc<Machine>,
}

/// How long to retry opening a device that is in use before the error is reported.
const RELEASE: Duration = Duration::from_millis(250);

/// Runs `main` on this thread, with its own runtime, until it has completed. Then every task is ended, and the kernel
/// has released everything that was in flight: streams are cut, writes to devices have ended, files are free for
/// others.
///
/// # Errors
/// The [back end](Options::backend) that was asked for is unknown, or not available on this machine. The error names the
/// cause and the remedy.
pub fn run<T, F>(options: Options, main: impl FnOnce(RealRuntime) -> F) -> Result<T, Error>
where
    T: 'static,
    F: Future<Output = T> + 'static,
{
    let machine = Machine::new(options)?;
    let _closing = Closing(machine.clone());
    Ok(machine.run(main(RealRuntime { machine: machine.clone() })))
}

/// Restores the default action of termination signals, which end the process at once, as before
/// [`RealRuntime::terminated`]. Returns whether one has arrived since that was called: a process that is about to
/// execute another program must not lose it.
///
/// # Errors
/// The signal handlers cannot be changed.
pub fn ends_at_once() -> Result<bool, Error> {
    sys_signal::restore_default()
        .map_err(|why| Error::Exhausted(format!("the default action of signals cannot be restored: {why}")))
}

/// Closes the machine even if `main` panics.
struct Closing(Rc<Machine>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl RealRuntime {
    /// Starts a task whose amount of work others decide, such as the connection of a client. However many such tasks are
    /// ready, they hold up the other tasks, their alarms and their input for only 10 ms and one poll at a time.
    pub fn spawn_background(&self, task: impl Future<Output = ()> + 'static) -> RealTask {
        RealTask { id: self.machine.spawn_background(Box::pin(task)), machine: self.machine.clone() }
    }

    /// The counters of system calls, requests and completions so far.
    pub fn counts(&self) -> RingCounters {
        self.machine.ring.borrow().driver.counts()
    }

    /// The counters of the RDMA streams.
    pub fn rdma_counts(&self) -> RdmaCounters {
        *self.machine.rdma.borrow()
    }

    /// The number of dropped streams that still send what was written to them.
    pub fn lingering(&self) -> usize {
        self.machine.lingering.get()
    }

    /// Waits until termination of this process is requested: by SIGTERM, by SIGINT from a keyboard, or by SIGHUP from a
    /// terminal that closes, unless the process ignores that. From the first call on, the first such signal has no
    /// other effect; a second SIGTERM or SIGINT ends the process.
    ///
    /// # Errors
    /// The signal handlers cannot be installed.
    pub async fn terminated(&self) -> Result<(), Error> {
        let explain = |why| Error::Exhausted(format!("signals cannot be listened to: {why}"));
        let pipe = Rc::new(sys_signal::termination().map_err(explain)?);
        loop {
            let request = RingRequest::Listen { pipe: pipe.clone(), into: Vec::with_capacity(8) };
            match OneShot::new(&self.machine, request).result().await {
                0.. => return Ok(()),
                why if why == -libc::EINTR => {}
                why => return Err(explain(std::io::Error::from_raw_os_error(-why))),
            }
        }
    }

    /// The features of `io_uring` that this kernel supports and this runtime uses.
    pub fn abilities(&self) -> Abilities {
        match self.backend() {
            IoBackend::IoUring => self.machine.abilities(),
            IoBackend::Portable => Abilities::NONE,
        }
    }

    /// The back end in use.
    pub fn backend(&self) -> IoBackend {
        self.machine.backend()
    }

    /// Why `io_uring` could not be used, if this runtime tried it and fell back to the portable back end.
    pub fn fallback_reason(&self) -> Option<Error> {
        self.machine.ring.borrow().refusal.clone()
    }
}

impl Runtime for RealRuntime {
    type Alarm = RealAlarm;
    type Task = RealTask;
    type Endpoint = Mesh<RealRuntime>;
    type Device = RealDevice;
    type Listener = RealListener;
    type Stream = RealStream;

    fn now(&self) -> Now {
        self.machine.now()
    }

    fn entropy(&self) -> [u8; 32] {
        sys_os::entropy()
    }

    fn choose(&self, of: usize) -> usize {
        self.machine.choose(of)
    }

    fn alarm(&self) -> RealAlarm {
        RealAlarm::new(self.machine.clone())
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) -> RealTask {
        RealTask { id: self.machine.spawn(Box::pin(task)), machine: self.machine.clone() }
    }

    async fn endpoint(&self, membership: Membership) -> Result<Mesh<RealRuntime>, Error> {
        Mesh::open(self, membership, self.machine.options.network.limits).await
    }

    async fn device(&self, name: &str) -> Result<RealDevice, Error> {
        // The kernel releases a file a moment after the last request on it has completed, so this waits for the files
        // of an incarnation that has just ended. It waits longer only for devices of this runtime that were dropped
        // with operations in flight.
        let patience = self.machine.monotonic() + RELEASE;
        loop {
            let leaving = self.machine.is_leaving() || self.machine.monotonic() < patience;
            match RealDevice::open(&self.machine, name) {
                Err(Error::InUse(_)) if leaving => {
                    self.sleep(self.machine.monotonic() + Duration::from_millis(1)).await;
                }
                opened => return opened,
            }
        }
    }

    async fn listen(&self, address: &str) -> Result<RealListener, Error> {
        if let Some(address) = address.strip_prefix(RDMA_PREFIX) {
            return Ok(RealListener(TcpOrRdma::Rdma(RdmaListener::open(&self.machine, address).await?)));
        }
        let places = self.machine.lookups.resolve(address).await?;
        let tcp = TcpListener::bind(&places[..]).map_err(|why| explain(address, &why))?;
        Ok(RealListener(TcpOrRdma::Tcp(SocketListener::new(self.machine.clone(), tcp)?)))
    }

    async fn connect(&self, address: &str) -> Result<RealStream, Error> {
        Ok(RealStream(match address.strip_prefix(RDMA_PREFIX) {
            Some(address) => TcpOrRdma::Rdma(rdma::connect(&self.machine, address).await?),
            None => TcpOrRdma::Tcp(connect(&self.machine, address).await?),
        }))
    }
}

/// An alarm of the runtime's heap.
pub struct RealAlarm {
    machine: Rc<Machine>,
    id: u32,
}

impl RealAlarm {
    pub(crate) fn new(machine: Rc<Machine>) -> Self {
        let id = machine.alarms.borrow_mut().make();
        RealAlarm { machine, id }
    }
}

impl Alarm for RealAlarm {
    fn set(&mut self, at: Option<Instant>) {
        self.machine.alarms.borrow_mut().set(self.id, at);
    }

    fn poll_due(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut alarms = self.machine.alarms.borrow_mut();
        match alarms.at(self.id) {
            Some(at) if at <= self.machine.monotonic() => {
                alarms.set(self.id, None);
                Poll::Ready(())
            }
            // If the alarm is not set, the task waits for a later setting.
            _ => {
                alarms.wait(self.id, cx);
                Poll::Pending
            }
        }
    }
}

impl Drop for RealAlarm {
    fn drop(&mut self) {
        self.machine.alarms.borrow_mut().drop(self.id);
    }
}

/// A task of this thread.
pub struct RealTask {
    machine: Rc<Machine>,
    id: TaskId,
}

impl Task for RealTask {
    fn is_finished(&self) -> bool {
        self.machine.is_finished(self.id)
    }

    fn cancel(self) {
        self.machine.end(self.id);
    }
}
