//! Reports to the scene what the active faults do to the messages between two nodes.

use super::World;
use crate::scene::Scene;

/// What can happen to the messages that one node sends to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkHealth {
    /// They arrive in time.
    #[default]
    Healthy,
    /// Some of them are lost, damaged or late.
    Unreliable,
    /// The link is cut or clogged, or its sender is down or held up.
    Blocked,
}

impl World {
    #[cold]
    pub(super) fn report_links(&self, scene: &mut dyn Scene) {
        scene.links_changed(&|from, to| {
            let from = usize::from(from.0);
            let sender = self.faults.node_condition(from);
            let is_down = !self.nodes[from].is_up() && self.nodes[from].incarnation() > 0;
            if is_down || sender.paused || sender.frozen || sender.slow > 0 || self.faults.is_stalled(from) {
                return LinkHealth::Blocked;
            }
            self.network.health(from, to.0.into(), &self.faults)
        });
    }
}
