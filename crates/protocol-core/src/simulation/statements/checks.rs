//! Refuses statements that contradict each other, and plans that contradict them.

use super::ProtocolPlanner;
use super::operator::RestoredCondition;
use seedfast_boundary::id::MAX_NODES;
use seedfast_harness::assumptions::NodeLimit;
use seedfast_sim::{FaultCategory, FaultDescription, Plan, PlanKey};

impl ProtocolPlanner<'_> {
    /// Checks what real nodes need too. The simulator cannot imply it, because their builds may lack these methods.
    pub(in crate::simulation) fn check_declarations(&self) -> Result<(), String> {
        if self.operator_changes_members() && !self.definition.changes_members {
            return Err(
                "its operator adds and removes nodes, but its members are fixed: declare `changes_members`"
                    .into(),
            );
        }
        if !self.simulation.restored.is_empty() && !self.definition.recovers_lost_data {
            return Err(
                "it has `restored_when`, but no node returns with a new disk: declare `recovers_lost_data`"
                    .into(),
            );
        }
        for RestoredCondition { node_type, type_name, .. } in &self.simulation.restored {
            if !self.definition.groups.iter().any(|group| group.node_type == *node_type) {
                return Err(format!(
                    "its `restored_when` takes a `{type_name}`, but no node has that type: name the type of its nodes"
                ));
            }
        }
        Ok(())
    }

    /// Checks the size of a plan. It checks all declared sizes too, so that the first seed reports a mistake in any.
    pub(in crate::simulation) fn check_sizes(&self, nodes: u8, clients: u8) -> Result<(), String> {
        let assumptions = &self.simulation.assumptions;

        for &size in assumptions.sizes.iter().chain([&nodes]) {
            self.definition.check_size(size.into())?;
            if usize::from(size) + usize::from(clients) > MAX_NODES {
                return Err(format!(
                    "{size} nodes and {clients} clients are more than {MAX_NODES} endpoints: lower either number"
                ));
            }
        }
        let usual = self.usual_size();
        if nodes != usual && assumptions.sizes.is_empty() && assumptions.has_absolute_limit() {
            return Err(format!(
                "it has {nodes} nodes, and `AtMost` is stated for {usual}: list both in `sizes`"
            ));
        }
        if !assumptions.allows_size(nodes) {
            return Err(format!(
                "it has {nodes} nodes, and the protocol declares {:?}: add that number to `sizes`",
                assumptions.sizes
            ));
        }
        Ok(())
    }

    /// Checks that a plan has the spares on which the protocol may rely. Shrinking could cause a stall by removing them.
    pub(in crate::simulation) fn check_spares(&self, plan: &Plan, founders: usize) -> Result<(), String> {
        // Only the plans of seeds have a timeout. A directed test chooses its own spares.
        let is_drawn = plan.has(&PlanKey::TimeoutMillis);
        let needed = founders + usize::from(self.fixed_spares(founders).unwrap_or_default());
        if is_drawn && self.changes_members_itself() && usize::from(plan.schedule.nodes) < needed {
            return Err(format!(
                "the plan lacks the spares of a protocol that chooses its own members: give it {needed} nodes"
            ));
        }
        Ok(())
    }

    /// Checks the limit of Byzantine nodes, and that a plan with such nodes has the statement.
    pub(in crate::simulation) fn check_byzantine(&self, plan: &Plan) -> Result<(), String> {
        let assumptions = &self.simulation.assumptions;
        let largest = assumptions.sizes.iter().copied().max().unwrap_or(self.usual_size());
        let mut categories =
            plan.schedule.faults.iter().map(|timed| FaultDescription::of(&timed.fault).category);
        match assumptions.byzantine {
            None if categories.any(|category| category == FaultCategory::Byzantine) => {
                Err("the plan has a Byzantine node: declare `byzantine` again".to_owned())
            }
            Some(NodeLimit::AtMost(limit)) if limit >= largest => Err(format!(
                "`byzantine` allows {limit} of {largest} nodes, which leaves no honest one to judge: lower its limit"
            )),
            _ => Ok(()),
        }
    }

    /// Refuses a plan with an age that the protocol rules out. A bundle may be older than that statement.
    pub(in crate::simulation) fn check_ages(&self, plan: &Plan) -> Result<(), String> {
        match self.simulation.cluster_assumptions.iter().find(|assumption| assumption.is_violated_by(plan)) {
            Some(assumption) => Err(format!(
                "it has {}, and the protocol assumes `{assumption:?}`: remove that statement to run it",
                assumption.age()
            )),
            None => Ok(()),
        }
    }
}
