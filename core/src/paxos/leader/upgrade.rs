//! The leader raises the [version](crate::paxos::versions) of the group, once the voters support the new one.

use super::Leader;
use crate::id::{NodeId, PeerSet};
use crate::paxos::acceptor::Acceptor;
use crate::paxos::members::ChangeRefused;
use crate::paxos::turn::Turn;
use crate::paxos::versions::Versions;
use crate::time::{Instant, Now};
use alloc::vec::Vec;

/// An upgrade that is not proposed yet.
pub(super) struct PendingUpgrade {
    /// The first heartbeat round after the request. An earlier reply may be from a build that was replaced since.
    round: u64,
    /// The peers that have yet to confirm this round with the new version.
    awaited: PeerSet,
    /// When the operator is no longer waiting, and may have begun to downgrade.
    until: Instant,
    settings: Vec<u8>,
}

impl Leader {
    /// Starts to raise the version to the newest one of this node. With `force`, voters that do not respond are not
    /// waited for. One that is lost for good could otherwise never be replaced in version 1.
    ///
    /// # Errors
    /// The voter that prevents it.
    pub(crate) fn upgrade(
        &mut self,
        acceptor: &Acceptor,
        versions: &Versions,
        now: Now,
        force: bool,
    ) -> Result<(), ChangeRefused> {
        let (config, silent) = (&acceptor.config, self.silent(acceptor, now));
        // The request may be repeated, for example after its response was lost.
        if versions.usable() >= config.newest_version {
            return Ok(());
        }
        // A term that is about to end might not propose the upgrade. In one that has just begun, a silent peer may only
        // have had no time to respond.
        if self.is_transferring() || (!silent.is_empty() && now.monotonic < self.begun + config.election_min)
        {
            return Err(ChangeRefused::Busy);
        }
        let awaited: PeerSet =
            config.peers(acceptor.me).iter().filter(|peer| !silent.contains(*peer)).collect();
        // `force` does not cover this: a voter that is known to run an older build would halt at the upgrade (I38).
        if let Some(peer) = awaited.iter().find(|peer| versions.of(*peer) < Some(config.newest_version)) {
            return Err(ChangeRefused::OldBuild(peer));
        }
        if let Some(peer) = silent.iter().next().filter(|_| !force) {
            return Err(ChangeRefused::Silent(peer));
        }
        let (round, until) = (self.round + 1, now.monotonic + config.election_max.times(2));
        self.upgrade = Some(PendingUpgrade {
            round,
            awaited,
            until,
            settings: versions.encode_upgrade(config.newest_version),
        });
        self.needs_round = true;
        // Without a peer to wait for, no confirmation will ask for the batch that carries the settings.
        self.needs_timestamp |= awaited.is_empty();
        Ok(())
    }

    /// Records that a peer which supports this node's newest version has confirmed `round`.
    pub(crate) fn confirm_upgrade(&mut self, from: NodeId, round: u64) {
        let may_propose = !self.is_finishing();
        if let Some(upgrade) = self.upgrade.as_mut().filter(|upgrade| upgrade.round <= round) {
            upgrade.awaited = upgrade.awaited.without(from);
            // The settings need a batch even if no client writes.
            self.needs_timestamp |= upgrade.awaited.is_empty() && may_propose;
        }
    }

    /// Appends a confirmed upgrade to the open batch, which is about to be proposed, if it fits.
    pub(super) fn attach_upgrade(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) {
        self.upgrade.take_if(|upgrade| upgrade.until <= turn.now.monotonic);
        let fits = |bytes| {
            bytes <= acceptor.config.batch_bytes as usize
                && turn.has_room(&acceptor.log, self.next, Some(bytes))
        };
        let is_ready = |upgrade: &mut PendingUpgrade| {
            upgrade.awaited.is_empty() && fits(self.open.len() + upgrade.settings.len())
        };
        if let Some(upgrade) = self.upgrade.take_if(is_ready) {
            turn.out.sometimes(true, "upgrade-proposed");
            self.open.end_with(&upgrade.settings);
        }
        // If the commands left no room, the next batch may be an empty one.
        self.needs_timestamp |= self.upgrade.is_some() && self.open.count() > 0 && !self.is_finishing();
    }
}
