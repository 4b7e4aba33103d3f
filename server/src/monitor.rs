//! Status of a running replica: sections of `INFO`, metrics, readiness, and log messages about changes.

mod alarms;
mod capacity;
mod changes;
mod clocks;
mod document;
mod metrics;
mod refusals;

use crate::identity::{DirectoryIdentity, origin_name};
use crate::readiness;
use crate::roster::Roster;
use crate::shared_replica::SharedReplica;
use crate::size;
use changes::LoggedState;
use refusals::LoggedRefusals;
use seedfast_core::id::MAX_NODES;
use seedfast_core::paxos::{Members, NEWEST_VERSION, ReplicaStatus};
use seedfast_core::runtime::Runtime;
use seedfast_core::{Duration, PeerSet};
use seedfast_kv::Store;
use seedfast_kv::server::RespService;
use seedfast_node::diagnostics::UnreachablePeer;
use seedfast_node::host::NodeHost;
use seedfast_node::listeners::transport_counters;
use seedfast_runtime_real::{Abilities, IoBackend, open_more_files};
use std::fmt::{Display, Write};
use std::rc::Rc;
use tracing::{error, info, warn};

/// The limit of open files below which a warning is logged.
const FEW_FILES: u64 = 4096;
/// The interval at which the status is checked for changes.
pub(crate) const GLANCE: Duration = Duration::from_millis(250);
/// The number of checks after the start, ten seconds in total, after which a warning is logged if there was no leader.
const LEADERLESS: u32 = 40;

type SectionWriter = fn(&Monitor, &mut String);

/// Everything whose status is reported.
pub(crate) struct Monitor {
    pub(crate) host: Rc<NodeHost>,
    pub(crate) replicas: Vec<SharedReplica>,
    pub(crate) identity: DirectoryIdentity,
    pub(crate) roster: Roster,
    /// The flags of `serve` that every replica needs.
    pub(crate) flags: Vec<String>,
    /// The flags with which a tool is admitted, each after a space.
    pub(crate) access: String,
}

impl Monitor {
    /// Adds this status to the sections, metrics and readiness of `service`.
    pub(crate) fn register(self: &Rc<Self>, service: &RespService) {
        let sections: [(&'static str, SectionWriter); 5] = [
            ("Persistence", Monitor::persistence),
            ("Paxos", Monitor::paxos),
            ("Peers", Monitor::peers),
            ("Keyspace", Monitor::keyspace),
            ("Ring", Monitor::ring),
        ];
        for (name, append) in sections {
            let monitor = self.clone();
            service.add_section(name, move |text| append(&monitor, text));
        }
        let monitor = self.clone();
        service.add_metrics(move |text| monitor.metrics(text));
        let monitor = self.clone();
        service.add_status(move |text| monitor.status(text));
        let monitor = self.clone();
        service.set_precondition(move || monitor.check_member());
        let monitor = self.clone();
        service.set_ready(move || {
            monitor.replicas.iter().try_for_each(|replica| replica.check_lag(monitor.host.runtime().now()))
        });
        let monitor = self.clone();
        service.set_spare_check(move || {
            let Monitor { host, replicas, .. } = &*monitor;
            host.diagnostics.check_restart()?;
            replicas
                .iter()
                .try_for_each(|replica| replica.check_peers(&host.diagnostics, host.runtime().now()))
        });
        let monitor = self.clone();
        let summary = "Returns the status of this replica as one JSON document.";
        service.add_report("JSON", summary, move || monitor.document());
    }

    fn is_removed(&self) -> bool {
        let is_retired = |members: Members| members.retired.contains(self.identity.node);
        self.host.mesh.is_removed()
            || self.replicas.iter().all(|replica| replica.members().is_some_and(is_retired))
    }

    /// Checks that this replica votes and has its state in every group.
    fn check_member(&self) -> Result<(), String> {
        self.host.guard.obstacle().map_or(Ok(()), Err)?;
        if self.host.mesh.is_removed() {
            return Err(readiness::REMOVED.into());
        }
        self.replicas.iter().try_for_each(|replica| replica.check_member(self.host.runtime().now()))
    }

    /// Whether this replica waits for the other founders.
    fn is_forming(&self) -> bool {
        let guard = &self.host.guard;
        !guard.is_admitted() && !guard.is_excluded() && guard.record().readmission.is_none()
    }

    /// Returns the members of any group, or the founders until the cluster has formed.
    pub(crate) fn members(&self) -> PeerSet {
        if self.is_forming() {
            return self.identity.members.voters();
        }
        self.replicas
            .iter()
            .filter_map(SharedReplica::members)
            .flat_map(|members| members.all().iter())
            .collect()
    }

    /// Whether all groups have read their journals.
    pub(crate) fn has_begun(&self) -> bool {
        self.replicas.iter().all(SharedReplica::began)
    }

    /// Appends the lines that `write` has for each group. If there are several, each line begins with its group.
    fn each_group(
        &self,
        text: &mut String,
        separator: char,
        write: impl Fn(&SharedReplica, ReplicaStatus, &mut String),
    ) {
        for replica in &self.replicas {
            let (mut lines, Some(status)) = (String::new(), replica.status()) else { continue };
            write(replica, status, &mut lines);
            let label = replica.label().map_or(String::new(), |group| format!("group{group}{separator}"));
            text.extend(lines.split_inclusive('\n').flat_map(|line| [&label, line]));
        }
    }

    fn status(&self, text: &mut String) {
        let NodeHost { mesh, means, .. } = &*self.host;
        if let Some(why) = self.host.guard.obstacle() {
            let warnings = [why].into_iter().chain(self.warnings());
            return text.extend(warnings.map(|warning| format!("warning: {warning}\n")));
        }
        if !self.has_begun() {
            return text.push_str("journal: being read\n");
        }
        let _ = writeln!(text, "journal: {}, {means}", size::print(self.identity.journal_bytes()));
        let _ = writeln!(text, "peers connected: {}", mesh.connected_peers().len());
        text.extend(self.warnings().iter().map(|warning| format!("warning: {warning}\n")));
        self.each_group(text, ' ', |shared, status, text| self.group_status(shared, status, text));
    }

    /// Returns what is wrong with the ports, the certificates and the connections that all groups share.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.host.diagnostics.warnings();
        for UnreachablePeer { node, explanation, .. } in self.host.diagnostics.unreachable_peers() {
            warnings.push(format!("cannot connect to replica {}: {explanation}", node.0));
        }
        warnings
    }

