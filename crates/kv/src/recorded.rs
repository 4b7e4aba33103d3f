//! The description of a replica in a recording's header, and the replica created from it.

use crate::limits::Limits;
use crate::store::Store;
use alloc::format;
use alloc::string::String;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::recording::RecordingHeader;
use seedfast_core::{Start, WallTime};

/// Identifies this build: a version, a commit, and a hash of the sources of the protocol and the state machine, which
/// determine the replica's behaviour.
pub const BUILD: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    ", commit ",
    env!("SEEDFAST_COMMIT"),
    ", sources ",
    env!("SEEDFAST_SOURCES")
);

/// The name of this state machine in recordings.
const MACHINE: &str = "kv";
/// The name of a [legacy](Store::legacy) store in recordings.
pub const LEGACY_MACHINE: &str = "legacy kv";
/// The end of a machine's name in the recording of a replica whose [quota is disabled](Replica::disable_quota).
pub const WITHOUT_QUOTA: &str = " without quota";

/// The releases whose builds have the same version, and may not know their commit: the hash of their
/// sources, and their name.
const RELEASES: [(&str, &str); 2] = [
    ("9e6197d0b2f39819", "commit edcd701 (release 0.1.0)"),
    ("e61e6e8827c57a5c", "commit 29cd609 (release 0.1.1)"),
];

/// Returns the header of a recording that begins now, for a replica created from `config` and `limits` and started with
/// `start`.
pub fn header(config: &Config, limits: Limits, start: &Start, began: WallTime) -> RecordingHeader {
    RecordingHeader {
        build: BUILD.into(),
        began,
        cluster: start.cluster,
        node: start.node,
        incarnation: start.incarnation,
        config: config.clone(),
        machine: MACHINE.into(),
        limits: limits.encode(),
    }
}

/// Returns the name of the state machine of a recording.
pub fn machine_of(header: &RecordingHeader) -> &str {
    header.machine.trim_end_matches(WITHOUT_QUOTA)
}

/// Creates the state machine of a recording.
///
/// # Errors
/// The reason why this build cannot create it, in one sentence.
pub fn store(header: &RecordingHeader) -> Result<Store, String> {
    if ![MACHINE, LEGACY_MACHINE].contains(&machine_of(header)) {
        let machine = &header.machine;
        return Err(format!(
            "it feeds a state machine called `{machine}`, and this build has `{MACHINE}` alone"
        ));
    }
    let limits = Limits::decode(&header.limits).map_err(|_| {
        format!("the limits of its state machine are not those of a `{MACHINE}` of this build")
    })?;
    Ok(if machine_of(header) == LEGACY_MACHINE { Store::legacy(limits) } else { Store::with_limits(limits) })
}

/// Creates the replica of a recording with the state machine `machine`, before its start.
///
/// # Errors
/// As [`store`].
pub fn replica_of<M: ChunkedMachine>(header: &RecordingHeader, machine: M) -> Result<Replica<M>, String> {
    let mut replica = Replica::new(header.config.clone(), machine)
        .map_err(|why| format!("its replica's settings make no sense here: {why}"))?;
    if header.machine.ends_with(WITHOUT_QUOTA) {
        replica.disable_quota();
    }
    Ok(replica)
}

/// Creates the replica of a recording, before its start.
///
/// # Errors
/// As [`store`].
pub fn replica(header: &RecordingHeader) -> Result<Replica<Store>, String> {
    replica_of(header, store(header)?)
}

/// Returns whether both builds have the same sources of the protocol and the state machine.
pub fn same_sources(build: &str) -> bool {
    build.rsplit(' ').next() == BUILD.rsplit(' ').next()
}

/// Names the commit that reproduces the recordings of `build`, or else the build itself.
pub fn commit_of(build: &str) -> String {
    let field = |name: &str| build.split(", ").find_map(|part| part.strip_prefix(name));
    let release = RELEASES.iter().find(|(sources, _)| field("sources ") == Some(sources));
    match (release, field("commit ")) {
        (Some((_, name)), _) => (*name).into(),
        (None, Some(commit)) if commit != "unknown" => format!("commit {commit}"),
        (None, _) => format!("the build `{build}`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use seedfast_core::{ClusterId, GroupId, Incarnation, NodeId, PeerSet};

    #[test]
    fn a_header_creates_the_same_replica_and_another_state_machine_is_refused() {
        let config = Config::new(GroupId(1), PeerSet::first(3));
        let limits = Limits { key: 7, total: 1 << 20, ..Limits::DEFAULT };
        let start = Start {
            incarnation: Incarnation(1),
            entropy: [0; 32],
            cluster: ClusterId(5),
            node: NodeId(2),
            devices: Vec::new(),
            queue_depth: 1,
            frame_limit: 1,
        };
        let header = header(&config, limits, &start, WallTime(0));
        assert_eq!(Limits::decode(&header.limits), Ok(limits));
        assert!(replica(&header).is_ok());
        assert!(same_sources(&header.build));
        assert!(!same_sources("0.1.0, commit unknown, sources 0000000000000000"));
        let other = RecordingHeader { machine: "chess".into(), ..header.clone() };
        assert!(replica(&other).is_err_and(|why| why.contains("`chess`")));
        let short = RecordingHeader { limits: header.limits[..39].to_vec(), ..header };
        assert!(replica(&short).is_err_and(|why| why.contains("limits")));
    }
}
