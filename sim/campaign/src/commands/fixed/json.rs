//! Completes the object of `fixed --json`, so that it has the same keys for every bundle.

use super::FixCheck;
use crate::report::evidence;
use seedfast_sim::evidence::Evidence;
use serde_json::json;

impl FixCheck<'_> {
    /// Returns the object on one line. `fields` are the verdict and the counts of the method that has judged the fix.
    pub(super) fn json_line(&self, fields: &serde_json::Value, examined: &Evidence, exit_code: u8) -> String {
        let mut object = json!({
            "exit_code": exit_code,
            "scenario": self.bundle.scenario,
            "seed": self.bundle.seed,
            "bundle": self.options.bundle.to_string_lossy(),
            "evidence": evidence::json(examined),
            // Only a fault at a request has this.
            "requests": null,
            // Only the other failures have these.
            "rate": null, "variation_rate": null, "ruled_out": null, "lost_trigger": null, "confidence": null,
            "first_seed": null, "seeds_needed": null, "shifted_needed": null,
            "replay": null, "other_bundles": null, "variations": null, "shifted": null, "fresh": null,
        });
        for (key, value) in fields.as_object().into_iter().flatten() {
            object[key] = value.clone();
        }
        format!("{object}\n")
    }
}
