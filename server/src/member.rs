//! `member add`, `remove`, `replace` and `list`: changes the members of a running cluster.
//!
//! The groups change one after another. A command that was interrupted continues with the others when it is repeated.

use crate::cli::{Join, MemberCommand};
use crate::cluster::{self, Cluster};
use crate::exit_error::ExitError;
use crate::identity::{DirectoryIdentity, StorageKind};
use crate::roster::{GroupDocument, MemberDocument, StatusDocument};
use crate::{format, remote};
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_core::{ClusterId, NodeId};

/// Runs the command and prints its result.
///
/// # Errors
/// The leader cannot be reached or refuses the change, or the data directory cannot be created.
pub(crate) fn run(command: MemberCommand) -> Result<(), ExitError> {
    match command {
        MemberCommand::Add(join) => add(&join, None),
        MemberCommand::Replace { old, join } => add(&join, Some(old)),
        MemberCommand::Remove { id, at } => {
            let groups = remote::status_at_leaders(&at)?.groups;
            let mut open: Vec<usize> =
                (0..groups.len()).filter(|index| has_member(&groups[*index], id.0)).collect();
            // If nothing is left to do, the leader's refusal explains that.
            open.extend(open.is_empty().then_some(0));
            open.iter().try_for_each(|index| check_learner(&groups[*index], id.0))?;
            open.into_iter()
                .try_for_each(|index| remote::at_leader(&at, index, &["MEMBER", "REMOVE", &id.0.to_string()]))
        }
        MemberCommand::List(at) => {
            remote::status_at_leaders(&at).map(|status| status.groups.iter().for_each(list))
        }
    }
}

fn has_member(group: &GroupDocument, id: u8) -> bool {
    group.members.iter().any(|member| member.id == id)
}

/// Refuses a change of replica `id` while another one is being added. The group would too, but earlier groups would have
/// begun the change by then, and the two changes would block each other.
fn check_learner(group: &GroupDocument, id: u8) -> Result<(), ExitError> {
    let Some(learner) = group.members.iter().find(|member| !member.votes && member.id != id) else {
        return Ok(());
    };
    Err(ExitError::wrong(format!(
        "replica {} is still being added: wait until it votes, or remove it",
        learner.id
    )))
}

fn list(status: &GroupDocument) {
    let GroupDocument { id, version, configuration, role, .. } = status;
    print_line!("group {id}, version {version}, configuration {configuration}, according to a {role}");
    for member in &status.members {
        let role = match (member.votes, member.replaces) {
            (true, _) if status.leader == Some(member.id) => "leader".into(),
            (true, _) => "voter".into(),
            (false, None) => "learner".into(),
            (false, Some(old)) => format!("learner, will replace {old}"),
        };
        let entry = entry(member).unwrap_or_else(|| format!("{}=?", member.id));
        print_line!("{entry}  {role}{}", if member.connected { "" } else { ", not connected" });
    }
}

fn entry(member: &MemberDocument) -> Option<String> {
    Some(format!("{}={}/{}", member.id, member.peers.as_ref()?, member.clients.as_ref()?))
}

/// Creates the data directory first and then asks for the change, so that the command can be repeated after a failure
/// of either step.
fn add(join: &Join, replaces: Option<NodeId>) -> Result<(), ExitError> {
    let Join { new, data, at, .. } = join;
    let (status, id) = (remote::status_at_leaders(at)?, new.node.0);
    let identity = identity(join, &status)?;
    let is_ours = |found: DirectoryIdentity| {
        found.joined && found.cluster == identity.cluster && found.members.replica(found.node) == Ok(new)
    };
    let is_repeated = DirectoryIdentity::read(data).is_ok_and(is_ours);
    let is_member = |group: &GroupDocument| has_member(group, id);
    // An empty journal under the id of a voter would vote without that voter's promises.
    if status.groups.iter().any(|group| group.removed.contains(&id) || (is_member(group) && !is_repeated)) {
        return Err(ExitError::usage(format!(
            "replica {id} is or was a member, and an id is never used again: choose a new one"
        )));
    }
    let differs = |group: &GroupDocument, member: &MemberDocument| {
        member.id == id
            && !member.votes
            && member.replaces != replaces.map(|old| old.0).filter(|old| has_member(group, *old))
    };
    if status.groups.iter().any(|group| group.members.iter().any(|member| differs(group, member))) {
        return Err(ExitError::usage(format!(
            "replica {id} is being added by another request, which `member list` shows: cancel that with `member remove \
             {id}`, and begin again with a new id"
        )));
    }
    status.groups.iter().try_for_each(|group| check_learner(group, id))?;
    // After a replacement that was cancelled, only some groups may still have the old replica.
    let is_partly_removed = |old: &NodeId, index: usize| {
        !has_member(&status.groups[index], old.0)
            && status.groups.iter().any(|group| has_member(group, old.0))
    };
    if !is_repeated {
        format::make(&identity, data)?;
    }
    for index in (0..status.groups.len()).filter(|index| !is_member(&status.groups[*index])) {
        let (old, new) = (
            replaces.filter(|old| !is_partly_removed(old, index)).map(|old| old.0.to_string()),
            format!("{id}={}/{}", new.peers, new.clients),
        );
        let words = match &old {
            Some(old) => vec!["MEMBER", "REPLACE", old, &new],
            None => vec!["MEMBER", "ADD", &new],
        };
        let kept = |why| ExitError::wrong(format!("{why}; {} is kept for another attempt", data.display()));
        remote::at_leader(at, index, &words).map_err(kept)?;
    }
    let native = if identity.machine.is_some() { " --native HOST:PORT" } else { "" };
    print_line!("start it with: {} serve --data {}{native}", identity.program(), data.display());
    Ok(())
}

fn identity(join: &Join, status: &StatusDocument) -> Result<DirectoryIdentity, ExitError> {
    let members = status
        .groups
        .iter()
        .flat_map(|group| &group.members)
        .filter_map(|member| cluster::replica(&entry(member)?).ok());
    // The new replica may take over the addresses of the one that it replaces.
    let mut replicas: Vec<_> =
        members.filter(|member| member.node != join.new.node && !member.shares_address(&join.new)).collect();
    if replicas.is_empty() {
        return Err(ExitError::usage(
            "the new replica needs another id and other addresses than the running one",
        ));
    }
    replicas.push(join.new.clone());
    replicas.sort_by_key(|member| member.node);
    replicas.dedup_by_key(|member| member.node);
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
