//! The latency and the results of a run's operations over time, above its faults, as SVG.

use super::text;
use crate::base::duration::approximate;
use crate::base::text::{clipped, grouped};
use crate::explain::faults::{FailureClue, most_relevant};
use crate::explain::operations::{PlottedOperation, PlottedResult};
use crate::explain::seconds;
use crate::model::faults::{FaultCourse, InjectedFault};
use crate::show::Drawing;
use seedfast_sim::{BTreeSet, Nanos};
use std::fmt::Write as _;

/// The edges of the plot, and the height of a fault's row, in the units of the SVG.
pub(super) const LEFT: f64 = 64.0;
pub(super) const RIGHT: f64 = 1060.0;
pub(super) const TOP: f64 = 22.0;
pub(super) const BOTTOM: f64 = 222.0;
const ROW: f64 = 24.0;
/// Maximum number of faults that have a row.
const FAULT_ROWS: usize = 10;
/// The size of a cell in which operations with the same result share one mark. That bounds the size of the chart.
const CELL: f64 = 4.0;
/// Shorter latencies are drawn as this one, because the axis is logarithmic.
const SHORTEST: Nanos = 1_000;
/// Each result with its class, its name, and its mark in the legend and as a path. Colour alone would not do for all readers.
const MARKS: [(PlottedResult, &str, &str, char, &str); 3] = [
    (PlottedResult::Succeeded, "held", "succeeded", '●', "m-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0"),
    (PlottedResult::Unknown, "doubtful", "without a reply", '▲', "m0-5l5 9h-10z"),
    (PlottedResult::Failed, "broken", "failed", '■', "m-3.5-3.5h7v7h-7z"),
];

struct RunChart {
    svg: String,
    first: Nanos,
    last: Nanos,
    /// The height of the time axis.
    axis: f64,
}

impl RunChart {
    fn x(&self, at: Nanos) -> f64 {
        LEFT + (RIGHT - LEFT) * (at.clamp(self.first, self.last) - self.first) as f64
            / (self.last - self.first) as f64
    }

    fn label(&mut self, x: f64, y: f64, class: &str, raw: &str) {
        let _ = writeln!(self.svg, "<text x=\"{x:.1}\" y=\"{y:.1}\" class=\"{class}\">{}</text>", text(raw));
    }

    fn path(&mut self, class: &str, shape: &str, title: &str) {
        let _ =
            writeln!(self.svg, "<path class=\"{class}\" d=\"{shape}\"><title>{}</title></path>", text(title));
    }

    fn time_axis(&mut self) {
        let length = self.last - self.first;
        let unit = 10_u64.pow(length.ilog10() - 1);
        let step = unit * [2, 5].into_iter().find(|factor| length / (unit * factor) <= 10).unwrap_or(10);
        for at in (self.first.div_ceil(step)..=self.last / step).map(|index| index * step) {
            let x = self.x(at);
            self.path("grid", &format!("M{x:.1} {TOP}V{}", self.axis + 4.0), "");
            self.label(x, self.axis + 17.0, "soft middle", &format!("{} s", at as f64 / 1e9));
        }
    }

    /// Plots each operation at its start. One that never ended has waited until `end`.
    fn operations(&mut self, operations: &[PlottedOperation], end: Nanos) {
        let latency =
            |operation: &PlottedOperation| operation.ended.unwrap_or(end).saturating_sub(operation.began);
        let decades = operations.iter().map(|operation| latency(operation).max(SHORTEST).ilog10());
        let (Some(lowest), Some(highest)) = (decades.clone().min(), decades.max()) else { return };
        let y = |latency: Nanos| {
            let above = (latency.max(SHORTEST) as f64).log10() - f64::from(lowest);
            BOTTOM - (BOTTOM - TOP) * above / f64::from(highest + 1 - lowest)
        };
        for latency in (lowest..=highest + 1).map(|decade| 10_u64.saturating_pow(decade)) {
            self.path("grid", &format!("M{LEFT} {:.1}H{RIGHT}", y(latency)), "");
            self.label(LEFT - 8.0, y(latency) + 4.0, "soft end", &approximate(latency));
        }
        for (result, class, _, _, shape) in MARKS {
            let mut taken = BTreeSet::new();
            for operation in operations.iter().filter(|operation| operation.result == result) {
                let PlottedOperation { client, request, reply, began, .. } = operation;
                let point = [self.x(*began), y(latency(operation))];
                if taken.insert(point.map(|coordinate| (coordinate / CELL) as u32)) {
                    let after = approximate(latency(operation));
                    let title = format!(
                        "{} {client}: {}: {}, after {after}",
                        seconds(*began),
                        clipped(request, 80),
                        clipped(reply, 80)
                    );
                    self.path(
                        &format!("mark {class}"),
                        &format!("M{:.1} {:.1}{shape}", point[0], point[1]),
                        &title,
                    );
                }
            }
        }
    }

