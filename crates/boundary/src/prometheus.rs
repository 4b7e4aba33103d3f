//! Prometheus's text format, in which every server reports its metrics.

use crate::one_line::one_line;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Display;

/// Appends the samples of one metric to a page.
pub struct MetricWriter<'a> {
    page: &'a mut String,
    name: String,
}

impl<'a> MetricWriter<'a> {
    /// Appends the heading of a metric, whose `kind` is `counter` or `gauge`.
    pub fn begin(page: &'a mut String, name: &str, kind: &str, help: &str) -> Self {
        *page += &format!("# HELP {name} {}\n# TYPE {name} {kind}\n", escaped(help));
        MetricWriter { page, name: name.into() }
    }

    /// Appends a sample, with its labels in the given order.
    pub fn sample(&mut self, labels: &[(&str, String)], value: impl Display) {
        *self.page += &format!("{} {value}\n", series_name(&self.name, labels));
    }
}

/// Returns the name of a series, such as `raft_lag{peer="1"}`.
pub fn series_name(metric: &str, labels: &[(&str, String)]) -> String {
    if labels.is_empty() {
        return metric.into();
    }
    let pair = |(name, value): &(&str, String)| format!("{name}=\"{}\"", escaped(value).replace('"', "\\\""));
    format!("{metric}{{{}}}", labels.iter().map(pair).collect::<Vec<_>>().join(","))
}

/// The format can escape a line feed, but no other control character. So those become visible text, as in logs.
fn escaped(text: &str) -> String {
    text.split('\n').map(|line| one_line(line).replace('\\', r"\\")).collect::<Vec<_>>().join(r"\n")
}
