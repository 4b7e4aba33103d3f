//! Each judge accepts, rejects, and reports what it examined.

use super::*;
use seedfast_sim::evidence::Evidence;

impl Judged for Judges {
    fn judges(&mut self) -> &mut Judges {
        self
    }
}

fn verdict(judges: &Judges, texts: &[&str]) -> Option<String> {
    judge_all(&mut LogJudge::new(judges), texts)
}

/// Judges one line a second, of which "heal" is the heal, and `b>` marks those of another node. Returns what was violated.
fn judge_all(judge: &mut LogJudge, texts: &[&str]) -> Option<String> {
    let second = |number: usize| Instant::from_nanos(number as u64 * 1_000_000_000);
    let lines = texts.iter().enumerate().try_for_each(|(number, text)| {
        let (at, node, incarnation) = (second(number), NodeId(text.starts_with("b>").into()), Incarnation(1));
        if *text == "heal" {
            judge.healed(at);
            return Ok(());
        }
        judge.line(LogLine { at, node, name: "a".into(), incarnation, text: (*text).into() })
    });
    lines.and_then(|()| judge.finish(second(texts.len()))).err().map(|violation| violation.what)
}

#[test]
fn each_judge_of_safety_accepts_and_rejects() {
    let is_known = |log: &RunLog| log.values("got ").is_subset(&log.values("put "));
    let always = Judges::default().always("a", is_known);
    assert_eq!(verdict(&always, &["put 1", "got 1"]), None);
    assert_eq!(verdict(&always, &["got 1", "put 1"]).unwrap(), "false after a logged \"got 1\"");
    let at_end = Judges::default().at_end("a", is_known);
    assert_eq!(verdict(&at_end, &["got 1", "put 1"]), None);
    assert!(verdict(&at_end, &["got 2", "put 1"]).is_some());
    let matched = Judges::default().matched("a", |line| line.after("got "), |line| line.after("put "));
    assert_eq!(verdict(&matched, &["got 1", "put 1", "put 2"]), None);
    assert!(verdict(&matched, &["put 1", "got 1", "got 2"]).unwrap().starts_with("a logged \"got 2\""));
    let never = Judges::default().never("a", |line| line.contains("error"));
    assert_eq!([&["ok"], &["an error"]].map(|lines| verdict(&never, lines).is_some()), [false, true]);
    let unique = Judges::default().unique("a", |line| line.after("id "));
    assert_eq!(verdict(&unique, &["id 1", "id 2", "x", "x"]), None);
    assert!(verdict(&unique, &["id 1", "id 2", "id 1"]).is_some());
    let agree = Judges::default().agree("a", |line| line.after("slot "));
    assert_eq!(verdict(&agree, &["x in slot 1", "y in slot 2", "x in slot 1"]), None);
    assert!(verdict(&agree, &["x in slot 1", "y in slot 1"]).is_some());
}

#[test]
fn liveness_counts_from_the_heal() {
    let serves = |log: &RunLog| log.since_heal().iter().any(|line| line.contains("ok"));
    let judges = Judges::default().eventually("a", serves).within(Duration::from_secs(2));
    assert_eq!(verdict(&judges, &["x", "x", "x", "x"]), None);
    assert_eq!(verdict(&judges, &["heal", "x", "ok", "x", "x"]), None);
    assert!(verdict(&judges, &["heal", "x", "x", "ok"]).is_some());
    assert!(verdict(&judges, &["ok", "heal", "x", "x"]).is_some());
}

fn only(rule: LineRule) -> Judges {
    Judges::default().line_rule("a", rule)
}

fn pattern(pattern: &str) -> LineSelector {
    LineSelector::pattern(pattern).unwrap()
}

