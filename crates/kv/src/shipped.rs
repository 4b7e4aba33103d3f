//! The default limits of a replica. Those that depend on the size of its journal are computed here; the others are
//! defined where they are used: [`Config::new`], [`Limits::DEFAULT`], the defaults of
//! [`transport::Limits`](seedfast_core::transport::Limits) and of [`server::Limits`](crate::server::Limits).
//!
//! Simulated worlds draw their bounds around these (`scenarios/src/plans/sampler/bounds.rs`), and `scenarios/tests/simulated/bounds.rs`
//! lists them all.

use crate::Limits;
use seedfast_core::journal::Options;
use seedfast_core::paxos::Config;
use seedfast_core::{Geometry, GroupId, PeerSet};

/// The smallest journal, in bytes.
pub const SMALLEST: u64 = 16 << 20;
/// The maximum size of the log, which otherwise takes a quarter of the journal: recovery reads it into memory.
const MAX_LOG_BYTES: u64 = 256 << 20;

/// Maximum number of bytes that the record of a batch takes in addition to it.
const RECORD: u64 = 1 << 10;

/// The size of the log in a journal of `size` bytes.
fn log_of(size: u64) -> u64 {
    (size / 4).min(MAX_LOG_BYTES)
}

/// Returns the limits of the store on a journal of `size` bytes. It holds up to a quarter of what the log leaves,
/// because each of two snapshot areas must hold all of it and the clients' sessions. The store measures its entries as
/// a snapshot encodes them. The limits are part of the state machine's definition, so they depend only on the size,
/// which the cluster's identity includes.
pub fn limits(size: u64) -> Limits {
    let total = (size - log_of(size)) / 4;
    Limits { total: total.min(Limits::DEFAULT.total as u64) as usize, ..Limits::DEFAULT }
}

/// Returns the configuration of a replica on a journal of `size` bytes.
pub fn config(size: u64, group: GroupId, voters: PeerSet) -> Config {
    let mut config = Config::new(group, voters);
    // `format` checks that a snapshot area holds these replies beside a full store.
    config.session_bytes = Config::USUAL_SESSION_BYTES;
    // Clients go on writing while a snapshot is taken, which takes longer for a larger store. The log in memory may be
    // as long as on the device, which reports by itself when it is full.
    let log = config.log_bytes.max(limits(size).total as u64 / 8);
    config.log_bytes = log.min(log_of(size));
    config.snapshot_bytes = config.snapshot_bytes.min(log_of(size) / 4);
    // The core limits the bytes in flight by itself. A candidate of an earlier release gives up on votes far beyond this window.
    let Options { segment, segments, .. } = layout(&Geometry::disk(size));
    let batches = segment / (u64::from(config.batch_bytes) + RECORD) * u64::from(segments - 2);
    config.window = config.window.min(batches as u32).max(1);
    config
}

/// Returns the layout with which a device is formatted.
pub fn layout(geometry: &Geometry) -> Options {
    let options = Options::of(geometry);
    let unit = u64::from(geometry.alignment.max(geometry.atomic)).max(64);
    // A segment holds a whole batch, and a few of them can be freed while others are written.
    let log = log_of(geometry.capacity);
    let segments = if log < 16 << 19 { 4 } else { 16 };
    let segment = log / segments / unit * unit;
    let rest = geometry.capacity - 2 * options.copy - 2 * unit - segment * segments;
    Options { area: rest / 2 / unit * unit, segment, segments: segments as u32, ..options }
}
