//! `serve`: what one replica with its groups supplies to [the host](host).
//!
//! Beside the host's tasks, its thread has one that watches the leader, one that logs changes, and those of the operator's
//! commands.

use crate::admin::Admin;
use crate::admission::{self, JournalPositions};
use crate::advice::RepairAdvice;
use crate::cli;
use crate::cluster::{Cluster, ClusterMember, HostPort};
use crate::directory;
use crate::election;
use crate::exit_error::ExitError;
use crate::format::{config, limits};
use crate::identity::DirectoryIdentity;
use crate::machine::ServedMachine;
use crate::monitor::Monitor;
use crate::peers;
use crate::record::{self, RecordedReplica};
use crate::region;
use crate::roster::{self, Roster};
use crate::security::{ObservationSink, RdmaUse, SecureRuntime};
use crate::service::ReplicaService;
use crate::shared_replica::SharedReplica;
use seedfast_core::client::{Response, Status};
use seedfast_core::groups::Groups;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::__private::refuse_input;
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::{self, Clients};
use seedfast_core::runtime::drive::DriveEnd;
use seedfast_core::{Duration, GroupId, PeerSet, Start};
use seedfast_kv::native::Connections;
use seedfast_kv::server::{self, RespService, Settings};
use seedfast_kv::slot_map::GroupSlots;
use seedfast_node::assembly::{AfterRun, ProcessOwner};
use seedfast_node::file_writer::FileWriter;
use seedfast_node::host::{
    self, BoundAddresses, ClientPort, NodeHost, NodeLayout, OpenTransport, ProcessConventions, ServerParts,
    ServerProgram, StoredNode,
};
use seedfast_node::lineage::IdentityGuard;
use seedfast_node::listeners::resident_limits;
use seedfast_node::screen::{process_label, screen_replicas};
use seedfast_runtime_real::{RealDevice, RealRuntime};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::rc::Rc;
use tracing::{error_span, info};

/// A replica whose flags and data directory have been checked.
struct ReplicaProgram {
    options: cli::Serve,
    factory: Rc<ReplicaFactory>,
    identity: DirectoryIdentity,
    /// The replicas on the command line, and this one among them.
    given: Vec<ClusterMember>,
    me: ClusterMember,
    /// The next step if the journal is missing.
    lost: String,
}

/// Creates the replicas of the groups.
struct ReplicaFactory {
    identity: DirectoryIdentity,
    machine: ServedMachine,
    founders: PeerSet,
    election_timeout: Duration,
    clock_drift: u32,
}

/// Runs a replica until it is asked to terminate.
///
/// # Errors
/// The replica cannot start, or cannot continue.
pub(crate) fn run(options: cli::Serve, machine: ServedMachine) -> Result<(), ExitError> {
    options.server.log.begin();
    election::check_lease(options.election_timeout, options.clock_drift)?;
    let identity = DirectoryIdentity::read(&options.data)?;
    machine.check(&identity, &options.data)?;
    // `seedfast replay` can create only the store.
    machine.only_for_store("--record", options.server.record.is_enabled())?;
    if machine.name.is_some() && options.native.is_none() {
        return Err(ExitError::usage("--native is missing: name the address at which clients send commands"));
    }
    // All work of the replica runs on this thread, so that this span marks every line of its log.
    let _span = error_span!("replica", node = identity.node.0).entered();
    let cluster = options.cluster.clone().unwrap_or_else(|| identity.members.clone());
    let who = cli::MemberArgs { id: options.id.unwrap_or(identity.node), cluster };
    let lost = lost_journal(&options, &who.cluster, &identity);
    check(&who, &options.data, &identity, &lost)?;
    region::check(&options, &identity)?;
    let given = given(&options, &who.cluster);
    let me = given.iter().find(|member| member.node == who.id).expect("the list was checked").clone();
    let voters = who.cluster.voters();
    let factory = Rc::new(ReplicaFactory {
        identity: identity.clone(),
        machine,
        founders: if identity.joined { voters.without(who.id) } else { voters },
        election_timeout: options.election_timeout.unwrap_or(election::DEFAULT_TIMEOUT),
        clock_drift: options.clock_drift.unwrap_or(0),
    });
    let program = ReplicaProgram { options, factory, identity, given, me, lost };
    match host::run(program.layout()?, ProcessOwner::Server, program)? {
        AfterRun::Nothing => info!("the replica stopped on request"),
        AfterRun::Restart => record::again()?,
    }
    Ok(())
}

