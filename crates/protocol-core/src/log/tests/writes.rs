//! Space, limits, failures of the device, and misuse.

use super::*;
use crate::LogError;
use seedfast_boundary::described_writes;
use seedfast_sim::draw::KeyedDraws;

#[test]
fn whatever_is_admitted_becomes_durable_in_order() {
    let mut refusals = 0;
    for (geometry, queue_depth) in [(DISK, 1), (DISK, 8), (NVM, 2), (NVM, 8)] {
        let mut image = formatted(geometry, Some(4));
        for incarnation in 0..20 {
            let mut node = LogDriver::open(&Start { queue_depth, ..start(geometry) }, &image);
            node.settle();
            let mut admitted = Vec::new();
            for turn in 0..200 {
                let draws = KeyedDraws::of(queue_depth.into(), incarnation).part(turn);
                let value = format!("{turn}{}", "x".repeat(draws.below(0, geometry.capacity / 32) as usize));
                match draws.below(1, 30) {
                    0 => node.checkpoint(&value),
                    1 | 2 => node.begin_checkpoint("head", &[&value, "a", "b"][..draws.below(2, 4) as usize]),
                    3..17 => _ = node.step(),
                    _ if node.append(&value).is_ok() => admitted.push(value),
                    _ => refusals += 1,
                }
                assert!(node.out.outputs().len() <= queue_depth as usize);
                assert!(node.log.pending().eq(&admitted[node.returned.len()..]));
            }
            node.settle();
            assert_eq!(node.returned, admitted);
            assert_eq!(node.log.durable(), node.log.appended());
            image = node.device.medium.durable().to_vec();
            assert_eq!(recover(geometry, &image), Ok(node.contents()));
        }
    }
    assert!(refusals > 0);
}

#[test]
fn a_checkpoint_frees_a_full_log_at_once() {
    let mut node = LogDriver::empty(DISK);
    for sectors in 0..16 {
        assert_eq!(node.log.needs_checkpoint(), sectors >= 8);
        node.append("a").unwrap();
        node.settle();
    }
    let mut node = LogDriver::recovered(DISK, &node.image());
    assert_eq!(node.append("b"), Err(LogError::Full));
    assert_eq!(node.log.appended(), 0);
    node.checkpoint("state");
    node.append("b").unwrap();
    node.settle();
    assert_eq!(recover(DISK, &node.image()), Ok((Some("state".into()), vec!["b".into()])));
}

#[test]
fn the_interval_counts_recovered_records_and_waits_for_a_pending_checkpoint() {
    let mut node = LogDriver::recovered(DISK, &formatted(DISK, Some(2)));
    node.append("a").unwrap();
    node.settle();
    let mut node = LogDriver::recovered(DISK, &node.image());
    assert!(!node.log.needs_checkpoint());
    node.append("b").unwrap();
    assert!(node.log.needs_checkpoint());
    node.checkpoint("state");
    node.append("c").unwrap();
    node.append("d").unwrap();
    assert!(!node.log.needs_checkpoint());
    node.settle();
    assert!(node.log.needs_checkpoint());
}

#[test]
fn the_largest_values_fit_and_larger_ones_are_refused() {
    // The encoding adds a checksum and the length of the string.
    let text = |encoded: u64| "x".repeat(encoded as usize - if encoded < 1 << 14 { 10 } else { 11 });
    for (capacity, record, state) in [(64 << 10, 3988, 15_256), (2 << 20, 130_964, 522_648)] {
        let geometry = Geometry::disk(capacity);
        let mut node =
            LogDriver::open(&Start { queue_depth: 2, ..start(geometry) }, &formatted(geometry, None));
        node.settle();
        let too_large = |limit| Err(LogError::TooLarge { bytes: limit + 1, limit });
        assert_eq!(node.append(&text(record + 1)), too_large(record));
        assert_eq!(node.log.checkpoint(&text(state + 1)), too_large(state));
        node.checkpoint(&text(state));
        node.append(&text(record)).unwrap();
        node.settle();
        assert!(recover(geometry, &node.image()) == Ok(node.contents()));
    }
    assert!(format(CLUSTER, NODE, 1, &Geometry::disk(4096), None).unwrap_err().contains("at least 64 KiB"));
}

#[test]
fn checkpoints_do_not_let_records_pile_up_before_a_stalled_device() {
    let mut node = LogDriver::empty(DISK);
    let record = "x".repeat(500);
    let refused = (0..100).position(|_| {
        node.checkpoint("state");
        node.append(&record) == Err(LogError::Full)
    });
    assert_eq!(refused, Some(31));
    node.settle();
    assert_eq!(node.append(&record), Ok(()));
}

