//! What the kernels are given about the network: its settings, and the faults that a plan places at requests.

use crate::Cluster;
use crate::kernel::NetworkSettings;
use seedfast_harness::sampler::SECOND;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::{Nanos, ProgramFault, RequestDeviation, RequestFault, RequestPlace, Schedule};

const LONGEST_HOLD: Nanos = 366 * 86_400 * SECOND;

pub(crate) fn request_faults(schedule: &Schedule) -> Result<Vec<(RequestFault, RequestPlace)>, String> {
    let mut faults = Vec::new();
    for timed in &schedule.faults {
        let Some(&ProgramFault::Request(RequestDeviation { fault, place, .. })) = timed.fault.program()
        else {
            continue;
        };
        if place.caller.max(place.server) >= schedule.nodes {
            return Err("a fault at a request names a node that the cluster lacks: explore it again".into());
        }
        if matches!(fault, RequestFault::HeldReply(hold) if hold > LONGEST_HOLD) {
            return Err("a reply is held for more than a year: give it a shorter time".into());
        }
        faults.push((fault, place));
    }
    Ok(faults)
}

impl Cluster {
    /// Confines loopback addresses to their host, as on Linux.
    ///
    /// By default, so that programs written for one machine work, a socket that is bound to `127.0.0.1` is reachable
    /// from other hosts, and a loopback port leads to the one host that uses it.
    pub fn strict_loopback(mut self) -> Self {
        self.network.has_strict_loopback = true;
        self.changed()
    }

    pub(crate) fn network_settings(&self, split_percent: u64) -> NetworkSettings {
        NetworkSettings {
            reorders: self.faults.families.contains(&FaultFamily::Messages),
            split_percent,
            ..self.network
        }
    }
}
