//! A start of a node on an earlier copy of its directory. It reaches only peers that have seen more than the copy has,
//! because any other cannot refuse it.

use super::{open_intruder, stored};
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::ScreenedNode;
use crate::stack::book::ClusterBook;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, PeerSet};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime_sim::SimRuntime;

/// The copy runs for this number of intervals, by which it delays the start of the node.
const CHECKS: u32 = 20;
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of times that the copy restarts and writes before it reaches a peer.
const MAX_RESTARTS: u64 = 4;

/// Runs a copy from an earlier start, or from within the last one, which ended at `position` of a device of `bytes`.
/// Returns whether the copy was excluded.
pub(super) async fn run(
    runtime: &SimRuntime,
    nodes: &RunningNodes,
    book: &ClusterBook,
    latest: &ScreenedNode,
    bytes: u64,
    position: u64,
) -> bool {
    let mut random = Random::new(&runtime.entropy());
    let earlier = nodes.slot(latest.node).record.borrow_mut().identity_copy.replace(latest.record.clone());
    let mut own = latest.clone();
    own.record = earlier
        .filter(|copy| copy.owner == latest.record.owner && random.below(2) == 0)
        .unwrap_or(own.record);
    let Some(copied) = own.record.history.mark(random.below(position + 1)) else { return false };
    // A larger device hides how far the last start has come.
    let is_same_size = own.record.history.device_bytes() == bytes;
    let has_seen_more = |peer: &_| {
        let seen = stored(nodes, *peer).and_then(|record| Some(record.seen.get(&own.node)?.mark));
        seen.filter(|seen| seen.directory == copied.directory).is_some_and(|seen| {
            seen.start > copied.start
                || (is_same_size && seen.start == copied.start && seen.position > copied.position)
        })
    };
    let known = nodes.decided.borrow().all_nodes();
    let witnesses: PeerSet = known.iter().filter(has_seen_more).collect();
    if witnesses.is_empty() {
        return false;
    }
    own.record.history.begin_start(random.next(), bytes, Some(copied.position));
    for _ in 0..random.below(MAX_RESTARTS) {
        own.record.history.begin_start(random.next(), bytes, Some(2 * position));
    }
    let (mesh, _roster, guard) = open_intruder(runtime, own.node, book.clone(), witnesses, own).await;
    for _ in 0..CHECKS {
        runtime.sleep(runtime.now().monotonic + CHECK_INTERVAL).await;
        assert!(mesh.watch().reached_peers().is_empty(), "a reverted directory takes part");
    }
    guard.is_excluded()
}
