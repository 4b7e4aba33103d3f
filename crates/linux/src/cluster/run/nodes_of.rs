//! A run in which the programs are the nodes of another scenario, whose clients and judges apply.
//!
//! That scenario knows processes and their devices. Here a process is one start of a program, of which a machine may
//! see several, and a device is a file.

use crate::cluster::run::scene::ProgramScene;
use crate::kernel::{ProgramEvent, VIOLATION};
use crate::platform::leave_nodes;
use seedfast_boundary::{
    DeviceId, Geometry, Incarnation, Instant, NodeId, ObservationKind, PeerSet, Process,
};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Damage, DamageKind, Formatted, NodeKernels, NodeStarts, Progress,
    Scenario, Scene, SceneOptions, SceneReport, ScheduleSteering, Seen, Violation, forward_hooks,
};
use std::collections::BTreeMap;

/// The scenario whose nodes the programs are.
pub(crate) struct OuterScenario {
    pub(crate) scenario: Box<dyn Scenario + Send>,
    /// The path of the file that stands for a node's device.
    pub(crate) device: &'static str,
}

/// The last start of a node's program.
#[derive(Clone, Copy, Default)]
struct NodeProgramStart {
    incarnation: Incarnation,
    is_running: bool,
}

pub(crate) struct ProgramsAsNodes {
    programs: ProgramScene,
    outer: Box<dyn Scene>,
    device: &'static str,
    starts: Vec<NodeProgramStart>,
}

impl ProgramsAsNodes {
    pub(crate) fn new(programs: ProgramScene, outer: Box<dyn Scene>, device: &'static str) -> Self {
        let starts = vec![NodeProgramStart::default(); programs.settings.names.len()];
        ProgramsAsNodes { programs, outer, device, starts }
    }

    /// Returns the other scene, with the statics loaded that its code expects.
    fn outer(&mut self) -> &mut dyn Scene {
        leave_nodes();
        &mut *self.outer
    }

    fn set_running(&mut self, at: Instant, node: NodeId, is_running: bool) {
        let start = &mut self.starts[usize::from(node.0)];
        if std::mem::replace(&mut start.is_running, is_running) != is_running {
            start.incarnation.0 += u32::from(is_running);
            let incarnation = start.incarnation;
            self.outer().lifecycle(at, node, incarnation, is_running);
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl Scene for ProgramsAsNodes {
    forward_hooks!(self => self.programs; process, devices, reuses_operation_numbers, before_turn, after_turn);
    forward_hooks!(self => self.programs; options, starts, report);
    forward_hooks!(self => self.outer(); client, impaired);
    forward_hooks!(self => self.outer; focus, progress, effects, history);

    fn kernels(&mut self) -> Option<&mut dyn NodeKernels> {
        Some(self)
    }

    fn replacement_devices(&mut self, node: NodeId, lost: &[Geometry]) -> Formatted {
        // Its judges have to know of the loss. The program formats the new disk itself.
        self.outer().replacement_devices(node, lost);
        self.programs.replacement_devices(node, lost)
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        if damage.kind == DamageKind::DeviceLost {
            return self.outer.may_damage(damage);
        }
        let ranges = self.programs.kernel(damage.node).borrow().offsets_in_file(self.device, damage.range);
        ranges.is_some_and(|ranges| {
            ranges.into_iter().all(|range| self.outer.may_damage(&Damage { range, ..*damage }))
        })
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        self.programs.observe(seen)?;
        // A report that has not ended the run is that of a declared panic.
        if seen.kind == VIOLATION {
            return Ok(());
        }
        if let Some(event) = ProgramEvent::of_line(seen.bytes).filter(|_| seen.kind == ObservationKind::LOG) {
            self.set_running(seen.at, seen.node, event == ProgramEvent::Started);
        }
        let incarnation = self.starts[usize::from(seen.node.0)].incarnation;
        self.outer().observe(Seen { incarnation, ..seen })
    }

    fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        self.programs.update_gauges(at, node, incarnation, up);
        if !up {
            self.programs.leave_volumes(node);
            self.set_running(at, node, false);
        }
    }

    fn power_lost(&mut self, node: NodeId) {
        self.programs.power_lost(node);
        self.outer().power_lost(node);
    }

    fn healed(&mut self, at: Instant) {
        self.programs.healed(at);
        self.outer().healed(at);
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        self.outer().finish(at)?;
        self.programs.finish(at)
    }

    fn evidence(&self, at: Instant, evidence: &mut Evidence) {
        self.outer.evidence(at, evidence);
        self.programs.evidence(at, evidence);
    }

    // The other scenario has drawn the schedule for its own judges, so it is executed as planned.
    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        None
    }
}

impl NodeKernels for ProgramsAsNodes {
    fn disk_full(&mut self, node: NodeId, device: DeviceId, is: bool) {
        self.programs.disk_full(node, device, is);
        if let Some(kernels) = self.outer().kernels() {
            kernels.disk_full(node, device, is);
        }
    }

    fn redraw(&mut self, node: NodeId, entropy: &[u8; 32]) {
        self.programs.redraw(node, entropy);
        if let Some(kernels) = self.outer().kernels() {
            kernels.redraw(node, entropy);
        }
    }

    fn take_woken(&mut self) -> PeerSet {
        self.programs.take_woken()
    }

    fn next_unpowered(&mut self) -> Option<NodeId> {
        self.programs.next_unpowered()
    }
}
