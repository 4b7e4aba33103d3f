//! What real nodes report when their disks, names, credentials or certificates fail.
#![expect(clippy::disallowed_types, reason = "certificates expire by the real clock")]

use crate::beacon::Order;
use crate::monitoring::{METRICS, client, get, metric, status, wait_until_has, when_ready};
use crate::processes::{Request, Response, Site, wait_for};
use seedfast_protocol::prelude::*;
use std::fs;
use std::process::Command;
use std::time::{Duration, SystemTime};

const DAY: u64 = 86_400;

/// Makes the next write of a file of node 0 block, until the returned function is called. That write then fails.
fn hang(site: &Site, file: &str) -> impl FnOnce() + use<> {
    let draft = site.path(&format!("tally-data/node-0/{file}.new"));
    assert!(Command::new("mkfifo").arg(&draft).status().unwrap().success());
    move || {
        fs::read(&draft).unwrap();
        fs::remove_file(draft).unwrap();
    }
}

fn only_member(version: u64) -> Order {
    Order::Members(version, PeerSet::one(NodeId(0)))
}

#[test]
fn a_node_serves_while_its_address_book_cannot_be_written() {
    let site = Site::new();
    let node = site.serve_build("beacon", 0, METRICS);
    let address = &when_ready(&node);
    let release = hang(&site, "addresses");
    client(&site).call(&only_member(1)).unwrap();
    assert_eq!(get(address, "/livez"), "200 live\n");
    release();
    node.prints("the file `addresses` cannot be written");
    client(&site).call(&Order::Members(2, PeerSet::first(2))).unwrap();
    let stored = || fs::read_to_string(site.path("tally-data/node-0/addresses")).unwrap();
    wait_for("the latest book", || stored().contains("\nmembers: 2 0 1\n").then_some(()));
}

#[test]
fn no_record_is_written_before_its_types() {
    let site = Site::new();
    site.format(0);
    let release = hang(&site, "types");
    let node = site.serve(0, METRICS);
    let address = &node.prints("metrics=\"").split('"').next().unwrap().to_owned();
    let add = Request::Add { amount: 0 };
    assert!(site.client().with_timeout(Duration::from_millis(500)).call(&add).is_err());
    assert!(get(address, "/readyz").starts_with("503"));
    release();
    when_ready(&node);
    assert_eq!(site.client().call(&add), Ok(Response::Number(0)));
}

#[test]
fn a_node_whose_files_are_gone_allows_no_restart() {
    let site = Site::new();
    let node = site.serve_build("beacon", 0, METRICS);
    let address = &when_ready(&node);
    client(&site).call(&only_member(1)).unwrap();
    let journal = site.path("tally-data/node-0/journal");
    fs::rename(&journal, site.path("elsewhere")).unwrap();
    wait_until_has(address, "/stoppable", "journal is not accessible");
    assert_eq!(get(address, "/readyz"), "200 ready\n");
    fs::rename(site.path("elsewhere"), journal).unwrap();
    wait_until_has(address, "/stoppable", "200 stoppable");
}

#[test]
fn a_new_file_system_counts_as_empty() {
    let site = Site::new();
    fs::create_dir_all(site.path("tally-data/node-0/lost+found")).unwrap();
    site.expect("serve --id 0", 2, "is empty");
    site.format(0);
    fs::create_dir_all(site.path("tally-data/node-1/lost+found")).unwrap();
    fs::write(site.path("tally-data/node-1/notes"), "").unwrap();
    site.expect("format --id 1 --cluster CLUSTER --size 1MiB", 2, "is not empty");
}

