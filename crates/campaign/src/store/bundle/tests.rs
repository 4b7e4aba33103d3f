//! Tests of the text of a bundle.

use super::*;
use seedfast_sim::{Clock, Cut, Fault, Loss, Network, Target, Timed};

/// A plan with every type of fault.
fn plan() -> Plan {
    let mut plan = Plan::default();
    plan.workload.insert("commands".into(), u64::MAX);
    plan.schedule.nodes = 3;
    plan.schedule.clocks = vec![Clock { drift: -5, ..Clock::default() }];
    let fault = |at, fault| Timed { at, fault };
    plan.schedule.faults = vec![
        fault(
            1,
            Fault::Crash {
                target: Target::Node(2),
                loss: Loss::Power,
                cut: Cut::AfterOutput(1),
                restart_after: Some(7),
            },
        ),
        fault(
            2,
            Fault::Crash { target: Target::Focus, loss: Loss::Process, cut: Cut::Drawn, restart_after: None },
        ),
        fault(3, Fault::Partition { groups: vec![vec![0, 1], vec![2]], lasts: None }),
        fault(
            4,
            Fault::Degrade {
                from: None,
                to: Some(1),
                network: Network { loss: 9, ..Network::default() },
                lasts: 5,
            },
        ),
        fault(5, Fault::Step { target: Target::Node(0), by: -3 }),
        fault(6, Fault::Starve { message: 3, to: None, lasts: 1 }),
        fault(7, Fault::Heal),
    ];
    plan
}

#[test]
fn a_bundle_is_unchanged_by_writing_and_reading() {
    let bundle = Bundle::new("everything", u64::MAX, plan(), Some(&Outcome::default())).expect("it fits");
    let text = bundle.to_text().expect("it fits");
    let again = Bundle::from_text(&text, "it").unwrap_or_else(|problem| panic!("{problem}\n{text}"));
    assert_eq!(again, bundle);
    assert!(!again.is_edited());
    assert_eq!(toml::from_str::<Bundle>(&text).expect("serde reads it too"), bundle);
    for (from, to) in [
        ("loss = 9", "loss = 10"),
        ("seed = 18446744073709551615", "seed = 4"),
        ("scenario = \"everything\"", "scenario = \"steady\""),
    ] {
        let edited = text.replace(from, to);
        assert_ne!(edited, text, "{from}");
        assert!(Bundle::from_text(&edited, "it").expect("still a bundle").is_edited(), "{from}");
    }
}

#[test]
fn every_fault_is_written_on_one_line() {
    let text = Bundle::new("x", 1, plan(), None).and_then(|bundle| bundle.to_text()).expect("it fits");
    let line = r#"    { at = "1ns", kind = "crash", target = { node = 2 }, loss = "power", cut = { after-output = 1 }, restart_after = "7ns" },"#;
    assert!(text.lines().any(|found| found == line), "{text}");
}

#[test]
fn invalid_bundles_are_rejected_with_one_sentence() {
    let text = Bundle::new("x", 1, plan(), None).and_then(|bundle| bundle.to_text()).expect("it fits");
    let cases = [
        ("<html>".to_owned(), "line 1"),
        (String::new(), "is not a valid bundle"),
        ("a = 1".to_owned(), "is not a valid bundle"),
        (text.replace("format = 10", "format = 11"), "format 11, this build reads formats 1 to 10"),
        (text.replace("\"7ns\"", "\"7 days\""), "is \"7 days\": write a time in s, ms, us or ns"),
        (text.replace("nodes = 3", "nodes = 300"), "[plan.schedule]: `nodes`: invalid value"),
        (text.replace("plan.parameters", "plan.settings"), "Seedfast has no setting `commands`"),
        (text.replace("message = 3", "message = 3, colour = 1"), "unknown field `colour`"),
        (text.replace("\"heal\"", "\"terminate\", target = \"focus\""), "the fault at 7ns needs a program"),
        (text.replace("\"heal\"", "\"signal\", target = \"focus\", number = 65"), "is from 1 to 64"),
        (text.replace("seed = 1", "sede = 1"), "sede"),
        (text.replace("\"heal\"", "\"hail\""), "hail"),
        (text[..text.len() / 2].to_owned(), "it"),
    ];
    for (text, expected) in cases {
        let sentence = Bundle::from_text(&text, "it").expect_err(expected).to_string();
        assert!(sentence.contains(expected) && !sentence.contains('\n'), "{sentence}");
    }
}

#[test]
fn a_wrong_fault_is_reported_with_its_line() {
    let text = Bundle::new("x", 1, plan(), None).and_then(|bundle| bundle.to_text()).expect("it fits");
    let line = 1 + text.lines().position(|line| line.contains("starve")).expect("the plan has one");
    let error = Bundle::from_text(&text.replace("message = 3", "message = true"), "it").unwrap_err();
    assert!(error.to_string().contains(&format!("line {line}: invalid type")), "{error}");
}
