//! Runs an operator's command in one group, and waits for its result.

use crate::election;
use crate::preserved::PreservedFiles;
use crate::roster::Roster;
use crate::shared_replica::SharedReplica;
use seedfast_core::client::{Response, Status};
use seedfast_core::groups::addressed;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::{NEWEST_VERSION, ReplicaStatus, Slot};
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::{Buffer, Duration, NodeId};
use seedfast_node::file_writer::FileWriter;
use seedfast_runtime_real::RealRuntime;
use std::cell::Cell;
use std::fmt::Display;
use std::future::poll_fn;
use tracing::info;

/// The interval at which the progress of a command is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum time to wait for a snapshot before the reply asks the operator to check again later.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time to wait for another leader, with the default election timeout. The replica gives up a transfer sooner.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// The same until a change of the members is decided and the new configuration has a leader.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends an operator's commands to the replica, and waits for their results.
pub(super) struct GroupAdmin {
    pub(super) runtime: RealRuntime,
    pub(super) clients: Clients,
    pub(super) replica: SharedReplica,
    /// The replicas of all groups.
    pub(super) all: Vec<SharedReplica>,
    pub(super) me: NodeId,
    pub(super) roster: Roster,
    pub(super) files: PreservedFiles,
    pub(super) writer: FileWriter,
    /// The priority that an operator has chosen.
    pub(super) priority: Cell<Option<u8>>,
    pub(super) election_timeout: Option<Duration>,
}

impl GroupAdmin {
    /// Adapts a wait to this replica's election timeout.
    pub(super) fn scaled(&self, wait: Duration) -> Duration {
        election::scaled(wait, self.election_timeout)
    }

    /// Requests a change that only the leader can make, again if it is busy with another one. `check` precedes each
    /// attempt at the leader, and may fail for a moment: this node's replicas of other groups may be behind.
    pub(super) async fn request(
        &self,
        change: impl Display,
        check: impl Fn() -> Result<(), String>,
    ) -> Result<(), String> {
        let until = self.runtime.now().monotonic + self.scaled(TRANSFER_TIMEOUT);
        loop {
            if self.replica.get().leader() == Some(self.me)
                && let Err(why) = check()
            {
                let now = self.runtime.now().monotonic;
                if now >= until {
                    return Err(why);
                }
                self.runtime.sleep(now + POLL_INTERVAL).await;
                continue;
            }
            let answer = self.exchange(&change).await;
            let (response, now) = (
                Response::decode(&answer).expect("the replica encodes valid responses"),
                self.runtime.now().monotonic,
            );
            match (response.status, response.leader) {
                (Status::Done, _) => return Ok(()),
                // The election after the last change may not be over.
                (Status::Overloaded, _) | (Status::NotLeader, None) if now < until => {
                    self.runtime.sleep(now + POLL_INTERVAL).await
                }
                (Status::NotLeader, leader) => return Err(not_leader(leader)),
                _ => return Err(String::from_utf8_lossy(response.payload).into_owned()),
            }
        }
    }

    pub(super) async fn exchange(&self, command: impl Display) -> Buffer {
        let text = match self.replica.label() {
            Some(_) => addressed(self.replica.group(), command),
            None => command.to_string(),
        };
        let connection = seedfast_node::connect_internally(&self.clients);
        connection.control(text.into_bytes().into());
        let mut answers = Vec::new();
        poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
        answers.swap_remove(0)
    }

