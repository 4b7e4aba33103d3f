//! Common properties of faults: the node they strike, the endpoints they name, how long they last.

use crate::plan::ProgramFault;
use crate::schedule::{Fault, Impairment, Target};

/// The one node that a fault strikes, shared or mutable as the fault is.
macro_rules! struck {
    ($fault:expr) => {
        match $fault {
            Fault::Crash { target, .. }
            | Fault::Pause { target, .. }
            | Fault::Slow { target, .. }
            | Fault::Isolate { target, .. }
            | Fault::Drift { target, .. }
            | Fault::Step { target, .. }
            | Fault::Freeze { target, .. }
            | Fault::Control { target, .. }
            | Fault::DiskDegrade { target, .. }
            | Fault::FailSync { target, .. }
            | Fault::FailWrite { target, .. }
            | Fault::LoseWrite { target, .. }
            | Fault::Misdirect { target, .. }
            | Fault::DiskFull { target, .. }
            | Fault::Unreadable { target, .. }
            | Fault::Rot { target, .. }
            | Fault::LoseDevices { target, .. }
            | Fault::Impair { target, .. }
            | Fault::Program { target, .. } => Some(target),
            Fault::Restart { .. }
            | Fault::Partition { .. }
            | Fault::Sever { .. }
            | Fault::Flap { .. }
            | Fault::Clog { .. }
            | Fault::Degrade { .. }
            | Fault::Starve { .. }
            | Fault::Strike(_)
            | Fault::Deviation { .. }
            | Fault::Heal => None,
        }
    };
}

/// The duration of a fault that ends by itself, shared or mutable as the fault is.
macro_rules! lasting {
    ($fault:expr) => {
        match $fault {
            Fault::Pause { lasts, .. }
            | Fault::Slow { lasts, .. }
            | Fault::Isolate { lasts, .. }
            | Fault::Sever { lasts, .. }
            | Fault::Flap { lasts, .. }
            | Fault::Clog { lasts, .. }
            | Fault::Degrade { lasts, .. }
            | Fault::Starve { lasts, .. }
            | Fault::Freeze { lasts, .. }
            | Fault::DiskDegrade { lasts, .. }
            | Fault::DiskFull { lasts, .. }
            | Fault::Partition { lasts: Some(lasts), .. }
            | Fault::Impair { lasts: Some(lasts), .. }
            | Fault::Unreadable { lasts: Some(lasts), .. } => Some(lasts),
            Fault::Partition { lasts: None, .. }
            | Fault::Impair { lasts: None, .. }
            | Fault::Unreadable { lasts: None, .. }
            | Fault::Crash { .. }
            | Fault::Restart { .. }
            | Fault::Drift { .. }
            | Fault::Step { .. }
            | Fault::Control { .. }
            | Fault::FailSync { .. }
            | Fault::FailWrite { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. }
            | Fault::Rot { .. }
            | Fault::LoseDevices { .. }
            | Fault::Strike(_)
            | Fault::Deviation { .. }
            | Fault::Program { .. }
            | Fault::Heal => None,
        }
    };
}

impl Fault {
    /// The node that the fault strikes, if it has a single target.
    pub fn target(&self) -> Option<Target> {
        match self {
            Fault::Restart { node } => Some(Target::Node(*node)),
            Fault::Strike(strike) => Some(Target::Node(strike.node)),
            Fault::Deviation { deviation, traced_as } => {
                Some(Target::Node(traced_as.unwrap_or(deviation.node())))
            }
            other => struck!(other).copied(),
        }
    }

    /// Mutable access to the target; `None` for a restart, a strike and a deviation, which name their nodes in other fields.
    pub fn target_mut(&mut self) -> Option<&mut Target> {
        struck!(self)
    }

    /// Duration of a plain fault in nanoseconds, if it ends by itself.
    pub fn lasts(&self) -> Option<u64> {
        lasting!(self).copied()
    }

    /// Mutable access to the duration.
    pub fn lasts_mut(&mut self) -> Option<&mut u64> {
        lasting!(self)
    }

    /// Mutable access to the time until the node restarts, in nanoseconds.
    pub fn restart_after_mut(&mut self) -> Option<&mut u64> {
        match self {
            Fault::Crash { restart_after, .. } | Fault::LoseDevices { restart_after, .. } => {
                restart_after.as_mut()
            }
            _ => None,
        }
    }

    /// Calls `visit` for each node and client that its fields name.
    pub fn each_endpoint(&mut self, mut visit: impl FnMut(&mut u8)) {
        if let Fault::Impair {
            how: Impairment::CannotReceiveFrom(peer) | Impairment::CutOffFrom(peer), ..
        } = self
        {
            visit(peer);
        }
        if let Some(Target::Node(node)) = self.target_mut() {
            visit(node);
        }
        match self {
            Fault::Strike(strike) => strike.each_endpoint(&mut visit),
            Fault::Deviation { deviation, traced_as } => {
                deviation.each_endpoint(&mut visit);
                *traced_as = None;
            }
            Fault::Program { target: Target::Node(node), fault: ProgramFault::Preemption { switch, .. } } => {
                switch.trigger.node = *node
            }
            Fault::Restart { node } => visit(node),
            Fault::Sever { from, to, .. } | Fault::Flap { from, to, .. } | Fault::Clog { from, to, .. } => {
                visit(from);
                visit(to);
            }
            Fault::Degrade { from, to, .. } => from.iter_mut().chain(to).for_each(visit),
            Fault::Starve { to, .. } => to.iter_mut().for_each(visit),
            Fault::Partition { groups, .. } => groups.iter_mut().flatten().for_each(visit),
            // The other faults name no endpoint beside their target.
            _ => {}
        }
    }
}
