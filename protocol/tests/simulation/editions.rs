//! Only a protocol that states an edition gets its demands.

use crate::commands::command;
use crate::gossip::{Gossip, Quirk, gossip};
use seedfast_protocol::Edition;
use seedfast_protocol::prelude::*;

/// A protocol whose operator sends a request that it has not declared administrative.
fn operated() -> Protocol<Gossip> {
    gossip(Quirk::None, 100).operator(Operator::new().cluster_action("raise", || 1_000))
}

fn report(protocol: Protocol<Gossip>, flags: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("run --jobs 1 --seeds 0..20 --strict {flags}--out");
    command(protocol, &line, folder.path().to_str().unwrap(), code)
}

#[test]
fn without_an_edition_one_line_says_what_the_newest_adds() {
    let text = report(operated(), "", 0);
    let lines: Vec<&str> = text.lines().filter(|line| line.contains("edition")).collect();
    assert!(
        matches!(lines[..], [line] if line.contains("Edition::Second") && line.contains("the real client")),
        "{text}"
    );

    let text = report(operated(), "--json ", 0);
    let summary =
        serde_json::Deserializer::from_str(&text).into_iter::<serde_json::Value>().next().unwrap().unwrap();
    assert_eq!(summary["notes"][0]["subject"], "edition", "{text}");
    assert!(summary["evidence"].as_object().unwrap().keys().all(|subject| !subject.contains("edition")));
}

#[test]
fn the_first_edition_has_no_further_demand_and_no_such_line() {
    assert!(!report(operated().edition(Edition::First), "", 0).contains("edition"));
}

#[test]
fn the_second_edition_warns_of_a_request_of_the_operator_that_any_password_may_send() {
    let text = report(operated().edition(Edition::Second), "", 1);
    assert!(text.contains("not-administrative") && text.contains("example      1000"), "{text}");
    report(operated().edition(Edition::Second).allow_warning("not-administrative"), "", 0);
}
