//! `SEEDFAST MEMBER`: changes the members of one group, and waits for the result.

use super::group::{CHANGE_TIMEOUT, GroupAdmin, IN_DOUBT, STARTING};
use crate::cluster::{self, ClusterMember};
use crate::roster;
use crate::shared_replica::SharedReplica;
use crate::unfinished::{self, ChangeRequest};
use seedfast_core::NodeId;
use seedfast_core::paxos::{MemberChange, Members, ReplicaStatus};
use seedfast_core::runtime::Runtime;
use tracing::info;

impl GroupAdmin {
    /// Requests a change, and waits until the new configuration has a leader. A removed replica may be stopped then.
    pub(super) async fn change_members(&self, words: &[String]) -> Result<String, String> {
        self.replica.members().ok_or(STARTING)?;
        let (change, new) = parse(words)?;
        self.request(&change, || self.check(&change, new.as_ref())).await?;
        info!(group = self.replica.label(), %change, "a change of the members was accepted");
        let ballot = self.replica.status().and_then(|status| status.leads);
        // If this leader is succeeded first, another operator's request for the same id may be decided instead.
        let is_made = |members: Members| match &change {
            MemberChange::Add { node, address, .. } => members.addresses.get(node) == Some(address),
            MemberChange::Remove(node) => members.retired.contains(*node),
        };
        let is_done =
            |status: &ReplicaStatus| status.leader.is_some() && self.replica.members().is_some_and(is_made);
        // A term ends with its stop-sign, so a leader that continues has proposed none.
        let is_dropped = |status: &ReplicaStatus| {
            ballot.is_some() && status.leads == ballot && !status.steering.is_transferring
        };
        let timeout = self.scaled(CHANGE_TIMEOUT);
        let status = self.wait(timeout, |status| is_done(status) || is_dropped(status)).await?;
        match change {
            _ if !is_done(&status) && is_dropped(&status) => Err("the change was not made, because no majority of the \
                remaining voters voted in time: check that they run and have caught up, and that their disks have room"
                .into()),
            _ if !is_done(&status) => Err(format!("the change is not complete, and {IN_DOUBT}: check `member list`")),
            MemberChange::Add { node, .. } => {
                Ok(format!("replica {} was added, and votes once it has caught up", node.0))
            }
            MemberChange::Remove(node) => Ok(match self.replica.label() {
                Some(_) => format!(
                    "replica {} was removed, and may be stopped when all groups have removed it",
                    node.0
                ),
                None => format!("replica {} was removed, and may be stopped", node.0),
            }),
        }
    }

    /// Checks what the protocol cannot: the other groups, and the addresses. The tool checks too, but before it sends
    /// its first request, and another operator may be faster.
    fn check(&self, change: &MemberChange, new: Option<&ClusterMember>) -> Result<(), String> {
        let request = match *change {
            MemberChange::Add { node, replaces, .. } => ChangeRequest::Add { node, replaces },
            MemberChange::Remove(node) => ChangeRequest::Remove(node),
        };
        if self.all.len() > 1 {
            let groups: Option<Vec<_>> = self.all.iter().map(SharedReplica::group_progress).collect();
            unfinished::check(&groups.ok_or(STARTING)?, request)?;
        }
        let (Some(new), MemberChange::Add { node, address, replaces }) = (new, change) else { return Ok(()) };
        let is_taken = |members: Members| {
            members.retired.contains(*node)
                || (members.all().contains(*node) && members.addresses.get(node) != Some(address))
        };
        let mut others = self.all.iter().filter(|other| other.group() != self.replica.group());
        if others.any(|other| other.members().is_some_and(is_taken)) {
            return Err(format!(
                "replica {} is or was a member of another group: give a new replica a new id",
                node.0
            ));
        }
        let members = self.replica.members().ok_or(STARTING)?;
        for old in
            self.roster.list(&members).iter().filter(|old| old.node != *node && old.shares_address(new))
        {
            let id = old.node.0;
            if Some(old.node) != *replaces {
                return Err(format!(
                    "replica {id} has this address: choose another one, or use `member replace {id}`"
                ));
            }
            if !self.has_majority_without(&members, old.node) {
                return Err(format!(
                    "replica {id} would have to stop to free this address, and no majority runs without it: check its id, \
                     or choose another address"
                ));
            }
        }
        Ok(())
    }

    fn has_majority_without(&self, members: &Members, old: NodeId) -> bool {
        let (connected, replacements) = (self.roster.connected(), self.roster.mesh.replacements());
        let responds = |node| self.replica.responds(node, self.runtime.now()) == Some(true);
        let votes = |node: &NodeId| {
            *node == self.me
                || (connected.contains(*node) && !replacements.contains(*node) && responds(*node))
        };
        members.voters.without(old).iter().filter(votes).count() >= members.voters.majority()
    }
}

/// Returns the change that the arguments request, and the addresses of the new replica.
fn parse(words: &[String]) -> Result<(MemberChange, Option<ClusterMember>), String> {
    let mut words = words.to_vec();
    words.iter_mut().take(1).for_each(|verb| verb.make_ascii_lowercase());
    let new = words.pop_if(|last| last.contains('=')).map(|entry| cluster::replica(&entry)).transpose()?;
    words.extend(new.iter().flat_map(|new| [new.node.0.to_string(), roster::stored(new)]));
    let change = MemberChange::parse(words.join(" ").as_bytes());
    let change = change.filter(|change| matches!(change, MemberChange::Add { .. }) == new.is_some());
    Ok((change.ok_or_else(|| super::usage("MEMBER"))?, new))
}
