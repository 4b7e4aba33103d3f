//! `member add` and `member replace`: creates the data directory of a new replica, and adds it to every group.
//!
//! The directory gets its identity only when all groups have accepted the request. Until then it cannot be served, so
//! the peers never record the journal of an operator who lost a race for the id. Its file `unfinished` holds the
//! identity meanwhile, which shows a repeated command that the request in the log is its own.

use crate::advice::quoted;
use crate::cli::Join;
use crate::cluster::{Cluster, ClusterMember, HostPort};
use crate::directory::private_file;
use crate::exit_error::ExitError;
use crate::identity::{self, DirectoryIdentity, StorageKind, UNFINISHED};
use crate::roster::{GroupDocument, MemberDocument, StatusDocument};
use crate::unfinished::{self, ChangeRequest};
use crate::{blank, format, remote};
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_core::{ClusterId, NodeId};
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::Path;

pub(super) fn run(join: &Join, replaces: Option<NodeId>) -> Result<(), ExitError> {
    let Join { new, data, at, .. } = join;
    let (status, id) = (remote::status_at_leaders(at)?, new.node.0);
    let identity = identity(join, &status)?;
    let is_ours = |found: DirectoryIdentity| {
        found.joined && found.cluster == identity.cluster && found.members.replica(found.node) == Ok(new)
    };
    let found = DirectoryIdentity::read(data).ok();
    let claim = fs::read(data.join(UNFINISHED)).ok().and_then(|text| identity::parse(&text).ok());
    let is_blank = found.as_ref().is_none_or(|found| blank::is_blank(found, data));
    let is_repeated = found.clone().or(claim).is_some_and(is_ours);
    check_id(&status, new, replaces, is_repeated, is_blank)?;
    let open = remote::groups_where(&status, |group| group.member(id).is_none());
    if !open.is_empty() {
        let request = ChangeRequest::Add { node: new.node, replaces };
        unfinished::check(&status.progress(), request).map_err(ExitError::wrong)?;
        check_addresses(&status, new, replaces)?;
    }
    let is_begun = open.len() < status.groups.len();
    match found {
        Some(_) if is_begun => request(join, &status, &open, replaces).map_err(|(why, _)| why)?,
        found => {
            if let Some(found) = found {
                let is_member = status.groups.iter().any(|group| group.member(found.node.0).is_some());
                let is_free =
                    found.cluster == identity.cluster && (!is_member || replaces == Some(found.node));
                discard(data, &found, is_free && is_blank)?;
            }
            format::make_with(&identity, data, |data| {
                write_claim(data, &identity.encode())?;
                request(join, &status, &open, replaces).or_else(|(why, may_have_effect)| {
                    // Without a claim, nothing of the directory is kept.
                    if !may_have_effect {
                        write_claim(data, "")?;
                    }
                    Err(why)
                })
            })?;
        }
    }
    print_start(join, &identity, &status);
    Ok(())
}

/// Sends the request to the groups with these indexes. An error states whether any group may have accepted it.
fn request(
    join: &Join,
    status: &StatusDocument,
    open: &[usize],
    replaces: Option<NodeId>,
) -> Result<(), (ExitError, bool)> {
    let Join { new, data, at, .. } = join;
    let (id, mut is_begun) = (new.node.0, open.len() < status.groups.len());
    let entry = format!("{id}={}/{}", new.peers, new.clients);
    for &index in open {
        // After a replacement that was cancelled, only some groups may still have the old replica.
        let has = |group: &GroupDocument, old: &NodeId| group.member(old.0).is_some();
        let old = replaces
            .filter(|old| {
                has(&status.groups[index], old) || !status.groups.iter().any(|group| has(group, old))
            })
            .map(|old| old.0.to_string());
        let words = match &old {
            Some(old) => vec!["MEMBER", "REPLACE", old, &entry],
            None => vec!["MEMBER", "ADD", &entry],
        };
        match remote::at_leader(at, index, &words) {
            Ok(()) => is_begun = true,
            Err(why) if is_begun || remote::is_in_doubt(&why) => {
                let why = format!(
                    "{why}; the change is unfinished, and {} is kept for it: repeat this command, or cancel it with \
                     `member remove {id}`",
                    data.display()
                );
                return Err((ExitError::wrong(why), true));
            }
            Err(why) => return Err((why, false)),
        }
    }
    Ok(())
}

/// Checks that the id is unused, or that this command repeats the request that uses it.
fn check_id(
    status: &StatusDocument,
    new: &ClusterMember,
    replaces: Option<NodeId>,
    is_repeated: bool,
    is_blank: bool,
) -> Result<(), ExitError> {
    let id = new.node.0;
    let is_used =
        |id: &u8| status.groups.iter().any(|group| group.removed.contains(id) || group.member(*id).is_some());
    let another = match (1..64).chain([0]).find(|id| !is_used(id)) {
        Some(free) => format!("choose a new one, such as {free}"),
        None => "none is left, so restore a backup into a new cluster".into(),
    };
    let used = || {
        ExitError::usage(format!("replica {id} is or was a member, and an id is never used again: {another}"))
    };
    for group in &status.groups {
        if group.removed.contains(&id) {
            return Err(used());
        }
        let Some(member) = group.member(id) else { continue };
        let is_same = is_repeated && member.addresses().as_ref() == Some(new);
        // An empty journal under the id of a voter would vote without that voter's promises.
        if !member.is_learner() && (!is_same || is_blank) {
            return Err(used());
        }
        let old = replaces.map(|old| old.0).filter(|old| group.member(*old).is_some());
        if member.is_learner() && (!is_same || member.replaces != old) {
            return Err(ExitError::usage(format!(
                "replica {id} is being added by another request, as {}: wait until it votes, or cancel that with `member \
                 remove {id}`; an id is never used again: {another}",
                member.entry().unwrap_or_default()
            )));
        }
    }
    Ok(())
}

