//! Why a replica stops by itself.

use super::Slot;
use super::observe::{HaltCause, Observation, observe};
use crate::journal::Refusal;
use crate::outbox::Outbox;
use alloc::string::{String, ToString};

/// Why a replica stopped by itself.
pub(crate) enum HaltReason {
    /// Recovery refused the journal; the device was not changed.
    Refused(Refusal),
    /// The log's segments hold values of at most this many bytes, which is less than the largest batch.
    Segments(usize),
    /// The transport's frame limit, given here in bytes, is smaller than the largest batch requires.
    Frames(u32),
    /// The state machine's settings do not fit into a batch.
    Settings,
    /// A write or a sync failed, so it is unknown what the device stores. Only the recovery of the next run can
    /// determine it.
    Storage,
    /// The region for one-sided accepts could not be revoked or read, so this node cannot determine its votes.
    Region,
    /// The journal has no room for records that were admitted, which is a defect (I46).
    Full,
    /// The group has this version, which is newer than the replica supports.
    Version(u8),
    /// The replica's own snapshot matches its checksums and cannot be decoded. One from a peer would overwrite it.
    SnapshotFormat,
    /// The state in memory does not match its digest, and there is no peer to repair it from.
    DamagedMemory,
    /// The log does not show whether an earlier release executed or refused a command of this slot.
    AmbiguousCommand(Slot),
    /// The state machine cannot follow a command of this slot.
    NewerCommand(Slot),
}

impl HaltReason {
    /// Reports to the oracles and to the driver why the replica stops. The observation comes first, because no output
    /// after the halt takes effect.
    pub(crate) fn report(&self, out: &mut Outbox) {
        let why = self.why();
        observe(out, || Observation::Halt { cause: self.cause(), why: why.clone() });
        out.halt(&why);
    }

    /// Returns the category of the reason. The oracles accept `Lost` and `Foreign` only if a fault has destroyed or
    /// replaced the device: a replica must not refuse a device on which nothing durable was lost (I19).
    fn cause(&self) -> HaltCause {
        match self {
            HaltReason::Refused(refusal) => match refusal {
                // An empty device is a loss as well: its node may have made promises on the device that was there
                // before.
                Refusal::Unformatted
                | Refusal::TooShort { .. }
                | Refusal::Contradiction
                | Refusal::MetadataLost
                | Refusal::StaleMetadata
                | Refusal::Damage { .. }
                | Refusal::Poisoned { .. }
                | Refusal::Malformed { .. } => HaltCause::Lost,
                // The error may be temporary. If it is not, no replica can use the device.
                Refusal::Unreadable { .. } => HaltCause::Device,
                Refusal::NotAJournal
                | Refusal::Alignment { .. }
                | Refusal::NewerFormat { .. }
                | Refusal::NewerRecord { .. }
                | Refusal::Foreign { .. } => HaltCause::Foreign,
                Refusal::Device => HaltCause::Device,
            },
            // No data is lost: the device or the transport was set up for smaller batches.
            HaltReason::Segments(_) | HaltReason::Frames(_) => HaltCause::Foreign,
            HaltReason::Settings | HaltReason::Version(_) | HaltReason::SnapshotFormat => HaltCause::Foreign,
            HaltReason::AmbiguousCommand(_) | HaltReason::NewerCommand(_) => HaltCause::Foreign,
            HaltReason::Storage | HaltReason::Region | HaltReason::DamagedMemory => HaltCause::Device,
            HaltReason::Full => HaltCause::Full,
        }
    }

    /// Returns the reason as one sentence for the operator, which ends with what can be done about it.
    fn why(&self) -> String {
        match self {
            HaltReason::Refused(refusal) => refusal.to_string(),
            HaltReason::Segments(most) => alloc::format!(
                "the journal was formatted for values of at most {most} bytes and batches may be larger: lower \
                 batch_bytes, or format a device with larger segments"
            ),
            HaltReason::Frames(most) => alloc::format!(
                "the transport takes frames of at most {most} bytes and batches may need longer ones: lower batch_bytes, \
                 or raise the transport's limit"
            ),
            HaltReason::Version(version) => alloc::format!(
                "the group was upgraded to version {version}, which this build does not support: start a newer one"
            ),
            HaltReason::AmbiguousCommand(slot) => alloc::format!(
                "slot {slot} has a command from before the upgrade that added it, and the log does not show whether it \
                 took effect: start the release that served last, take a snapshot (SEEDFAST SNAPSHOT), then start \
                 this one again"
            ),
            HaltReason::NewerCommand(slot) => alloc::format!(
                "slot {slot} raises the state machine to a version that this build does not support: start a newer one"
            ),
            HaltReason::SnapshotFormat => {
                "the snapshot is intact and has a format that this build does not know: start the build that wrote it, \
                 or a newer one"
                    .to_string()
            }
            HaltReason::DamagedMemory => {
                "the state is damaged in memory, and no snapshot of it was stored: check this machine's memory, then start \
                 again, which rebuilds the state from the journal"
                    .to_string()
            }
            HaltReason::Settings => {
                "the state machine's settings are longer than a batch or than 4,000 bytes: shorten them"
                    .to_string()
            }
            HaltReason::Region => {
                "the memory for one-sided accepts could not be revoked or read: check its device, then start again"
                    .to_string()
            }
            HaltReason::Full => "the device is full: give this node a larger one".to_string(),
            HaltReason::Storage => {
                "a write or a sync failed, so what this node promised may be lost: check the device, then \
                               start again"
                    .to_string()
            }
        }
    }
}
