//! The thread that shows the [status](super::status) on the error stream: in place on a terminal, or as lines of a log.

use crate::base::progress::{LinePace, joined};
use crate::base::watchdog::TICK;
use crate::base::{secrets, status};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use seedfast_harness::inert;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

/// Number of steps of the bar, whatever it measures.
const STEPS: u64 = 1000;

/// Whether the thread could be started.
static IS_RUNNING: OnceLock<bool> = OnceLock::new();
static IS_FINISHED: AtomicBool = AtomicBool::new(false);
/// What is on the terminal. Its lock also keeps the thread from writing into other output.
static BAR: Mutex<Option<ProgressBar>> = Mutex::new(None);

pub(crate) fn start(is_terminal: bool) {
    IS_RUNNING.get_or_init(|| {
        // Not every terminal can move its cursor.
        let is_live = is_terminal && !ProgressDrawTarget::stderr().is_hidden();
        let show = if is_live { draw } else { log };
        std::thread::Builder::new().name("progress".to_owned()).spawn(show).is_ok()
    });
}

pub(crate) fn is_running() -> bool {
    IS_RUNNING.get() == Some(&true)
}

/// Makes the thread wait until the result is dropped.
pub(crate) fn pause() -> Option<MutexGuard<'static, Option<ProgressBar>>> {
    is_running().then(|| BAR.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Removes the status from the terminal, until the result is dropped.
pub(crate) fn suspend() -> Option<MutexGuard<'static, Option<ProgressBar>>> {
    let mut bar = pause()?;
    bar.take().inspect(ProgressBar::finish_and_clear);
    Some(bar)
}

/// Removes the status permanently, because the process is about to exit. After a signal, it leaves a last line.
pub(crate) fn finish(signal: Option<&str>) {
    IS_FINISHED.store(true, Ordering::Relaxed);
    let _suspended = suspend();
    if let Some((signal, text)) = signal.zip(line()) {
        let _ = writeln!(io::stderr(), "INTERRUPTED  by {signal}: {text}");
    }
}

/// The names of tests come from programs.
fn escaped(text: &str) -> String {
    inert::text(&secrets::mask(text).replace('\n', " "))
}

fn line() -> Option<String> {
    joined(status::step().map(|(_, text, _)| text), status::oldest_run(&|_| true)).map(|text| escaped(&text))
}

fn log() {
    let began = Instant::now();
    let mut pace = LinePace::default();
    loop {
        std::thread::sleep(TICK);
        let _exclusive = suspend();
        if IS_FINISHED.load(Ordering::Relaxed) {
            return;
        }
        if let Some(line) = pace.line(began.elapsed(), status::step().map(|(number, ..)| number), line) {
            let _ = io::stderr().write_all(line.as_bytes());
        }
    }
}

fn draw() {
    loop {
        std::thread::sleep(TICK);
        let mut shown = BAR.lock().unwrap_or_else(PoisonError::into_inner);
        if IS_FINISHED.load(Ordering::Relaxed) {
            return;
        }
        let run = status::oldest_run(&|_| true);
        let (template, step, share) = match status::step() {
            Some((_, text, Some(share))) => {
                ("  {bar:30.green/dim}  {prefix}\n  {wide_msg:.dim}", text, share)
            }
            Some((_, text, None)) => ("  {spinner:.green}  {prefix}\n     {wide_msg:.dim}", text, 0.0),
            None if run.is_some() => ("  {spinner:.green}  {wide_msg}", String::new(), 0.0),
            None => {
                shown.take().inspect(ProgressBar::finish_and_clear);
                continue;
            }
        };
        let style = ProgressStyle::with_template(template).expect("a valid template").progress_chars("━━─");
        // Unlike its setters, these methods do not draw the bar.
        let bar = shown
            .take()
            .unwrap_or_else(|| ProgressBar::new(STEPS))
            .with_style(style)
            .with_position((share * STEPS as f64) as u64)
            .with_prefix(escaped(&step))
            .with_message(escaped(&run.unwrap_or_default()));
        shown.insert(bar).tick();
    }
}
