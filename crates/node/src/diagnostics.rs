//! What a node can find out about its ports and certificates, for the log, the status and the metrics of every server.

use crate::cluster::HostPort;
use crate::host::NodeMetric;
use crate::restart_probe::RestartProbe;
use crate::security::{Audience, SecureRuntime};
use seedfast_boundary::{Duration, Instant, NodeId, PeerSet, one_line};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::runtime::{Error, Runtime};
use seedfast_runtime::transport::{MeshView, Refused};
use seedfast_runtime::{
    BrokenLink, DialFailure, check_links, conflicts, last_dial, send_heartbeats, silent_peers,
};
use seedfast_runtime_real::RDMA_PREFIX;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::rc::Rc;
use std::time::UNIX_EPOCH;
use tracing::warn;

/// The time for which a peer may be missing without a warning, as it is during a restart.
const GRACE: Duration = Duration::from_secs(3);
/// Minimum interval between two warnings about one peer, whose attempts may fail in alternating ways.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum interval between two heartbeats to a peer, unless this node's contacts change.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);
/// The time without any frame after which a peer counts as not responding. It is longer than the pauses of a busy machine.
pub const LONGEST_SILENCE: Duration = Duration::from_secs(2);
/// The time in seconds that a shutdown may take, for which the certificates have to remain valid.
const RESTART_SECONDS: u64 = 5;
/// The cause of which each server logs its own explanation.
const REFUSED_GREETING: &str = "greeting";

/// A port, as it was requested and as it is bound.
#[derive(Clone)]
pub(crate) struct BoundPort {
    pub(crate) requested: HostPort,
    pub(crate) bound: String,
}

/// A member to which this node cannot connect.
pub struct UnreachablePeer {
    /// The id of the member.
    pub node: NodeId,
    /// The value of the label `cause`.
    pub cause: &'static str,
    /// The address, the cause and the next step.
    pub explanation: String,
}

/// The time from which a peer's failure may be logged, and the cause that was logged last.
struct PeerOutage {
    due: Instant,
    logged: Option<&'static str>,
}

/// What the latest update has found out about the peers.
#[derive(Default)]
struct WatchedPeers {
    members: Cell<PeerSet>,
    /// Those that have connected to this node since its start.
    arrived: Cell<PeerSet>,
    outages: RefCell<BTreeMap<NodeId, PeerOutage>>,
}

/// The source of a node's warnings and gauges about its connections and certificates.
pub struct NodeDiagnostics {
    secure: SecureRuntime,
    mesh: MeshView<SecureRuntime>,
    guard: Rc<IdentityGuard<SecureRuntime>>,
    /// The host under which the peers have this node.
    host: String,
    peer_port: BoundPort,
    client_ports: Vec<BoundPort>,
    probe: RestartProbe,
    started: Instant,
    next_heartbeat: Cell<Instant>,
    peers: WatchedPeers,
    logged: RefCell<Vec<String>>,
}

impl NodeDiagnostics {
    pub(crate) fn new(
        secure: &SecureRuntime,
        (mesh, guard): (MeshView<SecureRuntime>, Rc<IdentityGuard<SecureRuntime>>),
        host: &str,
        peer_port: BoundPort,
        client_ports: Vec<BoundPort>,
        metrics: Option<&HostPort>,
        data: &Path,
    ) -> Self {
        let addresses = client_ports.iter().chain([&peer_port]).map(|port| &port.requested);
        let addresses = addresses.chain(metrics).cloned().collect();
        NodeDiagnostics {
            secure: secure.clone(),
            mesh,
            guard,
            host: host.to_owned(),
            peer_port,
            client_ports,
            probe: RestartProbe::start(data, addresses),
            started: secure.now().monotonic,
            next_heartbeat: Cell::default(),
            peers: WatchedPeers::default(),
            logged: RefCell::default(),
        }
    }

