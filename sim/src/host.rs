//! What a scene needs of the world to run a user's libraries: a say in the thread, and the clocks of the nodes.

use crate::nodes::LocalClock;
use crate::scene::Scene;
use seedfast_boundary::{Instant, NodeId, Now, PeerSet, Process};
use std::rc::Rc;

/// The circumstances in which a process is created.
pub struct ProcessCreation {
    /// The readings of its node's clocks.
    pub now: Now,
    /// The entropy with which it will start.
    pub entropy: [u8; 32],
    /// Whether the world collects descriptions for a reader.
    pub is_described: bool,
}

/// A copy of a node's clocks. It is right until a fault changes them.
#[derive(Clone, Default)]
pub struct ClockCopy(pub(crate) LocalClock);

impl ClockCopy {
    /// Reads both clocks at a true time.
    pub fn read(&self, at: Instant) -> Now {
        self.0.read(at.as_nanos())
    }
}

/// What a scene requires of a run beyond its schedule. Only a scene with a
/// [host](crate::NodeStarts::process_host) needs these.
#[derive(Clone, Copy, Default)]
pub struct HostedRunOptions {
    /// Whether the conditions of links and disks at time zero apply to what the first turns send and write.
    pub has_conditions_first: bool,
    /// The ids that no node has, so that triggers leave them out.
    pub vacant_ids: PeerSet,
    /// Whether the final checks read the clocks of the nodes, although no turn needs them.
    pub needs_final_time: bool,
    /// Whether a turn may [take rare branches](crate::ScheduleSteering::take_branch).
    pub has_rare_branches: bool,
}

/// Surrounds the processes of a scene.
pub trait ProcessHost {
    /// Returns what the run needs beyond its schedule.
    fn options(&self) -> HostedRunOptions;

    /// Calls `work` once, perhaps on another thread while this one waits.
    fn enclose(&self, work: &mut dyn FnMut());

    /// Calls `create` once, and returns the process that the world runs.
    fn create(
        self: Rc<Self>,
        creation: ProcessCreation,
        create: &mut dyn FnMut() -> Box<dyn Process>,
    ) -> Box<dyn Process>;

    /// Receives new or changed clocks, if the scene needs the time of turns.
    fn set_clock(&self, node: NodeId, clock: ClockCopy);
}

impl dyn ProcessHost {
    /// Encloses work that has a result.
    pub fn call<T>(&self, work: impl FnOnce() -> T) -> T {
        let (mut work, mut result) = (Some(work), None);
        self.enclose(&mut || result = work.take().map(|work| work()));
        result.expect("the host calls it once")
    }
}

/// Returns the host of a scene's processes, if it has one.
pub(crate) fn process_host(scene: &mut dyn Scene) -> Option<Rc<dyn ProcessHost>> {
    scene.starts()?.process_host()
}

/// Runs a part of the world where the scene wants it.
pub(crate) fn hosted<T>(scene: &mut dyn Scene, work: impl FnOnce(&mut dyn Scene) -> T) -> T {
    match process_host(scene) {
        Some(host) => host.call(|| work(scene)),
        None => work(scene),
    }
}
