//! The event loop: runs the ready tasks, submits their requests in one system call that also waits, and dispatches
//! the completions.

use crate::address::Lookups;
use crate::alarms::AlarmHeap;
use crate::client_memory::ClientMemory;
use crate::contention::CpuContention;
use crate::executor::{ReadyQueue, TaskBody, TaskId, TaskTable};
use crate::files::OpenFile;
use crate::options::{IoBackend, Options};
use crate::rdma::{OpenGrant, RdmaCounters};
use crate::sys_os;
use crate::sys_ring::{Abilities, Ring, RingCompletion, RingRequest, Token, Wait};
use seedfast_boundary::time::{Duration, Instant, Now, WallTime};
use seedfast_runtime::runtime::Error;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::future::Future;
use std::net::TcpStream;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{SystemTime, UNIX_EPOCH};

/// The owner of a request, which receives the request's completions.
pub(crate) trait Owner {
    /// Handles one completion.
    fn completed(self: Rc<Self>, machine: &Rc<Machine>, event: RingCompletion);
}

/// The state of one runtime thread.
pub(crate) struct Machine {
    pub(crate) options: Options,
    pub(crate) ring: RefCell<Ring<Rc<dyn Owner>>>,
    pub(crate) alarms: RefCell<AlarmHeap>,
    pub(crate) lookups: Lookups,
    /// Files of devices that were dropped while operations were in flight.
    pub(crate) leaving: RefCell<Vec<Weak<OpenFile<File>>>>,
    /// Number of dropped streams that still send what was written to them.
    pub(crate) lingering: Cell<usize>,
    /// Whether the task that runs is a background task, as those of clients are.
    pub(crate) is_in_background: Cell<bool>,
    pub(crate) clients: ClientMemory,
    pub(crate) rdma: RefCell<RdmaCounters>,
    /// When the RDMA device last refused the first send of a stream.
    pub(crate) send_refused_at: Cell<Option<Instant>>,
    /// The regions that peers may write to, by their numbers.
    pub(crate) grants: RefCell<BTreeMap<u32, OpenGrant>>,
    tasks: RefCell<TaskTable>,
    ready: Arc<ReadyQueue>,
    origin: std::time::Duration,
    over: Cell<bool>,
    contention: RefCell<CpuContention>,
    turn: Cell<usize>,
    /// Number of times that the ready tasks were run.
    round: Cell<u64>,
    /// Sixteen times the average of [`Ring::arrived`] over all harvests, weighted towards the latest ones.
    usual: Cell<usize>,
}

/// Maximum number of times that the ready tasks are run before the kernel is checked again.
const ROUNDS: usize = 16;
/// How long background tasks may run before the kernel and the alarms are checked again. It is a small part of the
/// interval of heartbeats, and yet long enough for a request of each of a thousand clients.
const SLICE: Duration = Duration::from_millis(10);

/// Minimum number of completions that are worth waiting for together.
const FEW: usize = 3;
/// Maximum number of completions that are waited for together.
const MANY: usize = 64;

/// Maximum time to wait for requests in flight when a runtime ends, and the interval at which they are cancelled again.
const LONGEST_SETTLE: std::time::Duration = std::time::Duration::from_secs(10);
const CANCEL_AGAIN: std::time::Duration = std::time::Duration::from_millis(100);

impl Machine {
    pub(crate) fn new(options: Options) -> Result<Rc<Self>, Error> {
        let ring = Ring::new(&options)?;
        let exhausted = |why| Error::Exhausted(format!("no pipe could be made: {why}"));
        let (reader, writer) = std::io::pipe().map_err(exhausted)?;
        let machine = Rc::new(Machine {
            options,
            ring: RefCell::new(ring),
            alarms: RefCell::default(),
            lookups: Lookups::default(),
            leaving: RefCell::default(),
            lingering: Cell::new(0),
            is_in_background: Cell::new(false),
            clients: ClientMemory::default(),
            rdma: RefCell::default(),
            send_refused_at: Cell::new(None),
            grants: RefCell::default(),
            tasks: RefCell::default(),
            ready: Arc::new(ReadyQueue::new(writer)),
            origin: sys_os::monotonic(),
            over: Cell::new(false),
            contention: RefCell::default(),
            turn: Cell::new(0),
            round: Cell::new(1),
            usual: Cell::new(0),
        });
        Rc::new(WakePipe(Rc::new(OwnedFd::from(reader)))).listen(&machine, Vec::with_capacity(64));
        Ok(machine)
    }

