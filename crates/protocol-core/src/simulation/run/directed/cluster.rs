//! What a script does with time, links and nodes.

use super::messages::HoldRule;
use crate::definition::ProtocolDefinition;
use crate::simulation::run::cluster_state::ClusterState;
use crate::simulation::run::nodes::RunningNodes;
use crate::simulation::statements::nanos;
use seedfast_boundary::{Instant, NodeId, PeerSet, TimerId};
use seedfast_harness::sampler::SECOND;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, DirectedStep, Fault, LiveRun, Loss, Nanos, Target};
use seedfast_typed::{TypedProcess, TypedService};
use std::any::type_name;
use std::cell::{Cell, Ref};
use std::fmt::{self, Display};
use std::panic::{Location, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

/// Maximum simulated time of a script. A plan ends within a year, which has to include the recovery.
const MAX_DAYS: u64 = 300;
const MAX_TIME: Nanos = MAX_DAYS * 24 * 3600 * SECOND;

/// A [`NodeId`] or its number.
pub trait IntoNodeId {
    /// Returns the id.
    fn into_node_id(self) -> NodeId;
}

impl IntoNodeId for NodeId {
    fn into_node_id(self) -> NodeId {
        self
    }
}

impl IntoNodeId for u8 {
    fn into_node_id(self) -> NodeId {
        NodeId(self)
    }
}

/// The cluster of a directed test (`Protocol::directed`).
///
/// Time passes only while a method waits, except that each action takes a nanosecond. A method ends the test if a judge
/// fails meanwhile, if it waits in vain, or if its action is impossible.
///
/// A fault beyond the protocol's limits is refused. On an ordered link, later messages wait behind a held one, and a
/// discarded one is resent. The script is also the operator, so it changes the members with `call`. It runs outside the
/// simulation, so a method of a node that it calls gets real randomness and clocks.
pub struct DirectedCluster<S: TypedService> {
    pub(super) run: LiveRun,
    pub(super) nodes: Rc<RunningNodes>,
    pub(super) size: u8,
    pub(super) definition: ProtocolDefinition,
    pub(super) timeout: Nanos,
    pub(super) holds: Vec<HoldRule<S::Message>>,
    /// The receiver and the text of each request. Its sequence number follows from its index.
    pub(super) requests: Vec<(NodeId, String)>,
    /// The node that completed the last call.
    pub(super) server: Option<NodeId>,
    /// What is wrong with the script itself, for which no report of the run is needed.
    pub(super) mistake: Cell<Option<String>>,
}

impl<S: TypedService> fmt::Debug for DirectedCluster<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectedCluster")
            .field("now", &self.now())
            .field("nodes", &self.size)
            .finish_non_exhaustive()
    }
}

pub(super) fn step(node: NodeId, step: DirectedStep) -> Fault {
    PlannedStrike::new(node.0, StrikeEffect::Directed(step)).into()
}

fn crash_of(node: NodeId, loss: Loss) -> Fault {
    Fault::Crash { target: Target::Node(node.0), loss, cut: Cut::Now, restart_after: None }
}

impl<S: TypedService> DirectedCluster<S> {
    /// Returns the true time.
    pub fn now(&self) -> Instant {
        self.run.world().now()
    }

    /// Lets simulated time pass.
    #[track_caller]
    pub fn run_for(&mut self, time: impl Into<Duration>) {
        let end = self.now().as_nanos() + nanos(time);
        if end > MAX_TIME {
            self.refuse(format!("a directed test lasts at most {MAX_DAYS} days: run it for less time"));
        }
        self.poll(end, &mut |_| false);
    }

    /// Runs until a condition holds. It is checked whenever all events of an instant have happened.
    #[track_caller]
    pub fn run_until(&mut self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let is_reached = self.poll(self.deadline(), &mut holds);
        assert!(is_reached, "the test waited {:?} in vain until {what}", Duration::from_nanos(self.timeout));
    }

