//! The devices and the configuration of the replicas, as the workload describes them.

use super::GROUP;
use crate::full_stack::scripts;
use crate::numbering::Numbering;
use crate::workload::Workload;
use seedfast_core::journal::frame::HEADER;
use seedfast_core::journal::{Layout, Options};
use seedfast_core::paxos::Config;
use seedfast_core::paxos::wire::least_frame_limit;
use seedfast_core::{Duration, Geometry, Media, NodeId, PeerSet};
use seedfast_kv::Limits;
use seedfast_kv::shipped::{self, SMALLEST};
use seedfast_sim::{Fault, Formatted, Schedule};

/// Maximum number of replicas.
pub const MOST_NODES: u8 = 15;
/// Maximum number of clients: ten and the probe. With more clients on one key, the general linearizability search would
/// not finish.
pub const MOST_CLIENTS: u8 = 11;
/// Size of a journal segment, in bytes. A small journal has segments of half this size.
const SEGMENT: u64 = 16 << 10;
/// An area that holds more than the 64 KiB from which on the quota takes snapshots to measure a state.
const LEAST_MEASURED_AREA: u64 = 80 << 10;

/// Returns the time at which faults end, if the schedule has a heal.
pub fn heal_time(schedule: &Schedule) -> Option<u64> {
    schedule.faults.iter().filter(|timed| timed.fault == Fault::Heal).map(|timed| timed.at).min()
}

/// The write unit of the journal on a disk with the workload's sectors, in bytes.
fn unit_of(workload: &Workload) -> u64 {
    if workload.sector == 0 { 512 } else { 4096 }
}

/// The length of a journal segment, in bytes.
fn segment_of(workload: &Workload) -> u64 {
    match workload.segment_kib << 10 {
        0 if workload.journal_kib < 160 => SEGMENT / 2,
        0 => SEGMENT,
        chosen => chosen,
    }
}

/// The maximum size in a snapshot of the state that the workload can build, in bytes.
fn state_of(workload: &Workload) -> u64 {
    // Each command of the maximum length, which is no longer than a segment, may leave its value in the store, and a
    // second copy in a reply that is kept for retries.
    let long = workload.commands * workload.any_percent * workload.large_percent / 5_000;
    let state = (32 << 10)
        + workload.commands * (workload.padding + 160)
        + 2 * long * segment_of(workload).min(256 << 10)
        + workload.expiring_bytes()
        + workload.scripts * scripts::stored(workload.scripts);
    state.next_multiple_of(4096)
}

/// The lowest `area_percent` at which the quota's reserve holds the sessions and a few of the longest commands, as it
/// does on every server.
pub(crate) fn least_area_percent(workload: &Workload) -> u64 {
    let longest = if workload.large_percent > 0 { segment_of(workload) } else { workload.padding };
    let least = 12 * longest + 400 * workload.sessions + 6 * workload.expiring_bytes();
    let least = if workload.sizeless > 0 { least.max(LEAST_MEASURED_AREA) } else { least };
    (100 * least).div_ceil(state_of(workload)).min(100)
}

/// The size of a snapshot piece, in bytes: pieces are written, read and sent one at a time.
fn piece_of(workload: &Workload) -> u64 {
    match workload.piece_bytes {
        0 => (state_of(workload) / 64).clamp(920, 6 << 10),
        chosen => chosen,
    }
}

/// The size of a snapshot area that holds the state: each piece begins at a new unit.
fn area_of(workload: &Workload) -> u64 {
    let (state, piece) = (state_of(workload), piece_of(workload));
    if (workload.piece_bytes, workload.sector) == (0, 0) {
        return state;
    }
    state.div_ceil(piece) * (piece + HEADER as u64).next_multiple_of(unit_of(workload))
}

/// Returns how a replica's device is formatted. It is small, because every restart reads all of it, but large enough
/// for the state that the workload can build.
pub fn format_of(workload: &Workload) -> Options {
    if workload.smallest == 1 {
        return shipped::layout(&Geometry::disk(SMALLEST));
    }
    let (unit, segment) = (unit_of(workload), segment_of(workload));
    let area = (area_of(workload) * workload.area_percent / 100).next_multiple_of(4096);
    let area = if workload.lacks_areas() { 0 } else { area };
    let segments = ((workload.journal_kib << 10) / segment) as u32;
    Options { copy: workload.copy_bytes.max(unit), area, segment, segments }
}

/// Returns the length in bytes of the longest snapshot that fits on every device which a replica has or may presume.
pub(crate) fn least_capacity(workload: &Workload) -> u64 {
    let Options { copy, area, segment, segments } = format_of(workload);
    let unit = if workload.nvm == 0 { u64::from(device_of(workload, NodeId(0)).alignment) } else { copy };
    Layout { unit, copy, area, segment, segments }.area_capacity(piece_of(workload) as u32)
}

