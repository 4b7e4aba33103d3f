//! The session table of a group that release 0.1.0 created (`docs/operating/formats.md`).
//!
//! That release kept every reply, and its snapshots have no `kept` byte although their header has the same version.
//! Replicas start from snapshots of different slots, so a limit that applied from the start would make them discard
//! different replies (I15). The limit and the layout therefore change at a slot: the first one with settings.

use super::{Sessions, SessionsDecoder};

/// The limit for the replies of a legacy table. No snapshot area of such a group held more.
const UNLIMITED: u64 = 1 << 40;

/// The release that created a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TableOrigin {
    /// A release after 0.1.0.
    Current,
    /// Release 0.1.0. The limit `max_bytes` applies from the migration on.
    Legacy { max_bytes: u64 },
    /// Release 0.1.0, and the table has been migrated.
    Migrated,
}

impl Sessions {
    /// Gives an empty table the rules and the layout of release 0.1.0.
    pub(crate) fn make_legacy(&mut self) {
        self.origin = TableOrigin::Legacy { max_bytes: core::mem::replace(&mut self.max_bytes, UNLIMITED) };
    }

    /// Whether the table has the rules and the layout of release 0.1.0.
    pub(crate) fn is_legacy(&self) -> bool {
        matches!(self.origin, TableOrigin::Legacy { .. })
    }

    /// Whether the table had them. In its group, the first version of a snapshot's header stands for that layout.
    pub(crate) fn is_migrated(&self) -> bool {
        self.origin == TableOrigin::Migrated
    }

    /// The limit for the replies that applies unless the table is a legacy one.
    pub(super) fn configured_bytes(&self) -> u64 {
        if let TableOrigin::Legacy { max_bytes } = self.origin { max_bytes } else { self.max_bytes }
    }

    /// Applies the limit for the replies to a legacy table. Does nothing to any other.
    pub(crate) fn migrate(&mut self) {
        if self.is_legacy() {
            (self.max_bytes, self.origin) = (self.configured_bytes(), TableOrigin::Migrated);
            self.evict_to_limit();
        }
    }
}

impl SessionsDecoder {
    /// Applies the header of the snapshot, before the table is read: whether it has the first version, and the limits
    /// in its settings.
    pub(crate) fn configure(&mut self, is_first_version: bool, limits: Option<[u32; 3]>) {
        if let Some(limits) = limits {
            self.table.set_limits(limits);
        }
        if is_first_version && self.table.is_migrated() {
            self.table.make_legacy();
        }
    }
}
