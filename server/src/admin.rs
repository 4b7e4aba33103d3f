//! Operator's commands for a running replica: `SEEDFAST SNAPSHOT`, `TRANSFER`, `DRAIN`, `UNDRAIN`, `PRIORITY` and
//! `MEMBER`. (`SEEDFAST STATUS` is part of the service.)

use crate::cluster;
use crate::roster::{self, Roster};
use crate::shared_replica::SharedReplica;
use seedfast_core::client::{Response, Status};
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::{MemberChange, Members, ReplicaStatus, Slot};
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::transport::{MeshView, WITH_RECONFIGURATION};
use seedfast_core::{Buffer, Duration, NodeId};
use seedfast_kv::server::RespService;
use seedfast_runtime_real::RealRuntime;
use std::future::poll_fn;
use std::rc::Rc;
use tracing::{info, warn};

/// The interval at which the progress of a command is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum time to wait for a snapshot before the reply asks the operator to check again later.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time to wait for another leader. The replica gives up a transfer sooner.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time to wait until a change of the members is decided and the new configuration has a leader.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Each command with the arguments that it takes, and its summary.
const COMMANDS: [(&str, &str, &str); 5] = [
    ("SNAPSHOT", "none", "Takes a snapshot now, and answers when it is durable."),
    (
        "TRANSFER",
        "a replica's id or none",
        "Hands leadership over to the replica with the given id, or to any other.",
    ),
    (
        "DRAIN",
        "none",
        "Hands leadership over, and keeps it away from this replica until UNDRAIN or a restart.",
    ),
    ("UNDRAIN", "none", "Lets this replica lead again."),
    (
        "PRIORITY",
        "a number from 0 to 255",
        "Sets the priority, 0 to 255, with which this replica is preferred as leader.",
    ),
];

/// Sends an operator's commands to the replica, and waits for their results.
#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) runtime: RealRuntime,
    pub(crate) clients: Clients,
    pub(crate) replica: SharedReplica,
    pub(crate) me: NodeId,
    pub(crate) roster: Roster,
    pub(crate) mesh: Rc<MeshView<RealRuntime>>,
}

impl Admin {
    /// Adds the commands to the service.
    pub(crate) fn register(&self, service: &RespService) {
        for (name, arguments, summary) in COMMANDS {
            let admin = self.clone();
            service.add_operation(name, summary, move |mut words| {
                let (admin, name) = (admin.clone(), name.to_lowercase());
                words.insert(0, name.clone().into_bytes());
                Box::pin(async move {
                    let usage =
                        || format!("wrong arguments for 'seedfast|{name}' command: it takes {arguments}");
                    admin.run(Control::parse(&words.join(&b' ')).ok_or_else(usage)?).await
                })
            });
        }
        let admin = self.clone();
        service.add_operation(
            "MEMBER",
            "Changes the members; `seedfast-kv member` sends it.",
            move |words| Box::pin(admin.clone().change_members(words)),
        );
    }

    /// Returns the change that the arguments of `SEEDFAST MEMBER` request.
    fn requested_change(&self, words: &[Vec<u8>], members: &Members) -> Result<MemberChange, String> {
        let mut words: Vec<String> =
            words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
        words.iter_mut().take(1).for_each(|verb| verb.make_ascii_lowercase());
        let new =
            words.pop_if(|last| last.contains('=')).map(|entry| cluster::replica(&entry)).transpose()?;
        words.extend(new.iter().flat_map(|new| [new.node.0.to_string(), roster::stored(new)]));
        match (MemberChange::parse(words.join(" ").as_bytes()), new) {
            (Some(change @ MemberChange::Remove(_)), None) => Ok(change),
            (Some(change @ MemberChange::Add { node, replaces, .. }), Some(new)) => {
                let mut staying = self.roster.list(members).into_iter().filter(|old| old.node != node && Some(old.node) != replaces);
                match staying.find(|old| old.shares_address(&new)) {
                    Some(old) => Err(format!("replica {} has this address: choose another one, or replace it", old.node.0)),
                    None => Ok(change),
                }
            }
            _ => Err("wrong arguments for 'seedfast|member' command: it takes ADD id=host:port, REPLACE id id=host:port \
                      or REMOVE id".into()),
        }
    }

    /// Requests a change, and waits until the new configuration has a leader. A removed replica may be stopped then.
    async fn change_members(self, words: Vec<Vec<u8>>) -> Result<String, String> {
        let members = self.replica.members().ok_or(STARTING)?;
        let change = self.requested_change(&words, &members)?;
        // Such a replica refuses the stop-sign, and nothing can be decided after that without a quorum for it.
        let is_old =
            |node: &NodeId| self.mesh.version_of(*node).is_some_and(|version| version < WITH_RECONFIGURATION);
        if let Some(NodeId(old)) = members.all().and(self.mesh.connected_peers()).iter().find(is_old) {
            return Err(format!("replica {old} runs a build that cannot change members: upgrade it first"));
        }
        let until = self.runtime.now().monotonic + TRANSFER_TIMEOUT;
        loop {
            let answer = self.exchange(change.to_string().into_bytes().into()).await;
            let (response, now) = (
                Response::decode(&answer).expect("the replica encodes valid responses"),
                self.runtime.now().monotonic,
            );
            match (response.status, response.leader) {
                (Status::Done, _) => break,
                // The election after the last change may not be over.
                (Status::Overloaded, _) | (Status::NotLeader, None) if now < until => {
                    self.runtime.sleep(now + POLL_INTERVAL).await
                }
                (Status::NotLeader, leader) => return Err(not_leader(leader)),
                _ => return Err(String::from_utf8_lossy(response.payload).into_owned()),
            }
        }
        info!(%change, "a change of the members was accepted");
        let is_made = |members: Members| match change {
            MemberChange::Add { node, .. } => members.all().contains(node),
            MemberChange::Remove(node) => members.retired.contains(node),
        };
        let is_done =
            |status: &ReplicaStatus| status.leader.is_some() && self.replica.members().is_some_and(is_made);
        if !is_done(&self.wait(CHANGE_TIMEOUT, is_done).await?) {
            return Err(
                "the change is not complete, and may or may not take effect: check `member list`".into()
            );
        }
        Ok(match change {
            MemberChange::Add { node, .. } => {
                format!("replica {} was added, and votes once it has caught up", node.0)
            }
            MemberChange::Remove(node) => format!("replica {} was removed, and may be stopped", node.0),
        })
    }

