//! What a script does with the builds of its nodes.

use super::{DirectedCluster, IntoNodeId};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_typed::TypedService;

impl<S: TypedService> DirectedCluster<S> {
    /// Kills an [old](super::DirectedTest::upgrade_from) node if it runs, and starts it with this build.
    #[track_caller]
    pub fn upgrade(&mut self, node: impl IntoNodeId) {
        let why =
            "cannot be upgraded: it has the new build already, or is the last while others were rolled back";
        self.install(node, StrikeEffect::Upgrade { lasts: 0, is_rollback: false }, why);
    }

    /// Kills an upgraded node if it runs, and starts it with the old build.
    #[track_caller]
    pub fn roll_back(&mut self, node: impl IntoNodeId) {
        let why = "cannot be rolled back: it has the old build already, or the protocol's `rollback` forbids that now";
        self.install(node, StrikeEffect::Upgrade { lasts: 0, is_rollback: true }, why);
    }

    #[track_caller]
    fn install(&mut self, node: impl IntoNodeId, effect: StrikeEffect, why_not: &str) {
        let node = self.existing(node);
        let Some(builds) = self.nodes.builds.get() else {
            self.refuse("the test has only one build: name the old one with `upgrade_from`");
        };
        let step = PlannedStrike::new(node.0, effect).into();
        if !builds.admits(&step, self.nodes.members()) {
            self.refuse(format!("{node} {why_not}"));
        }
        self.act(vec![step]);
    }
}
