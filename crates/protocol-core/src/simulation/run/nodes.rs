//! Shares the processes of a run between their host, which runs them, and the judges, which read their state.

use super::byzantine::ByzantineNode;
use super::canaries::{DeviceContents, NodeSabotage};
use super::cluster_state::ClusterState;
use super::directed::ScriptInbox;
use super::export::EventExport;
use super::full_stack::InnerTurns;
use super::full_stack::backups::CutWrites;
use super::host::LibraryHost;
use super::judges::{ObservedEvent, StateJudge};
use super::judges::{RunningJudge, RunningJudges};
use super::members::DecidedMembers;
use super::sizes::SizeMeter;
use super::upgrade::RunBuilds;
use crate::definition::InspectableProcess;
use crate::log::DamageFilter;
use crate::specification::StepOrigin;
use crate::stack::book::ClusterBook;
use crate::stack::readiness::ReportedProgress;
use seedfast_boundary::{Buffer, Geometry, Instant, NodeId, ObservationKind, Output, PeerSet};
use seedfast_runtime::identity::IdentityRecord;
use seedfast_sim::{BTreeSet, Damage, FailureName, FailureRecord, Seen};
use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The kind with which `Context::observe` reports a value.
pub(super) const TYPED_EVENT: ObservationKind = ObservationKind(0);
/// Number of halts without a fault from which a node is in a restart loop. The first may follow from the last fault.
const RESTART_LOOP: usize = 3;

pub(super) type BorrowedProcess<'a> = Ref<'a, dyn InspectableProcess>;

/// The order in which requests have reached a process, by their sequence numbers, which are unique within a run.
#[derive(Clone, Default)]
pub(super) struct RequestArrivals {
    /// The sequence numbers in the order of their arrival.
    order: Rc<RefCell<Vec<u64>>>,
    /// Those that were written to a stream of the full stack, and may arrive even after their client has seen it break.
    written: Rc<RefCell<BTreeSet<u64>>>,
    /// Whether `responses` is filled. Only a user's model needs them, and keeping them takes their buffers from the pool.
    pub(super) keeps_responses: Rc<Cell<bool>>,
    /// All responses that were sent, including those that no client has received.
    pub(super) responses: Rc<RefCell<Vec<Buffer>>>,
}

impl RequestArrivals {
    pub(super) fn written(&self, sequence: u64) {
        self.written.borrow_mut().insert(sequence);
    }

    pub(super) fn may_have_arrived(&self, sequence: u64) -> bool {
        self.rank(sequence).is_some() || self.written.borrow().contains(&sequence)
    }

    pub(super) fn record(&self, sequence: u64) {
        self.order.borrow_mut().push(sequence);
    }

    /// Returns how many requests arrived before this one, or `None` if it has not arrived.
    pub(super) fn rank(&self, sequence: u64) -> Option<usize> {
        self.order.borrow().iter().rposition(|own| *own == sequence)
    }
}

/// What is recorded about a node over all of its incarnations.
pub(super) struct NodeRecord {
    pub(super) damage_filter: DamageFilter,
    /// Whether a fault has broken it permanently.
    is_broken: bool,
    pub(super) has_written: bool,
    /// The reasons of its halts since the faults have ended.
    pub(super) halts: Vec<String>,
    /// Its latest incarnation, and the last one on a disk that it has lost, as the world counts them.
    pub(super) incarnation: u32,
    pub(super) lost_incarnations: u32,
    /// What its host has stored in the full stack.
    pub(super) book: Option<ClusterBook>,
    pub(super) identity: Option<IdentityRecord>,
    /// What a copy of its directory from an earlier start would have.
    pub(super) identity_copy: Option<IdentityRecord>,
    /// What it had written at the cut of each backup.
    pub(super) backup_cuts: Vec<CutWrites>,
    /// The members when it last stopped, which its host would have stored.
    pub(super) last_members: Option<PeerSet>,
    pub(super) geometry: Geometry,
    /// The settings that the operator has changed on it.
    pub(super) settings: BTreeMap<String, u64>,
}

