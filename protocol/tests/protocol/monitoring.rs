//! Metrics, probes and `status` of real nodes.
#![expect(clippy::disallowed_methods, reason = "a client waits on a thread")]

use crate::beacon::{Beacon, Order};
use crate::processes::{Request, Running, Site, wait_for};
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::Client;
use seedfast_protocol::prelude::*;
use seedfast_testkit::alerts::missing_metrics;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::{fs, thread};

pub(crate) const METRICS: &str = "--metrics 127.0.0.1:0";

fn exchange(address: &str, request: &str) -> String {
    let (mut stream, mut reply) = (TcpStream::connect(address).unwrap(), String::new());
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_to_string(&mut reply).unwrap();
    format!("{} {}", &reply[9..12], reply.split_once("\r\n\r\n").unwrap().1)
}

/// Returns the status code and the body.
pub(crate) fn get(address: &str, path: &str) -> String {
    exchange(address, &format!("GET {path} HTTP/1.0\r\n\r\n"))
}

#[track_caller]
pub(crate) fn wait_until_has(address: &str, path: &str, part: &str) {
    wait_for(part, || get(address, path).contains(part).then_some(()));
}

pub(crate) fn metric(address: &str, name: &str) -> f64 {
    let text = get(address, "/metrics");
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).expect(name)
}

/// Returns a node's address for monitoring, once it is ready.
pub(crate) fn when_ready(node: &Running) -> String {
    let address = node.prints("metrics=\"").split('"').next().unwrap().to_owned();
    wait_until_has(&address, "/readyz", "200 ready");
    address
}

/// Returns a client of node 0.
pub(crate) fn client(site: &Site) -> Client<Beacon> {
    Client::new("tally", &format!("0=127.0.0.1:{}", site.port)).unwrap().with_timeout(PATIENCE)
}

#[track_caller]
pub(crate) fn status(site: &Site, flags: &str, code: i32, part: &str) -> String {
    site.start_build("beacon", &format!("status --timeout 60s {flags}")).ends(code, part)
}

#[test]
fn a_protocol_without_any_code_for_it_has_metrics_probes_and_a_status() {
    let site = Site::new();
    let node = site.serve(0, METRICS);
    let address = &when_ready(&node);
    assert_eq!(get(address, "/stoppable"), "503 not stoppable: node 1 is not connected\n");
    assert!(
        exchange(address, &format!("GET /livez HTTP/1.1\r\n{}\r\n", "Host:\r\n".repeat(257)))
            .starts_with("400")
    );
    site.expect("status --cluster CLUSTER --timeout 60s", 1, "node 2: unreachable");
    let others = [1, 2].map(|node| site.serve(node, METRICS));
    others.iter().for_each(|node| _ = when_ready(node));
    wait_until_has(address, "/stoppable", "200 stoppable");
    site.expect(
        "status --cluster CLUSTER --timeout 60s",
        0,
        "it serves no clients\n3 of 3 members are ready",
    );

    let (mut client, syncs) = (site.client(), metric(address, "seedfast_syncs_total"));
    client.call(&Request::Add { amount: 1 }).unwrap();
    client.call(&Request::Sleep(50)).unwrap();
    assert!(metric(address, "seedfast_syncs_total") > syncs);
    assert!(metric(address, "seedfast_longest_turn_seconds") >= 0.05);
    for line in [
        "requests_total 2",
        "responses_total 2",
        "connected_clients 1",
        "peers_connected 2",
        "members 3",
        "recording 0",
    ] {
        wait_until_has(address, "/metrics", &format!("\nseedfast_{line}\n"));
    }

    // A pending request prolongs the shutdown.
    thread::spawn(move || client.call(&Request::Hold));
    wait_until_has(address, "/metrics", "seedfast_requests_total 3");
    signal(&node.process, "TERM").unwrap();
    wait_until_has(address, "/readyz", "503 not ready: this node is stopping");
    assert_eq!(get(address, "/livez"), "200 live\n");
}

