//! A replica waits for credentials that are late at boot, and exits on wrong ones.

use super::{certificate, refused, serve};
use crate::common::{Cluster, ask, assert_contains, until};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::fs;
use std::time::{Duration, UNIX_EPOCH};

const WAITS: &str = "cannot load the credentials yet, and keeps trying: ";
const STARTS: &str = "the replica starts";
const DAY: i64 = 86_400;

/// Returns the parameters of a certificate whose dates are in seconds from now.
fn parameters(name: &str, not_before: i64, not_after: i64) -> CertificateParams {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let date = |offset| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.strict_add_signed(offset));
    let mut parameters = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_before = date(not_before);
    parameters.not_after = date(not_after);
    if name != "node" {
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    parameters
}

#[track_caller]
fn wait_for_cause(cluster: &Cluster, path: &str, cause: &str) {
    let has_cause = |line: &str| line.contains(WAITS) && line.contains(path) && line.contains(cause);
    until(cause, || cluster.log(0).lines().any(has_cause).then_some(()));
    assert!(!cluster.log(0).contains(STARTS));
}

#[test]
fn a_replica_waits_for_each_file_that_is_missing_empty_or_cut() {
    let mut cluster = Cluster::formatted(1);
    let [own, key] = certificate(&cluster, "whole").map(|path| fs::read_to_string(path).unwrap());
    // They are in the order in which they are read.
    let files = [
        ("--password-file", "ordinary\n"),
        ("--admin-password-file", "admin\n"),
        ("--peer-ca", &own),
        ("--peer-cert", &own),
        ("--peer-key", &key),
        ("--tls-cert", &own),
        ("--tls-key", &key),
    ]
    .map(|(flag, text)| (flag, cluster.directory.path(&flag[2..]), text));
    let flags: Vec<&str> = files.iter().flat_map(|(flag, path, _)| [*flag, path]).collect();
    serve(&mut cluster, 0, &flags);
    for (flag, path, text) in &files {
        wait_for_cause(&cluster, path, "cannot be read");
        let parts: &[_] = match *flag {
            "--password-file" => &[(0, "contains no password")],
            "--peer-cert" => &[(0, "contains no certificate"), (100, "no matching END")],
            "--tls-key" => &[(7, "contains no unencrypted private key"), (text.len() - 5, "no matching END")],
            _ => &[],
        };
        for (length, cause) in parts {
            fs::write(path, &text[..*length]).unwrap();
            wait_for_cause(&cluster, path, cause);
        }
        fs::write(path, text).unwrap();
    }
    cluster.wait_until_ready();
}

#[test]
fn a_late_password_is_required_from_the_first_client_on() {
    let mut cluster = Cluster::formatted(1);
    let file = cluster.directory.path("agent/passwords");
    serve(&mut cluster, 0, &["--password-file", &file]);
    wait_for_cause(&cluster, &file, "cannot be read");
    let port = cluster.nodes[0].clients;
    assert!(ask(port, &["PING"]).is_err());
    fs::create_dir(cluster.directory.path("agent")).and_then(|()| fs::write(&file, "late")).unwrap();
    assert_contains(&until("a reply", || ask(port, &["GET", "key"]).ok()), &["NOAUTH"]);
    assert_eq!(ask(port, &["AUTH", "late"]).unwrap(), "OK");
}

#[test]
fn a_waiting_replica_ends_on_request_and_on_a_wrong_file() {
    let mut cluster = Cluster::formatted(1);
    let file = cluster.directory.path("secret");
    serve(&mut cluster, 0, &["--peer-secret-file", &file]);
    wait_for_cause(&cluster, &file, "cannot be read");
    assert_eq!(cluster.terminate(0), Some(0));

    let file = cluster.directory.path("other");
    serve(&mut cluster, 0, &["--peer-secret-file", &file]);
    wait_for_cause(&cluster, &file, "cannot be read");
    fs::write(&file, "short\n").unwrap();
    assert_eq!(cluster.exit_code(0), Some(2));
    assert_contains(&cluster.log(0), &["a secret has less than 16 bytes"]);

    let [[own, _], [_, other_key]] = ["one", "two"].map(|name| certificate(&cluster, name));
    assert_contains(
        &refused(&mut cluster, 0, &["--tls-cert", &own, "--tls-key", &other_key]),
        &["with its key"],
    );
    assert_contains(
        &refused(&mut cluster, 0, &["--tls-cert", &other_key, "--tls-key", &own]),
        &["no certificate"],
    );
}