/// Where a node is in its incarnation.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum NodePhase {
    Down,
    /// The process has had no turn yet. In the full stack, its transport connects first.
    Starting,
    Running,
}

pub(super) struct NodeSlot {
    pub(super) phase: Cell<NodePhase>,
    /// The process of the latest incarnation.
    pub(super) process: RefCell<Option<Box<dyn InspectableProcess>>>,
    pub(super) progress: Cell<ReportedProgress>,
    pub(super) record: RefCell<NodeRecord>,
    pub(super) contents: Cell<DeviceContents>,
    pub(super) sabotage: NodeSabotage,
    /// The number of its messages, in which older ones weigh less.
    pub(super) recently_sent: Cell<usize>,
    /// Present once the node is Byzantine.
    pub(super) byzantine: OnceCell<RefCell<ByzantineNode>>,
    host: Rc<LibraryHost>,
}

impl Drop for NodeSlot {
    /// A process may have to be dropped on the thread that has run it, as Tokio's `LocalSet` has.
    fn drop(&mut self) {
        let process = self.process.take();
        self.host.enter(|| drop(process));
    }
}

/// The nodes of a run, and the judges of their state.
#[derive(Default)]
pub(in crate::simulation) struct RunningNodes {
    pub(super) slots: Vec<NodeSlot>,
    pub(super) host: Rc<LibraryHost>,
    pub(super) decided: RefCell<DecidedMembers>,
    pub(super) judges: RefCell<RunningJudges>,
    pub(super) arrivals: RequestArrivals,
    pub(super) sizes: Rc<RefCell<SizeMeter>>,
    /// The limit of messages, if the seed has a small one.
    pub(super) message_limit: Option<u32>,
    /// The nodes with a lasting fault that the protocol tolerates.
    pub(super) impaired: Cell<PeerSet>,
    /// The first failure within a turn, which cannot return one.
    pub(super) failure: OnceCell<FailureRecord>,
    pub(super) inner: RefCell<InnerTurns>,
    /// Present in the run of a directed test.
    pub(super) script: OnceCell<RefCell<ScriptInbox>>,
    /// Present if the events are exported.
    pub(super) export: OnceCell<RefCell<EventExport>>,
    /// Present if nodes begin with an old build.
    pub(in crate::simulation) builds: OnceCell<RunBuilds>,
}

impl RunningNodes {
    pub(super) fn new(
        decided: DecidedMembers,
        geometries: Vec<Geometry>,
        judges: RunningJudges,
        message_limit: Option<u32>,
        host: Rc<LibraryHost>,
    ) -> Self {
        let slot = |geometry| {
            let damage_filter = DamageFilter::new(&geometry);
            let record = NodeRecord {
                damage_filter,
                is_broken: false,
                has_written: false,
                halts: Vec::new(),
                incarnation: 0,
                lost_incarnations: 0,
                book: None,
                identity: None,
                identity_copy: None,
                backup_cuts: Vec::new(),
                last_members: None,
                geometry,
                settings: BTreeMap::new(),
            };
            NodeSlot {
                phase: NodePhase::Down.into(),
                process: None.into(),
                progress: Cell::default(),
                record: record.into(),
                contents: DeviceContents::Nothing.into(),
                sabotage: NodeSabotage::default(),
                recently_sent: 0.into(),
                host: host.clone(),
                byzantine: OnceCell::new(),
            }
        };
        RunningNodes {
            slots: geometries.into_iter().map(slot).collect(),
            decided: decided.into(),
            judges: judges.into(),
            message_limit,
            host,
            ..Self::default()
        }
    }

    pub(super) fn slot(&self, node: NodeId) -> &NodeSlot {
        &self.slots[usize::from(node.0)]
    }

    #[inline]
    pub(super) fn members(&self) -> PeerSet {
        self.decided.borrow().present
    }

