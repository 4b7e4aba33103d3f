//! Canaries show that a pass could have been a failure: a seed runs again with one sabotage, which some judge has to notice.

use serde::{Deserialize, Serialize};

/// A sabotage that needs no support from the user's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Canary {
    /// Each node that restarts finds a newly formatted device.
    LostDisks,
    /// Each request that completes gets the first response that any request of its kind got.
    EarlierResponse,
    /// One node receives no message. Only this tests a judge of convergence, because replicas may repair a lost disk.
    CutOffNode,
}

impl Canary {
    /// Returns its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::LostDisks => "lost disks",
            Self::EarlierResponse => "an earlier response",
            Self::CutOffNode => "a cut-off node",
        }
    }
}

/// The result of one seed with a canary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CanaryRun {
    /// The sabotage has changed nothing, or the seed fails without it too.
    NotApplied,
    /// No judge has noticed it. The run may have stalled or panicked.
    Survived,
    /// A judge has failed the run.
    Caught(CanaryCatch),
}

/// The judge that has noticed a canary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryCatch {
    /// The seed of the run.
    pub seed: u64,
    /// The name of the judge.
    pub judge: String,
    /// The rule of a specification, or the anomaly of a history.
    pub rule: Option<String>,
}
