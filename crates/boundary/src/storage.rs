//! The storage interface, which is the same for disks and for NVM.
//!
//! Storage is asynchronous and explicit. A process submits a **chain** of [`Step`]s under an
//! [`OperationId`](crate::OperationId) and receives one [`Completion`] for it.
//!
//! - Writes between two barriers run at the same time, in any order; nothing but a barrier orders two writes.
//! - Two writes in flight to one device must not overlap: that is a bug in the process, and the simulator reports it.
//! - A [`Step::Barrier`], and a submission with [`Durability::Durable`], make durable exactly the writes that had
//!   completed before the submission was made, or that stand earlier in the same chain.
//! - A write that is not durable survives a power loss as any subset of its atomic units (sectors, words).
//! - Every step that is not a write waits for all steps before it and holds back all steps behind it. An empty chain
//!   that is durable is a plain sync.
//! - If a write or a read fails, no barrier of its chain is tried: [`Failure::NoSpace`] and [`Failure::Media`] leave
//!   earlier writes untouched. A barrier that fails is [`Failure::Device`], and fatal.
//! - A read that overlaps a write in flight sees any mix of old and new atomic units. What was never written is zeros.
//! - After a process crash, writes in flight may still land until a [`Step::Drain`] has been carried out.

use crate::buffer::Buffer;
use alloc::vec::Vec;

/// The medium of a device, which determines its guarantees.
///
/// ```
/// # use seedfast_boundary::*;
/// fn has_nvm(start: &Start) -> bool {
///     start.devices.iter().any(|device| device.media == Media::Nvm)
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Media {
    /// A block device: a sector is written whole or not at all.
    Disk,
    /// Byte-addressable persistent memory: an aligned 8-byte word is atomic, flushed by 64-byte lines.
    Nvm,
    /// Memory whose content is lost in every crash, for one-sided writes by peers: an aligned 8-byte word is atomic.
    Memory,
}

/// The properties of a device, as [`Start`](crate::Start) reports them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Geometry {
    /// The medium of the device.
    pub media: Media,
    /// The largest aligned write that is never torn, in bytes: 512 on a disk, 8 on NVM. A power of two.
    pub atomic: u32,
    /// Offsets and lengths of writes and of reads must be multiples of this, in bytes: direct I/O refuses others, and
    /// the simulator reports them as a violation. A power of two.
    pub alignment: u32,
    /// Capacity in bytes.
    pub capacity: u64,
}

impl Geometry {
    /// A disk of `capacity` bytes with 512-byte sectors.
    pub const fn disk(capacity: u64) -> Self {
        Geometry { media: Media::Disk, atomic: 512, alignment: 512, capacity }
    }

    /// NVM of `capacity` bytes.
    pub const fn nvm(capacity: u64) -> Self {
        Geometry { media: Media::Nvm, atomic: 8, alignment: 8, capacity }
    }
}

/// Bytes `at..at + length` of a device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Range {
    /// Offset in bytes.
    pub at: u64,
    /// Length in bytes.
    pub length: u64,
}

/// One step of a submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Writes `buffer` at offset `at`. The device owns the buffer until the completion.
    Write {
        /// Offset in bytes, a multiple of the device's alignment, as is the buffer's length.
        at: u64,
        /// The bytes to write.
        buffer: Buffer,
    },
    /// Makes everything earlier in the chain, and everything that had completed before the chain was submitted, durable
    /// before anything later in the chain begins.
    Barrier,
    /// Waits until no write of a former incarnation is in flight on this device.
    Drain,
    /// Makes everything that is visible in this range durable, whichever incarnation or peer wrote it: recovery
    /// persists what it has read before the node sends anything that depends on it.
    Persist(Range),
}

/// Steps in order; an empty list from [`Outbox::chain`](crate::Outbox::chain) saves an allocation.
pub type Chain = Vec<Step>;

/// Whether a submission ends with an implicit barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The completion reports that the writes are visible, nothing more.
    Visible,
    /// The completion reports that every write of the chain, and every write completed before it, is durable.
    Durable,
}

/// Why a storage operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The device reported an error. After a failed barrier, the data that it was to make durable may be lost
    /// permanently, so the process must stop.
    Device,
    /// The device is full.
    NoSpace,
    /// The range read holds a medium error (a bad sector, a poisoned page). On NVM, a [`Step::Persist`] over a poisoned
    /// page also ends with this, after every step of its chain was carried out.
    Media,
}

/// How a storage operation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completion {
    /// Every step was carried out.
    Done,
    /// The bytes that were read.
    Data(Buffer),
    /// The operation failed. Any part of its writes may have taken effect.
    Failed(Failure),
    /// It is unknown whether the operation took effect (the connection to a remote device broke).
    Unknown,
    /// A one-sided write reached the peer's memory and is not durable there.
    Volatile,
}
