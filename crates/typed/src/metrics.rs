//! The counters and gauges of a node, and their text for Prometheus.

use seedfast_boundary::{MetricWriter, one_line, series_name};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

/// The prefix of the host's own metrics.
const RESERVED: &str = "seedfast_";
/// Maximum number of a protocol's samples. They are collected on the node's only thread.
const MAX_SAMPLES: usize = 10_000;

/// The metrics of a node at one moment. `Display` gives Prometheus's text format.
///
/// The names of metrics and labels have ASCII letters, digits and underscores, and begin with a letter. A
/// protocol's names do not begin with `seedfast_`.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// let mut metrics = MetricSet::default();
/// metrics.counter("raft_elections_total", "Elections that this node has begun.", 3);
/// assert!(metrics.to_string().contains("raft_elections_total 3"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct MetricSet {
    samples: Vec<MetricSample>,
}

/// One value of a metric.
#[derive(Clone, Debug)]
pub struct MetricSample {
    name: String,
    help: String,
    kind: &'static str,
    labels: BTreeMap<String, String>,
    value: f64,
}

/// A number or a `bool`.
pub trait GaugeValue {
    /// Converts it to the type of all values in Prometheus.
    fn to_gauge(self) -> f64;
}

macro_rules! gauge_values {
    ($($number:ty),*) => {$(
        impl GaugeValue for $number {
            fn to_gauge(self) -> f64 {
                self as f64
            }
        }
    )*};
}
gauge_values!(u8, u16, u32, u64, usize, i8, i16, i32, i64, isize, f32, f64);

impl GaugeValue for bool {
    fn to_gauge(self) -> f64 {
        self.into()
    }
}

impl MetricSet {
    /// Adds a count that only rises within an incarnation. By convention, its name ends in `_total`.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) -> &mut MetricSample {
        self.add("counter", name, help, value.to_gauge())
    }

    /// Adds a value that can rise and fall.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl GaugeValue) -> &mut MetricSample {
        self.add("gauge", name, help, value.to_gauge())
    }

    /// Returns each value with the name of its series, such as `raft_lag{peer="1"}`.
    pub fn values(&self) -> impl Iterator<Item = (String, f64)> {
        self.samples.iter().map(|sample| (sample.series(), sample.value))
    }

    fn add(&mut self, kind: &'static str, name: &str, help: &str, value: f64) -> &mut MetricSample {
        self.samples.push_mut(MetricSample {
            name: name.into(),
            help: help.into(),
            kind,
            labels: BTreeMap::new(),
            value,
        })
    }
}

/// Removes those of a protocol's samples for which Prometheus would refuse all, and describes the first of them.
pub fn remove_invalid_metrics(metrics: &mut MetricSet) -> Option<String> {
    let (mut kinds, mut series, mut first) = (BTreeMap::new(), BTreeSet::new(), None);
    let mut invalid = BTreeSet::new();
    // Seeds call this often, so the keys borrow from the samples.
    for (index, sample) in metrics.samples.iter().enumerate() {
        let mistake = if !is_name(&sample.name) || !sample.labels.keys().all(|label| is_name(label)) {
            "has an invalid name or label: use letters, digits and underscores, and begin with a letter"
                .into()
        } else if sample.name.starts_with(RESERVED) {
            format!(
                "has the prefix of the host's metrics: replace `{RESERVED}` with the name of the protocol"
            )
        } else if series.len() == MAX_SAMPLES {
            format!("is beyond the limit of {MAX_SAMPLES} samples: use labels with fewer values")
        } else if *kinds.entry(&sample.name).or_insert(sample.kind) != sample.kind {
            "is both a counter and a gauge: rename one of them".into()
        } else if !series.insert((&sample.name, &sample.labels)) {
            "is reported twice: give each sample its own name or labels".into()
        } else {
            continue;
        };
        first.get_or_insert_with(|| format!("the metric `{}` {mistake}", one_line(&sample.series())));
        invalid.insert(index);
    }
    let mut indices = 0..;
    metrics.samples.retain(|_| indices.next().is_some_and(|index| !invalid.contains(&index)));
    first
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'_')
}

impl MetricSample {
    /// Sets a label, which distinguishes the samples of one metric. Its value may be any text.
    pub fn label(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.labels.insert(name.into(), value.to_string());
        self
    }

    fn labels(&self) -> Vec<(&str, String)> {
        self.labels.iter().map(|(name, value)| (name.as_str(), value.clone())).collect()
    }

    fn series(&self) -> String {
        series_name(&self.name, &self.labels())
    }
}

impl Display for MetricSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The format requires all samples of a metric to be adjacent.
        let mut by_name = BTreeMap::<&str, Vec<&MetricSample>>::new();
        for sample in &self.samples {
            by_name.entry(&sample.name).or_default().push(sample);
        }
        let mut page = String::new();
        for (name, samples) in by_name {
            let mut metric = MetricWriter::begin(&mut page, name, samples[0].kind, &samples[0].help);
            for sample in samples {
                match sample.value {
                    f64::INFINITY => metric.sample(&sample.labels(), "+Inf"),
                    f64::NEG_INFINITY => metric.sample(&sample.labels(), "-Inf"),
                    value => metric.sample(&sample.labels(), value),
                }
            }
        }
        f.write_str(&page)
    }
}
