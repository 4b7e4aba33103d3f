//! The released name and folder of `seedfast-build-stamp`.

pub use seedfast_build_stamp::{command, simulator};
