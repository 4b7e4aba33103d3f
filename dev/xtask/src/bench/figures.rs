//! Named figures, each measured several times.

use crate::lines;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// All values measured so far, by name.
#[derive(Default)]
pub(super) struct Figures(BTreeMap<String, Vec<f64>>);

impl Figures {
    /// Adds a value.
    pub(super) fn add(&mut self, name: &str, value: f64) {
        self.0.entry(name.to_owned()).or_default().push(value);
    }

    /// Returns the median of a figure's values.
    pub(super) fn median(&self, name: &str) -> Option<f64> {
        self.0.get(name).and_then(|values| lines::median(values))
    }

    /// Adds the ratio of the median of `what` to the median of `over`, if both were measured.
    pub(super) fn ratio(&mut self, name: &str, what: &str, over: &str) {
        if let (Some(what), Some(over)) = (self.median(what), self.median(over)) {
            self.add(name, what / over);
        }
    }

    /// Returns the medians of the figures that `wanted` selects, by name.
    pub(super) fn medians(&self, wanted: impl Fn(&str) -> bool) -> Map<String, Value> {
        let names = self.0.keys().filter(|name| wanted(name));
        names.map(|name| (name.clone(), json!(self.median(name)))).collect()
    }
}
