//! The program `seedfast-kv`, as real processes on loopback.

mod common;
mod dax;
mod election;
mod ending;
mod forgotten;
mod groups;
mod help;
mod identity;
mod launcher;
mod local;
mod members;
mod metrics;
#[cfg(target_os = "linux")]
mod names;
mod native;
mod nvm;
mod offline;
mod poison;
mod rdma;
mod readiness;
mod recording;
mod refusals;
mod restart_script;
mod security;
mod serve;
mod slewing;
