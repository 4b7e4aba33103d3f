//! The periodic work of a node: it logs what happens on the connections of peers, and expires those of clients.

use super::data::IF_LOST;
use seedfast_boundary::{Duration, NodeId, PeerSet};
use seedfast_node::__private::listeners::{LoggedRefusals, PROBATION};
use seedfast_node::__private::security::SecureRuntime;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::runtime::clients::Clients;
use seedfast_runtime::runtime::drive::Stop;
use seedfast_runtime::transport::{MeshView, Refused};
use seedfast_runtime_real::RealRuntime;
use tracing::{info, warn};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const START_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until all `peers` have accepted this node, or those that run have had time to object. A node that was formatted
/// again must not respond to clients from its empty state meanwhile.
pub(super) async fn await_objections(runtime: &RealRuntime, mesh: &MeshView<SecureRuntime>, peers: PeerSet) {
    let until = runtime.now().monotonic + PROBATION;
    while mesh.reached_peers() != peers && runtime.now().monotonic < until {
        runtime.sleep(runtime.now().monotonic + START_CHECK_INTERVAL).await;
    }
}

/// Runs until a peer reports that this node was formatted again, and stops the node then.
pub(super) async fn run(runtime: RealRuntime, mesh: MeshView<SecureRuntime>, clients: Clients, stop: Stop) {
    let mut refusals = LoggedRefusals::default();
    let mut reached = PeerSet::EMPTY;
    let mut logged_oversized = 0;
    while mesh.reformatted().is_none() {
        let (now, counts) = (runtime.now().monotonic, mesh.counts());
        clients.expire(now);
        if let Some(why) = refusals.next(&counts, now, |_| true) {
            warn!(times = counts.refused, "a connection of a peer was refused: {}", explain(why));
        }
        // A protocol usually retransmits such a message, so the warning repeats only when the count has doubled.
        if let Some((length, limit)) =
            counts.last_oversized.filter(|_| counts.oversized > 2 * logged_oversized)
        {
            logged_oversized = counts.oversized;
            warn!(
                times = counts.oversized,
                "a message of {length} bytes was dropped: split it into parts of at most {limit}"
            );
        }
        let before = std::mem::replace(&mut reached, mesh.reached_peers());
        for NodeId(peer) in reached.iter().filter(|peer| !before.contains(*peer)) {
            info!(peer, "connected to a peer");
        }
        for NodeId(peer) in before.iter().filter(|peer| !reached.contains(*peer)) {
            info!(peer, "lost the connection to a peer");
        }
        runtime.sleep(now + CHECK_INTERVAL).await;
    }
    stop.ask();
}

/// Returns the cause of a refusal and the next step.
pub(super) fn explain(why: Refused) -> String {
    match why {
        Refused::Cluster(_) => {
            "it runs another protocol or belongs to another cluster: check its address, and compare \
                                the files `identity` of both"
                .into()
        }
        Refused::PeerReformatted { node: NodeId(peer), .. } => {
            format!(
                "node {peer} was formatted again and has lost its data: put its original directory back, or stop it"
            )
        }
        Refused::SelfReformatted { by: NodeId(peer), .. } => format!(
            "this node was formatted again, and node {peer} has run with its former data: put the original directory \
             back; if it is lost, {IF_LOST}"
        ),
        why => why.to_string(),
    }
}