    /// Takes the present members, sends heartbeats, and logs what is new. It has to be called several times a second.
    pub(crate) fn update(&self, members: PeerSet) {
        let now = self.secure.now().monotonic;
        let is_due = now >= self.next_heartbeat.get();
        if is_due {
            self.next_heartbeat.set(now + HEARTBEAT_INTERVAL);
        }
        send_heartbeats(&self.mesh, LONGEST_SILENCE, is_due);
        self.peers.members.set(members);
        self.peers.arrived.update(|arrived| arrived.or(self.mesh.connected_peers()));
        let warnings = self.warnings();
        let logged = self.logged.replace(warnings.clone());
        warnings.iter().filter(|warning| !logged.contains(warning)).for_each(|warning| warn!("{warning}"));

        let unreachable = self.unreachable_peers();
        let mut outages = self.peers.outages.borrow_mut();
        outages.retain(|node, _| unreachable.iter().any(|peer| peer.node == *node));
        for UnreachablePeer { node, cause, explanation } in unreachable {
            let outage = outages.entry(node).or_insert(PeerOutage { due: now + GRACE, logged: None });
            if now >= outage.due && outage.logged != Some(cause) && cause != REFUSED_GREETING {
                warn!(cause, "cannot connect to node {}: {explanation}", node.0);
                *outage = PeerOutage { due: now + WARNING_INTERVAL, logged: Some(cause) };
            }
        }
    }

    /// Returns the peers that have sent nothing lately, although their connections may be open.
    pub fn silent_peers(&self) -> PeerSet {
        silent_peers(&self.mesh, LONGEST_SILENCE)
    }

    /// Checks that `needed` of these nodes all reach each other, as far as their heartbeats show.
    pub fn check_links(&self, nodes: PeerSet, needed: usize) -> Result<(), BrokenLink> {
        check_links(&self.mesh, nodes, needed)
    }

    /// Returns the members to which the last attempt to connect has failed.
    pub fn unreachable_peers(&self) -> Vec<UnreachablePeer> {
        let describe = |node| {
            let (address, failure) = last_dial(&self.mesh, node)?;
            let (cause, explanation) = explain(&address, failure?);
            Some(UnreachablePeer { node, cause, explanation: one_line(&explanation) })
        };
        self.peers.members.get().iter().filter_map(describe).collect()
    }

    /// Returns the warnings about this node itself.
    pub fn warnings(&self) -> Vec<String> {
        let credentials = &self.secure.credentials;
        let now = unix_seconds();
        let mut warnings = Vec::new();
        warnings.extend(self.loopback_warning());
        warnings.extend(credentials.certificates().iter().filter_map(|dates| dates.warning(now)));
        warnings.extend(self.restart_obstacle());
        // Both ports may have the same certificate.
        warnings.dedup();
        warnings.extend(self.identity_conflicts().iter().map(|conflict| one_line(conflict)));
        warnings
    }

    /// Returns the recent refusals of peers. That of a member with another history stays while the member is down.
    fn identity_conflicts(&self) -> Vec<String> {
        let mut recent = conflicts(&self.mesh);
        recent.extend(self.guard.fork_alarm().filter(|alarm| !recent.contains(alarm)));
        recent
    }

    fn restart_obstacle(&self) -> Option<String> {
        let why = self.secure.credentials.reload_failure().or_else(|| self.probe.obstacle())?;
        Some(format!("a restart would fail: {}", one_line(&why)))
    }

    /// Checks that a start would find its data and its addresses, and accept the credentials that are in the files now.
    pub fn check_restart(&self) -> Result<(), String> {
        if let Some(obstacle) = self.restart_obstacle() {
            return Err(obstacle);
        }
        let restarted = unix_seconds() + RESTART_SECONDS;
        let credentials = &self.secure.credentials;
        let certificates = credentials.certificates();
        let mut present = certificates.iter().filter(|dates| !credentials.is_missing(&dates.file));
        present
            .try_for_each(|dates| dates.check_start(restarted))
            .map_err(|why| format!("a restart would fail: {why}"))
    }

    /// Returns the samples, of which those with one name are adjacent.
    pub(crate) fn gauges(&self) -> Vec<NodeMetric> {
        let mut gauges = vec![
            NodeMetric::new(
                "loopback_only",
                "Whether other machines need a port that listens only on loopback.",
                self.loopback_warning().is_some(),
            ),
            NodeMetric::new(
                "identity_conflicts",
                "Peers that are being refused for their installation, generation or history, or as duplicates.",
                self.identity_conflicts().len() as u64,
            ),
        ];
        for UnreachablePeer { node, cause, .. } in self.unreachable_peers() {
            let help = "Present while connections to that member fail, with the cause.";
            gauges.push(
                NodeMetric::new("peer_unreachable", help, true).label("cause", cause).label("peer", node.0),
            );
        }
        for dates in self.secure.credentials.certificates() {
            let help = "When the certificate of that port expires.";
            let port = if dates.audience == Audience::Peers { "peers" } else { "clients" };
            gauges.push(
                NodeMetric::new("certificate_expiry_timestamp_seconds", help, dates.not_after)
                    .label("port", port),
            );
        }
        gauges
    }

