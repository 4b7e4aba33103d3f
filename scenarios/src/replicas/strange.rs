//! Devices that a node was given by mistake, or whose contents no crash can produce. Each leads to one row of the table
//! in `docs/internals/journal.md`. Whether a node refuses such a device or recovers from it, it must not serve wrong data.

use seedfast_core::journal::frame::{self, Header, LAST, RecordKind};
use seedfast_core::journal::metadata::METADATA_SEED;
use seedfast_core::journal::{DeviceOrigin, Head, Identity, Layout, Metadata, Options, format};
use seedfast_core::{Geometry, GroupId, NodeId};
use seedfast_sim::{CLUSTER, Formatted};

/// Number of kinds. They are numbered from 1.
pub const KINDS: u64 = 16;
/// The kind with metadata copies that contradict each other.
pub const CONTRADICTION: u64 = 7;

/// Creates a device of the given kind for a node. `identity` is the one that a correct device would have.
pub fn device(kind: u64, identity: &Identity, geometry: Geometry, options: &Options) -> Formatted {
    let correct = format(identity, &geometry, options).expect("the journal fits its device");
    let layout = Layout::new(&geometry, options).expect("the journal fits its device");
    let other = |change: fn(&mut Identity)| {
        let mut identity = *identity;
        change(&mut identity);
        format(&identity, &geometry, options).expect("the journal fits its device")
    };
    let record = |number: u64, position: u64, previous: u64| Header {
        version: frame::VERSION,
        kind: RecordKind::Promise as u8,
        flags: LAST,
        length: 0,
        group: identity.group,
        cluster: CLUSTER,
        slot: 0,
        ballot: 256 * number,
        epoch: 0,
        incarnation: 1,
        number,
        position,
        previous,
        mark: number - 1,
        decided: 0,
    };
    // The distance between a record without a payload and the next record.
    let behind = layout.padded(frame::HEADER as u64).next_multiple_of(128);
    let mut contents = correct.clone();
    // Writes a record at its position, with a header that `change` modifies, and returns its checksum.
    let mut put = |mut header: Header, change: &dyn Fn(&mut Header)| {
        let at = layout.offset(header.position);
        change(&mut header);
        let mut bytes = Vec::new();
        let checksum = frame::encode(identity.serial, &header, &[], &mut bytes);
        bytes.resize(behind as usize, 0);
        contents.push((at, bytes));
        checksum
    };
    let same = &|_: &mut Header| ();
    match kind {
        // An empty device.
        1 => contents.clear(),
        // A copy of only the beginning of a device.
        2 => {
            let short = Geometry { capacity: layout.log(), ..geometry };
            return vec![(short, correct)];
        }
        // Unrelated contents.
        3 => contents = vec![(0, vec![0xc3; 2 * layout.copy as usize])],
        // A later version of the format.
        4 => both(&mut contents, |copy| {
            copy[12] += 1;
            let length = u32::from_le_bytes(copy[16..20].try_into().expect("four bytes"));
            let checksum = frame::checksum(METADATA_SEED, copy, length);
            copy[..8].copy_from_slice(&checksum.to_le_bytes());
        }),
        // The device of another node, and that of another group.
        5 => contents = other(|identity| identity.node = NodeId(identity.node.0 ^ 1)),
        6 => contents = other(|identity| identity.group = GroupId(77)),
        // Metadata copies of two different formattings.
        CONTRADICTION => contents[1] = other(|identity| identity.serial ^= 1)[1].clone(),
        // Both copies damaged.
        8 => both(&mut contents, |copy| copy[57] ^= 4),
        // The log ends before the last record that was durable.
        9 => {
            let metadata = Metadata {
                identity: *identity,
                layout,
                capacity: geometry.capacity,
                generation: 2,
                incarnation: 1,
                promised: 0,
                decided: 0,
                mark: 3,
                head: Head { number: 1, position: 0, previous: 0 },
                snapshot: None,
                epoch: 0,
                configuration: Vec::new(),
            };
            both(&mut contents, |copy| {
                let mut bytes = Vec::new();
                metadata.encode(&mut bytes);
                copy[..bytes.len()].copy_from_slice(&bytes);
            });
        }
        // A record of another group.
        10 => _ = put(record(1, 0, 0), &|header| header.group = GroupId(77)),
        // A record whose header has a later position.
        11 => _ = put(record(1, 0, 0), &|header| header.position = behind),
        // A record number that is already in use.
        12 => {
            put(record(1, 0, 0), same);
            put(record(1, layout.segment, 0), &|header| header.mark = 0);
        }
        // A record of a later version of the format.
        13 => _ = put(record(1, 0, 0), &|header| header.version += 1),
        // A record that names another predecessor.
        14 => {
            put(record(1, 0, 0), same);
            put(record(2, behind, 99), same);
        }
        // A lower incarnation than its predecessor's.
        15 => {
            let first = put(record(1, 0, 0), &|header| header.incarnation = 9);
            put(record(2, behind, first), same);
        }
        // An unknown kind of record.
        _ => _ = put(record(1, 0, 0), &|header| header.kind = 99),
    }
    vec![(geometry, contents)]
}

