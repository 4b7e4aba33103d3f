//! The simulated kernel of a node, and the platform that runs its threads. It is a part of `seedfast-linux`.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! An item is `pub` only if `seedfast-linux` needs it, so that the compiler still finds unused code.

mod file_system;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
pub mod kernel;
mod lifecycle;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
pub mod platform;

pub use file_system::FileSystem;
pub use lifecycle::{HealthCheck, RestartPolicy};