    async fn exchange(&self, command: Buffer) -> Buffer {
        let connection = self.clients.connect();
        connection.control(command);
        let mut answers = Vec::new();
        poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
        answers.swap_remove(0)
    }

    /// Sets the priority as soon as the replica has read its journal.
    pub(crate) async fn set_priority(self, priority: u8) {
        while self.replica.status().is_none() || self.run(Control::Priority(priority)).await.is_err() {
            self.runtime.sleep(self.runtime.now().monotonic + POLL_INTERVAL).await;
        }
    }

    /// Hands the leadership over before a shutdown. A follower is drained too, so that it does not take over from a
    /// leader that shuts down at the same time.
    pub(crate) async fn prepare_shutdown(&self) {
        if self.replica.status().is_some()
            && let Err(why) = self.run(Control::Drain).await
        {
            warn!("{why}");
        }
    }

    async fn run(&self, command: Control) -> Result<String, String> {
        let applied = self.send(command).await?;
        info!(%command, "a command was accepted");
        match command {
            Control::Snapshot => {
                let durable =
                    self.wait(SNAPSHOT_TIMEOUT, |status| status.snapshot >= applied).await?.snapshot;
                if durable < applied {
                    return Err(format!(
                        "the snapshot of everything below slot {applied} is not durable yet: check STATUS"
                    ));
                }
                Ok(format!("a snapshot of everything below slot {durable} is durable"))
            }
            Control::Transfer(to) => match (self.next_leader().await?, to) {
                (Some(leader), _) if to.map_or(leader != self.me, |to| to == leader) => {
                    Ok(format!("replica {} leads", leader.0))
                }
                (Some(leader), Some(to)) => Err(format!(
                    "replica {} did not take over, and replica {} leads: check that it runs, reaches a majority, has \
                     caught up, votes and is not drained",
                    to.0, leader.0
                )),
                (Some(_), None) => Err(format!("this replica still leads: {NO_SUCCESSOR}")),
                (None, _) => {
                    Err("this replica lost its leadership, and no other one leads yet: check STATUS".into())
                }
            },
            Control::Drain => {
                let is_elected = |status: &ReplicaStatus| status.leads.is_some();
                // A candidate may still win, and has to hand over then.
                let is_known =
                    |status: &ReplicaStatus| is_elected(status) || !status.steering.is_transferring;
                let leads = is_elected(&self.wait(TRANSFER_TIMEOUT, is_known).await?);
                if leads {
                    self.send(command).await?;
                }
                if leads && self.next_leader().await? == Some(self.me) {
                    return Err(format!("this replica is drained but still leads: {NO_SUCCESSOR}"));
                }
                Ok("this replica is drained and does not lead".into())
            }
            Control::Undrain => Ok("this replica may lead".into()),
            Control::Priority(priority) => Ok(format!("the priority of this replica is {priority}")),
        }
    }

    /// Sends a command to the replica. Returns the first slot that it has not applied.
    async fn send(&self, command: Control) -> Result<Slot, String> {
        let answer = self.exchange(command.encode()).await;
        let response = Response::decode(&answer).expect("the replica encodes valid responses");
        Err(match (response.status, response.leader, response.payload.try_into()) {
            (.., Err(_)) => STARTING.into(),
            (Status::Done, _, Ok(applied)) => return Ok(Slot(u64::from_le_bytes(applied))),
            (Status::NotLeader, leader, _) => not_leader(leader),
            (Status::Overloaded, ..) => "another transfer is in progress: try again in a second".into(),
            _ => "the cluster has no such replica to hand over to: CLUSTER NODES lists them".into(),
        })
    }

    /// Waits for the end of a transfer, and returns the leader.
    async fn next_leader(&self) -> Result<Option<NodeId>, String> {
        let is_over = |status: &ReplicaStatus| status.leader.is_some() && !status.steering.is_transferring;
        Ok(self.wait(TRANSFER_TIMEOUT, is_over).await?.leader)
    }

    /// Returns the replica's status as soon as `is_done` holds for it, or after `timeout`.
    async fn wait(
        &self,
        timeout: Duration,
        is_done: impl Fn(&ReplicaStatus) -> bool,
    ) -> Result<ReplicaStatus, String> {
        let until = self.runtime.now().monotonic + timeout;
        loop {
            let (status, now) =
                (self.replica.status().ok_or("the replica ended")?, self.runtime.now().monotonic);
            if is_done(&status) || now >= until {
                return Ok(status);
            }
            self.runtime.sleep(now + POLL_INTERVAL).await;
        }
    }
}

fn not_leader(leader: Option<NodeId>) -> String {
    match leader {
        Some(leader) => format!("this replica does not lead: send the command to replica {}", leader.0),
        None => "no leader is known to this replica: try again".into(),
    }
}

pub(crate) const STARTING: &str = "the replica is still reading its journal: try again when it is ready";
const NO_SUCCESSOR: &str = "no other one runs, reaches a majority, has caught up, votes and is not drained";
