//! Which devices the log opens, and which it refuses.

use super::*;
use crate::log::format::options;
use seedfast_boundary::GroupId;
use seedfast_runtime::journal::metadata::MetadataCopy;
use seedfast_runtime::journal::{self, DeviceOrigin, Identity, Layout, Metadata};
use seedfast_sim::{Damage, DamageKind};
use seedfast_typed::TypedWal;

fn layout(geometry: Geometry) -> Layout {
    Layout::new(&geometry, &options(&geometry)).unwrap()
}

#[track_caller]
fn assert_refused(image: &[u8], reason: &str) {
    let node = LogDriver::recovered(Geometry::disk(image.len() as u64), image);
    let why = halt_reason(&node.out).expect("the log halts");
    assert!(why.contains(reason), "{why}");
    assert!(node.history.is_empty() && node.device.writes == 0);
}

#[test]
fn the_fixtures_of_version_1_open_and_continue() {
    let disk = &include_bytes!("../../../../../protocol/tests/fixtures/log-1.disk")[..];
    let nvm = &include_bytes!("../../../../../protocol/tests/fixtures/log-1.nvm")[..];
    for (geometry, image) in [(DISK, disk), (NVM, nvm)] {
        let mut node = LogDriver::recovered(geometry, image);
        assert_eq!(node.contents(), (Some("state".into()), vec!["a".into(), "b".into(), "c".into()]));
        node.append("d").unwrap();
        node.settle();
        assert_eq!(recover(geometry, &node.image()), Ok(node.contents()));
    }
}

#[test]
fn damage_to_any_unit_is_harmless_or_halts() {
    // The three batches and the checkpoint take this many units.
    for (geometry, used) in [(DISK, 4), (NVM, 9)] {
        let mut node = LogDriver::empty(geometry);
        let before = node.image();
        node.write_sample();
        let unit = layout(geometry).unit as usize;
        let mut halts = 0;
        for at in (0..before.len()).step_by(unit) {
            let (mut rotten, mut lost) = (node.image(), node.image());
            rotten[at] ^= 1;
            lost[at..at + unit].copy_from_slice(&before[at..at + unit]);
            for image in [rotten, lost] {
                match recover(geometry, &image) {
                    Ok(contents) => assert_eq!(contents, node.contents(), "at {at}"),
                    Err(why) => {
                        assert!(why.starts_with("the log is damaged"), "{why}");
                        halts += 1;
                    }
                }
            }
            let mut next = LogDriver::open(&start(geometry), &node.image());
            next.device.unreadable = Some(at as u64);
            next.settle();
            match halt_reason(&next.out) {
                None => assert_eq!(next.contents(), node.contents(), "at {at}"),
                Some(why) => assert!(why.contains("cannot read byte"), "{why}"),
            }
        }
        assert_eq!(halts, 2 * used);
    }
}

#[test]
fn records_are_not_served_without_their_checkpoint() {
    let mut node = LogDriver::empty(DISK);
    let metadata = node.image()[..1024].to_vec();
    node.write_sample();
    assert_refused(&[&metadata, &node.image()[1024..]].concat(), "its last checkpoint is missing");
}

#[test]
fn the_filter_spares_exactly_the_rot_that_looks_like_a_crash() {
    let mut node = LogDriver::empty(DISK);
    node.write_sample();
    let mut spared = 0;
    for at in (0..DISK.capacity).step_by(512) {
        // The last idle mark is not durable.
        let mut image = node.device.medium.durable().to_vec();
        image[at as usize] ^= 1;
        let is_silent = recover(DISK, &image).is_ok_and(|contents| contents != node.contents());
        let range = Range { at, length: 512 };
        let damage = Damage {
            node: NODE,
            device: DeviceId(0),
            kind: DamageKind::Rotten,
            range,
            bytes: &[],
            later: true,
        };
        assert_eq!(node.filter.may_damage(&damage), !is_silent, "at {at}");
        spared += u32::from(is_silent);
    }
    assert_eq!(spared, 1);
}

#[test]
fn other_devices_are_refused_unchanged() {
    assert_refused(&[0; 4096], "is blank");
    assert_refused(&[0x55; 4096], "other data");
    assert_refused(&formatted(DISK, None)[..8192], "has 8192 of 16384 bytes");
    for (cluster, node) in [(ClusterId(8), NODE), (CLUSTER, NodeId(2))] {
        assert_refused(&image_of(DISK, format(cluster, node, 1, &DISK, None).unwrap()), "belongs to node");
    }
    let paxos = Identity {
        cluster: CLUSTER,
        group: GroupId(0),
        node: NODE,
        serial: 1,
        origin: DeviceOrigin::Founding,
    };
    assert_refused(&image_of(DISK, journal::format(&paxos, &DISK, &options(&DISK)).unwrap()), "Paxos");

    let MetadataCopy::Whole(mut metadata) = Metadata::read(&formatted(DISK, None)) else { panic!() };
    metadata.configuration[0] = 3;
    let mut copy = Vec::new();
    metadata.encode(&mut copy);
    assert_refused(&image_of(DISK, vec![(0, copy.clone()), (512, copy)]), "a newer format");
}

#[test]
fn values_of_other_types_are_refused() {
    let mut image = formatted(DISK, None);
    let (mut log, mut out) = (TypedLog::<u8, u8>::default(), Outbox::new(false));
    log.open(&start(DISK), DeviceId(0), &mut out);
    run(&mut image, &mut out, |input, out| log.input(input, out));
    log.append(5).unwrap();
    run(&mut image, &mut out, |input, out| log.input(input, out));
    assert_refused(&image, "a record of another type");
    log.checkpoint(&5).unwrap();
    run(&mut image, &mut out, |input, out| log.input(input, out));
    assert_refused(&image, "a checkpoint of another type");
}

#[test]
fn a_wal_works_on_a_formatted_device_which_the_log_then_refuses() {
    for geometry in [DISK, NVM] {
        let mut image = formatted(geometry, None);
        for count in 0..25_u8 {
            let (mut wal, mut out) = (TypedWal::default(), Outbox::new(false));
            wal.open(&start(geometry), DeviceId(0), &mut out);
            wal.append(count);
            let events = run(&mut image, &mut out, |input, out| wal.input(input, out));
            assert_eq!(events[0].records, (0..count).collect::<Vec<_>>());
            assert!(recover(geometry, &image).unwrap_err().contains("`TypedWal`"));
        }
    }
}
