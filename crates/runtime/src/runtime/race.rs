//! Waits for the first of two futures, without a macro.

use super::Runtime;
use core::future::{Future, poll_fn};
use core::pin::pin;
use core::task::Poll;

/// The output of the first of two futures to complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The first future completed.
    First(A),
    /// The second future completed.
    Second(B),
}

/// Waits until one of two futures is ready, and drops the other one, which may be partially complete: state that must
/// not be lost with it is polled through a handle (`poll_fn` over something borrowed). The runtime chooses at each poll
/// which future is polled first, so that neither starves and the simulated world explores both orders.
pub async fn race<R: Runtime, A: Future, B: Future>(
    runtime: &R,
    first: A,
    second: B,
) -> Either<A::Output, B::Output> {
    let (mut first, mut second) = (pin!(first), pin!(second));
    poll_fn(|cx| {
        let from_behind = runtime.choose(2) == 1;
        if from_behind && let Poll::Ready(output) = second.as_mut().poll(cx) {
            return Poll::Ready(Either::Second(output));
        }
        if let Poll::Ready(output) = first.as_mut().poll(cx) {
            return Poll::Ready(Either::First(output));
        }
        if from_behind {
            return Poll::Pending;
        }
        second.as_mut().poll(cx).map(Either::Second)
    })
    .await
}
