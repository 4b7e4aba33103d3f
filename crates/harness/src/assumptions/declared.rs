//! The assumptions of one protocol.

use super::{LastingFault, NodeLimit};
use crate::sampler::Draw;
use seedfast_boundary::PeerSet;

/// The share of the seeds that are certain to have the size with which the protocol was created.
const USUAL_SIZE_PERCENT: u64 = 50;

/// What a protocol has declared. The default is nothing.
#[derive(Clone, Default, PartialEq)]
pub struct FaultAssumptions {
    /// The numbers of nodes with which it works.
    pub sizes: Vec<u8>,
    /// How many nodes may have a lasting fault, and of which kinds.
    pub lasting: Option<(NodeLimit, Vec<LastingFault>)>,
    /// How many nodes may be down or recovering at once.
    pub max_down: Option<NodeLimit>,
    /// Whether its safety is independent of timers and clocks.
    pub is_safe_with_any_timing: bool,
    /// How many nodes may be Byzantine.
    pub byzantine: Option<NodeLimit>,
}

impl FaultAssumptions {
    /// Whether nothing is declared.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a cluster may have this many nodes.
    pub fn allows_size(&self, nodes: u8) -> bool {
        self.sizes.is_empty() || self.sizes.contains(&nodes)
    }

    /// Whether a limit is a number of nodes, which need not be true of another size.
    pub fn has_absolute_limit(&self) -> bool {
        matches!(self.max_down, Some(NodeLimit::AtMost(_)))
            || matches!(self.byzantine, Some(NodeLimit::AtMost(_)))
            || matches!(self.lasting, Some((NodeLimit::AtMost(_), _)))
    }

    /// Draws the number of nodes.
    pub fn size(&self, usual: u8, draw: &mut Draw) -> u8 {
        if self.sizes.is_empty() || (self.allows_size(usual) && draw.percent(USUAL_SIZE_PERCENT)) {
            return usual;
        }
        draw.one_of(&self.sizes)
    }

    /// Whether all of these nodes may be out of service at once.
    pub(crate) fn allows_down(&self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        self.max_down.is_none_or(|limit| limit.covers(nodes, groups))
    }

    /// Whether all of these nodes may be impaired. One node of each type always stays healthy.
    pub(crate) fn allows_impaired(&self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        self.lasting
            .as_ref()
            .is_none_or(|(limit, _)| leaves_one(nodes, groups) && limit.covers(nodes, groups))
    }

    /// Whether all of these nodes may be Byzantine, which counts towards the other limits too. One node of each type
    /// always stays honest.
    pub(crate) fn allows_byzantine(&self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        self.byzantine.is_some_and(|limit| leaves_one(nodes, groups) && limit.covers(nodes, groups))
            && self.allows_impaired(nodes, groups)
            && self.allows_down(nodes, groups)
    }

    /// Whether all of these nodes may be Byzantine, impaired or damaged, if some of them are Byzantine.
    pub(crate) fn allows_faulty(&self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        match self.lasting {
            Some(_) => self.allows_impaired(nodes, groups),
            None => self.allows_byzantine(nodes, groups),
        }
    }

    /// Returns how many nodes may be down permanently, if any.
    pub fn down_limit(&self) -> Option<NodeLimit> {
        self.lasting
            .as_ref()
            .filter(|(_, kinds)| kinds.contains(&LastingFault::Down))
            .map(|(limit, _)| *limit)
    }

    /// Whether all of these nodes may lack their data at once.
    pub(crate) fn allows_lost(&self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        let limit = self.down_limit().or(self.max_down).unwrap_or(NodeLimit::Minority);
        leaves_one(nodes, groups) && limit.covers(nodes, groups)
    }

    /// Says in one line what no seed tests for lack of a declaration.
    pub fn untested(&self, is_resizable: bool, replaces_nodes: bool) -> Option<String> {
        let topics = [
            (self.lasting.is_none(), "lasting faults", "`tolerates`"),
            (!self.is_safe_with_any_timing, "early timers", "`safe_with_any_timing`"),
            (self.sizes.is_empty() && is_resizable, "other sizes", "`sizes`"),
            (replaces_nodes && self.down_limit().is_none(), "lost disks", "`LastingFault::Down`"),
        ];
        let (topics, methods): (Vec<_>, Vec<_>) = topics
            .iter()
            .filter(|(is_missing, ..)| *is_missing)
            .map(|(_, topic, method)| (*topic, *method))
            .unzip();
        (!topics.is_empty())
            .then(|| format!("{}; if true, declare {}", topics.join(", "), methods.join(", ")))
    }
}

/// Whether each type has a member that is not among these nodes.
pub(super) fn leaves_one(nodes: PeerSet, groups: &[PeerSet]) -> bool {
    groups.iter().all(|group| group.and(nodes) != *group)
}
