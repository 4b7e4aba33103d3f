//! The alarms about wrong clocks.

use crate::shared_replica::SharedReplica;

const ADVICE: &str = "docs/operating/operations.md#a-clock-is-wrong";

pub(super) fn clock_differs(replica: &SharedReplica) -> Option<String> {
    let outliers = Vec::from_iter(replica.clocks()?.outliers.iter().map(|node| node.0.to_string()));
    let whose = match &outliers[..] {
        [] => return None,
        [only] => format!("the clock of replica {only} differs"),
        several => format!("the clocks of replicas {} differ", several.join(" and ")),
    };
    Some(format!("{whose} from the others by more than a second: synchronise the clocks ({ADVICE})"))
}

pub(super) fn time_ahead(replica: &SharedReplica) -> Option<String> {
    let seconds = replica.clocks()?.time_ahead?.as_nanos() / 1_000_000_000;
    Some(format!(
        "the group's time is {seconds} s ahead of the clocks, and stands still until they reach it, which delays all \
         deadlines but those that a store has set under version 5: if the clocks are right, wait, or back up and restore \
         into a new cluster, for which a state machine of your own needs `rewind` ({ADVICE})"
    ))
}
