//! Runs a plan: the nodes, the clients and the judges in the world.
//!
//! `setup` builds the `scene`, which connects them, and `verdict` decides whether it has failed.

mod ages;
mod branches;
pub(super) mod byzantine;
pub(super) mod canaries;
pub(super) mod clients;
pub(super) mod cluster_state;
pub(super) mod commits;
pub(super) mod costs;
mod digests;
pub(super) mod directed;
mod early_end;
mod export;
mod failover;
mod faults;
mod focus;
pub(super) mod full_stack;
pub mod host;
pub(super) mod judges;
mod members;
mod messaging;
mod monitoring;
mod nodes;
mod operator;
mod scene;
mod setup;
mod sizes;
mod slow_settings;
pub(super) mod steps;
pub(super) mod traffic;
mod upgrade;
mod verdict;
mod watched;
pub(super) mod workload;

pub(super) use setup::protocol_scene;
