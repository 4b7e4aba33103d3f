//! Repairs of one group. This module makes the replica wait for a command, which it sends for an outvoted state
//! only after that is [preserved](crate::preserved) (I54).

use super::group::{GroupAdmin, STARTING};
use crate::cli::RepairMode;
use seedfast_core::paxos::QuarantineCause;
use seedfast_core::runtime::Runtime;
use seedfast_core::{Duration, NodeId};
use std::path::PathBuf;
use std::{fs, thread};
use tracing::{info, warn};

/// The interval at which the replica, and a backup in progress, are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The time between two attempts to preserve a state. Each reads the journal, and may fill the disk for a moment.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl GroupAdmin {
    /// Starts the automatic repairs, and keeps the report for the alarms up to date.
    pub(super) async fn supervise_repairs(&self, mode: RepairMode) {
        self.list_preserved();
        while !self.replica.began() {
            self.pause().await;
        }
        // Otherwise the replica would go ahead after a while, even if its state cannot be preserved.
        self.exchange("repair manually").await;
        let mut marked = None;
        // The last run may have ended between the marker and its backup.
        let mut owes_backup = self.has_conflict() && !self.has_backups();
        loop {
            self.pause().await;
            // The journal is intact and agrees with the peers, so there is nothing to preserve.
            if mode == RepairMode::Automatic && self.is_held_for(QuarantineCause::DamagedMemory) {
                self.exchange("repair").await;
            }
            if self.has_conflict() || self.has_backups() {
                self.list_preserved();
            }
            let conflict = self.replica.get().log_conflict();
            if let Some((peer, _)) = conflict.filter(|_| conflict != marked && !self.has_conflict()) {
                owes_backup = true;
                if let Err(why) = self.mark_conflict(peer).await {
                    self.report(mode, Err(why)).await;
                    continue;
                }
            }
            marked = conflict;
            let mut result = Ok(());
            // Either side of a conflict may go on to learn commands of the other, which can overwrite its own.
            if owes_backup {
                result = self.preserve().await.map(drop);
                owes_backup = result.is_err();
            } else if mode == RepairMode::Automatic
                && self.is_held_for(QuarantineCause::Outvoted)
                && !self.needs_choice()
            {
                result = self.repair().await;
            }
            self.report(mode, result).await;
        }
    }

    /// Reports what keeps the replica from a repair, and waits after a failure.
    async fn report(&self, mode: RepairMode, result: Result<(), String>) {
        let failure = result.err();
        let obstacle = match mode {
            _ if !self.awaits_repair() => None,
            RepairMode::Manual => Some("it runs with --repair manual".to_owned()),
            _ if self.needs_choice() => Some("the logs differ, and its own may be the right one".to_owned()),
            RepairMode::Automatic => failure.clone(),
        };
        if let Some(why) = obstacle.as_ref().filter(|_| obstacle != self.replica.repairs().obstacle) {
            warn!(group = self.replica.label(), "the repair waits for SEEDFAST ADOPT, because {why}");
        }
        self.replica.repairs().obstacle = obstacle;
        self.replica.repairs().failure.clone_from(&failure);
        if failure.is_some() {
            self.runtime.sleep(self.runtime.now().monotonic + RETRY_INTERVAL).await;
        }
    }

    /// Preserves the state, and then lets the replica replace it.
    async fn repair(&self) -> Result<(), String> {
        let situation = || (self.replica.quarantines(), self.replica.get().log_conflict());
        let before = situation();
        self.preserve().await?;
        if situation() == before {
            self.exchange("repair").await;
        }
        Ok(())
    }

    /// Raises the alarm for logs that differ, and makes it outlast a restart.
    async fn mark_conflict(&self, peer: NodeId) -> Result<(), String> {
        warn!(group = self.replica.label(), peer = peer.0, "the log of a peer differs at a decided slot");
        let group = self.replica.group();
        self.replica.repairs().conflict = Some(self.files.conflict_marker(group));
        let files = self.files.clone();
        let marked = self.writer.run(move || files.mark_conflict(group)).await;
        marked.map_err(|why| format!("that file cannot be created ({why})"))
    }

    /// Makes the replica take the state of `source`. Unless it `is_forced`, its own is preserved first.
    pub(super) async fn adopt(&self, source: NodeId, is_forced: bool) -> Result<String, String> {
        let peers = self.replica.members().ok_or(STARTING)?.voters.without(self.me);
        let mut backup = None;
        if !is_forced && peers.iter().any(|peer| peer == source) {
            let advice = |why| format!("{why}: make room there, or append FORCE to discard the state");
            backup = Some(self.preserve().await.map_err(advice)?);
        }
        let command = format!("adopt {}", source.0);
        if let Err(why) = self.request(&command, || Ok(())).await {
            // Nothing is replaced. If the file stays, its alarm names it.
            let _ = self.writer.run(move || backup.map(fs::remove_file)).await;
            self.list_preserved();
            return Err(why);
        }
        info!(group = self.replica.label(), %command, "a command was accepted");
        Ok(if source == self.me {
            "this replica uses its stored state again from its next start on: restart it".into()
        } else {
            format!("this replica is quarantined until it has the state of replica {}", source.0)
        })
    }

    /// Backs the journal up on another thread, so that the replica continues to vote.
    async fn preserve(&self) -> Result<PathBuf, String> {
        let (files, group) = (self.files.clone(), self.replica.group());
        let version = self.all.iter().map(|replica| replica.get().version()).fold(0, u8::max);
        let writer = thread::Builder::new().name("preserve".into()).spawn(move || files.add(group, version));
        let writer =
            writer.map_err(|why| format!("the state cannot be preserved without a thread ({why})"))?;
        while !writer.is_finished() {
            self.pause().await;
        }
        let path = writer.join().map_err(|_| "the thread that preserves the state has panicked")??;
        info!(group = self.replica.label(), "the state is preserved in {}", path.display());
        self.replica.repairs().backups = self.files.of_group(group);
        Ok(path)
    }

    fn list_preserved(&self) {
        let (mut report, group) = (self.replica.repairs(), self.replica.group());
        report.backups = self.files.of_group(group);
        report.conflict = Some(self.files.conflict_marker(group)).filter(|marker| marker.exists());
    }

    fn awaits_repair(&self) -> bool {
        self.replica.get().awaits_repair()
    }

    fn is_held_for(&self, cause: QuarantineCause) -> bool {
        self.awaits_repair() && self.replica.get().quarantine() == Some(cause)
    }

    /// Whether the repair waits until an operator has chosen a history. It does not if too few voters with a state remain
    /// for a majority, because writes would stop (I55). The preserved state and the alarm then keep the evidence.
    fn needs_choice(&self) -> bool {
        let stateless = self.replica.get().stateless_peers().with(self.me);
        let has_majority = self.replica.members().is_none_or(|members| {
            let voters = members.voters;
            voters.len() - voters.and(stateless).len() >= voters.majority()
        });
        self.has_conflict() && has_majority
    }

    fn has_backups(&self) -> bool {
        !self.replica.repairs().backups.is_empty()
    }

    fn has_conflict(&self) -> bool {
        self.replica.repairs().conflict.is_some()
    }

    async fn pause(&self) {
        self.runtime.sleep(self.runtime.now().monotonic + CHECK_INTERVAL).await;
    }
}
