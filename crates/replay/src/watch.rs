//! Runs work on a thread of its own, so that a turn that loops forever does not block the program: the working thread
//! reports when a turn begins, and the watching thread waits for the next turn no longer than a given time.

use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Approximate size in bytes of the pieces in which lines are printed.
const PIECE: usize = 32 << 10;
/// Maximum number of pieces that wait to be printed.
const PIECES: usize = 16;
/// Interval at which the watching thread checks whether the next turn has begun.
const TICK: Duration = Duration::from_millis(100);

/// A little more than the stack of a node, so that a turn overflows here only if it did there.
const STACK: usize = seedfast_campaign::STACK_BYTES + (64 << 10);

/// Text that the work produces while it runs.
enum ProgressText {
    Lines(String),
    Note(String),
    /// Is dropped once all text before it has been printed.
    Flush(SyncSender<()>),
}

/// State that both threads access.
#[derive(Default)]
struct WatchdogState {
    turn: AtomicU64,
    /// Lines that do not fill a piece yet.
    lines: Mutex<String>,
}

impl WatchdogState {
    /// Takes the added lines if they have at least `least` bytes.
    fn take(&self, least: usize) -> Option<String> {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        (lines.len() >= least && !lines.is_empty()).then(|| std::mem::take(&mut *lines))
    }
}

/// Sends progress from the working thread to the watching one.
pub struct Reporter {
    shared: Arc<WatchdogState>,
    sender: SyncSender<ProgressText>,
}

impl Reporter {
    /// Reports that the turn of this number begins.
    pub fn turn(&self, number: u64) {
        self.shared.turn.store(number, Ordering::Relaxed);
    }

    /// Adds lines, which are printed before the work's result is returned.
    ///
    /// # Errors
    /// The watching thread has ended.
    pub fn add(&self, lines: &str) -> Result<(), UserError> {
        self.shared.lines.lock().unwrap_or_else(PoisonError::into_inner).push_str(lines);
        self.shared.take(PIECE).map_or(Ok(()), |lines| self.send(ProgressText::Lines(lines)))
    }

    /// Prints a note on the error stream.
    ///
    /// # Errors
    /// As [`add`](Self::add).
    pub fn note(&self, text: String) -> Result<(), UserError> {
        self.send(ProgressText::Note(text))
    }

    /// Prints the lines so far and a note, and waits for that, because the next turn may end the program.
    pub(crate) fn last_note(&self, text: String) -> Result<(), UserError> {
        self.shared.take(0).map_or(Ok(()), |lines| self.send(ProgressText::Lines(lines)))?;
        self.note(text)?;
        let (flush, printed) = mpsc::sync_channel(0);
        self.send(ProgressText::Flush(flush))?;
        let _ = printed.recv();
        Ok(())
    }

    fn send(&self, text: ProgressText) -> Result<(), UserError> {
        self.sender.send(text).map_err(|_| UserError::new("the output of the replay was closed"))
    }
}

/// Runs `work` on a thread and prints its lines and notes. Lines that were added are printed even if the work does not
/// end; an empty line follows them. If a turn takes longer than `patience`, the inner error is the turn's number.
///
/// # Errors
/// The thread cannot be started, or the results cannot be printed.
pub fn watched<T: Send + 'static>(
    patience: Duration,
    console: &mut Console<'_>,
    work: impl FnOnce(&Reporter) -> T + Send + 'static,
) -> Result<Result<T, u64>, UserError> {
    watched_until(patience, &|| false, console, work)
}

/// Like [`watched`], but also gives up a turn once it `has_crashed`.
pub(crate) fn watched_until<T: Send + 'static>(
    patience: Duration,
    has_crashed: &dyn Fn() -> bool,
    console: &mut Console<'_>,
    work: impl FnOnce(&Reporter) -> T + Send + 'static,
) -> Result<Result<T, u64>, UserError> {
    let shared = Arc::new(WatchdogState::default());
    let (sender, words) = mpsc::sync_channel(PIECES);
    let reporter = Reporter { shared: shared.clone(), sender };
    let spawned = std::thread::Builder::new()
        .name("replay".to_owned())
        .stack_size(STACK)
        .spawn(move || seedfast_campaign::panics::escaping(|| work(&reporter)));
    let thread = spawned.map_err(|error| UserError::new(format!("no thread can be started: {error}")))?;
    let (mut seen, mut turn, mut has_lines) = (Instant::now(), 0, false);
    let ended = loop {
        match words.recv_timeout(TICK.min(patience)) {
            Ok(ProgressText::Lines(lines)) => {
                has_lines = true;
                console.print(&lines)?;
                seen = Instant::now();
            }
            Ok(ProgressText::Note(text)) => console.note(&text),
            Ok(ProgressText::Flush(printed)) => drop(printed),
            Err(RecvTimeoutError::Timeout) => {
                let now = shared.turn.load(Ordering::Relaxed);
                if now != std::mem::replace(&mut turn, now) {
                    seen = Instant::now();
                } else if seen.elapsed() > patience || has_crashed() {
                    break None;
                }
            }
            // The reporter is dropped when the work ends.
            Err(RecvTimeoutError::Disconnected) => {
                break Some(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        }
    };
    let rest = shared.take(0);
    if has_lines || rest.is_some() {
        console.print(&format!("{}\n", rest.unwrap_or_default()))?;
    }
    Ok(ended.ok_or(turn))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_looping_turn_is_reported_after_the_output_of_earlier_turns() {
        let work = |reporter: &Reporter| {
            reporter.note("a warning\n".into()).expect("the watching thread runs");
            for turn in 1..=3000 {
                reporter.turn(turn);
                if turn == 3000 {
                    loop {
                        std::thread::park();
                    }
                }
                reporter.add(&format!("turn {turn}\n")).expect("the watching thread runs");
            }
        };
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
        let ended = watched(Duration::from_millis(300), &mut console, work);
        assert_eq!(ended, Ok(Err(3000)));
        let expected: String = (1..3000).map(|turn| format!("turn {turn}\n")).collect();
        assert_eq!(String::from_utf8(out).expect("it is text"), expected + "\n");
        assert_eq!(err, b"a warning\n");
    }
}