    /// Runs until a node meets a condition, and returns the first that does.
    #[track_caller]
    pub fn run_until_node<T: TypedProcess + 'static>(
        &mut self,
        what: &str,
        mut holds: impl FnMut(&T) -> bool,
    ) -> NodeId {
        let mut found = None;
        self.run_until(what, |cluster| {
            found = cluster.state().nodes().find(|(_, state)| holds(state)).map(|(node, _)| node);
            found.is_some()
        });
        found.expect("the wait has succeeded")
    }

    /// Returns the state of a running node of the protocol's first type.
    #[track_caller]
    pub fn node(&self, node: impl IntoNodeId) -> Ref<'_, S> {
        self.node_as(node)
    }

    /// Returns the state of a running node of any type.
    #[track_caller]
    pub fn node_as<T: TypedProcess + 'static>(&self, node: impl IntoNodeId) -> Ref<'_, T> {
        let node = self.running(node);
        match Ref::filter_map(self.nodes.slot(node).borrow(), |process| process.state().downcast_ref()) {
            Ok(state) => state,
            Err(_) if self.nodes.old_nodes().contains(node) => self.refuse(format!(
                "{node} has the old build, whose state cannot be read: use `lines` or `call`"
            )),
            Err(_) => {
                self.refuse(format!("{node} is no `{}`: name its type with `node_as::<T>`", type_name::<T>()))
            }
        }
    }

    /// Returns all running nodes, as a judge sees them.
    pub fn state(&self) -> ClusterState<'_> {
        self.nodes.state()
    }

    /// Whether a node runs.
    #[track_caller]
    pub fn is_up(&self, node: impl IntoNodeId) -> bool {
        self.run.world().is_up(self.existing(node))
    }

    /// Drops all messages between two sides until [`heal`](Self::heal). Cuts add up, and requests still reach every node.
    #[track_caller]
    pub fn cut(
        &mut self,
        side: impl IntoIterator<Item: IntoNodeId>,
        other: impl IntoIterator<Item: IntoNodeId>,
    ) {
        self.cut_sides([self.side(side), self.side(other)], false);
    }

    /// Cuts only one direction.
    #[track_caller]
    pub fn cut_one_way(
        &mut self,
        from: impl IntoIterator<Item: IntoNodeId>,
        to: impl IntoIterator<Item: IntoNodeId>,
    ) {
        self.cut_sides([self.side(from), self.side(to)], true);
    }

    /// Cuts a node off from all others.
    #[track_caller]
    pub fn isolate(&mut self, node: impl IntoNodeId) {
        let node = self.existing(node);
        self.cut([node], PeerSet::first(self.size.into()).without(node).iter());
    }

    /// Ends all cuts. Crashed nodes stay down, and held messages stay held.
    pub fn heal(&mut self) {
        self.act(vec![step(NodeId(0), DirectedStep::Reconnect)]);
    }

    /// Kills the process of a node. Its completed writes survive, even without a sync.
    #[track_caller]
    pub fn crash(&mut self, node: impl IntoNodeId) {
        self.act(vec![crash_of(self.running(node), Loss::Process)]);
    }

    /// Switches a node off, so that it loses all writes that are not durable.
    #[track_caller]
    pub fn lose_power(&mut self, node: impl IntoNodeId) {
        let node = self.existing(node);
        self.act(vec![step(node, DirectedStep::LoseUnsynced), crash_of(node, Loss::Power)]);
    }

    /// Switches a node off, and destroys its disk. It can [`restart`](Self::restart) only if the protocol
    /// recovers lost data (`Protocol::recovers_lost_data`).
    #[track_caller]
    pub fn lose_disk(&mut self, node: impl IntoNodeId) {
        let wipe = StrikeEffect::Wipe { lasts: MAX_TIME };
        self.act(vec![PlannedStrike::new(self.existing(node).0, wipe).into()]);
    }

    /// Starts a node that is down.
    #[track_caller]
    pub fn restart(&mut self, node: impl IntoNodeId) {
        let node = self.existing(node);
        if self.is_up(node) {
            self.refuse(format!("{node} is running: `crash` it before `restart`"));
        }
        let before = self.run.world().incarnation(node);
        self.act(vec![Fault::Restart { node: node.0 }]);
        if self.run.world().incarnation(node) == before {
            self.refuse(format!(
                "{node} is down permanently: to return without its disk, it needs `recovers_lost_data`"
            ));
        }
    }

    /// Advances the monotonic clock of a node to one of its timers, which fires after any earlier ones. Nothing happens
    /// unless that timer is set.
    #[track_caller]
    pub fn fire_timer(&mut self, node: impl IntoNodeId, timer: TimerId) {
        self.act(vec![Deviation::Timer { node: self.running(node).0, id: timer.0 }.into()]);
    }

    /// Injects any other fault of the world, such as a pause or a failed sync.
    #[track_caller]
    pub fn inject(&mut self, fault: Fault) {
        if !fault.is_plain() || matches!(fault, Fault::Heal | Fault::Control { .. }) {
            self.refuse("a script injects only plain faults other than `Heal` and `Control`: use `heal`, `restart` or `send`");
        }
        if let Err(why) = self.run.check(&fault) {
            self.refuse(format!("`{fault}` cannot be injected: {why}"));
        }
        self.act(vec![fault]);
    }

    #[track_caller]
    pub(super) fn side(&self, nodes: impl IntoIterator<Item: IntoNodeId>) -> Vec<u8> {
        let mut side = Vec::new();
        // A closure would hide the line of the caller.
        for node in nodes {
            side.push(self.existing(node).0);
        }
        side
    }

    #[track_caller]
    fn cut_sides(&mut self, sides: [Vec<u8>; 2], is_one_way: bool) {
        if sides.iter().any(Vec::is_empty) {
            self.refuse("a side of the cut is empty: give each at least one node");
        }
        if let Some(node) = sides[0].iter().find(|node| sides[1].contains(node)) {
            self.refuse(format!("n{node} is on both sides of the cut: remove it from one"));
        }
        self.act(vec![step(NodeId(sides[0][0]), DirectedStep::Cut { sides, is_one_way })]);
    }

    #[track_caller]
    pub(super) fn existing(&self, node: impl IntoNodeId) -> NodeId {
        let node = node.into_node_id();
        if node.0 >= self.size {
            self.refuse(format!("there is no {node}: the last node is n{}", self.size - 1));
        }
        node
    }

    #[track_caller]
    pub(super) fn running(&self, node: impl IntoNodeId) -> NodeId {
        let node = self.existing(node);
        if !self.is_up(node) {
            // A halt is no mistake of the script, and needs a report.
            let has_halted = !self.nodes.slot(node).record.borrow().halts.is_empty();
            assert!(!has_halted, "{node} is down, and has halted during the test");
            self.refuse(format!("{node} is down: `restart` it first, or check `is_up`"));
        }
        node
    }

    /// Ends the test because of a mistake in its script.
    #[track_caller]
    pub(super) fn refuse(&self, sentence: impl Display) -> ! {
        let caller = Location::caller();
        self.mistake.set(Some(format!("{sentence} ({}:{})", caller.file(), caller.line())));
        resume_unwind(Box::new(()))
    }

    /// Leaves the script if a judge has failed.
    pub(super) fn stop_if_over(&self) {
        if self.run.is_over() {
            resume_unwind(Box::new(()));
        }
    }

    /// Makes the panic of the script the verdict, unless the run has one.
    pub(super) fn fail(&mut self, what: String) {
        if !self.run.is_over() {
            self.run.inject(self.now().as_nanos() + 1, step(NodeId(0), DirectedStep::Fail { what }));
        }
    }

    pub(super) fn deadline(&self) -> Nanos {
        (self.now().as_nanos() + self.timeout).min(MAX_TIME)
    }

    /// Runs until a condition holds, or else until `end`. Returns whether it holds.
    pub(super) fn poll(&mut self, end: Nanos, holds: &mut dyn FnMut(&Self) -> bool) -> bool {
        while !holds(self) {
            if self.now().as_nanos() >= end {
                return false;
            }
            self.run_instant(self.run.next_instant().map_or(end, |next| next.min(end)), Vec::new());
        }
        true
    }

    /// Injects faults in the next nanosecond, because the events of this one have happened.
    #[track_caller]
    pub(super) fn act(&mut self, faults: Vec<Fault>) {
        if !self.run_instant(self.now().as_nanos() + 1, faults) {
            self.refuse("this fault exceeds what the protocol tolerates: let other nodes recover first, or change `max_down` or `tolerates`");
        }
    }

    /// Returns whether the protocol's assumptions allow all of the faults.
    pub(super) fn run_instant(&mut self, at: Nanos, faults: Vec<Fault>) -> bool {
        let mut is_tolerated = true;
        for fault in self.hold_arrivals(at).into_iter().chain(faults) {
            is_tolerated &= self.run.inject(at, fault);
        }
        self.run.complete(at);
        self.stop_if_over();
        is_tolerated
    }
}