    /// Loopback alone is no mistake: all nodes may share a machine, or a proxy may forward to the port.
    fn loopback_warning(&self) -> Option<String> {
        let (port, flag) = if self.peer_port.is_loopback() {
            let remote: PeerSet =
                self.peers.members.get().iter().filter(|node| self.is_remote(*node)).collect();
            let is_overdue = self.secure.now().monotonic >= self.started + GRACE;
            let is_isolated = !remote.is_empty() && remote.and(self.peers.arrived.get()).is_empty();
            (is_overdue && is_isolated).then_some((&self.peer_port, "--listen-peers and --listen"))?
        } else {
            let is_unintended =
                |port: &&BoundPort| port.is_loopback() && !names_loopback(&port.requested.host);
            (self.client_ports.iter().find(is_unintended)?, "--listen")
        };
        Some(format!(
            "this node listens for {} only on the loopback address {}, which no other machine can reach: correct the \
             name in /etc/hosts, or choose the interface with {flag}",
            port.requested, port.bound
        ))
    }

    /// Whether the address of a peer names another machine.
    fn is_remote(&self, node: NodeId) -> bool {
        let address = last_dial(&self.mesh, node).and_then(|(address, _)| address.parse::<HostPort>().ok());
        address.is_some_and(|address| address.host != self.host && !names_loopback(&address.host))
    }
}

impl BoundPort {
    fn is_loopback(&self) -> bool {
        self.bound.parse::<SocketAddr>().is_ok_and(|address| address.ip().to_canonical().is_loopback())
    }
}

fn unix_seconds() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_secs())
}

fn names_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Returns the label and the explanation of a failure.
fn explain(address: &str, failure: DialFailure) -> (&'static str, String) {
    const SAME_FLAGS: &str =
        "check the address, and that all nodes or none have --peer-secret-file or --peer-ca";
    match failure {
        // Only after a failed lookup does the runtime append a reason to the address.
        DialFailure::Connect(Error::Unreachable(what)) if what.starts_with(&format!("{address} (")) => (
            "name",
            format!(
                "this machine cannot resolve {what}: correct DNS or /etc/hosts, or give that node another address"
            ),
        ),
        DialFailure::Connect(Error::Refused(what)) if what.starts_with(RDMA_PREFIX) => (
            "refused",
            format!(
                "{address} has refused the connection: check that the node runs, listens there, and can send over RDMA"
            ),
        ),
        DialFailure::Connect(Error::Refused(_)) => (
            "refused",
            format!("{address} has refused the connection: check that the node runs, and listens there"),
        ),
        DialFailure::Connect(Error::Unreachable(_)) | DialFailure::ConnectTimeout => (
            "timeout",
            format!("{address} does not respond: check its machine, its name, the route and firewalls"),
        ),
        DialFailure::Connect(why) => ("other", why.to_string()),
        DialFailure::Tls(why) => (
            "tls",
            format!(
                "TLS with {address} failed ({why}): check that both nodes use it, and their certificates"
            ),
        ),
        DialFailure::Secret => (
            "secret",
            format!(
                "{address} does not accept the secret: check that all nodes have the same --peer-secret-file"
            ),
        ),
        DialFailure::Closed => {
            ("handshake", format!("{address} closed the connection before its greeting: {SAME_FLAGS}"))
        }
        DialFailure::HelloTimeout => (
            "handshake",
            format!("{address} accepts connections and sends nothing: unless it hangs, {SAME_FLAGS}"),
        ),
        DialFailure::Refused(Refused::NotAPeer) => {
            ("handshake", format!("{address} does not greet as a peer: {SAME_FLAGS}"))
        }
        DialFailure::Refused(why) => {
            (REFUSED_GREETING, format!("the greeting of {address} was not accepted: {why}"))
        }
    }
}