    /// Shades the time of each fault, and gives those closest to the clues a row each. Returns the height of the whole chart.
    fn faults(&mut self, faults: &[InjectedFault], clues: &[FailureClue]) -> f64 {
        let labelled = most_relevant(faults, clues, FAULT_ROWS);
        let omitted = faults.len() - labelled.len();
        let mut y = self.axis + 18.0;
        for fault in faults {
            let x = self.x(fault.at);
            let width = (self.x(fault.end) - x).max(3.0);
            let title = format!("{} {}", seconds(fault.at), fault.sentence);
            self.path("band", &format!("M{x:.1} {TOP}h{width:.1}V{}H{x:.1}z", self.axis), &title);
            if labelled.iter().all(|other| other.event != fault.event) {
                continue;
            }
            y += ROW;
            self.path("fault", &format!("M{x:.1} {y}h{width:.1}v5H{x:.1}z"), &title);
            let (anchor, class) = if x < RIGHT / 2.0 { (x, "") } else { (x + width, "end") };
            self.label(anchor, y - 4.0, class, &clipped(&fault.sentence, 84));
        }
        if omitted > 0 {
            y += ROW;
            self.label(LEFT, y, "soft", &format!("and {omitted} more, which are only shaded"));
        }
        y + 12.0
    }
}

/// Returns the story of a failure of programs, or else the operations that did not succeed.
fn clues(drawing: &Drawing) -> Vec<FailureClue> {
    let troubled = drawing.operations.iter().filter(|operation| operation.result != PlottedResult::Succeeded);
    let clue = |operation: &PlottedOperation| FailureClue {
        nodes: Vec::new(),
        during: operation.began..=operation.ended.unwrap_or(operation.began),
        is_troubled: true,
        weight: 1.0,
    };
    drawing.story_of_programs().map_or_else(|| troubled.map(clue).collect(), |story| story.clues())
}

/// Returns the chart with its legend; nothing if the run has neither operations nor faults.
pub(super) fn figure(drawing: &Drawing) -> String {
    let Drawing { operations, outcome, .. } = drawing;
    let faults = Vec::from_iter(
        drawing
            .faults()
            .iter()
            .filter(|fault| fault.has_effect && fault.course != FaultCourse::Heal)
            .cloned(),
    );
    let broke = outcome.broken.as_ref().map(|broken| broken.at);
    // The boot before the first operation and the quiet after the last may be most of the run.
    let mut times = Vec::from_iter(operations.iter().map(|operation| operation.began));
    times.extend(faults.iter().flat_map(|fault| [fault.at, fault.end.min(outcome.sim_nanos)]));
    let Some(&first) = times.iter().min() else { return String::new() };
    let last = times.into_iter().chain(broke).fold(first, Nanos::max);
    let margin = ((last - first) / 40).max(SHORTEST);
    let axis = if operations.is_empty() { TOP + ROW } else { BOTTOM };
    let mut chart = RunChart {
        svg: String::new(),
        first: first.saturating_sub(margin),
        last: last.saturating_add(margin),
        axis,
    };
    chart.time_axis();
    let height = chart.faults(&faults, &clues(drawing));
    chart.operations(operations, outcome.sim_nanos);
    if let Some(at) = broke {
        let x = chart.x(at);
        chart.path("violation", &format!("M{x:.1} {}V{axis}", TOP - 4.0), &seconds(at));
        chart.label(x, TOP - 9.0, "broken middle", "violation");
    }
    let mut legend = String::from(match operations.is_empty() {
        true => "The faults over time. The run has no operations of clients to plot.",
        false => "The latency of each operation by its start, and the faults below.",
    });
    for (result, class, name, symbol, _) in MARKS {
        let number = operations.iter().filter(|operation| operation.result == result).count();
        if number > 0 {
            let _ =
                write!(legend, " <span class=\"{class}\">{symbol} {} {name}</span>", grouped(number as u64));
        }
    }
    format!(
        "<figure><figcaption><b>{}.</b> {legend}</figcaption>\n\
         <svg role=\"img\" aria-label=\"Operations and faults over time\" viewBox=\"0 0 {} {height}\">\n{}</svg></figure>\n",
        text(&drawing.title()),
        RIGHT + 30.0,
        chart.svg
    )
}
