//! Builds the device of a replica that has served for a long time before the run begins: its counters are high, and a
//! snapshot with an empty state replaces all earlier slots. The formats are those of `docs/internals/journal.md`, section 2, and
//! of `core/src/paxos/{snapshot,sessions}.rs`.

use crate::numbering::Numbering;
use crate::workload::Workload;
use seedfast_core::Geometry;
use seedfast_core::codec::Write;
use seedfast_core::journal::frame::{self, Header, LAST, PIECE, RecordKind};
use seedfast_core::journal::{Head, Identity, Layout, Metadata, Options, Snapshot, format};
use seedfast_core::machine::{BoxedMachine, ChunkedMachine};
use seedfast_core::random::mix;
use seedfast_sim::CLUSTER;

/// The version of a snapshot.
const SNAPSHOT_VERSION: u8 = 1;
/// Up to this size, the session table is full of old sessions at the beginning of the run.
const SESSIONS: u64 = 8;

/// Returns the number of sessions that exist before the run. No client uses them.
pub(crate) fn sessions(workload: &Workload) -> u64 {
    let old = workload.session_generation > 0 && workload.sessions <= SESSIONS && workload.first_slot > 0;
    if old { workload.sessions } else { 0 }
}

/// The state of a replica before the first slot of the run: `machine`, and a table of sessions whose places were used
/// `session_generation` times. Returns its bytes and its digest.
fn state(workload: &Workload, mut machine: BoxedMachine) -> (Vec<u8>, u64) {
    let sessions = sessions(workload) as u32;
    let (time, sessions_digest) = (0, u64::from(sessions));
    let digest = machine.digest() ^ sessions_digest ^ mix(time);
    let mut bytes = Vec::new();
    bytes.u8(SNAPSHOT_VERSION);
    bytes.u64(workload.first_slot);
    bytes.u64(time);
    bytes.u64(digest);
    bytes.u32(sessions);
    bytes.u64(sessions_digest);
    for _ in 0..sessions {
        let mut session = Vec::new();
        session.u32(workload.session_generation as u32);
        session.u64(1); // Everything below the first command is acknowledged.
        session.u64(0); // Last used in slot 0.
        session.u32(0); // It has no replies.
        bytes.block(&session);
    }
    machine.snapshot(&mut bytes);
    (bytes, digest)
}

/// The initial contents of the device of `identity`: those of a new cluster, or of an old one if the workload sets
/// `first_slot`. `machine` is in its initial state.
///
/// # Panics
/// If the journal does not fit its device.
pub fn contents(
    identity: &Identity,
    geometry: &Geometry,
    options: &Options,
    workload: &Workload,
    numbering: &Numbering,
    machine: BoxedMachine,
) -> Vec<(u64, Vec<u8>)> {
    let mut contents = format(identity, geometry, options).expect("the journal fits its device");
    let layout = Layout::new(geometry, options).expect("the journal fits its device");
    let mut snapshot = None;
    if workload.first_slot > 0 {
        let (bytes, digest) = state(workload, machine);
        let header = Header {
            version: frame::VERSION,
            kind: RecordKind::Piece as u8,
            flags: LAST,
            length: 0,
            group: identity.group,
            cluster: CLUSTER,
            slot: workload.first_slot,
            ballot: 0,
            epoch: 0,
            incarnation: 1,
            number: 1,
            position: PIECE,
            previous: 0,
            mark: 0,
            decided: 0,
        };
        let mut piece = Vec::new();
        let checksum = frame::encode(identity.serial, &header, &bytes, &mut piece);
        let length = layout.padded(piece.len() as u64);
        piece.resize(length as usize, 0);
        contents.push((layout.snapshot(0), piece));
        let slot = workload.first_slot;
        snapshot = Some(Snapshot { area: 0, slot, pieces: 1, bytes: length, checksum, digest });
    }
    let number = workload.first_record.max(1);
    let metadata = Metadata {
        identity: *identity,
        layout,
        capacity: geometry.capacity,
        generation: workload.metadata_generation.max(1),
        incarnation: 1,
        promised: numbering.last_ballot().0,
        decided: workload.first_slot,
        mark: number - 1,
        head: Head { number, position: layout.padded(workload.first_position), previous: 0 },
        snapshot,
        epoch: 0,
        configuration: Vec::new(),
    };
    let mut copy = Vec::new();
    metadata.encode(&mut copy);
    for (_, place) in contents.iter_mut().take(2) {
        place[..copy.len()].copy_from_slice(&copy);
    }
    contents
}
