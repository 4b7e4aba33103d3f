//! What a scenario provides to a world: processes, clients, and checks.

mod client;
mod damage;
mod forward;
mod kernels;
mod observation;
mod report;
mod starts;
mod steering;

use crate::context::storms::StormThreshold;
use crate::evidence::Evidence;
use crate::schedule::Nanos;
use seedfast_boundary::{Geometry, Incarnation, Instant, NodeId, Process};
use std::collections::BTreeMap;

pub use crate::scenario::Scenario;
pub use client::{ClientId, ClientInput, ClientOutbox, ClientOutput};
pub use damage::{Damage, DamageKind};
pub use kernels::NodeKernels;
pub use observation::{Devices, Seen};
pub use report::SceneReport;
pub use starts::NodeStarts;
pub(crate) use steering::heal_timing;
pub use steering::{HealTiming, ScheduleSteering};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The printed name of the check, such as `I1` or `panic`. A scene may choose any: the engine never takes it for one
    /// of its own.
    pub invariant: String,
    /// What was seen, in one sentence. A scene can end it with ` [rule NAME]`, which makes that rule a kind of its own.
    pub what: String,
}

/// Whether a run should continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The scenario has not yet seen everything that it waits for.
    Continue,
    /// The scenario has seen everything that it waits for; the run may end before the schedule does.
    Done,
}

/// Devices and their contents after formatting: byte strings at their offsets, with zeros between them.
pub type Formatted = Vec<(Geometry, Vec<(u64, Vec<u8>)>)>;

/// What a scene requires of the world throughout a run. Build it with `..SceneOptions::default()`.
#[derive(Clone, Debug, Default)]
pub struct SceneOptions {
    /// Whether the world calls [`Scene::before_turn`].
    pub needs_time_of_turns: bool,
    /// Whether the world calls [`Scene::after_turn`].
    pub checks_every_turn: bool,
    /// The threshold at which messages that multiply fail the run. With `None` they never do.
    pub storm_threshold: Option<StormThreshold>,
    /// The time that every message takes in addition to the schedule's latency, by the numbers of sender and receiver.
    pub link_latencies: BTreeMap<(u8, u8), Nanos>,
}

/// The processes, the clients and the checks of one run. One object drives all clients and receives all observations,
/// so that there is no hidden shared state.
///
/// Only [`process`](Self::process) is required. The hooks that only some scenes need are in four small traits, which
/// [`steering`](Self::steering), [`kernels`](Self::kernels), [`starts`](Self::starts) and [`report`](Self::report)
/// return. A scene that implements one returns `Some(self)` from that method, throughout the run.
/// A scene that wraps another has to forward all that the inner one implements, also [`options`](Self::options) and these four.
pub trait Scene {
    /// Creates a process for `node`: for its first incarnation and for every later one.
    fn process(&mut self, node: NodeId) -> Box<dyn Process>;

    /// Returns the devices of `node` and their formatted contents (sparse: offset and bytes). Called once, at the
    /// beginning.
    fn devices(&mut self, _node: NodeId) -> Formatted {
        Vec::new()
    }

    /// Returns the devices that replace the `lost` ones of `node`, and their contents: by default empty ones of the
    /// same geometry.
    fn replacement_devices(&mut self, _node: NodeId, lost: &[Geometry]) -> Formatted {
        lost.iter().map(|geometry| (*geometry, Vec::new())).collect()
    }

    /// Whether this damage may strike. A scene refuses damage that would destroy the last good copy of something, or
    /// that no process could ever detect. Not called under [`Atlas::Off`](crate::Atlas::Off). Under
    /// [`Atlas::Minority`](crate::Atlas::Minority) it is called only after the world has made sure that only a
    /// minority of the nodes is struck. It is called again when a write that was refused as the newest has been
    /// followed by others.
    fn may_damage(&self, _damage: &Damage<'_>) -> bool {
        true
    }

