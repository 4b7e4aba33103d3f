//! How a scene adapts the schedule to the run: where and when faults are injected, and when they and the run end.

use super::Scene;
use crate::schedule::{Fault, Nanos};
use crate::strike::PlannedStrike;
use crate::strike::operator::OperatorWork;
use seedfast_boundary::{Instant, NodeId};

/// Decides what a schedule leaves open until the run. [`Scene::steering`] returns it.
pub trait ScheduleSteering {
    /// Chooses the node for a strike whose time has come. With `None`, the scene drops it, or keeps its number for
    /// [`due_strike`](Self::due_strike).
    fn aim(&mut self, _at: Instant, _number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        Some(NodeId(strike.node))
    }

    /// Releases a strike that was held back. Called whenever [`Scene::progress`] is.
    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        None
    }

    /// Whether a fault that is due keeps within the scene's assumptions. Otherwise it has no effect, and is not traced.
    fn tolerates(&mut self, _fault: &Fault) -> bool {
        true
    }

    /// Reports that a strike is about to be executed, or sent to the process of its node.
    fn struck(&mut self, _at: Instant, _strike: &PlannedStrike) {}

    /// Returns what follows from the operator's step, restart or wipe that the scene has just tolerated.
    fn take_operator_work(&mut self) -> OperatorWork {
        OperatorWork::default()
    }

    /// Returns a rare branch that the last turn has taken, with its number if the schedule lists it.
    #[doc(hidden)]
    fn take_branch(&mut self) -> Option<(Option<u32>, PlannedStrike)> {
        None
    }

    /// Returns the time until which the run continues, when it has reached its end at `_at` with events left.
    fn later_end(&mut self, _at: Instant) -> Option<Instant> {
        None
    }

    /// Returns the hooks with which the scene times the heal and the quiet stretches.
    fn heal_timing(&mut self) -> Option<&mut dyn HealTiming> {
        None
    }
}

/// Times the periods without faults, for processes whose recovery has no fixed bound.
///
/// For a scene that has these hooks, the heal and the quiet stretches also undo the offsets and steps of wall clocks.
pub trait HealTiming {
    /// Announces a fault, and returns whether it is injected. The heal and the actions of operators always are.
    fn begin_fault(&mut self, at: Instant) -> bool;

    /// Returns true once after a process has asked for all faults to end, as they do for a quiet stretch.
    fn take_quiet_request(&mut self) -> bool;

    /// Returns a later time at which to ask again, if the heal that is due at `at` has to wait.
    fn postpone_heal(&mut self, at: Instant) -> Option<Instant>;

    /// Returns a further time for [`clocks_settled`](Self::clocks_settled), right after the heal.
    fn end_of_backoff(&self) -> Option<Instant>;

    /// Reports that the steps of wall clocks were undone. A deadline that was computed before can be late by `spread`.
    fn clock_steps_undone(&mut self, at: Instant, spread: Nanos);

    /// Reports that a spread other than 0 has passed since [`clock_steps_undone`](Self::clock_steps_undone).
    fn clocks_settled(&mut self, at: Instant);
}

/// Returns the timing of the heal, if the scene has one.
pub(crate) fn heal_timing(scene: &mut dyn Scene) -> Option<&mut dyn HealTiming> {
    scene.steering()?.heal_timing()
}
