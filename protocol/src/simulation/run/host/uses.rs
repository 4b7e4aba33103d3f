//! The nodes that use the clocks or the randomness of std. Real nodes get real ones, which no recording contains.

use super::sys_seeded::usage;
use seedfast_boundary::NodeId;
use seedfast_campaign::add_note;
use seedfast_sim::evidence::Evidence;
use std::cell::OnceCell;

/// For each source, a number that changes whenever this thread uses it.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct StdUsage {
    pub(super) clocks: u64,
    pub(super) randomness: u64,
    pub(super) maps: u64,
}

/// The first node of a run that has used each source.
#[derive(Default)]
pub(in crate::simulation) struct StdUsers {
    clocks: OnceCell<NodeId>,
    randomness: OnceCell<NodeId>,
    maps: OnceCell<NodeId>,
}

impl StdUsers {
    /// Runs code of a node.
    #[inline]
    pub(in crate::simulation) fn watch<T>(&self, node: NodeId, work: impl FnOnce() -> T) -> T {
        let before = usage();
        let result = work();
        if usage() != before {
            self.add(node, before);
        }
        result
    }

    #[cold]
    fn add(&self, node: NodeId, before: StdUsage) {
        let after = usage();
        if after.randomness != before.randomness {
            self.randomness.get_or_init(|| node);
        }
        #[cfg(feature = "tokio-node")]
        if crate::tokio_node::executor::take_has_new_runtime() {
            return;
        }
        if after.clocks != before.clocks {
            self.clocks.get_or_init(|| node);
        }
        if after.maps != before.maps {
            self.maps.get_or_init(|| node);
        }
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        let sources = [
            ("clocks of std", &self.clocks, "reads `Instant` or `SystemTime`", "use `cx.now`"),
            ("randomness of std", &self.randomness, "uses `rand` or `getrandom`", "use `cx.random`"),
            (
                "hash maps",
                &self.maps,
                "creates a `HashMap` or a `HashSet`",
                "let no output depend on its order",
            ),
        ];
        for (subject, user, action, remedy) in sources {
            if let Some(node) = user.get() {
                let text = format!(
                    "{node} {action}, which only simulations seed, so its recordings may not replay; {remedy}"
                );
                add_note(evidence, subject, &text);
            }
        }
    }
}
