//! The writer's end of a one-sided connection. The first write opens it, and the first failure ends it for good.

use super::grant::{GrantTerms, PROTOCOL};
use super::{CompletionWatch, OneSidedInputs, READS, resolve};
use crate::machine::Machine;
use crate::runtime::RealAlarm;
use crate::sys_nvm::Mapping;
use crate::sys_rdma::{QueuePair, RdmaEvent};
use crate::sys_region::RegisteredRange;
use crate::sys_verbs::WorkCompletion;
use seedfast_boundary::storage::{Completion, Durability, Range};
use seedfast_boundary::{Buffer, Duration, Input, OperationId};
use seedfast_runtime::runtime::{Alarm, remember};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Maximum number of writes that are posted at a time. Each takes up to two requests.
const POSTED: usize = 64;
/// Maximum time to connect. A peer without an RDMA device never responds.
const CONNECT: Duration = Duration::from_secs(2);
/// Maximum size of a peer's region, for which as much memory is locked here.
const LARGEST_REGION: u32 = 64 << 20;

/// A write that is not posted yet.
pub(crate) struct QueuedWrite {
    pub(crate) op: OperationId,
    pub(crate) at: u64,
    pub(crate) buffer: Buffer,
    pub(crate) durability: Durability,
}

struct WriterState {
    machine: Rc<Machine>,
    inputs: Rc<OneSidedInputs>,
    /// The local copy of the peer's region from which the card sends, once the connection is established.
    link: Option<(RegisteredRange, GrantTerms)>,
    queued: VecDeque<QueuedWrite>,
    /// The writes that were posted, in order, and whether each is flushed.
    posted: VecDeque<(OperationId, bool)>,
    is_over: bool,
    task: Option<Waker>,
}

impl WriterState {
    /// Ends the connection. Nothing is known about the writes that had no completion.
    fn end(&mut self) {
        (self.is_over, self.link) = (true, None);
        for op in self.posted.drain(..).map(|(op, _)| op).chain(self.queued.drain(..).map(|write| write.op)) {
            self.inputs.push(Input::Completed { op, result: Completion::Unknown });
        }
        self.task.take().into_iter().for_each(Waker::wake);
    }

    fn post(&mut self) {
        while let Some((local, terms)) = self.link.as_ref().filter(|_| self.posted.len() < POSTED)
            && let Some(QueuedWrite { op, at, buffer, durability }) = self.queued.pop_front()
        {
            let flushes = terms.is_persistent && durability == Durability::Durable;
            let fits = at.checked_add(buffer.len() as u64).is_some_and(|end| end <= terms.length.into());
            self.posted.push_back((op, flushes));
            if !fits || local.write(terms.address, at, &buffer, flushes).is_err() {
                return self.end();
            }
        }
    }

    fn establish(&mut self, pair: &Rc<QueuePair>, terms: &[u8]) -> Option<()> {
        let terms = GrantTerms::decode(terms).ok().filter(|terms| terms.length <= LARGEST_REGION)?;
        let range = Range { at: 0, length: terms.length.into() };
        let memory = Rc::new(RefCell::new(Mapping::anonymous(range.length).ok()?));
        self.link = Some((RegisteredRange::new(pair, memory, range, false).ok()?, terms));
        Some(())
    }

    fn poll(&mut self, pair: &Rc<QueuePair>, watch: &mut CompletionWatch, cx: &Context<'_>) {
        let mut is_open = watch.poll(pair, cx, |event| match event {
            RdmaEvent::Established(terms) => self.establish(pair, &terms).is_some(),
            _ => false,
        });
        let mut completions = [WorkCompletion::default(); 2 * POSTED];
        let Ok(count) = pair.poll(&mut completions) else { return self.end() };
        for completion in &completions[..count] {
            // Completions arrive in order. After the first failure they also come for requests that have none otherwise.
            let Some((op, is_durable)) = self.posted.pop_front_if(|_| completion.status == 0) else {
                is_open = false;
                break;
            };
            watch.saw_completion();
            let counters = &mut *self.machine.rdma.borrow_mut();
            *if is_durable { &mut counters.durable_writes } else { &mut counters.volatile_writes } += 1;
            let result = if is_durable { Completion::Done } else { Completion::Volatile };
            self.inputs.push(Input::Completed { op, result });
        }
        if is_open { self.post() } else { self.end() }
    }
}

/// The connection to one region of a peer. Dropping it fails the writes in flight.
pub(crate) struct RegionWriter {
    pub(crate) region: u32,
    state: Rc<RefCell<WriterState>>,
}

impl RegionWriter {
    /// Begins to connect to the region `region` of the peer at `address`.
    pub(crate) fn open(
        machine: &Rc<Machine>,
        inputs: Rc<OneSidedInputs>,
        address: String,
        region: u32,
    ) -> Self {
        let (queued, posted) = Default::default();
        let state = WriterState {
            machine: machine.clone(),
            inputs,
            link: None,
            queued,
            posted,
            is_over: false,
            task: None,
        };
        let (state, host) = (Rc::new(RefCell::new(state)), machine.clone());
        let shared = state.clone();
        machine.spawn(Box::pin(async move {
            let mut deadline = RealAlarm::new(host.clone());
            deadline.set(Some(host.monotonic() + CONNECT));
            let mut connection = pin!(drive(&host, &shared, &address, region));
            poll_fn(|cx| {
                let is_done = shared.borrow().is_over || connection.as_mut().poll(cx).is_ready();
                let state = &mut *shared.borrow_mut();
                remember(&mut state.task, cx);
                if is_done || state.is_over || state.link.is_none() && deadline.poll_due(cx).is_ready() {
                    state.end();
                    return Poll::Ready(());
                }
                Poll::Pending
            })
            .await;
        }));
        RegionWriter { region, state }
    }

    pub(crate) fn write(&self, write: QueuedWrite) {
        let state = &mut *self.state.borrow_mut();
        state.queued.push_back(write);
        if state.is_over { state.end() } else { state.post() }
    }
}

impl Drop for RegionWriter {
    fn drop(&mut self) {
        self.state.borrow_mut().end();
    }
}

/// Connects, and takes completions from then on. Returns only if the connection cannot be requested.
async fn drive(
    machine: &Rc<Machine>,
    state: &RefCell<WriterState>,
    address: &str,
    region: u32,
) -> Option<()> {
    let pair = Rc::new(QueuePair::new(resolve(machine, address).await.ok()?, 2 * POSTED, 1, 1).ok()?);
    let mut watch = CompletionWatch::new(machine, &pair).ok()?;
    pair.open(true, &[PROTOCOL, &region.to_le_bytes()].concat(), READS).ok()?;
    poll_fn(|cx| {
        state.borrow_mut().poll(&pair, &mut watch, cx);
        Poll::Pending
    })
    .await
}
