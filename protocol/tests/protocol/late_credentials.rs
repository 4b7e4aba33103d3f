//! A node waits for credentials that are late at boot, and exits on wrong ones.

use crate::processes::{Running, Site};
use seedfast_node::launcher::signal;
use std::fs;

const WAITS: &str = "cannot load the credentials yet, and keeps trying: ";
const SECRET: &str = "a secret of enough bytes\n";

/// Starts node 0, and returns once it waits for the file `secret`.
fn waiting(site: &Site, flags: &str) -> Running {
    let node = site.start(&format!("serve --id 0 --peer-secret-file secret {flags}"));
    node.prints(WAITS);
    node
}

#[test]
fn a_node_waits_for_missing_and_empty_files_and_keeps_its_directory_meanwhile() {
    let site = Site::new();
    site.format(0);
    let node = waiting(&site, "--password-file passwords");
    node.prints(&format!("{WAITS}passwords cannot be read"));
    // The node has read the directory's identity, so no command may replace that now.
    site.expect("serve --id 0", 3, "is in use by another process");
    fs::write(site.path("passwords"), "late\n").unwrap();
    fs::write(site.path("secret"), "").unwrap();
    node.prints(&format!("{WAITS}secret contains no password"));
    fs::write(site.path("secret"), SECRET).unwrap();
    node.prints(": ready");
    site.expect("status --cluster CLUSTER --id 0 --password-file passwords --timeout 60s", 0, "ready");
}

#[test]
fn a_waiting_node_ends_on_request_and_on_a_wrong_file() {
    let site = Site::new();
    site.format(0);
    let mut node = waiting(&site, "--with-parent");
    drop(node.process.stdin.take());
    node.ends(0, "");
    let node = waiting(&site, "");
    signal(&node.process, "TERM").unwrap();
    node.ends(0, "");
    let node = waiting(&site, "");
    fs::write(site.path("secret"), "short\n").unwrap();
    node.ends(2, "a secret has less than 16 bytes");
    assert!(site.path("tally-data/node-0/incarnation-0").exists());
}

#[test]
fn an_embedded_node_waits_for_its_credentials() {
    let site = Site::new();
    site.format(0);
    let mut application = site.start_build("embedder", "--peer-secret-file secret");
    assert_eq!(application.process.wait_for(std::time::Duration::from_secs(2)), None);
    fs::write(site.path("secret"), SECRET).unwrap();
    application.ends(0, "Ok(NodeAddresses");
}
