//! Spreads independent checks over the processors.

use crate::TaskResult;
use std::num::NonZero;
use std::sync::Mutex;
use std::thread;

/// Calls `work` for each item, and returns the results in the order of the items. No call begins after an error.
pub(crate) fn map<I: Send, R: Send>(
    items: impl Iterator<Item = I> + Send,
    work: impl Fn(I) -> TaskResult<R> + Sync,
) -> TaskResult<Vec<R>> {
    let queue = Mutex::new(Some(items.enumerate()));
    let lock = || queue.lock().expect("no holder of the lock panics");
    let next = || lock().as_mut()?.next();
    let worker = || {
        let results = std::iter::from_fn(next).map(|(place, item)| Ok((place, work(item)?)));
        results.collect::<TaskResult<Vec<_>>>().inspect_err(|_| *lock() = None)
    };
    thread::scope(|scope| {
        let processors = thread::available_parallelism().map_or(1, NonZero::get);
        let workers: Vec<_> = (0..processors).map(|_| scope.spawn(worker)).collect();
        let mut results = Vec::new();
        for worker in workers {
            results.extend(worker.join().expect("a check does not panic")?);
        }
        results.sort_by_key(|(place, _)| *place);
        Ok(results.into_iter().map(|(_, result)| result).collect())
    })
}
