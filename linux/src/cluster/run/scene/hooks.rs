//! The hooks of a run of programs that are no part of the trait `Scene`.

use super::ProgramScene;
use seedfast_boundary::NodeId;
use seedfast_sim::__private::{LinkHealth, SceneHooks};

impl SceneHooks for ProgramScene {
    fn links_changed(&mut self, health: &dyn Fn(NodeId, NodeId) -> LinkHealth) {
        self.progress.links.update(self.kernels.len() as u8, health);
    }
}