    /// Returns the nodes that have the old build, whether they run or not.
    #[inline]
    pub(super) fn old_nodes(&self) -> PeerSet {
        self.builds.get().map_or(PeerSet::EMPTY, RunBuilds::old_nodes)
    }

    pub(super) fn report_members(&self, node: NodeId, version: u64, members: PeerSet) {
        if let Err(what) = self.decided.borrow_mut().report(node, version, members) {
            self.fail(node, FailureRecord::with_message(FailureName::Members, what));
        }
        self.builds.get().inspect(|builds| builds.follow_members(self.members()));
    }

    /// Notes that a node has a newly formatted device.
    pub(super) fn replace_disk(&self, node: NodeId, geometry: &Geometry) {
        let mut record = self.slot(node).record.borrow_mut();
        record.damage_filter = DamageFilter::new(geometry);
        record.geometry = *geometry;
        record.lost_incarnations = record.incarnation;
        record.last_members = None;
        self.slot(node).contents.set(DeviceContents::Nothing);
    }

    /// Whether a `TypedLog` could detect this damage.
    pub(super) fn may_damage(&self, damage: &Damage<'_>) -> bool {
        self.slot(damage.node).record.borrow().damage_filter.may_damage(damage)
    }

    /// Notes that a node may never start again, through no fault of the protocol.
    pub(super) fn set_broken(&self, node: NodeId) {
        self.slot(node).record.borrow_mut().is_broken = true;
    }

    pub(super) fn broken(&self) -> PeerSet {
        self.members().iter().filter(|node| self.slot(*node).record.borrow().is_broken).collect()
    }

    /// Whether any node has submitted a write to its device.
    pub(super) fn has_written(&self) -> bool {
        self.slots.iter().any(|slot| slot.record.borrow().has_written)
    }

    /// Whether an intact node is about to run.
    pub(super) fn is_any_starting(&self) -> bool {
        self.slots
            .iter()
            .any(|slot| slot.phase.get() == NodePhase::Starting && !slot.record.borrow().is_broken)
    }

    pub(super) fn healed(&self) {
        self.slots.iter().for_each(|slot| slot.record.borrow_mut().halts.clear());
    }

    /// Whether a node without damage has halted since the heal.
    pub(super) fn has_halted(&self) -> bool {
        self.slots
            .iter()
            .map(|slot| slot.record.borrow())
            .any(|record| !record.is_broken && !record.halts.is_empty())
    }

    /// Returns a node that halts again and again, with its last reason. A quorum of the others would hide that.
    pub(super) fn restart_loop(&self) -> Option<(NodeId, String)> {
        self.slots.iter().zip(0..).find_map(|(slot, node)| {
            let record = slot.record.borrow();
            let why =
                record.halts.last().filter(|_| !record.is_broken && record.halts.len() >= RESTART_LOOP)?;

            self.members().contains(NodeId(node)).then(|| (NodeId(node), why.clone()))
        })
    }

    pub(super) fn stop(&self, node: NodeId) {
        self.slot(node).phase.set(NodePhase::Down);
    }

