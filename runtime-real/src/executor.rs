//! The tasks of one thread, and how they are woken: by each other, by completions, and by other threads.

use std::future::Future;
use std::io::Write;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Wake, Waker};

/// A task's body.
pub(crate) type TaskBody = Pin<Box<dyn Future<Output = ()>>>;

/// Identifies a task by its index and the generation of that index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskId {
    place: u32,
    generation: u32,
}

/// The queue of ready tasks, which wakers share on any thread.
pub(crate) struct ReadyQueue {
    queue: Mutex<Vec<TaskId>>,
    /// Whether the queue contains a task.
    some: AtomicBool,
    /// Whether the thread waits for the kernel, so that only a byte in the pipe wakes it.
    asleep: AtomicBool,
    pipe: std::io::PipeWriter,
}

impl ReadyQueue {
    pub(crate) fn new(pipe: std::io::PipeWriter) -> Self {
        ReadyQueue {
            queue: Mutex::default(),
            some: AtomicBool::new(false),
            asleep: AtomicBool::new(false),
            pipe,
        }
    }

    fn push(&self, id: TaskId) {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner).push(id);
        self.some.store(true, Ordering::SeqCst);
        // Never true on the runtime's own thread, because that thread is then not asleep.
        if self.asleep.swap(false, Ordering::SeqCst) {
            // If the pipe is full, the thread is woken anyway.
            let _ = (&self.pipe).write(&[0]);
        }
    }

    /// Whether any task is ready.
    pub(crate) fn some(&self) -> bool {
        self.some.load(Ordering::SeqCst)
    }

    /// Takes all ready tasks, in order; `into` must be empty.
    pub(crate) fn take(&self, into: &mut Vec<TaskId>) {
        if self.some() {
            let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::swap(&mut *queue, into);
            self.some.store(false, Ordering::SeqCst);
        }
    }

    /// Announces that this thread is about to sleep. Returns whether it may; from now on wakers write to the pipe.
    pub(crate) fn fall_asleep(&self) -> bool {
        self.asleep.store(true, Ordering::SeqCst);
        if self.some() {
            self.wake_up();
            return false;
        }
        true
    }

    pub(crate) fn wake_up(&self) {
        self.asleep.store(false, Ordering::SeqCst);
    }
}

struct TaskWaker {
    id: TaskId,
    ready: Arc<ReadyQueue>,
    /// Whether the task is in the queue, or about to run.
    queued: AtomicBool,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.queued.swap(true, Ordering::AcqRel) {
            self.ready.push(self.id);
        }
    }
}

/// All tasks of a runtime.
#[derive(Default)]
pub(crate) struct TaskTable {
    slots: Vec<TaskSlot>,
    free: Vec<u32>,
}

#[derive(Default)]
struct TaskSlot {
    generation: u32,
    /// The task; `None` once it has ended, even if it is still running: then it ends when its poll returns.
    task: Option<LiveTask>,
}

struct LiveTask {
    /// The task's body; `None` while it runs.
    body: Option<TaskBody>,
    mark: Arc<TaskWaker>,
    waker: Waker,
    /// Whether the task is put off when the thread is busy.
    is_background: bool,
}

/// A task that was taken out to be run.
pub(crate) struct Taken {
    pub(crate) body: TaskBody,
    pub(crate) waker: Waker,
}

impl TaskTable {
    /// Adds a task, ready to run.
    pub(crate) fn spawn(&mut self, body: TaskBody, ready: &Arc<ReadyQueue>) -> TaskId {
        let place = self.free.pop().unwrap_or_else(|| {
            self.slots.push(TaskSlot::default());
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[place as usize];
        slot.generation = slot.generation.wrapping_add(1);
        let id = TaskId { place, generation: slot.generation };
        let mark = Arc::new(TaskWaker { id, ready: ready.clone(), queued: AtomicBool::new(false) });
        let waker = Waker::from(mark.clone());
        slot.task = Some(LiveTask { body: Some(body), mark, waker, is_background: false });
        if let Some(task) = &slot.task {
            task.waker.wake_by_ref();
        }
        id
    }

    fn slot(&mut self, id: TaskId) -> Option<&mut TaskSlot> {
        self.slots.get_mut(id.place as usize).filter(|slot| slot.generation == id.generation)
    }

    pub(crate) fn move_to_background(&mut self, id: TaskId) {
        if let Some(task) = self.slot(id).and_then(|slot| slot.task.as_mut()) {
            task.is_background = true;
        }
    }

    pub(crate) fn is_background(&mut self, id: TaskId) -> bool {
        self.slot(id).and_then(|slot| slot.task.as_ref()).is_some_and(|task| task.is_background)
    }

    /// Takes a task's body out to run it; `None` if the task has ended.
    pub(crate) fn take(&mut self, id: TaskId) -> Option<Taken> {
        let task = self.slot(id)?.task.as_mut()?;
        // Any wake-up from here on queues the task again.
        task.mark.queued.store(false, Ordering::Release);
        let body = task.body.take()?;
        Some(Taken { body, waker: task.waker.clone() })
    }

    /// Puts a body back after it ran. If the task was cancelled meanwhile, returns the body, to be dropped outside
    /// any borrow.
    pub(crate) fn put_back(&mut self, id: TaskId, body: TaskBody) -> Option<TaskBody> {
        match self.slot(id).and_then(|slot| slot.task.as_mut()) {
            Some(task) => {
                task.body = Some(body);
                None
            }
            None => Some(body),
        }
    }

    /// Ends a task. Returns its body, to be dropped outside any borrow; a running task ends when its poll returns.
    pub(crate) fn end(&mut self, id: TaskId) -> Option<TaskBody> {
        let task = self.slot(id)?.task.take()?;
        self.free.push(id.place);
        task.body
    }

    /// Whether the task has ended.
    pub(crate) fn is_finished(&self, id: TaskId) -> bool {
        let slot = self.slots.get(id.place as usize);
        !slot.is_some_and(|slot| slot.generation == id.generation && slot.task.is_some())
    }

    /// Ends all tasks. Returns their bodies, to be dropped outside any borrow.
    pub(crate) fn end_all(&mut self) -> Vec<TaskBody> {
        let ids = self.slots.iter().enumerate().filter(|(_, slot)| slot.task.is_some());
        let ids: Vec<TaskId> =
            ids.map(|(place, slot)| TaskId { place: place as u32, generation: slot.generation }).collect();
        ids.into_iter().filter_map(|id| self.end(id)).collect()
    }
}
