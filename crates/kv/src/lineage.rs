//! The rules that a store inherits from the release that created it (`docs/operating/formats.md`).
//!
//! Release 0.1.0 counted only keys and values against the limit, and had no revisions. Its log has to be applied by
//! the same rules, or a command that it acknowledged could be refused. Such a store keeps that measure for good, so that
//! it loses no capacity. It starts to count revisions at one slot of the log, and not when it is read: replicas read
//! snapshots of different slots, and would disagree on whether a watched key has changed.

use crate::snapshot::{
    COMPACT, COMPACT_WITH_CLOCK, COMPACT_WITH_TWO_CLOCKS, LEGACY, VERSION, VERSION_WITH_CLOCK,
    WITH_TWO_CLOCKS,
};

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

    /// Returns the first byte of a snapshot with this number of clocks.
    pub(crate) fn version(self, clocks: usize) -> u8 {
        match self {
            Lineage::Legacy => LEGACY,
            Lineage::Current => [VERSION, VERSION_WITH_CLOCK, WITH_TWO_CLOCKS][clocks],
            Lineage::Migrated => [COMPACT, COMPACT_WITH_CLOCK, COMPACT_WITH_TWO_CLOCKS][clocks],
        }
    }

    /// Returns the lineage of a snapshot with this first byte and the number of its clocks, or `None` if it is unknown.
    pub(crate) fn of_version(version: u8) -> Option<(Lineage, usize)> {
        let all = [Lineage::Legacy, Lineage::Current, Lineage::Migrated];
        let mut pairs = all.into_iter().flat_map(|lineage| [0, 1, 2].map(|clocks| (lineage, clocks)));
        pairs.find(|(lineage, clocks)| lineage.version(*clocks) == version)
    }
}
