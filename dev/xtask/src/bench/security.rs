//! What authentication and encryption cost, at 64 clients with a connection each.
//!
//! - `kv.security.put_per_s.MODE`: puts per second, where `MODE` is `plain`, `secret` (the peers' shared secret),
//!   `peer_tls`, or `tls` (for peers and clients)
//! - `kv.security.ratio.MODE`: that over `plain` in the same round, because the machine's speed varies between rounds
//!
//! The load runs on the same machine, so `tls` includes the cost of TLS in the clients.

use super::clusters::Kv;
use super::figures::Figures;
use super::service::{Programs, puts};
use crate::{TaskResult, shell};
use std::collections::BTreeMap;
use std::path::Path;

/// The first part of the names of these figures.
pub(super) const FIGURES: &str = "kv.security";

/// Measures each mode twice, after a run that does not count. The second pass is in reverse order, which cancels a drift.
pub(super) fn measure(programs: &Programs, kv: &mut Kv, place: &Path, figures: &mut Figures) -> TaskResult {
    create_credentials(place)?;
    let [authority, certificate, key, secret] =
        ["ca.pem", "own.pem", "own.key", "secret"].map(|name| place.join(name).display().to_string());
    let peer_tls = ["--peer-ca", &authority, "--peer-cert", &certificate, "--peer-key", &key];
    let tls = [&peer_tls[..], &["--tls-cert", &certificate, "--tls-key", &key]].concat();
    let modes: [(&str, &[&str], &[&str]); 4] = [
        ("secret", &["--peer-secret-file", &secret], &[]),
        ("plain", &[], &[]),
        ("tls", &tls, &["--ca", &authority]),
        ("peer_tls", &peer_tls, &[]),
    ];
    kv.start(&[])?;
    puts(programs, &kv.leader()?, "resp", 64, 64, &[])?;
    kv.stop();
    let mut rates = BTreeMap::new();
    for &(mode, server, load) in modes.iter().chain(modes.iter().rev()) {
        kv.trust((!load.is_empty()).then_some(Path::new(&authority)))?;
        kv.start(server)?;
        *rates.entry(mode).or_insert(0.0) +=
            puts(programs, &kv.leader()?, "resp", 64, 64, load)?["per_s"] / 2.0;
        kv.stop();
    }
    kv.trust(None)?;
    let plain = rates["plain"];
    for (mode, rate) in rates {
        figures.add(&format!("{FIGURES}.put_per_s.{mode}"), rate);
        figures.add(&format!("{FIGURES}.ratio.{mode}"), rate / plain);
    }
    Ok(())
}

/// Creates an authority, one certificate for all replicas, and a secret.
fn create_credentials(place: &Path) -> TaskResult {
    let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1";
    let signed =
        "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    for line in [
        format!("{new} -subj /CN=authority -keyout ca.key -out ca.pem"),
        format!("{new} -subj /CN=replica -keyout own.key -out own.pem {signed}"),
        "rand -hex -out secret 32".to_owned(),
    ] {
        shell::text(shell::command("openssl").args(line.split(' ')).current_dir(place))?;
    }
    Ok(())
}