/// Returns the replicas on the command line, of which those of `--peer` take precedence.
fn given(options: &cli::Serve, cluster: &Cluster) -> Vec<ClusterMember> {
    let mut given: Vec<_> = options.peer.iter().chain(&cluster.replicas).cloned().collect();
    given.sort_by_key(|member| member.node);
    given.dedup_by_key(|member| member.node);
    given
}

/// Returns the next step if this replica's journal is missing.
fn lost_journal(options: &cli::Serve, cluster: &Cluster, identity: &DirectoryIdentity) -> String {
    let (members, access) = (given(options, cluster), options.server.security.for_tools());
    let advice = RepairAdvice { identity, members, used: PeerSet::EMPTY, running: None, access };
    let repair = advice.for_lost(identity.node, &options.data.to_string_lossy());
    format!("put the whole journal back; if it is lost, move the directory away and {repair}")
}

/// Returns the flags that all replicas of a cluster need if one has them.
fn shared_flags(options: &cli::Serve) -> Vec<String> {
    let drift = options.clock_drift.map(|drift| ["--clock-drift".into(), drift.to_string()]);
    let rdma = (options.server.rdma != RdmaUse::Never)
        .then(|| ["--rdma".into(), crate::log::word(options.server.rdma)]);
    let millis = options.election_timeout.map(|timeout| timeout.as_nanos() / 1_000_000);
    let timeout = millis.map(|millis| [election::FLAG.into(), format!("{millis}ms")]);
    options
        .server
        .security
        .for_serve()
        .into_iter()
        .chain([drift, timeout, rdma].into_iter().flatten().flatten())
        .collect()
}

/// Checks that the data directory belongs to the requested replica, and that its journal has its full length.
fn check(
    who: &cli::MemberArgs,
    data: &Path,
    identity: &DirectoryIdentity,
    lost: &str,
) -> Result<(), ExitError> {
    let at = data.display();
    who.replica()?;
    let cli::MemberArgs { id, cluster } = who;
    // The cluster's ID follows from its first members, which a replica that joined later does not list.
    let is_same =
        if identity.joined { same_members(cluster, identity) } else { identity.is_founded_by(cluster) };
    if !is_same {
        let why = match same_members(cluster, identity) {
            true => "which follows from other addresses",
            false => "of other replicas",
        };
        return Err(ExitError::usage(format!(
            "{at} belongs to another cluster, {why}: it was formatted with --cluster {}, and --cluster is now \
             {cluster}; check --data, or leave --cluster out and name changed addresses with --peer",
            identity.members
        )));
    }
    if identity.node != *id {
        return Err(ExitError::usage(format!(
            "{at} belongs to replica {}, but --id is {}: correct one of them",
            identity.node.0, id.0
        )));
    }
    // The ranges of several groups follow from the length.
    directory::check_length(data, identity.journal_bytes(), identity.groups > 1, lost)
}

fn same_members(cluster: &Cluster, identity: &DirectoryIdentity) -> bool {
    cluster.voters() == identity.members.voters()
}

impl ReplicaFactory {
    fn config(&self, group: GroupId) -> Config {
        Config {
            election_min: self.election_timeout,
            election_max: self.election_timeout.times(2),
            clock_drift: self.clock_drift,
            least_version: self.identity.least_version(),
            ..config(self.identity.size, group, self.founders)
        }
    }

    fn unstarted(&self, group: GroupId) -> Result<Replica<BoxedMachine>, ExitError> {
        let machine = self.machine.for_cluster(&self.identity).initial(self.identity.size);
        Replica::new(self.config(group), machine).map_err(|why| ExitError::usage(why.to_string()))
    }
}