fn both(contents: &mut [(u64, Vec<u8>)], change: impl Fn(&mut [u8])) {
    contents.iter_mut().take(2).for_each(|(_, copy)| change(copy));
}

/// Whether a node has to refuse a device of this kind: it belongs to another node or group, is incomplete, or has a
/// later format.
pub fn must_refuse(kind: u64) -> bool {
    !matches!(kind, 0 | 10 | 11 | 12 | 14 | 15)
}

/// The identity of a device that replaces a lost one for the `time`-th time.
pub fn replacement(founding: Identity, time: u32) -> Identity {
    let serial = !founding.serial ^ u64::from(time) << 32;
    Identity { serial, origin: DeviceOrigin::Replacement, ..founding }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos_scene::GROUP;
    use crate::rested::run_recovery;
    use seedfast_core::Incarnation;
    use seedfast_core::blocking::RecoveryOutcome;
    use seedfast_core::journal::{Row, Rows};
    use seedfast_core::paxos::founding;

    /// Recovers from the device. Returns the rows that were used and whether the recovery succeeded.
    fn recover(device: Formatted) -> (Rows, bool) {
        let [(geometry, contents)] = &device[..] else { panic!("a replica has one device") };
        let mut bytes = vec![0; geometry.capacity as usize];
        for (at, piece) in contents {
            let end = geometry.capacity.min(*at + piece.len() as u64) as usize;
            bytes[*at as usize..end].copy_from_slice(&piece[..end - *at as usize]);
        }
        match run_recovery(&bytes, NodeId(1), *geometry, Incarnation(3)) {
            (rows, RecoveryOutcome::Recovered(..)) => (rows, true),
            (rows, RecoveryOutcome::Refused(_)) => (rows, false),
            _ => panic!("recovery must return a journal or a refusal"),
        }
    }

    #[test]
    fn each_kind_of_device_reaches_its_row() {
        let options = Options { copy: 512, area: 4096, segment: 8192, segments: 4 };
        let rows = [
            (Row::Unformatted, false),
            (Row::UnfitDevice, false),
            (Row::NotAJournal, false),
            (Row::NewerFormat, false),
            (Row::ForeignDevice, false),
            (Row::ForeignDevice, false),
            (Row::Contradiction, false),
            (Row::MetadataLost, false),
            (Row::Damage, false),
            (Row::ForeignRecord, true),
            (Row::MisplacedRecord, true),
            (Row::UsedNumber, true),
            (Row::NewerRecord, false),
            (Row::OtherPredecessor, true),
            (Row::LowerIncarnation, true),
            (Row::Malformed, false),
        ];
        assert_eq!(rows.len() as u64, KINDS);
        let identity = replacement(founding(CLUSTER, GROUP, NodeId(1)), 1);
        for geometry in [Geometry::disk(48 << 10), Geometry::nvm(48 << 10)] {
            assert!(recover(vec![(geometry, format(&identity, &geometry, &options).expect("it fits"))]).1);
            for (kind, (row, recovers)) in (1..).zip(rows) {
                let (met, recovered) = recover(device(kind, &identity, geometry, &options));
                assert!(met.contains(row), "kind {kind} has to reach {row}, but reached {met:?}");
                assert_eq!(recovered, recovers, "kind {kind}");
                assert_eq!(must_refuse(kind), !recovers, "kind {kind}");
            }
        }
    }
}
