//! Each anomaly gets its name, from the weakest level that forbids it.

use super::generate_transactions;
use crate::checkers::{Analysis, ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, check};

/// Checks transactions that run one after another, each in a process of its own. `ax1` appends 1 to `x`, `wx1` writes
/// it, and `rx12` reads `[1, 2]`. A leading `!` marks a failure, `?` a doubt, and `+` process 0.
fn analyse(story: &str, model: &str) -> Result<Analysis, String> {
    let mut history = ClientHistory::default();
    for (number, transaction) in story.split(", ").enumerate() {
        let steps = Datum::list(transaction.trim_start_matches(['!', '?', '+']).split(' ').map(|step| {
            let mut digits = step[2..].bytes().map(|digit| i64::from(digit - b'0'));
            let value = if step.starts_with('r') && story.contains('a') {
                Datum::list(digits)
            } else {
                digits.next().into()
            };
            Datum::list([step[..1].replace('a', "append").as_str().into(), step[1..2].into(), value])
        }));
        let (process, outcome) = match &transaction[..1] {
            "!" => (number, CompletionType::Fail),
            "?" => (number, CompletionType::Info),
            "+" => (0, CompletionType::Ok),
            _ => (number, CompletionType::Ok),
        };
        let line = 2 * number as u32 + 1;
        let operation =
            history.invoke(0, EntrySource::Line(line), process as u64, "txn", Datum::Null, steps.clone());
        history.complete(0, EntrySource::Line(line + 1), operation, outcome, steps);
    }
    check(&history, model.parse()?).map_err(|error| error.what)
}

#[test]
fn each_anomaly_is_forbidden_from_its_level_on() {
    let levels = [
        "read-uncommitted",
        "read-committed",
        "snapshot-isolation",
        "repeatable-read",
        "strong-session-serializable",
        "strict-serializable",
    ];
    for (story, name, weakest) in [
        ("ax1, rx2", "garbage-read", 0),
        ("wx1, rx2", "garbage-read", 0),
        ("ax1, rx11", "duplicate-elements", 0),
        ("ax1 ay1, ax2 ay2, rx12 ry21", "G0", 0),
        ("!wx1, rx1", "G1a", 1),
        ("!ax1, ?ax2, ax3, rx123", "dirty-update", 1),
        ("ax1 ax2, rx1", "G1b", 1),
        ("rx1 wx2, rx2 wx1", "G1c", 1),
        ("rx1 ax1", "future-read", 1),
        ("ax1, ax2, rx12, rx21", "incompatible-order", 1),
        ("ax1 ax2 ax3, rx213", "incompatible-order", 1),
        ("ax1 rx", "internal", 2),
        ("rx wx1, rx wx2", "lost-update", 2),
        ("ax1 ay1, rx1 ry", "G-single", 2),
        ("ax1, ay1, rx1 ry, rx ry1", "G-nonadjacent", 2),
        ("ax1, rx1 ry, rx ry1, ay1", "G-nonadjacent", 2),
        ("wx1 wy1, wx2 wy2, rx1 ry2", "cyclic-versions", 2),
        ("rx ay1, ry ax1", "G2-item", 3),
        ("wx1, +wx2, +rx1", "G-single-process", 4),
        ("wx1, wx2, rx1", "G-single-realtime", 5),
        ("?ax1, rx1, rx", "G-single-realtime", 5),
        ("ax1, ax2, rx21", "G0-realtime", 5),
        ("?ax1, !ax2, rx, ax2, rx21", "none", 6),
    ] {
        for (place, level) in levels.iter().enumerate() {
            let analysis = analyse(story, level).unwrap();
            let is_reported = analysis.anomalies.iter().any(|anomaly| anomaly.name == name);
            if place < weakest {
                assert_eq!(analysis.violation(), None, "{story}, {level}");
                assert!(
                    analysis.count(name) > 0 || weakest > 3 || name == "cyclic-versions",
                    "{story}, {level}"
                );
            } else {
                assert!(
                    is_reported || (place > weakest && analysis.violation().is_some()),
                    "{story}: {analysis:?}"
                );
            }
        }
    }
    assert_eq!(analyse("wx1, wy1, rx1 ry, rx1 ry1, rx ry1", "long-fork").unwrap().count("long-fork"), 1);
    assert_eq!(analyse("wx1, wy1, rx1 ry, rx1 ry1, rx ry", "long-fork").unwrap().violation(), None);
}

