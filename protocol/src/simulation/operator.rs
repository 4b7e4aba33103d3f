//! The methods with which a [`Protocol`] gets an operator, and lost disks.

use crate::Protocol;
use seedfast_protocol_core::simulation::Operator;
use seedfast_typed::{TypedProcess, TypedService};

/// The operator and lost disks (`docs/protocols/operator.md`). These methods need the feature `sim`.
impl<S: TypedService> Protocol<S> {
    /// Lets an operator send requests during the faults, beside any clients. To add or remove nodes, the protocol has
    /// to [change its members](Self::changes_members).
    ///
    /// # Panics
    /// If the operator has no request, or the protocol already has an operator.
    #[track_caller]
    pub fn operator(mut self, operator: Operator<S::Request, S::Response>) -> Self {
        self.simulation.set_operator::<S>(operator);
        self
    }

    /// States when a node has [recovered its lost data](Self::recovers_lost_data) durably. It then has to get there,
    /// and seeds may destroy the next disk. Otherwise it counts towards the limits until the run ends.
    ///
    /// No disk is destroyed if too many nodes would then be down. That limit is the one of `tolerates` if it lists
    /// `LastingFault::Down`, or else that of `max_down`, or else a minority. Disks are lost only with the family `Crashes`.
    pub fn restored_when<T: TypedProcess + 'static>(
        mut self,
        is_restored: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.simulation.add_restored(is_restored);
        self
    }
}