#[test]
fn each_failed_connection_has_its_cause() {
    let mut site = Site::new();
    // No query is sent for a label of more than 63 letters.
    let name = "x".repeat(64);
    site.cluster = format!("0=127.0.0.1:{},1=127.0.0.1:{},2={name}:7300", site.port, site.port + 1);
    fs::write(site.path("right"), "a secret of enough bytes").unwrap();
    fs::write(site.path("wrong"), "another secret of enough bytes").unwrap();
    let node = site.serve_build("beacon", 0, &format!("{METRICS} --peer-secret-file right"));
    let address = &when_ready(&node);
    let has_cause = |peer: u8, cause: &str| {
        let sample = format!("seedfast_peer_unreachable{{cause=\"{cause}\",peer=\"{peer}\"}} 1");
        wait_until_has(address, "/metrics", &sample);
    };
    has_cause(1, "refused");
    has_cause(2, "name");
    let _peer = site.serve_build("beacon", 1, "--peer-secret-file wrong");
    has_cause(1, "secret");
    let flags = &format!("--cluster 0=127.0.0.1:{} --id 0", site.port);
    status(&site, flags, 0, "does not accept the secret");
    fs::copy(site.path("right"), site.path("wrong")).unwrap();
    wait_until_has(address, "/metrics", "seedfast_member_connected{peer=\"1\"} 1");
    assert!(!get(address, "/metrics").contains("\",peer=\"1\"}"));

    node.prints(&format!("cannot connect to node 2: this machine cannot resolve {name}:7300"));
    node.prints("only on the loopback address");
    assert_eq!(metric(address, "seedfast_loopback_only"), 1.0);
    client(&site).call(&Order::Members(1, PeerSet::first(2))).unwrap();
    wait_until_has(address, "/metrics", "seedfast_loopback_only 0");
}

/// Writes a certificate and its key to the file `pem`. Its dates are in seconds since 1970.
fn certify(site: &Site, not_before: u64, not_after: u64) {
    let mut parameters = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    parameters.not_before = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(not_before);
    parameters.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(not_after);
    let key = rcgen::KeyPair::generate().unwrap();
    fs::write(site.path("pem"), parameters.self_signed(&key).unwrap().pem() + &key.serialize_pem()).unwrap();
}

#[test]
fn a_certificate_is_reported_before_it_expires_and_allows_no_restart_afterwards() {
    let site = Site::new();
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let expiry = now() + 10 * DAY;
    certify(&site, expiry - 365 * DAY, expiry);
    if site.client().with_credentials(Some(&site.path("pem")), None).is_err() {
        return seedfast_testkit::skip::leave_out("this build has no TLS");
    }
    let node =
        site.serve_build("beacon", 0, &format!("{METRICS} --peer-ca pem --peer-cert pem --peer-key pem"));
    let address = &when_ready(&node);
    let has_expiry = |time: u64| {
        let sample = format!("seedfast_certificate_expiry_timestamp_seconds{{port=\"peers\"}} {time}\n");
        wait_until_has(address, "/metrics", &sample);
    };
    client(&site).call(&only_member(1)).unwrap();
    has_expiry(expiry);
    status(&site, "--cluster CLUSTER", 0, "warning: the certificate pem expires within 1");
    assert_eq!(get(address, "/stoppable"), "200 stoppable\n");

    let valid = fs::read(site.path("pem")).unwrap();
    fs::write(site.path("pem"), "").unwrap();
    wait_until_has(address, "/stoppable", "a restart would fail: pem contains no certificate");
    fs::write(site.path("pem"), valid).unwrap();
    wait_until_has(address, "/stoppable", "200 stoppable");

    // This is 1 March 2100, after a February without a leap day, and in the other encoding of dates.
    certify(&site, 0, 4_107_542_400);
    has_expiry(4_107_542_400);
    assert!(!status(&site, "--cluster CLUSTER", 0, "ready").contains("warning"));
    certify(&site, 0, now() + 4);
    wait_until_has(address, "/stoppable", "a restart would fail");
}

#[test]
fn a_full_device_is_reported_and_its_node_may_stop_to_grow() {
    let site = Site::new();
    let node = site.serve_build("beacon", 0, METRICS);
    let address = &when_ready(&node);
    let mut client = client(&site);
    client.call(&only_member(1)).unwrap();
    client.call(&Order::Complain("full".into())).unwrap();
    for (order, consequence) in [(Order::Fill, "the log refuses"), (Order::Checkpoint(101), "no checkpoint")]
    {
        client.call(&order).unwrap();
        assert_eq!(metric(address, "seedfast_device_full"), 1.0);
        status(&site, "--cluster CLUSTER", 1, &format!("warning: the device is full, so {consequence}"));
        wait_until_has(address, "/stoppable", "200 stoppable");
        node.prints("the device is full");
        client.call(&Order::Checkpoint(1)).unwrap();
        assert_eq!(metric(address, "seedfast_device_full"), 0.0);
        wait_until_has(address, "/stoppable", "503 not stoppable: full");
    }
}
