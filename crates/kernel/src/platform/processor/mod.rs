//! The instructions that the simulator intercepts, and the processor that programs see.
//!
//! The code is scanned once for [sites]. A job patches them in its private copy of the code (`sys_patch`).

pub(crate) mod decode;
pub(crate) mod identity;
pub mod sites;
