//! A short history for each anomaly, beside the nearest one that is legal.

use super::{
    Analysis, CheckSettings, ClientHistory, CompletionType, Datum, EntrySource, HistoryKind, OTHER_VALUE,
    check, check_with,
};

/// Parses `f [argument] [> result]`, separated by `;`, as operations that follow each other. The result may be `fail`,
/// `info` or `other-value`. After `&`, an operation completes only at the end. `N:` names the process.
fn story(text: &str) -> ClientHistory {
    let mut history = ClientHistory::default();
    let mut open = Vec::new();
    for (text, line) in text.split("; ").zip(1..) {
        let source = EntrySource::Line(line);
        let (process, text) = text.split_once(": ").unwrap_or(("0", text));
        let (call, result) = text.split_once(" > ").unwrap_or((text, "null"));
        let (f, argument) = call.split_once(' ').unwrap_or((call, "null"));
        let number = history.invoke(
            0,
            source,
            process.parse().unwrap(),
            f.trim_start_matches('&'),
            Datum::Null,
            argument.parse().unwrap(),
        );
        let (outcome, value) = match result {
            "fail" | OTHER_VALUE => (CompletionType::Fail, Datum::Null),
            "info" => (CompletionType::Info, Datum::Null),
            _ => (CompletionType::Ok, result.parse().unwrap()),
        };
        if outcome == CompletionType::Fail {
            history.set_error(number, result);
        }
        if f.starts_with('&') {
            open.push((source, number, outcome, value));
        } else {
            history.complete(0, source, number, outcome, value);
        }
    }
    for (source, number, outcome, value) in open {
        history.complete(0, source, number, outcome, value);
    }
    history
}

fn analyse(model: &str, text: &str) -> Analysis {
    check(&story(text), model.parse().unwrap()).unwrap()
}

