//! Decides whether the judges have missed a line that a program never flushed.

use super::ClusterWatch;
use crate::kernel::{Kernel, ProgramRole};
use crate::platform::{in_kernel, leave_nodes};
use crate::record::MARKER;
use seedfast_boundary::{Incarnation, Instant, NodeId};
use seedfast_harness::judges::LogLine;
use seedfast_harness::{forbids_line, reads_line};
use std::cell::RefCell;
use std::rc::Rc;

impl ClusterWatch {
    /// Looks for such lines when the run ends.
    pub(crate) fn find_unflushed(&mut self, kernels: &[Rc<RefCell<Kernel>>], hosts: &[String], at: Instant) {
        for ((node, kernel), number) in self.nodes.iter_mut().zip(kernels).zip(0..) {
            if !self.has_readers || !node.program.is_executable || node.program.role == ProgramRole::Judge {
                continue;
            }
            let unflushed = in_kernel(number, || kernel.borrow_mut().unflushed_lines());
            // A selector may be a closure of the test.
            leave_nodes();
            let name = &hosts[usize::from(number)];
            let line = |text: &String| LogLine {
                at,
                node: NodeId(number),
                name: name.clone(),
                incarnation: Incarnation::default(),
                text: text.clone(),
            };
            let is_read = |text: &&String| {
                self.reads_all_lines || text.contains(MARKER) || reads_line(&self.judges, &line(text))
            };
            let forbidden = unflushed.all.iter().find(|text| forbids_line(&self.judges, &line(text)));
            node.printed.unflushed = forbidden.or(unflushed.overdue.iter().find(is_read)).cloned();
        }
    }
}
