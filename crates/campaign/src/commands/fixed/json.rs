//! Completes the object of `fixed --json`, so that it has the same keys for every bundle.
//!
//! | field | meaning |
//! |---|---|
//! | `seed`, `bundle`, `invariant`, `kind` | the failure that should be gone |
//! | `verdict`, `reason` | `fixed`, `not fixed`, `broken` or `undecided`, and why |
//! | `failure` | `what` and `bundle` of the run that decided against the fix |
//! | `other_kinds`, `review` | each other `kind` with its `bundle`, and the items to review |
//! | `replay`, `other_bundles`, `variations`, `shifted`, `fresh` | the runs of each stage, counted as `held`, `same`, `other`, `known`, `excused` and `refused` |
//! | `rate`, `variation_rate`, `ruled_out`, `confidence` | the former rates, and which of them are ruled out at that confidence |
//! | `first_seed`, `seeds_needed`, `shifted_needed`, `lost_trigger` | the first fresh seed, the runs that a confirmation needs, and the place of a trigger that no longer exists |
//! | `requests` | for a fault at a request: `tests`, `schedules`, and the table `verdicts`. The fields of the three rows above are then `null` |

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