    /// Borrows all honest nodes, which is possible between turns.
    pub(super) fn state(&self) -> ClusterState<'_> {
        let mut state = self.state_without_nodes();
        self.add_nodes(&mut state);
        state
    }

    #[inline(always)]
    fn state_without_nodes(&self) -> ClusterState<'_> {
        ClusterState {
            first: [const { None }; _],
            rest: Vec::new(),
            host: &self.host,
            impaired: self.impaired.get(),
            members: self.members(),
            old: self.old_nodes(),
            was_read: Cell::new(false),
        }
    }

    #[inline(always)]
    fn add_nodes<'a>(&'a self, state: &mut ClusterState<'a>) {
        for (slot, node) in self.slots.iter().zip(0..) {
            if slot.phase.get() == NodePhase::Running && slot.byzantine.get().is_none() {
                let running = (NodeId(node), slot.borrow());
                match state.first.get_mut(usize::from(node)) {
                    Some(place) => *place = Some(running),
                    None => state.rest.push(running),
                }
            }
        }
    }

    /// Runs code of a node, notes its use of std, and judges a panic that it catches.
    #[inline]
    pub(super) fn watch_panics<T>(&self, node: NodeId, work: impl FnOnce() -> T) -> T {
        let host = &self.host;
        let (result, failure) = host.panics.watch(node, &host.now, || host.std_users.watch(node, work));
        if let Some(failure) = failure {
            self.fail(node, failure);
        }
        result
    }

    #[cold]
    pub(super) fn fail(&self, node: NodeId, failure: FailureRecord) {
        self.failure.get_or_init(|| FailureRecord { node: Some(node.0), ..failure });
    }

    pub(super) fn judge_event(&self, at: Instant, node: NodeId, bytes: &[u8]) {
        let was_read = &Cell::new(false);
        let event = ObservedEvent {
            at,
            node,
            bytes,
            host: &self.host,
            impaired: self.impaired.get(),
            members: self.members(),
            was_read,
            was_ignored: &Cell::new(false),
            is_of_old_build: self.old_nodes().contains(node),
        };
        let judges = &mut self.judges.borrow_mut().of_states;
        let check = |judge: &mut RunningJudge| match self.builds.get() {
            None => judge.check(was_read, |judge| event.pass_to(judge)),
            Some(builds) => judge.check_mixed_event(&event, builds),
        };
        if let Some(failure) = judges.iter_mut().find_map(check) {
            self.fail(node, failure);
        }
    }

    pub(super) fn judge_step(&self, Seen { at, node, incarnation, bytes, .. }: Seen<'_>) {
        // A specification has not applied the step that it rejected, so its state no longer fits the later ones.
        if self.failure.get().is_some() {
            return;
        }
        let founders = self.decided.borrow().founders();
        let origin = StepOrigin { node, at, incarnation, founders, members: self.members() };
        let specifications = &mut self.judges.borrow_mut().specifications;
        if self.old_nodes().contains(node) {
            specifications.check_old_step(bytes);
        }
        if let Some(failure) = specifications.judge(origin, bytes) {
            self.fail(node, failure);
        }
    }

    /// Whether observations of the kind `STEP` are steps. A protocol without a specification may have its own use for it.
    pub(super) fn has_steps(&self) -> bool {
        !self.judges.borrow().specifications.is_empty()
    }

    pub(super) fn judge_turn(&self, node: NodeId) {
        let judges = &mut self.judges.borrow_mut().of_states;
        if judges.is_empty() {
            return;
        }
        // The state is filled in place: moving a filled one would stall on each of its stores, after every turn.
        let mut state = self.state_without_nodes();
        self.add_nodes(&mut state);
        for judge in judges.iter_mut() {
            if let Some(mut failure) = judge.check_state(&state, StateJudge::after_turn) {
                failure.what = format!("after a turn of {node}, {}", failure.what);
                return self.fail(node, failure);
            }
        }
    }

    /// Judges a turn within the loop of the full stack, in the order in which the world would.
    pub(super) fn judge_inner_turn(&self, node: NodeId, outputs: &[Output]) {
        if let Some(livelock) = self.inner.borrow_mut().add(node, outputs) {
            self.fail(node, livelock);
        }
        for output in outputs {
            match output {
                Output::Observe { kind: TYPED_EVENT, bytes } => {
                    self.judge_event(self.inner.borrow().now, node, bytes)
                }
                Output::Halt { .. } => return self.stop(node),
                _ => {}
            }
        }
        self.judge_turn(node);
    }

    pub(super) fn is_cut_short(&self) -> bool {
        self.inner.borrow().is_cut_short()
    }

    pub(super) fn is_over(&self) -> bool {
        self.failure.get().is_some() || self.is_cut_short()
    }
}

impl NodeSlot {
    #[inline]
    pub(super) fn borrow(&self) -> BorrowedProcess<'_> {
        Ref::map(self.process.borrow(), |process| process.as_deref().expect("the node has been started"))
    }
}
