//! The statement that a protocol does not survive a crash of all nodes. Seeds keep to it, and `backup` refuses such a protocol.

use crate::Protocol;
use seedfast_typed::{TypedProcess, TypedService};

#[cfg(not(feature = "sim"))]
pub use DeployedNodeLimit as NodeLimit;
#[cfg(feature = "sim")]
pub use seedfast_harness::assumptions::NodeLimit;

/// A limit on the number of nodes that have a fault at once.
// A production build contains no simulator, whose type has the same variants.
#[cfg(not(feature = "sim"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DeployedNodeLimit {
    /// Fewer than half of the nodes of each type.
    Minority,
    /// This many nodes of any type.
    AtMost(u8),
}

/// How many nodes may be down at once. By default, all may.
#[derive(Clone, Copy, Default)]
pub(crate) struct CrashLimit(Option<NodeLimit>);

impl CrashLimit {
    /// Checks that all of these members may crash together, as they seem to have done after a restore.
    pub(crate) fn check_backup(self, members: usize) -> Result<(), String> {
        match self.0 {
            None => Ok(()),
            Some(NodeLimit::AtMost(most)) if usize::from(most) >= members => Ok(()),
            Some(_) => Err("the protocol states with `max_down` that it does not survive a crash of all nodes, so it could \
                            not be restored: save its state through its own requests"
                .into()),
        }
    }
}

impl<S: TypedService> Protocol<S> {
    /// States that only so many nodes may be down, impaired or recovering at once, as for a protocol whose state is in
    /// memory. A fault that would exceed the limit is not injected. Call it once for each type of node that recovers.
    ///
    /// The command `backup` refuses such a protocol, so state it outside of any `cfg`.
    ///
    /// # Panics
    /// If an earlier call had another limit.
    #[track_caller]
    pub fn max_down<T: TypedProcess + 'static>(
        mut self,
        nodes: NodeLimit,
        #[cfg_attr(not(feature = "sim"), expect(unused_variables, reason = "only seeds call it"))]
        is_recovering: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) -> Self {
        let earlier = self.definition.crash_limit.0.replace(nodes).unwrap_or(nodes);
        assert!(
            earlier == nodes,
            "`max_down` has both {earlier:?} and {nodes:?}: give all calls the same limit"
        );
        #[cfg(feature = "sim")]
        self.simulation.limit_down_nodes(nodes, is_recovering);
        self
    }
}
