//! What a scenario provides to a world: processes, clients, and checks.

mod client;
mod damage;
mod observation;

use crate::context::storms::StormThreshold;
use crate::costs::NodeTraffic;
use crate::evidence::Evidence;
use crate::failure::{FailureRecord, RejectedRequest};
use crate::host::ProcessHost;
use crate::otlp::ExportDecoder;
use crate::schedule::Fault;
use crate::strike::PlannedStrike;
use crate::strike::operator::OperatorWork;
use seedfast_boundary::{
    DeviceId, Geometry, Incarnation, Instant, NodeId, ObservationKind, PeerSet, Process,
};
use std::collections::BTreeMap;
use std::rc::Rc;

pub use crate::scenario::Scenario;
pub use client::{ClientId, ClientInput, ClientOutbox, ClientOutput};
pub use damage::{Damage, DamageKind};
pub use observation::{Devices, Seen};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's number as in `docs/internals/paxos.md` (`I1`), or `panic`, `livelock`, `storage`, `I19`, ...
    pub invariant: String,
    /// What was seen, in one sentence.
    pub what: String,
}

impl Violation {
    /// The invariant of a run in which a process reached a source of nondeterminism. Like two runs that differ, it
    /// outranks every other result.
    pub const NONDETERMINISM: &'static str = "nondeterminism";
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

/// The processes, the clients and the checks of one run. One object drives all clients and receives all observations,
/// so that there is no hidden shared state.
///
/// Only [`process`](Self::process) is required. A scene that wraps another has to forward each method that the inner
/// scene implements.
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

    /// Returns the devices that a canary puts in the place of those of a node that is about to start.
    #[doc(hidden)]
    fn sabotaged_devices(&mut self, _node: NodeId) -> Option<Formatted> {
        None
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

    /// Checks an observation. Probes ([`ObservationKind::PROBE`]) are counted by the world and not passed on.
    ///
    /// # Errors
    /// The invariant that the observation violates.
    fn observe(&mut self, _seen: Seen<'_>) -> Result<(), Violation> {
        Ok(())
    }

    /// Whether [`before_turn`](Self::before_turn) is to be called.
    fn needs_time_of_turns(&self) -> bool {
        false
    }

    /// Reports the true time, for a scene that judges within the next turn.
    fn before_turn(&mut self, _at: Instant) {}

    /// Returns the host within which the world creates the processes and runs their turns, if the scene has one.
    fn process_host(&self) -> Option<Rc<dyn ProcessHost>> {
        None
    }

    /// Checks the state after a turn of a process. Called only if [`checks_every_turn`](Self::checks_every_turn)
    /// returns true.
    ///
    /// # Errors
    /// The invariant that is violated.
    fn after_turn(&mut self, _node: NodeId, _process: &dyn Process) -> Result<(), Violation> {
        Ok(())
    }

    /// Whether [`after_turn`](Self::after_turn) is to be called.
    fn checks_every_turn(&self) -> bool {
        false
    }

    /// Reports that a node started its incarnation `_incarnation` or went down.
    fn lifecycle(&mut self, _at: Instant, _node: NodeId, _incarnation: Incarnation, _up: bool) {}

    /// Reports that a node lost its power, whether or not a process was running on it.
    fn power_lost(&mut self, _node: NodeId) {}

    /// Reports that the fault `DiskFull` has begun on a device, or has ended if `_is` is false.
    fn disk_full(&mut self, _node: NodeId, _device: DeviceId, _is: bool) {}

    /// Whether processes use the number of a storage operation again, as [`Wal`](seedfast_boundary::wal::Wal) does. The
    /// draws of an operation then also depend on how many its incarnation has submitted before. By default, equal numbers
    /// have equal durations and failures, on which stored plans rely.
    fn reuses_operation_numbers(&self) -> bool {
        false
    }

    /// Reports that the run [branches](crate::draw::Branch). A scene that draws random numbers on behalf of a node
    /// takes the later ones from `_entropy`, so that `seedfast why` can find the draw that decided a failure.
    fn redraw(&mut self, _node: NodeId, _entropy: &[u8; 32]) {}

    /// Reports that the `Heal` fault struck; the liveness bound counts from this time.
    fn healed(&mut self, _at: Instant) {}

    /// Returns a later time at which to ask again, if the heal that is due at `_at` has to wait.
    fn postpone_heal(&mut self, _at: Instant) -> Option<Instant> {
        None
    }

    /// Returns a further time for [`clocks_settled`](Self::clocks_settled), right after the heal.
    fn end_of_backoff(&self) -> Option<Instant> {
        None
    }

    /// Returns the nanoseconds that every message between two nodes takes beyond what the schedule says.
    fn link_latency(&self, _from: NodeId, _to: NodeId) -> u64 {
        0
    }

    /// Whether the heal and quiet stretches undo the offsets and steps of wall clocks.
    fn undoes_clock_steps(&self) -> bool {
        false
    }

    /// Reports that the steps of wall clocks were undone. A deadline that was computed before can be late by `_spread`
    /// nanoseconds.
    fn clock_steps_undone(&mut self, _at: Instant, _spread: u64) {}

    /// Reports that a spread other than 0 has passed since [`clock_steps_undone`](Self::clock_steps_undone).
    fn clocks_settled(&mut self, _at: Instant) {}

    /// Returns the time until which the run continues, when it has reached its end at `_at` with events left.
    fn later_end(&mut self, _at: Instant) -> Option<Instant> {
        None
    }

    /// Reports that the impairment of a node began, or ended if `_is` is false. While it lasts, the other nodes have
    /// to serve without that node, and the node need not keep up.
    fn impaired(&mut self, _at: Instant, _node: NodeId, _is: bool) {}

    /// Chooses the node for a strike whose time has come. With `None`, the scene drops it, or keeps its number for
    /// [`due_strike`](Self::due_strike).
    fn aim(&mut self, _at: Instant, _number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        Some(NodeId(strike.node))
    }

    /// Releases a strike that was held back. Called whenever [`progress`](Self::progress) is.
    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        None
    }

