//! What a report says about the operator, the members and lost disks.

use super::client::OperatorClient;
use seedfast_sim::BTreeMap;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};

const OPERATOR: &str = "operator";
const LOST_DISKS: &str = "lost disks";

#[derive(Default)]
pub(super) struct OperatorTally {
    /// How often each kind of step has taken place, by its label.
    pub(super) steps: BTreeMap<String, u64>,
    pub(super) losses: u64,
    pub(super) withheld_losses: u64,
    pub(super) restored: u64,
}

impl OperatorTally {
    /// Adds the evidence of a run. `changes` is `None` if the protocol has fixed members.
    pub(super) fn evidence(
        &self,
        client: Option<&OperatorClient>,
        changes: Option<u64>,
        evidence: &mut Evidence,
    ) {
        let mut count = |subject, label: &str, number| {
            if number > 0 {
                evidence.of(subject).count(label, number);
            }
        };
        self.steps.iter().for_each(|(label, number)| count(OPERATOR, label, *number));
        count(LOST_DISKS, "lost", self.losses);
        count(LOST_DISKS, "restored", self.restored);
        count(LOST_DISKS, "withheld", self.withheld_losses);
        if let Some(OperatorClient { counts, .. }) = client {
            count(LOST_DISKS, "nodes replaced", counts.replaced);
            count(OPERATOR, "actions completed", counts.completed_actions);
            count(OPERATOR, "interrupted", counts.interrupted);
            count(OPERATOR, "refused", counts.refused);
        }
        if self.losses + self.withheld_losses > 0 {
            evidence.of(LOST_DISKS).expect(WarningKind::IdleFaults, self.losses > 0, || {
                Doubt::new(
                    "the limits have allowed no loss of a disk",
                    "check `sizes`, `tolerates` and `max_down`",
                )
            });
        }
        if let Some(client) = client.filter(|client| client.spec.actions().next().is_some()) {
            evidence.of(OPERATOR).expect(
                WarningKind::NoOperations,
                client.counts.completed_actions > 0,
                || {
                    Doubt::new(
                        "no action has completed",
                        "check that nodes respond to them, and `disposition`",
                    )
                },
            );
        }
        if let Some(changes) = changes {
            evidence.of("members").count("changes", changes).expect(
                WarningKind::NoChanges,
                changes > 0,
                || {
                    let remedy = match client.is_some_and(|client| client.spec.changes_members()) {
                        true => "check that nodes accept the operator's requests, and call `cx.set_members`",
                        false => "add `Operator::members`, or check that nodes call `cx.set_members`",
                    };
                    Doubt::new("no change of members has ever completed", remedy)
                },
            );
        }
    }
}

/// Warns if the operator has sent a request that real nodes accept from every client.
pub(super) fn warn_of_ordinary_request(client: &OperatorClient, evidence: &mut Evidence) {
    if let Some(request) = &client.ordinary_request {
        let doubt = Doubt::new(
            "any password may send one of its requests",
            "return true for it from `TypedService::is_administrative`",
        );
        evidence.of(OPERATOR).warn(WarningKind::NotAdministrative, doubt.with_example(request));
    }
}
