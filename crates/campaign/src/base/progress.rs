//! Words the progress of a campaign or a search, and decides when a log gets a line of it.

use crate::base::duration::human;
use crate::base::status::{self, StatusEntry, StatusText};
use crate::base::text::{Console, count, grouped, rate};
use std::time::{Duration, Instant};

/// The progress of a campaign.
#[derive(Clone, Copy, Debug)]
pub struct CampaignProgress {
    /// Number of seeds that were run.
    pub seeds: u64,
    /// Number of seeds to run, if it is known.
    pub of: Option<u64>,
    /// Number of seeds that failed.
    pub failures: u64,
    /// The duration so far.
    pub elapsed: Duration,
    /// The time limit.
    pub limit: Option<Duration>,
}

/// Time until the first line, and the least between two lines.
pub const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// The lines become rarer, so that they do not bury the result. But a CI system ends a job that stays silent.
const LONGEST_INTERVAL: Duration = Duration::from_secs(60);

/// The times at which a log gets a line of progress.
#[derive(Default)]
pub(crate) struct LinePace {
    /// The time of the last line, and the number of its step.
    last: Duration,
    step: Option<u64>,
    /// The time of the first line of that step.
    first: Duration,
}

impl LinePace {
    /// Returns a line if it is time for one. A new step begins with short intervals again.
    pub(crate) fn line(
        &mut self,
        elapsed: Duration,
        step: Option<u64>,
        text: impl FnOnce() -> Option<String>,
    ) -> Option<String> {
        let first = if step == self.step { self.first } else { elapsed };
        let interval = self.last.saturating_sub(first).clamp(LINE_INTERVAL, LONGEST_INTERVAL);
        let text = (elapsed >= self.last + interval).then(text)??;
        *self = LinePace { last: elapsed, step, first };
        Some(format!("  {:>9}  {text}\n", human(elapsed.as_nanos())))
    }
}

pub(crate) fn joined(step: Option<String>, run: Option<String>) -> Option<String> {
    step.into_iter().chain(run).reduce(|step, run| format!("{step}; {run}"))
}

/// A step of a command that reports its progress.
pub struct Meter {
    entry: StatusEntry,
    began: Instant,
    pace: LinePace,
    /// The scenarios whose runs belong to it. Other tests of the same process have other ones.
    pub(crate) scenarios: Vec<&'static str>,
}

impl Meter {
    /// Begins a step, which has this text until its first progress.
    pub fn new(text: &str) -> Self {
        Meter {
            entry: StatusEntry::step(text),
            began: Instant::now(),
            pace: LinePace::default(),
            scenarios: Vec::new(),
        }
    }

    /// Shows the progress of a campaign.
    pub(crate) fn show(&mut self, progress: &CampaignProgress, noun: &str, console: &mut Console<'_>) {
        self.update(describe(progress, noun), Some(share(progress)), console);
    }

    /// Shows any description of progress.
    pub fn show_text(&mut self, text: String, console: &mut Console<'_>) {
        self.update(text, None, console);
    }

    fn update(&mut self, text: String, share: Option<f64>, console: &mut Console<'_>) {
        self.entry.set(Some(StatusText::Step { text: text.clone(), share }));
        #[cfg(feature = "commands")]
        if crate::base::ticker::is_running() {
            return;
        }
        // The streams of a test cannot be lent to another thread.
        let with_run = || joined(Some(text), status::oldest_run(&|name| self.scenarios.contains(&name)));
        if let Some(line) = self.pace.line(self.began.elapsed(), None, with_run) {
            console.note(&line);
        }
    }

    /// Ends the step.
    pub fn clear(&self) {
        self.entry.set(None);
    }
}

/// Returns the completed share from 0 to 1, by seeds or by time, whichever is larger.
fn share(progress: &CampaignProgress) -> f64 {
    let by_seeds = progress.of.map_or(0.0, |of| progress.seeds as f64 / of.max(1) as f64);
    let by_time = progress
        .limit
        .map_or(0.0, |limit| progress.elapsed.as_secs_f64() / limit.as_secs_f64().max(f64::MIN_POSITIVE));
    by_seeds.max(by_time).min(1.0)
}

fn describe(progress: &CampaignProgress, noun: &str) -> String {
    let elapsed = progress.elapsed.as_secs_f64();
    let per_second = progress.seeds as f64 / elapsed.max(0.001);
    let failures = match progress.failures {
        0 => "no failure".to_owned(),
        failures => count(failures, "failure"),
    };
    let share = share(progress);
    let left = match share > 0.0 {
        true if share >= 1.0 => ", finishing the last runs".to_owned(),
        true => format!(", {} s left", grouped((elapsed / share - elapsed).ceil().max(0.0) as u64)),
        false => String::new(),
    };
    format!("{}, {}/s, {failures}{left}", count(progress.seeds, noun), rate(per_second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_campaign_has_time_left_or_is_finishing() {
        let at = |seeds, seconds| {
            let elapsed = Duration::from_secs(seconds);
            let limit = Some(Duration::from_secs(80));
            describe(&CampaignProgress { seeds, of: Some(40_000), failures: 1, elapsed, limit }, "seed")
        };
        assert_eq!(at(10_000, 10), "10,000 seeds, 1,000/s, 1 failure, 30 s left");
        assert_eq!(at(40_000, 40), "40,000 seeds, 1,000/s, 1 failure, finishing the last runs");
        assert_eq!(at(9, 90), "9 seeds, 0.1/s, 1 failure, finishing the last runs");
    }

    #[test]
    fn lines_become_rarer_but_a_new_step_is_named_soon() {
        let mut pace = LinePace::default();
        let has_line = |second: &u64| {
            let step = Some(u64::from(*second > 145));
            pace.line(Duration::from_secs(*second), step, || Some(String::new())).is_some()
        };
        assert_eq!(Vec::from_iter((0..250).filter(has_line)), [10, 20, 30, 50, 90, 146, 156, 166, 186, 226]);
    }
}
