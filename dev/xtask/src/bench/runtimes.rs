//! Synced puts a second on the portable runtime, on `io_uring` and on etcd, one after the other.
//!
//! `kv.runtimes.SERVER.N` is the figure for N clients, and `kv.runtimes.over_SERVER.N` that of `portable` divided by it.

use super::clusters::{Etcd, Kv};
use super::figures::Figures;
use super::service::{Programs, puts};
use crate::TaskResult;

pub(super) const FIGURES: &str = "kv.runtimes";
/// The number of clients of each load, and of the connections that they use.
const LOADS: [(u64, u64); 3] = [(1, 1), (64, 64), (1000, 16)];

pub(super) fn measure(
    programs: &Programs,
    kv: &mut Kv,
    etcd: Option<&Etcd>,
    figures: &mut Figures,
) -> TaskResult {
    let mut run_loads = |server: &str, leader: String, protocol: &str| -> TaskResult {
        for (clients, connections) in LOADS {
            let measured = puts(programs, &leader, protocol, clients, connections, &[])?;
            figures.add(&format!("{FIGURES}.{server}.{clients}"), measured["per_s"]);
            figures.add(&format!("{FIGURES}.{server}.errors.{clients}"), measured["errors"]);
        }
        Ok(())
    };
    for flags in [&["--runtime=portable"][..], &[]] {
        kv.start(flags)?;
        let runtime = kv.runtime()?;
        // Where `io_uring` is refused, this measures the portable runtime twice.
        run_loads(&runtime, kv.leader()?, "resp")?;
        kv.stop();
    }
    etcd.map_or(Ok(()), |etcd| run_loads("etcd", etcd.leader()?, "etcd"))
}

pub(super) fn compare(figures: &mut Figures) {
    for (clients, _) in LOADS {
        let name = |server: &str| format!("{FIGURES}.{server}.{clients}");
        figures.ratio(&name("over_io_uring"), &name("portable"), &name("io_uring"));
        figures.ratio(&name("over_etcd"), &name("portable"), &name("etcd"));
    }
}
