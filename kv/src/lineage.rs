//! The rules that a store inherits from the release that created it (`docs/operating/formats.md`).
//!
//! Release 0.1.0 counted only keys and values against the limit, and had no revisions. Its log has to be applied by
//! the same rules, or a command that it acknowledged could be refused. Such a store keeps that measure for good, so that
//! it loses no capacity. It starts to count revisions at one slot of the log, and not when it is read: replicas read
//! snapshots of different slots, and would disagree on whether a watched key has changed.

use crate::snapshot::{COMPACT, COMPACT_WITH_CLOCK, LEGACY, VERSION, VERSION_WITH_CLOCK};

/// Which rules a store follows. It is part of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Lineage {
    /// The store was created by a release after 0.1.0.
    #[default]
    Current,
    /// The store has the limit, the digest and the snapshot of release 0.1.0. All its revisions are 0.
    Legacy,
    /// The store has the limit of release 0.1.0, and revisions.
    Migrated,
}

impl Lineage {
    /// The amount by which a change raises the revision.
    #[inline]
    pub(crate) fn step(self) -> u64 {
        u64::from(self != Lineage::Legacy)
    }

    /// Returns the first byte of a snapshot.
    pub(crate) fn version(self, has_clock: bool) -> u8 {
        match (self, has_clock) {
            (Lineage::Legacy, _) => LEGACY,
            (Lineage::Current, false) => VERSION,
            (Lineage::Current, true) => VERSION_WITH_CLOCK,
            (Lineage::Migrated, false) => COMPACT,
            (Lineage::Migrated, true) => COMPACT_WITH_CLOCK,
        }
    }

    /// Returns the lineage of a snapshot with this first byte and whether it has a clock, or `None` if it is unknown.
    pub(crate) fn of_version(version: u8) -> Option<(Lineage, bool)> {
        let all = [Lineage::Legacy, Lineage::Current, Lineage::Migrated];
        let mut pairs = all.into_iter().flat_map(|lineage| [(lineage, false), (lineage, true)]);
        pairs.find(|(lineage, has_clock)| lineage.version(*has_clock) == version)
    }
}
