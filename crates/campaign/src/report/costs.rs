//! Formats what requests cost, and how large messages and records became.

use super::conclusion::Conclusion;
use super::summary::labelled;
use crate::base::duration::approximate;
use crate::base::text::{Paint, count, grouped};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{CostEvidence, SeedMaximum, SizeEvidence, costs_of, sizes_of};
use serde_json::{Value, json};

/// Formats the costs and sizes of the scenarios that held, in at most `most` lines.
pub(super) fn lines(conclusion: &Conclusion, most: usize, paint: Paint) -> Vec<String> {
    let mut lines = Vec::new();
    for (scenario, evidence) in conclusion.passes() {
        let place =
            if conclusion.findings.scenarios.len() > 1 { format!("{scenario}: ") } else { String::new() };
        let costs = costs_of(evidence).map(|costs| cost_rows(costs, conclusion.noun())).unwrap_or_default();
        for (label, mut rows) in [("cost", costs), ("largest", size_rows(evidence, conclusion.noun()))] {
            if let Some(first) = rows.first_mut() {
                first.insert_str(0, &place);
            }
            lines.extend(labelled(label, rows, paint));
        }
    }
    if lines.len() > most {
        lines.truncate(most.saturating_sub(1));
        lines.extend(labelled("", vec!["--verbose lists all costs and sizes".to_owned()], paint));
    }
    lines
}

fn ratio(total: u64, divisor: f64) -> Option<f64> {
    (divisor > 0.0).then(|| total as f64 / divisor)
}

fn cost_rows(costs: &CostEvidence, noun: &str) -> Vec<String> {
    let means = |divisor: f64| {
        let mean = |(name, total)| match ratio(total, divisor).unwrap_or(0.0) {
            mean @ ..100.0 => format!("{mean:.1} {name}"),
            mean => format!("{} {name}", grouped(mean.round() as u64)),
        };
        costs.traffic.named().map(mean).join(", ")
    };
    // Long seeds alone have measured no traffic.
    if costs.requests == 0 && costs.millis == 0 {
        return Vec::new();
    }
    if costs.requests == 0 {
        return vec![format!("{} a simulated second", means(costs.millis as f64 / 1e3))];
    }
    let [messages, bytes, syncs] = costs.most_per_request.map(|most| grouped(most.value));
    let mut rows = vec![format!(
        "{} a request; in the worst {noun}s {messages}, {bytes} and {syncs}",
        means(costs.requests as f64)
    )];
    if let [Some(median), Some(tail)] =
        [50, 99].map(|percent| costs.latencies.percentile(percent).map(approximate))
    {
        let mut row = format!("latency {median} (median), {tail} (p99)");
        if costs.longest_pause.value > 0 {
            let [latency, pause] = [costs.longest_latency, costs.longest_pause]
                .map(|SeedMaximum { value, seed }| format!("{} ({noun} {seed})", approximate(value)));
            row += &format!("; after the faults at most {latency}, longest pause {pause}");
        }
        rows.push(row);
    }
    rows
}

fn bytes(number: u64) -> String {
    let (unit, name) = match number {
        ..1024 => (1, "B"),
        1024..0x10_0000 => (1 << 10, "KiB"),
        _ => (1 << 20, "MiB"),
    };
    format!("{} {name}", (10.0 * number as f64 / f64::from(unit)).round() / 10.0)
}

fn size_rows(evidence: &Evidence, noun: &str) -> Vec<String> {
    let (mut sizes, mut growing) = (Vec::new(), Vec::new());
    for (item, SizeEvidence { largest, limit, runs, grew_in }) in sizes_of(evidence) {
        sizes.push(format!("{} {} of {}", item.name(), bytes(largest.value), bytes(*limit)));
        if *grew_in > 0 {
            growing.push(format!("{}s in {} of {}", item.name(), grouped(*grew_in), count(*runs, noun)));
        }
    }
    let mut rows = Vec::from_iter((!sizes.is_empty()).then(|| sizes.join(", ")));
    if !growing.is_empty() {
        rows.push(format!(
            "grew with the run, and may reach the limit in a longer one: {}",
            growing.join(", ")
        ));
    }
    rows
}

/// Returns the field `cost`, which is null if no run has reported any.
pub(super) fn cost_json(evidence: &Evidence) -> Value {
    let Some(costs) = costs_of(evidence) else { return Value::Null };
    let seconds = |nanos: u64| nanos as f64 / 1e9;
    let longest = |time: SeedMaximum| {
        (time.value > 0).then(|| json!({ "seconds": seconds(time.value), "seed": time.seed }))
    };
    let mut object = json!({
        "seeds": costs.runs,
        "requests": costs.requests,
        "completed": costs.latencies.count(),
        "median_latency_seconds": costs.latencies.percentile(50).map(seconds),
        "p99_latency_seconds": costs.latencies.percentile(99).map(seconds),
        "longest_latency": longest(costs.longest_latency),
        "longest_pause": longest(costs.longest_pause),
    });
    for ((name, total), most) in costs.traffic.named().into_iter().zip(costs.most_per_request) {
        object[name] = json!({
            "total": total,
            "per_second": ratio(total, costs.millis as f64 / 1e3),
            "per_request": ratio(total, costs.requests as f64),
            "worst": (costs.requests > 0).then(|| json!({ "per_request": most.value, "seed": most.seed })),
        });
    }
    object
}

/// Returns the field `sizes`.
pub(super) fn sizes_json(evidence: &Evidence) -> Value {
    let mut object = json!({});
    for (item, SizeEvidence { largest, limit, runs, grew_in }) in sizes_of(evidence) {
        object[item.name()] = json!({
            "largest": largest.value, "seed": largest.seed, "limit": limit, "seeds": runs, "grew": *grew_in > 0, "grew_in": grew_in,
        });
    }
    object
}
