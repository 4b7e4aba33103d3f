//! The nodes that use the clocks or the randomness of std. Real nodes get real ones, which no recording contains.

use super::sys_seeded::usage;
use seedfast_boundary::NodeId;
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::Evidence;
use std::cell::OnceCell;

/// For each source, a number that changes whenever this thread uses it.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct StdUsage {
    pub(super) clocks: u64,
    pub(super) randomness: u64,
    pub(super) maps: u64,
}

/// Something of std that differs between real runs, in the words of reports.
pub struct StdSource {
    subject: &'static str,
    pub action: &'static str,
    pub remedy: &'static str,
}

/// All such sources, in the order in which their uses are reported.
pub const STD_SOURCES: [StdSource; 3] = [
    StdSource { subject: "clocks of std", action: "reads `Instant` or `SystemTime`", remedy: "use `cx.now`" },
    StdSource {
        subject: "randomness of std",
        action: "uses `rand` or `getrandom`",
        remedy: "use `cx.random`",
    },
    StdSource {
        subject: "hash maps",
        action: "creates a `HashMap` or a `HashSet`",
        remedy: "let no output depend on its order",
    },
];

/// Runs code of a node. Returns its result, and for each of [`STD_SOURCES`] whether it has used that.
#[inline]
pub fn with_std_uses<T>(work: impl FnOnce() -> T) -> (T, [bool; 3]) {
    let before = usage();
    let result = work();
    (result, if usage() == before { [false; 3] } else { uses_since(before) })
}

#[cold]
fn uses_since(before: StdUsage) -> [bool; 3] {
    let after = usage();
    let has_randomness = after.randomness != before.randomness;
    #[cfg(feature = "tokio-node")]
    if crate::tokio_node::executor::take_has_new_runtime() {
        return [false, has_randomness, false];
    }
    [after.clocks != before.clocks, has_randomness, after.maps != before.maps]
}

/// For each of [`STD_SOURCES`], the first node of a run that has used it.
#[derive(Default)]
pub(in crate::simulation) struct StdUsers([OnceCell<NodeId>; 3]);

impl StdUsers {
    /// Runs code of a node.
    #[inline]
    pub(in crate::simulation) fn watch<T>(&self, node: NodeId, work: impl FnOnce() -> T) -> T {
        let (result, uses) = with_std_uses(work);
        for (user, is_used) in self.0.iter().zip(uses) {
            if is_used {
                user.get_or_init(|| node);
            }
        }
        result
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for (StdSource { subject, action, remedy }, user) in STD_SOURCES.iter().zip(&self.0) {
            if let Some(node) = user.get() {
                let text = format!(
                    "{node} {action}, which only simulations seed, so its recordings may not replay; {remedy}"
                );
                add_note(evidence, subject, &text);
            }
        }
    }
}