#[test]
fn a_field_is_found_as_loggers_print_it() {
    for line in [
        r#"{"msg":"a \"id\":1","user":{"id":2},"id":7}"#,
        r#"12:00:01 INFO paid {"all": [{"id": 1}], "id" : "7", "t": 1}"#,
        r#"msg="it's id=1" url=/pay?id=2 valid=3 empty= id=7 t=1"#,
        "é can't pay (id='7', n=1)",
        "INFO request{id=7}: paid",
        "paid {'id': 7}",
        "paid { n: 1, id: 7 }",
    ] {
        assert_eq!(fields::find(line, "id"), Some("7"), "{line}");
        line.char_indices().for_each(|(end, _)| _ = fields::find(&line[..end], "id"));
    }
    let nested = r#"{"id":1,"user":{"id":[2, "]"]},"a.b":3}"#;
    let found = ["user.id", "a.b", "order.id", "d"].map(|name| fields::find(nested, name));
    assert_eq!(found, [Some(r#"[2, "]"]"#), Some("3"), None, None]);
}

#[test]
fn only_the_last_line_breaks_each_rule() {
    use LineRule::{Agree, Follows, Has, NeverDecreases, Unique};
    let text = LineSelector::text;
    for (rule, lines) in [
        (Unique(pattern(r"(\d+) of (\d+)")), "1 of 11|11 of 1|1 of 2|again 1 of 11!"),
        (Unique(text("paid").field("a").field("b")), "paid a=1 b=1|paid a=1 b=2|a=1 b=1|b=1 a=1 paid"),
        (Unique(text("id ").per(KeyScope::Node)), "id 1|b>id 1|id 1"),
        (Agree(pattern(r"(\d) is (?<value>\w)")), "1 is x|b>1 is x|2 is y|1 is y"),
        (Has(pattern(r"got (\d)"), text("put").field("id")), "got 1.|put id=1 t=2|got 2."),
        (Follows(text("got "), pattern(r"(\d)")), "put 1|got 1|got 2"),
        (
            NeverDecreases(text("n ")),
            "n -1.5|n -1.25|n 9, x|n 9|b>n 1|n 0x10|n 1e+06|[seedfast] started|n 17",
        ),
        (NeverDecreases(text("n ")), "n 18446744073709551615|n 18446744073709551614"),
        (NeverDecreases(text("n ").per(KeyScope::Cluster)), "n 9-9|n 9-10|n 10-0|b>n 9-11"),
        (NeverDecreases(text("n ").per(KeyScope::Start)), "n 9|[seedfast] started|n 2|n 1"),
        (NeverDecreases(text("").field("k").value("v")), "k=a v=5|k=b v=1|k=a v=4"),
        (NeverDecreases(pattern(r"(\d) at (\d)")), "1 at 5|2 at 3|2 at 2"),
    ] {
        let judges = only(rule);
        let lines = Vec::from_iter(lines.split('|'));
        assert_eq!(verdict(&judges, &lines[..lines.len() - 1]), None);
        assert!(verdict(&judges, &lines).is_some(), "{lines:?}");
    }
}

#[test]
fn a_violation_counts_the_lost_keys_and_cuts_a_long_line() {
    let judges = only(LineRule::Has(LineSelector::text("got "), LineSelector::text("put ")));
    let what = verdict(&judges, &[&"got é".repeat(9_999), "got 1", "put 1", "got 2"]).unwrap();
    assert!(what.len() < 1_000 && what.ends_with("2 of 3 keys have no match"), "{what}");
}

#[test]
fn a_judge_with_a_slip_warns_and_a_sound_one_does_not() {
    use LineRule::{Agree, Has, Never, NeverDecreases, Unique};
    let text = LineSelector::text;
    let subset = || Judges::default().at_end("a", |log| log.values("got ").is_subset(&log.values("put ")));
    for (judges, lines, expected) in [
        (only(Unique(text("id "))), "id 1 of 2|id 1 of 3", ""),
        (only(Unique(text("id "))), "Id 1", "no-match: correct the upper"),
        (only(Unique(text(r"id (\d)"))), "id 1", "no-match: a string is literal"),
        (only(Unique(text("id ").in_program("b"))), "id 1", "no-match: a prints"),
        (only(Unique(text("id").field("n"))), "id=1", "no-match: name fields"),
        (only(Unique(text("\"id\":"))), r#"{"id":1,"time":5}"#, "long-key"),
        (only(Unique(text("id "))), "id 1 in 3ms|id 1 in 4ms", "long-key"),
        (only(Unique(text("id="))), "id=1 try=1|id=1 try=2", "long-key"),
        (only(Unique(text("paid "))), "paid id=1 part=1|paid id=1 part=2", ""),
        (only(Agree(text("slot "))), "slot 1 is x|slot 1 is y", "no-comparison"),
        (only(NeverDecreases(text("n "))), "n 999|n 1,000", "not-a-number"),
        (only(Never(text("ERROR"))), "no error", ""),
        (only(Never(text("ERROR"))), "[seedfast] started", "no-output"),
        (only(Never(text("ERROR|FATAL"))), "FATAL", "near-match"),
        (only(Never(text("bad sum"))), "Bad sum", "near-match"),
        (only(Never(text(r#""ok":false"#))), r#"{"ok": false}"#, "near-match"),
        (only(Has(text("got").field("id"), text("").field("id"))), "got id=1", "no-comparison"),
        (only(Has(text("got id "), text("put id "))), "got id 1|put id 1", ""),
        (subset(), "put 1|got 1", ""),
        (subset(), "put 1|get 2", "no-match"),
    ] {
        let mut judge = LogJudge::new(&judges);
        assert_eq!(judge_all(&mut judge, &Vec::from_iter(lines.split('|'))), None);
        let mut evidence = Evidence::default();
        judge.evidence(&mut evidence);
        let warnings =
            Vec::from_iter(evidence.warnings().map(|one| format!("{}: {}", one.kind, one.doubt.remedy)));
        assert_eq!(warnings.len(), usize::from(!expected.is_empty()), "{lines}: {warnings:?}");
        assert!(warnings.concat().starts_with(expected), "{lines}: {warnings:?}");
    }
}
