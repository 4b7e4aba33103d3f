//! Damaged journals: the report on each kind of damage, its exit code, and that the journal is not changed.

use super::image::{IDENTITY, Image};
use crate::common::{Outcome, Temporary, command, program};
use seedfast_core::NodeId;
use seedfast_core::journal::{DeviceOrigin, Identity};
use serde_json::Value;
use std::process::Command;

/// Runs a command on a journal with these bytes and checks that they are not changed.
#[track_caller]
fn examine(words: &str, bytes: &[u8]) -> Outcome {
    let place = Temporary::new();
    let path = place.file("journal", bytes);
    let outcome = command(words, &[&path]);
    assert!(std::fs::read(&path).expect("it is there") == bytes, "the journal was changed");
    outcome
}

#[track_caller]
fn inspect(bytes: &[u8]) -> Outcome {
    examine("inspect {}", bytes)
}

/// Runs a command on these bytes and returns its exit code and its JSON output.
#[track_caller]
fn json(words: &str, bytes: &[u8]) -> (i32, Value) {
    let outcome = examine(words, bytes);
    let report = serde_json::from_str(&outcome.out).unwrap_or_else(|why| panic!("{why}: {}", outcome.all()));
    (outcome.code, report)
}

#[test]
fn an_intact_journal_is_summarised() {
    let mut image = Image::with_votes(5);
    image.snapshot(2);
    let outcome = inspect(&image.host.bytes).ended(0).with("the journal of replica 2");
    let outcome = outcome.with("records 1 to 5: 5 votes").with("0 to 4, no gap").with("1.1 to 1.1");
    let outcome =
        outcome.with("below slot 2, 3 of 3 pieces whole").with("below 4, and 1 voted for from there on");
    outcome.with("sound: a replica starts from it");
    let (code, report) = json("inspect --json {}", &image.host.bytes);
    assert_eq!(code, 0);
    let journal = &report["journal"];
    assert_eq!(journal["cluster"], "0000000000000000000000000000abcd");
    assert_eq!((&journal["node"], &journal["log"]["records"]), (&2.into(), &5.into()));
    assert_eq!(journal["log"]["slots"], serde_json::json!([0, 4]));
    assert_eq!(journal["metadata"]["promised"], "1.1");
    assert_eq!(report["sound"], true);
}

#[test]
fn records_are_listed_and_those_of_one_slot_alone() {
    let image = Image::with_votes(4);
    let (code, report) = json("inspect --json --records {}", &image.host.bytes);
    assert_eq!(code, 0);
    let list = report["records"].as_array().expect("a list");
    assert_eq!(list.len(), 4);
    assert_eq!((&list[3]["slot"], &list[3]["kind"]), (&3.into(), &"vote".into()));
    assert_eq!((&list[3]["at"], &list[3]["value"]), (&image.record(4).into(), &"0000000000000067".into()));
    let (_, report) = json("inspect --json --records --slot 2 {}", &image.host.bytes);
    assert_eq!(report["records"].as_array().map(Vec::len), Some(1));
    examine("inspect --slot 2 {}", &image.host.bytes).ended(2).with("--records");
}

#[test]
fn gaps_are_listed() {
    let mut image = Image::new(&IDENTITY);
    [0, 1, 5, 8].into_iter().for_each(|slot| image.vote(slot, 0));
    inspect(&image.host.bytes).ended(0).with("0 to 8, gaps 2..=4, 6..=7");
}

