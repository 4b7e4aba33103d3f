//! A log in JSON has only JSON, however the node ends.

use crate::beacon::Order;
use crate::monitoring::client;
use crate::processes::Site;
use serde_json::Value;

/// Checks every line, and that the last one is an error.
#[track_caller]
fn assert_json(log: &str) {
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    assert!(lines.iter().all(|line| line["timestamp"].is_string() && line["message"].is_string()), "{log}");
    assert_eq!(lines.last().unwrap()["level"], "ERROR", "{log}");
}

#[test]
fn a_refused_start_is_reported_in_json_at_every_level() {
    let site = Site::new();
    assert_json(&site.expect("serve --id 0 --log-format json --log off", 2, "does not exist"));
    assert_json(&site.expect("serve --frobnicate --log-format=json", 2, "unexpected argument"));
}

#[test]
fn a_halt_and_a_panic_are_reported_in_json() {
    let site = Site::new();
    site.format(0);
    for (order, backtrace) in [(Order::Halt, "0"), (Order::Panic, "0"), (Order::Panic, "1")] {
        let mut serve = site.command("serve --id 0 --log-format json");
        let node = site.spawn(serve.env("PROTOCOL_BUILD", "beacon").env("RUST_BACKTRACE", backtrace));
        node.prints("\"ready\"");
        client(&site).call(&order).unwrap_err();
        let log = node.ends(3, "as requested");
        assert_eq!(
            log.contains("panicked at protocol/tests/program/beacon.rs"),
            matches!(order, Order::Panic)
        );
        assert_json(&log);
    }
}