/// Checks that no member that stays has one of the new addresses, also under another name.
fn check_addresses(
    status: &StatusDocument,
    new: &ClusterMember,
    replaces: Option<NodeId>,
) -> Result<(), ExitError> {
    // A name that this machine cannot resolve may still be known to the other replicas.
    let resolved = |addresses: &[&HostPort]| -> Vec<SocketAddr> {
        addresses.iter().flat_map(|address| address.to_string().to_socket_addrs()).flatten().collect()
    };
    let own = resolved(&[&new.peers, &new.clients]);
    let members = status.groups.iter().flat_map(|group| &group.members).filter_map(MemberDocument::addresses);
    let mut staying: Vec<_> =
        members.filter(|old| old.node != new.node && Some(old.node) != replaces).collect();
    staying.sort_by_key(|old| old.node);
    staying.dedup();
    let collides = |old: &&ClusterMember| {
        old.shares_address(new)
            || resolved(&[&old.peers, &old.clients]).iter().any(|address| own.contains(address))
    };
    match staying.iter().find(collides) {
        Some(old) => Err(ExitError::wrong(format!(
            "replica {0} has this address: choose another one, or use `member replace {0}`",
            old.node.0
        ))),
        None => Ok(()),
    }
}

/// Makes a data directory an unfinished one, which is then formatted again.
fn discard(data: &Path, found: &DirectoryIdentity, is_unused: bool) -> Result<(), ExitError> {
    let (at, id) = (data.display(), found.node.0);
    if !is_unused {
        return Err(ExitError::usage(format!(
            "{at} is already a data directory, that of replica {id} of cluster {:032x}: check --data and --server, or move \
             it away if that replica is not needed any more",
            found.cluster.0
        )));
    }
    let failed = |why: io::Error| ExitError::usage(format!("{at} cannot be used again: {why}"));
    let journal = File::open(identity::journal(data)).map_err(failed)?;
    if journal.try_lock().is_err() {
        return Err(ExitError::usage(format!("{at} is in use by replica {id}: stop that process first")));
    }
    fs::rename(data.join(identity::FILE), data.join(UNFINISHED)).map_err(failed)
}

fn write_claim(data: &Path, text: &str) -> Result<(), ExitError> {
    let path = data.join(UNFINISHED);
    let written = private_file()
        .create(true)
        .truncate(true)
        .open(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written.map_err(|why| ExitError::usage(format!("{} cannot be written: {why}", path.display())))
}

fn print_start(join: &Join, identity: &DirectoryIdentity, status: &StatusDocument) {
    let flags = &status.flags;
    if flags.iter().any(|flag| flag.starts_with('/')) {
        let (node, host) = (status.node, &join.new.peers.host);
        let own = flags
            .iter()
            .any(|flag| flag.ends_with("-cert"))
            .then(|| format!(", with certificates for {host}"));
        print_line!(
            "note: the files are those of replica {node}; this machine needs its own{}",
            own.unwrap_or_default()
        );
    }
    let flags: String = flags.iter().map(|flag| format!(" {}", quoted(flag))).collect();
    let native = if identity.machine.is_some() { " --native HOST:PORT" } else { "" };
    let data = quoted(&join.data.to_string_lossy());
    print_line!("start it with: {} serve --data {data}{native}{flags}", identity.program());
}

fn identity(join: &Join, status: &StatusDocument) -> Result<DirectoryIdentity, ExitError> {
    let ClusterMember { peers, clients, .. } = &join.new;
    let is_wildcard = |address: &&HostPort| address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    if let Some(address) = [peers, clients].into_iter().find(is_wildcard) {
        return Err(ExitError::usage(format!(
            "other machines cannot connect to {address}: name this machine's address, and give that one to `serve` with \
             --listen or --listen-peers"
        )));
    }
    if peers == clients {
        return Err(ExitError::usage(format!(
            "{peers} is named for peers and for clients: give each its own port"
        )));
    }
    // The new replica may take over the addresses of the one that it replaces, and so may another one have done.
    let mut replicas = vec![join.new.clone()];
    for member in status.groups.iter().flat_map(|group| &group.members).filter_map(MemberDocument::addresses)
    {
        if replicas.iter().all(|known| known.node != member.node && !known.shares_address(&member)) {
            replicas.push(member);
        }
    }
    if replicas.len() == 1 {
        return Err(ExitError::usage(
            "the new replica needs another id and other addresses than the running one",
        ));
    }
    replicas.sort_by_key(|member| member.node);
    let cluster = u128::from_str_radix(&status.cluster, 16);
    Ok(DirectoryIdentity {
        cluster: ClusterId(cluster.map_err(|_| remote::not_a_replica(&join.at.server.to_string()))?),
        name: status.name.clone(),
        node: join.new.node,
        members: Cluster { replicas },
        media: if join.nvm { StorageKind::Nvm } else { StorageKind::Disk },
        size: status.journal_bytes,
        groups: status.groups.len() as u8,
        version: status.groups.iter().map(|group| group.version).fold(NEWEST_VERSION, u8::min),
        origin: DeviceOrigin::Founding,
        joined: true,
        machine: status.machine.clone(),
        legacy: status.legacy,
    })
}
