//! Executes [strikes](crate::strike), of which the scene chooses the node and the moment.
//!
//! A strike is one event of the trace, with its number in the schedule, at the time at which it takes effect.

use super::World;
use crate::context::QueuedEvent;
use crate::network::LateDelivery;
use crate::plan::description::{FaultCategory, FaultDescription, FaultRecord};
use crate::scene::{ClientOutput, Scene, heal_timing};
use crate::schedule::{Fault, Loss, Nanos, Target};
use crate::strike::operator::{OperatorStep, OperatorVerb, OperatorWork};
use crate::strike::sentence::{AT_DEADLINE, traced_sentence};
use crate::strike::{PlannedStrike, StrikeEffect, StrikeMoment, links};
use crate::trace::codec::commands::strike_command;
use crate::triggers::AwaitedClass;
use seedfast_boundary::NodeId;

/// Whether a fault keeps within the assumptions of the scene.
pub(super) fn tolerates(scene: &mut dyn Scene, fault: &Fault) -> bool {
    scene.steering().is_none_or(|steering| steering.tolerates(fault))
}

fn take_operator_work(scene: &mut dyn Scene) -> OperatorWork {
    scene.steering().map(|steering| steering.take_operator_work()).unwrap_or_default()
}

impl World {
    /// Announces a fault to the scene, and returns whether it may begin now.
    pub(super) fn announce_fault(&self, scene: &mut dyn Scene) -> bool {
        heal_timing(scene).is_none_or(|timing| timing.begin_fault(self.cx.instant()))
    }

    /// Offers a strike whose time has come to the scene.
    pub(super) fn aim(&mut self, number: u32, strike: &PlannedStrike, scene: &mut dyn Scene) {
        if let Some(StrikeMoment { class: Some(class), delay, wait_max, .. }) = strike.moment {
            if let Some(wait) = wait_max {
                self.cx
                    .timeline
                    .push(self.cx.now().saturating_add(wait), QueuedEvent::StrikeDeadline(number));
            }
            return self.triggers.awaited.push(AwaitedClass {
                number,
                node: strike.node.into(),
                class,
                delay,
            });
        }
        // A command that an action starts may ask for a quiet stretch.
        self.faults.polls_scene |= matches!(strike.effect, StrikeEffect::Action { .. });
        let node = match scene.steering() {
            Some(steering) => steering.aim(self.cx.instant(), number, strike),
            None => Some(NodeId(strike.node)),
        };
        match node {
            Some(node) => self.execute_strike(number, node, scene),
            None => self.faults.polls_scene = true,
        }
    }

    /// Takes the strikes that the scene has held back until now, and its request for a quiet stretch.
    #[cold]
    pub(super) fn release_strikes(&mut self, scene: &mut dyn Scene) {
        if self.rules.has_heal_timing
            && !self.has_ended()
            && heal_timing(scene).is_some_and(|timing| timing.take_quiet_request())
        {
            self.end_faults(scene);
            self.start_all(scene);
        }
        while !self.has_ended()
            && let Some((number, node)) = scene.steering().and_then(|steering| steering.due_strike())
        {
            let moment = self.faults.get(number).strike().and_then(|strike| strike.moment.as_ref());
            match moment.map_or(0, |moment| moment.delay) {
                0 => self.execute_strike(number, node, scene),
                delay => self.queue_strike(number, node.0, delay),
            }
        }
    }

