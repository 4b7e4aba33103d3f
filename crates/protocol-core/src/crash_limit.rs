//! The statement that a protocol does not survive a crash of all nodes. Seeds keep to it, and `backup` refuses such a protocol.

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
pub struct CrashLimit(pub Option<NodeLimit>);

impl CrashLimit {
    /// Checks that all of these members may crash together, as they seem to have done after a restore.
    pub fn check_backup(self, members: usize) -> Result<(), String> {
        match self.0 {
            None => Ok(()),
            Some(NodeLimit::AtMost(most)) if usize::from(most) >= members => Ok(()),
            Some(_) => Err("the protocol states with `max_down` that it does not survive a crash of all nodes, so it could \
                            not be restored: save its state through its own requests"
                .into()),
        }
    }
}