#[test]
fn the_text_of_a_protocol_stays_text_and_its_mistakes_end_no_node() {
    let site = Site::new();
    let node = site.serve_build("beacon", 0, METRICS);
    let address = &when_ready(&node);
    client(&site).call(&Order::Complain("a\"\\\nb\x1b".into())).unwrap();
    let line = r#"a"\\nb\u{1b}"#;
    assert_eq!(get(address, "/readyz"), format!("503 not ready: {line}\n"));
    let expected = r#"200 # HELP beacon_level A level.
# TYPE beacon_level gauge
beacon_level{why="none"} -0.5
beacon_level{why="a\"\\\nb\\u{1b}"} +Inf
# HELP beacon_orders_total Orders\nof clients.
# TYPE beacon_orders_total counter
beacon_orders_total 1
"#;
    assert_eq!(get(address, "/metrics").split_once("# HELP seedfast").unwrap().0, expected);
    node.prints(&format!("the metric `{line}` has an invalid name"));
    status(&site, "--cluster CLUSTER --id 0", 1, &format!("not ready: {line}\n  state: {line}\n"));
    client(&site).call(&Order::Complain("€".repeat(9000))).unwrap();
    assert!(status(&site, "--cluster CLUSTER", 1, "€...\n").len() < 9000);

    client(&site).call(&Order::Break).unwrap();
    status(&site, "--cluster CLUSTER", 1, "warning: `describe_state` panicked at protocol/tests");
    assert!(get(address, "/readyz").starts_with("503 not ready: `check_readiness` panicked"));
    assert_eq!(metric(address, "beacon_orders_total"), 3.0);
}

#[test]
fn status_finds_the_present_members_with_a_password_and_without_a_port_for_metrics() {
    let site = Site::new();
    fs::write(site.path("password"), "a long and right secret").unwrap();
    let flags = &format!("--cluster 0=127.0.0.1:{} --password-file password", site.port);
    status(&site, flags, 3, "unreachable: connection refused");
    let nodes = [0, 1].map(|node| site.serve_build("beacon", node, "--password-file password"));
    nodes.iter().for_each(|node| _ = node.prints(": ready"));
    status(&site, "--cluster CLUSTER", 3, "it needs a password");
    status(&site, "--cluster CLUSTER --password-file missing", 2, "missing");
    status(&site, &format!("{flags} --name other"), 3, "it belongs to another cluster");
    status(&site, flags, 1, "unreachable: connection refused\n2 of 3 members are ready");
    status(&site, &format!("{flags} --id 1"), 0, "): ready\n  state: calm\n");
    status(&site, &format!("{flags} --id 9"), 3, "its address is unknown");

    let mut client = client(&site).with_credentials(None, Some(&site.path("password"))).unwrap();
    client.call(&Order::Members(7, PeerSet::one(NodeId(1)))).unwrap();
    status(&site, flags, 0, "): not a member\n");
    let document: Value = serde_json::from_str(&status(&site, &format!("{flags} --json"), 0, "")).unwrap();
    for (field, value) in [
        ("/members", json!([1])),
        ("/members_version", json!(7)),
        ("/nodes/0/reason", json!("this node is not a member")),
        ("/nodes/0/report/metrics/beacon_orders_total", json!(1)),
        ("/nodes/1/ready", json!(true)),
    ] {
        assert_eq!(document.pointer(field), Some(&value), "{field}");
    }
}

#[test]
fn a_node_warns_from_half_of_the_limit_of_its_checkpoint() {
    let site = Site::new();
    let node = site.serve_build("beacon", 0, METRICS);
    let address = &when_ready(&node);
    client(&site).call(&Order::Checkpoint(40)).unwrap();
    let share =
        metric(address, "seedfast_checkpoint_bytes") / metric(address, "seedfast_checkpoint_bytes_limit");
    assert!((0.4..0.41).contains(&share), "{share}");
    assert_eq!(missing_metrics("seedfast-protocol", &get(address, "/metrics")), [""; 0]);
    wait_until_has(address, "/metrics", "seedfast_peer_unreachable");
    let without_tls = ["seedfast_certificate_expiry_timestamp_seconds"];
    assert_eq!(missing_metrics("seedfast-nodes", &get(address, "/metrics")), without_tls);
    assert!(!status(&site, "--cluster CLUSTER", 1, "calm").contains("warning"));
    client(&site).call(&Order::Checkpoint(55)).unwrap();
    assert!(node.prints("the checkpoint takes 55 %").ends_with("`grow --size 4MiB`"));
    status(&site, "--cluster CLUSTER", 1, "warning: the checkpoint takes 55 %");
}

#[test]
fn local_gives_each_node_a_port_for_metrics() {
    let (site, other) = (Site::new(), Site::new());
    let local = site.start(&format!(
        "local --port {} --size 1MiB --log info --metrics 127.0.0.1:{}",
        site.port, other.port
    ));
    let address = format!("127.0.0.1:{}", other.port + 2);
    local.prints(&address);
    wait_until_has(&address, "/stoppable", "200 stoppable");
    site.expect("local --metrics 127.0.0.1:65535", 2, "consecutive ports");
}