    #[cold]
    pub(super) fn execute_strike(&mut self, number: u32, node: NodeId, scene: &mut dyn Scene) {
        let is_overdue = self.triggers.awaited.extract_if(.., |own| own.number == number).count() > 0;
        let fired = self.triggers.take_fired(number);
        let is_fired = fired.is_some();
        let is_outage = fired.as_ref().is_some_and(|fired| fired.is_outage);
        let Some(strike) = self.faults.get(number).strike() else { return };
        let strike = strike.clone().aimed_at(node.0);
        let description = FaultDescription::of_effect(&strike.effect);
        let is_fault = match description.category {
            FaultCategory::Disturbance | FaultCategory::Byzantine => true,
            FaultCategory::Operator | FaultCategory::Heal => false,
        };
        if (is_fault && !self.announce_fault(scene)) || !tolerates(scene, &strike.clone().into()) {
            return;
        }
        if is_outage {
            self.replace_outage(number, scene);
        }
        let text = if is_fired {
            // No plan has this strike, so the trace needs all of it.
            strike_command(&strike)
        } else if is_overdue {
            traced_sentence(&PlannedStrike { moment: None, ..strike.clone() }) + AT_DEADLINE
        } else {
            traced_sentence(&strike)
        };
        self.record_fault(description.record, number, node.0, &text);
        if let Some(steering) = scene.steering() {
            steering.struck(self.cx.instant(), &strike);
        }
        match &strike.effect {
            StrikeEffect::Faults(_) => {
                strike.effect.parts().into_iter().for_each(|part| self.execute_fault(number, part, scene));
            }
            StrikeEffect::Split { sides, lasts } => {
                self.begin_link_faults(number, links::split(sides, *lasts))
            }
            StrikeEffect::Ring { order, lasts } => self.begin_link_faults(number, links::ring(order, *lasts)),
            StrikeEffect::Hold { sides, lasts } => self.begin_link_faults(number, links::hold(sides, *lasts)),
            StrikeEffect::Quiet { .. } => {
                self.end_faults(scene);
                self.start_all(scene);
            }
            StrikeEffect::Wipe { lasts } => {
                self.crash(node.0.into(), Loss::Power, Some(*lasts), 0, scene);
                self.storage.replace_devices(node.0.into(), scene, &mut self.cx);
                self.assist_operator(take_operator_work(scene), *lasts);
            }
            StrikeEffect::Operator(step) if step.is_restart() => self.restart_for_operator(node, step, scene),
            StrikeEffect::Operator(step) => {
                if step.does == OperatorVerb::SwitchOff {
                    step.nodes
                        .iter()
                        .for_each(|&node| self.crash(node.into(), Loss::Process, None, 0, scene));
                }
                self.assist_operator(take_operator_work(scene), step.delay.unwrap_or_default());
            }
            StrikeEffect::Upgrade { lasts, .. } => {
                self.crash(node.0.into(), Loss::Process, Some(*lasts), 0, scene)
            }
            &StrikeEffect::Stall { lasts, is_isolated } => {
                self.faults.begin_stall(number, node.0, lasts, &mut self.cx);
                self.storage.apply_faults(node.0.into(), &self.faults, scene, &mut self.cx);
                if is_isolated {
                    let cut = Fault::Isolate { target: Target::Node(node.0), clients_too: false, lasts };
                    self.execute_fault(number, cut, scene);
                }
            }
            &StrikeEffect::Late { messages, delay, lasts } => {
                self.network.set_late(LateDelivery {
                    messages,
                    delay,
                    until: self.cx.now().saturating_add(lasts),
                });
            }
            StrikeEffect::Directed(step) => self.execute_step(number, node, step, scene),
            StrikeEffect::Byzantine => self.cx.byzantine = self.cx.byzantine.with(node),
            // The scene executes these.
            StrikeEffect::Lie(_) | StrikeEffect::Branch { .. } => {}
            // A rule is armed with its limits when the run begins.
            StrikeEffect::Triggers(_) => {}
            // The kernel of a program executes these.
            StrikeEffect::Action { .. }
            | StrikeEffect::Kill { .. }
            | StrikeEffect::File { .. }
            | StrikeEffect::Reset { .. }
            | StrikeEffect::SlowThreads { .. } => self.execute_fault(number, strike.into(), scene),
        }
    }

    /// Records the rare branches that the last turn has taken, as if triggers had fired those that the plan lacks.
    #[cold]
    pub(super) fn record_branches(&mut self, scene: &mut dyn Scene) {
        let Some(steering) = scene.steering() else { return };
        while let Some((listed, strike)) = steering.take_branch() {
            let (number, text) = match listed {
                Some(number) => (number, traced_sentence(&strike)),
                None => (self.faults.add(strike.clone().into()), strike_command(&strike)),
            };
            self.record_fault(FaultRecord::OfNode, number, strike.node, &text);
        }
    }

    fn begin_link_faults(&mut self, number: u32, faults: Vec<Fault>) {
        for fault in faults {
            self.faults.begin(number, 0, fault, &mut self.cx);
        }
        self.network.apply_faults(&mut self.faults, &mut self.cx);
    }

    /// A node that is down stays down, and has the change when it starts.
    fn restart_for_operator(&mut self, node: NodeId, step: &OperatorStep, scene: &mut dyn Scene) {
        let n = usize::from(node.0);
        if self.nodes[n].is_up() {
            self.crash(n, Loss::Process, Some(step.delay.unwrap_or_default()), 0, scene);
        }
        if let Some(copy) = take_operator_work(scene).copies
            && let Some(grown) = copy(self.storage.view(n))
        {
            self.storage.exchange_devices(n, self.nodes[n].incarnation(), &grown, &mut self.cx);
        }
    }

    fn assist_operator(&mut self, work: OperatorWork, delay: Nanos) {
        for node in work.starts.iter() {
            let start = QueuedEvent::Restart { node: node.0, incarnation: self.incarnation(node).0 };
            self.cx.timeline.push(self.cx.now().saturating_add(delay), start);
        }
        if let Some((client, id)) = work.wakes {
            let timer = ClientOutput::Timer { id, at: Some(self.cx.instant()) };
            self.clients.execute(client.0.into(), timer, &mut self.network, &mut self.cx);
        }
    }
}