    fn group_status(&self, shared: &SharedReplica, status: ReplicaStatus, text: &mut String) {
        let (keys, bytes) = shared.store(|store| (store.len(), store.bytes()));
        let most = crate::format::limits(self.identity.size).total;
        let ReplicaStatus {
            promised, decided, applied, snapshot, first, digest, log_used, log_bytes, ..
        } = status;
        let _ = writeln!(text, "promised: ballot {promised}");
        let _ = writeln!(text, "decided: below slot {}", decided.0);
        let _ = writeln!(text, "applied: below slot {}, digest {digest:016x}", applied.0);
        let _ = writeln!(text, "snapshot: below slot {}; the log begins with slot {}", snapshot.0, first.0);
        let _ = writeln!(text, "log: {log_used} of {log_bytes} bytes in use");
        let _ = match &self.identity.machine {
            Some(name) => writeln!(text, "machine: {name}"),
            None => writeln!(text, "store: {keys} keys, {bytes} of at most {most} bytes"),
        };
        let drained = if status.steering.is_drained { ", drained" } else { "" };
        let _ = writeln!(text, "priority: {}{drained}", status.steering.priority);
        for (name, sentence) in alarms::raised(shared) {
            let _ = writeln!(text, "alarm: {name}: {sentence}");
        }
        if status.amnesiac {
            text.push_str("memory: lost; this replica learns and never votes\n");
        }
    }

    fn persistence(&self, text: &mut String) {
        line(text, "loading", u8::from(!self.has_begun()));
        line(text, "aof_enabled", 1);
        line(text, "journal_writes", self.host.means);
        line(text, "journal_bytes", self.identity.journal_bytes());
        self.each_group(text, '_', |_, status, text| {
            line(text, "snapshot_slot", status.snapshot.0);
            line(text, "log_first_slot", status.first.0);
            line(text, "log_used_bytes", status.log_used);
            line(text, "log_free_bytes", status.log_bytes - status.log_used);
        });
    }

