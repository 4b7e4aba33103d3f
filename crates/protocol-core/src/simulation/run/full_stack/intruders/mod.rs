//! Seeds in which the nodes guard their identity and screen their peers as under `serve`, while further hosts connect.
//!
//! Only the tests of Seedfast run them: the claims would change the traces of users' seeds, and test no protocol. An
//! intruder is a transport with a book and a record, at another port of a node's host. `beside` has those that run beside
//! the node, and `reverted` the one that runs in its place. With `host`, a test runs whole clusters on copied directories.

mod beside;
mod host;
mod reverted;

pub use host::{GuardedHost, SmallFiles};

use crate::NodeOrigin;
use crate::definition::{NodeConfig, ProtocolDefinition};
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::book::ClusterBook;
use crate::stack::readiness::ReportedProgress;
use crate::stack::{ClientFrontEnd, NodeRoster, NodeScreen, ScreenedNode};
use seedfast_boundary::random::Random;
use seedfast_boundary::{ClusterId, Duration, NodeId, Output, PeerSet, Range};
use seedfast_runtime::identity::{ClusterLineage, IdentityGuard, IdentityRecord, RecordStore};
use seedfast_runtime::runtime::clients::Clients;
use seedfast_runtime::runtime::drive::Stop;
use seedfast_runtime::runtime::{Device, Membership, Runtime};
use seedfast_runtime::transport::{JournalId, Limits, Mesh, MeshView};
use seedfast_runtime::{client_responses, conflicts, open_without_registry, stored_position};
use seedfast_runtime_sim::SimRuntime;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const INTRUDER_PORT: u16 = 7301;
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The version of an intruder's members, which would win in every book.
const INTRUDING_VERSION: u64 = 1 << 60;
/// A write of a node's record takes up to this number of milliseconds, and a crash meanwhile loses it.
const MAX_WRITE_TIME: u64 = 20;

type SimGuard = Rc<IdentityGuard<SimRuntime>>;

/// What connects to the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntruderKind {
    /// Nothing does, so no node may report a conflict.
    Absent,
    /// A node that was down while the cluster was restored. It has to stop serving.
    Stale,
    /// A node of a separate installation that was restored from a backup of the cluster, with all of its addresses.
    Rehearsal,
    /// A node of another installation with the same id, which once had these addresses.
    Stranger,
    /// A second process on a copy of a directory. While the first is unreachable, it cannot be distinguished from a move.
    Duplicate,
    /// A start on an earlier copy of a directory, before the operator puts the latest one back. It has to stop serving.
    Reverted,
}

#[derive(Clone)]
pub(crate) struct IntruderPlan {
    kind: IntruderKind,
    /// Counts the checks at which an intruder had been refused, or excluded if its kind demands that.
    refusals: Arc<AtomicU64>,
}

/// Passes a guard what the host of `serve` takes from the turns of its process.
pub(super) struct GuardInputs {
    guard: SimGuard,
    clients: Clients,
    stop: Stop,
    is_completed: fn(&[u8]) -> bool,
}

impl GuardInputs {
    pub(super) fn new(
        guard: SimGuard,
        definition: &ProtocolDefinition,
        front_end: &ClientFrontEnd,
        stop: &Stop,
    ) -> Self {
        let is_completed = definition.is_completed;
        GuardInputs { guard, clients: front_end.clients.clone(), stop: stop.clone(), is_completed }
    }

    pub(super) fn after_turn(&self, progress: ReportedProgress, outputs: &[Output]) {
        self.guard.set_position(progress.position);
        if client_responses(&self.clients, outputs).any(self.is_completed) {
            self.guard.note_request(&self.stop);
        }
    }
}

/// Adds intruders to the seeds of the full stack. A node panics if one has any effect. `refusals` counts their attempts.
pub fn with_intruders<P: AsMut<ProtocolDefinition>>(
    mut protocol: P,
    kind: IntruderKind,
    refusals: Arc<AtomicU64>,
) -> P {
    protocol.as_mut().intruders = Some(IntruderPlan { kind, refusals });
    protocol
}

fn stored(nodes: &RunningNodes, node: NodeId) -> Option<IdentityRecord> {
    nodes.slot(node).record.borrow().identity.clone()
}

/// Opens the transport of an intruder on `host` that dials `peers`.
async fn open_intruder(
    runtime: &SimRuntime,
    host: NodeId,
    book: ClusterBook,
    peers: PeerSet,
    own: ScreenedNode,
) -> (Mesh<SimRuntime>, NodeRoster<SimRuntime>, SimGuard) {
    let dialed = book.entries.iter().filter(|(node, _)| peers.without(own.node).contains(**node));
    let mut members: Vec<_> = dialed.map(|(node, entry)| (*node, entry.address.clone())).collect();
    members.push((own.node, format!("{host}:{INTRUDER_PORT}")));
    let membership =
        Membership { cluster: own.record.lineage.transport_id(own.cluster), me: own.node, members };
    let mesh = open_without_registry(runtime, membership, Limits::DEFAULT, own.journal).await;
    let mesh = mesh.expect("its port is free");
    let roster = NodeRoster::new(runtime, &mesh, own.node, book, |_| {});
    let store = Box::new(|_| Box::pin(async { true }) as _);
    let guard = NodeScreen::attach(runtime, &mesh, &roster, own, "the intruder".into(), store);
    (mesh, roster, guard)
}

