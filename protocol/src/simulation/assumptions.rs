//! The methods with which a [`Protocol`] states what it tolerates.

use super::byzantine::{Liar, LieMaker};
use super::planner::ProtocolPlanner;
use super::{ClusterAssumption, DeployedBuild, Rollback};
use crate::Protocol;
use crate::definition::NodeGroup;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::assumptions::{LastingFault, NodeLimit};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, FaultDescription, Impairment, NodeOutage, OperatorVerb, Schedule, Target};
use seedfast_typed::{TypedProcess, TypedService};
use std::any::Any;
use std::sync::Arc;

/// Whether the state of a running node has a certain type, and has not recovered yet.
pub(super) type RecoveringNodes = Arc<dyn Fn(&dyn Any) -> bool + Send + Sync>;

/// Assumptions (`docs/protocols/assumptions.md`). Seeds use all the freedom that they give, and no more. They need the feature `sim`.
impl<S: TypedService> Protocol<S> {
    /// States that the protocol works with each of these numbers of nodes. Each seed draws one, and shrinking tries no other.
    /// An [operator](Self::operator) keeps the members between the smallest and the largest.
    ///
    /// # Panics
    /// Unless there is a size, and all are from 1 to 64.
    #[track_caller]
    pub fn sizes(mut self, sizes: impl IntoIterator<Item = u8>) -> Self {
        let sizes: Vec<u8> = sizes.into_iter().collect();
        let is_valid = |size: &u8| (1..=MAX_NODES).contains(&usize::from(*size));
        assert!(
            !sizes.is_empty() && sizes.iter().all(is_valid),
            "`sizes` is {sizes:?}: give it numbers from 1 to {MAX_NODES}"
        );
        self.simulation.assumptions.sizes = sizes;
        self
    }

    /// States that the other nodes serve steadily while some have one of these faults permanently, and that they
    /// [converge](Self::converges) without further requests. With an empty list, it states both of a healthy cluster.
    /// A further call adds its faults.
    ///
    /// # Panics
    /// If an earlier call had another limit.
    #[track_caller]
    pub fn tolerates(mut self, nodes: NodeLimit, faults: &[LastingFault]) -> Self {
        let (earlier, tolerated) = self.simulation.assumptions.lasting.get_or_insert((nodes, Vec::new()));
        assert!(
            *earlier == nodes,
            "`tolerates` has both {earlier:?} and {nodes:?}: give all calls the same limit"
        );
        tolerated.extend(faults);
        self
    }

    /// States that only so many nodes may be down, impaired or recovering at once, as for a protocol whose state is in
    /// memory. A fault that would exceed the limit is not injected. Call it once for each type of node that recovers.
    ///
    /// # Panics
    /// If an earlier call had another limit.
    #[track_caller]
    pub fn max_down<T: TypedProcess + 'static>(
        mut self,
        nodes: NodeLimit,
        is_recovering: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) -> Self {
        let earlier = self.simulation.assumptions.max_down.replace(nodes).unwrap_or(nodes);
        assert!(
            earlier == nodes,
            "`max_down` has both {earlier:?} and {nodes:?}: give all calls the same limit"
        );
        self.simulation
            .recovering
            .push(Arc::new(move |state| state.downcast_ref().is_some_and(&is_recovering)));
        self
    }

    /// States that so many nodes may be Byzantine. Such a node withholds messages, or sends what `lie` makes of them.
    /// `lie` has to sign its result again, if the protocol has signatures. See [`Liar`] for an example.
    ///
    /// Judges and clients ignore these nodes, and they count towards the limit of [`tolerates`](Self::tolerates).
    /// This tests only the protocol: the transport of `serve` believes its members.
    ///
    /// # Panics
    /// If the protocol already has this statement.
    #[track_caller]
    pub fn byzantine(
        mut self,
        nodes: NodeLimit,
        lie: impl Fn(S::Message, &mut Liar<'_, S::Message>) -> S::Message + Send + Sync + 'static,
    ) -> Self {
        let earlier = self.simulation.assumptions.byzantine.replace(nodes);
        assert!(earlier.is_none(), "the protocol already states `byzantine`: put all lies into one function");
        self.simulation.lies = Some(LieMaker::new::<S>(lie));
        self
    }

    /// States that no timer and no clock matters for safety, which is false of a protocol with leases. Timers then fire
    /// early in some seeds.
    pub fn safe_with_any_timing(mut self) -> Self {
        self.simulation.assumptions.is_safe_with_any_timing = true;
        self
    }

    /// States that every real cluster keeps a property of a new one. Seeds then leave out the age that contradicts it, and
    /// reports list that age as `not tested`. Real nodes do not enforce it. A further call adds its assumption.
    ///
    /// ```
    /// # use seedfast_protocol as seedfast;
    /// use seedfast::ClusterAssumption;
    /// use seedfast::prelude::*;
    ///
    /// fn mirrored<S: TypedService>(protocol: Protocol<S>) -> Protocol<S> {
    ///     protocol.assumes(ClusterAssumption::EqualDevices)
    /// }
    /// ```
    pub fn assumes(mut self, assumption: ClusterAssumption) -> Self {
        self.simulation.cluster_assumptions.insert(assumption);
        self
    }

    /// States how long a node may return to the program of `--upgrade-from`. The default is
    /// [`UntilAllUpgraded`](Rollback::UntilAllUpgraded).
    pub fn rollback(mut self, rule: impl Fn(&DeployedBuild) -> Rollback + Send + Sync + 'static) -> Self {
        self.simulation.rollback = Some(Arc::new(rule));
        self
    }
}

