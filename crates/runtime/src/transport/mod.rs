//! The transport between replicas over byte streams: framing, bounded queues, reconnecting. It does not use sockets
//! itself.
//!
//! Each node opens one stream to every other node and sends its frames there; it receives frames on the streams that
//! the other nodes opened. Both ends start with a `Hello` and `Journals`; after them the opener sends frames
//! (`frame`) and the other end sends nothing more. [`Mesh`] implements this over the streams of any
//! [`Runtime`](crate::runtime::Runtime), so the same code runs over simulated streams and the kernel's.
//!
//! What may happen: a frame is lost (the queue was full, the stream broke, no node listened), is late, or arrives
//! after a frame that was sent later over a newer stream. What never happens: a frame that is damaged or comes from
//! another cluster or sender is delivered; a slow peer delays the frames to another; a peer makes this end buffer
//! more than its limits; a frame is accepted from a node whose founding journal is not the recorded one
//! (`journals`).

mod backoff;
pub mod frame;
mod hello;
pub mod journals;
pub(crate) mod mesh;
mod outgoing;
#[cfg(test)]
mod properties;
mod refused;
pub(crate) mod registry;

pub use backoff::Backoff;
pub use frame::{Decoder, HEADER, Seal, peek};
pub use hello::{HELLO, Hello, OLDEST, VERSION};
pub use journals::{JOURNALS, JournalId, Journals};
pub use mesh::{Identification, Limits, Mesh, MeshCounters, MeshView};
pub use outgoing::Outgoing;
pub use refused::Refused;
pub use registry::REGISTRY;
