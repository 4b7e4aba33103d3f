//! Reads container images and Compose files. It is a part of `seedfast-linux`.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).

pub mod compose;
pub mod image;

/// What the other crates of Seedfast need. It may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::compose::outline::outline;
    pub use crate::image::scratch::remove_scratch_at_exit;
    pub use crate::image::search::OpenArchives;
}
