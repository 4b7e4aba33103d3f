//! Checkpoints in parts: their pace, their limit, their recovery and their version.

use super::*;
use crate::{LogError, LogEvent};
use seedfast_boundary::{HostNote, with_notes};
use seedfast_runtime::journal::Metadata;
use seedfast_runtime::journal::metadata::MetadataCopy;
use seedfast_typed::encoded_len;

const LARGE: Geometry = Geometry::disk(6 << 20);

/// Returns the events of a recovery in parts, or why it halts.
fn recover_in_parts(geometry: Geometry, image: &[u8]) -> Result<Vec<LogEvent<String, String>>, String> {
    let (mut log, mut out) = (TypedLog::default(), Outbox::new(false));
    log.open_in_parts(&start(geometry), DeviceId(0), &mut out);
    let events = run(&mut image.to_vec(), &mut out, |input, out| {
        let was_ready = log.is_ready();
        log.input(input, out).inspect(|event| assert!(event.is_recovery && !was_ready))
    });
    if log.is_ready() { Ok(events) } else { Err(halt_reason(&out).unwrap()) }
}

fn joined(events: Vec<LogEvent<String, String>>) -> StoredValues {
    (events[0].checkpoint.clone(), events.into_iter().flat_map(|event| event.records).collect())
}

fn version(image: &[u8]) -> u8 {
    let MetadataCopy::Whole(metadata) = Metadata::read(image) else { panic!() };
    metadata.configuration[0]
}

/// Writes a checkpoint in parts, and leaves another one unfinished.
fn sample(geometry: Geometry) -> LogDriver {
    let mut node = LogDriver::empty(geometry);
    node.write_sample();
    assert_eq!(version(&node.image()), 1);
    node.begin_checkpoint("head", &["part 1", "part 2"]);
    node.append("during").unwrap();
    node.step();
    assert_eq!((version(node.device.medium.durable()), node.log.pending().count()), (2, 1));
    node.settle();
    node.log.begin_checkpoint(&"abandoned".into()).unwrap();
    node.append("after").unwrap();
    node.settle();
    node
}

#[test]
fn the_fixtures_of_version_2_are_what_is_written_and_open() {
    let disk = &include_bytes!("../../../../../protocol/tests/fixtures/log-2.disk")[..];
    let nvm = &include_bytes!("../../../../../protocol/tests/fixtures/log-2.nvm")[..];
    let records = ["part 1", "part 2", "during", "after"].map(String::from).to_vec();
    for (geometry, image) in [(DISK, disk), (NVM, nvm)] {
        assert_eq!(recover(geometry, image), Ok((Some("head".into()), records.clone())));
        assert!(sample(geometry).image() == image);
    }
}

#[test]
fn a_large_checkpoint_is_paced_by_the_device_while_records_become_durable() {
    let mut node = LogDriver::empty(LARGE);
    let (stale, part) = ("s".repeat(100_000), "x".repeat(100_000));
    node.begin_checkpoint("abandoned", &[&*stale; 15]);
    assert!((0..3).all(|_| node.step()));
    node.begin_checkpoint("head", &[&*part; 15]);
    let remaining = |node: &LogDriver| node.draft.as_ref().map_or(0, |draft| draft.remaining.len());
    while node.draft.is_some() {
        let before = remaining(&node);
        node.append("record").unwrap();
        assert_eq!(node.log.continue_checkpoint(|_| panic!("the device is busy")), Ok(false));
        assert!(node.step() && !node.log.needs_checkpoint());
        assert!(before - remaining(&node) <= 3 && node.log.pending().count() <= 2);
        let after_crash = recover(LARGE, node.device.medium.visible()).unwrap();
        assert!(after_crash == node.history[node.log.durable() as usize]);
    }
    node.settle();
    let mut image = node.image();
    let events = recover_in_parts(LARGE, &image).unwrap();
    assert!(events.len() >= 3 && joined(events) == node.contents());
    assert!(recover(LARGE, &image) == Ok(node.contents()));
    image[1_400_000] ^= 1;
    assert!(recover_in_parts(LARGE, &image).unwrap_err().contains("its checkpoint is invalid"));
}

#[test]
fn a_simulated_log_writes_and_reads_a_tiny_state_in_several_turns() {
    let mut node = LogDriver::recovered(DISK, &formatted(DISK, Some(4)));
    node.begin_checkpoint("head", &["a", "b", "c"]);
    for remaining in [2, 1, 0] {
        node.step();
        assert_eq!(node.draft.as_ref().unwrap().remaining.len(), remaining);
    }
    node.settle();
    let events = recover_in_parts(DISK, &node.image()).unwrap();
    assert_eq!((events.len(), joined(events)), (4, node.contents()));
}

#[test]
fn parts_fill_the_limit_exactly_and_more_abandon_the_checkpoint() {
    let mut node = LogDriver::empty(LARGE);
    let limit = node.log.limits().unwrap().checkpoint;
    let first = "x".repeat(300_000);
    let rest = "y".repeat(limit - encoded_len(&"head") - encoded_len(&first) - 3 * 4 - 11);
    node.begin_checkpoint("head", &[&first, &rest]);
    node.settle();

    node.log.begin_checkpoint(&"head!".into()).unwrap();
    let too_large = LogError::TooLarge { bytes: limit as u64 + 1, limit: limit as u64 };
    for (part, result) in [(&first, Ok(false)), (&rest, Err(too_large)), (&rest, Ok(false))] {
        node.append("kept").unwrap();
        node.settle();
        assert_eq!(node.log.continue_checkpoint(|_| Some(part.clone())), result);
    }
    assert!(too_large.to_string().contains("`grow --size`"));
    assert!(recover(LARGE, &node.image()) == Ok(node.contents()));

    let mut next = LogDriver::open(&start(LARGE), &node.image());
    let notes = with_notes(&mut next.out, |out| {
        drop(run(&mut node.image(), out, |input, out| next.log.input(input, out)))
    });
    assert!(notes.iter().any(|note| matches!(note, HostNote::Checkpoint { bytes, limit } if bytes == limit)));
}

#[test]
fn a_full_log_is_freed_by_the_last_part() {
    let mut node = LogDriver::empty(DISK);
    while node.append("a").is_ok() {
        node.settle();
    }
    node.begin_checkpoint("head", &["part"]);
    assert_eq!(node.append("b"), Err(LogError::Full));
    node.step();
    node.append("b").unwrap();
    node.settle();
    assert_eq!(recover(DISK, &node.image()), Ok((Some("head".into()), vec!["part".into(), "b".into()])));
}

#[test]
fn a_lost_commit_differs_from_an_abandoned_checkpoint() {
    let mut node = sample(DISK);
    let metadata = node.image()[..1024].to_vec();
    node.begin_checkpoint("next", &[]);
    node.settle();
    node.append("proof").unwrap();
    node.settle();
    let why = recover(DISK, &[&metadata, &node.image()[1024..]].concat()).unwrap_err();
    assert!(why.contains("its last checkpoint is missing"), "{why}");
}
