//! `member add`, `remove`, `replace` and `list`: changes the members of a running cluster.

use crate::cli::{Join, MemberCommand};
use crate::cluster::{self, Cluster};
use crate::exit_error::ExitError;
use crate::identity::{DirectoryIdentity, StorageKind};
use crate::roster::{MemberDocument, StatusDocument};
use crate::{format, remote};
use seedfast_core::journal::DeviceOrigin;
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
            let leader = remote::leader(&at)?;
            print_line!("{}", remote::operate(&leader, &["MEMBER", "REMOVE", &id.0.to_string()])?);
            Ok(())
        }
        MemberCommand::List(at) => {
            list(&remote::status(&remote::leader(&at)?)?);
            Ok(())
        }
    }
}

fn list(status: &StatusDocument) {
    print_line!(
        "configuration {}, according to replica {} ({})",
        status.configuration,
        status.node,
        status.role
    );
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
    let (leader, id) = (remote::leader(at)?, new.node.0);
    let status = remote::status(&leader)?;
    let identity = identity(join, &status)?;
    let is_ours = |found: DirectoryIdentity| {
        found.joined && found.cluster == identity.cluster && found.members.replica(found.node) == Ok(new)
    };
    let is_repeated = DirectoryIdentity::read(data).is_ok_and(is_ours);
    let is_member = status.members.iter().any(|member| member.id == id);
    // An empty journal under the id of a voter would vote without that voter's promises.
    if status.removed.contains(&id) || (is_member && !is_repeated) {
        return Err(ExitError::usage(format!(
            "replica {id} is or was a member, and an id is never used again: choose a new one"
        )));
    }
    let differs = |member: &MemberDocument| {
        member.id == id && !member.votes && member.replaces != replaces.map(|old| old.0)
    };
    if status.members.iter().any(differs) {
        return Err(ExitError::usage(format!(
            "replica {id} is being added by another request, which `member list` shows: cancel that with `member remove \
             {id}`, and begin again with a new id"
        )));
    }
    if !is_repeated {
        format::make(&identity, data)?;
    }
    if !is_member {
        let (old, new) =
            (replaces.map(|old| old.0.to_string()), format!("{id}={}/{}", new.peers, new.clients));
        let words = match &old {
            Some(old) => vec!["MEMBER", "REPLACE", old, &new],
            None => vec!["MEMBER", "ADD", &new],
        };
        let kept = |why| ExitError::wrong(format!("{why}; {} is kept for another attempt", data.display()));
        print_line!("{}", remote::operate(&leader, &words).map_err(kept)?);
    }
    print_line!("start it with: seedfast-kv serve --data {}", data.display());
    Ok(())
}

fn identity(join: &Join, status: &StatusDocument) -> Result<DirectoryIdentity, ExitError> {
    let members = status.members.iter().filter_map(|member| cluster::replica(&entry(member)?).ok());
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
    let cluster = u128::from_str_radix(&status.cluster, 16);
    Ok(DirectoryIdentity {
        cluster: ClusterId(cluster.map_err(|_| remote::not_a_replica(&join.at.server.to_string()))?),
        name: status.name.clone(),
        node: join.new.node,
        members: Cluster { replicas },
        media: if join.nvm { StorageKind::Nvm } else { StorageKind::Disk },
        size: status.journal_bytes,
        standing: DeviceOrigin::Founding,
        joined: true,
    })
}
