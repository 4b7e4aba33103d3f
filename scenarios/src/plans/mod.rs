//! The built-in mixes of faults, and the functions that draw their plans.

pub mod library;
pub mod sampler;
