//! The periodic work of a node: it logs its readiness, its connections to peers and what it has dropped, and expires those of clients.

use super::figures::TurnFigures;
use super::health::ServerHealth;
use seedfast_boundary::{Duration, Instant, NodeId, PeerSet};
use seedfast_node::host::NodeHost;
use seedfast_node::listeners::LoggedRefusals;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::Refused;
use seedfast_runtime::{MonitoringRoutes, queue_overflows, supersedes};
use std::rc::Rc;
use tracing::{info, warn};

pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum interval between two warnings of one kind. A protocol usually retransmits what was dropped.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The warnings about one counter.
#[derive(Default)]
struct CounterWarning {
    logged: u64,
    next: Instant,
}

impl CounterWarning {
    fn update(&mut self, times: u64, now: Instant, text: impl FnOnce() -> String) {
        if times > self.logged && now >= self.next {
            *self = CounterWarning { logged: times, next: now + WARNING_INTERVAL };
            warn!(times, "{}", text());
        }
    }
}

#[derive(Default)]
struct LossWarnings {
    oversized: CounterWarning,
    overflows: CounterWarning,
    undecodable: CounterWarning,
    no_space: CounterWarning,
    was_full: bool,
    next_full: Instant,
}

impl LossWarnings {
    fn update(&mut self, host: &NodeHost, figures: &TurnFigures, now: Instant) {
        let mesh = &host.mesh;
        let counts = mesh.counts();
        self.oversized.update(counts.oversized, now, || {
            let (length, limit) = counts.last_oversized.unwrap_or_default();
            format!("a message of {length} bytes was dropped: split it into parts of at most {limit}")
        });
        let (overflows, NodeId(peer)) = queue_overflows(mesh);
        self.overflows.update(overflows, now, || {
            format!("a message was dropped, because the queue towards node {peer} is full: send no more than `cx.room_towards` allows")
        });
        self.undecodable.update(figures.undecodable, now, || {
            format!("{}, or upgrade this node if its peer is newer", figures.last_undecodable)
        });
        self.no_space.update(host.figures.borrow().device.without_space, now, || {
            "the file system is full, so nothing becomes durable: free some space".to_owned()
        });
        self.was_full &= figures.is_full();
        if let Some(warning) = figures.full_warning().filter(|_| !self.was_full && now >= self.next_full) {
            self.was_full = true;
            self.next_full = now + WARNING_INTERVAL;
            warn!("{warning}");
        }
    }
}

/// Runs until a peer reports that this node was formatted again.
pub(super) async fn run(health: Rc<ServerHealth>) {
    let ServerHealth { host, hosted, differences, front_end, .. } = &*health;
    let NodeHost { secure: runtime, mesh, .. } = &**host;
    let mut was_ready = false;
    let mut refusals = LoggedRefusals::default();
    let mut warnings = LossWarnings::default();
    let mut reached = PeerSet::EMPTY;
    while mesh.reformatted().is_none() {
        let (now, counts) = (runtime.now().monotonic, mesh.counts());
        front_end.clients.expire(now);
        if let Some(why) = refusals.next(&counts, now, |_| true) {
            let why = match why {
                Refused::Incompatible(peer) => match differences.borrow().get(&peer) {
                    Some(difference) => format!("node {} {difference}", peer.0),
                    None => format!("node {} was incompatible, and has been accepted since", peer.0),
                },
                why => explain(why, &health.host.guard.advice_if_lost(health.facts.if_lost)),
            };
            warn!(times = counts.refused, "a connection of a peer was refused: {why}");
        }
        warnings.update(host, &hosted.borrow().figures, now);
        let readiness = health.check_ready();
        if std::mem::replace(&mut was_ready, readiness.is_ok()) != was_ready {
            match readiness {
                Ok(()) => info!("ready"),
                Err(why) => info!("not ready: {why}"),
            }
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
}

/// Returns the cause of a refusal and the next step.
pub(super) fn explain(why: Refused, if_lost: &str) -> String {
    match why {
        Refused::Cluster(_) => {
            "it runs another protocol or belongs to another cluster: check its address, and compare \
                                the files `identity` of both"
                .into()
        }
        Refused::PeerReformatted { node: NodeId(peer), recorded, found } if supersedes(recorded, found) => {
            format!("node {peer} runs on a directory that has been replaced: stop it")
        }
        Refused::SelfReformatted { by: NodeId(peer), recorded, own } if supersedes(recorded, own) => format!(
            "node {peer} reports that this directory has been replaced: serve the newer one; if that is lost, {if_lost}"
        ),
        Refused::PeerReformatted { node: NodeId(peer), .. } => {
            format!(
                "node {peer} was formatted again and has lost its data: put its original directory back, or stop it"
            )
        }
        Refused::SelfReformatted { by: NodeId(peer), .. } => format!(
            "this node was formatted again, and node {peer} has run with its former data: put the original directory \
             back; if it is lost, {if_lost}"
        ),
        why => why.to_string(),
    }
}
