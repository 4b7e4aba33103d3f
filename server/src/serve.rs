//! `serve`: runs one replica with its data directory and its clients.
//!
//! Everything runs on one thread: the loop that drives the replica, a task for each connection, one that watches the
//! leader, one that logs changes, and one that waits for a request to terminate.

use crate::admin::Admin;
use crate::admission::{self, JournalPositions, until_exclusion};
use crate::advice::RepairAdvice;
use crate::cli;
use crate::cluster::{Cluster, ClusterMember, HostPort};
use crate::directory;
use crate::election;
use crate::ending::ReplicaShutdown;
use crate::exit_error::ExitError;
use crate::format::{config, limits};
use crate::identity::{DirectoryIdentity, journal};
use crate::introduction::Introducer;
use crate::machine::ServedMachine;
use crate::monitor::Monitor;
use crate::peers;
use crate::record::{self, RecordedReplica};
use crate::region;
use crate::roster::{self, Roster};
use crate::security::{ObservationSink, RdmaUse, authenticate_native};
use crate::shared_replica::SharedReplica;
use seedfast_core::PeerSet;
use seedfast_core::groups::Groups;
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::{self, Clients};
use seedfast_core::runtime::drive::{DriveEnd, Ports, start};
use seedfast_kv::native::Connections;
use seedfast_kv::server::{self, RespService, Settings};
use seedfast_kv::slot_map::GroupSlots;
use seedfast_kv::{serve_resp, serve_with_host};
use seedfast_node::assembly::{self, AfterRun, ProcessOwner, ServerAssembly};
use seedfast_node::lineage::IdentityGuard;
use seedfast_node::listeners::resident_limits;
use seedfast_node::persistence;
use seedfast_node::screen::{process_label, screen_replicas};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::rc::Rc;
use tracing::{error_span, info};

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
    check(&who, &options.data, &identity, &lost_journal(&options, &who.cluster, &identity))?;
    region::check(&options, &identity)?;
    let flags = options.server.clone();
    let main = move |assembly| node(assembly, options, who.cluster, identity, machine);
    match assembly::run(flags, ProcessOwner::Server, main)? {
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

/// Runs a complete replica until it terminates.
async fn node(
    mut assembly: ServerAssembly,
    options: cli::Serve,
    cluster: Cluster,
    identity: DirectoryIdentity,
    machine: ServedMachine,
) -> Result<(), ExitError> {
    let (id, data) = (&identity.node, &options.data);
    let given = given(&options, &cluster);
    let me = given.iter().find(|member| member.node == *id).expect("the list was checked");
    let observations = options.observations.as_ref().map(|path| {
        let file = fs::File::options().append(true).open(path);
        file.map(file_sink)
            .map_err(|why| ExitError::of_io(&why, format!("{} cannot be opened: {why}", path.display())))
    });
    assembly.secure.observations = observations.transpose()?;
    let (secure, runtime, stop) =
        (assembly.secure.clone(), assembly.secure.real.clone(), assembly.stop.clone());
    let files = assembly.files.clone();
    let synced = data.clone();
    files.run(move || directory::sync(&synced)).await?;
    // Acquire everything that another process may hold (device, addresses) before the replica starts.
    let mut device = directory::open_journal(&runtime, identity.media, data).await?;
    let (risks, checked, media) = (options.server.persistence, data.clone(), identity.media);
    let dax = options.one_sided.clone().flatten();
    files.run(move || risks.check(persistence::SYSFS.as_ref(), &checked, media, dax.as_deref())).await?;
    let lost = lost_journal(&options, &cluster, &identity);
    let identification = peers::identification(data, &identity, &mut device, &lost).await?;
    let own_journal = identification.journal;
    let (guarded, store) = admission::begin_start(&files, &identity, data, own_journal, &mut device).await?;
    let region = match &options.one_sided {
        Some(path) => Some(region::open(&runtime, path.as_deref(), data, &identity).await?),
        None => None,
    };
    let here = options.server.listen.as_ref().unwrap_or(&me.clients);
    let listener = assembly.listen("clients", here).await?;
    let mut native = Vec::new();
    for address in native_addresses(&options, identity.groups)? {
        native.push(assembly.listen("native clients", &address).await?);
    }
    let mut endpoint = assembly.open_ports(identity.cluster, me, &given, identification).await?;
    let guard = IdentityGuard::attach(&secure, &endpoint, guarded, store);
    screen_replicas(
        &endpoint,
        identity.cluster,
        own_journal,
        guard.clone(),
        process_label(&me.peers.to_string(), data),
    );
    endpoint.pin(given.iter().map(|member| member.node).collect());
    let has_moved = options.peer.iter().any(|peer| peer.node == *id);
    endpoint.announce(&roster::announcement(me, has_moved, options.server.listen.as_ref()));
    let roster = Roster::new(&given, endpoint.watch());

    let clients = Clients::with_limits(resident_limits(clients::Limits::SHIPPED));
    let clock = runtime.clone();
    let service = RespService::new(settings(&roster, &identity), move || clock.now());
    if machine.name.is_some() {
        service.refuse_store_commands();
    }
    let founders = if identity.joined { cluster.voters().without(*id) } else { cluster.voters() };
    let means = device.means();
    let devices: Vec<_> = [device].into_iter().chain(region).collect();
    let start = start(&secure, identity.cluster, *id, &endpoint, &devices);
    let election_min = options.election_timeout.unwrap_or(election::DEFAULT_TIMEOUT);
    let config_of = |group| Config {
        election_min,
        election_max: election_min.times(2),
        clock_drift: options.clock_drift.unwrap_or(0),
        least_version: identity.least_version(),
        ..config(identity.size, group, founders)
    };
    let unstarted =
        |group| Replica::new(config_of(group), machine.for_cluster(&identity).initial(identity.size));
    let (mut replicas, mut processes) = (Vec::new(), Vec::new());
    for GroupSlots { id: group, .. } in identity.slot_map().iter() {
        let (config, limits) = (config_of(group), limits(identity.size));
        let mut replica = unstarted(group).map_err(|why| ExitError::usage(why.to_string()))?;
        replica.set_restored(identity.is_restored());
        let shared = SharedReplica::new(group, replica, service.clone(), roster.clone());
        let record = options.server.record.of_group(group, identity.groups);
        let recorded =
            RecordedReplica::begin(record, &files, &config, limits, &start, shared.clone(), runtime.now());
        processes.push(recorded.await?);
        replicas.push(shared);
    }
    let admin = Admin::new(&runtime, &files, &clients, &replicas, &roster, *id, &options);
    let monitor = Rc::new(Monitor {
        runtime: runtime.clone(),
        replicas,
        mesh: endpoint.watch(),
        guard: guard.clone(),
        diagnostics: assembly.diagnostics(me, &endpoint, &options.data),
        means,
        identity: identity.clone(),
        roster: roster.clone(),
        flags: shared_flags(&options),
        access: options.server.security.for_tools(),
    });
    monitor.register(&service);
    admin.register(&service, &guard);
    admin.supervise_repairs(options.repair);
    runtime.spawn(admin.clone().keep_priorities());
    runtime.spawn(monitor.clone().record_upgrade(data.clone(), files.clone()));
    monitor
        .introduce(&here.to_string(), &options.server.listen_peers.as_ref().unwrap_or(&me.peers).to_string());

    let (resp, all, connections) = (service.clone(), clients.clone(), Connections::default());
    let resp_guard = guard.clone();
    assembly.accept("a client", listener, move |stream, authenticator| {
        let check = authenticator.map(|authenticator| move |password: &[u8]| authenticator.check(password));
        until_exclusion(resp_guard.clone(), serve_resp(resp.clone(), stream, all.connect(), check))
    });
    for (listener, group) in native.into_iter().zip(identity.slot_map().iter()) {
        let shared = (secure.clone(), clients.clone(), group, connections.clone(), guard.clone());
        assembly.accept("a native client", listener, move |mut stream, authenticator| {
            let (secure, clients, group, connections, guard) = shared.clone();
            until_exclusion(guard.clone(), async move {
                if authenticate_native(authenticator.as_ref(), &mut stream).await.is_some() {
                    let introducer = Introducer::new(guard);
                    serve_with_host(
                        secure.real,
                        stream,
                        clients.connect(),
                        group,
                        connections,
                        Some(&introducer),
                    )
                    .await;
                }
            })
        });
    }
    assembly.monitor(Rc::new(service.clone()));
    runtime.spawn(server::watch(runtime.alarm(), clients.clone(), service.clone(), server::watch::PERIOD));
    runtime.spawn(monitor.clone().report(service.clone(), stop.clone()));

    let renewal = record::first_of(
        processes.iter().map(|process| process.renewal(&runtime, &files, *id, endpoint.watch())).collect(),
    );
    assembly.supervise(Rc::new(ReplicaShutdown { admin, service, connections }), renewal);
    let mut ports = Ports { endpoint, devices, clients, stop };
    let mut groups = Groups::new(identity.slot_map().first, processes);
    let mut positions = JournalPositions { guard: &guard, replicas: &monitor.replicas };
    let withdraw = || {
        for replica in &monitor.replicas {
            replica.withdraw(unstarted(replica.group()).expect("its configuration was checked"));
        }
    };
    let ended =
        admission::drive_while_admitted(&secure, &mut groups, start, &mut ports, &mut positions, withdraw)
            .await;
    groups.into_inner().into_iter().for_each(|process| process.end(&ended));
    guard.finish();
    files.flush(&runtime).await;
    let path = journal(data);
    if monitor.is_disowned() {
        return Err(monitor.disowned(data));
    }
    // A disk may succeed at the next start, while poison of NVM stays.
    let has_disk_failed = identity.media == directory::StorageKind::Disk
        && monitor.replicas.iter().any(SharedReplica::has_device_failed);
    match ended {
        DriveEnd::Stopped => Ok(()),
        DriveEnd::Halted(why) if monitor.has_begun() || has_disk_failed => {
            Err(ExitError::halted(format!("{}: {why}", path.display())))
        }
        // The replica did not start: the error concerns its data directory, of which nothing was changed.
        DriveEnd::Halted(why) => Err(ExitError::usage(format!("{}: {why}", path.display()))),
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
fn file_sink(file: fs::File) -> ObservationSink {
    // The replica must behave the same whether or not its observations arrive.
    Rc::new(move |kind, bytes| drop((&file).write_all(&[&[kind.0], bytes].concat())))
}