/// The model, the history, and the names of its anomalies, or `valid`, `unchecked` or `malformed`.
const STORIES: &str = r#"
    echo | echo "a" > {"echo":"a"} | valid
    echo | echo "a" > {"echo":"b"} | unexpected
    broadcast | broadcast 1; read > []; read > [1] | valid
    broadcast | broadcast 1; read > [] | lost
    comments | write 1; write 2; read > [1] | valid
    comments | &write 1; write 2; read > [2] | valid
    comments | write 1; write 2; read > [2] | reordered
    sequential | write 1; read 1 > [1,[null,"1_0"]] | valid
    sequential | write 1; read 1 > [1,["1_1",null]] | reordered
    pn-counter | add 5; add -2 > info; read > 0; read > 3; 1: read > 5 | valid
    pn-counter | add 5; add -2 > info; read > 4 | unexpected
    pn-counter | add 5; read > 5; 1: read > 0 | too-low
    pn-counter | add 5; 1: read > 0; add 1 | unchecked
    multi-register | txn [["w",1,1]]; txn [["w",1,2],["w",2,2]] > info; txn [["w",1,1]]; txn > [["r",1,1],["r",2,2]] | valid
    multi-register | txn [["w",1,1]]; txn [["w",1,1]]; &txn [["w",1,2],["w",2,2]]; txn > [["r",1,1],["r",2,2]] | no-order
    linearizable | write 1; write 2; read > 1 | stale
    linearizable | write 1 > info; write 2; read > 1 | valid
    linearizable | write 1 > fail; read > 1 | unexpected
    linearizable | read > 1; write 1 | unexpected
    linearizable | write 1; &cas [1,2]; &cas [1,3] | lost-update
    linearizable | write 1; cas [1,2] > fail; read > 1 | valid
    linearizable | write 1; cas [1,2] > other-value | wrong-mismatch
    linearizable | write 1; cas [3,2] > false; read > 1 | valid
    linearizable | write 1; write 1 > info; write 2; read > 1; write 2; read > 1 | no-order
    linearizable | write [7,1] > [7,1]; write [8,2] > [8,2]; read [7,null] > [7,1] | valid
    linearizable | write [7,1] > [7,1]; write [8,2] > [8,2]; read > [7,1] | stale
    linearizable | write [7,1]; write [8,2]; read [7,null] > [7,1] | valid
    linearizable | append 1; read > [1,1] | duplicated
    linearizable | append 1; append 2; read > [2,1] | reordered
    linearizable | &append 1; &append 2; read > [1]; read > [2,1] | diverged
    linearizable | append 1; read > [1]; read > 1 | malformed
    linearizable | write 1; raed > 2 | malformed
    linearizable | cas 1 | malformed
    linearizable | write 1; read > info | unchecked
    linearizable | write 1 > fail; read | unchecked
    kv | get > ""; put "a"; append "b"; append "b"; get > "abb" | valid
    kv | put "a"; append "b"; append "c"; get > "ac" | stale
    kv | put ""; get | stale
    mutex | acquire; release; acquire; 1: acquire | two-holders
    mutex | acquire; release > info; 1: acquire | valid
    mutex | acquire; 1: acquire > fail | unchecked
    fenced-lock | acquire > 1; 1: acquire > 2; write 1; 1: write 2; write 1 > fail | valid
    fenced-lock | acquire > 1; 1: acquire > 2; 1: write 2; write 1 | stale-write
    fenced-lock | acquire > 2; 1: acquire > 1 | stale-token
    fenced-lock | &acquire > 2; 1: acquire > 1 | valid
    fenced-lock | acquire > 1; 1: acquire > 1 | duplicated
    fenced-lock | acquire > 1; release > info; 1: acquire > 1 | valid
    set | add 1; add 2; add 3 > info; read > [1,4] | unexpected lost
    set | add 1; add 2 > info; read > [2]; read > [1,1] | valid
    set-full | add 1; add 2 > info; read > [2]; read > [1,1] | duplicated vanished
    set | add 1; read > [1,4]; read > [1] | unexpected
    set | add 1; add 2 > fail; read > [1,2]; read > [1] | valid
    set-full | add 1; read > []; read > [1] | valid
    set-full | add 1 > fail; read > [1] | unexpected
    set-full | read > []; add 1 | unchecked
    set-full | add 1; read > 1 | malformed
    linearizable | add 1; read > []; read > [1] | stale
    linearizable-set | &read > [2]; add 1; add 2 | reordered
    linearizable-set | &add 1; &add 2; &read > [1]; &read > [2] | diverged
    queue | enqueue 1; enqueue 2; dequeue > 2; drain > [2] | lost
    queue | enqueue 1; enqueue 2; dequeue > info; drain > [2] | valid
    queue | enqueue 1; enqueue 2; dequeue > info; drain > [] | lost
    queue | enqueue 1; enqueue 2; dequeue > 2; dequeue | unchecked
    queue | enqueue 1; enqueue 2; drain > info; drain > [2] | unchecked
    queue | dequeue > 1; enqueue 1 | unexpected
    exactly-once-queue | enqueue 1; dequeue > 1; drain > [1] | duplicated
    exactly-once-queue | enqueue 1; enqueue 2; enqueue 1; drain > [2,1,1] | valid
    fifo-queue | enqueue 1; enqueue 2; drain > [2,1] | reordered
    fifo-queue | enqueue 1; enqueue 2; dequeue > 2; dequeue > 1 | reordered
    fifo-queue | enqueue 1; enqueue 2; dequeue > 2 | reordered
    fifo-queue | enqueue 1; enqueue 2; &dequeue > 1; dequeue > 2 | valid
    counter | add 2; add 3 > info; add -1 > info; add 9 > fail; read > 1; read > 5 | valid
    counter | add 2; add 3 > info; add -1 > info; add 9 > fail; read > 0; read > 6 | too-low too-high
    counter | add "2" | malformed
    unique-ids | generate > 1; generate > 2; generate > 1 | duplicated
    bank | read > {"a":5,"b":5}; transfer; read > [10,0] | valid
    bank | read > [5,5]; read > [4,5]; read > [11,-1]; read > [10,null] | wrong-total negative-value nil-balance
    bank | transfer; read > [4,5] | unchecked
    bank | read > [4,5]; transfer; read > [4,5] | unchecked
    bank | read > [5,5]; transfer > fail; read > [4,6]; transfer | unexpected
    bank | &read > [4,6]; read > [5,5]; transfer | valid
    bank | read > [5,5]; transfer > fail | unchecked
    stream | send 1; send 2; poll > [["9-0",1]]; drain "9-0" > [["10-0",2]] | valid
    stream | send 1; send 2; poll > [[0,1]]; drain 0 > [] | lost
    stream | send 1; send 2; poll > [[5,2]] | lost
    stream | send 1; send 2; drain 4 > [[5,2]] | valid
    stream | send 1 > [0,1]; send 2 > [1,2]; drain > [[0,1]] | lost
    stream | send 1 > [0,1]; send 2 > [0,2] | diverged
    stream | send 1 > [1,1]; send 2 > [0,2] | reordered
    stream | send 1; send 2; poll > [[1,2],[0,1]] | reordered
    stream | send 1; poll > [[0,1],[1,1]] | duplicated
    stream | send 1; watch > [[0,1]]; watch > []; watch > [[0,1]] | duplicated
    stream | send 1; send 2; send 3; watch > [[0,1]]; watch > [[2,3]]; 1: watch > [[1,2]] | skipped
    stream | send 1; send 2 > [1,2]; send 3; watch > [[0,1]]; watch > info; watch > [[2,3]] | valid
    stream | poll > [[0,1]] | unexpected
    stream | send 1; poll > [1] | malformed
