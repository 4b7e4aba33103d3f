//! Ends the program at SIGTERM and SIGINT. Linux discards these signals for process 1 unless it handles them.
//!
//! The signals are blocked in all threads, and one thread waits for them. A handler would be inherited by the job
//! processes of `seedfast-host`, where it could run on the stack of a simulated thread; and a library of handlers keeps
//! its registry in statics, which the simulated programs would start with.

use crate::base::watchdog::TICK;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Time for a command to report after a signal. After it the program ends anyway: its output may be blocked.
const GRACE: Duration = Duration::from_secs(10);
/// Further time for [`saving`] its results.
const SAVING_GRACE: Duration = Duration::from_secs(120);
/// Time for printing what was interrupted.
const LAST_LINE: Duration = Duration::from_millis(500);

/// A signal that asks the program to end.
#[derive(Clone, Copy)]
pub(crate) struct StopSignal {
    pub(crate) name: &'static str,
    /// 128 and the signal's number, as a shell reports a process that the signal killed.
    pub(crate) exit_code: u8,
}

static IS_DEFERRED: AtomicBool = AtomicBool::new(false);
static IS_SAVING: AtomicBool = AtomicBool::new(false);
static RECEIVED: OnceLock<StopSignal> = OnceLock::new();

/// Takes over the signals of the process. It must be called before other threads are started, which inherit the mask.
#[cfg(feature = "commands")]
pub(crate) fn listen() {
    #[cfg(unix)]
    {
        use nix::sys::signal::{SigSet, Signal};

        let signals = SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT]);
        let wait = move || {
            let signal = signals.wait().expect("the signals are valid");
            let stop = StopSignal { name: signal.as_str(), exit_code: 128 + signal as u8 };
            // Further signals stay blocked, because `timeout` and schedulers send one to the process and one to its
            // group.
            if IS_DEFERRED.load(Ordering::SeqCst) {
                RECEIVED.get_or_init(|| stop);
                await_command(&mut || std::thread::sleep(TICK), &IS_SAVING);
            }
            // The error stream may be blocked.
            let (running, ended) = std::sync::mpsc::channel::<()>();
            let _ = std::thread::Builder::new().spawn(move || {
                crate::base::ticker::finish(Some(stop.name));
                drop(running);
            });
            let _ = ended.recv_timeout(LAST_LINE);
            std::process::exit(stop.exit_code.into());
        };
        let thread = std::thread::Builder::new().name("signals".to_owned());
        if signals.thread_block().is_ok() && thread.spawn(wait).is_err() {
            let _ = signals.thread_unblock();
        }
    }
}

/// Calls `tick` until the command has used up its time.
fn await_command(tick: &mut dyn FnMut(), is_saving: &AtomicBool) {
    let mut for_report = GRACE;
    let mut for_saving = SAVING_GRACE;
    while !for_report.is_zero() && !for_saving.is_zero() {
        tick();
        let left = if is_saving.load(Ordering::SeqCst) { &mut for_saving } else { &mut for_report };
        *left = left.saturating_sub(TICK);
    }
}

/// Runs `save`, whose time does not count towards that for the report.
pub(crate) fn saving<T>(save: impl FnOnce() -> T) -> T {
    IS_SAVING.store(true, Ordering::SeqCst);
    let result = save();
    IS_SAVING.store(false, Ordering::SeqCst);
    result
}

/// Like [`defer`], but only while `work` runs.
pub(crate) fn deferred<T>(work: impl FnOnce() -> T) -> T {
    let former = IS_DEFERRED.swap(true, Ordering::SeqCst);
    let result = work();
    IS_DEFERRED.store(former, Ordering::SeqCst);
    result
}

/// Leaves it to the command to end the program after a signal. It has to poll [`received`] from here on.
pub(crate) fn defer() {
    IS_DEFERRED.store(true, Ordering::SeqCst);
}

/// Returns the signal that has arrived since [`defer`].
pub(crate) fn received() -> Option<StopSignal> {
    RECEIVED.get().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saving_extends_the_grace_up_to_a_bound() {
        for (saving, waited) in [(0, 10), (30, 40), (500, 120)] {
            let is_saving = AtomicBool::new(false);
            let mut now = Duration::ZERO;
            let mut tick = || {
                is_saving.store(now.as_secs() < saving, Ordering::SeqCst);
                now += TICK;
            };
            await_command(&mut tick, &is_saving);
            assert_eq!(now.as_secs(), waited);
        }
    }
}
