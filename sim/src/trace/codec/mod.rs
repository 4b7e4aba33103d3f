//! Faults as the text that traces contain. Hashes depend on it, so it never changes, and only this module reads it.
//!
//! - `commands`: a fault that is sent to a kernel, offered by one, or fired by a trigger
//! - `parse`: the reader of those commands
//! - `stored`: the commands in older files
//! - `notices`: the lines in which a kernel reports what has happened
//! - `places`: the place in the code that a preemption names

pub(crate) mod commands;
pub(crate) mod notices;
pub(crate) mod parse;
pub(crate) mod places;
pub(crate) mod stored;
pub(crate) mod verdicts;
