//! Shows the progress of a campaign or a search: in place on a terminal, otherwise as a line from time to time.

use crate::base::duration::human;
use crate::base::text::{count, grouped, rate};
#[cfg(feature = "cli")]
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::time::Duration;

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

/// Shows progress on the error stream.
pub(crate) struct Meter {
    #[cfg(feature = "cli")]
    bar: Option<ProgressBar>,
    next_line: Duration,
}

/// Number of steps of the bar, whatever it measures.
const STEPS: u64 = 1000;
/// Time until the first line, and the least between two lines.
pub const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// The lines become rarer, so that they do not bury the result. But a CI system ends a job that stays silent.
const LONGEST_INTERVAL: Duration = Duration::from_secs(120);

impl Meter {
    /// Creates the meter of a campaign, which is a bar on a terminal.
    pub(crate) fn bar(live: bool) -> Self {
        Meter::new(live, Some(STEPS), "  {bar:30.green/dim}  {msg}")
    }

    /// Creates the meter of a search, whose end is unknown.
    pub(crate) fn spinner(live: bool) -> Self {
        Meter::new(live, None, "  {spinner:.green}  {msg}")
    }

    /// Creates a spinner that turns by itself, for a step that cannot report its progress. Only a terminal shows it.
    pub(crate) fn waiting(live: bool, step: &str) -> Self {
        let meter = Meter::new(live, None, &format!("  {{spinner:.green}}  {step}, {{elapsed}}"));
        #[cfg(feature = "cli")]
        if let Some(bar) = &meter.bar {
            bar.enable_steady_tick(crate::base::watchdog::TICK);
        }
        meter
    }

    #[cfg_attr(not(feature = "cli"), expect(unused_variables, reason = "a test prints only lines"))]
    fn new(live: bool, steps: Option<u64>, template: &str) -> Self {
        #[cfg(feature = "cli")]
        let bar = live.then(|| {
            let style = ProgressStyle::with_template(template).expect("a valid template");
            ProgressBar::with_draw_target(steps, ProgressDrawTarget::stderr_with_hz(10))
                .with_style(style.progress_chars("━━─"))
        });
        Meter {
            #[cfg(feature = "cli")]
            bar,
            next_line: LINE_INTERVAL,
        }
    }

    /// Shows the progress of a campaign. Returns a line to print if it is time for one.
    pub(crate) fn show(&mut self, progress: &CampaignProgress, noun: &str) -> Option<String> {
        #[cfg(feature = "cli")]
        if let Some(bar) = &self.bar {
            bar.set_position((share(progress) * STEPS as f64) as u64);
        }
        self.show_text(progress.elapsed, describe(progress, noun))
    }

    /// Shows any description of progress. Returns a line to print if it is time for one.
    pub(crate) fn show_text(&mut self, elapsed: Duration, text: String) -> Option<String> {
        #[cfg(feature = "cli")]
        if let Some(bar) = &self.bar {
            bar.set_message(text);
            bar.tick();
            return None;
        }
        if elapsed < self.next_line {
            return None;
        }
        self.next_line = elapsed + elapsed.clamp(LINE_INTERVAL, LONGEST_INTERVAL);
        Some(format!("  {:>9}  {text}\n", human(elapsed.as_nanos())))
    }

    /// Removes the bar from the terminal.
    pub(crate) fn clear(&self) {
        #[cfg(feature = "cli")]
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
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
        true => format!(", {} s left", grouped((elapsed / share - elapsed).ceil().max(0.0) as u64)),
        false => String::new(),
    };
    format!("{}, {}/s, {failures}{left}", count(progress.seeds, noun), rate(per_second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_lines_are_complete_and_rate_limited() {
        let mut meter = Meter::bar(false);
        let at = |seconds| CampaignProgress {
            seeds: 1_000 * seconds,
            of: Some(40_000),
            failures: 1,
            elapsed: Duration::from_secs(seconds),
            limit: Some(Duration::from_secs(80)),
        };
        assert_eq!(meter.show(&at(1), "seed"), None);
        let line = meter.show(&at(10), "seed").expect("ten seconds are over");
        assert_eq!(line, "     10.0 s  10,000 seeds, 1,000/s, 1 failure, 30 s left\n");
        assert_eq!(meter.show(&at(11), "seed"), None);
    }
}
