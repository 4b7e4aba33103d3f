//! The damage of a device, about which a scene is asked first.

use seedfast_boundary::{DeviceId, NodeId, Range};

/// Kind of damage that is about to strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// Bits flip.
    Rotten,
    /// A write that was considered durable never reached the medium: the range holds its old contents again.
    Lost,
    /// A write went to the wrong place. The scene is asked twice: for the intended range, which holds its old
    /// contents again, and for the range that the write went to.
    Misdirected,
    /// The range cannot be read until it is wholly rewritten.
    Unreadable,
    /// The whole device is lost and has been replaced by another one.
    DeviceLost,
}

/// Silent damage that is about to strike a device.
#[derive(Clone, Copy, Debug)]
pub struct Damage<'a> {
    /// The node whose device is struck.
    pub node: NodeId,
    /// The device that is struck.
    pub device: DeviceId,
    /// Kind of damage.
    pub kind: DamageKind,
    /// The bytes that are struck: whole sectors, on NVM whole lines, or whole pages for poison.
    pub range: Range,
    /// Current contents of the range; empty for a device that is lost.
    pub bytes: &'a [u8],
    /// Whether anything elsewhere on the device became durable after everything in the range. If not, the damage
    /// strikes the newest data on the device, and nothing else on the device can reveal that it is missing.
    pub later: bool,
}
