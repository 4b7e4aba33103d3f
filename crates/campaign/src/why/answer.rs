//! Formats the result of `why` as text and as JSON.

use super::curve::{FailureShare, Rise};
use super::search::{BranchResults, LIKELY};
use crate::base::text::{Paint, count, violation_text};
use crate::show::Drawing;
use crate::shrink::case::time;
use seedfast_sim::{Broken, Nanos};
use serde_json::{Value, json};
use std::fmt::Write as _;

/// Maximum number of events that are listed for a window, and on either side of the steepest one.
const INSIDE: usize = 12;
const AROUND: usize = 5;
/// Maximum number of lines for a curve without a rise.
const STRETCHES: usize = 5;

/// Explains the marks in the events of a trace.
const LEGEND: &str = "
  > marks a window, #12 is a message, and 2.7 is operation 7 on a device in incarnation 2.
  A write has `landed` when reads see it, and is `durable` when it would survive a power loss.
  In a `submit`, `durable` only requests the sync.
";

pub(super) struct WhyAnswer<'a> {
    pub(super) scenario: &'static str,
    pub(super) seed: u64,
    pub(super) broken: &'a Broken,
    pub(super) drawing: &'a Drawing,
    pub(super) results: BranchResults,
}

fn share(share: FailureShare) -> String {
    format!("{:.0} % ({} of {})", 100.0 * share.probability(), share.failed, share.runs)
}

impl WhyAnswer<'_> {
    /// Returns the times of the first and the last instant of a rise.
    fn window(&self, rise: &Rise) -> (Nanos, Nanos) {
        (self.drawing.instants[rise.from], self.drawing.instants[rise.to - 1])
    }

    fn when(&self, rise: &Rise) -> String {
        match self.window(rise) {
            (0, 0) => "at the start, by the first draws and the entropy of processes and clients".to_owned(),
            (first, last) if first == last => format!("at {}", time(first)),
            (first, last) => format!("between {} and {}", time(first), time(last)),
        }
    }

    fn is_likely_from_start(&self) -> bool {
        self.results.from_start.probability() >= LIKELY
    }

    /// Lists the curve in a few stretches, for a search that ended before a rise was significant.
    fn shares_so_far(&self) -> String {
        let points = Vec::from_iter(self.results.curve.0.range(1..));
        let mut text = String::new();
        for stretch in points.chunks(points.len().div_ceil(STRETCHES).max(1)) {
            let failed = stretch.iter().map(|(_, share)| share.failed).sum();
            let runs = stretch.iter().map(|(_, share)| share.runs).sum();
            let [from, to] =
                [0, stretch.len() - 1].map(|index| time(self.drawing.instants[stretch[index].0 - 1]));
            let _ = writeln!(
                text,
                "  Of the runs that leave this one from {from} to {to}, {} fail.",
                share(FailureShare { failed, runs })
            );
        }
        text
    }

    pub(super) fn text(&self, paint: Paint) -> String {
        let WhyAnswer { scenario, seed, broken, results, .. } = self;
        let rises = results.curve.rises();
        let (verdict, when) = match rises.first() {
            Some(rise) => ("DECIDED", self.when(rise)),
            None if self.is_likely_from_start() => ("LIKELY", "from the start".to_owned()),
            None => ("UNDECIDED", "no moment stands out in these runs".to_owned()),
        };
        let mut text = format!("{}  {scenario}, seed {seed}: {when}\n\n", paint.bold(verdict));
        text += &violation_text(
            &self.drawing.outcome.failed_check().unwrap_or_default(),
            &broken.violation.what,
            paint,
        );
        let _ = writeln!(text, "  {}\n", paint.dim(&format!("detected at {}", time(broken.at))));
        let _ = writeln!(
            text,
            "  With these settings, but other faults and draws, {} of runs fail like this.",
            share(results.from_start)
        );
        if self.is_likely_from_start() {
            text.push_str("  The failure is likely from the start: it needs no rare coincidence.\n");
        }
        if let Some(horizon) = results.horizon.filter(|_| !rises.is_empty()) {
            let _ = writeln!(
                text,
                "  To explain this occurrence, only failures until {} count below.",
                time(horizon)
            );
        }
        if results.is_late && rises.is_empty() {
            text += &self.shares_so_far();
        }
        let story = self.drawing.story_of_programs();
        for (rank, rise) in rises.iter().enumerate() {
            let (also, around) = if rank == 0 { ("", AROUND) } else { (" also", 0) };
            let (when, before, after) = (self.when(rise), share(rise.before), share(rise.after));
            let _ = writeln!(text, "\n  The share{also} rises {when}, from {before} to {after}:");
            let events = self.drawing.excerpt(story.as_deref(), self.window(rise), INSIDE, around);
            for line in &events.lines {
                let _ = writeln!(text, "  {} {}", if line.is_inside { '>' } else { ' ' }, line.text);
            }
            if !events.is_causal {
                text.push_str("    (all events, because no chain of messages leads from this window to the violation)\n");
            }
        }
        if story.is_none() && !rises.is_empty() {
            text.push_str(LEGEND);
        }
        let _ = write!(text, "\n  tried        {}", count(results.runs, "run"));
        for (runs, what) in
            [(results.others, "broke something else"), (results.refused, "had a plan that was refused")]
        {
            text.extend((runs > 0).then(|| format!("; {runs} {what}")));
        }
        text + if results.is_late { "; the time limit was reached (--for sets a longer one)\n" } else { "\n" }
    }

    pub(super) fn json(&self) -> Value {
        let share = |share: FailureShare| json!({ "failed": share.failed, "runs": share.runs });
        let story = self.drawing.story_of_programs();
        let window = |rise: &Rise| {
            let (from, to) = self.window(rise);
            let events = self.drawing.excerpt(story.as_deref(), (from, to), INSIDE, 0);
            let inside = events.lines.iter().filter(|line| line.is_inside);
            json!({
                "from": from,
                "to": to,
                "before": share(rise.before),
                "after": share(rise.after),
                "events": Vec::from_iter(inside.map(|line| &line.text)),
                "causal": events.is_causal,
            })
        };
        let point = |(position, share): (&usize, &FailureShare)| json!({ "kept_until": self.drawing.instants[..*position].last(), "failed": share.failed, "runs": share.runs });
        let results = &self.results;
        json!({
            "scenario": self.scenario,
            "seed": self.seed,
            "invariant": self.broken.violation.invariant,
            "what": self.broken.violation.what,
            "at": self.broken.at,
            "from_start": share(results.from_start),
            "likely_from_start": self.is_likely_from_start(),
            "horizon": results.horizon,
            "windows": results.curve.rises().iter().map(window).collect::<Value>(),
            "curve": results.curve.0.iter().map(point).collect::<Value>(),
            "runs": results.runs,
            "other_failures": results.others,
            "refused": results.refused,
            "whole": !results.is_late,
        })
    }
}
