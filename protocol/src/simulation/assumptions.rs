//! The methods with which a [`Protocol`] states what it tolerates.

use crate::Protocol;
use seedfast_boundary::id::MAX_NODES;
use seedfast_harness::assumptions::{ClusterAssumption, LastingFault, NodeLimit};
use seedfast_protocol_core::simulation::{DeployedBuild, Liar, LieMaker, Rollback};
use seedfast_typed::TypedService;
use std::sync::Arc;

/// Assumptions (`docs/protocols/assumptions.md`). Seeds use all the freedom that they give, and no more. They need the feature `sim`.
impl<S: TypedService> Protocol<S> {
    /// States that the protocol works with each of these numbers of nodes. Each seed draws one, and shrinking tries no other.
    /// An [operator](Self::operator) keeps the members between the smallest and the largest.
    ///
    /// All nodes must have one type, and rules can name only nodes that the smallest cluster has.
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
    /// Each lasting fault needs its family of faults. A node with a damaged device counts towards the limit, and one node of
    /// each type always stays healthy. Both ends of a cut link count as impaired.
    ///
    /// The check of steady service does not count a slow response, so it misses endless elections if nodes hold requests
    /// until there is a leader.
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

    /// States that the nodes [converge](Self::converges) only while clients send requests, as with read repair. No seed
    /// is then idle after the faults, even with [`tolerates`](Self::tolerates).
    pub fn needs_requests_to_converge(mut self) -> Self {
        self.simulation.needs_requests_to_converge = true;
        self
    }

    /// States that so many nodes may be Byzantine. Such a node withholds messages, or sends what `lie` makes of them.
    /// `lie` has to sign its result again, if the protocol has signatures. See [`Liar`] for an example.
    ///
    /// Judges and clients ignore these nodes, and they count towards the limit of [`tolerates`](Self::tolerates).
    /// This tests only the protocol: the transport of `serve` believes its members.
    ///
    /// If `lie` returns the same message or panics, the true message is sent. A panic is a warning, and so is a campaign
    /// without any lie. One node of each type stays honest. Responses to clients and the frames of embedded processes are
    /// never changed.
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