#[test]
fn every_write_to_a_full_device_is_repeated_after_another_input() {
    let mut image = formatted(DISK, None);
    image[0] ^= 1;
    let mut node = LogDriver::open(&start(DISK), &image);
    let fail_once = |node: &mut LogDriver| {
        node.device.is_full = true;
        node.settle();
        node.device.is_full = false;
        assert!(node.step());
    };
    // The repair of recovery.
    fail_once(&mut node);
    node.checkpoint("state");
    node.append("a").unwrap();
    // The piece, the metadata, the batch and the mark.
    for durable in [0, 1, 2, 2] {
        fail_once(&mut node);
        assert_eq!(node.log.durable(), durable);
    }
    assert_eq!(recover(DISK, &node.image()), Ok(node.contents()));
}

#[test]
fn a_failed_sync_halts_and_reports_nothing_durable() {
    for (steps, durable) in [(0, 0), (2, 0), (3, 1)] {
        let mut node = LogDriver::empty(DISK);
        node.checkpoint("state");
        node.append("a").unwrap();
        assert!((0..steps).all(|_| node.step()));
        node.device.fails_syncs = true;
        node.settle();
        assert!(halt_reason(&node.out).unwrap().contains("reported an error"));
        assert_eq!(node.log.durable(), durable);
        assert_eq!(node.append("b"), Err(LogError::Halted));
    }
}

#[test]
fn misuse_is_named() {
    let (mut log, mut out) = (TypedLog::<u8>::default(), Outbox::new(false));
    assert_eq!(log.append(1), Err(LogError::NotOpen));
    log.open(&start(DISK), DeviceId(0), &mut out);
    assert_eq!(log.append(1), Err(LogError::Recovering));
    assert_eq!(log.checkpoint(&()), Err(LogError::Recovering));
    log.open(&start(DISK), DeviceId(0), &mut out);
    assert!(halt_reason(&out).unwrap().contains("opened twice"));

    let mut out = Outbox::new(false);
    TypedLog::<u8>::default().open(&start(DISK), DeviceId(1), &mut out);
    assert!(halt_reason(&out).unwrap().contains("needs device 1"));
}

#[test]
fn a_log_ignores_the_completions_of_one_on_another_device() {
    let start = Start { devices: vec![DISK; 2], ..start(DISK) };
    let (mut first, mut second) = (TypedLog::<u8>::default(), TypedLog::<u8>::default());
    let mut out = Outbox::new(false);
    first.open(&start, DeviceId(0), &mut out);
    second.open(&start, DeviceId(1), &mut Outbox::new(false));
    assert_eq!(run(&mut formatted(DISK, None), &mut out, |input, out| second.input(input, out)), []);
}

#[test]
fn writes_are_described() {
    let mut node = LogDriver::empty(DISK);
    node.append("replaced").unwrap();
    node.checkpoint("state");
    node.append("a").unwrap();
    node.append("b").unwrap();
    let mut image = node.image();
    let writes = described_writes(&mut node.out, |out| {
        run(&mut image, out, |input, out| node.log.input(input, out));
    });
    let texts: Vec<_> = writes.into_iter().map(|(_, text)| text).collect();
    assert_eq!(texts, ["checkpoint of 14 bytes", "commit of the checkpoint", r#""a", "b""#, "idle mark"]);
}

/// From 128 MiB on, a larger device has the same space for records.
#[test]
fn a_full_log_can_be_copied_to_a_ring_of_the_same_size() {
    let mut node = LogDriver::empty(DISK);
    node.append("replaced").unwrap();
    node.settle();
    node.checkpoint("state");
    while node.append(&"x".repeat(300)).is_ok() {}
    node.settle();
    let log = crate::log::OfflineLog::read(CLUSTER, NODE, DISK.capacity, &mut node.device).unwrap();
    let mut blank = LogDriver::open(&start(DISK), &vec![0; DISK.capacity as usize]);
    log.copy_to(DISK.capacity, &mut blank.device).unwrap();
    assert_eq!(recover(DISK, &blank.image()), Ok(node.contents()));
}

#[test]
fn a_growing_state_is_measured_soon_after_half_of_its_limit() {
    let geometry = Geometry::disk(256 << 10);
    for restarts in [false, true] {
        let image = formatted(geometry, Some(crate::log::format::ADAPTIVE_INTERVAL));
        let mut node = LogDriver::recovered(geometry, &image);
        let limit = node.log.limits().unwrap().checkpoint;
        let (record, mut state, mut measured) = ("x".repeat(3900), String::new(), 0);
        while measured < limit / 2 {
            node.append(&record).unwrap();
            state.push_str(&record);
            if node.log.needs_checkpoint() {
                node.checkpoint(&state);
                measured = state.len();
            }
            node.settle();
            if restarts {
                node = LogDriver::recovered(geometry, &node.image());
            }
        }
        assert!(measured < limit * 3 / 4, "{measured} of {limit}");
    }
}
