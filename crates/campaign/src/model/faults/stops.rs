//! Why nodes stop. The record of a stop only says whether the power was lost; its cause is the record before it.

use super::InjectedFault;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::EventKind;
use seedfast_sim::{BTreeMap, Fault, Impairment, Nanos, OperatorVerb};

/// A period in which a node is down.
pub(crate) struct NodeStop {
    pub(crate) node: u8,
    pub(crate) cause: StopCause,
    /// The index of the event with which it begins.
    pub(crate) event: u64,
    pub(crate) at: Nanos,
    /// When the node starts again, if it does.
    pub(crate) until: Option<Nanos>,
}

/// The reason for which the process of a node has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    Kill,
    PowerLoss,
    /// The machine gets an empty disk.
    DiskLoss,
    /// The process has ended itself.
    Halt,
    Upgrade,
    Rollback,
    /// The operator moves the node's log to a larger device.
    Growth,
    /// The operator changes a setting of the node.
    Setting,
    SwitchOff,
    /// An impairment keeps the node down, even after the heal.
    Outage,
}

impl StopCause {
    /// Returns the rest of a sentence that begins with the node.
    pub(crate) fn predicate(self) -> &'static str {
        match self {
            Self::Kill => "is killed",
            Self::PowerLoss => "loses power",
            Self::DiskLoss => "loses its disk",
            Self::Halt => "halts",
            Self::Upgrade => "is stopped for an upgrade",
            Self::Rollback => "is stopped for a rollback",
            Self::Growth => "is stopped to grow its device",
            Self::Setting => "is stopped to change a setting",
            Self::SwitchOff => "is switched off",
            Self::Outage => "is killed and kept down",
        }
    }

    /// Returns the state of the node until it starts again, in a word or two.
    pub(crate) fn state(self) -> &'static str {
        match self {
            Self::Kill => "killed",
            Self::PowerLoss => "no power",
            Self::DiskLoss => "disk lost",
            Self::Halt => "halted",
            Self::Upgrade => "upgrading",
            Self::Rollback => "rolling back",
            Self::Growth => "growing disk",
            Self::Setting => "new setting",
            Self::SwitchOff => "switched off",
            Self::Outage => "kept down",
        }
    }
}

impl InjectedFault {
    /// Returns the nodes that it stops at once if they are up, unless it is a plain kill or power loss.
    pub(crate) fn stopped_nodes(&self) -> Vec<(u8, StopCause)> {
        let cause = match self.what.effect() {
            _ if self.is_wipe() => StopCause::DiskLoss,
            Some(StrikeEffect::Upgrade { is_rollback: false, .. }) => StopCause::Upgrade,
            Some(StrikeEffect::Upgrade { .. }) => StopCause::Rollback,
            Some(StrikeEffect::Operator(step)) => match step.does {
                OperatorVerb::Grow => StopCause::Growth,
                OperatorVerb::Set => StopCause::Setting,
                OperatorVerb::SwitchOff => {
                    return step.nodes.iter().map(|node| (*node, StopCause::SwitchOff)).collect();
                }
                _ => return Vec::new(),
            },
            _ => {
                let of_part = |(node, part): (u8, Fault)| match part {
                    Fault::LoseDevices { .. } => Some((node, StopCause::DiskLoss)),
                    Fault::Impair { how: Impairment::Down, .. } => Some((node, StopCause::Outage)),
                    _ => None,
                };
                return self.parts().into_iter().filter_map(of_part).collect();
            }
        };
        self.target.map(|node| (node, cause)).into_iter().collect()
    }
}

/// The causes that the latest records have announced, by node.
#[derive(Default)]
pub(super) struct StopCauses {
    announced: BTreeMap<u8, StopCause>,
}

impl StopCauses {
    /// The world executes a fault right after its record, so what an earlier one has announced is void.
    pub(super) fn inject(&mut self, fault: &InjectedFault) {
        self.announced.clear();
        self.announced.extend(fault.stopped_nodes());
    }

    /// Returns the cause if the event of this node is a stop.
    pub(super) fn follow(&mut self, node: u8, event: &EventKind<'_>) -> Option<StopCause> {
        match *event {
            EventKind::Halt { .. } => _ = self.announced.insert(node, StopCause::Halt),
            // The fault has met a node that was down, or has spared it.
            EventKind::Turn { .. } => _ = self.announced.remove(&node),
            EventKind::Down { power, .. } => {
                let plain = if power { StopCause::PowerLoss } else { StopCause::Kill };
                return Some(self.announced.remove(&node).unwrap_or(plain));
            }
            _ => {}
        }
        None
    }
}
