//! A value for whose changes threads and the tasks of any executor can wait.

use std::future::poll_fn;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

/// A value that threads share.
#[derive(Default)]
pub struct AwaitedValue<T> {
    value: Mutex<T>,
    changed: Condvar,
    /// Each future owns its waker, so one that is dropped leaves nothing behind.
    wakers: Mutex<Vec<Weak<Waker>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T> AwaitedValue<T> {
    /// Reads the value.
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&lock(&self.value))
    }

    /// Changes the value, and wakes all that wait.
    pub fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut lock(&self.value));
        self.changed.notify_all();
        let wakers = std::mem::take(&mut *lock(&self.wakers));
        wakers.iter().filter_map(Weak::upgrade).for_each(|waker| waker.wake_by_ref());
    }

    /// Blocks until `check` returns a result.
    pub fn wait<R>(&self, check: impl Fn(&T) -> Option<R>) -> R {
        let mut value = lock(&self.value);
        loop {
            match check(&value) {
                Some(result) => return result,
                None => value = self.changed.wait(value).unwrap_or_else(PoisonError::into_inner),
            }
        }
    }

    /// Like [`wait`](Self::wait), for at most `timeout`.
    pub fn wait_timeout<R>(&self, timeout: Duration, check: impl Fn(&T) -> Option<R>) -> Option<R> {
        let waited =
            self.changed.wait_timeout_while(lock(&self.value), timeout, |value| check(value).is_none());
        check(&waited.unwrap_or_else(PoisonError::into_inner).0)
    }

    /// Completes once `check` returns a result.
    pub async fn until<R>(&self, check: impl Fn(&mut T) -> Option<R>) -> R {
        let mut own = None;
        poll_fn(move |cx| {
            // Registering first ensures that no change after the check is missed.
            let mut wakers = lock(&self.wakers);
            wakers.push(Arc::downgrade(own.insert(Arc::new(cx.waker().clone()))));
            wakers.retain(|waker| waker.strong_count() > 0);
            drop(wakers);
            check(&mut lock(&self.value)).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
