//! How the outputs of a turn take effect: in order, and only those before a crash that cuts the turn.

use super::World;
use crate::draw::{KeyedDraws, Purpose};
use crate::effects::Effect;
use crate::nodes::{CrashPosition, PendingCrash};
use crate::panics::contract_name;
use crate::rdma::RdmaEnds;
use crate::scene::{Scene, Seen, Violation};
use crate::schedule::{Cut, Loss};
use crate::timers::NEVER;
use core::mem::take;
use seedfast_boundary::{Buffer, Incarnation, Instant, NodeId, ObservationKind, Output, Step};

/// Delay from a halt to the restart of a process whose incarnation was running when faults ended, in nanoseconds.
const RESTARTED: u64 = 1_000_000;

/// Whether the output submits a write.
fn submits_a_write(output: &Output) -> bool {
    matches!(output, Output::Submit { chain, .. } if chain.iter().any(|step| matches!(step, Step::Write { .. })))
}

fn is_effect(output: &Output) -> bool {
    !matches!(output, Output::Observe { .. })
}

impl World {
    /// Carries out the outputs of one turn, or only those before the crash that cuts it.
    #[inline(always)]
    pub(super) fn execute_outputs(&mut self, n: usize, scene: &mut dyn Scene) {
        if self.triggers.is_watching() {
            self.watch_outputs(n);
        }
        if self.nodes[n].pending_crash().is_some() {
            self.execute_until_crash(n, scene);
        } else {
            self.execute_all(n, scene);
        }
    }

    /// Carries out all outputs, up to a halt. Returns whether the process is still running.
    #[inline(never)]
    fn execute_all(&mut self, n: usize, scene: &mut dyn Scene) -> bool {
        // Outputs are large, so they stay in the list, and only their buffers are moved out.
        let mut index = 0;
        while let Some(output) = self.cx.out.outputs_mut().get_mut(index) {
            index += 1;
            match *output {
                Output::Send { to, kind, group, ref mut frame } => {
                    let frame = take(frame);
                    self.nodes[n].mark_sent();
                    self.network.send(n, to, kind, group, frame, &mut self.cx);
                }
                Output::Timer { id, at } => {
                    self.nodes[n].set_timer(id, at.map_or(NEVER, Instant::as_nanos), &mut self.cx);
                }
                Output::Observe { kind, ref mut bytes } => {
                    let bytes = take(bytes);
                    self.observe(n, kind, bytes, scene);
                }
                Output::Submit { op, device, ref mut chain, durability } => {
                    let chain = take(chain);
                    self.storage.submit(&self.nodes[n], op, device.0.into(), chain, durability, &mut self.cx);
                }
                Output::Read { op, device, range } => {
                    self.storage.read(&self.nodes[n], op, device.0.into(), range, &mut self.cx);
                }
                Output::Respond { connection, ref mut bytes } => {
                    let bytes = take(bytes);
                    let node = &mut self.nodes[n];
                    node.mark_sent();
                    self.clients.respond(node, connection, bytes, &mut self.network, &mut self.cx);
                }
                Output::RemoteWrite { .. } | Output::Grant { .. } | Output::Revoke { .. } => {
                    let output = output.clone();
                    let World { rdma, nodes, network, storage, cx, .. } = self;
                    rdma.execute(n, output, &mut RdmaEnds { nodes, network, storage }, cx);
                }
                // In this world every node can reach every other one, whatever its address.
                Output::Peer { node, ref address } => self.cx.trace.peer(node.0, address.as_deref()),
                Output::Halt { ref why } => {
                    self.cx.trace.halt(why);
                    self.halt(n, scene);
                    return false;
                }
            }
        }
        self.cx.out.outputs_mut().clear();
        true
    }

    /// Ends a process that has halted itself. Its later outputs have no effect.
    #[cold]
    fn halt(&mut self, n: usize, scene: &mut dyn Scene) {
        self.cx.out.outputs_mut().clear();
        self.cx.effects.count(Effect::Halted);
        // An incarnation that was running when faults ended halted because of an earlier error. That error is over, so
        // the process is restarted, as an operator would do.
        let over = self.nodes[n].predates_heal();
        self.crash(n, Loss::Process, over.then_some(RESTARTED).or(self.rules.restart_halted_after), 0, scene);
    }