    /// Returns a rare branch that the last turn has taken, with its number if the schedule lists it.
    #[doc(hidden)]
    fn take_branch(&mut self) -> Option<(Option<u32>, PlannedStrike)> {
        None
    }

    /// Returns the nodes that need a turn because of state that they share outside the network. Each soon gets the timer
    /// `u16::MAX`. Called after a crash, and whenever [`after_turn`](Self::after_turn) is.
    fn take_woken(&mut self) -> PeerSet {
        PeerSet::EMPTY
    }

    /// Returns a node that has to lose power now, because a node with which it shares state has. It restarts at once.
    /// Called whenever [`take_woken`](Self::take_woken) is.
    fn next_unpowered(&mut self) -> Option<NodeId> {
        None
    }

    /// Returns true once after a process has asked for all faults to end, as they do for a quiet stretch.
    fn take_quiet_request(&mut self) -> bool {
        false
    }

    /// Announces a fault, and returns whether it strikes. The heal and the actions of operators always do.
    fn begin_fault(&mut self, _at: Instant) -> bool {
        true
    }

    /// Whether a fault that is due keeps within the scene's assumptions. Otherwise it has no effect, and is not traced.
    fn tolerates(&mut self, _fault: &Fault) -> bool {
        true
    }

    /// Whether a node must not start now, not even at the beginning or at the heal.
    fn is_switched_off(&self, _node: NodeId) -> bool {
        false
    }

    /// Returns what follows from the operator's step, restart or wipe that the scene has just tolerated.
    fn take_operator_work(&mut self) -> OperatorWork {
        OperatorWork::default()
    }

    /// Reports that a strike is about to be executed, or sent to the process of its node.
    fn struck(&mut self, _at: Instant, _strike: &PlannedStrike) {}

    /// The node that [`Target::Focus`](crate::schedule::Target::Focus) currently refers to.
    fn focus(&self) -> Option<NodeId> {
        None
    }

    /// Whether the run should continue. Called after every event in which an observation was made or a client took a
    /// turn.
    fn progress(&self) -> Progress {
        Progress::Continue
    }

    /// Returns when messages that multiply fail the run, if they ever do.
    fn storm_threshold(&self) -> Option<StormThreshold> {
        None
    }

    /// Reports what the nodes have sent and synced, right before [`finish`](Self::finish).
    fn traffic_counted(&mut self, _traffic: NodeTraffic) {}

    /// Runs the final check, when the run is over at true time `at`.
    ///
    /// # Errors
    /// The invariant that is violated.
    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        Ok(())
    }

    /// Returns the record of the first violation that the scene has reported, and those of what it found with it.
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        Vec::new()
    }

    /// Returns the first request whose response was rejected, if the records of failures name no operations.
    fn rejected_request(&self) -> Option<RejectedRequest> {
        None
    }

    /// Returns lines for the report of any failure, including a panic. Each begins with a line break.
    fn failure_context(&self) -> String {
        String::new()
    }

    /// Returns why the run that has ended has no verdict, such as the loss of a program that the scene needs.
    fn refusal(&self) -> Option<String> {
        None
    }

    /// Describes an observation that is a step of the algorithm, for timelines and printed traces. It is called on a
    /// scene that has not run.
    fn describe_step(&self, _kind: ObservationKind, _bytes: &[u8]) -> Option<String> {
        None
    }

    /// Returns what pairs the responses of this run with their requests. It is called on a scene that has not run.
    #[doc(hidden)]
    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        None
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

    /// The protocol trace, one JSON object per line. Collected only if [`collect_events`](Self::collect_events) was
    /// called before the run.
    fn events(&self) -> String {
        String::new()
    }

    /// Makes the scene collect its protocol trace.
    fn collect_events(&mut self) {}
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
