//! Executes [strikes](crate::strike), of which the scene chooses the node and the moment.
//!
//! A strike is one event of the trace, with its number in the schedule, at the time at which it takes effect.

use super::World;
use crate::context::QueuedEvent;
use crate::scene::Scene;
use crate::schedule::{Fault, Loss};
use crate::strike::{PlannedStrike, StrikeEffect};
use seedfast_boundary::NodeId;

impl World {
    /// Offers a strike whose time has come to the scene.
    pub(super) fn aim(&mut self, number: u32, strike: &PlannedStrike, scene: &mut dyn Scene) {
        // A command that an action starts may ask for a quiet stretch.
        self.faults.polls_scene |= matches!(strike.effect, StrikeEffect::Action { .. });
        match scene.aim(self.cx.instant(), number, strike) {
            Some(node) => self.execute_strike(number, node, scene),
            None => self.faults.polls_scene = true,
        }
    }

    /// Takes the strikes that the scene has held back until now, and its request for a quiet stretch.
    #[cold]
    pub(super) fn release_strikes(&mut self, scene: &mut dyn Scene) {
        if !self.has_ended() && scene.take_quiet_request() {
            self.end_faults(scene);
            self.start_all(scene);
        }
        while !self.has_ended()
            && let Some((number, node)) = scene.due_strike()
        {
            let moment = PlannedStrike::of(self.faults.get(number)).and_then(|strike| strike.moment);
            match moment.map_or(0, |moment| moment.delay) {
                0 => self.execute_strike(number, node, scene),
                delay => {
                    let event =
                        QueuedEvent::DelayedStrike { number, node: node.0, heals: self.faults.heals() };
                    self.cx.timeline.push(self.cx.now().saturating_add(delay), event);
                }
            }
        }
    }

    #[cold]
    pub(super) fn execute_strike(&mut self, number: u32, node: NodeId, scene: &mut dyn Scene) {
        let Some(strike) = PlannedStrike::of(self.faults.get(number)) else { return };
        let strike = strike.aimed_at(node.0);
        let is_fault = !matches!(strike.effect, StrikeEffect::Action { .. } | StrikeEffect::Quiet { .. });
        if (is_fault && !scene.begin_fault(self.cx.instant())) || !scene.admits(&strike) {
            return;
        }
        let target = if matches!(strike.effect, StrikeEffect::Quiet { .. }) { 255 } else { node.0 };
        self.cx.trace.fault(self.cx.now(), number, target, &strike.sentence(&[], &Fault::to_string));
        scene.struck(self.cx.instant(), &strike);
        match &strike.effect {
            StrikeEffect::Faults(faults) => {
                faults.iter().for_each(|fault| self.execute_fault(number, fault.clone(), scene));
            }
            StrikeEffect::Split { .. } | StrikeEffect::Ring { .. } => {
                for cut in strike.effect.world_faults() {
                    self.faults.begin(number, 0, cut, &mut self.cx);
                }
                self.network.apply_faults(&self.faults, &mut self.cx);
            }
            StrikeEffect::Quiet { .. } => {
                self.end_faults(scene);
                self.start_all(scene);
            }
            StrikeEffect::Wipe { lasts } => {
                self.crash(node.0.into(), Loss::Power, Some(*lasts), 0, scene);
                self.storage.replace_devices(node.0.into(), scene, &mut self.cx);
            }
            _ => self.execute_fault(number, strike.fault(), scene),
        }
    }
}
