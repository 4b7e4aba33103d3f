//! What a power loss leaves of writes, and what a device remembers of damage.

use super::*;
use crate::draw::KeyedDraws;

fn op(number: u32) -> OperationId {
    OperationId { number, ..OperationId::default() }
}

fn disk() -> (DeviceModel, Pool) {
    let mut device = DeviceModel::default();
    device.format(Geometry::disk(1 << 20), &[]);
    (device, Pool::new(4))
}

fn put(device: &mut DeviceModel, pool: &mut Pool, number: u32, at: u64, byte: u8, sectors: usize) {
    let bytes = Buffer::copy_from(&vec![byte; sectors * 512]);
    device.launch(number, op(number), 0, at, bytes, false).expect("it overlaps nothing");
    device.land(number, 0, pool).expect("it was launched");
    device.complete(op(number));
}

fn at(device: &DeviceModel, sector: u64) -> u8 {
    let bytes = device.read_visible(Range { at: sector * 512, length: 512 });
    assert!(bytes.iter().all(|byte| *byte == bytes[0]), "a sector is never torn");
    bytes[0]
}

#[test]
fn any_sectors_of_unsynced_writes_survive_and_synced_ones_are_never_lost() {
    let mut images = std::collections::BTreeSet::new();
    for seed in 0..400u64 {
        let (mut device, mut pool) = disk();
        put(&mut device, &mut pool, 1, 0, 1, 3);
        let mark = device.mark();
        device.sync(mark, op(9), 0, &mut pool);
        put(&mut device, &mut pool, 2, 0, 2, 2);
        put(&mut device, &mut pool, 3, 512, 3, 1);
        device.lose_power(|op, _, unit| {
            KeyedDraws::of(seed, u64::from(op.number) << 32 | unit).bits(0) & 1 == 0
        });
        let image = [at(&device, 0), at(&device, 1), at(&device, 2)];
        assert_eq!(image[2], 1, "synced and never overwritten");
        images.insert(image);
    }
    let all: Vec<_> = [1, 2].iter().flat_map(|&a| [1, 2, 3].map(|b| [a, b, 1])).collect();
    assert_eq!(images.into_iter().collect::<Vec<_>>(), all, "every image, reordered ones included");
}

#[test]
fn a_barrier_covers_only_what_had_completed_before_it_was_submitted() {
    let (mut device, mut pool) = disk();
    let mark = device.mark();
    put(&mut device, &mut pool, 1, 0, 1, 1);
    device.sync(mark, op(9), 0, &mut pool);
    device.lose_power(|_, _, _| false);
    assert_eq!(at(&device, 0), 0);
}

#[test]
fn an_older_value_never_replaces_a_durable_one() {
    let (mut device, mut pool) = disk();
    // Written before the barrier but not covered by it: the write had not completed when the barrier was
    // submitted.
    device.launch(1, op(1), 0, 0, Buffer::copy_from(&[1; 512]), false).expect("nothing in flight");
    device.land(1, 0, &mut pool).expect("launched");
    let mark = device.mark();
    device.launch(2, op(2), 0, 0, Buffer::copy_from(&[2; 512]), false).expect("the other one landed");
    device.land(2, 0, &mut pool).expect("launched");
    device.sync(mark, op(2), 1, &mut pool);
    device.lose_power(|_, _, _| true);
    assert_eq!(at(&device, 0), 2);
}

#[test]
fn persist_makes_volatile_data_of_a_former_incarnation_durable() {
    let (mut device, mut pool) = disk();
    put(&mut device, &mut pool, 1, 0, 7, 2);
    device.orphan(|_, _| true, |_, _, _| ());
    device.persist(Range { at: 0, length: 512 }, &mut pool);
    device.lose_power(|_, _, _| false);
    assert_eq!((at(&device, 0), at(&device, 1)), (7, 0));
}

#[test]
fn an_older_write_does_not_replace_a_newer_persisted_one() {
    let (mut device, mut pool) = disk();
    put(&mut device, &mut pool, 1, 0, 1, 2);
    put(&mut device, &mut pool, 2, 0, 2, 1);
    device.persist(Range { at: 0, length: 512 }, &mut pool);
    device.lose_power(|_, _, _| true);
    assert_eq!((at(&device, 0), at(&device, 1)), (2, 1));
}

#[test]
fn overlap_misalignment_and_overflow_are_refused() {
    let (mut device, _) = disk();
    let sector = || Buffer::copy_from(&[0; 1024]);
    device.launch(1, op(1), 0, 0, sector(), false).expect("nothing in flight");
    assert!(device.launch(2, op(2), 0, 512, sector(), false).is_err());
    assert!(device.launch(2, op(2), 0, 1024, sector(), false).is_ok());
    for (at, length) in [(1, 512), (0, 100), (1 << 20, 512), (u64::MAX - 511, 512)] {
        assert!(device.check_write(op(3), at, length).is_err());
        assert!(device.check_read(op(3), Range { at, length: length as u64 }).is_err());
    }
    assert!(device.check_read(op(3), Range { at: (1 << 20) - 512, length: 512 }).is_ok());
}

#[test]
fn a_second_power_loss_loses_nothing_that_survived_the_first() {
    let (mut device, mut pool) = disk();
    put(&mut device, &mut pool, 1, 0, 5, 1);
    let report = device.lose_power(|_, _, _| true);
    assert_eq!((report[0].kept, report[0].lost, &report[0].survived[..]), (1, 0, &[1u8][..]));
    assert!(device.lose_power(|_, _, _| false).is_empty());
    assert_eq!(at(&device, 0), 5);
}

#[test]
fn a_device_remembers_where_it_was_unreadable() {
    let (mut device, mut pool) = disk();
    let sector = |number: u64| Range { at: number * 512, length: 512 };
    device.mark_unreadable(sector(1), 10);
    device.end_transient_errors();
    put(&mut device, &mut pool, 1, 0, 1, 3);
    assert!(device.is_readable(sector(1), 0));
    assert_eq!([0, 1, 2].map(|number| device.was_unreadable(sector(number))), [false, true, false]);
    device.format(Geometry::disk(1 << 20), &[]);
    assert!(!device.was_unreadable(sector(1)));
}
