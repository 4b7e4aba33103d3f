//! Seeds in which the nodes screen their peers as under `serve`, and further hosts connect to them at drawn times.
//!
//! Only the tests of Seedfast run them: the claims would change the traces of users' seeds, and test no protocol. An
//! intruder is a transport with a book and a lineage, and runs beside a node, at another port.

use crate::Protocol;
use crate::definition::NodeConfig;
use crate::simulation::nodes::RunningNodes;
use crate::stack::book::{AddressEntry, ClusterBook};
use crate::stack::lineage::{ClusterGeneration, ClusterLineage, FounderSerials};
use crate::stack::{NodeRoster, NodeScreen, ScreenedNode};
use seedfast_boundary::random::Random;
use seedfast_boundary::{ClusterId, Duration, NodeId, PeerSet};
use seedfast_runtime::__private::{conflicts, open_without_registry};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::runtime::{Membership, Runtime};
use seedfast_runtime::transport::{JournalId, Limits, Mesh, MeshView};
use seedfast_runtime_sim::SimRuntime;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const INTRUDER_PORT: u16 = 7301;
/// An intruder starts within this number of milliseconds after the node beside it.
const MAX_DELAY: u64 = 2000;
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The version of an intruder's members, which would win in every book.
const INTRUDING_VERSION: u64 = 1 << 60;
/// The serial of every directory of another generation or installation.
const OTHER_JOURNAL: JournalId = JournalId { serial: 1 << 60, origin: DeviceOrigin::Founding };
/// The members of another installation, which has replaced all of its founders. The second one is down.
const STRANGERS: [NodeId; 2] = [NodeId(62), NodeId(63)];

/// What connects to the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntruderKind {
    /// Nothing does, so no node may report a conflict.
    Absent,
    /// A node that was down while the cluster was restored.
    Stale,
    /// A node of another installation with the same id, which once had these addresses.
    Stranger,
    /// A second process on a copy of a directory. While the first is unreachable, it cannot be distinguished from a move.
    Duplicate,
}

#[derive(Clone)]
pub(crate) struct IntruderPlan {
    kind: IntruderKind,
    /// Counts the checks at which an intruder had been refused.
    refusals: Arc<AtomicU64>,
}

/// Adds intruders to the seeds of the full stack. A node panics if one has any effect. `refusals` counts their attempts.
pub fn with_intruders<S>(
    mut protocol: Protocol<S>,
    kind: IntruderKind,
    refusals: Arc<AtomicU64>,
) -> Protocol<S> {
    protocol.definition.intruders = Some(IntruderPlan { kind, refusals });
    protocol
}

fn other_serials(founders: PeerSet) -> FounderSerials {
    FounderSerials(founders.iter().map(|node| (node, OTHER_JOURNAL)).collect())
}

impl IntruderPlan {
    /// Returns what the directory of a node states.
    pub(super) fn load(
        &self,
        nodes: &RunningNodes,
        config: &NodeConfig,
        cluster: ClusterId,
        journal: JournalId,
    ) -> ScreenedNode {
        let stored = |node| nodes.slot(node).record.borrow().lineage.clone();
        let is_spare = !config.nodes.contains(config.node);
        let inherited =
            || config.nodes.iter().filter(|_| is_spare).filter_map(stored).max_by_key(|own| own.is_formed);
        let generation = (self.kind == IntruderKind::Stale).then(|| ClusterGeneration {
            founding: other_serials(config.nodes),
            names: vec!["restored".into()],
            time: 1,
            source: 0,
            members: config.nodes,
        });
        let lineage = stored(config.node).or_else(inherited).unwrap_or(ClusterLineage::of(generation));
        ScreenedNode {
            cluster,
            node: config.node,
            journal,
            founders: config.nodes,
            lineage,
            has_started: false,
            has_stored_book: true,
        }
    }

