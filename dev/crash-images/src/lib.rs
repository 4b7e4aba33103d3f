//! Crash images: all contents that a device may have after a loss of power, built one after another in one buffer.
//!
//! The crash model, before the code. A [`Medium`] records the operations on a device as micro-operations (stores,
//! flushes and fences on NVM; landings and syncs on a disk) and keeps, per independent *unit*, the durable value and
//! every value written since. A crash leaves each unit, independently, in one of these states:
//!
//! | model | unit | may hold after a crash |
//! |---|---|---|
//! | [`CrashModel::Relaxed8`] | an 8-byte word | the durable value, or any value stored since its last fence |
//! | [`CrashModel::Px86`] | a 64-byte line | a prefix of its pending stores, no shorter than its last fenced one |
//! | [`CrashModel::Eadr`] | an 8-byte word | what is visible: caches are durable |
//! | [`CrashModel::Sectors`] | a 512-byte sector | the durable value, or any version written since, in flight or landed |
//!
//! What may happen: data that were not flushed persist (caches evict, disks write back). What can never happen: a
//! fenced or synced value lost, or replaced by an older one; a value that was never stored; a torn unit; a flush
//! without a fence counted as durable. A process crash is different: visible data stay visible, but volatile, and of
//! a disk's writes in flight each sector lands later or vanishes ([`Medium::landings`]).
//!
//! A [`Space`] is the set of images at one crash point. [`Space::visit`] enumerates all of them if there are at most
//! [`WHOLE`], in Gray code order, so that each image differs from the one before in a single unit; otherwise it
//! visits the sample that its documentation lists. Each image carries a 128-bit hash that is updated as units change.
//! [`VisitedImages`] stores the hashes, so that an image that was visited before costs little.
#![forbid(unsafe_code)]

mod hash;
mod medium;
mod seen;
mod space;
#[cfg(test)]
mod tests;

pub use hash::{hash, hash_word};
pub use medium::{CrashModel, Medium};
pub use seen::VisitedImages;
pub use space::{Choice, Image, ImageSelection, Space, WHOLE};
