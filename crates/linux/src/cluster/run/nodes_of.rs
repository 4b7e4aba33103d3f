//! A run in which the programs are the nodes of another scenario, whose clients and judges apply.
//!
//! That scenario knows processes and their devices. Here a process is one start of a program, of which a machine may
//! see several, and a device is a file.

use crate::cluster::run::scene::ProgramScene;
use crate::kernel::{ProgramEvent, VIOLATION};
use crate::platform::leave_nodes;
use seedfast_boundary::{DeviceId, Geometry, Incarnation, Instant, NodeId, ObservationKind, Process};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Damage, DamageKind, FailureRecord, Formatted, Progress, Scenario,
    Scene, Seen, Violation,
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

impl Scene for ProgramsAsNodes {
    fn link_latency(&self, from: NodeId, to: NodeId) -> u64 {
        self.programs.link_latency(from, to)
    }

    fn needs_time_of_turns(&self) -> bool {
        self.programs.needs_time_of_turns()
    }

    fn before_turn(&mut self, at: Instant) {
        self.programs.before_turn(at);
    }

    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        self.programs.process(node)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        self.programs.devices(node)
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

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        self.outer().client(client, now, input, out);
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

    fn checks_every_turn(&self) -> bool {
        self.programs.checks_every_turn()
    }

    fn take_woken(&mut self) -> seedfast_boundary::PeerSet {
        self.programs.take_woken()
    }

    fn next_unpowered(&mut self) -> Option<NodeId> {
        self.programs.next_unpowered()
    }

    fn redraw(&mut self, node: NodeId, entropy: &[u8; 32]) {
        self.programs.redraw(node, entropy);
        self.outer().redraw(node, entropy);
    }

    fn disk_full(&mut self, node: NodeId, device: DeviceId, is: bool) {
        self.programs.disk_full(node, device, is);
        self.outer().disk_full(node, device, is);
    }

    fn power_lost(&mut self, node: NodeId) {
        self.programs.power_lost(node);
        self.outer().power_lost(node);
    }

    fn healed(&mut self, at: Instant) {
        self.programs.healed(at);
        self.outer().healed(at);
    }

    fn impaired(&mut self, at: Instant, node: NodeId, is: bool) {
        self.outer().impaired(at, node, is);
    }

    fn focus(&self) -> Option<NodeId> {
        self.outer.focus()
    }

    fn progress(&self) -> Progress {
        self.outer.progress()
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        self.outer().finish(at)?;
        self.programs.finish(at)
    }

    fn take_failures(&mut self) -> Vec<FailureRecord> {
        self.programs.take_failures()
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        self.outer.effects()
    }

    fn evidence(&self, at: Instant, evidence: &mut Evidence) {
        self.outer.evidence(at, evidence);
        self.programs.evidence(at, evidence);
    }

    fn history(&self) -> String {
        self.outer.history()
    }
}
