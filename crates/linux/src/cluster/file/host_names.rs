//! The keys of a program for names in the network.

use super::values::{ParseResult, TomlEntry};
use crate::Cluster;

/// Applies these keys to the program that was added last.
pub(super) fn apply(mut cluster: Cluster, program: TomlEntry<'_>) -> ParseResult<Cluster> {
    for alias in program.get("aliases").into_iter().flat_map(TomlEntry::elements) {
        cluster = cluster.alias(alias.text()?);
    }
    if let Some(name) = program.get("hostname") {
        cluster = cluster.hostname(name.text()?);
        cluster.last().check_host_name().map_err(|why| name.mistake(why))?;
    }
    for host in
        program.get("extra_hosts").map_or(Ok(Vec::new()), |hosts| hosts.entries("{ api = \"10.0.0.1\" }"))?
    {
        cluster =
            cluster.extra_host(host.key, host.text()?.parse().map_err(|_| host.needs("an IP address"))?);
    }
    Ok(cluster)
}
