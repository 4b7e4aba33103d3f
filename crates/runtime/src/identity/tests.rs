//! The rules of generations and histories.

use super::*;
use crate::id::{NodeId, PeerSet};
use crate::journal::DeviceOrigin;
use crate::transport::JournalId;
use LineageRelation::{OtherInstallation, Predecessor, Rival, Same, Successor};
use alloc::string::ToString;

const BYTES: u64 = 1 << 20;

fn serials(serial: u64) -> FounderSerials {
    let journal = JournalId { serial, origin: DeviceOrigin::Founding };
    FounderSerials(PeerSet::first(3).iter().map(|node| (node, journal)).collect())
}

fn original() -> ClusterLineage {
    ClusterLineage { generation: None, serials: serials(1), is_formed: true }
}

fn restored(backup: &ClusterLineage, name: &str, intent: RestoreIntent, time: u64) -> ClusterLineage {
    let planned = PlannedRestore { name: name.into(), intent, time, source: 0, members: PeerSet::first(3) };
    ClusterLineage {
        generation: Some(backup.plan_restore(planned).unwrap()),
        serials: serials(100 + time),
        is_formed: true,
    }
}

fn superseding(names: &[&str]) -> RestoreIntent {
    RestoreIntent::Supersede(names.iter().map(ToString::to_string).collect())
}

#[test]
fn only_the_intent_decides_which_generation_replaces_another() {
    let original = original();
    let first = restored(&original, "first", superseding(&[]), 9);
    let child = restored(&first, "child", superseding(&[]), 1);
    let second = restored(&original, "second", superseding(&[]), 5);
    let naming = restored(&original, "naming", superseding(&["first"]), 2);
    let heir = restored(&naming, "heir", superseding(&[]), 3);
    let opposed = restored(&original, "first", superseding(&["naming"]), 4);
    let twice = restored(&original, "first", superseding(&[]), 10);
    let drill = restored(&original, "first", RestoreIntent::Separate, 6);
    let after_drill = restored(&drill, "again", superseding(&[]), 7);
    let mut without_intent = first.clone();
    without_intent.generation.as_mut().unwrap().intent = None;
    for (index, (own, other, expected)) in [
        (&original, &first, Successor),
        (&original, &child, Successor),
        (&child, &first, Predecessor),
        (&first, &first, Same),
        (&first, &second, Rival),
        (&first, &twice, Rival),
        (&first, &naming, Successor),
        (&first, &heir, Successor),
        (&naming, &opposed, Rival),
        (&original, &drill, OtherInstallation),
        (&first, &drill, OtherInstallation),
        (&original, &after_drill, OtherInstallation),
        (&drill, &after_drill, Successor),
        (&original, &without_intent, Rival),
        (&without_intent, &child, Successor),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(own.relation(other), expected, "row {index}");
    }
}

#[test]
fn a_client_follows_the_latest_successor_and_neither_of_two_rivals() {
    let original = original();
    let first = restored(&original, "first", superseding(&[]), 9);
    let child = restored(&first, "child", superseding(&[]), 1);
    let second = restored(&original, "second", superseding(&[]), 5);
    let unformed = ClusterLineage { is_formed: false, ..second.clone() };
    let mut client = FollowedLineage::default();
    assert_eq!(client.admit(&original), LineageAdmission::Admitted);
    assert_eq!(client.admit(&first), LineageAdmission::Successor);
    assert!(client.follow(&[&first, &original, &second]).unwrap_err().contains("`first` and `second`"));
    assert_eq!(client.admit(&original), LineageAdmission::Admitted);
    assert_eq!(client.follow(&[&original, &first, &unformed, &child]), Ok(Some(3)));
    for left in [&original, &first, &second] {
        assert!(matches!(client.admit(left), LineageAdmission::Refused(_)));
    }
}

/// Returns a history with one start, which has the id 1.
fn begun() -> DirectoryHistory {
    let mut history = DirectoryHistory::default();
    history.identify(77);
    history.begin_start(1, BYTES, Some(0));
    history
}

