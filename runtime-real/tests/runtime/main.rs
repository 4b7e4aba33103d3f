//! What the real runtime promises beyond the contract of all runtimes. Tests that need a process to themselves are
//! separate programs.

mod background;
#[path = "../common/mod.rs"]
mod common;
mod counts;
mod device;
mod files;
mod portable;
mod process;
mod strangers;
mod threads;
