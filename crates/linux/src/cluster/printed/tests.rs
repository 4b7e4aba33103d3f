//! Every form of a line gives the same verdict, and what is not understood is reported.

use super::{ModelJudge, PrintedHistory};
use seedfast_boundary::{Instant, NodeId};
use seedfast_sim::FailureRecord;
use seedfast_sim::evidence::Evidence;

/// Prints each of the entries between `|` in the place of the `@` in `form`.
fn printed(model: &str, form: &str, entries: &str) -> PrintedHistory {
    let judges = Vec::from_iter(model.parse().map(|model| ModelJudge::new("judge", model)));
    let mut history = PrintedHistory::new(vec![("a-0".into(), "a")], judges, false);
    let text = Vec::from_iter(entries.split('|').map(|entry| form.replace('@', entry))).join("\n");
    for (line, at) in text.lines().zip(0..) {
        history.line(Instant::from_nanos(at), NodeId(0), &line.replace('#', &at.to_string()));
    }
    history
}

/// Returns the invariant that was violated, or else the kinds of the warnings.
fn verdict(model: &str, form: &str, entries: &str) -> String {
    let mut history = printed(model, form, entries);
    if let Err(violation) = FailureRecord::verdict(&history.failures()) {
        println!("{}", violation.what);
        return violation.invariant;
    }
    let mut evidence = Evidence::default();
    history.evidence(&mut evidence);
    Vec::from_iter(evidence.warnings().map(|warning| warning.kind.as_str())).join(" ")
}

const PLAIN: &str = "[history] @";
const REGISTER: &str = "a write 1 x|a ok|b write 2 x|b ok|c read - x|c ok ";

#[test]
fn a_stale_read_is_found_behind_every_logger() {
    for form in [
        PLAIN,
        "INFO:history:[history] @",
        "12:00:0# [main] é [History]: @",
        "[history]@",
        "12:00 - history - INFO - @",
        "[12:00] [history] [info] @",
        "12:00 [history] INFO [history] @",
        r#"{"logger":"history","msg":"@"}"#,
        r#"logger=history msg="@""#,
        r#"{"Message":"[history] @","State":{"{OriginalFormat}":"[history] {Id} ok"}}"#,
        r#"{"MessageTemplate":"[history] {Id} ok {V}","RenderedMessage":"[history] @"}"#,
        "app.INFO: [history] @ [] []",
        "INFO [history] @ {n=#}",
        "INFO [history] @, n=#",
        "history: @",
        "[history] @ ts=# service=shop",
        r#"{"level":30,"msg":"\u001b[32m[history]\u001b[0m @\n","time":#}"#,
        r#"{"log":"{\"msg\":\"[history] @\",\"t\":#}\n"}"#,
        r#"time="1 #" msg="[history] @" n=#"#,
        "event='[history] @' n=#",
        "INFO\tmain.go:7\t[history] @\t{\"n\": #}",
        r#"info: [history] @ {"timestamp":#}"#,
        "+ echo '[history] @'\n[history] @",
        "DEBUG [history] @\n[history] @",
        "[history] @\n    print(f\"[history] {id} ok\")",
    ] {
        let verdicts = ["2", "1"].map(|read| verdict("", form, &format!("{REGISTER}{read}")));
        assert_eq!(verdicts, ["", "linearizable"], "{form}");
        let line = form.replace('@', "é txn [('r', b'é', {1: 2})]");
        line.char_indices().for_each(|(end, _)| _ = printed("", "@", &line[..end]).json_lines());
    }
}

#[test]
fn each_model_has_words() {
    for (model, entries, good, bad) in [
        ("linearizable", REGISTER, "b'2'", "(nil)"),
        ("cas-register", "a cas - 0|a ok|a cas 0 1|a ok|a read|a ok 1|a cas 0 2|a ", "failed", "ok"),
        ("cas-register", "a write v1 x|a ok|a read x|a ok 'v1'|a delete - x|a ok ", "1", "false"),
        ("linearizable", "a append 1 x|a ok|a append 2 x|a info|a list - x|a ok ", "[1 2]", "2,1"),
        ("set", "a add 1|a ok|a add 2|a read|a ok ", "{1, 2}", "2"),
        ("counter", "a add 5 c|a ok 5|a add -2 c|a ok|a read - c|a ok ", "3", "5"),
        ("queue", "a enqueue 1 q|a ok|a enqueue 2 q|a ok|a dequeue q|a ok 1|a drain q|a ok ", "2", ""),
        ("unique-ids", "a generate|a ok f-1|a generate|a ok ", "f-2", "f-1"),
        ("bank", "a read|a ok 5 5|a transfer 0 1 2|a ok|a read|a ok ", "3 7", "3 5"),
        ("bank", "a read|a ok {0: 5, 1: 5}|a transfer 0 1 2|a ok|a read|a ok {\"0\":3,\"1\":", "7}", "5}"),
        ("mutex", "a acquire|a ok|a release|a ok|a acquire|a ok|b acquire|b ", "failed busy", "ok"),
        ("fenced-lock", "a acquire|a ok 1|b acquire|b ok 2|b write 2|b ok|a write 1|a ", "failed", "ok"),
        (
            "stream",
            "a send 7|a ok 1-0|a send 8|a ok|b poll -|b ok 1-0 7|b drain 1-0|b ok ",
            "[('2-0', 8)]",
            "[]",
        ),
        ("serializable", "a txn append x 1 append y 1|a ok|a txn r x - r y -|a ok r x [1] r y ", "[1]", "[]"),
    ] {
        let verdicts = [good, bad].map(|end| verdict(model, PLAIN, &format!("{entries}{end}")));
        assert_eq!(verdicts, ["", "judge"], "{entries}");
    }
}

