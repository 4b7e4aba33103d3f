//! Who a node is, and whether it may take part. Addresses, names and clocks decide none of that.
//!
//! - `lineage`: the founding of a cluster, and the generations that restores begin
//! - `history`: the starts of one data directory; `tail`: what its peers have seen of them; `histories`: both, in a backup
//! - `record`: what a node stores of both; `claim`: what it states to its peers
//! - `guard` applies the rules to a running node, `choice` to a new client, and `following` to a running one
//! - `fields`: the lines of text in which all of that is written

mod choice;
mod claim;
mod fields;
mod following;
mod guard;
mod histories;
mod history;
mod lineage;
mod record;
mod tail;
#[cfg(test)]
mod tests;

pub use choice::{
    ChoiceRefusal, SURVEY_GRACE, SurveyedNode, choose_cluster, client_relation, is_settled, may_replace,
};
pub use claim::IdentityClaim;
pub use fields::{line, parse_journal, parse_node, write_journal};
pub use following::{FollowedLineage, LineageAdmission, describe_to_client};
pub use guard::{GuardedNode, IdentityGuard, RecordStore};
pub use histories::KnownHistories;
pub use history::{DirectoryHistory, HistoryMark};
pub use lineage::{
    ClusterGeneration, ClusterLineage, FounderSerials, LineageRelation, PlannedRestore, RestoreIntent,
};
pub use record::{Exclusion, IdentityRecord, Readmission};
pub use tail::HistoryTail;