"#;

#[test]
fn each_story_has_its_verdict() {
    for line in STORIES.trim().lines() {
        let [model, text, expected] = Vec::from_iter(line.trim().split(" | "))[..] else { panic!("{line}") };
        let result = check(&story(text), model.parse().unwrap());
        let found = match &result {
            Err(_) => vec!["malformed"],
            Ok(analysis) if analysis.unchecked.is_some() => vec!["unchecked"],
            Ok(analysis) if analysis.violation().is_none() => vec!["valid"],
            Ok(analysis) => analysis.anomalies.iter().map(|anomaly| anomaly.name).collect(),
        };
        assert_eq!(found.join(" "), expected, "{line}\n{result:?}");
    }
}

#[test]
fn a_violation_names_the_operations_of_the_first_conflict() {
    let analysis =
        analyse("linearizable", "write 0; write 1; write 2; 1: read > 1; write 3; read > 0; read > 9");
    assert_eq!(analysis.anomalies[0].operations, [1, 2, 3]);
    assert_eq!(
        analyse("linearizable", "append 1; append 2; read > [2,1]").anomalies[0].operations,
        [0, 1, 2]
    );
    assert_eq!(
        analysis.violation().unwrap().what,
        "stale: the history is not linearizable: read -> 1 (process 1, line 4) continues from the state of write 1 \
         (process 0, line 2), although write 2 (process 0, line 3) came between them"
    );
}

#[test]
fn all_anomalies_are_counted_and_a_few_are_explained() {
    let analysis = analyse(
        "set-full",
        "add 1; add 2; add 3; add 4; add 5; add 6 > info; read > []; read > [5,6]; add 7",
    );
    assert_eq!(["lost", "stale", "recovered", "unread"].map(|name| analysis.count(name)), [4, 1, 1, 1]);
    assert_eq!(analysis.anomalies.len(), 3);
    assert!(analysis.violation().unwrap().what.ends_with("in all: 4 lost"));
}

#[test]
fn a_bank_follows_its_settings() {
    let settings =
        CheckSettings { total_amount: Some(10), allow_negative_balances: true, ..CheckSettings::default() };
    let analysis =
        check_with(&story("read > [4,5]; read > [11,-1]"), "bank".parse().unwrap(), &settings).unwrap();
    assert_eq!(Vec::from_iter(analysis.anomalies.iter().map(|anomaly| &anomaly.operations[..])), [[0]]);
}