    /// Carries out the outputs of a node that is to crash in its next suitable turn.
    #[cold]
    fn execute_until_crash(&mut self, n: usize, scene: &mut dyn Scene) {
        let total = self.cx.out.outputs().len();
        let crash = self.nodes[n]
            .pending_crash()
            .copied()
            .and_then(|crash| Some((crash, self.outputs_before(n, crash)?)));
        self.cx.out.outputs_mut().truncate(crash.map_or(total, |(_, kept)| kept));
        if self.execute_all(n, scene)
            && let Some((crash, kept)) = crash
        {
            if kept < total {
                self.cx.effects.count(Effect::OutputsCut);
            }
            if let CrashPosition::Exact { severity, .. } = crash.position {
                self.storage.prepare_crash(n, severity);
            }
            self.crash(n, crash.loss, crash.restart_after, (total - kept) as u32, scene);
        }
    }

    /// Returns how many outputs of this turn precede the crash, or `None` if the turn does not suit it.
    fn outputs_before(&mut self, n: usize, crash: PendingCrash) -> Option<usize> {
        let outputs = self.cx.out.outputs();
        // An observation is not an effect: it is kept or dropped together with the next effect after it.
        let effects = || outputs.iter().enumerate().filter(|(_, output)| is_effect(output));
        let count = effects().count();
        let after = match crash.position {
            CrashPosition::Exact { skip: 0, outputs, .. } => count.min(outputs as usize),
            CrashPosition::Exact { skip, outputs, severity } => {
                let position = CrashPosition::Exact { skip: skip - 1, outputs, severity };
                self.nodes[n].crash_in_next_turn(PendingCrash { position, ..crash });
                return None;
            }
            CrashPosition::Cut(Cut::AfterOutput(after)) => {
                Some(usize::from(after)).filter(|after| *after < count)?
            }
            CrashPosition::Cut(Cut::AfterWrite) => {
                effects().position(|(_, output)| submits_a_write(output))? + 1
            }
            CrashPosition::Cut(Cut::Tear) => {
                effects().position(|(_, output)| self.storage.prepare_tear(n, output))? + 1
            }
            CrashPosition::Cut(Cut::Drawn | Cut::Now) => (count > 0).then(|| self.draw_cut(n, count))?,
        };
        if after == count {
            return Some(outputs.len());
        }
        Some(effects().take(after).last().map_or(0, |(index, _)| index + 1))
    }

    /// Draws after how many of `total` effects the crash happens. The draw is keyed by the node's incarnation.
    fn draw_cut(&self, n: usize, total: usize) -> usize {
        let key = self.cx.keys.key(Purpose::Cut, n as u64);
        KeyedDraws::of(key, u64::from(self.nodes[n].incarnation())).below(0, total as u64 + 1) as usize
    }

    #[inline(never)]
    fn observe(&mut self, n: usize, kind: ObservationKind, bytes: Buffer, scene: &mut dyn Scene) {
        self.cx.trace.observe(kind, &bytes);
        if kind == ObservationKind::PROBE {
            self.cx.status.count_probe(&bytes);
        } else if kind == ObservationKind::CONTRACT {
            self.contract_broken(n, &bytes);
        } else {
            let seen = Seen {
                at: self.cx.instant(),
                node: NodeId(n as u8),
                incarnation: Incarnation(self.nodes[n].incarnation()),
                kind,
                bytes: &bytes,
                devices: self.storage.view(n),
            };
            self.cx.status.scene_changed();
            if let Err(violation) = scene.observe(seen) {
                self.cx.violate(violation);
            }
        }
        self.cx.out.pool().recycle(bytes);
    }

    #[cold]
    fn contract_broken(&mut self, n: usize, text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        let invariant = contract_name(&text).to_owned();
        self.cx.violate(Violation { invariant, what: format!("n{n}: {text}") });
    }
}