impl IntruderPlan {
    /// Stores a start in the record of a node, and returns what its directory then states.
    pub(super) async fn begin_start(
        &self,
        runtime: &SimRuntime,
        nodes: &RunningNodes,
        config: &NodeConfig,
        cluster: ClusterId,
        (journal, book): (JournalId, &ClusterBook),
        device: &mut impl Device,
    ) -> ScreenedNode {
        let has_joined = config.origin != NodeOrigin::Founder;
        let record = stored(nodes, config.node).filter(|record| record.owner == Some(journal.serial));
        let mut record = record.unwrap_or_else(|| self.first_record(nodes, config, has_joined));
        record.assign(journal.serial);
        let mut own = ScreenedNode {
            cluster,
            node: config.node,
            journal,
            founders: config.nodes,
            has_joined,
            record,
            has_stored_book: true,
            if_lost: "replace it",
        };
        let bytes = device.geometry().capacity;
        let position = stored_position(device, Range { at: 0, length: bytes }).await;
        if self.kind == IntruderKind::Reverted {
            let is_excluded = reverted::run(runtime, nodes, book, &own, bytes, position.unwrap_or(0)).await;
            self.refusals.fetch_add(is_excluded.into(), Ordering::Relaxed);
        }
        own.record.history.begin_start(Random::new(&runtime.entropy()).next(), bytes, position);
        nodes.slot(config.node).record.borrow_mut().identity = Some(own.record.clone());
        own
    }

    /// Returns the record that `format` or `restore` gives to a directory.
    fn first_record(&self, nodes: &RunningNodes, config: &NodeConfig, has_joined: bool) -> IdentityRecord {
        let running = config.nodes.iter().filter(|_| has_joined).filter_map(|node| stored(nodes, node));
        let inherited = running.map(|record| record.lineage).max_by_key(|lineage| lineage.is_formed);
        let generation = (self.kind == IntruderKind::Stale).then(|| beside::successor(config.nodes));
        IdentityRecord::new(inherited.unwrap_or(ClusterLineage::of(generation)), PeerSet::EMPTY)
    }

    /// Makes a node screen its peers, and starts the intruder beside it.
    pub(super) fn attach(
        &self,
        runtime: &SimRuntime,
        mesh: &Mesh<SimRuntime>,
        roster: &NodeRoster<SimRuntime>,
        nodes: Rc<RunningNodes>,
        own: ScreenedNode,
    ) -> SimGuard {
        if !matches!(self.kind, IntruderKind::Absent | IntruderKind::Reverted) {
            runtime.spawn(beside::run(
                self.clone(),
                runtime.clone(),
                roster.clone(),
                nodes.clone(),
                own.clone(),
            ));
        }
        let node = own.node;
        let store = slow_store(runtime.clone(), move |record| {
            nodes.slot(node).record.borrow_mut().identity = Some(record)
        });
        let guard = NodeScreen::attach(runtime, mesh, roster, own, "the node".into(), store);
        runtime.spawn(self.clone().watch(runtime.clone(), mesh.watch(), roster.clone(), guard.clone()));
        guard
    }

    async fn watch(
        self,
        runtime: SimRuntime,
        mesh: MeshView<SimRuntime>,
        roster: NodeRoster<SimRuntime>,
        guard: SimGuard,
    ) {
        loop {
            guard.set_members(roster.members());
            runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
            assert_eq!(mesh.reformatted(), None, "this node would exit");
            assert_eq!(guard.record().exclusion, None, "this node would stop serving");
            assert!(guard.record().forks.is_empty(), "this node refuses a peer: {}", guard.record());
            assert!(roster.version() < INTRUDING_VERSION, "this node has the members of an intruder");
            let conflicts = conflicts(&mesh);
            assert!(self.kind != IntruderKind::Absent || conflicts.is_empty(), "{conflicts:?}");
        }
    }
}

/// Returns a store that passes each record to `keep` once its write has completed.
fn slow_store(runtime: SimRuntime, keep: impl Fn(IdentityRecord) + Clone + 'static) -> RecordStore {
    Box::new(move |record| {
        let delay = Duration::from_millis(Random::new(&runtime.entropy()).below(MAX_WRITE_TIME));
        let written = runtime.sleep(runtime.now().monotonic + delay);
        let keep = keep.clone();
        Box::pin(async move {
            written.await;
            keep(record);
            true
        })
    })
}
