//! The restarts with which a script changes the device or a setting of a node.

use super::{DirectedCluster, IntoNodeId};
use seedfast_boundary::NodeId;
use seedfast_sim::OperatorStep;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_typed::TypedService;

impl<S: TypedService> DirectedCluster<S> {
    /// Moves the log of a node to a device of `bytes`, as the command `grow` does. A running node restarts for that, and
    /// one that is down stays down.
    #[track_caller]
    pub fn grow(&mut self, node: impl IntoNodeId, bytes: u64) {
        let node = self.existing(node);
        let slot = self.nodes.slot(node);
        let present = slot.record.borrow().geometry.capacity;
        if self.definition.group_of(node).formatter.is_some() || !slot.progress.get().has_opened_log {
            self.refuse(format!(
                "{node} has opened no `TypedLog`, and only that can grow: set `device_size` instead"
            ));
        }
        if bytes <= present {
            self.refuse(format!(
                "the device of {node} has {present} bytes and cannot shrink: give `grow` more"
            ));
        }
        self.restart_with(node, OperatorStep::grow(bytes));
        if self.nodes.slot(node).record.borrow().geometry.capacity != bytes {
            self.refuse(format!(
                "the log of {node} cannot be read, so it cannot grow: do not damage it before"
            ));
        }
    }

    /// Gives a node another value of a setting (`Protocol::setting`), as `serve --set` does. A running node restarts
    /// for that, and one that is down stays down.
    #[track_caller]
    pub fn change_setting(&mut self, node: impl IntoNodeId, name: &str, value: u64) {
        let node = self.existing(node);
        match self.definition.settings.get(name) {
            None => self
                .refuse(format!("the protocol has no setting `{name}`: declare it with `Protocol::setting`")),
            Some(setting) if setting.is_fixed => self.refuse(format!(
                "`{name}` is fixed, so a real node would refuse to start: give all nodes one value with `set`"
            )),
            Some(_) => self.restart_with(node, OperatorStep::set(name, value)),
        }
    }

    #[track_caller]
    fn restart_with(&mut self, node: NodeId, step: OperatorStep) {
        if self.nodes.old_nodes().contains(node) {
            self.refuse(format!(
                "{node} has the old build, which keeps its device and its settings: upgrade it first"
            ));
        }
        let fault = PlannedStrike::new(node.0, StrikeEffect::Operator(step)).into();
        if let Err(why) = self.run.check(&fault) {
            self.refuse(format!("{node} cannot be restarted like this: {why}"));
        }
        self.act(vec![fault]);
    }
}
