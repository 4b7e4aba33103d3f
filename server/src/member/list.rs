//! `member list`: the members of each group as its leader sees them, and what an operator has to do about them.

use crate::cli::AnyReplica;
use crate::exit_error::ExitError;
use crate::roster::{GroupDocument, MemberDocument};
use crate::{remote, unfinished};
use std::collections::BTreeSet;

/// Prints the list. A group whose leader does not reply is shown as the given replica sees it.
pub(super) fn run(at: &AnyReplica) -> Result<(), ExitError> {
    let (mut status, mut notes) = (remote::status(at)?, BTreeSet::new());
    for index in 0..status.groups.len() {
        let leader = status.groups[index].leader.and_then(|id| status.groups[index].member(id)).cloned();
        match remote::leader(at, &status, index) {
            Ok((address, group)) => {
                let is_elsewhere = |leader: &MemberDocument| leader.listens.as_ref() == Some(&address);
                notes
                    .extend(leader.filter(is_elsewhere).map(|leader| remote::misdirected(&leader, &address)));
                status.groups[index] = group;
            }
            Err(why) => notes.extend([why.to_string()]),
        }
    }
    for group in &status.groups {
        let GroupDocument { id, version, configuration, role, .. } = group;
        print_line!("group {id}, version {version}, configuration {configuration}, according to a {role}");
        for member in &group.members {
            let entry = member.entry().unwrap_or_else(|| format!("{}=?", member.id));
            print_line!("{entry}  {}{}", role_of(group, member), condition(member));
            notes.extend(advice(member));
        }
    }
    unfinished::find(&status.progress()).iter().for_each(|change| print_line!("unfinished: {change}"));
    notes.iter().for_each(|note| print_line!("note: {note}"));
    Ok(())
}

fn role_of(group: &GroupDocument, member: &MemberDocument) -> String {
    match member.replaces {
        _ if member.learns_only => "replacement, never votes".into(),
        _ if member.votes && group.leader == Some(member.id) => "leader".into(),
        _ if member.votes => "voter".into(),
        None => "learner".into(),
        Some(old) => format!("learner, will replace {old}"),
    }
}

fn condition(member: &MemberDocument) -> &'static str {
    match (member.connected, member.responds) {
        (false, _) => ", not connected",
        (true, Some(false)) => ", not responding",
        (true, _) => "",
    }
}

fn advice(member: &MemberDocument) -> Option<String> {
    let MemberDocument { id, peers, .. } = member;
    if member.learns_only {
        return Some(format!(
            "replica {id} has a replacement directory, so the cluster has one vote less: run `member replace {id}` with a \
             new id and an empty directory"
        ));
    }
    peers.as_ref().filter(|_| member.inbound && !member.connected).map(|peers| {
        format!(
            "replica {id} runs, but is not reached at {peers}: if that address is wrong, restart it with --peer \
             {id}=HOST:PORT/CLIENT-PORT"
        )
    })
}