#[test]
fn a_dirty_read_does_not_prove_a_commit() {
    let story = "?ax1 ay1, ax2 ay2, rx12 ry21";
    assert_eq!(analyse(story, "read-uncommitted").unwrap().violation(), None);
    assert_eq!(analyse(story, "read-committed").unwrap().anomalies[0].name, "G0");
}

#[test]
fn the_shortest_cycle_is_explained_first() {
    let analysis = analyse("rx ay1, ry az1, rz ax1, au1, ru1 av1, rv au2", "serializable").unwrap();
    let expected = r#"a cycle of 2 transactions
    T1 = r("u")=[1] append("v",1)  (process 4, lines 9 and 10)
    T2 = r("v")=[] append("u",2)  (process 5, lines 11 and 12)
    T1 -rw-> T2: T1 read key "u" up to 1, and missed T2's append of 2
    T2 -rw-> T1: T2 read key "v" as empty, and missed T1's append of 1
    so T1 would have to precede itself"#;
    assert_eq!(analysis.anomalies[0].what, expected);
    assert_eq!(analysis.anomalies[1].operations, [0, 2, 1]);
}

#[test]
fn a_history_that_proves_nothing_is_no_pass() {
    assert!(analyse("ax1, ?ax1", "serializable").unwrap_err().contains("only once"));
    assert!(analyse("ax1, wx2", "serializable").unwrap_err().contains("lines 3 and 4"));
    assert!(analyse("ax1, ?rx1", "serializable").unwrap().unchecked.is_some());
}

#[test]
fn a_cycle_is_found_even_if_the_bounded_searches_give_up() {
    // Each transaction misses the write of the one before it, so each search runs back to the first.
    let length = 3_000;
    let steps =
        |key| format!(r#"[["r",{key},null],["w",{},1]]"#, (key + 1) % length).parse::<Datum>().unwrap();
    let mut history = ClientHistory::default();
    for key in 0..length {
        history.invoke(0, EntrySource::Line(1), key as u64, "txn", Datum::Null, steps(key));
    }
    for key in 0..length {
        history.complete(0, EntrySource::Line(1), key as u32, CompletionType::Ok, steps(key));
    }
    let analysis = check(&history, ConsistencyModel::Serializable).unwrap();
    assert_eq!(analysis.anomalies[0].operations.len(), length);
    assert!(analysis.anomalies[0].what.lines().count() < 40);
}

#[test]
fn a_database_shows_what_its_level_permits_and_nothing_else() {
    use ConsistencyModel as Model;
    for (level, model, permitted) in [
        (
            Model::ReadCommitted,
            Model::StrongReadCommitted,
            &["lost-update", "internal", "G-single", "G2-item"][..],
        ),
        (Model::SnapshotIsolation, Model::StrongSnapshotIsolation, &["G2-item"]),
        (Model::StrictSerializable, Model::StrictSerializable, &[]),
    ] {
        for has_lists in [true, false] {
            let analysis = check(&generate_transactions(1, 5_000, level, has_lists), model).unwrap();
            assert_eq!(analysis.violation(), None);
            assert!(permitted.iter().all(|name| analysis.count(name) > 0), "{analysis:?}");
        }
    }
}

#[test]
fn the_levels_below_snapshot_isolation_differ() {
    let levels =
        ["cursor-stability", "monotonic-atomic-view", "read-atomic", "update-atomic", "consistent-view"];
    for (story, names) in [
        ("ax1 ay1, rx1 ry", "- fractured-read fractured-read fractured-read G-single"),
        ("wx1 wy1, ry rx1", "- - fractured-read fractured-read G-single"),
        ("wy1, ry1 wx2 wy2, rx2 ry1", "- cyclic-versions cyclic-versions cyclic-versions G-single"),
        ("wy1, ry1 wx2 wy2, ry1 rx2", "- - cyclic-versions cyclic-versions G-single"),
        ("wx1, rx rx1", "- - internal internal internal"),
        ("rx wx1, rx wx2", "lost-update - - lost-update lost-update"),
        ("ax1, rx1 ay1, ry1 rx", "- - - - G-single"),
        ("ax1, ay1, rx1 ry, rx ry1", "- - - - -"),
    ] {
        let first = |level| analyse(story, level).unwrap().anomalies.first().map_or("-", |found| found.name);
        assert_eq!(levels.map(first).join(" "), names, "{story}");
    }
}
