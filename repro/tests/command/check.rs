//! Tests `check`: its verdicts and exit codes, and the EDN that `replay --history` writes.

use crate::fakes::{Scratch, read_text, seedfast, seedfast_over};
use serde_json::json;

/// Returns the first block of a language on the manual's page about transactions.
pub(crate) fn example(language: &str) -> String {
    let page = read_text(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/simulating/transactions.md"));
    let block = page.split("```").find_map(|block| block.strip_prefix(language));
    block.expect("the page has the example").trim_start().into()
}

#[test]
fn write_skew_is_reported_as_the_manual_shows() {
    let scratch = Scratch::new("check-skew");
    let path = scratch.put("skew.jsonl", example("json"));
    let shown = example("text").replace("skew.jsonl", &path);
    seedfast(&["check", &path, "--model", "serializable"]).exits(1).prints(shown.split_once('\n').unwrap().1);
    seedfast(&["check", &path, "--model", "snapshot-isolation"]).exits(0).prints("1 G2-item").prints("HELD");
    let report = seedfast(&["check", &path, "--json"]).exits(1).json();
    assert_eq!(report["model"], "strict-serializable");
    assert_eq!(report["anomalies"][0]["lines"], json!([1, 2]));
}

#[test]
fn a_history_that_was_not_checked_is_no_pass() {
    let scratch = Scratch::new("check-refused");
    let check = |text: &str| seedfast(&["check", &scratch.put("history", text)]).exits(2);
    check("[]").notes("nothing to check");
    check("0 :invoke :add 1").notes("add --model");
    check(&example("json").replace("\"ok\"", "ok")).notes("history: line 3: ");
    check(&example("json").replace("\"ok\"", "\"info\"")).prints("UNCHECKED");
    let counter = scratch.put("counter", "0 :invoke :add 1\n0 :ok :add 1");
    seedfast(&["check", &counter, "-m", "counter"]).exits(0).prints("1 warning");
    seedfast(&["check", &counter, "-m", "counter", "--strict"]).exits(2);
}

#[test]
fn a_history_is_exported_as_edn_by_its_extension() {
    let scratch = Scratch::new("check-export");
    let path = scratch.file("history.edn");
    seedfast_over(&seedfast_scenarios::all(), &["replay", "steady", "1", "--history", &path]).exits(0);
    assert!(read_text(&path).contains(":type :invoke"));
}

#[test]
fn the_concatenated_logs_of_two_clients_get_a_warning() {
    let scratch = Scratch::new("check-unsorted");
    let write = "{:type :invoke :f :write :value 1 :time 3} {:type :ok :f :write :time 4}";
    let read = "{:type :invoke :f :read :time 1} {:type :ok :f :read :time 2}";
    seedfast(&["check", &scratch.put("unsorted", format!("{write}{read}"))]).exits(1).prints("sort them");
    seedfast(&["check", &scratch.put("sorted", format!("{read}{write}")), "--strict"]).exits(0);
}