#[test]
fn a_copy_lacks_a_later_mark_however_much_it_restarts_and_writes() {
    let mut latest = begun();
    let within = latest.mark(50).unwrap();
    latest.begin_start(2, BYTES, Some(50));
    let later = latest.mark(0).unwrap();
    let mut copy = begun();
    for id in 10..5000 {
        copy.begin_start(id, BYTES, Some(39 + id));
        latest.begin_start(id, BYTES, Some(39 + id));
        for mark in [&within, &later] {
            assert!(!copy.contains(mark, u64::MAX) && latest.contains(mark, 0), "{id}");
        }
    }
}

#[test]
fn a_long_history_stays_bounded_and_accepts_marks_that_it_has_dropped() {
    let mut history = begun();
    let first = history.mark(0).unwrap();
    for id in 2..5000 {
        history.note_peer();
        history.begin_start(id, BYTES, None);
    }
    assert!(history.contains(&first, 0));
    assert!(history.to_string().len() < 64 << 10);
}

#[test]
fn positions_of_a_device_of_another_size_are_not_compared() {
    let mut history = begun();
    let mark = history.mark(50).unwrap();
    history.begin_start(2, 2 * BYTES, Some(3));
    assert!(history.contains(&mark, 0));
}

/// Returns a record whose loss was accepted, in its next start, and a mark that it has lost.
fn readmitted() -> (IdentityRecord, HistoryMark) {
    let exclusion = Some(Exclusion::Reverted { witness: NodeId(2), start: 5 });
    let mut record = IdentityRecord { history: begun(), exclusion, ..IdentityRecord::default() };
    record.accept_loss();
    record.history.begin_start(2, BYTES, Some(0));
    (record, HistoryMark { directory: 77, start: 9, id: 9, position: 9 })
}

#[test]
fn a_loss_beside_an_intact_majority_covers_every_earlier_mark_and_no_later_one() {
    let (mut record, lost) = readmitted();
    assert!(record.exclusion.is_none() && record.is_outdated() && !record.history.contains(&lost, 0));
    record.rejoin();
    let copy = record.history.clone();
    record.history.begin_start(3, BYTES, Some(0));
    let next = record.history.mark(0).unwrap();
    assert!(!record.is_outdated() && record.history.contains(&lost, 0) && next.follows(&lost));
    assert!(!copy.contains(&next, 0));
}

#[test]
fn a_loss_in_a_bare_majority_covers_only_the_marks_of_that_majority() {
    let (mut record, mark) = readmitted();
    let lost = HistoryTail::parse(&mark.to_string()).unwrap();
    record.run_with(PeerSet::one(NodeId(1)));
    let own = record.history.tail(0).unwrap();
    let readmission = record.readmission.unwrap();
    assert!(!record.history.contains(&mark, 0) && own.has_served_apart_from(&lost));
    assert!(readmission.covers(NodeId(1), &lost) && !readmission.covers(NodeId(2), &lost));
    assert!(!readmission.covers(NodeId(1), &own), "a later loss is a new one");
}

#[test]
fn a_copy_that_has_run_in_a_majority_never_rejoins_its_witness() {
    let witnessed = continued(200, 50, "s");
    let mut history = begun();
    history.note_quorum();
    history.begin_start(2, BYTES, Some(20));
    assert!(!history.was_quorate_apart_from(&witnessed, 0));
    history.note_quorum();
    assert!(history.was_quorate_apart_from(&witnessed, 0));

    let exclusion = Some(Exclusion::Reverted { witness: NodeId(2), start: 2 });
    let mut record = IdentityRecord { history, exclusion, has_diverged: true, ..IdentityRecord::default() };
    assert_eq!(IdentityRecord::parse(&record.to_string()).as_ref(), Some(&record));
    record.accept_loss();
    assert!(!record.is_outdated() && record.history.tail(0).unwrap().has_served_apart_from(&witnessed));
}

