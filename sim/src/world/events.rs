//! Passes each event to the part that it concerns, and the input that results to its process.

use super::World;
use crate::context::{MessageInTransit, QueuedEvent, StreamPayload};
use crate::effects::Effect;
use crate::failure::FailureName;
use crate::rdma::{RdmaEnds, RemoteEvent};
use crate::scene::{Scene, heal_timing};
use crate::schedule::{Loss, Nanos};
use crate::storage::{FinishedOperation, Milestone};
use crate::trace::encode::Carried;
use seedfast_boundary::{GroupId, Input, Kind, NodeId};

/// The time after which a supervisor restarts a process that has died of `SIGBUS`, as systemd does by default.
const RESTART_AFTER_BUS_ERROR: Nanos = 100_000_000;

impl World {
    #[inline(always)]
    pub(super) fn handle_event(&mut self, event: QueuedEvent, scene: &mut dyn Scene) {
        match event {
            QueuedEvent::Deliver(message) => self.deliver(message, scene),
            QueuedEvent::Timer { endpoint, slot, incarnation } => {
                self.check_timer(usize::from(endpoint), slot, incarnation, scene);
            }
            QueuedEvent::BurstEnd { node, burst } => self.burst_end(usize::from(node), burst, scene),
            QueuedEvent::Stream { id, connection, payload } => {
                self.stream_arrives(id, connection, payload, scene)
            }
            QueuedEvent::Storage { submission, generation, milestone } => {
                self.storage_event(submission, generation, milestone, scene);
            }
            QueuedEvent::SlowTurnEnd { node, incarnation } => {
                self.slow_turn_end(usize::from(node), incarnation, scene);
            }
            QueuedEvent::Remote(event) => self.remote_event(event, scene),
            QueuedEvent::Restart { node, incarnation } => self.restart(usize::from(node), incarnation, scene),
            QueuedEvent::Fault(number) => self.inject_fault(number, scene),
            QueuedEvent::FaultEnd(number) => self.fault_ends(number, scene),
            QueuedEvent::StrikeDeadline(number) => self.execute_overdue(number, scene),
            QueuedEvent::ClocksSettled => {
                if let Some(timing) = heal_timing(scene) {
                    timing.clocks_settled(self.cx.instant());
                }
            }
            QueuedEvent::DelayedStrike { node, number, heals } => {
                if heals == self.faults.heals() {
                    self.execute_strike(number, NodeId(node), scene);
                }
            }
        }
    }

    #[inline]
    fn deliver(&mut self, message: MessageInTransit, scene: &mut dyn Scene) {
        let to = usize::from(message.to);
        if let Err(why) = self.network.accept(&message, self.nodes[to].is_up(), &mut self.cx) {
            return self.network.hold_or_drop(message, why, &mut self.cx);
        }
        let carried = Carried { id: message.id, changed: message.flags & MessageInTransit::CHANGED != 0 };
        let input = Input::Receive {
            from: NodeId(message.from),
            kind: Kind(message.kind),
            group: GroupId(message.group),
            frame: message.frame,
        };
        self.arrive_inlined(to, input, carried, scene);
    }

    #[inline(never)]
    fn check_timer(&mut self, endpoint: usize, slot: u16, incarnation: u32, scene: &mut dyn Scene) {
        if let Some(client) = endpoint.checked_sub(self.nodes.count()) {
            self.clients.check_timer(client, slot, scene, &mut self.network, &mut self.cx);
        } else if let Some((id, generation)) =
            self.nodes[endpoint].check_timer(slot, incarnation, &mut self.cx)
        {
            let carried = Carried { id: u64::from(generation), changed: false };
            self.cx.storms.prompted(endpoint);
            if let Some(storm) = self.cx.storms.count_input() {
                self.cx.fail(FailureName::Storm, None, storm);
            }
            self.arrive(endpoint, Input::Timer { id }, carried, scene);
        }
    }

    #[inline(never)]
    fn stream_arrives(&mut self, id: u64, connection: u64, payload: StreamPayload, scene: &mut dyn Scene) {
        let World { clients, nodes, network, cx, .. } = self;
        if let Some((n, input)) = clients.stream_arrives(id, connection, payload, scene, nodes, network, cx) {
            self.cx.storms.prompted(n);
            self.arrive(n, input, Carried { id, changed: false }, scene);
        }
    }

    #[inline(never)]
    fn storage_event(&mut self, s: u32, generation: u32, milestone: Milestone, scene: &mut dyn Scene) {
        if let Some(finished) =
            self.storage.on_event(s, generation, milestone, scene, &self.nodes, &mut self.cx)
        {
            self.completed(finished, scene);
        } else if let Some(n) = self.storage.bus_error(s) {
            self.cx.effects.count(Effect::BusError);
            self.crash(n, Loss::Process, Some(RESTART_AFTER_BUS_ERROR), 0, scene);
        }
    }

    #[inline(never)]
    fn completed(&mut self, finished: FinishedOperation, scene: &mut dyn Scene) {
        let FinishedOperation { node, op, result, hash } = finished;
        if self.nodes[node].is_up() {
            self.arrive(node, Input::Completed { op, result }, Carried { id: hash, changed: false }, scene);
        }
    }

    #[inline(never)]
    fn remote_event(&mut self, event: RemoteEvent, scene: &mut dyn Scene) {
        let World { rdma, nodes, network, storage, cx, .. } = self;
        if let Some((n, input)) = rdma.on_event(event, &mut RdmaEnds { nodes, network, storage }, cx) {
            self.arrive(n, input, Carried::default(), scene);
        }
    }
}
