//! The store as a state machine. Allocations are counted for each thread, so other tests do not disturb the counts.

mod allocations;
mod commands;
mod common;
mod digest;
mod documented;
mod expiry;
mod locks;
mod malformed;
mod memory;
mod quota;
mod replicated;
mod scan;
mod shrinking;
mod snapshot;
mod space;