#[test]
fn a_replica_waits_for_the_dates_of_its_chain_and_ignores_those_of_the_root() {
    let mut cluster = Cluster::formatted(1);
    let [root_key, middle_key, key] = [(); 3].map(|()| KeyPair::generate().unwrap());
    let root = parameters("root", DAY, 2 * DAY);
    let authority = cluster.directory.file("ca", root.self_signed(&root_key).unwrap().pem().as_bytes());
    let by_root = Issuer::new(root, &root_key);
    let by_middle = Issuer::new(parameters("middle", 0, DAY), &middle_key);
    let chain = |middle_begins, leaf_begins| {
        let leaf = parameters("node", leaf_begins, 2 * DAY).signed_by(&key, &by_middle).unwrap();
        let middle = parameters("middle", middle_begins, 2 * DAY).signed_by(&middle_key, &by_root).unwrap();
        leaf.pem() + &middle.pem() + &key.serialize_pem()
    };
    let own = cluster.directory.file("own", chain(DAY, -DAY).as_bytes());
    serve(&mut cluster, 0, &["--peer-ca", &authority, "--peer-cert", &own, "--peer-key", &own]);
    wait_for_cause(&cluster, &own, "not valid yet");
    // From here on only the clock changes.
    fs::write(&own, chain(-DAY, 3)).unwrap();
    cluster.wait_until_ready();
}

#[test]
fn an_expired_certificate_can_be_renewed_one_file_after_the_other() {
    for is_for_peers in [true, false] {
        let mut cluster = Cluster::formatted(1);
        let [root_key, old_key, new_key] = [(); 3].map(|()| KeyPair::generate().unwrap());
        let root = parameters("root", -DAY, DAY);
        let authority = cluster.directory.file("ca", root.self_signed(&root_key).unwrap().pem().as_bytes());
        let by_root = Issuer::new(root, &root_key);
        let leaf =
            |key: &KeyPair, ends| parameters("node", -DAY, ends).signed_by(key, &by_root).unwrap().pem();
        let own = cluster.directory.file("own", leaf(&old_key, -60).as_bytes());
        let key = cluster.directory.file("key", old_key.serialize_pem().as_bytes());
        match is_for_peers {
            true => {
                serve(&mut cluster, 0, &["--peer-ca", &authority, "--peer-cert", &own, "--peer-key", &key])
            }
            false => serve(&mut cluster, 0, &["--tls-cert", &own, "--tls-key", &key]),
        }
        wait_for_cause(&cluster, &own, "expired");
        fs::write(&own, leaf(&new_key, DAY)).unwrap();
        wait_for_cause(&cluster, &own, "cannot be used with its key");
        fs::write(&key, new_key.serialize_pem()).unwrap();
        cluster.wait_until_ready();
    }
}

#[test]
fn a_certificate_for_clients_that_expires_allows_no_restart_and_blocks_no_reload() {
    let mut cluster = Cluster::formatted(1);
    let key = KeyPair::generate().unwrap();
    let text = |ends| parameters("node", -DAY, ends).self_signed(&key).unwrap().pem() + &key.serialize_pem();
    let own = cluster.directory.file("own", text(DAY).as_bytes());
    serve(&mut cluster, 0, &["--tls-cert", &own, "--tls-key", &own]);
    cluster.wait_until_ready();
    fs::write(&own, text(-60)).unwrap();
    cluster.wait_for_log(0, "were reloaded");
    super::wait_for_route(&cluster, 0, "/stoppable", "replace the expired certificate");
}
