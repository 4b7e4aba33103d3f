//! The tests of this crate, in one program.

#[cfg(feature = "serve")]
mod backups;
#[cfg(feature = "serve")]
#[path = "../program/beacon.rs"]
mod beacon;
#[cfg(feature = "serve")]
mod bounds;
#[cfg(feature = "serve")]
mod commands;
#[cfg(feature = "serve")]
mod connections;
#[cfg(feature = "serve")]
mod embedding;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod equal_messages;
#[cfg(feature = "serve")]
mod identity;
#[cfg(feature = "serve")]
mod incidents;
#[cfg(feature = "serve")]
mod json_log;
#[cfg(feature = "serve")]
mod late_credentials;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod libraries;
#[cfg(feature = "tokio")]
mod long_polls;
#[cfg(feature = "serve")]
mod members;
#[cfg(feature = "serve")]
mod monitoring;
#[cfg(all(feature = "serve", target_os = "linux"))]
mod names;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod nesting;
#[cfg(feature = "serve")]
mod old_peers;
#[cfg(feature = "serve")]
mod poison;
#[cfg(feature = "serve")]
mod processes;
#[cfg(all(feature = "serve", feature = "recordings", debug_assertions, target_os = "linux"))]
mod profile;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod recording;
#[cfg(feature = "serve")]
mod releases;
#[cfg(feature = "serve")]
mod stoppable;
#[cfg(feature = "tokio")]
mod tokio_client;
#[cfg(all(feature = "serve", feature = "recordings", feature = "tokio-node"))]
mod tokio_node;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod traces;
#[cfg(feature = "serve")]
mod types;
#[cfg(all(feature = "serve", feature = "sim"))]
mod upgrades;
mod waiters;
#[cfg(feature = "serve")]
mod wire;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod worlds;
