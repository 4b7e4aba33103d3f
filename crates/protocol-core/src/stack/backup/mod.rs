//! A node's side of `backup`, which copies a running cluster as a power cut of all nodes at one instant would leave it.
//!
//! The command pauses all members, and resumes them once all have confirmed that. A paused node executes no output, and
//! takes its *cut* when the pause begins: its record, its book, and all that it has submitted to its device. If every node
//! was still paused when it was resumed, then all were paused when the last confirmation arrived. So no node has received
//! a message that was sent after a cut, and no clock is involved. The lease only ends a pause that the command does not.
//!
//! - `wire`: the messages; `source`: the node's end of the connection. The command's end is `client::backup`
//! - `snapshot`: the contents of a device at a cut; `device`: the wrapper that preserves them while the process writes

mod device;
mod snapshot;
mod source;
#[cfg(test)]
mod tests;
pub mod wire;

pub use device::SnapshotDevice;
pub use snapshot::{DeviceChunk, SnapshotControl, SnapshotLimits};
pub use source::{BackupSource, BackupStorage, ChunkSpill};
