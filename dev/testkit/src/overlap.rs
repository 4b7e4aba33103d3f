//! Runs the cases of a test side by side, if they mostly wait for timers, sockets or disks.

use std::sync::Mutex;

/// More would compete with the other tests for a machine of two cores.
const THREADS: usize = 3;

/// Calls `check` for each case.
///
/// # Panics
/// If any call panics.
#[expect(
    clippy::disallowed_methods,
    reason = "the cases use the real machine, and no seed sees their threads"
)]
pub fn each<T>(cases: impl Iterator<Item = T> + Send, check: impl Fn(T) + Sync) {
    let cases = Mutex::new(cases);
    let next = || cases.lock().expect("the iterator does not panic").next();
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| std::iter::from_fn(next).for_each(&check));
        }
    });
}
