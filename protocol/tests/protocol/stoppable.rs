//! `/stoppable` allows exactly the restarts that work, and that leave the other members running.
#![expect(clippy::disallowed_types, reason = "certificates expire by the real clock")]

use crate::beacon::Order;
use crate::monitoring::{METRICS, client, get, status, wait_until_has, when_ready};
use crate::processes::{Running, Site};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use seedfast_node::launcher::signal;
use seedfast_protocol::prelude::*;
use seedfast_testkit::links::{LinkFault, LinkProxies};
use seedfast_testkit::skip::leave_out;
use std::fs;
use std::time::{Duration, SystemTime};

const DAY: u64 = 86_400;

/// Starts node 0 as the only member, and returns it with its address for monitoring.
fn serve_alone(site: &Site, flags: &str) -> (Running, String) {
    let node = site.serve_build("beacon", 0, METRICS);
    when_ready(&node);
    client(site).call(&Order::Members(1, PeerSet::first(1))).unwrap();
    signal(&node.process, "TERM").unwrap();
    node.ends(0, "");
    let node = site.serve_build("beacon", 0, &format!("{METRICS} {flags}"));
    let address = when_ready(&node);
    wait_until_has(&address, "/stoppable", "200 stoppable");
    (node, address)
}

#[test]
fn a_member_that_hangs_allows_no_stop_although_the_protocol_sends_nothing() {
    let site = Site::new();
    (0..3).for_each(|node| site.format_with(node, ""));
    let nodes = [0, 1, 2].map(|node| site.serve_build("beacon", node, METRICS));
    let addresses = nodes.each_ref().map(when_ready);
    signal(&nodes[2].process, "STOP").unwrap();
    addresses[..2]
        .iter()
        .for_each(|address| wait_until_has(address, "/stoppable", "node 2 does not respond"));
    signal(&nodes[2].process, "CONT").unwrap();
    addresses.iter().for_each(|address| wait_until_has(address, "/stoppable", "200 stoppable"));
}

#[test]
fn a_broken_link_between_two_other_members_allows_no_stop_until_it_recovers() {
    let site = Site::new();
    let proxies = LinkProxies::default();
    let nodes = [0, 1, 2].map(|node| {
        site.format_with(node, "");
        let running = site.serve_build("beacon", node, &format!("{METRICS} --listen-peers 127.0.0.1:0"));
        let port = running.prints("peers=\"127.0.0.1:").split('"').next().unwrap().parse().unwrap();
        proxies.forward(site.port + u16::from(node), port);
        running
    });
    let addresses = nodes.each_ref().map(when_ready);
    for (from, to, fault) in [(0, 1, LinkFault::Reset), (1, 0, LinkFault::Silence)] {
        addresses.iter().for_each(|address| wait_until_has(address, "/stoppable", "200 stoppable"));
        proxies.inject(from, to, fault);
        wait_until_has(&addresses[2], "/stoppable", "503 not stoppable: the link between node 0 and node 1");
        addresses[..2].iter().for_each(|address| wait_until_has(address, "/stoppable", "503"));
        proxies.heal();
    }
    addresses.iter().for_each(|address| wait_until_has(address, "/stoppable", "200 stoppable"));
}

#[test]
fn a_missing_file_allows_a_stop_only_if_a_launcher_supplies_it() {
    for flag in ["", "--credentials-from-launcher"] {
        let site = Site::new();
        let flags = format!("--peer-secret-file secret --password-file passwords {flag}");
        fs::write(site.path("secret"), "a secret of enough bytes").unwrap();
        fs::write(site.path("passwords"), "first").unwrap();
        let (node, address) = serve_alone(&site, &flags);
        fs::remove_file(site.path("passwords")).unwrap();
        if flag.is_empty() {
            wait_until_has(&address, "/stoppable", "add --credentials-from-launcher");
        } else {
            fs::write(site.path("secret"), "short").unwrap();
            wait_until_has(&address, "/stoppable", "a secret has less than 16 bytes");
            fs::write(site.path("secret"), "another secret of enough bytes").unwrap();
            node.prints("were reloaded");
            wait_until_has(&address, "/stoppable", "200 stoppable");
        }
        drop(node);
        let node = site.start_build("beacon", &format!("serve --id 0 {flags}"));
        match flag {
            "" => node.prints("keeps trying: passwords cannot be read"),
            _ => node.ends(3, "passwords cannot be read"),
        };
    }
}

/// Returns the parameters of a certificate whose dates are in seconds since 1970.
fn parameters(name: &str, not_before: u64, not_after: u64) -> CertificateParams {
    let mut parameters = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_before = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(not_before);
    parameters.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(not_after);
    if name != "node" {
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    parameters
}

#[test]
fn only_the_certificates_on_the_path_of_a_chain_expire() {
    let site = Site::new();
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let (past, middle_expiry, far) = (now - DAY, now + 400 * DAY, now + 800 * DAY);
    let [root_key, middle_key, key] = [(); 3].map(|()| KeyPair::generate().unwrap());
    let root = |not_after| parameters("root", 0, not_after).self_signed(&root_key).unwrap().pem();
    let by_root = Issuer::new(parameters("root", 0, far), &root_key);
    let middle =
        |not_after| parameters("middle", 0, not_after).signed_by(&middle_key, &by_root).unwrap().pem();
    let by_middle = Issuer::new(parameters("middle", 0, far), &middle_key);
    let leaf = |not_before| parameters("node", not_before, far).signed_by(&key, &by_middle).unwrap().pem();
    let write_chain =
        |parts: &[String]| fs::write(site.path("chain"), parts.concat() + &key.serialize_pem()).unwrap();
    fs::write(site.path("authority"), root(far)).unwrap();
    if site.client().with_credentials(Some(&site.path("authority")), None).is_err() {
        return leave_out("this build has no TLS");
    }
    write_chain(&[leaf(0), middle(past), middle(now + DAY), middle(middle_expiry), root(past)]);
    let flags = "--peer-ca authority --peer-cert chain --peer-key chain --tls-cert chain --tls-key chain";
    let (node, address) = serve_alone(&site, flags);
    for port in ["peers", "clients"] {
        let sample =
            format!("seedfast_certificate_expiry_timestamp_seconds{{port=\"{port}\"}} {middle_expiry}\n");
        assert!(get(&address, "/metrics").contains(&sample), "{sample}");
    }
    assert!(!status(&site, "--cluster CLUSTER --tls-ca authority", 0, "ready").contains("expire"));

    write_chain(&[leaf(0), middle(past)]);
    wait_until_has(&address, "/stoppable", "peers would refuse chain");
    drop(node);
    let serve = || site.start_build("beacon", &format!("serve --id 0 {flags}"));
    assert!(serve().prints("keeps trying: peers would refuse chain").contains("expired"));
    // The clock of a machine that has just booted may be behind.
    write_chain(&[leaf(now + DAY), middle(far)]);
    assert!(serve().prints("keeps trying: peers would refuse chain").contains("not valid yet"));
}