    pub(super) async fn run(&self, command: Control) -> Result<String, String> {
        let quarantines = self.replica.quarantines();
        let applied = match command {
            Control::Upgrade { .. } => self.request(command, || Ok(())).await.map(|()| Slot(0))?,
            Control::Transfer(Some(to)) if self.roster.mesh.replacements().contains(to) => {
                return Err(format!(
                    "replica {} has a replacement directory, and neither votes nor leads: name another one",
                    to.0
                ));
            }
            _ => self.send(command).await?,
        };
        info!(group = self.replica.label(), %command, "a command was accepted");
        match command {
            Control::Snapshot => {
                // A repair can be over before the next check.
                let was_quarantined = || self.replica.quarantines() != quarantines;
                let has_ended = |status: &ReplicaStatus| {
                    status.snapshot >= applied
                        || self.replica.get().quarantine().is_some()
                        || was_quarantined()
                };
                let durable = self.wait(SNAPSHOT_TIMEOUT, has_ended).await?.snapshot;
                self.replica.check_state()?;
                if was_quarantined() {
                    return Err(
                        "the replica was quarantined meanwhile, and has the state of a peer: check STATUS"
                            .into(),
                    );
                }
                if durable < applied {
                    return Err(format!(
                        "the snapshot of everything below slot {applied} is not durable yet: check STATUS"
                    ));
                }
                Ok(format!("a snapshot of everything below slot {durable} is durable"))
            }
            Control::Transfer(to) => match (self.next_leader().await?, to) {
                (Some(leader), _) if to.map_or(leader != self.me, |to| to == leader) => {
                    // As the preferred leader of this group, this replica would take over again.
                    if leader != self.me && self.priority.get().is_none() {
                        self.priority.set(Some(0));
                        self.send(Control::Priority(0)).await?;
                    }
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
                let leads = is_elected(&self.wait(self.scaled(TRANSFER_TIMEOUT), is_known).await?);
                if leads {
                    self.send(command).await?;
                }
                if leads && self.next_leader().await? == Some(self.me) {
                    return Err(format!("this replica is drained but still leads: {NO_SUCCESSOR}"));
                }
                Ok("this replica is drained and does not lead".into())
            }
            Control::Undrain => Ok("this replica may lead".into()),
            Control::Priority(priority) => {
                self.priority.set(Some(priority));
                Ok(format!("the priority of this replica is {priority}"))
            }
            Control::Upgrade { .. } => {
                let is_done = |_: &ReplicaStatus| self.replica.get().version() == NEWEST_VERSION;
                if !is_done(&self.wait(self.scaled(CHANGE_TIMEOUT), is_done).await?) {
                    return Err(format!("the upgrade {IN_DOUBT}: repeat it, and start no older build"));
                }
                Ok(format!("the version is {NEWEST_VERSION}"))
            }
        }
    }

    /// Sends a command to the replica. Returns the first slot that it has not applied.
    pub(super) async fn send(&self, command: Control) -> Result<Slot, String> {
        let answer = self.exchange(command).await;
        let response = Response::decode(&answer).expect("the replica encodes valid responses");
        Err(match (response.status, response.leader, response.payload.try_into()) {
            (.., Err(_)) => STARTING.into(),
            (Status::Done, _, Ok(applied)) => return Ok(Slot(u64::from_le_bytes(applied))),
            (Status::NotLeader, leader, _) => not_leader(leader),
            (Status::Overloaded, ..) => "another transfer is in progress: try again in a second".into(),
            _ => "the cluster has no such replica to hand over to: `member list` shows the voters".into(),
        })
    }

    /// Waits for the end of a transfer, and returns the leader.
    async fn next_leader(&self) -> Result<Option<NodeId>, String> {
        let is_over = |status: &ReplicaStatus| status.leader.is_some() && !status.steering.is_transferring;
        let status = self.wait(self.scaled(TRANSFER_TIMEOUT), is_over).await?;
        if status.leads.is_some() && status.steering.is_transferring && !status.steering.is_drained {
            return Err(format!(
                "the transfer still waits for a successor, and {IN_DOUBT}: check the status"
            ));
        }
        Ok(status.leader)
    }

    /// Returns the replica's status as soon as `is_done` holds for it, or after `timeout`.
    pub(super) async fn wait(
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
        Some(leader) => format!("{NOT_LEADER}: send the command to replica {}", leader.0),
        None => "no leader is known to this replica: try again".into(),
    }
}

pub(crate) const IN_DOUBT: &str = "may or may not take effect";
pub(crate) const NOT_LEADER: &str = "this replica does not lead";
pub(crate) const STARTING: &str = "the replica is still reading its journal: try again when it is ready";
const NO_SUCCESSOR: &str = "no other one runs, reaches a majority, has caught up, votes and is not drained";
