//! The table `[regions]`.

use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry};
use crate::Cluster;

const EXAMPLE: &str = "{ hosts = [\"db-0\"], latency = { us = \"40ms\" } }";

pub(super) fn add_all(mut cluster: Cluster, table: TomlEntry<'_>) -> ParseResult<Cluster> {
    let regions = table.entries("[regions]")?;
    for region in &regions {
        region.fields(EXAMPLE, &keys_of("region"))?;
        let hosts = region.get("hosts").ok_or_else(|| region.needs(&format!("`hosts`, as in {EXAMPLE}")))?;
        let names = hosts.elements().into_iter().map(TomlEntry::text).collect::<ParseResult<Vec<_>>>()?;
        cluster = cluster.region(region.key, names);
        cluster.regions_of_nodes().map_err(|why| hosts.mistake(why))?;
    }
    for region in &regions {
        let Some(latencies) = region.get("latency") else { continue };
        for other in latencies.entries("{ us = \"40ms\" }")? {
            cluster = cluster.latency(region.key, other.key, other.duration()?);
            cluster.regions.check_latencies().map_err(|why| other.mistake(why))?;
        }
    }
    cluster.link_latencies().map_err(|why| table.mistake(why))?;
    Ok(cluster)
}