    pub(crate) fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        let wall = wall.map_or_else(|before| -nanos(before.duration()), nanos);
        Now { monotonic: self.monotonic(), wall: WallTime(wall) }
    }

    pub(crate) fn monotonic(&self) -> Instant {
        let passed = sys_os::monotonic().saturating_sub(self.origin).as_nanos();
        Instant::from_nanos(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// Whether a dropped device still has operations in flight.
    pub(crate) fn is_leaving(&self) -> bool {
        let mut leaving = self.leaving.borrow_mut();
        leaving.retain(|file| file.strong_count() > 0);
        !leaving.is_empty()
    }

    /// Number of times that the ready tasks were run; it differs between two polls of one task.
    pub(crate) fn round(&self) -> u64 {
        self.round.get()
    }

    /// Cycles through the numbers below `of`.
    pub(crate) fn choose(&self, of: usize) -> usize {
        let turn = self.turn.get();
        self.turn.set(turn.wrapping_add(1));
        turn % of.max(1)
    }

    pub(crate) fn abilities(&self) -> Abilities {
        self.ring.borrow().abilities()
    }

    /// Queues a request; `owner` receives its completions.
    pub(crate) fn submit(&self, request: RingRequest, owner: Rc<dyn Owner>, tag: u64) -> Token {
        self.ring.borrow_mut().submit(request, owner, tag)
    }

    /// Registers a file with the kernel, if that is possible.
    pub(crate) fn add_file<F: AsRawFd>(&self, file: F) -> OpenFile<F> {
        let place = self.ring.borrow_mut().driver.register_file(file.as_raw_fd());
        OpenFile::new(file, place)
    }

    /// Prepares a socket for requests.
    pub(crate) fn add_socket(&self, socket: TcpStream) -> std::io::Result<Rc<OpenFile<TcpStream>>> {
        if self.backend() == IoBackend::Portable {
            socket.set_nonblocking(true)?;
        }
        Ok(Rc::new(self.add_file(socket)))
    }

    pub(crate) fn backend(&self) -> IoBackend {
        self.ring.borrow().driver.backend()
    }

    pub(crate) fn cancel(&self, token: Token) {
        self.ring.borrow_mut().cancel(token);
    }

    pub(crate) fn spawn(&self, body: TaskBody) -> TaskId {
        // A runtime that is over drops the tasks that it is given.
        if self.over.get() {
            drop(body);
            let id = self.tasks.borrow_mut().spawn(Box::pin(async {}), &self.ready);
            self.end(id);
            return id;
        }
        self.tasks.borrow_mut().spawn(body, &self.ready)
    }

    pub(crate) fn spawn_background(&self, body: TaskBody) -> TaskId {
        let id = self.spawn(body);
        self.tasks.borrow_mut().move_to_background(id);
        id
    }

    /// Ends a task. Its body is dropped while nothing is borrowed, because dropping it may call the machine again.
    pub(crate) fn end(&self, id: TaskId) {
        let body = self.tasks.borrow_mut().end(id);
        drop(body);
    }

    pub(crate) fn is_finished(&self, id: TaskId) -> bool {
        self.tasks.borrow().is_finished(id)
    }

    /// Runs all tasks until `main` has completed.
    pub(crate) fn run<T: 'static>(self: &Rc<Self>, main: impl Future<Output = T> + 'static) -> T {
        let result = Rc::new(RefCell::new(None));
        let into = result.clone();
        self.spawn(Box::pin(async move {
            let value = main.await;
            *into.borrow_mut() = Some(value);
        }));
        let (mut batch, mut events) = (Vec::new(), Vec::new());
        // The background tasks that are ready and found the slice used up, oldest first.
        let mut deferred = VecDeque::new();
        loop {
            let mut slice = TimeSlice::default();
            for _ in 0..ROUNDS {
                self.ready.take(&mut batch);
                if batch.is_empty() && deferred.is_empty() {
                    break;
                }
                self.round.set(self.round.get() + 1);
                for id in batch.drain(..) {
                    let is_background = self.tasks.borrow_mut().is_background(id);
                    if !is_background || (deferred.is_empty() && slice.has_time(self)) {
                        self.poll(id, is_background);
                    } else {
                        deferred.push_back(id);
                    }
                }
                while !deferred.is_empty()
                    && slice.has_time(self)
                    && let Some(id) = deferred.pop_front()
                {
                    self.poll(id, true);
                }
                if let Some(value) = result.borrow_mut().take() {
                    return value;
                }
                // Further rounds would produce work for background tasks that cannot run.
                if slice.is_over {
                    break;
                }
            }
            self.wait(!deferred.is_empty());
            self.harvest(&mut events);
            self.fire_alarms();
        }
    }

    fn poll(&self, id: TaskId, is_background: bool) {
        self.is_in_background.set(is_background);
        let Some(mut taken) = self.tasks.borrow_mut().take(id) else { return };
        let ended = match taken.body.as_mut().poll(&mut Context::from_waker(&taken.waker)) {
            Poll::Ready(()) => {
                self.end(id);
                Some(taken.body)
            }
            Poll::Pending => self.tasks.borrow_mut().put_back(id, taken.body),
        };
        drop(ended);
    }

    /// Submits the queued requests, and waits if no task is ready.
    fn wait(&self, has_deferred: bool) {
        if has_deferred || self.ready.some() {
            return self.ring.borrow_mut().driver.enter(Wait::No, 1);
        }
        if self.options.busy && self.spin() {
            return;
        }
        let wait = match self.alarms.borrow().earliest() {
            None => Wait::Ever,
            Some(at) => match at.since(self.monotonic()).as_nanos() {
                0 => Wait::No,
                nanos => Wait::For(std::time::Duration::from_nanos(nanos)),
            },
        };
        if self.ready.fall_asleep() {
            self.ring.borrow_mut().driver.enter(wait, self.gather());
            self.ready.wake_up();
        }
    }

    /// Number of completions to wait for together: half of the usual number, if that is large enough.
    fn gather(&self) -> usize {
        let half = self.usual.get() / 32;
        if half < FEW { 1 } else { half.min(MANY) }
    }

    /// Busy-waits as long as no other thread needs the processor. Returns whether there is work to do.
    fn spin(&self) -> bool {
        let mut contention = self.contention.borrow_mut();
        let mut before = self.monotonic();
        if !contention.alone(before) {
            return false;
        }
        let mut ring = self.ring.borrow_mut();
        ring.driver.enter(Wait::No, 1);
        let until = self.alarms.borrow().earliest();
        while !ring.driver.ready() && !self.ready.some() {
            for _ in 0..16 {
                std::hint::spin_loop();
            }
            // Another thread that needs this processor may be the one whose work is waited for.
            std::thread::yield_now();
            let now = self.monotonic();
            if !contention.back(before, now) {
                return false;
            }
            if until.is_some_and(|until| until <= now) {
                break;
            }
            before = now;
        }
        contention.undisturbed();
        ring.driver.enter(Wait::No, 1);
        true
    }

    fn harvest(self: &Rc<Self>, events: &mut Vec<(Rc<dyn Owner>, RingCompletion)>) {
        let arrived = {
            let mut ring = self.ring.borrow_mut();
            ring.harvest(events);
            ring.arrived()
        };
        let usual = self.usual.get();
        self.usual.set(usual - usual / 8 + arrived * 2);
        for (owner, event) in events.drain(..) {
            self.dispatch(owner, event);
        }
    }

    fn dispatch(self: &Rc<Self>, owner: Rc<dyn Owner>, event: RingCompletion) {
        let lease = event.lease;
        owner.completed(self, event);
        if let Some(lease) = lease {
            self.ring.borrow_mut().driver.give_back(lease);
        }
    }

    fn fire_alarms(&self) {
        if self.alarms.borrow().earliest().is_none() {
            return;
        }
        let now = self.monotonic();
        loop {
            let due = self.alarms.borrow_mut().pop_due(now);
            match due {
                Some(Some(waker)) => waker.wake(),
                Some(None) => {}
                None => return,
            }
        }
    }

    /// Ends every task, and waits for a limited time until the kernel has completed all requests. Returns whether it
    /// has.
    pub(crate) fn close(self: &Rc<Self>) -> bool {
        self.over.set(true);
        // Dropping a body may spawn new tasks, so this is repeated until none is left.
        loop {
            let bodies = self.tasks.borrow_mut().end_all();
            if bodies.is_empty() {
                break;
            }
            drop(bodies);
        }
        let settled = self.settle();
        // One more call, which closes the files released by the last notifications.
        self.ring.borrow_mut().driver.enter(Wait::No, 1);
        settled
    }

    /// Cancels all requests in flight and waits for them for a limited time. Returns whether none is left.
    fn settle(self: &Rc<Self>) -> bool {
        let mut events = Vec::new();
        let start = std::time::Instant::now();
        let mut cancelled = None;
        while start.elapsed() < LONGEST_SETTLE {
            let in_flight = self.ring.borrow().in_flight();
            if in_flight.is_empty() {
                return true;
            }
            // Completions of cancellations end a wait, too. If requests were cancelled again in every iteration, one
            // that takes long (a sync) would never be waited for.
            if cancelled.is_none_or(|since: std::time::Instant| since.elapsed() > CANCEL_AGAIN) {
                cancelled = Some(std::time::Instant::now());
                in_flight.into_iter().for_each(|token| self.cancel(token));
            }
            self.ring.borrow_mut().driver.enter(Wait::For(CANCEL_AGAIN), 1);
            // Owners are notified during the wait, because a completed request holds its file until then: otherwise
            // the streams of all clients would stay open for as long as one device does not respond. Owners must not
            // start anything again: they check `is_over`.
            self.harvest(&mut events);
        }
        self.ring.borrow().in_flight().is_empty()
    }

    /// Whether no new operation may begin.
    pub(crate) fn is_over(&self) -> bool {
        self.over.get()
    }
}

/// The time that background tasks have between two checks of the kernel. It begins with the first of them.
#[derive(Default)]
struct TimeSlice {
    end: Option<Instant>,
    is_over: bool,
}

impl TimeSlice {
    /// Whether another background task may run. The first one always may.
    fn has_time(&mut self, machine: &Machine) -> bool {
        if !self.is_over {
            let now = machine.monotonic();
            self.is_over = now >= *self.end.get_or_insert(now + SLICE);
        }
        !self.is_over
    }
}

fn nanos(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// The read end of the pipe that other threads write to in order to wake this one.
struct WakePipe(Rc<OwnedFd>);

impl WakePipe {
    fn listen(self: Rc<Self>, machine: &Rc<Machine>, into: Vec<u8>) {
        let pipe = self.0.clone();
        machine.submit(RingRequest::Listen { pipe, into }, self, 0);
    }
}

impl Owner for WakePipe {
    fn completed(self: Rc<Self>, machine: &Rc<Machine>, event: RingCompletion) {
        if let Some(RingRequest::Listen { mut into, .. }) = event.request
            && !machine.is_over()
        {
            into.clear();
            self.listen(machine, into);
        }
    }
}