    fn paxos(&self, text: &mut String) {
        self.each_group(text, '_', |shared, status, text| {
            line(text, "paxos_leads", u8::from(status.leads.is_some()));
            line(text, "paxos_ballot", status.leads.unwrap_or(status.promised));
            line(text, "paxos_promised", status.promised);
            line(text, "paxos_decided", status.decided.0);
            line(text, "paxos_applied", status.applied.0);
            line(text, "paxos_state_digest", format_args!("{:016x}", status.digest));
            line(text, "paxos_priority", status.steering.priority);
            line(text, "paxos_drained", u8::from(status.steering.is_drained));
            line(text, "paxos_learns_only", u8::from(status.amnesiac));
            line(text, "alarms", Vec::from_iter(alarms::raised(shared).into_keys()).join(","));
            line(text, "paxos_version", shared.get().version());
            line(text, "paxos_foreign_frames", shared.get().foreign_frames());
        });
    }

    fn peers(&self, text: &mut String) {
        let counts = self.host.mesh.counts();
        line(text, "peers_connected", self.host.mesh.connected_peers().len());
        for (name, _, value) in transport_counters(&counts) {
            line(text, name, value);
        }
        let rdma = self.host.runtime().rdma_counts();
        line(text, "rdma_connections", rdma.connections);
        line(text, "rdma_sends", rdma.sends);
        line(text, "rdma_send_completions", rdma.send_completions);
        line(text, "rdma_receive_completions", rdma.receive_completions);
        line(text, "rdma_durable_writes", rdma.durable_writes);
        line(text, "rdma_volatile_writes", rdma.volatile_writes);
        line(text, "rdma_region_wakeups", rdma.region_wakeups);
        if let Some(why) = counts.last_refused {
            line(text, "peers_last_refused", self.explain(why));
        }
    }

    fn keyspace(&self, text: &mut String) {
        let sum = |count: fn(&Store) -> usize| {
            self.replicas.iter().map(|replica| replica.store(count)).sum::<usize>()
        };
        let (keys, bytes) = (sum(Store::len), sum(Store::bytes));
        if keys > 0 {
            let expires = sum(Store::volatile);
            line(text, "db0", format_args!("keys={keys},expires={expires},avg_ttl=0"));
        }
        line(text, "bytes_of_keys_and_values", bytes);
        line(text, "bytes_at_most", crate::format::limits(self.identity.size).total * self.replicas.len());
        self.each_group(text, '_', |replica, _, text| {
            line(text, "stored_bytes", replica.store(Store::bytes));
            line(text, "stored_bytes_limit", replica.store(|store| store.limits().total));
            line(text, "store_full", u8::from(replica.store(capacity::is_full)));
        });
    }

    fn ring(&self, text: &mut String) {
        let counts = self.host.runtime().counts();
        line(text, "runtime", self.host.runtime().backend());
        line(text, "ring_enters", counts.enters);
        line(text, "ring_requests", counts.submissions);
        line(text, "ring_requests_registered", counts.registered);
        line(text, "ring_completions", counts.completions);
        line(text, "ring_has", self.host.runtime().abilities());
    }

    /// Logs changes of status while it is polled.
    pub(crate) async fn report(self: Rc<Self>, service: RespService) {
        let Monitor { host, replicas, identity, .. } = &*self;
        let NodeHost { secure: runtime, mesh, .. } = &**host;
        let (mut connected, mut refused, mut oversized) = (PeerSet::EMPTY, LoggedRefusals::default(), 0);
        let mut announced = Vec::new();
        let mut logged = vec![LoggedState::default(); replicas.len()];
        let (mut checks_left, mut was_removed) = (LEADERLESS, false);
        loop {
            runtime.sleep(runtime.now().monotonic + GLANCE).await;
            for (logged, replica) in logged.iter_mut().zip(replicas) {
                logged.update(replica, service.leader(replica.group()), identity.node);
                logged.alarms.update(replica, runtime.now().monotonic);
            }
            let is_led = replicas.iter().all(|replica| replica.get().leader().is_some());
            // Until the next configuration has a leader, this replica may have the only copy of the last writes.
            let is_superseded = mesh.is_removed() || is_led;
            if is_superseded && self.is_removed() && !std::mem::replace(&mut was_removed, true) {
                checks_left = 0;
                warn!(
                    "this replica was removed from the cluster and will never vote again: stop it, and delete its data"
                );
            }
            let peers = mesh.connected_peers();
            if is_led {
                checks_left = 0;
            } else if (self.has_begun() || self.is_forming())
                && !self.host.guard.is_excluded()
                && checks_left > 0
            {
                checks_left -= 1;
                if checks_left == 0 {
                    leaderless(peers, self.host.guard.obstacle());
                }
            }
            for node in PeerSet(peers.0 ^ connected.0).iter() {
                match peers.contains(node) {
                    true => info!(peer = node.0, "a peer is connected"),
                    false => warn!(peer = node.0, "a peer is disconnected"),
                }
            }
            connected = peers;
            let announcements: Vec<_> = PeerSet::first(MAX_NODES)
                .iter()
                .filter_map(|node| Some((node, mesh.announcement(node)?)))
                .collect();
            if std::mem::replace(&mut announced, announcements) != announced {
                replicas.iter().for_each(SharedReplica::publish_addresses);
            }
            self.log_refusal(&mut refused);
            let counts = mesh.counts();
            if counts.oversized > oversized
                && let Some((length, limit)) = counts.last_oversized
            {
                oversized = counts.oversized;
                error!(
                    frames = oversized,
                    "a frame of {length} bytes exceeds the limit of {limit} bytes and was not sent: report this as a bug"
                );
            }
        }
    }

