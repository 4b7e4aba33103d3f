//! Which programs have started, are ready, or have become unavailable.

use crate::kernel::settings::{ReadinessRules, ReadySign};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::BTreeMap;
use std::cell::{Cell, RefCell};

/// The readiness of all nodes of a run.
#[derive(Default)]
pub struct RunReadiness {
    pub(crate) started: Cell<PeerSet>,
    /// The nodes that have not shown their sign yet.
    pub pending: Cell<PeerSet>,
    /// The servers that have not shown it since their last end. Only operators wait for them.
    pub(crate) restarting: Cell<PeerSet>,
    pub(crate) availability: RunAvailability,
}

impl RunReadiness {
    pub fn awaiting(pending: PeerSet) -> Self {
        RunReadiness { pending: pending.into(), ..RunReadiness::default() }
    }

    /// Whether a program or an operator waits until a node is ready.
    pub(in crate::kernel) fn is_awaited(&self, node: u8) -> bool {
        self.pending.get().contains(NodeId(node)) || self.restarting.get().contains(NodeId(node))
    }

    pub(crate) fn missing_sign<'a>(&self, rules: &'a ReadinessRules, node: u8) -> Option<&'a ReadySign> {
        rules.sign(node).filter(|_| self.pending.get().contains(NodeId(node)))
    }

    pub(crate) fn awaited_sign<'a>(&self, rules: &'a ReadinessRules, node: u8) -> Option<&'a ReadySign> {
        rules.sign(node).filter(|sign| {
            self.is_awaited(node) || (sign.is_passive() && self.availability.of(node).is_recovering)
        })
    }

    pub(crate) fn holds_back(&self, rules: &ReadinessRules, node: u8) -> bool {
        self.pending.get().iter().any(|server| rules.awaited[usize::from(node)].contains(server))
            || rules.awaited_starts[usize::from(node)]
                .iter()
                .any(|server| !self.started.get().contains(server))
    }
}

/// What the other kernels know about the program of a node.
#[derive(Clone, Copy, Default)]
pub(crate) struct ProgramAvailability {
    /// The number of times that it has ended before its work was done.
    pub(crate) ends: u32,
    /// The number of times that it was killed, stopped or has failed, which closes its connections.
    pub(crate) deaths: u32,
    /// Whether it is a server that has ended, and has not been ready since.
    pub(crate) is_recovering: bool,
    /// The dependencies that were unavailable at its latest failure.
    pub(in crate::kernel) awaited: PeerSet,
}

/// The availability of all programs of a run.
#[derive(Default)]
pub(crate) struct RunAvailability(RefCell<BTreeMap<u8, ProgramAvailability>>);

impl RunAvailability {
    pub(crate) fn of(&self, node: u8) -> ProgramAvailability {
        self.0.borrow().get(&node).copied().unwrap_or_default()
    }

    pub(in crate::kernel) fn update(&self, node: u8, change: impl FnOnce(&mut ProgramAvailability)) {
        change(self.0.borrow_mut().entry(node).or_default());
    }

    /// Whether `from` fails for want of `to`, directly or through other programs.
    pub(in crate::kernel) fn awaits(&self, from: NodeId, to: NodeId) -> bool {
        let (mut pending, mut seen) = (vec![from], PeerSet::one(from));
        while let Some(node) = pending.pop() {
            for next in self.of(node.0).awaited.iter() {
                if !seen.contains(next) {
                    seen = seen.with(next);
                    pending.push(next);
                }
            }
        }
        seen.contains(to)
    }
}