    /// Makes a node screen its peers, and starts the intruder beside it.
    pub(super) fn attach(
        &self,
        runtime: &SimRuntime,
        mesh: &Mesh<SimRuntime>,
        roster: &NodeRoster<SimRuntime>,
        nodes: Rc<RunningNodes>,
        own: ScreenedNode,
    ) -> Rc<NodeScreen<SimRuntime>> {
        let node = own.node;
        runtime.spawn(self.clone().watch(runtime.clone(), mesh.watch(), roster.clone()));
        if self.kind != IntruderKind::Absent {
            runtime.spawn(self.clone().intrude(runtime.clone(), roster.clone(), nodes.clone(), own.clone()));
        }
        NodeScreen::attach(mesh, roster, own, "the node".into(), move |lineage| {
            nodes.slot(node).record.borrow_mut().lineage = Some(lineage.clone());
        })
    }

    async fn watch(self, runtime: SimRuntime, mesh: MeshView<SimRuntime>, roster: NodeRoster<SimRuntime>) {
        loop {
            runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
            assert_eq!(mesh.reformatted(), None, "this node would exit");
            assert!(roster.version() < INTRUDING_VERSION, "this node has the members of an intruder");
            let conflicts = conflicts(&mesh);
            assert!(self.kind != IntruderKind::Absent || conflicts.is_empty(), "{conflicts:?}");
        }
    }

    async fn intrude(
        self,
        runtime: SimRuntime,
        roster: NodeRoster<SimRuntime>,
        nodes: Rc<RunningNodes>,
        mut own: ScreenedNode,
    ) {
        let mut random = Random::new(&runtime.entropy());
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(random.below(MAX_DELAY))).await;
        let stored = |node| nodes.slot(node).record.borrow().lineage.clone();
        let address = format!("{}:{INTRUDER_PORT}", own.node);
        let mut book = roster.book();
        own.lineage = stored(own.node).unwrap_or(own.lineage);
        if self.kind != IntruderKind::Duplicate {
            book.version = INTRUDING_VERSION;
            book.entries.values_mut().for_each(|entry| entry.journal = Some(OTHER_JOURNAL));
            own.journal = OTHER_JOURNAL;
            own.lineage =
                ClusterLineage { generation: None, serials: other_serials(own.founders), is_formed: true };
        }
        // It counts these nodes as its members only if they cannot be mistaken for its founders.
        let have_formed =
            book.entries.keys().all(|node| stored(*node).is_some_and(|lineage| lineage.is_formed));
        if self.kind == IntruderKind::Stranger && !(have_formed && random.below(2) == 0) {
            let down =
                AddressEntry { address: format!("{}:1", own.node), version: 1, ..AddressEntry::default() };
            book.entries.insert(STRANGERS[1], down);
            book.members = STRANGERS.into_iter().collect();
            own.node = STRANGERS[0];
        }
        book.enter(own.node, &address, own.journal);
        self.run_intruder(runtime, book, own).await;
    }

    async fn run_intruder(self, runtime: SimRuntime, book: ClusterBook, own: ScreenedNode) {
        let members = book.entries.iter().map(|(node, entry)| (*node, entry.address.clone())).collect();
        let membership = Membership { cluster: own.lineage.transport_id(own.cluster), me: own.node, members };
        let mesh = open_without_registry(&runtime, membership, Limits::DEFAULT, own.journal).await;
        let mesh = mesh.expect("its port is free");
        let roster = NodeRoster::new(&runtime, &mesh, own.node, book, |_| {});
        roster.share();
        NodeScreen::attach(&mesh, &roster, own, "the intruder".into(), |_| {});
        let view = mesh.watch();
        loop {
            runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
            assert_eq!(view.reformatted(), None, "an intruder would exit");
            assert!(view.connected_peers().is_empty(), "a node sends its frames to an intruder");
            self.refusals.fetch_add((!conflicts(&view).is_empty()).into(), Ordering::Relaxed);
        }
    }
}