    /// Records an upgrade in the identity file, so that older builds refuse the directory. Those of version 1
    /// would take its snapshot for a damaged one.
    pub(crate) async fn record_upgrade(self: Rc<Self>) {
        let Monitor { host, replicas, identity, .. } = &*self;
        let NodeHost { secure: runtime, files, data, .. } = &**host;
        let mut recorded = identity.version;
        // A leader with an older build upgrades only to its own version, so there may be several steps.
        while recorded < NEWEST_VERSION {
            let version =
                replicas.iter().map(|replica| replica.get().version()).fold(NEWEST_VERSION, u8::min);
            if version <= recorded {
                runtime.sleep(runtime.now().monotonic + GLANCE.over(25)).await;
                continue;
            }
            recorded = version;
            let upgraded = DirectoryIdentity { version, ..identity.clone() };
            let directory = data.clone();
            match files.run(move || upgraded.write(&directory)).await {
                Ok(()) => info!(version, "the cluster was upgraded"),
                Err(why) => warn!(
                    "the upgrade cannot be recorded in {} ({why}): start no older build there",
                    data.display()
                ),
            }
        }
    }

    /// Logs how the replica is served and which features this machine lacks. Raises the limit of open files as far as
    /// the system allows.
    pub(crate) fn introduce(&self, clients: &str, peers: &str) {
        let identity = &self.identity;
        let runtime = self.host.runtime();
        let origin = origin_name(identity.origin);
        info!(
            cluster = format_args!("{:032x}", identity.cluster.0),
            version = env!("CARGO_PKG_VERSION"),
            origin,
            clients,
            peers,
            "the replica starts"
        );
        if self.replicas.iter().any(capacity::lacks_sizes) {
            warn!("{}", capacity::LACKS_SIZES);
        }
        if runtime.backend() == IoBackend::IoUring {
            log_abilities(runtime.abilities());
        }
        match open_more_files() {
            Ok(FEW_FILES..) => {}
            Ok(files) => {
                warn!(
                    files,
                    "this process may open few files, and each client is one: raise the limit (ulimit -Hn)"
                )
            }
            Err(why) => {
                warn!("the limit of open files, which limits the number of clients, cannot be raised: {why}")
            }
        }
    }
}

fn log_abilities(abilities: Abilities) {
    info!("the ring has {abilities}");
    let lacks = [
        (abilities.deferred, "deferred task runs (Linux 6.1)"),
        (abilities.multishot, "multishot accept and receive (Linux 6.0)"),
        (abilities.linked_sync, "writes linked with their sync (Linux 5.17)"),
        (abilities.registered_blocks, "registered buffers (they count as locked memory: see RLIMIT_MEMLOCK)"),
        (abilities.registered_files, "registered files and sockets (Linux 6.15)"),
        (abilities.registered_ring, "a registered ring (Linux 5.18)"),
    ];
    for (_, what) in lacks.into_iter().filter(|(has, _)| !has) {
        warn!("{what} not available: using a slower method");
    }
}

/// Logs that no leader was elected after the start. Only changes are logged otherwise, and there is none if no peer can
/// connect.
fn leaderless(connected: PeerSet, obstacle: Option<String>) {
    let connected: Vec<u8> = connected.iter().map(|peer| peer.0).collect();
    let first = obstacle.unwrap_or_else(|| "check that a majority of the replicas runs".into());
    warn!(
        ?connected,
        "no leader was elected within ten seconds: {first}; check that --cluster or --peer has their addresses, and \
         that no firewall blocks the ports for replicas"
    );
}

fn line(text: &mut String, name: &str, value: impl Display) {
    let _ = write!(text, "{name}:{value}\r\n");
}
