//! One run of a cluster, from its boot to its explanation.

pub(super) mod boot;
pub(super) mod copies;
pub(super) mod early_end;
pub(super) mod ending;
pub(super) mod explain;
pub(super) mod failed_boot;
pub(super) mod nodes_of;
pub(super) mod scene;
