//! The objects of `replay --json` and `fixed --json`, whose keys do not depend on the result.

use crate::fakes::{Ran, Scratch, seedfast};
use serde_json::{Value, json};

pub(crate) const REPLAY_KEYS: &str = "at bundle event evidence exit_code interrupted invariant kind kinds known \
    mismatches notes scenario seed stopped stuck trace_hash trace_hash_recorded warnings what";
pub(crate) const FIXED_KEYS: &str = "bundle confidence evidence exit_code failure first_seed fresh invariant kind \
    lost_trigger other_bundles other_kinds rate reason replay requests review ruled_out scenario seed seeds_needed \
    shifted shifted_needed variation_rate variations verdict warnings";

/// Asserts that the results are one line with exactly these keys and the exit code, and returns the object.
#[track_caller]
pub(crate) fn object_with(keys: &str, ran: &Ran) -> Value {
    assert_eq!(ran.out.lines().count(), 1, "{ran:?}");
    let object = ran.json();
    let mut found: Vec<&str> = object.as_object().expect("an object").keys().map(String::as_str).collect();
    found.sort_unstable();
    assert_eq!(found.join(" "), keys);
    assert_eq!(object["exit_code"], ran.code);
    object
}

#[test]
fn replay_has_the_same_keys_for_every_result() {
    let replay = |line: &str, code| {
        let line = format!("replay --json {line}");
        let words: Vec<&str> = line.split(' ').collect();
        object_with(REPLAY_KEYS, &seedfast(&words).exits(code))
    };
    let held = replay("pings 1", 0);
    assert!(held["invariant"].is_null() && held["bundle"].is_null() && held["stuck"].is_null(), "{held}");
    assert_eq!(held["kinds"], json!([]));
    assert_eq!(replay("broken 3", 1)["invariant"], "F1");
    assert_eq!(replay("broken 3 --until 10ms", 0)["stopped"], true);
    assert_eq!(replay("loops 3 --watchdog 300ms", 1)["stuck"]["seconds"], 0.3);
    assert_eq!(replay("own-randomness 3 --check", 3)["mismatches"][0]["seed"], 3);
}

#[test]
fn replay_and_fixed_describe_a_failure_as_run_does() {
    let scratch = Scratch::new("json-keys");
    let campaign = seedfast(&["run", "broken", "--seeds", "3..4", "--json", "--out", scratch.path()]);
    let failed = campaign.exits(1).json()["failed"][0].take();
    let bundle = failed["bundle"].as_str().expect("it was saved");

    let ran = seedfast(&["replay", bundle, "--json"]).exits(1);
    let replayed = object_with(REPLAY_KEYS, ran.notes("recorded the same trace"));
    for key in
        ["scenario", "seed", "bundle", "invariant", "kind", "known", "what", "at", "event", "trace_hash"]
    {
        assert_eq!(replayed[key], failed[key], "{key}");
    }
    assert_eq!(replayed["trace_hash_recorded"], failed["trace_hash"]);

    let ran = seedfast(&["fixed", bundle, "--json", "--out", scratch.path()]).exits(1);
    let fixed = object_with(FIXED_KEYS, &ran);
    for key in ["scenario", "seed", "bundle", "invariant", "kind"] {
        assert_eq!(fixed[key], failed[key], "{key}");
    }
    assert_eq!(fixed["verdict"], "not fixed");
    assert_eq!(fixed["replay"]["same"], 1);
}

#[test]
fn replay_refuses_json_with_flags_that_only_print() {
    for flag in ["--verbose", "--gdb", "--at=1ms", "--kind=log", "--node=1"] {
        let ran = seedfast(&["replay", "pings", "1", "--json", flag]).exits(2);
        assert_eq!(ran.notes("cannot be used with").out, "");
    }
}
