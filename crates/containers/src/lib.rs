//! Reads container images and Compose files. It is a part of `seedfast-linux`.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).

pub mod compose;
pub mod image;

pub use compose::outline::outline;
pub use image::scratch::remove_scratch_at_exit;
pub use image::search::OpenArchives;
