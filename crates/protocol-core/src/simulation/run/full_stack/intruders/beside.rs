//! The intruders that start at a drawn time beside a node, and run for as long as it does.

use super::{
    CHECK_INTERVAL, INTRUDER_PORT, INTRUDING_VERSION, IntruderKind, IntruderPlan, open_intruder, stored,
};
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::book::AddressEntry;
use crate::stack::{NodeRoster, ScreenedNode};
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, NodeId, PeerSet};
use seedfast_runtime::conflicts;
use seedfast_runtime::identity::{
    ClusterGeneration, ClusterLineage, FounderSerials, IdentityRecord, PlannedRestore, RestoreIntent,
};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::JournalId;
use seedfast_runtime_sim::SimRuntime;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::atomic::Ordering;

/// An intruder starts within this number of milliseconds after the node beside it.
const MAX_DELAY: u64 = 2000;
/// The serial of every directory of another generation or installation.
const OTHER_JOURNAL: JournalId = JournalId { serial: 1 << 60, origin: DeviceOrigin::Founding };
/// The members of another installation, which has replaced all of its founders. The second one is down.
const STRANGERS: [NodeId; 2] = [NodeId(62), NodeId(63)];

/// Returns the lineage of other directories of these founders, which have formed.
fn formed(generation: Option<ClusterGeneration>, founders: PeerSet) -> ClusterLineage {
    let serials = FounderSerials(founders.iter().map(|node| (node, OTHER_JOURNAL)).collect());
    ClusterLineage { generation, serials, is_formed: true }
}

fn restore(backup: &ClusterLineage, intent: RestoreIntent, members: PeerSet) -> ClusterGeneration {
    let planned = PlannedRestore { name: "restored".into(), intent, time: 1, source: 0, members };
    backup.plan_restore(planned).expect("the name is new")
}

/// Returns the generation of nodes whose cluster has replaced that of the stale intruders.
pub(super) fn successor(founders: PeerSet) -> ClusterGeneration {
    restore(&formed(None, founders), RestoreIntent::Supersede(BTreeSet::new()), founders)
}

pub(super) async fn run(
    plan: IntruderPlan,
    runtime: SimRuntime,
    roster: NodeRoster<SimRuntime>,
    nodes: Rc<RunningNodes>,
    mut own: ScreenedNode,
) {
    let mut random = Random::new(&runtime.entropy());
    runtime.sleep(runtime.now().monotonic + Duration::from_millis(random.below(MAX_DELAY))).await;
    let host = own.node;
    let mut book = roster.book();
    own.record = stored(&nodes, host).expect("its start is stored");
    if plan.kind != IntruderKind::Duplicate {
        book.version = INTRUDING_VERSION;
        book.entries.values_mut().for_each(|entry| entry.journal = Some(OTHER_JOURNAL));
        own.journal = OTHER_JOURNAL;
        let rehearsal = || restore(&own.record.lineage, RestoreIntent::Separate, own.founders);
        let generation = (plan.kind == IntruderKind::Rehearsal).then(rehearsal);
        own.record = IdentityRecord::new(formed(generation, own.founders), PeerSet::EMPTY);
    }
    own.record.history.begin_start(random.next(), 0, None);
    // It counts these nodes as its members only if they cannot be mistaken for its founders.
    let have_formed =
        book.entries.keys().all(|node| stored(&nodes, *node).is_some_and(|record| record.lineage.is_formed));
    if plan.kind == IntruderKind::Stranger && !(have_formed && random.below(2) == 0) {
        let down = AddressEntry { address: format!("{host}:1"), version: 1, ..AddressEntry::default() };
        book.entries.insert(STRANGERS[1], down);
        book.members = STRANGERS.into_iter().collect();
        own.node = STRANGERS[0];
    }
    book.enter(own.node, &format!("{host}:{INTRUDER_PORT}"), own.journal);

    let (mesh, roster, guard) = open_intruder(&runtime, host, book, PeerSet::first(MAX_NODES), own).await;
    roster.share();
    let view = mesh.watch();
    loop {
        runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
        assert_eq!(view.reformatted(), None, "an intruder would exit");
        assert!(view.connected_peers().is_empty(), "a node sends its frames to an intruder");
        let is_stale = plan.kind == IntruderKind::Stale;
        assert!(is_stale || !guard.is_excluded(), "an intruder would stop serving");
        let is_refused = if is_stale { guard.is_excluded() } else { !conflicts(&view).is_empty() };
        plan.refusals.fetch_add(is_refused.into(), Ordering::Relaxed);
    }
}
