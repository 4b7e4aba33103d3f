//! The flags and JSON names of release 0.1.0. `cargo xtask interface` checks that all of them exist; these tests check
//! their values.

use crate::fakes::{Scratch, read_text, seedfast, seedfast_over};
use seedfast_scenarios::library::STEADY;
use serde_json::Value;

#[test]
fn the_flags_of_guided_campaigns_only_cause_a_warning() {
    let scratch = Scratch::new("former-flags");
    let plain = ["run", "pings", "--seeds", "0..4", "--json"];
    let guided = seedfast(&[&plain[..], &["--guide", "--corpus", &scratch.file("corpus")]].concat()).exits(0);
    guided.notes("warning: --guide has no effect").notes("warning: --corpus has no effect");
    let plain = seedfast(&plain).exits(0);
    assert!(!plain.err.contains("warning"), "{}", plain.err);
    assert_eq!(guided.json()["trace_hash_sum"], plain.json()["trace_hash_sum"]);
    assert_eq!(guided.json().get("guided"), Some(&Value::Null));
    assert!(scratch.names().is_empty());
}

#[test]
fn a_probe_has_the_same_count_under_both_names_after_a_resume_and_a_merge() {
    let scratch = Scratch::new("former-probes");
    let json = |arguments: &[&str]| seedfast_over(&[&STEADY], arguments).exits(0).json();
    let campaign = ["run", "steady", "--seeds", "0..2", "--rerun", "0", "--json"];
    let whole = json(&campaign);
    let count = &whole["probes"]["recovery CleanEnd"];
    assert!(count.as_u64() > Some(0), "{whole}");
    assert_eq!(&whole["probes"]["recovery L2: the log ended where nothing was written"], count);

    for (shard, part) in [("1/2", "a"), ("2/2", "b")] {
        let directory = scratch.file(part);
        let part = [&campaign[..], &["--shard", shard, "--out", &directory, "--resume"]].concat();
        assert_eq!(json(&part)["probes"], json(&part)["probes"]);
        assert!(!read_text(format!("{directory}/campaign.json")).contains("recovery L2"));
    }
    let merged = json(&["merge", scratch.path(), "--json"]);
    assert_eq!(merged["probes"], whole["probes"]);
    assert_eq!(merged["probes_not_reached"], whole["probes_not_reached"]);
}