    /// Runs one turn of a client at true time `now`.
    fn client(&mut self, _client: ClientId, _now: Instant, _input: ClientInput, _out: &mut dyn ClientOutbox) {
    }

    /// Checks an observation. [Probes](seedfast_boundary::ObservationKind::PROBE) are counted by the world and not
    /// passed on.
    ///
    /// # Errors
    /// The invariant that the observation violates.
    fn observe(&mut self, _seen: Seen<'_>) -> Result<(), Violation> {
        Ok(())
    }

    /// Reports the true time, for a scene that judges within the next turn. Called only with
    /// [`SceneOptions::needs_time_of_turns`].
    fn before_turn(&mut self, _at: Instant) {}

    /// Checks the state after a turn of a process. Called only with [`SceneOptions::checks_every_turn`].
    ///
    /// # Errors
    /// The invariant that is violated.
    fn after_turn(&mut self, _node: NodeId, _process: &dyn Process) -> Result<(), Violation> {
        Ok(())
    }

    /// Reports that a node started its incarnation `_incarnation` or went down.
    fn lifecycle(&mut self, _at: Instant, _node: NodeId, _incarnation: Incarnation, _up: bool) {}

    /// Reports that a node lost its power, whether or not a process was running on it.
    fn power_lost(&mut self, _node: NodeId) {}

    /// Whether processes use the number of a storage operation again, as [`Wal`](seedfast_boundary::wal::Wal) does. The
    /// draws of an operation then also depend on how many its incarnation has submitted before. By default, equal numbers
    /// have equal durations and failures.
    fn reuses_operation_numbers(&self) -> bool {
        false
    }

    /// Reports that the `Heal` fault struck; the liveness bound counts from this time.
    fn healed(&mut self, _at: Instant) {}

    /// Reports that the impairment of a node began, or ended if `_is` is false. While it lasts, the other nodes have
    /// to serve without that node, and the node need not keep up.
    fn impaired(&mut self, _at: Instant, _node: NodeId, _is: bool) {}

    /// The node that [`Target::Focus`](crate::schedule::Target::Focus) currently refers to.
    fn focus(&self) -> Option<NodeId> {
        None
    }

    /// Whether the run should continue. Called after every event in which an observation was made or a client took a
    /// turn.
    fn progress(&self) -> Progress {
        Progress::Continue
    }

    /// Runs the final check, when the run is over at true time `at`.
    ///
    /// # Errors
    /// The invariant that is violated.
    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        Ok(())
    }

    /// Counts of the scene's own effects by name, which are added to the histogram in the summary.
    fn effects(&self) -> BTreeMap<&'static str, u64> {
        BTreeMap::new()
    }

    /// Reports what the judges examined, and what makes a pass doubtful. Called once, when the run has ended at true
    /// time `_at`: after [`finish`](Self::finish), or after a violation.
    fn evidence(&self, _at: Instant, _evidence: &mut Evidence) {}

    /// The client history in Jepsen's format, one JSON object per line (DESIGN section 7).
    fn history(&self) -> String {
        String::new()
    }

    /// Returns what the scene requires of the world. Called once, at the beginning.
    fn options(&self) -> SceneOptions {
        SceneOptions::default()
    }

    /// Returns the hooks with which the scene adapts the schedule to the run. Without them, it is executed as planned.
    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        None
    }

    /// Returns the kernels of the nodes, if the scene keeps state for them outside their processes.
    fn kernels(&mut self) -> Option<&mut dyn NodeKernels> {
        None
    }

    /// Returns the hooks with which the scene controls the starts of processes.
    fn starts(&mut self) -> Option<&mut dyn NodeStarts> {
        None
    }

    /// Returns the details that the scene adds to reports and exports.
    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        None
    }
}

/// A place in the code of a process that a campaign should reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Probe {
    /// The name that the process passes to [`Outbox::sometimes`](seedfast_boundary::Outbox::sometimes). Traces contain it,
    /// so it stays the same when the explanation is improved.
    pub name: &'static str,
    /// What it means that the place was reached.
    pub meaning: &'static str,
}
