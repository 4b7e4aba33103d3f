//! A typed layer over [`Process`](seedfast_boundary::Process): messages are values, encoded once for all receivers.
//!
//! - [`TypedProcess`] is what a protocol implements, [`Context`] is how it acts, and [`Typed`] makes it a process
//! - [`ReplyTo`] and [`PendingRequests`] match responses to requests, with any process
//! - [`encode`] and [`decode`] are the format: postcard, followed by a checksum
//!
//! Nothing here depends on the simulator, so the same protocol runs on a real runtime.
#![forbid(unsafe_code)]

mod encoding;
mod process;
mod requests;

pub use encoding::{decode, encode};
pub use process::{Context, Typed, TypedProcess};
pub use requests::{PendingRequests, ReplyTo};
