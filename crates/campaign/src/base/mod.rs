//! What all rooms use: text, errors, files, signals, seeds and the identity of the build.

pub mod duration;
pub(crate) mod encoding;
pub(crate) mod exact_time;
pub mod files;
pub(crate) mod fix_verdict;
pub(crate) mod hint;
pub mod identity;
pub(crate) mod interrupt;
pub mod layout;
pub(crate) mod markup;
pub(crate) mod memory;
pub mod names;
pub(crate) mod old_program;
pub mod parameters;
pub mod progress;
pub mod secrets;
pub mod seeds;
pub mod stamp;
pub(crate) mod status;
pub mod text;
#[cfg(feature = "commands")]
pub(crate) mod ticker;
pub mod user_error;
pub(crate) mod watchdog;

pub use seedfast_worker::panics;
pub(crate) use seedfast_worker::stack;
