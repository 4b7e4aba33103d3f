//! Decides which cluster a client or a command was given, so that it never uses a node of another one.
//!
//! Before its first request it asks the listed nodes, and passes their introductions to [the rule](choose_cluster) that
//! the store's client follows too. Addresses never decide between two clusters. They only show whether a minority that
//! responds alone can stand for the list.

use super::connection::{NodeDialer, SurveyReply};
use super::socket::ClientRuntime;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::member_at;
use seedfast_boundary::{Duration, Instant, PeerSet};
use seedfast_runtime::cluster::{Cluster, ClusterMember};
use seedfast_runtime::identity::{ChoiceRefusal, RestoreIntent, SurveyedNode, choose_cluster, is_settled};

/// What the user has stated about a cluster.
#[derive(Clone)]
pub struct ExpectedCluster {
    /// The listed addresses for clients.
    addresses: Vec<String>,
    /// The same nodes with their ids, if the user has written those.
    list: Option<Cluster>,
    name: Option<String>,
}

impl ExpectedCluster {
    pub(crate) fn listed(list: Cluster) -> Self {
        ExpectedCluster { list: Some(list.clone()), ..ExpectedCluster::at_defaults(&list) }
    }

    /// Expects a cluster at the addresses that apply without a list. It may have other nodes than those.
    pub(crate) fn at_defaults(defaults: &Cluster) -> Self {
        ExpectedCluster::at_addresses(defaults.replicas.iter().map(|node| node.clients.to_string()).collect())
    }

    /// Expects a cluster at these addresses for clients, whose ids are unknown.
    pub fn at_addresses(addresses: Vec<String>) -> Self {
        ExpectedCluster { addresses, list: None, name: None }
    }

    /// Expects what `--cluster` and `--name` state. The command asks the nodes of `asked`, also without the first flag.
    pub fn of_flags(given: Option<&Cluster>, asked: &Cluster, name: Option<&str>) -> Self {
        ExpectedCluster { list: given.cloned(), ..ExpectedCluster::at_defaults(asked) }.with_name(name)
    }

    /// Also expects the cluster to have this name, if there is one.
    pub fn with_name(self, name: Option<&str>) -> Self {
        ExpectedCluster { name: name.map(str::to_owned), ..self }
    }

    pub(super) fn accepts_name(&self, found: &NodeIntroduction) -> bool {
        self.name.is_none() || found.name == self.name
    }

    /// Returns a reply of the chosen cluster and generation, after the [further members](Self::further_members) were asked.
    pub fn choose<'a>(&self, replies: &'a [SurveyReply]) -> Result<&'a SurveyReply, ChoiceRefusal> {
        let with_members = |reply: &'a SurveyReply| SurveyedNode {
            members: Some(reply.found.servers()),
            ..self.surveyed(reply)
        };
        let nodes: Vec<_> = replies.iter().map(with_members).collect();
        choose_cluster(&nodes, self.length(replies)).map(|chosen| &replies[chosen])
    }

    /// Returns the members that have to be asked too, because the choice depends on which generation has a majority.
    pub fn further_members(&self, replies: &[SurveyReply]) -> Vec<ClusterMember> {
        let nodes: Vec<_> = replies.iter().map(|reply| self.surveyed(reply)).collect();
        let Err(ChoiceRefusal::UnknownIntent(..)) = choose_cluster(&nodes, self.length(replies)) else {
            return Vec::new();
        };
        let mut further: Vec<ClusterMember> = Vec::new();
        for member in replies.iter().flat_map(|reply| reply.found.addresses(reply.found.servers())) {
            let address = member.clients.to_string();
            if replies.iter().all(|reply| reply.address != address)
                && further.iter().all(|known| known.clients != member.clients)
            {
                further.push(member);
            }
        }
        further
    }

    /// Asks the other listed nodes after the first has replied, and returns one of the chosen cluster and generation.
    pub(super) async fn identify<T: ClientRuntime>(
        &self,
        first: &SurveyReply,
        dialer: &NodeDialer<T>,
        deadline: Instant,
    ) -> Result<NodeIntroduction, ChoiceRefusal> {
        // The request needs the other half.
        let halfway = || deadline - deadline.since(dialer.runtime.now()).over(2);
        let others = self.addresses.iter().filter(|address| **address != first.address).cloned().collect();
        let mut replies = vec![first.clone()];
        let is_enough = |reply| {
            replies.push(reply);
            let nodes: Vec<_> = replies.iter().map(|reply| self.surveyed(reply)).collect();
            is_settled(&nodes, self.length(&replies))
        };
        dialer.survey(others, halfway(), T::SURVEY_GRACE, is_enough).await;
        let further =
            self.further_members(&replies).iter().map(|member| member.clients.to_string()).collect();
        let collect = |reply| {
            replies.push(reply);
            false
        };
        dialer.survey(further, halfway(), Duration::ZERO, collect).await;
        self.choose(&replies).map(|chosen| chosen.found.clone())
    }

    /// Returns the number of listed nodes that could respond.
    fn length(&self, replies: &[SurveyReply]) -> usize {
        let internal =
            replies.iter().map(|reply| reply.found.internal).reduce(PeerSet::and).unwrap_or_default();
        // A node that serves no clients responds only to a backup.
        let mute = internal.and_not(replies.iter().map(|reply| reply.node).collect());
        self.list.as_ref().map_or(self.addresses.len(), |list| list.voters().and_not(mute).len())
    }

    fn surveyed<'a>(&self, reply: &'a SurveyReply) -> SurveyedNode<'a> {
        let SurveyReply { address, node, found } = reply;
        let mut entries = self.list.iter().flat_map(|list| &list.replicas);
        let entry = entries.find(|entry| entry.clients.to_string() == *address);
        // A rehearsal has the name of its original.
        let is_named = self.name.is_some() && !is_separate(found);
        // A node with another id counts only if it is the successor at that address.
        let has_other_id =
            !is_named && entry.is_some_and(|entry| entry.node != *node && !has_address(found, entry));
        let confirms_list = if is_named {
            Some(true)
        } else {
            self.list.as_ref().zip(entry).and_then(|(list, entry)| confirms_list(found, list, entry))
        };
        SurveyedNode {
            address,
            cluster: Some(found.cluster),
            name: found.name.as_deref(),
            lineage: &found.lineage,
            is_listed: self.addresses.contains(address) && self.accepts_name(found) && !has_other_id,
            confirms_list,
            running: found.obstacle.is_none().then_some(*node),
            members: None,
        }
    }
}

