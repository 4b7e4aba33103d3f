//! Published crates as unmodified programs. [`holding`] lists the scenarios that must never fail, and `tests/defects.rs`
//! has those that must.

mod discovery;
pub mod stores;
mod threads;
mod tls;

use seedfast_host::prelude::*;
use stores::{Fjall, Lmdb, Okaywal, Redb, Sqlite, careful};

/// The result of a program. An error ends it, and it is restarted.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Returns a scenario for each crate, with all default faults but those that expose a known defect.
/// `dev/xtask/src/crates.rs` gives each its share of the seeds.
pub fn holding() -> Vec<Cluster> {
    // Both can tear the last commit, after which these two stores do not open.
    let untorn =
        |cluster: Cluster| cluster.without(FaultFamily::PowerLosses).without(FaultFamily::DiskErrors);
    vec![
        careful::<Sqlite>().named("sqlite"),
        careful::<Lmdb>().named("lmdb"),
        careful::<Redb>().named("redb"),
        untorn(careful::<Fjall>()).named("fjall"),
        untorn(careful::<Okaywal>()).named("okaywal"),
        tls::over_tcp().named("rustls"),
        tls::over_quic().named("quinn"),
        discovery::cluster().named("mdns-sd"),
        threads::pool().named("rayon"),
        threads::cache().named("moka"),
    ]
}