#[test]
fn other_files_are_distinguished_from_damaged_journals() {
    inspect(&[0; 32 << 10]).ended(2).with("Unformatted").with("the device is empty");
    inspect(b"").ended(2).with("UnfitDevice");
    let noise: Vec<u8> =
        (0..32_u64 << 10).map(|at| (at.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect();
    inspect(&noise).ended(2).with("NotAJournal").with("not a journal");
    let image = Image::with_votes(3);
    inspect(&image.host.bytes[..20 << 10])
        .ended(1)
        .with("UnfitDevice")
        .with("has 20480 bytes and its journal takes 32768");
    let mut newer = image.host.bytes.clone();
    (newer[12], newer[512 + 12]) = (2, 2);
    inspect(&newer).ended(2).with("NewerFormat").with("start a newer program");
    let place = Temporary::new();
    command("inspect {}", &[&place.path("nothing")]).ended(2).with("does not exist");
    command("inspect {}", &[&place.0.display().to_string()]).ended(2).with("is empty");
}

#[test]
fn damage_is_reported_for_each_metadata_copy() {
    let image = Image::with_votes(3);
    for (copy, at) in [("A", 0), ("B", 512)] {
        let outcome = inspect(&image.flipped(at + 100, 1)).ended(1).with("OneMetadataCopy");
        let outcome = outcome.with(&format!("metadata copy {copy} at byte {at} of the device is damaged"));
        outcome.with(&format!("would write 512 bytes at {at}")).with("starts from it");
    }
    let mut both = image.host.bytes.clone();
    (both[100], both[612]) = (1, 1);
    inspect(&both).ended(1).with("MetadataLost").with("neither metadata copy").with("refuses to start");
    let mut contradicting = Image::new(&Identity { serial: 9, ..IDENTITY }).host.bytes.clone();
    contradicting[..512].copy_from_slice(&image.host.bytes[..512]);
    inspect(&contradicting).ended(1).with("Contradiction").with("contradict each other");
}

#[test]
fn an_interrupted_checkpoint_is_not_damage() {
    let mut image = Image::with_votes(3);
    let old = image.host.bytes[512..1024].to_vec();
    image.snapshot(1);
    image.host.bytes[512..1024].copy_from_slice(&old);
    inspect(&image.host.bytes)
        .ended(0)
        .with("copy B at byte 512 of the device is of generation 1")
        .with("sound");
}

#[test]
fn damage_below_the_mark_is_reported_with_the_record_and_those_after_it() {
    let image = Image::with_votes(6);
    let at = image.record(3);
    let outcome = inspect(&image.flipped(at + 150, 0x40)).ended(1).with("Damage");
    let outcome =
        outcome.with(&format!("record 3 at byte {at} of the device is damaged")).with("up to 6 was durable");
    let unit = at / 512;
    let outcome = outcome
        .with(&format!("a vote for slot 2 under ballot 1.1 with 204 bytes, in units {unit} to {unit}"));
    outcome.with("3 whole records, numbers 4 to 6, follow it").with("records 1 to 2: 2 votes");
    let mut gone = image.host.bytes.clone();
    gone[at..at + 512].fill(0);
    inspect(&gone).ended(1).with("Damage").with("nothing can be read of it").with("4 to 6, follow it");
}

#[test]
fn a_torn_tail_is_not_damage() {
    let mut image = Image::with_votes(3);
    image.vote(3, 3);
    let at = image.record(4);
    inspect(&image.flipped(at + 150, 1))
        .ended(0)
        .with("TornTail")
        .with("records 1 to 3")
        .with("the last write was torn");
}

#[test]
fn a_hole_in_the_tail_is_not_damage() {
    let mut image = Image::with_votes(3);
    let before = image.host.bytes.clone();
    image.vote(3, 3);
    // Of one write, the last record reached the device, but not the record before it.
    let (third, fourth) = (image.record(3), image.record(4));
    let mut bytes = before;
    bytes[fourth..fourth + 512].copy_from_slice(&image.host.bytes[fourth..fourth + 512]);
    bytes[1024..2048].fill(0);
    bytes[third..third + 512].fill(0);
    // The mark in the fourth record proves that the third was durable: that is damage. Without the mark it is a hole.
    inspect(&bytes).ended(1).with("Damage");
    bytes[fourth..fourth + 512].fill(0);
    bytes[image.record(2)..third].fill(0);
    inspect(&bytes).ended(0).with("records 1 to 1");
}

#[test]
fn damage_to_a_mark_or_a_snapshot_is_reported_and_a_replica_still_starts() {
    let mut image = Image::with_votes(3);
    image.snapshot(1);
    inspect(&image.flipped(1024 + 41, 1))
        .ended(1)
        .with("OneMark")
        .with("one copy of the durable mark")
        .with("a replica starts from it");
    let area = image.layout.snapshot(0) as usize;
    let outcome = inspect(&image.flipped(area + 512 + 200, 1))
        .ended(1)
        .with("DamagedSnapshot")
        .with("1 of 3 pieces whole");
    outcome.with(&format!("piece 2 at byte {} of the device is damaged", area + 512));
}

#[test]
fn a_misdirected_record_is_reported_as_an_error_of_the_device() {
    let mut image = Image::with_votes(3);
    let (from, to) = (image.record(2), image.record(9));
    let copy = image.host.bytes[from..from + 512].to_vec();
    image.host.bytes[to..to + 512].copy_from_slice(&copy);
    inspect(&image.host.bytes).ended(1).with("MisplacedRecord").with("to the wrong place");
}

#[test]
fn verify_starts_a_replica_and_reports_if_it_halts() {
    // These votes do not contain valid batches, which only a replica that applies them detects.
    let image = Image::with_votes(3);
    let (code, report) = json("verify --json {}", &image.host.bytes);
    assert_eq!(code, 1);
    assert_eq!(report["recovery"]["recovers"], true);
    assert!(report["start"]["halted"].as_str().expect("a sentence").contains("malformed"), "{report}");
    let empty = Image::new(&Identity { origin: DeviceOrigin::Replacement, ..IDENTITY });
    let (code, report) = json("verify --json {}", &empty.host.bytes);
    assert_eq!(code, 0, "{report}");
    assert_eq!((&report["start"]["amnesiac"], &report["start"]["ready"]), (&true.into(), &true.into()));
}

#[test]
fn a_directory_is_checked_against_its_identity() {
    let place = Temporary::new();
    let list = "1=127.0.0.1:7101,2=127.0.0.1:7102";
    let data = place.path("data");
    command(&format!("format --id 1 --cluster {list} --size 16MiB --data {{}}"), &[&data]).ended(0);
    command("verify {}", &[&data]).ended(0).with("the journal of replica 1");
    // The journal of another replica in this replica's directory.
    let other = place.path("other");
    command(&format!("format --id 2 --cluster {list} --size 16MiB --data {{}}"), &[&other]).ended(0);
    std::fs::copy(format!("{other}/journal"), format!("{data}/journal")).expect("it can be copied");
    command("verify {}", &[&data]).ended(1).with("ForeignDevice").with("n2").with("give this node its own");
    std::fs::write(format!("{other}/identity"), "nonsense").expect("it can be written");
    command("inspect {}", &[&other])
        .ended(1)
        .with("is not an identity file")
        .with("the journal of replica 2");
    std::fs::remove_file(format!("{other}/identity")).expect("it is there");
    command("inspect {}", &[&other]).ended(1).with("no file `identity`");
    assert_eq!(IDENTITY.node, NodeId(2));
}

#[test]
fn a_directory_in_use_is_refused() {
    let place = Temporary::new();
    let data = place.path("data");
    command("format --id 1 --cluster 1=127.0.0.1:7101 --size 16MiB --data {}", &[&data]).ended(0);
    let held = std::fs::OpenOptions::new()
        .write(true)
        .read(true)
        .open(format!("{data}/journal"))
        .expect("it is there");
    held.try_lock().expect("the journal is not locked");
    for words in ["inspect {}", "verify {}"] {
        command(words, &[&data]).ended(2).with("a process serves from it: stop that one first");
    }
    command("backup {} --to {}", &[&data, &place.path("file")]).ended(2).with("a process serves from it");
    drop(held);
    command("inspect {}", &[&data]).ended(0);
}

#[test]
fn closing_the_output_early_is_not_an_error() {
    let image = Image::with_votes(6);
    let place = Temporary::new();
    let path = place.file("journal", &image.host.bytes);
    let line = format!("{} inspect --records {path} | head -1", program().get_program().display());
    let outcome = Command::new("sh").args(["-c", &line]).output().expect("a shell");
    assert!(outcome.stderr.is_empty(), "{}", String::from_utf8_lossy(&outcome.stderr));
}
