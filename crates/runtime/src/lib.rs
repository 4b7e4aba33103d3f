//! What any [`Process`] needs in order to run on a machine, simulated or real. It is independent of Paxos.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! - [`runtime`]: the interface to the outside world, and the loop that drives a process from it
//! - [`transport`]: carries the messages between nodes over byte streams
//! - [`journal`]: a ring of records with snapshots on one device
//!
//! `seedfast-runtime-sim` and `seedfast-runtime-real` implement the interface. Nothing in this crate reads a clock,
//! uses randomness that was not passed in, or names a thread or a socket. It needs `alloc`, but not `std`.
//!
//! [`Process`]: seedfast_boundary::Process
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod block;
pub mod blocking;
pub mod cluster;
pub mod identity;
mod internals;
pub mod journal;
mod monitoring;
mod native;
pub mod recording;
pub mod runtime;
pub mod transport;

pub use internals::{
    JournalInternals, QUERY_VERBS, VERB_AT, choose_incarnation, client_responses, connect_internally,
    defer_outputs, is_crowded, is_query, protocol_clients, resident_limits, until_stopped, wake_connections,
};
pub use journal::position::{durable_position, read_range, stored_position};
pub use monitoring::{MonitoringRoutes, serve_monitoring, transport_counters};
pub use native::connections::Connections;
pub use native::frame;
pub use native::passwords::{ClientRights, PasswordVerdict, VerdictDelay};
pub use native::serve::{HostResponder, RequestRoute, serve_client};
pub use transport::journals::supersedes;
pub use transport::mesh::claims::{
    PeerScreen, PeerVerdict, PositionSink, ScreenedPeer, conflicts, screen_peers,
};
pub use transport::mesh::directory::{MeshControl, PeerDirectory, open_without_registry};
pub use transport::mesh::failure::{DialFailure, last_dial};
pub use transport::mesh::heartbeat::{BrokenLink, check_links, send_heartbeats, silent_peers};
pub use transport::mesh::{check_announcements, queue_overflows, report_queues};
pub use transport::registry::recorded_journals;

use seedfast_boundary::{
    buffer, checksum, codec, ensures, id, input, invariant, outbox, output, process, random, requires,
    storage, time,
};
