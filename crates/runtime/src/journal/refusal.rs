//! The reasons why recovery refuses a device.

use super::row::Row;
use crate::id::{ClusterId, GroupId, NodeId};
use core::fmt;

/// Why recovery refused a device. No byte of the device was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Nothing but zeros where the metadata should be.
    Unformatted,
    /// The device is shorter than when it was formatted, or too short for any journal.
    TooShort {
        /// Size of the device in bytes.
        has: u64,
        /// Size in bytes of the device when it was formatted, or the minimum size of any journal.
        takes: u64,
    },
    /// The device requires a larger alignment than the one that it was formatted with.
    Alignment {
        /// The alignment that the device requires, in bytes.
        demands: u64,
        /// The unit of the journal, in bytes.
        unit: u64,
    },
    /// No metadata is recognised.
    NotAJournal,
    /// The device was formatted with, or carried over to, a later version of the format.
    NewerFormat {
        /// Its version.
        version: u8,
    },
    /// A record was written by a later version of the format.
    NewerRecord {
        /// Its version.
        version: u8,
        /// Offset in bytes from the beginning of the device.
        offset: u64,
    },
    /// The device belongs to another cluster, group or node.
    Foreign {
        /// The cluster that it belongs to.
        cluster: ClusterId,
        /// The group that it belongs to.
        group: GroupId,
        /// The node that it belongs to.
        node: NodeId,
    },
    /// Both metadata copies are whole and contradict each other.
    Contradiction,
    /// No metadata copy is whole.
    MetadataLost,
    /// The log continues a snapshot that neither metadata copy refers to.
    StaleMetadata,
    /// A record that was durable is unreadable.
    Damage {
        /// The number of the record that is expected there.
        number: u64,
        /// Offset in bytes from the beginning of the device.
        offset: u64,
        /// The number up to which every record was durable.
        mark: u64,
    },
    /// A record has a valid checksum, but contents that no version of the format defines.
    Malformed {
        /// Its number.
        number: u64,
        /// Offset in bytes from the beginning of the device.
        offset: u64,
    },
    /// A medium error hides required data: both metadata copies, the place where the next record would begin, or a
    /// piece of the snapshot. The error may be temporary.
    Unreadable {
        /// Offset in bytes from the beginning of the device.
        offset: u64,
    },
    /// A poisoned page of NVM hides such data. That is permanent.
    Poisoned {
        /// Offset in bytes from the beginning of the device.
        offset: u64,
    },
    /// The device returned an error that is not a medium error.
    Device,
}

impl Refusal {
    /// The row of the decision table that leads to this refusal, if there is one.
    pub const fn row(self) -> Option<Row> {
        match self {
            Refusal::Unformatted => Some(Row::Unformatted),
            Refusal::TooShort { .. } | Refusal::Alignment { .. } => Some(Row::UnfitDevice),
            Refusal::NotAJournal => Some(Row::NotAJournal),
            Refusal::NewerFormat { .. } => Some(Row::NewerFormat),
            Refusal::NewerRecord { .. } => Some(Row::NewerRecord),
            Refusal::Foreign { .. } => Some(Row::ForeignDevice),
            Refusal::Contradiction => Some(Row::Contradiction),
            Refusal::MetadataLost | Refusal::StaleMetadata => Some(Row::MetadataLost),
            Refusal::Damage { .. } => Some(Row::Damage),
            Refusal::Malformed { .. } => Some(Row::Malformed),
            Refusal::Unreadable { .. } | Refusal::Poisoned { .. } => Some(Row::Unreadable),
            Refusal::Device => None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Refusal::Unformatted => f.write_str(
                "the device is empty: format it for this node, or give back the one that it had",
            ),
            Refusal::TooShort { has, takes } => write!(
                f,
                "the device has {has} bytes and its journal takes {takes}: give back the device that it was \
                 formatted on, or a whole copy of it"
            ),
            Refusal::Alignment { demands, unit } => write!(
                f,
                "the device demands an alignment of {demands} bytes and its journal was formatted for {unit}: give \
                 back a device of the kind that it was formatted on"
            ),
            Refusal::NotAJournal => f.write_str(
                "the device holds data that is not a journal: check which device this is before formatting it",
            ),
            Refusal::NewerFormat { version } => write!(
                f,
                "the device has a journal of format version {version} and this program reads up to {}: start a newer \
                 program",
                super::frame::VERSION
            ),
            Refusal::NewerRecord { version, offset } => write!(
                f,
                "the record at byte {offset} of the device has format version {version} and this program reads up to \
                 {}: start a newer program",
                super::frame::VERSION
            ),
            Refusal::Foreign { cluster, group, node } => write!(
                f,
                "the device belongs to another cluster, group or node (cluster {:032x}, group {}, {node}): give this \
                 node its own",
                cluster.0, group.0
            ),
            Refusal::Contradiction => f.write_str(
                "the two metadata copies of the device contradict each other: it is damaged, replace this replica",
            ),
            Refusal::StaleMetadata => f.write_str(
                "both metadata copies of the device are older than its log: it lost writes, replace this replica",
            ),
            Refusal::MetadataLost => f.write_str(
                "neither metadata copy of the device is whole: it is damaged, replace this replica",
            ),
            Refusal::Damage { number, offset, mark } => write!(
                f,
                "record {number} at byte {offset} of the device is damaged although every record up to {mark} was \
                 durable: what this node promised may be lost, replace this replica"
            ),
            Refusal::Malformed { number, offset } => write!(
                f,
                "record {number} at byte {offset} of the device is intact but is not a valid journal record: \
                 keep the device for its authors, and replace this replica"
            ),
            Refusal::Unreadable { offset } => write!(
                f,
                "byte {offset} of the device cannot be read now: start again, and if it stays so replace this replica"
            ),
            Refusal::Poisoned { offset } => write!(
                f,
                "byte {offset} of the device is in a poisoned page, which may have held data that this node needs: \
                 replace this replica"
            ),
            Refusal::Device => f.write_str("the device could not be read: check it, then start again"),
        }
    }
}

impl core::error::Error for Refusal {}
