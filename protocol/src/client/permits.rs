//! Which calls of a `TokioClient` run, and which wait.
//!
//! Long polls may hold all ordinary permits for any time. So there is a reserve, of which each kind of request gets only
//! a part, and which an idempotent call has to leave once it has proven to be slow.

use seedfast_protocol_core::client::MAX_ATTEMPTS;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Number of calls that may run for any time. Each has a connection to itself.
pub(super) const MAX_CALLS: usize = 256;
/// Maximum number of calls of one class in the reserve.
const MAX_OF_CLASS: usize = 8;

/// The calls that share a part of the reserve.
#[derive(Clone, Copy)]
pub(super) enum CallClass {
    /// The new calls whose requests begin with this byte.
    Kind(u8),
    /// The calls that have left the reserve before.
    Slow,
}

pub(super) struct CallPermits {
    ordinary: Semaphore,
    reserve: Semaphore,
    kinds: [Semaphore; 256],
    slow: Semaphore,
}

/// The right to run a call, which is returned when this is dropped.
pub(super) struct CallPermit<'a> {
    _call: SemaphorePermit<'a>,
    class: Option<SemaphorePermit<'a>>,
}

impl CallPermit<'_> {
    pub(super) fn is_from_reserve(&self) -> bool {
        self.class.is_some()
    }
}

impl CallPermits {
    pub(super) fn new() -> Self {
        CallPermits {
            ordinary: Semaphore::new(MAX_CALLS),
            reserve: Semaphore::new(MAX_ATTEMPTS - MAX_CALLS),
            kinds: std::array::from_fn(|_| Semaphore::new(MAX_OF_CLASS)),
            slow: Semaphore::new(MAX_OF_CLASS),
        }
    }

    /// Waits for an ordinary permit, or else for one of the reserve.
    pub(super) async fn acquire(&self, class: CallClass) -> CallPermit<'_> {
        let part = match class {
            CallClass::Kind(kind) => &self.kinds[usize::from(kind)],
            CallClass::Slow => &self.slow,
        };
        let mut ordinary = pin!(async { CallPermit { _call: take(&self.ordinary).await, class: None } });
        let mut reserved = pin!(async {
            let class = Some(take(part).await);
            CallPermit { _call: take(&self.reserve).await, class }
        });
        poll_fn(|cx| match ordinary.as_mut().poll(cx) {
            Poll::Pending => reserved.as_mut().poll(cx),
            ready => ready,
        })
        .await
    }
}

async fn take(permits: &Semaphore) -> SemaphorePermit<'_> {
    permits.acquire().await.expect("no semaphore is closed")
}
