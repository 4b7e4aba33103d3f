//! Repairs of one group. The replica keeps an outvoted state until it gets a command, and this module sends that command
//! only after the state is [preserved](crate::preserved) (I54).

use super::group::{GroupAdmin, STARTING};
use crate::cli::RepairMode;
use seedfast_core::runtime::Runtime;
use seedfast_core::{Duration, Instant, NodeId};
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
        if mode == RepairMode::Manual {
            self.exchange("repair manually").await;
        }
        let (mut recorded, mut next_attempt) = (None, Instant::ZERO);
        loop {
            self.pause().await;
            let has_files = !self.replica.repairs().backups.is_empty() || self.has_conflict();
            if has_files {
                self.list_preserved();
            }
            let conflict = self.replica.get().log_conflict();
            if let Some((peer, _)) = conflict.filter(|_| conflict != recorded)
                && self.record_conflict(peer).await
            {
                recorded = conflict;
            }
            let obstacle = if !self.replica.get().awaits_repair() {
                None
            } else if mode == RepairMode::Manual {
                Some("it runs with --repair manual".to_owned())
            } else if self.has_conflict() {
                Some("the logs differ, and its own may be the right one".to_owned())
            } else if next_attempt <= self.runtime.now().monotonic {
                let failure = self.repair().await.err();
                failure.inspect(|_| next_attempt = self.runtime.now().monotonic + RETRY_INTERVAL)
            } else {
                continue;
            };
            let before = std::mem::replace(&mut self.replica.repairs().obstacle, obstacle.clone());
            if obstacle.is_some()
                && obstacle != before
                && let Err(why) = self.replica.check_state()
            {
                warn!(group = self.replica.label(), "{why}");
            }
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

    /// Raises the alarm for logs that differ, and returns whether it outlasts a restart.
    async fn record_conflict(&self, peer: NodeId) -> bool {
        if self.has_conflict() {
            return true;
        }
        let group = self.replica.group();
        self.replica.repairs().conflict = Some(self.files.conflict_marker(group));
        if self.files.mark_conflict(group).is_err() {
            return false;
        }
        warn!(group = self.replica.label(), peer = peer.0, "the log of a peer differs at a decided slot");
        // Either side may go on to learn commands of the other, which can overwrite its own.
        if let Err(why) = self.preserve().await {
            warn!(group = self.replica.label(), "{why}: stop this replica, and back it up");
        }
        true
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
            let _ = backup.map(fs::remove_file);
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

    fn has_conflict(&self) -> bool {
        self.replica.repairs().conflict.is_some()
    }

    async fn pause(&self) {
        self.runtime.sleep(self.runtime.now().monotonic + CHECK_INTERVAL).await;
    }
}