/// Returns the tail of a history that continues `begun`, which has served and ended at `end`. In `starts`, an `s` is a
/// start that serves, a `-` is one that does not, and an `x` is one that is excluded.
fn continued(first_id: u64, end: u64, starts: &str) -> HistoryTail {
    let mut history = begun();
    history.serve_in_latest();
    for (id, start) in (first_id..).zip(starts.chars()) {
        history.begin_start(id, BYTES, Some(end));
        if start == 's' {
            history.serve_in_latest();
        }
    }
    HistoryTail { is_abandoned: starts.ends_with('x'), ..history.tail(end).unwrap() }
}

#[test]
fn two_tails_show_a_fork_and_whether_a_request_has_followed_it() {
    use tail::Divergence::{self, Open, Served, Settled};
    let own = |starts| continued(100, 50, starts);
    let other = |starts| continued(200, 50, starts);
    for (index, (one, another, expected)) in [
        (own(""), own("s-s"), Divergence::None),
        (own("s"), own("s-x"), Divergence::None),
        (continued(100, 20, ""), own("s"), Divergence::None),
        (own("-"), other("---"), Open),
        (own("s"), other("---"), Served),
        (own("--s"), other("-"), Served),
        (own("s-"), other("s"), Served),
        (own("s"), other("-x"), Settled),
        (own("-"), other("sx"), Served),
        // The original has not restarted since it was copied.
        (own(""), continued(200, 20, "-"), Served),
        (own(""), continued(200, 20, "x"), Settled),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!([one.divergence(&another), another.divergence(&one)], [expected; 2], "row {index}");
        assert_eq!(HistoryTail::parse(&another.to_string()), Some(another));
    }
}

#[test]
fn a_request_counts_against_a_history_that_has_restarted_in_a_loop() {
    let looping = continued(200, 50, &"-".repeat(100));
    assert!(continued(100, 50, "s").has_served_apart_from(&looping));
    assert!(!continued(100, 50, "-").has_served_apart_from(&looping));
    let serving = continued(200, 50, &"s".repeat(100));
    assert!(continued(100, 50, "s").has_served_apart_from(&serving));
    assert!(!continued(100, 50, "-").has_served_apart_from(&serving));
}

#[test]
fn a_request_before_the_fork_does_not_count_against_a_witness_of_0_2_0() {
    let witnessed = HistoryTail::parse(&continued(200, 50, "--").mark.to_string()).unwrap();
    assert!(!continued(100, 50, "-").has_served_apart_from(&witnessed));
    assert!(continued(100, 50, "-s").has_served_apart_from(&witnessed));
}

#[test]
fn a_mark_of_0_2_0_shows_a_fork_from_a_history_that_was_readmitted_without_it() {
    let (mut record, lost) = readmitted();
    record.run_with(PeerSet::one(NodeId(1)));
    let own = record.history.tail(0).unwrap();
    let bare = |mark: HistoryMark| HistoryTail::parse(&mark.to_string()).unwrap();
    assert_eq!([own.divergence(&bare(lost)), bare(lost).divergence(&own)], [tail::Divergence::Served; 2]);
    assert!(!own.has_forked_from(&bare(begun().mark(0).unwrap())));
}

#[test]
fn a_later_position_from_a_peer_of_0_2_0_erases_nothing() {
    let mut seen = continued(100, 50, "s-");
    let expected = HistoryTail { mark: HistoryMark { position: 60, ..seen.mark }, ..seen.clone() };
    seen.extend(&HistoryTail::parse(&expected.mark.to_string()).unwrap());
    assert_eq!(seen, expected);
}

#[test]
fn a_mark_without_earlier_starts_overlaps_only_a_tail_that_has_its_start() {
    let bare = HistoryTail::parse(&continued(100, 50, "ss").mark.to_string()).unwrap();
    let lost = continued(200, 50, "s");
    assert!(!bare.has_forked_from(&lost) && !bare.overlaps(&lost));
    assert!(bare.overlaps(&continued(100, 50, "ss-")));
}
