//! What `seedfast-kv` and the servers of users' protocols share.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! - `host`: starts, drives and stops a node with these parts; `assembly`: its flags and ports; `awaited`: how other threads reach it
//! - `backend`, `cluster`, `size`: values of flags; `exit_error`: errors with exit codes; `shell`: commands to paste; `log`
//! - `directory`: how a data directory is created and opened; `identity`: the file that names its owner
//! - `history`: the file with its lineage and its starts; `incarnation`: the count of a protocol's runs; `recovery`: the flags of restores, and `readmit`
//! - `persistence`: whether its NVM is durable, and has kept all writes
//! - `file_writer`: the thread that writes the small files of a running node
//! - `listeners`, `security`: who may connect, over TCP or RDMA; `access`: the client's side of that
//! - `diagnostics`: why peers are unreachable, and what is wrong with a node's ports and certificates; `restart_probe`: with its next start
//! - `screen`: which peers can end a replica of the store
//! - `shutdown`: the orderly end of a node; `record`: the files of its flight recorder
//! - `local`: a whole cluster on this machine; `launcher`: processes and ports for tests and tools
//!
//! TLS needs the feature `tls`. The peers' secret and passwords do not.
#![forbid(unsafe_code)]

pub mod access;
pub mod assembly;
pub mod awaited;
pub mod backend;
pub mod diagnostics;
pub mod directory;
pub mod exit_error;
pub mod file_writer;
pub mod history;
pub mod host;
pub mod identity;
pub mod incarnation;
pub mod launcher;
pub mod listeners;
pub mod local;
pub mod log;
pub mod persistence;
pub mod record;
pub mod recovery;
mod restart_probe;
pub mod screen;
pub mod security;
pub mod shell;
pub mod shutdown;
pub mod size;

pub use seedfast_runtime::frame::FramedRequest;
pub use seedfast_runtime::{
    HostResponder, MonitoringRoutes, cluster, connect_internally, identity as lineage, read_range,
};
