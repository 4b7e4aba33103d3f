//! Bounds the time on the wall clock of work that may loop forever.

use crate::panics;
use crate::stack::{on_scenario_thread, scenario_thread};
use seedfast_sim::flood_progress;
use std::any::Any;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Interval at which progress is reported and the watchdog checks the workers.
pub const TICK: Duration = Duration::from_millis(100);

/// If two ticks are this far apart, the whole process was suspended, by Ctrl-Z or by a scheduler of jobs for example.
pub const SUSPENDED: Duration = Duration::from_secs(2);

/// A diagnostic replay may take this many times as long as a seed, because it boots again and records every call.
pub const DIAGNOSIS_SLOWDOWN: u32 = 4;

/// The most by which the load of the machine stretches a limit.
const MOST_SLOWDOWN: f64 = 10.0;

/// The most by which a flood of messages extends a limit. It is bounded because the flood may be that of another job.
const MOST_FLOOD_EXTENSION: u32 = 20;

/// Returns a limit of time, stretched by the number of threads that compete for each processor.
pub fn stretched(limit: Duration) -> Duration {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Duration::try_from_secs_f64(limit.as_secs_f64() * slowdown(&load, processors)).unwrap_or(Duration::MAX)
}

fn slowdown(load: &str, processors: usize) -> f64 {
    let field = |index| load.split([' ', '/']).nth(index).and_then(|text| text.parse().ok()).unwrap_or(0.0);
    // The average lags by a minute, and the present count includes this thread.
    let threads = f64::max(field(0), field(3) - 1.0);
    (threads / processors as f64).clamp(1.0, MOST_SLOWDOWN)
}

/// Whether work has exceeded its limit, also for a machine as busy as this one.
pub fn is_overdue(elapsed: Duration, limit: Duration) -> bool {
    let counted = counted_time(elapsed, since_flood_advanced());
    counted >= limit && counted >= stretched(limit)
}

/// A flood that advances will end by itself, as a storm at the latest, so most of its time does not count.
fn counted_time(elapsed: Duration, since_flood: Duration) -> Duration {
    since_flood.clamp(elapsed / MOST_FLOOD_EXTENSION, elapsed)
}

fn since_flood_advanced() -> Duration {
    static SEEN: Mutex<(u64, Option<Instant>)> = Mutex::new((0, None));
    let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
    let progress = flood_progress();
    if progress != seen.0 {
        *seen = (progress, Some(Instant::now()));
    }
    seen.1.map_or(Duration::MAX, |at| at.elapsed())
}

/// The time of a wait, without suspensions of the process.
pub struct WaitClock {
    waited: Duration,
    ticked: Instant,
}

impl WaitClock {
    /// Begins a wait.
    pub fn start() -> Self {
        WaitClock { waited: Duration::ZERO, ticked: Instant::now() }
    }

    /// Returns the time so far. It has to be called at each tick.
    pub fn tick(&mut self) -> Duration {
        let pause = std::mem::replace(&mut self.ticked, Instant::now()).elapsed();
        self.waited += if pause < SUSPENDED { pause } else { TICK };
        self.waited
    }
}

/// Runs `work` on a thread of its own, and calls `tick` on this thread meanwhile, which returns whether to keep waiting.
/// Returns `None` if the wait has ended first, or has taken longer than `patience`.
pub fn watch<T: Send + 'static>(
    patience: Duration,
    tick: &mut dyn FnMut() -> bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Option<T>> {
    let result = watch_boxed(patience, tick, Box::new(|| Box::new(work())))?;
    Ok(result.map(|result| *result.downcast().expect("`work` has returned it")))
}

/// Runs a user's code while a plan is drawn. Returns `None` if it panics, or takes half of the default limit of a seed.
pub fn within_watchdog<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    const LIMIT: Duration = Duration::from_secs(30);
    // An interrupt must not change the plan.
    watch(LIMIT, &mut || true, || panics::quietly(work).ok()).ok()??
}

/// This is not generic, because the code that starts a thread is large.
fn watch_boxed(
    patience: Duration,
    tick: &mut dyn FnMut() -> bool,
    work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
) -> io::Result<Option<Box<dyn Any + Send>>> {
    // The channel only reports the thread's end, by closing.
    let (running, ended) = mpsc::channel::<()>();
    let thread = scenario_thread("replay".to_owned()).spawn(on_scenario_thread(move || {
        let _running = running;
        panics::escaping(work)
    }))?;
    let mut clock = WaitClock::start();
    while ended.recv_timeout(patience.min(TICK)) == Err(RecvTimeoutError::Timeout) {
        if !tick() || is_overdue(clock.tick(), patience) {
            return Ok(None);
        }
    }
    Ok(Some(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_suspension_counts_as_one_tick() {
        let mut clock = super::WaitClock::start();
        clock.ticked -= super::SUSPENDED;
        assert_eq!(clock.tick(), super::TICK);
    }

    #[test]
    fn a_flood_gets_more_time_while_it_advances() {
        let seconds = std::time::Duration::from_secs;
        let counted = [0, 30, u64::MAX].map(|since| super::counted_time(seconds(100), seconds(since)));
        assert_eq!(counted, [5, 30, 100].map(seconds));
    }

    #[test]
    fn a_busy_machine_gets_more_time() {
        let loads =
            ["", "0.50 9.00 9.00 2/90 7", "6.00 1.00 1.00 2/90 7", "0.10 0.10 0.10 9/90 7", "80.0 1 1 1/9 7"];
        assert_eq!(loads.map(|load| super::slowdown(load, 2)), [1.0, 1.0, 3.0, 4.0, 10.0]);
    }
}
