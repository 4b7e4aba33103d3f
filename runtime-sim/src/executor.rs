//! The task executor.
//!
//! A turn runs tasks until none is ready. The next of the ready tasks to be polled is drawn, so that every order that
//! the wake-ups allow can occur; nothing else decides. When an incarnation ends, all of its tasks are dropped.

use crate::choices::Choices;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

/// Maximum number of polls in one turn; more mean that a task never waits.
const POLLS_PER_TURN: u32 = 1_000_000;

type Boxed = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskState {
    Alive,
    Cancelled,
    Finished,
}

/// State shared by a task and its handle.
struct SharedTask {
    state: Cell<TaskState>,
    wake: Arc<Wakes>,
    /// The name of the future's type.
    name: &'static str,
    /// The future; `None` while it is polled, and once the task has ended.
    future: Cell<Option<Boxed>>,
}

/// Handle of a spawned task: see [`seedfast_runtime::runtime::Task`].
pub struct SimTask(Rc<SharedTask>);

impl seedfast_runtime::runtime::Task for SimTask {
    fn is_finished(&self) -> bool {
        self.0.state.get() != TaskState::Alive
    }

    fn cancel(self) {
        if self.0.state.get() == TaskState::Alive {
            self.0.state.set(TaskState::Cancelled);
            // The executor frees the slot later. The task's resources are released now, so that its address can be
            // listened on again.
            self.0.wake.wake_by_ref();
            drop(self.0.future.take());
        }
    }
}

/// Spawned tasks that the executor has not admitted yet.
#[derive(Default)]
pub(crate) struct Spawned {
    ready: Arc<ReadyTasks>,
    tasks: RefCell<Vec<Rc<SharedTask>>>,
    /// Whether the incarnation is over, so that no more tasks are admitted.
    over: Cell<bool>,
}

/// The tasks that are ready to be polled.
#[derive(Default)]
struct ReadyTasks(Mutex<Vec<Arc<Wakes>>>);

/// The waker of one task.
struct Wakes {
    ready: Arc<ReadyTasks>,
    queued: AtomicBool,
    /// Index of the task in the executor, once it was admitted.
    slot: std::sync::atomic::AtomicU32,
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.queued.swap(true, Ordering::Relaxed) {
            self.ready.0.lock().unwrap_or_else(PoisonError::into_inner).push(self.clone());
        }
    }
}

impl Spawned {
    pub(crate) fn spawn<F: Future<Output = ()> + 'static>(&self, future: F) -> SimTask {
        let wake = Arc::new(Wakes {
            ready: self.ready.clone(),
            queued: AtomicBool::new(false),
            slot: std::sync::atomic::AtomicU32::new(u32::MAX),
        });
        let future = Cell::new((!self.over.get()).then(|| Box::pin(future) as Boxed));
        let shared = Rc::new(SharedTask {
            state: Cell::new(TaskState::Alive),
            wake,
            name: std::any::type_name::<F>(),
            future,
        });
        if !self.over.get() {
            self.tasks.borrow_mut().push(shared.clone());
        }
        SimTask(shared)
    }

    /// Whether no task was spawned or woken since tasks last ran.
    pub(crate) fn is_idle(&self) -> bool {
        self.tasks.borrow().is_empty() && self.ready().is_empty()
    }

    fn ready(&self) -> MutexGuard<'_, Vec<Arc<Wakes>>> {
        self.ready.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct TaskEntry {
    shared: Rc<SharedTask>,
    waker: Waker,
}

/// The tasks of one incarnation.
pub(crate) struct Executor {
    slots: Vec<Option<TaskEntry>>,
    free: Vec<u32>,
    order: Vec<Arc<Wakes>>,
}

impl Executor {
    pub(crate) fn new() -> Self {
        Executor { slots: Vec::new(), free: Vec::new(), order: Vec::new() }
    }

    fn admit(&mut self, spawned: &Spawned) {
        for shared in spawned.tasks.take() {
            let slot = self.free.pop().unwrap_or_else(|| {
                self.slots.push(None);
                self.slots.len() as u32 - 1
            });
            shared.wake.slot.store(slot, Ordering::Relaxed);
            shared.wake.wake_by_ref();
            let waker = Waker::from(shared.wake.clone());
            self.slots[slot as usize] = Some(TaskEntry { shared, waker });
        }
    }

