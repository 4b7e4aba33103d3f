//! Continues after `restore --from-one`, which has given all founders the log of one former node.
//!
//! The log may have entries that were acknowledged although that node had not learned of their commit, so all of them are
//! committed. A snapshot then replaces the log, so that no node which joins later applies a former change of members.
//! Each founder computes the same snapshot, and sends no vote or acknowledgement until that is durable.

use crate::{Cx, Raft};

/// Each refounding begins at its own multiple of this term, which no elections reach. So the stored term shows whether it
/// has been applied, and the log needs no record that earlier builds cannot read.
const TERMS_PER_FOUNDING: u64 = 1_000_000_000_000;

impl Raft {
    /// Reports the members after recovery. Until then, `cx.nodes` are the founders.
    pub(crate) fn take_members(&mut self, cx: &mut Cx) {
        let first_term = self.refounding.unwrap_or(0) * TERMS_PER_FOUNDING;
        if self.storage.state().term < first_term {
            self.storage.refound(first_term, cx.nodes, cx);
        } else {
            self.storage.report_members(cx);
        }
    }
}
