//! A [`TypedLog`] whose writes are futures. The log itself is not `Send`, so it stays with the node.

use super::current::CURRENT;
use super::{TokioHandle, TokioProcess};
use crate::{LogError, LogEvent, TypedLog};
use seedfast_boundary::{DeviceId, Input, Outbox};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use tokio::sync::oneshot;

type WriteCompletion = oneshot::Sender<Result<(), LogError>>;

const FOREIGN_LOG: &str = "a `TokioLog` was used outside of its node: write only in the tasks of that node";

/// The durable log of a [`TokioNode`](super::TokioNode), with records `R` and checkpoints `S`, by the rules of [`TypedLog`].
///
/// ```
/// # use seedfast_protocol as seedfast;
/// use seedfast::{TokioHandle, TokioProcess};
///
/// /// Adds each request to a durable sum.
/// struct Counter;
///
/// impl TokioProcess for Counter {
///     type Message = ();
///     type Request = u64;
///     type Response = u64;
///
///     async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn std::error::Error>> {
///         let (log, recovered) = node.open_log::<u64, u64>().await;
///         let mut sum = recovered.checkpoint.unwrap_or(0) + recovered.records.iter().sum::<u64>();
///         loop {
///             let (amount, reply) = node.next_request().await;
///             sum += amount;
///             log.write(amount, || sum).await?;
///             reply.send(sum);
///         }
///     }
/// }
/// ```
pub struct TokioLog<R, S> {
    /// Refers to the `identity` of the node's side.
    identity: Weak<()>,
    values: PhantomData<fn(R, S)>,
}

impl<P: TokioProcess> TokioHandle<P> {
    /// Recovers the node's log, and returns it with what earlier incarnations have stored. Call it once, before `run` first
    /// waits, so that a real node checks the stored types when it starts.
    pub async fn open_log<R, S>(&self) -> (TokioLog<R, S>, LogEvent<R, S>)
    where
        R: Serialize + DeserializeOwned + Debug + Send + 'static,
        S: Serialize + DeserializeOwned + Send + 'static,
    {
        let (recovery, recovered) = oneshot::channel();
        let identity = Arc::new(());
        let handle = TokioLog { identity: Arc::downgrade(&identity), values: PhantomData };
        self.add_effect(Box::new(move |running, cx| {
            assert!(running.log.is_none(), "`open_log` was called twice: clone the `TokioLog` instead");
            let mut log = TypedLog::default();
            log.open(&running.start, DeviceId(0), cx.out);
            running.log = Some(Rc::new(RefCell::new(TaskLog {
                log,
                identity,
                recovery: Some(recovery),
                pending: VecDeque::new(),
                needs_checkpoint: false,
                has_gap: false,
            })));
        }));
        (handle, recovered.await.expect("the log outlives the tasks"))
    }
}

impl<R, S> TokioLog<R, S>
where
    R: Serialize + DeserializeOwned + Debug + 'static,
    S: Serialize + DeserializeOwned + 'static,
{
    /// Stores a change that the caller has just applied to its state. The future is ready when this write and all earlier
    /// ones are durable. Writes enter the log in the order of the calls, even if their futures are awaited later or never.
    ///
    /// If a checkpoint is due, or `record` does not fit, the log calls `state` before this method returns, and stores that
    /// instead. So the state has to contain this record and all earlier ones, and no later one: do not `await` between
    /// the change and this call.
    ///
    /// # Errors
    /// If the state is too large for the device. Later writes then fail too, until their state fits.
    ///
    /// # Panics
    /// If it is called by another thread or another node.
    pub fn write(&self, record: R, state: impl FnOnce() -> S) -> DurableWrite {
        let (completion, completed) = oneshot::channel();
        // The destructors of tasks run after the node has ended, and have no effect.
        if let Some(identity) = self.identity.upgrade() {
            let driver = CURRENT.with_borrow(|node| node.log.clone()).expect(FOREIGN_LOG);
            let driver: &mut dyn Any = &mut *driver.borrow_mut();
            let log = driver.downcast_mut::<TaskLog<R, S>>().expect(FOREIGN_LOG);
            assert!(Arc::ptr_eq(&log.identity, &identity), "{FOREIGN_LOG}");
            log.write(record, state, completion);
        }
        DurableWrite(completed)
    }
}

impl<R, S> Clone for TokioLog<R, S> {
    fn clone(&self) -> Self {
        TokioLog { identity: self.identity.clone(), values: PhantomData }
    }
}

impl<R, S> Debug for TokioLog<R, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokioLog").finish_non_exhaustive()
    }
}

/// The future of [`TokioLog::write`]. It borrows nothing, so a lock on the state can be released before it is awaited.
#[derive(Debug)]
#[must_use = "the write is durable only when this future is ready"]
pub struct DurableWrite(oneshot::Receiver<Result<(), LogError>>);

impl Future for DurableWrite {
    type Output = Result<(), LogError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        // The completion is dropped only if the node has ended.
        Pin::new(&mut self.0).poll(cx).map(|result| result.unwrap_or(Err(LogError::Halted)))
    }
}

/// The node's side of a log, without the types of its values.
pub(super) trait TaskLogDriver: Any {
    /// Processes an input. Returns whether a task may have been woken.
    fn input(&mut self, input: &Input, out: &mut Outbox) -> bool;
}

struct TaskLog<R, S> {
    log: TypedLog<R, S>,
    identity: Arc<()>,
    recovery: Option<oneshot::Sender<LogEvent<R, S>>>,
    /// The writes that are not durable yet, each after its number in the log.
    pending: VecDeque<(u64, WriteCompletion)>,
    /// Whether a checkpoint was due after the latest input, and none has been written since.
    needs_checkpoint: bool,
    /// Whether the latest write has failed. Its change is in no record, so only a checkpoint may follow.
    has_gap: bool,
}

impl<R: Serialize + DeserializeOwned + Debug, S: Serialize + DeserializeOwned> TaskLog<R, S> {
    fn write(&mut self, record: R, state: impl FnOnce() -> S, completion: WriteCompletion) {
        let may_append = !self.needs_checkpoint && !self.has_gap;
        let result = if may_append && self.log.append(record).is_ok() {
            Ok(())
        } else {
            self.needs_checkpoint = false;
            self.log.checkpoint(&state())
        };
        self.has_gap = result.is_err();
        // A halted log completes nothing more, and the node is about to end. An error would turn that into a panic of `run`.
        if matches!(result, Ok(()) | Err(LogError::Halted | LogError::TooDeep)) {
            self.pending.push_back((self.log.appended(), completion));
        } else {
            _ = completion.send(result);
        }
    }
}

impl<R, S> TaskLogDriver for TaskLog<R, S>
where
    R: Serialize + DeserializeOwned + Debug + 'static,
    S: Serialize + DeserializeOwned + 'static,
{
    fn input(&mut self, input: &Input, out: &mut Outbox) -> bool {
        let event = self.log.input(input, out);
        self.needs_checkpoint = self.log.needs_checkpoint();
        let Some(event) = event else { return false };
        if let Some(recovery) = self.recovery.take() {
            _ = recovery.send(event);
        }
        let durable = self.log.durable();
        while let Some((_, completion)) = self.pending.pop_front_if(|(number, _)| *number <= durable) {
            _ = completion.send(Ok(()));
        }
        true
    }
}
