//! The ID of a cluster of replicas.

use crate::cluster::Cluster;
use seedfast_core::ClusterId;
use twox_hash::XxHash3_128;

/// Returns the cluster's ID, which every node computes for itmembers. It depends on the numbers of the replicas, on
/// the size of their devices (which limits the store and must be the same for all), on the number of groups,
/// on the name of a user's state machine, and on the cluster's name or, without a name, on the peer addresses.
pub(crate) fn cluster_id(
    members: &Cluster,
    name: Option<&str>,
    size: u64,
    groups: u8,
    machine: Option<&str>,
) -> ClusterId {
    hashed(members, 2, name, size, groups, machine)
}

/// Returns the ID that release 0.1.0 gave the cluster.
pub(crate) fn legacy_id(members: &Cluster, name: Option<&str>, size: u64) -> ClusterId {
    hashed(members, 1, name, size, 1, None)
}

fn hashed(
    members: &Cluster,
    rule: u8,
    name: Option<&str>,
    size: u64,
    groups: u8,
    machine: Option<&str>,
) -> ClusterId {
    let numbers: Vec<String> = members.replicas.iter().map(|replica| replica.node.0.to_string()).collect();
    let what = match name {
        Some(name) => format!("name {name}\nnodes {}\nsize {size}\n", numbers.join(",")),
        None => format!("peers {}\nsize {size}\n", members.peers()),
    };
    let groups = if groups > 1 { format!("groups {groups}\n") } else { String::new() };
    let machine = machine.map(|machine| format!("machine {machine}\n")).unwrap_or_default();
    ClusterId(XxHash3_128::oneshot(format!("seedfast-kv cluster {rule}\n{what}{groups}{machine}").as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_cluster_depends_on_its_name_or_peers_and_on_the_device_size() {
        let parse = |text: &str| text.parse::<Cluster>().expect("it is well written");
        let (here, moved) = (parse("1=a:1,2=b:1/6379"), parse("2=c:1,1=a:1"));
        assert_ne!(cluster_id(&here, None, 1, 1, None), cluster_id(&moved, None, 1, 1, None));
        assert_ne!(cluster_id(&here, None, 1, 1, None), cluster_id(&here, None, 1, 1, Some("bank")));
        assert_ne!(cluster_id(&here, None, 1, 1, None), cluster_id(&here, None, 2, 1, None));
        assert_ne!(cluster_id(&here, None, 1, 1, None), cluster_id(&here, Some("x"), 1, 1, None));
        assert_eq!(cluster_id(&here, Some("x"), 1, 1, None), cluster_id(&moved, Some("x"), 1, 1, None));
        assert_eq!(
            cluster_id(&here, None, 1, 1, None),
            cluster_id(&parse("2=b:1,1=a:1"), None, 1, 1, None),
            "where clients are served may change"
        );
    }
}