fn is_separate(found: &NodeIntroduction) -> bool {
    found.lineage.intent() == Some(&RestoreIntent::Separate)
}

/// Whether the cluster of `found` has this node at this address. A list of any age is valid, so former addresses count,
/// except in a separate installation: it has inherited those from its original.
fn has_address(found: &NodeIntroduction, listed: &ClusterMember) -> bool {
    let is_equal = |member: &ClusterMember| member.node == listed.node && member.clients == listed.clients;
    match &found.book {
        None => found.founders.replicas.iter().any(is_equal),
        Some(book) if is_separate(found) => found.addresses(book.members).iter().any(is_equal),
        Some(book) => book.entries.get(&listed.node).is_some_and(|entry| {
            entry
                .addresses()
                .filter_map(|address| member_at(listed.node, address))
                .any(|member| is_equal(&member))
        }),
    }
}

/// Returns whether `list` describes the cluster of `found`, which has responded at the address of `entry`.
fn confirms_list(found: &NodeIntroduction, list: &Cluster, entry: &ClusterMember) -> Option<bool> {
    let known =
        found.book.as_ref().map_or(found.founders.voters(), |book| book.entries.keys().copied().collect());
    // A listed spare may not have run yet, but the ids that a rehearsal lacks are probably those of its original.
    let comparable = if is_separate(found) { list.voters() } else { list.voters().and(known) };
    let equal = list.replicas.iter().filter(|listed| has_address(found, listed)).count();
    // One equal address proves nothing, because that is the one which a stranger has taken.
    if equal == list.replicas.len() || equal > 1.max(comparable.len() / 2) {
        return Some(true);
    }
    // If the client reaches the node under another address than its own, as through a proxy, only the ids can differ.
    (has_address(found, entry) || !list.voters().and_not(known).is_empty()).then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::NodeId;
    use seedfast_runtime::identity::PlannedRestore;

    fn node_0() -> NodeIntroduction {
        let found =
            NodeIntroduction::decode(include_bytes!("../../../../protocol/tests/fixtures/introduction-1"))
                .unwrap();
        NodeIntroduction { internal: PeerSet::EMPTY, ..found }
    }

    /// Whether a client uses this node 0 while only the first address of the list responds.
    fn is_used_alone(found: &NodeIntroduction, list: &str, name: Option<&str>) -> bool {
        let expected = ExpectedCluster {
            name: name.map(str::to_owned),
            ..ExpectedCluster::listed(list.parse().unwrap())
        };
        let reply =
            SurveyReply { address: expected.addresses[0].clone(), node: NodeId(0), found: found.clone() };
        expected.choose(&[reply]).is_ok()
    }

    #[test]
    fn a_list_may_have_former_nodes_former_addresses_future_spares_and_proxies() {
        for (list, is_used) in [
            ("0=a:7300", true),
            ("0=a:7300,2=c:7300", true),
            ("0=a:7300,1=b:7300,7=x:1,8=y:1,9=z:1", true),
            ("0=proxy:1,1=proxy:2", true),
            ("0=proxy:1,9=proxy:2", false),
            ("0=a:7300,9=z:1", false),
            ("0=a:7300,2=z:1", false),
            ("1=a:7300", false),
        ] {
            assert_eq!(is_used_alone(&node_0(), list, None), is_used, "{list}");
        }
    }

    #[test]
    fn neither_its_former_addresses_nor_its_name_let_a_rehearsal_stand_for_a_list() {
        let original = NodeIntroduction { name: Some("live".into()), ..node_0() };
        let mut drill = original.clone();
        let members = PeerSet::first(3);
        let planned = PlannedRestore {
            name: "drill".into(),
            intent: RestoreIntent::Separate,
            time: 1,
            source: 0,
            members,
        };
        drill.lineage.generation = Some(original.lineage.plan_restore(planned).unwrap());
        let book = drill.book.as_mut().unwrap();
        book.members = members;
        for (NodeId(node), entry) in &mut book.entries {
            entry.move_to(&format!("drill{node}:7300"), 9);
        }
        for name in [None, Some("live")] {
            for (list, is_used) in [
                ("0=drill0:7300,1=drill1:7300,2=drill2:7300", true),
                ("0=drill0:7300,1=drill1:7300", true),
                ("0=drill0:7300,1=b:7300", false),
                ("0=drill0:7300,1=b:7300,2=c:7300", false),
                ("0=proxy:1,1=proxy:2,2=proxy:3", false),
            ] {
                assert_eq!(is_used_alone(&drill, list, name), is_used, "{list}");
            }
        }
        assert!(is_used_alone(&original, "0=a:7300,2=z:1", Some("live")));
        assert!(!is_used_alone(&original, "0=a:7300", Some("other")));
    }
}