#[test]
fn operations_in_json_need_the_marker_or_a_judge() {
    let entries = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", 0), ("ok", "read", 2)]
        .map(|(kind, f, value)| format!(r#""process":"p","type":"{kind}","f":"{f}","value":{value}"#))
        .join("|");
    for form in ["[history] {@}", "INFO [history] {@} span={id=#}", r#"{"msg":"[history]",@}"#] {
        assert_eq!(verdict("", form, &entries), "linearizable", "{form}");
    }
    assert_eq!(verdict("", r#"msg="[history] {@}""#, &entries.replace('"', "\\\"")), "linearizable");
    assert_eq!(["", "kv"].map(|model| verdict(model, "{@}", &entries)), ["unread-line", "judge"]);
}

#[test]
fn what_is_not_understood_is_reported_and_prose_is_not() {
    for entries in [
        "a ok",
        "a write x 1",
        "a wirte 1 x",
        "a write {v} x|a ok|a read - x|a ok {v}",
        "a write %d x|a ok|a read - x|a ok %d",
        "a read - x|a ok value=1",
        "a read - x|a ok LOADING",
        "{\"f\":",
    ] {
        assert_eq!(verdict("", PLAIN, entries), "history", "{entries}");
    }
    for (form, entries, expected) in [
        ("I [history] @", "a write 1 x|a ok|a read - x|a ok\t1", ""),
        ("@", "12:00 [history] INFO started", ""),
        ("[histroy] @", "a write 1 x|a ok", "unread-line"),
        ("INFO [history] @", "write x=1", "unread-line"),
        ("INFO [history] @", "a wirte 1 x|a ok|a read - x|a ok 1", "incomplete-history unread-line"),
        ("@", "INFO [history] shard acquired|history: cannot write to disk|GET /history 200", ""),
        (PLAIN, "a write 1 x|a read - x", "no-operations"),
        (PLAIN, "a write 1 x|a ok", "unchecked"),
        (PLAIN, "a write 1 x|a read - x|a ok 1", "unchecked"),
        (PLAIN, "a add 1|a ok", "no-model"),
        (PLAIN, "a write 1 x[history] b read - x|a ok[history] b ok 1", ""),
        ("I [history] @", "a write 1 xI [history] b read - x", "unread-line"),
    ] {
        assert_eq!(verdict("", form, entries), expected, "{entries}");
    }
    assert_ne!(verdict("", PLAIN, "a write 1 x|a ok|a read - y|a ok"), "");
    assert_eq!(verdict("set", "@", "hello"), "no-operations");
}

#[test]
fn plain_lines_keep_their_keys_and_their_export() {
    let entries = "a write 007 u id=1|a ok|a append 5 u id=1|a read - u id=2|a ok|a read 0 u id=1|a ok 7";
    assert_eq!(verdict("", PLAIN, entries), "");
    let export = printed("", PLAIN, entries).json_lines();
    assert!(
        export.contains(r#""process":0,"type":"invoke","f":"append","key":"list-0","value":5"#),
        "{export}"
    );
    assert!(
        export.contains(r#""process":1,"type":"ok","f":"read","key":"register-0","value":7"#),
        "{export}"
    );
}

#[test]
fn a_violation_names_the_first_illegal_line() {
    let entries = "a append 1 x|a ok|a append 2 x|a ok|b list - x|b ok 2 1|c list - x|c ok 2 1";
    let what = FailureRecord::verdict(&printed("", PLAIN, entries).failures()).unwrap_err().what;
    assert!(
        what.contains(r#"list-0 ("x") is not"#) && what.ends_with(r#"logged "[history] b ok 2 1""#),
        "{what}"
    );
}

#[test]
fn a_read_of_the_initial_value_is_not_the_illegal_line() {
    let mut history = printed("kv", PLAIN, "a read|a ok 0|b write 1|b ok|c read|c ok 0");
    history.judges[0].settings.initial_value = 0.into();
    let what = FailureRecord::verdict(&history.failures()).unwrap_err().what;
    assert!(what.ends_with(r#"logged "[history] c ok 0""#), "{what}");
}

#[test]
fn a_record_has_the_anomaly_its_operations_and_the_time_of_its_proof() {
    let mut history = PrintedHistory::new(vec![("c-0".into(), "c")], Vec::new(), false);
    let entries =
        [("invoke", "add", "1"), ("ok", "add", "1"), ("invoke", "read", "null"), ("ok", "read", "[2]")];
    for ((step, f, value), at) in entries.into_iter().zip(1..) {
        let line = format!(r#"[history] {{"process":0,"type":"{step}","f":"{f}","value":{value}}}"#);
        history.line(Instant::from_nanos(at), NodeId(0), &line);
    }
    let failures = history.failures();
    let found = failures.iter().map(|one| (one.identity.rule.as_str(), one.operations.len(), one.illegal_at));
    assert_eq!(Vec::from_iter(found), [("unexpected", 1, None), ("lost", 2, Some(4))]);
}
