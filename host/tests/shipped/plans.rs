//! Every plan that a cluster draws is valid.

use seedfast_core::random::mix;
use seedfast_host::prelude::*;
use seedfast_scenarios::full_stack::servers::{NODES, ShippedServers};

#[test]
fn every_drawn_plan_is_valid() {
    let servers = |count| Cluster::new().programs("server", count, || ());
    let clusters = [
        servers(1).number("ANY", 0..=u64::MAX).number("ONE", u64::MAX..=u64::MAX),
        servers(3).clients("client", 2, || ()).faults([FaultFamily::DiskDamage, FaultFamily::Crashes]),
        servers(64).warm_up(Duration::ZERO).faults_for(Duration::ZERO),
        Cluster::new().clients("client", 1, || ()),
        servers(NODES).as_nodes_of(ShippedServers, "/data/journal"),
    ];
    for (index, cluster) in clusters.iter().enumerate() {
        for seed in (0..1_000).map(mix).chain([1, 1 << 32, 1 << 63, u64::MAX]) {
            let plan = cluster.plan(seed);
            let checked = plan.schedule.check().and_then(|()| cluster.scene(&plan, seed).map(drop));
            assert_eq!(checked, Ok(()), "cluster {index}, seed {seed}");
        }
    }
}