#[test]
fn a_kind_is_recognised_only_if_it_is_unambiguous() {
    for (text, kind) in [
        ("add 1; read > [1]", Some(HistoryKind::Set)),
        ("add [7,1] > [7,1]; read [7,null] > [7,1]", Some(HistoryKind::Counter)),
        ("acquire > 1; write 1", Some(HistoryKind::FencedLock)),
        (r#"read [["r",1,null]]"#, Some(HistoryKind::Transactions)),
        ("acquire 1 > 1; release 1 > 1", Some(HistoryKind::Mutex)),
        ("add 1", None),
        ("write 1; enqueue 1", None),
    ] {
        assert_eq!(HistoryKind::of(&story(text)), kind, "{text}");
    }
}

#[test]
fn a_mismatch_distinguishes_the_largest_values() {
    for (old, is_valid) in [(u64::MAX, false), (u64::MAX - 1, true)] {
        let source = EntrySource::Unknown;
        let mut history = ClientHistory::default();
        let write = history.invoke(1, source, 0, "write", Datum::Null, u64::MAX.into());
        history.complete(2, source, write, CompletionType::Ok, Datum::Null);
        let cas = history.invoke(3, source, 0, "cas", Datum::Null, Datum::list([old, 1]));
        history.complete(4, source, cas, CompletionType::Fail, Datum::Null);
        history.set_error(cas, OTHER_VALUE);
        let analysis = check(&history, "linearizable".parse().unwrap()).unwrap();
        assert_eq!(analysis.violation().is_none(), is_valid);
    }
}

#[test]
fn an_early_read_does_not_replace_the_final_one() {
    for (model, f, read) in [("set", "add", "read > [0]"), ("stream", "send", "poll > [[0,0]]")] {
        let later = String::from_iter((1..30).map(|element| format!("; {f} {element}")));
        assert_eq!(analyse(model, &format!("{f} 0; {read}; {f} 1")).unchecked, None);
        assert!(analyse(model, &format!("{f} 0; {read}{later}")).unchecked.is_some());
    }
}

#[test]
fn a_register_can_have_an_initial_value() {
    let settings = CheckSettings { initial_value: 0.into(), ..CheckSettings::default() };
    for (text, anomalies) in [
        ("read > 0; cas [0,1]; write 0; read > 0", Some(0)),
        ("write 1; read > 0", Some(1)),
        ("read; write 1", Some(1)),
        ("delete", None),
    ] {
        let analysis = check_with(&story(text), "linearizable".parse().unwrap(), &settings);
        assert_eq!(analysis.ok().map(|analysis| analysis.anomalies.len()), anomalies, "{text}");
    }
}

#[test]
fn only_the_node_of_its_holder_may_get_a_token_again() {
    for (last_node, anomalies) in [(0, 0), (1, 1)] {
        let mut history = ClientHistory::default();
        for (node, process, f, outcome) in [
            (0, 0, "acquire", CompletionType::Ok),
            (0, 0, "release", CompletionType::Info),
            (last_node, 1, "acquire", CompletionType::Ok),
        ] {
            let source = EntrySource::Node(node);
            let number = history.invoke(0, source, process, f, Datum::Null, Datum::Null);
            history.complete(0, source, number, outcome, Datum::Int(1));
        }
        assert_eq!(check(&history, "fenced-lock".parse().unwrap()).unwrap().anomalies.len(), anomalies);
    }
}

#[test]
fn consumers_of_kafka_follow_the_log() {
    let send = |offset, value| format!(r#"send [["send",7,{value}]] > [["send",7,[{offset},{value}]]]"#);
    let poll = |records| format!(r#"poll [["poll"]] > [["poll",{{"7":[{records}]}}]]"#);
    let all = poll("[0,1],[2,2],[4,3]");
    for (rest, names) in [
        (vec![poll("[0,1]"), poll("[2,2]"), "assign [7]".into(), all.clone()], ""),
        (vec![poll("[0,1]"), poll("[0,1]")], "reordered"),
        (vec![poll("[2,2]")], "lost"),
        (vec![format!("1: {all}"), poll("[0,1]"), "assign [7]".into(), poll("[4,3]")], "skipped"),
        (vec![format!("1: {all}"), poll("[0,1]"), "assign [8]".into(), poll("[4,3]")], ""),
        (vec![format!("1: {all}"), "subscribe [7]".into(), poll("[0,1]"), poll("[4,3]")], ""),
        (vec![all.clone(), poll("[5,3]")], "duplicated"),
        (vec![format!("1: {}", send(4, 4))], "diverged"),
        (vec![send(3, 4)], "reordered"),
    ] {
        let text = [vec![send(0, 1), send(2, 2), send(4, 3)], rest].concat().join("; ");
        let found = analyse("kafka", &text).anomalies;
        assert_eq!(String::from_iter(found.iter().map(|anomaly| anomaly.name)), names, "{text}");
    }
}