/// Returns the lowest limit for the replies of sessions that the first leader may have chosen.
pub(crate) fn least_session_bytes(workload: &Workload) -> u64 {
    let session_bytes = workload.session_bytes as u32;
    let config = Config { session_bytes, ..Config::new(GROUP, PeerSet::EMPTY) };
    config.session_bytes_in(least_capacity(workload)).into()
}

/// Returns the geometry of the device of node `node`.
pub fn device_of(workload: &Workload, node: NodeId) -> Geometry {
    if workload.smallest == 1 {
        return Geometry::disk(SMALLEST);
    }
    let Options { copy, area, segment, segments } = format_of(workload);
    let capacity = 2 * copy + 2 * unit_of(workload) + 2 * area + segment * u64::from(segments);
    if workload.nvm >> node.0 & 1 == 1 {
        return Geometry::nvm(capacity);
    }
    let sector = |size: u64| if workload.sector >= size { 4096 } else { 512 };
    Geometry { alignment: sector(1), atomic: sector(2), ..Geometry::disk(capacity) }
}

/// Returns the empty second device of node `node`, if it has a region for one-sided accepts.
pub(super) fn region_of(workload: &Workload, node: NodeId) -> Formatted {
    let has = |nodes: u64| nodes >> node.0 & 1 == 1;
    let media = if has(workload.persistent_regions) { Media::Nvm } else { Media::Memory };
    let geometry = Geometry { media, ..Geometry::nvm(workload.region_kib << 10) };
    has(workload.regions).then_some((geometry, Vec::new())).into_iter().collect()
}

/// Returns the configuration of a group of `nodes` replicas: the server's defaults, except for what the workload sets.
pub fn config(nodes: u8, workload: &Workload) -> Config {
    let founders = usize::from(nodes).saturating_sub(workload.spares as usize);
    let members = Numbering::new(workload, nodes).members().iter().take(founders).collect();
    let newest_version = workload.version as u8;
    let least_version =
        if workload.old_builds_millis > 0 { workload.old_version as u8 } else { newest_version };
    if workload.smallest == 1 {
        return Config { least_version, newest_version, ..shipped::config(SMALLEST, GROUP, members) };
    }
    let server = Config::new(GROUP, members);
    let segment = format_of(workload).segment;
    let log_bytes = workload.log_kib << 10;
    // A batch is one record of the journal, and lies within one segment.
    let largest = u64::from(server.batch_bytes).min(log_bytes / 4).min(segment / 4 * 3);
    Config {
        heartbeat: Duration::from_millis(workload.heartbeat_millis),
        election_min: Duration::from_millis(workload.election_min_millis),
        election_max: Duration::from_millis(workload.election_max_millis),
        retransmit: Duration::from_millis(workload.retransmit_millis),
        window: workload.window as u32,
        eager: workload.eager as u32,
        gather: Duration::from_micros(workload.gather_micros),
        rest: Duration::from_micros(workload.rest_micros),
        batch_commands: workload.batch_commands as u32,
        batch_bytes: if workload.batch_bytes == 0 { largest } else { workload.batch_bytes.min(largest) }
            as u32,
        log_bytes,
        snapshot_slots: workload.snapshot_slots,
        snapshot_bytes: workload.snapshot_kib << 10,
        piece_bytes: piece_of(workload) as u32,
        tail_slots: workload.tail_slots,
        waiting: workload.waiting as u32,
        sessions: workload.sessions as u32,
        session_window: workload.session_window as u32,
        session_bytes: workload.session_bytes as u32,
        clock_drift: workload.clock_drift as u32,
        least_version,
        newest_version,
        ..server
    }
}

/// The limits of the store.
pub fn store_limits(workload: &Workload) -> Limits {
    if workload.smallest == 1 {
        return shipped::limits(SMALLEST);
    }
    Limits {
        key: workload.store_key as usize,
        value: workload.store_value as usize,
        list: workload.store_list as usize,
        reply: workload.store_reply as usize,
        total: workload.store_total as usize,
    }
}

/// The bytes that a batch adds to the payload of its only command: the maximum payload is shorter by this number. The
/// number is repeated here to detect a group that refuses a payload it should accept.
pub(super) const BATCH_AND_COMMAND_HEADERS: u32 = 12 + 29;

/// Checks that replicas can work with these bounds.
pub(super) fn check(config: &Config, workload: &Workload, schedule: &Schedule) -> Result<(), String> {
    config.validate().map_err(|why| format!("the replicas' configuration: {why}"))?;
    for node in 0..schedule.nodes {
        let device = device_of(workload, NodeId(node));
        Layout::new(&device, &format_of(workload)).map_err(|why| format!("the journal of n{node}: {why}"))?;
    }
    let least = least_frame_limit(config.batch_bytes);
    if (1..least).contains(&schedule.frame_limit) {
        return Err(format!(
            "`frame_limit` is {}, and the largest batch takes {least}: raise it, or lower `batch-bytes`",
            schedule.frame_limit
        ));
    }
    Ok(())
}
