//! Decides which cluster a client was given, so that it never uses a node of another one that has taken over an address.
//!
//! A name decides that exactly. A list of addresses does not, because it may leave nodes out or lead through a proxy.
//! So before its first request the client asks the listed nodes, and then keeps to the cluster that fits best.

use super::connection::{NodeDialer, SurveyReply};
use super::socket::ClientRuntime;
use crate::stack::book::ClusterBook;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::member_at;
use seedfast_boundary::{ClusterId, Instant, NodeId};
use seedfast_runtime::cluster::{Cluster, ClusterMember};
use seedfast_runtime::identity::latest_generation;

#[derive(Clone)]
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

/// Returns the fit of a cluster whose nodes change. A list of any age fits, so former nodes and addresses count.
fn fit_book(list: &Cluster, reply: &SurveyReply, book: &ClusterBook) -> ListFit {
    let stated = |listed: &ClusterMember| {
        let known =
            book.entries.get(&listed.node)?.addresses().filter_map(|address| member_at(listed.node, address));
        known.max_by_key(|known| known.clients == listed.clients)
    };
    let nodes = Cluster { replicas: list.replicas.iter().filter_map(stated).collect() };
    // A listed spare may not have run yet. One equal address proves nothing, because that is the one a stranger took.
    if nodes.replicas.len() > 1 && fit(&nodes, reply.expected, list) == ListFit::Equal {
        return ListFit::Equal;
    }
    fit(list, reply.expected, &nodes)
}

fn rate(list: &Cluster, reply: &SurveyReply) -> ListFit {
    let fit = match &reply.found.book {
        Some(book) => fit_book(list, reply, book),
        None => fit(list, reply.expected, &reply.found.founders),
    };
    // Another node counts only if it is the successor at that address.
    if reply.node == reply.expected || fit == ListFit::Equal { fit } else { ListFit::Foreign }
}

/// Returns the cluster that the replies of some of the `listed` nodes show, and whether further ones can be skipped.
fn choose<C: Copy + Eq>(replies: &[(C, ListFit)], listed: usize) -> Option<(C, bool)> {
    let candidates = || replies.iter().filter(|(_, fit)| *fit != ListFit::Foreign);
    let rank = |&(cluster, fit): &(C, ListFit)| {
        (fit == ListFit::Equal, candidates().filter(|other| other.0 == cluster).count())
    };
    let best = candidates().max_by_key(|reply| (rank(reply), reply.1))?;
    let is_tied = candidates().any(|other| other.0 != best.0 && rank(other) == rank(best));
    let fits = best.1 != ListFit::Contradicting;
    let has_majority = rank(best).1 > listed / 2;
    (!is_tied && (fits || has_majority)).then_some((best.0, fits && has_majority))
}

/// Returns the index of a reply of the installation that a list stands for, and whether further replies can be skipped.
fn choose_installation(list: &Cluster, replies: &[SurveyReply]) -> Option<(usize, bool)> {
    let all = || replies.iter().map(|reply| &reply.found);
    let rated = |reply: &SurveyReply| {
        let own = &reply.found;
        let is_rival =
            |other: &NodeIntroduction| other.cluster == own.cluster && !other.has_same_installation(own);
        // A founder that was formatted again does not count against the cluster that refuses it.
        let is_outranked =
            !own.lineage.is_formed && all().any(|other| is_rival(other) && other.lineage.is_formed);
        let first = all().position(|other| other.has_same_installation(own)).filter(|_| !is_outranked)?;
        Some((first, rate(list, reply)))
    };
    choose(&replies.iter().filter_map(rated).collect::<Vec<_>>(), list.replicas.len())
}

/// Returns a node of the installation that a list stands for, given all of its nodes that have responded.
pub(crate) fn listed_cluster<'a>(list: &Cluster, replies: &'a [SurveyReply]) -> Option<&'a NodeIntroduction> {
    choose_installation(list, replies).map(|(chosen, _)| &replies[chosen].found)
}

/// Returns a node of the latest generation of the installation of `first`, or why there is no such generation.
pub(crate) fn latest_node<'a>(
    first: &'a NodeIntroduction,
    others: impl Iterator<Item = &'a NodeIntroduction>,
) -> Result<&'a NodeIntroduction, String> {
    let nodes: Vec<_> =
        [first].into_iter().chain(others.filter(|other| other.has_same_installation(first))).collect();
    let lineages: Vec<_> = nodes.iter().map(|node| &node.lineage).collect();
    Ok(latest_generation(&lineages)?.map_or(first, |index| nodes[index]))
}

impl ExpectedCluster {
    /// Whether a node belongs to the client's cluster. A list has to be [resolved](identify) first.
    pub(super) fn admit(&mut self, found: &NodeIntroduction) -> bool {
        match self {
            ExpectedCluster::Any => {
                *self = ExpectedCluster::Known(found.cluster);
                true
            }
            ExpectedCluster::Known(cluster) => *cluster == found.cluster,
            ExpectedCluster::Named(name) => found.name.as_ref() == Some(name),
            ExpectedCluster::Listed(_) => false,
        }
    }
}

/// Asks the other listed nodes after the first has replied, and returns one of the cluster and the generation that
/// the list means, or why that cannot be decided.
pub(super) async fn identify<T: ClientRuntime>(
    list: &Cluster,
    first: &SurveyReply,
    dialer: &NodeDialer<T>,
    deadline: Instant,
) -> Result<NodeIntroduction, String> {
    // The request needs the other half.
    let deadline = deadline - deadline.since(dialer.runtime.now()).over(2);
    let others = list
        .replicas
        .iter()
        .filter(|member| member.node != first.expected)
        .map(|member| (member.node, member.clients.to_string()))
        .collect();
    let mut replies = vec![first.clone()];
    let is_decided = |reply| {
        replies.push(reply);
        // After a restore, any further node may be of a successor or a rival.
        let is_settled = replies
            .iter()
            .all(|reply| reply.found.lineage.generation.is_none() && reply.found.obstacle.is_none());
        is_settled && matches!(choose_installation(list, &replies), Some((_, true)))
    };
    dialer.survey(others, deadline, is_decided).await;
    let chosen = listed_cluster(list, &replies).ok_or_else(|| {
        format!("it seems to belong to {}: correct the list, or give the cluster's name", first.found)
    })?;
    latest_node(chosen, replies.iter().map(|reply| &reply.found)).cloned()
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
    fn a_list_may_have_former_nodes_former_addresses_and_future_spares() {
        let found = NodeIntroduction::decode(include_bytes!("../../tests/fixtures/introduction-1")).unwrap();
        let reply = SurveyReply { expected: NodeId(0), node: NodeId(0), found };
        let fits = ["0=a:7300,2=c:7300", "0=a:7300,1=b:7300,9=z:1", "0=a:7300,9=z:1", "0=a:7300,2=z:1"]
            .map(|list| rate(&list.parse().unwrap(), &reply));
        assert_eq!(fits, [Equal, Equal, Foreign, Contradicting]);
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
