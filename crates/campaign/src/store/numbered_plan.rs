//! Reads the plans of bundles up to format 9, of regressions up to format 3, and of campaigns up to format 9.
//!
//! Those plans have one table of named numbers. Some of the names, and two fields of the schedule, are *switches*: without
//! them, the release that wrote the file ran as an earlier one. Every plan now runs as if it had them all.

use seedfast_sim::sorting::CollectTree;
use seedfast_sim::{Plan, PlanKey, Schedule};
use serde_json::Value;
use std::collections::BTreeMap;

/// The numbers of a plan by their names in those files.
pub(super) type NamedNumbers = BTreeMap<String, u64>;

const OWN_DISK_DRAWS: &str = "own-disk-draws";
const NAMES_VARIANTS: &str = "seedfast-names-variants";
const CONDITIONS_FIRST: &str = "seedfast-conditions-first";
pub(super) const ENDS_READY: &str = "seedfast-ends-ready";
pub(super) const ALLOWS_CAUGHT_PANICS: &str = "seedfast-allows-caught-panics";
pub(super) const TOLERATES_PANICS: &str = "seedfast-tolerates-panics-until";
const SWITCHES: [&str; 13] = [
    OWN_DISK_DRAWS,
    NAMES_VARIANTS,
    CONDITIONS_FIRST,
    ENDS_READY,
    ALLOWS_CAUGHT_PANICS,
    TOLERATES_PANICS,
    "seedfast-inner-kinds",
    "seedfast-compares-digests",
    "seedfast-strict-storms",
    "seedfast-still-clocks",
    "named-time-zone",
    "seedfast-volume-writers",
    "seedfast-strict-tests",
];
/// The switches among the fields of a rule of triggers and of a disk.
pub(super) const SWITCH_FIELDS: [&str; 2] = ["is_spaced", "poisons_pages"];

/// Whether a number with this name is a switch. A script that a release has printed may have one too.
pub fn is_switch(name: &str) -> bool {
    SWITCHES.contains(&name)
}

/// Removes the switches from the table of a schedule or of a fault.
pub fn remove_switches(table: &mut Value) {
    match table {
        Value::Array(elements) => elements.iter_mut().for_each(remove_switches),
        Value::Object(fields) => {
            fields.retain(|name, _| !SWITCH_FIELDS.contains(&name.as_str()));
            fields.values_mut().for_each(remove_switches);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Whether a number with this name belongs in `[plan.settings]`.
pub(super) fn is_setting(name: &str) -> bool {
    is_switch(name) || !matches!(PlanKey::named(name), PlanKey::Parameter(_))
}

/// A plan of those files.
pub(super) struct NumberedPlan {
    pub(super) numbers: NamedNumbers,
    pub(super) schedule: Schedule,
}

impl NumberedPlan {
    pub(super) fn has(&self, name: &str) -> bool {
        self.numbers.contains_key(name)
    }

    pub(super) fn is_of_protocol(&self) -> bool {
        self.has("log-checkpoint-interval") || self.has("seedfast-directed")
    }

    pub(super) fn has_programs(&self) -> bool {
        self.has("write-back-micros") && self.numbers.keys().any(|name| name.starts_with("instances."))
    }

    /// Whether its nodes are typed processes: those of a protocol or of a `ProcessCluster`.
    pub(super) fn has_typed_nodes(&self) -> bool {
        self.is_of_protocol() || self.has(OWN_DISK_DRAWS)
    }

    /// Whether it is the plan of a protocol from a release up to 0.1.7. The format of a regression does not show that.
    pub(super) fn is_of_early_protocol(&self) -> bool {
        self.is_of_protocol() && !self.has(NAMES_VARIANTS)
    }

    /// Returns the plan that comes closest to its run.
    pub(super) fn to_plan(&self) -> Plan {
        let numbers = self.numbers.iter().filter(|(name, _)| !is_switch(name));
        let numbers = numbers.map(|(name, value)| (PlanKey::named(name), *value)).collect_map();
        let mut plan = Plan::new(self.schedule.clone(), numbers);
        if self.is_of_protocol() && !self.has(CONDITIONS_FIRST) {
            // These spared what the first turns send and write, as a condition now does that begins a moment later.
            let first = plan.schedule.faults.iter_mut().filter(|timed| timed.at == 0);
            first.filter(|timed| timed.fault.is_condition()).for_each(|timed| timed.at = 1);
        }
        plan
    }
}
