//! Rare branches in the code of a node, which only the simulator lets it take.

use super::{Context, Typed};
use std::sync::Arc;

/// Decides whether a node takes the rare branch of a name. Only the simulator has one.
pub type BranchOracle = Arc<dyn Fn(&'static str) -> bool + Send + Sync>;

impl<P> Context<'_, P> {
    /// Asks whether to take a rare branch that is correct, such as a smaller batch or an early timeout. On a real node
    /// the answer is always no. In some seeds it is sometimes yes during the faults, which also reaches the probe `name`.
    ///
    /// The answer is also no after the faults, in `explore` and directed tests, and on the old nodes of an upgrade. Declare
    /// the name with `Protocol::probe`, and a campaign reports if no seed has taken the branch.
    #[inline]
    pub fn buggify(&mut self, name: &'static str) -> bool {
        let is_taken = self.host.branches.is_some_and(|oracle| oracle(name));
        self.out.sometimes(is_taken, name);
        is_taken
    }

    /// Returns what decides [`buggify`](Self::buggify), for a node whose tasks have no context.
    #[doc(hidden)]
    pub fn branch_oracle(&self) -> Option<BranchOracle> {
        self.host.branches.cloned()
    }
}

/// Lets a node take rare branches.
pub fn set_branch_oracle<P>(node: &mut Typed<P>, oracle: BranchOracle) {
    node.branches = Some(oracle);
}
