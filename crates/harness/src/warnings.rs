//! What the warnings of a scenario lead to, and the warnings that follow from its faults alone.

use crate::sampler::generic::FaultFamily;
use seedfast_sim::KnownFailures;
use seedfast_sim::evidence::{Doubt, Evidence, names_warning};

/// The subject of the evidence about faults.
pub const FAULTS: &str = "faults";

/// Which warnings a scenario accepts, and whether all others fail its campaign.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct WarningPolicy {
    /// Whether every warning fails the campaign, also one that few seeds can have by chance.
    pub is_strict: bool,
    /// Whether a cluster file has `allow_warnings` as a list, and not as a table.
    pub has_allow_list: bool,
    /// The warnings that are left out, each as `KIND` or `SUBJECT: KIND`.
    pub allowed: Vec<&'static str>,
}

impl WarningPolicy {
    /// Applies the policy to the complete evidence of a run.
    pub fn apply(&self, evidence: &mut Evidence) {
        if self.is_strict {
            evidence.make_strict();
        }
        evidence.accept(&self.allowed);
        if self.has_allow_list {
            evidence.set_allow_list();
        }
    }

    /// Applies the policy to the warning about known failures, which only a campaign can raise.
    pub fn apply_to_known(&self, mut known: KnownFailures) -> KnownFailures {
        let (subject, kind) = KnownFailures::WARNING;
        known.allows_majority = self.allowed.iter().any(|entry| names_warning(entry, subject, &kind));
        known
    }
}

/// Returns why faults that a scenario asks for can never strike its nodes, of which `servers` are targets.
pub fn idle_faults(families: &[FaultFamily], nodes: usize, servers: usize) -> Option<Doubt> {
    // A lone client under the default faults is a test of its threads.
    let has_defaults = families == FaultFamily::DEFAULT;
    let needs_target = |family: &FaultFamily| {
        !matches!(family, FaultFamily::Messages | FaultFamily::Clocks | FaultFamily::SlowDisks)
    };
    let needs_link = |family: &FaultFamily| matches!(family, FaultFamily::Messages | FaultFamily::Partitions);
    if servers == 0 && families.iter().any(needs_target) && (nodes > 1 || !has_defaults) {
        Some(Doubt::new(
            "no program is a server, so that none crashes, pauses or is cut off",
            "make the program under test a server, or leave these faults out",
        ))
    } else if servers < 3 && families.contains(&FaultFamily::DiskDamage) {
        Some(Doubt::new(
            "`disk_damage` is never injected, because it needs a minority of at least three servers",
            "run three instances, or leave that family out",
        ))
    } else if nodes == 1 && !families.is_empty() && families.iter().all(needs_link) {
        Some(Doubt::new("they affect only links, and a single node has none", "add a node, or other faults"))
    } else {
        None
    }
}
