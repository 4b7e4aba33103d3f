//! Behaviour and failures of devices, and where damage may strike.

use super::{MICRO, MILLI, Nanos, Ppm, is_zero};
use serde::{Deserialize, Serialize};

/// Behaviour of a device.
///
/// The default takes no time for any operation, so that no crash ever falls between a write and its completion. Begin
/// with [`Disk::nvme`] or [`Disk::slow`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disk {
    /// Minimum duration of a write or read.
    pub write_min: Nanos,
    /// Maximum ordinary duration of a write or read.
    pub write_max: Nanos,
    /// Minimum duration of a barrier.
    pub sync_min: Nanos,
    /// Maximum ordinary duration of a barrier.
    pub sync_max: Nanos,
    /// Probability that an operation stalls.
    #[serde(default)]
    pub stall: Ppm,
    /// Maximum duration of a stall.
    #[serde(default)]
    pub stall_max: Nanos,
    /// Probability that a barrier of a block device fails.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sync_failure: Ppm,
    /// Probability that a write to a block device fails.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub write_error: Ppm,
    /// Probability that an operation that writes to a block device finds it full.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub no_space: Ppm,
    /// Probability that a single read fails.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub read_error: Ppm,
    /// Probability that an acknowledged write turns out never to have reached the medium; subject to the atlas.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost_write: Ppm,
    /// Probability that a write turns out to have gone to another place on its device; subject to the atlas.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub misdirected: Ppm,
    /// Model of what a loss of power leaves of NVM.
    #[serde(default, skip_serializing_if = "Caches::is_default")]
    pub caches: Caches,
    /// Limits on where damage may strike. The value in the schedule's `disk` applies to the whole run; one in a
    /// `disk-degrade` has no effect.
    #[serde(default, skip_serializing_if = "Atlas::is_default")]
    pub atlas: Atlas,
}

/// Model of what the processor's caches leave behind when NVM loses its power. Data that were flushed and fenced are
/// durable under all three models.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Caches {
    /// Each aligned 8-byte word holds its durable value or any value stored there since its last fence.
    #[default]
    #[serde(rename = "relaxed-8")]
    Relaxed8,
    /// Each 64-byte line keeps a prefix of its stores, as x86 guarantees. A violation that needs `relaxed-8` does not
    /// occur here.
    Px86,
    /// The caches are saved, too: every store is durable.
    Eadr,
}

impl Caches {
    fn is_default(&self) -> bool {
        *self == Caches::default()
    }
}

/// Limits on where damage may strike: rot, misdirected and lost writes, lasting read errors, lost devices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Atlas {
    /// Damage strikes at most a minority of the nodes in one run, and only what
    /// [`Scene::may_damage`](crate::Scene::may_damage) allows.
    #[default]
    Minority,
    /// Damage may strike all nodes, but only what [`Scene::may_damage`](crate::Scene::may_damage) allows: possibly no
    /// node can serve any more, but all damage can be detected.
    Everybody,
    /// Damage may strike anything on any node.
    Off,
}

impl Atlas {
    fn is_default(&self) -> bool {
        *self == Atlas::default()
    }
}

impl Disk {
    /// Each kind of failure by its name, with its probability.
    pub(crate) const fn failures(&self) -> [(&'static str, Ppm); 6] {
        [
            ("sync_failure", self.sync_failure),
            ("write_error", self.write_error),
            ("no_space", self.no_space),
            ("read_error", self.read_error),
            ("lost_write", self.lost_write),
            ("misdirected", self.misdirected),
        ]
    }

    /// The same device without failures.
    pub(crate) const fn sound(self) -> Disk {
        let (sync_failure, write_error, no_space) = (0, 0, 0);
        let (read_error, lost_write, misdirected) = (0, 0, 0);
        Disk { sync_failure, write_error, no_space, read_error, lost_write, misdirected, ..self }
    }

    /// The same device, with all times multiplied by `times`.
    pub(crate) const fn slower(self, times: u32) -> Disk {
        let times = times as u64;
        Disk {
            write_min: self.write_min.saturating_mul(times),
            write_max: self.write_max.saturating_mul(times),
            sync_min: self.sync_min.saturating_mul(times),
            sync_max: self.sync_max.saturating_mul(times),
            ..self
        }
    }

    /// The default as a constant.
    const INSTANT: Disk = Disk {
        write_min: 0,
        write_max: 0,
        sync_min: 0,
        sync_max: 0,
        stall: 0,
        stall_max: 0,
        sync_failure: 0,
        write_error: 0,
        no_space: 0,
        read_error: 0,
        lost_write: 0,
        misdirected: 0,
        caches: Caches::Relaxed8,
        atlas: Atlas::Minority,
    };

    /// A good solid-state disk: 20 to 60 microseconds per write, 60 to 150 per sync, and no stalls.
    pub const fn nvme() -> Self {
        Disk {
            write_min: 20 * MICRO,
            write_max: 60 * MICRO,
            sync_min: 60 * MICRO,
            sync_max: 150 * MICRO,
            ..Disk::INSTANT
        }
    }

    /// A hard disk: 2 to 15 milliseconds per write, 8 to 40 per sync, and no stalls.
    pub const fn slow() -> Self {
        Disk {
            write_min: 2 * MILLI,
            write_max: 15 * MILLI,
            sync_min: 8 * MILLI,
            sync_max: 40 * MILLI,
            ..Disk::INSTANT
        }
    }
}

/// The blocks of a device that a fault strikes: 512-byte sectors, on NVM 64-byte lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Place {
    /// This many consecutive blocks, drawn among those that are not all zero and that no write is changing.
    Drawn(u32),
    /// Every block that this range touches.
    Range {
        /// Offset in bytes.
        at: u64,
        /// Length in bytes.
        length: u64,
    },
}