impl ReplicaProgram {
    fn layout(&self) -> Result<NodeLayout, ExitError> {
        let ReplicaProgram { options, identity, .. } = self;
        let mut client_ports = vec![ClientPort { whom: "clients", address: self.client_address().clone() }];
        for address in native_addresses(options, identity.groups)? {
            client_ports.push(ClientPort { whom: "native clients", address });
        }
        Ok(NodeLayout {
            flags: options.server.clone(),
            data: options.data.clone(),
            media: identity.media,
            journals: identity.journals().map(|(_, range)| range).collect(),
            dax: options.one_sided.clone().flatten(),
            cluster: identity.cluster,
            me: self.me.clone(),
            nodes: self.given.clone(),
            client_ports,
            admin_port: None,
            process: ProcessConventions {
                observations: options.observations.as_deref().map(file_sink).transpose()?,
                numbers_incarnations: false,
                is_completed: |bytes| {
                    Response::decode(bytes).is_ok_and(|response| response.status == Status::Done)
                },
                refuse_input: Some(refuse_input),
            },
        })
    }

    fn client_address(&self) -> &HostPort {
        self.options.server.listen.as_ref().unwrap_or(&self.me.clients)
    }

    /// Creates the replica of each group, and begins its recording.
    async fn create_groups(
        &self,
        host: &NodeHost,
        resp: &RespService,
        roster: &Roster,
        start: &Start,
    ) -> Result<(Vec<SharedReplica>, Vec<RecordedReplica>), ExitError> {
        let ReplicaProgram { options, factory, identity, .. } = self;
        let (mut replicas, mut processes) = (Vec::new(), Vec::new());
        for GroupSlots { id: group, .. } in identity.slot_map().iter() {
            let mut replica = factory.unstarted(group)?;
            replica.set_restored(identity.is_restored());
            let shared = SharedReplica::new(group, replica, resp.clone(), roster.clone());
            let record = options.server.record.of_group(group, identity.groups);
            let config = factory.config(group);
            let now = host.secure.now();
            let recorded = RecordedReplica::begin(
                record,
                &host.files,
                &config,
                limits(identity.size),
                start,
                shared.clone(),
                now,
            );
            processes.push(recorded.await?);
            replicas.push(shared);
        }
        Ok((replicas, processes))
    }
}

impl ServerProgram for ReplicaProgram {
    type Peers = Roster;
    type Service = ReplicaService;
    type Process = Groups<RecordedReplica>;
    type Tap = JournalPositions;
    type Device = RealDevice;

    async fn load(
        &self,
        runtime: &RealRuntime,
        files: &FileWriter,
        devices: &mut Vec<RealDevice>,
    ) -> Result<StoredNode, ExitError> {
        let identity = self.identity.clone();
        let data = self.options.data.clone();
        let journal = peers::own_journal(&data, &identity, &mut devices[0], &self.lost).await?;
        if let Some(path) = &self.options.one_sided {
            devices.push(region::open(runtime, path.as_deref(), &data, &identity).await?);
        }
        files.run(move || admission::load(&identity, &data, journal)).await
    }

    fn attach(&self, transport: OpenTransport<'_>) -> (Rc<IdentityGuard<SecureRuntime>>, Roster) {
        let ReplicaProgram { options, identity, given, me, .. } = self;
        let OpenTransport { runtime, mesh, journal, record, store, .. } = transport;
        let guard =
            IdentityGuard::attach(runtime, mesh, admission::guarded(identity, journal, record), store);
        let label = process_label(&me.peers.to_string(), &options.data);
        screen_replicas(mesh, identity.cluster, journal, guard.clone(), label);
        mesh.pin(given.iter().map(|member| member.node).collect());
        let has_moved = options.peer.iter().any(|peer| peer.node == me.node);
        mesh.announce(&roster::announcement(me, has_moved, options.server.listen.as_ref()));
        (guard, Roster::new(given, mesh.watch()))
    }

