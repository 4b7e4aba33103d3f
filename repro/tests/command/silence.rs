//! A server may panic when a fault has silenced its peer, however it notices that. Other panics are crashes.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use std::process::Command;

const CLUSTER: &str = "
parameters = { way = 'stream', reaction = 'stops' }
server.leader = { command = './follower leader {way}', files = 'follower' }
server.follower = { command = './follower follower {way} {reaction}', files = 'follower' }
client.waits.command = 'sleep 8'
";
const PARTITION: &str =
    "kind = 'partition', groups = [['leader-0'], ['follower-0', 'waits-0']], lasts = '1.1s'";
const INBOUND: &str = "kind = 'sever', from = 'leader-0', to = 'follower-0', lasts = '2s'";
const OUTBOUND: &str = "kind = 'sever', from = 'follower-0', to = 'leader-0', lasts = '5s'";
const PAUSE: &str = "kind = 'pause', on = 'leader-0', lasts = '2s', sampled = false";
const KILL: &str = "kind = 'crash', on = 'leader-0', loss = 'process', cut = 'now', restart_after = '2s'";
const POWER_LOSS: &str = "kind = 'crash', on = 'leader-0', loss = 'power', cut = 'now', restart_after = '2s'";
const LOSS: &str =
    "kind = 'degrade', network = { latency_min = '1ms', latency_max = '1ms', loss = 1000000 }, lasts = '2s'";
const RESET: &str = "fault = 'reset', on = 'leader-0'";
const ELSEWHERE: &str = "kind = 'isolate', on = 'waits-0', clients_too = false, lasts = '5s'";

fn project(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("follower.rs", include_str!("silence/follower.rs"));
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition", "2021", "follower.rs"]).current_dir(scratch.path());
    assert!(rustc.status().expect("rustc has built this test").success());
    scratch
}

/// Returns `crash` if a seed has one, and otherwise `warning` or `none` for the follower's panics.
fn verdict(scratch: &Scratch, way: &str, reaction: &str, seeds: u32) -> &'static str {
    let settings = format!("--set way={way} --set reaction={reaction} --seeds 0..{seeds}");
    let json =
        in_directory(scratch, &format!("run c.toml -j1 --rerun 0 --no-shrink --json {settings}")).json();
    if let Some(invariant) = json["failed"][0]["invariant"].as_str() {
        assert_eq!(invariant, "crash", "{settings}");
        return "crash";
    }
    let warnings = json["warnings"].as_array().unwrap();
    if warnings.iter().any(|warning| warning["kind"] == "exception") { "warning" } else { "none" }
}

#[test]
fn a_panic_is_excused_until_a_silenced_connection_delivers_again() {
    let scratch = project("silence-scripted");
    let check = |fault: &str, way, reaction, expected| {
        scratch.put("c.toml", format!("{CLUSTER}script.steps = [{{ at = '1.55s', {fault} }}]"));
        assert_eq!(verdict(&scratch, way, reaction, 1), expected, "{way}, {reaction}: {fault}");
    };
    for fault in [INBOUND, PAUSE, KILL, POWER_LOSS, LOSS] {
        for way in ["stream", "datagrams", "dialled"] {
            check(fault, way, "closes", "warning");
        }
        check(fault, "watchdog", "stops", "warning");
        check(fault, "stream", "reconnects", "crash");
        check(fault, "datagrams", "resumes", "crash");
    }
    check(RESET, "stream", "closes", "warning");
    check(RESET, "stream", "reconnects", "crash");
    check(PARTITION, "stream", "drains", "warning");
    check(PARTITION, "stream", "resumes", "crash");
    check(PARTITION, "watchdog", "resumes", "crash");
    check(PARTITION, "stream", "indexes", "crash");
    check(PARTITION, "stream", "joins", "crash");
    check(OUTBOUND, "datagrams", "expires", "crash");
    check(ELSEWHERE, "stream", "expires", "crash");
}

#[test]
fn a_follower_that_stops_without_its_leader_holds_under_the_default_faults() {
    let scratch = project("silence-drawn");
    scratch.put("c.toml", CLUSTER);
    for (way, reaction) in [("stream", "stops"), ("watchdog", "stops"), ("stream", "drains")] {
        assert_eq!(verdict(&scratch, way, reaction, 60), "warning", "{way}, {reaction}");
    }
}
