//! What the process is doing: the steps of its command, and the runs that take long.
//!
//! The command line shows this from a thread of its own, so that no step has to call back while it waits.

use crate::base::duration::human;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// From this age on, a run is shown with its age.
pub(crate) const LONG_RUN: Duration = Duration::from_secs(2);

static ENTRIES: Mutex<Vec<(u64, StatusText)>> = Mutex::new(Vec::new());

fn entries() -> MutexGuard<'static, Vec<(u64, StatusText)>> {
    ENTRIES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The description of something that is under way.
pub(crate) enum StatusText {
    /// A step of the command, with its completed share from 0 to 1 if that is known.
    Step {
        text: String,
        share: Option<f64>,
    },
    Run {
        text: String,
        scenario: &'static str,
        began: Instant,
    },
}

/// A place in the status, which is removed when this is dropped.
pub struct StatusEntry(u64);

impl StatusEntry {
    pub(crate) fn empty() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        StatusEntry(NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Names a step that cannot report its progress.
    #[must_use = "the step ends when this is dropped"]
    pub fn step(text: impl Into<String>) -> Self {
        let entry = StatusEntry::empty();
        entry.set(Some(StatusText::Step { text: text.into(), share: None }));
        entry
    }

    pub(crate) fn set(&self, text: Option<StatusText>) {
        let mut entries = entries();
        entries.retain(|(number, _)| *number != self.0);
        entries.extend(text.map(|text| (self.0, text)));
    }
}

impl Drop for StatusEntry {
    fn drop(&mut self) {
        self.set(None);
    }
}

/// Returns the innermost step: its number, its text and its share.
pub(crate) fn step() -> Option<(u64, String, Option<f64>)> {
    let entries = entries();
    let steps = entries.iter().filter_map(|(number, entry)| match entry {
        StatusText::Step { text, share } => Some((*number, text.clone(), *share)),
        StatusText::Run { .. } => None,
    });
    steps.max_by_key(|(number, ..)| *number)
}

/// Describes the oldest run of the selected scenarios, because the results wait for that one.
pub(crate) fn oldest_run(selects: &dyn Fn(&str) -> bool) -> Option<String> {
    let entries = entries();
    let runs = entries.iter().filter_map(|(_, entry)| match entry {
        StatusText::Run { text, scenario, began } if selects(scenario) => Some((began.elapsed(), text)),
        _ => None,
    });
    let (age, text) = runs.max()?;
    Some(if age < LONG_RUN { text.clone() } else { format!("{text}, running for {}", human(age.as_nanos())) })
}

/// Stops the display of the status until the result is dropped, so that a fork inherits none of the locks that it takes.
pub fn pause_status() -> Option<impl Sized> {
    #[cfg(feature = "commands")]
    return super::ticker::pause();
    #[cfg(not(feature = "commands"))]
    None::<()>
}