    /// Polls ready tasks until none is left.
    pub(crate) fn run(&mut self, spawned: &Spawned, choices: &Choices) {
        for _ in 0..POLLS_PER_TURN {
            self.admit(spawned);
            self.order.append(&mut spawned.ready());
            if self.order.is_empty() {
                return;
            }
            let next = self.order.swap_remove(choices.below(self.order.len()));
            next.queued.store(false, Ordering::Relaxed);
            self.poll(&next);
        }
        panic!("tasks were polled {POLLS_PER_TURN} times while no time passed: one of them never waits");
    }

    /// The number of places for tasks, some of which may be empty.
    pub(crate) fn places(&self) -> usize {
        self.slots.len()
    }

    /// The waker of the task at this place, if there is one.
    pub(crate) fn waker(&self, place: usize) -> Option<&Waker> {
        self.slots[place].as_ref().map(|slot| &slot.waker)
    }

    /// Polls the task at this place, if there is one, although nothing has woken it. Returns the name of its type, or
    /// `None` if it has ended.
    pub(crate) fn poll_unwoken(&mut self, place: usize) -> Option<&'static str> {
        let shared = &self.slots[place].as_ref()?.shared;
        let (wake, name) = (shared.wake.clone(), shared.name);
        self.poll(&wake);
        self.slots[place].is_some().then_some(name)
    }

    fn poll(&mut self, wake: &Arc<Wakes>) {
        let place = wake.slot.load(Ordering::Relaxed);
        let Some(found) = self.slots.get_mut(place as usize) else { return };
        let Some(slot) = found.as_ref().filter(|slot| Arc::ptr_eq(&slot.shared.wake, wake)) else { return };
        let shared = &slot.shared;
        if let Some(mut future) = shared.future.take()
            && future.as_mut().poll(&mut Context::from_waker(&slot.waker)).is_pending()
            // The task may have cancelled itself.
            && shared.state.get() == TaskState::Alive
        {
            shared.future.set(Some(future));
            return;
        }
        shared.state.set(TaskState::Finished);
        *found = None;
        self.free.push(place);
    }

    /// Ends the incarnation: drops every task, in the order of their indexes, and also those that they spawn
    /// meanwhile.
    pub(crate) fn end(&mut self, spawned: &Spawned) {
        spawned.over.set(true);
        self.order.clear();
        for slot in self.slots.drain(..).flatten() {
            drop(slot.shared.future.take());
        }
        for shared in spawned.tasks.take() {
            drop(shared.future.take());
        }
        spawned.ready.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_runtime::runtime::Task;

    fn order_of(entropy: u8) -> Vec<u32> {
        let (spawned, mut executor, choices) = (Spawned::default(), Executor::new(), Choices::new());
        choices.seed(&[entropy; 32]);
        choices.at(1);
        let order: Rc<RefCell<Vec<u32>>> = Rc::default();
        for number in 0..8 {
            let order = order.clone();
            spawned.spawn(async move { order.borrow_mut().push(number) });
        }
        executor.run(&spawned, &choices);
        order.take()
    }

    #[test]
    fn the_order_of_ready_tasks_depends_only_on_the_entropy() {
        assert_eq!(order_of(1), order_of(1));
        assert!((2..20).any(|entropy| order_of(entropy) != order_of(1)), "the order is always the same");
        let mut all = order_of(3);
        all.sort_unstable();
        assert_eq!(all, [0, 1, 2, 3, 4, 5, 6, 7]);
    }

    #[test]
    fn the_end_of_an_incarnation_drops_all_tasks_and_those_that_they_spawn_when_dropped() {
        struct Late(Rc<Spawned>, Rc<Cell<bool>>);
        impl Drop for Late {
            fn drop(&mut self) {
                let flag = self.1.clone();
                self.0.spawn(Box::pin(async move { flag.set(true) }));
            }
        }
        let (spawned, mut executor, choices) = (Rc::new(Spawned::default()), Executor::new(), Choices::new());
        let ran = Rc::new(Cell::new(false));
        let held = Late(spawned.clone(), ran.clone());
        let task = spawned.spawn(Box::pin(async move {
            let _held = held;
            std::future::pending::<()>().await;
        }));
        executor.run(&spawned, &choices);
        assert!(!task.is_finished());
        executor.end(&spawned);
        executor.run(&spawned, &choices);
        assert!(!ran.get(), "a task ran after the end");
        assert_eq!(Rc::strong_count(&spawned), 1, "a task's resources are still held");
    }
}
