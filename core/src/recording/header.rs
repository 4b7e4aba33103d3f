//! The parameters from which a process was created, so that a replay can create the same one.

use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, GroupId, Incarnation, NodeId, PeerSet};
use crate::paxos::{Config, FIRST_VERSION};
use crate::time::{Duration, WallTime};
use alloc::string::String;
use alloc::vec::Vec;
use seedfast_runtime::recording::text;

/// The first block of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingHeader {
    /// The build that recorded the process. Another build may process the same turns differently.
    pub build: String,
    /// The wall time at which the recording began.
    pub began: WallTime,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The incarnation of the node, as given by [`Start`](crate::Start).
    pub incarnation: Incarnation,
    /// The configuration of the replica.
    pub config: Config,
    /// The name of the replicated state machine.
    pub machine: String,
    /// The state machine's own configuration, in its own encoding.
    pub limits: Vec<u8>,
}

impl RecordingHeader {
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        let RecordingHeader { build, began, cluster, node, incarnation, config, machine, limits } = self;
        bytes.block(build.as_bytes());
        bytes.u64(began.0 as u64);
        bytes.u128(cluster.0);
        bytes.u8(node.0);
        bytes.u32(incarnation.0);
        put_config(bytes, config);
        bytes.block(machine.as_bytes());
        bytes.block(limits);
        bytes.u32(config.clock_drift);
        bytes.bytes(&[config.least_version, config.newest_version]);
    }

    /// Decodes a header of either layout of format 1: that of release 0.1.0 lacks `session_bytes` and the last fields.
    /// Neither passes for the other. With the field, the first letters of the machine's name would be read as its
    /// length, which the block cannot hold.
    pub(super) fn decode(content: &[u8]) -> Result<RecordingHeader, Malformed> {
        Self::decode_layout(content, true).or_else(|Malformed| Self::decode_layout(content, false))
    }

    fn decode_layout(content: &[u8], has_session_bytes: bool) -> Result<RecordingHeader, Malformed> {
        let mut reader = Reader::new(content);
        let mut header = RecordingHeader {
            build: text(&mut reader)?,
            began: WallTime(reader.u64()? as i64),
            cluster: ClusterId(reader.u128()?),
            node: NodeId(reader.u8()?),
            incarnation: Incarnation(reader.u32()?),
            config: take_config(&mut reader, has_session_bytes)?,
            machine: text(&mut reader)?,
            limits: reader.block()?.to_vec(),
        };
        let config = &mut header.config;
        (config.clock_drift, config.least_version, config.newest_version) = match reader.remaining() {
            0 => (0, FIRST_VERSION, FIRST_VERSION),
            _ => (reader.u32()?, reader.u8()?, reader.u8()?),
        };
        reader.end()?;
        Ok(header)
    }
}

fn put_config(bytes: &mut Vec<u8>, config: &Config) {
    // Destructured by name, so that a field that is added must be recorded too.
    let Config {
        group,
        voters,
        heartbeat,
        election_min,
        election_max,
        retransmit,
        window,
        eager,
        gather,
        rest,
        batch_commands,
        batch_bytes,
        log_bytes,
        snapshot_slots,
        snapshot_bytes,
        piece_bytes,
        tail_slots,
        waiting,
        sessions,
        session_window,
        session_bytes,
        // These follow the other fields of the header, because older recordings end before them.
        least_version: _,
        newest_version: _,
        clock_drift: _,
    } = config;
    bytes.u32(group.0);
    bytes.u64(voters.0);
    for duration in [heartbeat, election_min, election_max, retransmit, gather, rest] {
        bytes.u64(duration.as_nanos());
    }
    let numbers =
        [window, eager, batch_commands, batch_bytes, piece_bytes, waiting, sessions, session_window];
    for number in numbers.into_iter().chain([session_bytes]) {
        bytes.u32(*number);
    }
    for number in [log_bytes, snapshot_slots, snapshot_bytes, tail_slots] {
        bytes.u64(*number);
    }
}

fn take_config(reader: &mut Reader<'_>, has_session_bytes: bool) -> Result<Config, Malformed> {
    let mut config = Config::new(GroupId(reader.u32()?), PeerSet(reader.u64()?));
    let c = &mut config;
    for duration in [
        &mut c.heartbeat,
        &mut c.election_min,
        &mut c.election_max,
        &mut c.retransmit,
        &mut c.gather,
        &mut c.rest,
    ] {
        *duration = Duration::from_nanos(reader.u64()?);
    }
    for number in [
        &mut c.window,
        &mut c.eager,
        &mut c.batch_commands,
        &mut c.batch_bytes,
        &mut c.piece_bytes,
        &mut c.waiting,
        &mut c.sessions,
        &mut c.session_window,
    ] {
        *number = reader.u32()?;
    }
    c.session_bytes = if has_session_bytes { reader.u32()? } else { Config::USUAL_SESSION_BYTES };
    for number in [&mut c.log_bytes, &mut c.snapshot_slots, &mut c.snapshot_bytes, &mut c.tail_slots] {
        *number = reader.u64()?;
    }
    Ok(config)
}
