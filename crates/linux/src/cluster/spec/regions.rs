//! Groups of nodes with a latency between them. They belong to the cluster and not to a plan, so no fault, heal or
//! shrinking changes them.

use crate::cluster::plan::nanos;
use crate::cluster::{Cluster, strings};
use seedfast_sim::Nanos;
use std::collections::BTreeMap;
use std::time::Duration;

/// More than any link on Earth or over a satellite has, so that a wrong unit is noticed.
const LONGEST_LATENCY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct RegionSettings {
    /// The programs and hosts of each region.
    members: BTreeMap<String, Vec<String>>,
    latencies: Vec<([String; 2], Duration)>,
}

impl RegionSettings {
    fn between(&self, one: &str, other: &str) -> Option<Duration> {
        let found = self.latencies.iter().find(|(ends, _)| *ends == [one, other] || *ends == [other, one]);
        found.map(|(_, latency)| *latency)
    }

    pub(crate) fn check_latencies(&self) -> Result<(), String> {
        for ([one, other], latency) in &self.latencies {
            if let Some(name) = [one, other].into_iter().find(|name| !self.members.contains_key(*name)) {
                return Err(format!(
                    "a latency names `{name}`, which is no region: add that region with its hosts"
                ));
            }
            let subject = format!("the latency between `{one}` and `{other}`");
            if *latency > LONGEST_LATENCY {
                return Err(format!(
                    "{subject} is {latency:?}: give the one-way time, up to {LONGEST_LATENCY:?}"
                ));
            }
            if self.between(one, other) != Some(*latency) {
                return Err(format!("{subject} has two values: give one, which applies in both directions"));
            }
        }
        Ok(())
    }
}

impl Cluster {
    /// Puts programs or hosts into a region. Each pair of regions needs a [`latency`](Self::latency). A host in no region
    /// is close to all others.
    pub fn region(
        mut self,
        name: impl Into<String>,
        hosts: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        self.regions.members.entry(name.into()).or_default().extend(strings(hosts));
        self.changed()
    }

    /// Adds a time to every message between two [regions](Self::region), in both directions and throughout each run. If
    /// they are the same, it applies between the hosts of that region.
    pub fn latency(mut self, one: impl Into<String>, other: impl Into<String>, one_way: Duration) -> Self {
        self.regions.latencies.push(([one.into(), other.into()], one_way));
        self.changed()
    }

    /// Returns the region of each node that has one.
    pub(crate) fn regions_of_nodes(&self) -> Result<BTreeMap<u8, &str>, String> {
        let mut regions = BTreeMap::new();
        for (region, members) in &self.regions.members {
            if members.is_empty() {
                return Err(format!("the region `{region}` is empty: name its programs or hosts"));
            }
            let hosts = self.fault_surface().hosts;
            for member in members {
                let named =
                    hosts.iter().zip(0..).filter(|(host, _)| host.name == *member || host.program == member);
                if named.clone().next().is_none() {
                    return Err(format!(
                        "the region `{region}` cannot contain `{member}`: name a program or a host"
                    ));
                }
                for (host, node) in named {
                    if let Some(other) = regions.insert(node, region.as_str()).filter(|other| other != region)
                    {
                        let host = &host.name;
                        return Err(format!(
                            "`{host}` is in the regions `{other}` and `{region}`: remove it from one"
                        ));
                    }
                }
            }
        }
        Ok(regions)
    }

    /// Returns the latency that regions add to each link, by its sender and its receiver.
    pub(crate) fn link_latencies(&self) -> Result<BTreeMap<(u8, u8), Nanos>, String> {
        let regions = self.regions_of_nodes()?;
        self.regions.check_latencies()?;
        let mut links = BTreeMap::new();
        for (from, one) in &regions {
            for (to, other) in &regions {
                match self.regions.between(one, other) {
                    Some(latency) => _ = links.insert((*from, *to), nanos(latency)),
                    None if one == other => {}
                    None => {
                        return Err(format!(
                            "the regions `{one}` and `{other}` need a `latency` between them"
                        ));
                    }
                }
            }
        }
        Ok(links)
    }
}
