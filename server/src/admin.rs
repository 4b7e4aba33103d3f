//! Operator's commands for a running replica: `SEEDFAST SNAPSHOT`, `TRANSFER`, `DRAIN`, `UNDRAIN` and `PRIORITY`.
//! (`SEEDFAST STATUS` is part of the service.)

use crate::shared_replica::SharedReplica;
use seedfast_core::client::{Response, Status};
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::{ReplicaStatus, Slot};
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::{Duration, NodeId};
use seedfast_kv::server::RespService;
use seedfast_runtime_real::RealRuntime;
use std::future::poll_fn;
use tracing::{info, warn};

/// The interval at which the progress of a command is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum time to wait for a snapshot before the reply asks the operator to check again later.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time to wait for another leader. The replica gives up a transfer sooner.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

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
        let connection = self.clients.connect();
        connection.control(command.encode());
        let mut answers = Vec::new();
        poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
        let response = Response::decode(&answers[0]).expect("the replica encodes valid responses");
        Err(match (response.status, response.leader, response.payload.try_into()) {
            (.., Err(_)) => "the replica is still reading its journal: try again when it is ready".into(),
            (Status::Done, _, Ok(applied)) => return Ok(Slot(u64::from_le_bytes(applied))),
            (Status::NotLeader, Some(leader), _) => {
                format!("this replica does not lead: send the command to replica {}", leader.0)
            }
            (Status::NotLeader, None, _) => "no leader is known to this replica: try again".into(),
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

const NO_SUCCESSOR: &str = "no other one runs, reaches a majority, has caught up, votes and is not drained";
