//! A queue that any number of tasks may await. A channel of Tokio has only one receiver.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// Only the node's thread takes these locks. They exist because `tokio::spawn` requires `Send`.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) struct TaskMailbox<T> {
    items: Mutex<VecDeque<T>>,
    receivers: Mutex<Vec<Waker>>,
}

impl<T> TaskMailbox<T> {
    pub(super) fn new() -> Self {
        TaskMailbox { items: Mutex::default(), receivers: Mutex::default() }
    }

    pub(super) fn len(&self) -> usize {
        lock(&self.items).len()
    }

    pub(super) fn push(&self, item: T) {
        lock(&self.items).push_back(item);
        // All are woken, because the first may have been cancelled.
        lock(&self.receivers).drain(..).for_each(Waker::wake);
    }

    pub(super) fn pop(&self) -> Option<T> {
        lock(&self.items).pop_front()
    }

    pub(super) fn poll_pop(&self, cx: &Context<'_>) -> Poll<T> {
        if let Some(item) = self.pop() {
            return Poll::Ready(item);
        }
        let mut receivers = lock(&self.receivers);
        if !receivers.iter().any(|waker| waker.will_wake(cx.waker())) {
            receivers.push(cx.waker().clone());
        }
        Poll::Pending
    }
}
