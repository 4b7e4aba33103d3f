//! The queues in which calls wait, and the rounds in which they are attempted again.

mod queues;
mod rounds;

pub(super) use queues::{QueuedThread, WaitQueue, Wakeups};
