//! Decides which cluster a client was given, so that it never uses a node of another one that has taken over an address.
//!
//! A name decides that exactly. A list of addresses does not, because it may leave nodes out or lead through a proxy.
//! So before its first request the client asks the listed nodes, and then keeps to the cluster that fits best.

use super::connection::{ConnectFailure, NodeConnection};
use crate::serve::introduction::NodeIntroduction;
use seedfast_boundary::{ClusterId, NodeId};
use seedfast_node::__private::access::Access;
use seedfast_node::__private::cluster::{Cluster, ClusterMember};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

pub(super) enum ExpectedCluster {
    /// No list was given, so the first node decides.
    Any,
    Listed(Cluster),
    Named(String),
    Known(ClusterId),
}

/// How the members that a node states agree with the client's list, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ListFit {
    /// A listed node is no member.
    Foreign,
    /// The node itself has its listed address, and another member does not.
    Contradicting,
    /// The client reaches the node under another address than its own, so addresses prove nothing.
    Translated,
    Equal,
}

fn fit(list: &Cluster, node: NodeId, members: &Cluster) -> ListFit {
    let agrees =
        |listed: &ClusterMember| members.replica(listed.node).is_ok_and(|own| own.clients == listed.clients);
    let lacks_node = list.replicas.iter().any(|listed| members.replica(listed.node).is_err());
    if list.replicas.iter().all(agrees) {
        ListFit::Equal
    } else if lacks_node {
        ListFit::Foreign
    } else if list.replica(node).is_ok_and(agrees) {
        ListFit::Contradicting
    } else {
        ListFit::Translated
    }
}

/// Returns the cluster that the replies of some of the `listed` nodes show, and whether further ones can be skipped.
fn choose(replies: &[(ClusterId, ListFit)], listed: usize) -> Option<(ClusterId, bool)> {
    let candidates = || replies.iter().filter(|(_, fit)| *fit != ListFit::Foreign);
    let rank = |&(cluster, fit): &(ClusterId, ListFit)| {
        (fit == ListFit::Equal, candidates().filter(|other| other.0 == cluster).count())
    };
    let best = candidates().max_by_key(|reply| (rank(reply), reply.1))?;
    let is_tied = candidates().any(|other| other.0 != best.0 && rank(other) == rank(best));
    let fits = best.1 != ListFit::Contradicting;
    let has_majority = rank(best).1 > listed / 2;
    (!is_tied && (fits || has_majority)).then_some((best.0, fits && has_majority))
}

/// Returns the cluster that a list stands for, given all of its nodes that have responded.
pub(crate) fn listed_cluster<'a>(
    list: &Cluster,
    found: impl Iterator<Item = (NodeId, &'a NodeIntroduction)>,
) -> Option<ClusterId> {
    let replies: Vec<_> =
        found.map(|(node, found)| (found.cluster, fit(list, node, &found.members))).collect();
    choose(&replies, list.replicas.len()).map(|(cluster, _)| cluster)
}

impl ExpectedCluster {
    /// Checks the node at the other end of a new connection.
    pub(super) fn admit(
        &mut self,
        node: NodeId,
        found: &NodeIntroduction,
        access: &Access,
        protocol: &str,
        deadline: Instant,
    ) -> Result<(), ConnectFailure> {
        let name = found.name.as_ref().map(|name| format!("`{name}`, ")).unwrap_or_default();
        let other = format!("another cluster ({name}{})", found.members);
        let expected = match self {
            ExpectedCluster::Any => Some(found.cluster),
            ExpectedCluster::Known(cluster) => Some(*cluster),
            ExpectedCluster::Named(name) => (found.name.as_ref() == Some(name)).then_some(found.cluster),
            ExpectedCluster::Listed(list) => {
                // More nodes may respond at the next attempt.
                let unclear =
                    format!("it seems to belong to {other}: correct the list, or give the cluster's name");
                Some(
                    survey(list, node, found, access, protocol, deadline)
                        .ok_or(ConnectFailure::Unreachable(unclear))?,
                )
            }
        };
        if let Some(cluster) = expected.filter(|_| !matches!(self, ExpectedCluster::Named(_))) {
            *self = ExpectedCluster::Known(cluster);
        }
        if expected != Some(found.cluster) {
            return Err(ConnectFailure::Rejected(format!("it belongs to {other}: check the address")));
        }
        Ok(())
    }
}

/// Asks the other listed nodes at once, so that one which hangs delays nothing while a majority responds.
fn survey(
    list: &Cluster,
    first: NodeId,
    found: &NodeIntroduction,
    access: &Access,
    protocol: &str,
    deadline: Instant,
) -> Option<ClusterId> {
    // The request needs the other half.
    let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
    let (sender, receiver) = mpsc::channel();
    for member in list.replicas.iter().filter(|member| member.node != first).cloned() {
        let (sender, access, protocol) = (sender.clone(), access.clone(), protocol.to_owned());
        // Without a thread, the node counts as unreachable.
        let _ = thread::Builder::new().spawn(move || {
            let opened =
                NodeConnection::open(&access, &member.clients.to_string(), &protocol, member.node, deadline);
            if let Ok((_, Some(introduction))) = opened {
                let _ = sender.send((member.node, introduction));
            }
        });
    }
    drop(sender);
    let mut replies = vec![(found.cluster, fit(list, first, &found.members))];
    while !matches!(choose(&replies, list.replicas.len()), Some((_, true)))
        && let Ok((node, reply)) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        replies.push((reply.cluster, fit(list, node, &reply.members)));
    }
    choose(&replies, list.replicas.len()).map(|(cluster, _)| cluster)
}

#[cfg(test)]
mod tests {
    use super::ListFit::{Contradicting, Equal, Foreign, Translated};
    use super::*;

    #[test]
    fn a_list_may_leave_nodes_out_or_translate_addresses() {
        let members = "0=a:1,1=b:1".parse().unwrap();
        let fits = ["0=a:1", "0=proxy:1,1=proxy:2", "0=a:1,1=c:1", "0=proxy:1,2=proxy:3"]
            .map(|list| fit(&list.parse().unwrap(), NodeId(0), &members));
        assert_eq!(fits, [Equal, Translated, Contradicting, Foreign]);
    }

    #[test]
    fn equal_addresses_decide_before_the_number_of_nodes() {
        let (ours, other) = (ClusterId(1), ClusterId(2));
        for (replies, expected) in [
            (&[(ours, Translated)][..], Some((ours, false))),
            (&[(other, Contradicting)], None),
            (&[(other, Foreign), (other, Foreign)], None),
            (&[(other, Translated), (ours, Contradicting), (ours, Contradicting)], Some((ours, false))),
            (&[(other, Equal), (ours, Equal)], None),
            (&[(other, Equal), (ours, Equal), (ours, Equal)], Some((ours, true))),
            (&[(other, Contradicting), (other, Contradicting), (ours, Equal)], Some((ours, false))),
            (&[(ours, Contradicting), (ours, Contradicting)], Some((ours, false))),
        ] {
            assert_eq!(choose(replies, 3), expected, "{replies:?}");
        }
    }
}
