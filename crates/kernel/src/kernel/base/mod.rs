//! The types that all calls share. Nothing here depends on another part of the kernel.

pub(super) mod arguments;
mod events;
mod names;
mod result;
mod state;
mod units;

pub(super) use events::{FAILED, HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
pub use names::call_name;
pub(super) use result::{CallResult, CallStop};
pub(super) use state::{Awaited, CallPhase, CallState, ObjectId};
pub(super) use units::{CLOCK_TICK, MICRO, MILLI, earlier};
