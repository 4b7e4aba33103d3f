//! A Tokio runtime that runs only within a turn, and whose clock is the node's.
//!
//! Tokio has no call that runs tasks until they all wait, and a paused runtime that parks moves its clock to its next
//! timer. So a *probe* task is always ready, which keeps the runtime from parking. The scheduler works in *rounds* of a
//! fixed number of polls, after each of which it fires timers and polls the future of `block_on`. Its queue is FIFO, so
//! the other tasks all wait if the probe has had every poll of a round.
#![expect(unexpected_cfgs, reason = "`tokio_unstable` is Tokio's flag")]

use super::refusals;
use seedfast_boundary::Instant;
use std::any::Any;
use std::cell::Cell;
use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::task::{Context, Poll, Wake, Waker};
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;

/// Whether this build can seed the generator with which Tokio chooses among ready branches.
pub(super) const HAS_SEED: bool = cfg!(tokio_unstable);

/// With fewer, the probe could have a whole round while another task is queued behind it.
const POLLS_PER_ROUND: u32 = 2;
/// Maximum number of rounds in a turn. A task that yields in a loop may wait for a timer or a message, which only a later
/// turn can bring.
const MAX_ROUNDS: u32 = 4096;

type MainFuture = Pin<Box<dyn Future<Output = Infallible>>>;

// Tokio itself uses the clocks and the hash keys of std, without any effect on a node. Reports must not blame the node.
thread_local! {
    /// Whether this thread is within `block_on`, and outside of the node's function.
    static IS_IN_RUNTIME: Cell<bool> = const { Cell::new(false) };
    static HAS_NEW_RUNTIME: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread runs Tokio's scheduler, which reads the clock for its metrics.
#[cfg_attr(not(all(feature = "sim", target_os = "linux")), expect(dead_code))]
pub(crate) fn is_scheduling() -> bool {
    IS_IN_RUNTIME.get() && tokio::task::try_id().is_none()
}

/// Returns whether this thread has built a runtime since the last call.
#[cfg(feature = "sim")]
pub(crate) fn take_has_new_runtime() -> bool {
    HAS_NEW_RUNTIME.take()
}

/// The waker of the node's function.
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

pub(super) struct TokioExecutor {
    /// The runtime, the node's function, and its state, which outlasts a panic of that function. They are absent only
    /// during the drop.
    parts: Option<(Runtime, MainFuture, Rc<dyn Any>)>,
    is_main_woken: Arc<WakeFlag>,
    probe_polls: Arc<AtomicU32>,
    /// The time of the node that Tokio's clock shows.
    clock: Instant,
}

impl TokioExecutor {
    pub(super) fn new(
        main: impl Future<Output = Infallible> + 'static,
        state: Rc<dyn Any>,
        now: Instant,
        seed: u64,
    ) -> Self {
        refusals::install_hook();
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true).event_interval(POLLS_PER_ROUND);
        // Inputs wake tasks from outside, into a second queue. That one has to go first, or the probe would hide it.
        builder.global_queue_interval(1);
        // Tokio asks for the name on this thread, before it starts the other one. So the blocking work never begins.
        builder.thread_name_fn(|| panic!("{}", refusals::THREAD));
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        #[cfg(not(tokio_unstable))]
        let _ = seed;
        let runtime = builder.build().expect("a runtime without I/O needs nothing of the system");
        HAS_NEW_RUNTIME.set(true);

        let probe_polls = Arc::new(AtomicU32::new(0));
        let polls = probe_polls.clone();
        runtime.spawn(poll_fn(move |cx| {
            polls.fetch_add(1, Relaxed);
            cx.waker().wake_by_ref();
            Poll::<()>::Pending
        }));
        let main = Box::pin(async { LocalSet::new().run_until(main).await });
        let is_main_woken = Arc::new(WakeFlag(AtomicBool::new(true)));
        TokioExecutor { parts: Some((runtime, main, state)), is_main_woken, probe_polls, clock: now }
    }

    /// Moves Tokio's clock to `now`, and runs the tasks until they all wait.
    ///
    /// # Panics
    /// If the node's function does, or a task has used something that a node cannot have.
    pub(super) fn run(&mut self, now: Instant) {
        let elapsed = now.since(self.clock);
        self.clock += elapsed;
        let (runtime, main, _) = self.parts.as_mut().expect("the executor has not been dropped");
        let main_waker = Waker::from(self.is_main_woken.clone());
        let mut rounds = 0;
        let until_idle = poll_fn(|cx| {
            let has_probe_run_alone = self.probe_polls.swap(0, Relaxed) == POLLS_PER_ROUND;
            // The round before the first poll has ended by firing the timers, whose tasks have yet to run.
            let is_idle = rounds > 0 && has_probe_run_alone && !self.is_main_woken.0.load(Relaxed);
            if is_idle || rounds == MAX_ROUNDS {
                return Poll::Ready(());
            }
            rounds += 1;
            if self.is_main_woken.0.swap(false, Relaxed) {
                IS_IN_RUNTIME.set(false);
                let Poll::Pending = main.as_mut().poll(&mut Context::from_waker(&main_waker));
                IS_IN_RUNTIME.set(true);
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        });
        refusals::watch(|| {
            IS_IN_RUNTIME.set(true);
            runtime.block_on(async {
                // It moves the clock before any task runs, and then yields for one round.
                tokio::time::advance(elapsed.into()).await;
                until_idle.await;
            });
            IS_IN_RUNTIME.set(false);
        });
    }
}

impl Drop for TokioExecutor {
    fn drop(&mut self) {
        let Some((runtime, main, state)) = self.parts.take() else { return };
        let handle = runtime.handle().clone();
        // A plain drop would panic within another runtime.
        runtime.shutdown_background();
        // Destructors may spawn tasks, which need a runtime, and never run.
        let _context = handle.enter();
        // A real crash runs no destructors, so a panic in one is ignored, as Tokio does for its tasks.
        _ = catch_unwind(AssertUnwindSafe(|| drop(main)));
        _ = catch_unwind(AssertUnwindSafe(|| drop(state)));
    }
}