    async fn assemble(
        &self,
        host: &Rc<NodeHost>,
        roster: Roster,
        start: &Start,
    ) -> Result<ServerParts<Self>, ExitError> {
        let ReplicaProgram { options, identity, .. } = self;
        let runtime = host.runtime();
        let clients = Clients::with_limits(resident_limits(clients::Limits::SHIPPED));
        let clock = runtime.clone();
        let resp = RespService::new(settings(&roster, identity), move || clock.now());
        if self.factory.machine.name.is_some() {
            resp.refuse_store_commands();
        }
        let (replicas, processes) = self.create_groups(host, &resp, &roster, start).await?;
        let admin = Admin::new(runtime, &host.files, &clients, &replicas, &roster, host.node, options);
        let monitor = Rc::new(Monitor {
            host: host.clone(),
            replicas: replicas.clone(),
            identity: identity.clone(),
            roster,
            flags: shared_flags(options),
            access: options.server.security.for_tools(),
        });
        monitor.register(&resp);
        admin.register(&resp, &host.guard);
        let factory = self.factory.clone();
        let service = ReplicaService {
            monitor,
            admin,
            clients: clients.clone(),
            resp,
            native: Connections::default(),
            recordings: processes.iter().filter_map(RecordedReplica::is_active).collect(),
            unstarted: Box::new(move |group| {
                factory.unstarted(group).expect("its configuration was checked")
            }),
        };
        Ok(ServerParts {
            service: Rc::new(service),
            renewal: Box::pin(record::first_of(
                processes.iter().map(|process| process.renewal(host)).collect(),
            )),
            process: Groups::new(identity.slot_map().first, processes),
            tap: JournalPositions { guard: host.guard.clone(), replicas },
            clients,
        })
    }

    fn wrap_device(_: &ReplicaService, device: RealDevice) -> RealDevice {
        device
    }

    fn announce(&mut self, service: &Rc<ReplicaService>, _: BoundAddresses) {
        let ReplicaService { monitor, admin, clients, resp, .. } = &**service;
        let runtime = monitor.host.runtime();
        let peers = self.options.server.listen_peers.as_ref().unwrap_or(&self.me.peers);
        monitor.introduce(&self.client_address().to_string(), &peers.to_string());
        admin.supervise_repairs(self.options.repair);
        runtime.spawn(admin.clone().keep_priorities());
        runtime.spawn(monitor.clone().record_upgrade());
        runtime.spawn(monitor.clone().report(resp.clone()));
        runtime.spawn(server::watch(runtime.alarm(), clients.clone(), resp.clone(), server::watch::PERIOD));
    }

    fn finish(self, groups: Self::Process, _: JournalPositions, ended: &DriveEnd) {
        groups.into_inner().into_iter().for_each(|process| process.end(ended));
    }
}

/// Returns the address for the native clients of each group. They have consecutive ports.
fn native_addresses(options: &cli::Serve, groups: u8) -> Result<Vec<HostPort>, ExitError> {
    let Some(first) = &options.native else { return Ok(Vec::new()) };
    let too_high = || ExitError::usage(format!("--native: {groups} ports are needed: name a lower one"));
    let last = first.port.checked_add(u16::from(groups) - 1).ok_or_else(too_high)?;
    Ok((first.port..=last).map(|port| HostPort { port, ..first.clone() }).collect())
}

fn settings(roster: &Roster, identity: &DirectoryIdentity) -> Settings {
    Settings {
        cluster: identity.cluster,
        node: identity.node,
        groups: identity.slot_map(),
        members: roster.given().iter().map(roster::for_clients).collect(),
        version: env!("CARGO_PKG_VERSION"),
        limits: server::Limits::DEFAULT,
    }
}

/// Returns a sink that appends observations to a file, for a simulator that runs this program.
fn file_sink(path: &Path) -> Result<ObservationSink, ExitError> {
    let file = fs::File::options().append(true).open(path);
    let file =
        file.map_err(|why| ExitError::of_io(&why, format!("{} cannot be opened: {why}", path.display())))?;
    // The replica must behave the same whether or not its observations arrive.
    Ok(Rc::new(move |kind, bytes| drop((&file).write_all(&[&[kind.0], bytes].concat()))))
}