impl ProtocolPlanner<'_> {
    /// Returns the size with which the protocol was created, unless it declares only others.
    pub(super) fn usual_size(&self) -> u8 {
        let (size, assumptions) = (self.definition.size() as u8, &self.simulation.assumptions);
        if assumptions.allows_size(size) { size } else { assumptions.sizes[0] }
    }

    /// States what no seed tests: because a statement rules it out, or for lack of a statement or an old program.
    pub(super) fn untested(&self) -> Option<String> {
        let spec = &self.simulation;
        let mut ruled_out: Vec<&str> = spec.cluster_assumptions.iter().map(|stated| stated.age()).collect();
        if self.definition.allows_unready_members {
            ruled_out.push("readiness");
        }

        let mut clauses = Vec::new();
        if !ruled_out.is_empty() {
            clauses.push(format!("{}, as declared", ruled_out.join(", ")));
        }
        let replaces_nodes = self.operator_changes_members() && !self.definition.recovers_lost_data;
        if let Some(line) = spec.assumptions.untested(self.definition.groups.len() == 1, replaces_nodes) {
            clauses.push(if spec.old.is_some() { line + " in both builds" } else { line });
        }
        if !spec.edits.is_empty() {
            let full_stack = if spec.full_stack_percent.is_none() { "the full stack, " } else { "" };
            clauses.push(format!(
                "{full_stack}the operator's restarts and sparse ids, because of `edit_schedule`"
            ));
        }
        if spec.old.is_none() {
            clauses.push("upgrades, which need `--upgrade-from`".to_owned());
        }
        let families = FaultFamily::DEFAULT.into_iter().chain([FaultFamily::DiskDamage]);
        let off = families.filter(|family| !spec.processes.faults.families.contains(family));
        let off: Vec<String> = off.map(|family| format!("`{family:?}`")).collect();

        let mut lines = Vec::new();
        if !clauses.is_empty() {
            lines.push(clauses.join("; "));
        }
        if !off.is_empty() {
            lines.push(format!("{}, which `faults` can turn on", off.join(", ")));
        }
        (!lines.is_empty()).then(|| lines.join("\n"))
    }

    /// Returns the nodes of each type.
    pub(super) fn node_groups(&self, nodes: u8) -> Vec<PeerSet> {
        let nodes_of = |group: &NodeGroup| {
            let all = PeerSet::first(nodes.into()).iter();
            all.filter(|node| std::ptr::eq(self.definition.group_of(*node), group)).collect()
        };
        self.definition.groups.iter().map(nodes_of).collect()
    }

    /// Returns the nodes whose writes a tolerated fault of this plan may keep from the others permanently.
    pub(super) fn stranded_nodes(&self, schedule: &Schedule) -> PeerSet {
        let strikes = schedule.faults.iter().filter_map(|timed| timed.fault.strike());
        let lost = strikes.filter_map(|strike| match &strike.effect {
            StrikeEffect::Operator(step) if step.does == OperatorVerb::SwitchOff => {
                step.nodes.first().copied()
            }
            effect => {
                let is_wiped = FaultDescription::of_effect(effect).outage == Some(NodeOutage::Wiped);
                (is_wiped && self.is_operated()).then_some(strike.node)
            }
        });
        let lost: PeerSet = lost.filter(|node| *node < schedule.nodes).map(NodeId).collect();
        if self.simulation.assumptions.lasting.is_none() {
            return lost;
        }
        let targets = schedule.faults.iter().filter_map(|timed| match timed.fault {
            Fault::Impair {
                target,
                how: Impairment::Down | Impairment::CannotSend | Impairment::DevicesHang,
                lasts: None,
            } => Some(target),
            _ => None,
        });
        targets.fold(lost, |nodes, target| match target {
            Target::Node(node) if node < schedule.nodes => nodes.with(NodeId(node)),
            Target::Node(_) => nodes,
            // Only the run shows which node that is.
            Target::Focus => PeerSet::first(schedule.nodes.into()),
        })
    }

    /// Checks the size of a plan. It checks all declared sizes too, so that the first seed reports a mistake in any.
    pub(super) fn check_sizes(&self, nodes: u8, clients: u8) -> Result<(), String> {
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
}
