//! The rule by which a new client, or a tool, chooses its cluster from the nodes that have responded.
//!
//! 1. **The installation** is the one with a majority of the list. If only one responds, a minority suffices, unless
//!    there is a sign that the silent addresses belong to another.
//! 2. **The generation** is the one that replaces all others. Release 0.1.7 stored no intent, so its generation may be a
//!    successor or a rehearsal. With a majority of the list it is the choice in both cases. Otherwise it needs a majority
//!    of its members, while its ancestors lack one and so take no writes.

#[cfg(test)]
mod tests;

use super::lineage::{ClusterLineage, LineageRelation, RestoreIntent};
use crate::id::{ClusterId, NodeId, PeerSet};
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The time for which a client still waits for the other nodes once its choice [is settled](is_settled). A stale majority
/// would otherwise win whenever it responds before a node of its successor.
pub const SURVEY_GRACE: Duration = Duration::from_millis(100);

/// What a client has received from one address.
#[derive(Clone, Copy)]
pub struct SurveyedNode<'a> {
    /// The address, for messages.
    pub address: &'a str,
    /// The id of the node's cluster, if the node states one that restores preserve.
    pub cluster: Option<ClusterId>,
    /// The name of that cluster, for messages.
    pub name: Option<&'a str>,
    /// The founding and the generation of the node.
    pub lineage: &'a ClusterLineage,
    /// Whether it is a node of the client's list.
    pub is_listed: bool,
    /// Whether the list describes this node's cluster; `None` if the node states nothing that shows it.
    pub confirms_list: Option<bool>,
    /// The id of the node, unless it states that it does not run its process.
    pub running: Option<NodeId>,
    /// The members according to this node; `None` unless the client has asked all of them.
    pub members: Option<PeerSet>,
}

/// Why a client uses none of the nodes that have responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChoiceRefusal {
    /// No node responded under its listed id.
    NoListedNode,
    /// The described installation is the only one that responds, and the rest of the list seems to be of another.
    Minority(String),
    /// The described installations share the list.
    Installations(String),
    /// The two named generations are rivals.
    Rivals(String, String),
    /// The second generation descends from the first, and may have been a rehearsal. Their members may decide that.
    UnknownIntent(String, String),
}

/// Returns what `other` is to `own` for a client. Unlike a peer, it cannot rely on the id that the transport checks.
pub fn client_relation(own: &ClusterLineage, other: &ClusterLineage) -> LineageRelation {
    let is_separate = |lineage: &ClusterLineage| lineage.intent() == Some(&RestoreIntent::Separate);
    let are_apart = match (is_unstated(own), is_unstated(other)) {
        // A founder that has formed alone may have yet to meet the others.
        (false, false) => {
            own.founding().0.len().min(other.founding().0.len()) > 1
                && !own.founding().overlaps(other.founding())
        }
        (true, false) => is_separate(other),
        (false, true) => is_separate(own),
        (true, true) => false,
    };
    if own.is_formed && other.is_formed && are_apart {
        return LineageRelation::OtherInstallation;
    }
    own.relation(other)
}

/// Whether `later` descends from `earlier`, and release 0.1.7 has left open whether it replaces that. Either that release
/// has restored it, or the ancestor still runs it and states no founding.
pub fn may_replace(later: &ClusterLineage, earlier: &ClusterLineage) -> bool {
    later.is_formed
        && later.names().len() > earlier.names().len()
        && later.names().starts_with(earlier.names())
        && (later.intent().is_none() || is_unstated(earlier))
        && client_relation(earlier, later) == LineageRelation::Rival
}

fn is_unstated(lineage: &ClusterLineage) -> bool {
    lineage.founding().0.is_empty()
}

/// Returns the index of a node of the cluster that a list of `listed` addresses stands for.
///
/// # Errors
/// The responses do not decide that. More nodes may respond later.
pub fn choose_cluster(nodes: &[SurveyedNode<'_>], listed: usize) -> Result<usize, ChoiceRefusal> {
    let installation = choose_installation(nodes, listed)?;
    let own: Vec<_> =
        (0..nodes.len()).filter(|index| installation.shares_installation(&nodes[*index])).collect();
    let lineages: Vec<_> = own.iter().map(|index| nodes[*index].lineage).collect();
    let chosen = own[latest_generation(&lineages)?];
    let latest = nodes[chosen].lineage;

    let of_generation = |lineage| {
        let nodes = own.iter().map(|index| &nodes[*index]);
        nodes.filter(move |node| client_relation(lineage, node.lineage) == LineageRelation::Same)
    };
    if of_generation(latest).filter(|node| node.is_listed).count() > listed / 2 {
        return Ok(chosen);
    }
    // Members may disagree on who they are, and one view with a majority suffices for taking writes.
    let has_majority = |lineage| {
        let running: PeerSet = of_generation(lineage).filter_map(|node| node.running).collect();
        let views = of_generation(lineage).filter_map(|node| node.members);
        views.map(|members| members.and(running).len() > members.len() / 2).max()
    };
    for ancestor in lineages.iter().filter(|other| other.is_formed && may_replace(latest, other)) {
        if has_majority(latest) != Some(true) || has_majority(ancestor) != Some(false) {
            return Err(ChoiceRefusal::UnknownIntent(ancestor.quoted_name(), latest.quoted_name()));
        }
    }
    Ok(chosen)
}

/// Whether a majority of the list is of one cluster that shows no trace of a restore, so that a client need not wait for
/// nodes that hang. After a restore, any further node may be of a successor or a rival.
pub fn is_settled(nodes: &[SurveyedNode<'_>], listed: usize) -> bool {
    let has_majority = |own: &SurveyedNode<'_>| {
        let confirming = nodes.iter().filter(|node| node.is_listed && node.confirms_list != Some(false));
        confirming.filter(|node| own.shares_installation(node)).count() > listed / 2
    };
    nodes.iter().all(|node| node.lineage.generation.is_none() && node.running.is_some())
        && choose_installation(nodes, listed).is_ok_and(has_majority)
}

/// Returns a node of the chosen installation.
fn choose_installation<'a>(
    nodes: &'a [SurveyedNode<'a>],
    listed: usize,
) -> Result<&'a SurveyedNode<'a>, ChoiceRefusal> {
    let responding = || nodes.iter().filter(|node| node.is_listed);
    // A founder that was formatted again does not count against the cluster that refuses it.
    let is_void = |node: &SurveyedNode<'_>| {
        !node.lineage.is_formed
            && responding().any(|other| other.lineage.is_formed && other.cluster == node.cluster)
    };
    // A node that states no founding fits several installations, so it must not stand for one of those.
    let (unstated, stated): (Vec<&SurveyedNode<'_>>, Vec<_>) =
        responding().partition(|node| is_unstated(node.lineage));
    let mut installations: Vec<&SurveyedNode<'_>> = Vec::new();
    for node in stated.into_iter().chain(unstated).filter(|node| !is_void(node)) {
        if !installations.iter().any(|known| known.shares_installation(node)) {
            installations.push(node);
        }
    }
    let nodes_of = |own: &'a SurveyedNode<'a>| {
        responding().filter(move |node| own.shares_installation(node) && !is_void(node))
    };
    let describe = |own: &&'a SurveyedNode<'a>| {
        let addresses: Vec<_> = nodes_of(own).map(|node| node.address).collect();
        format!("{} at {}", own.installation_name(), addresses.join(" and "))
    };
    let majorities: Vec<_> = installations.iter().filter(|own| nodes_of(own).count() > listed / 2).collect();
    match (&majorities[..], &installations[..]) {
        ([chosen], _) => Ok(chosen),
        (_, []) => Err(ChoiceRefusal::NoListedNode),
        (_, [only]) => {
            // A rehearsal implies a cluster that was backed up, and founders that wait may be the cluster that is meant.
            let may_be_odd = only.lineage.intent() == Some(&RestoreIntent::Separate)
                || responding().any(|node| !only.shares_installation(node));
            let is_plausible = !may_be_odd || 2 * nodes_of(only).count() >= listed;
            let own = || responding().filter(|node| only.shares_installation(node));
            if own().any(|node| node.confirms_list.unwrap_or(is_plausible)) {
                Ok(only)
            } else {
                Err(ChoiceRefusal::Minority(describe(only)))
            }
        }
        _ => Err(ChoiceRefusal::Installations(
            installations.iter().map(describe).collect::<Vec<_>>().join("; "),
        )),
    }
}

/// Returns the index of a lineage that replaces all others, or [may replace](may_replace) them. A formed generation goes
/// before all others. There has to be at least one lineage.
pub(super) fn latest_generation(found: &[&ClusterLineage]) -> Result<usize, ChoiceRefusal> {
    let formed = || found.iter().enumerate().filter(|(_, lineage)| lineage.is_formed);
    let is_replaced =
        |own: &ClusterLineage| formed().any(|(_, other)| own.relation(other) == LineageRelation::Successor);
    let has_descendant = |own: &ClusterLineage| formed().any(|(_, other)| may_replace(other, own));
    let order = |own: &ClusterLineage| (is_replaced(own), has_descendant(own), is_unstated(own));
    let Some((index, best)) = formed().min_by_key(|(_, own)| order(own)) else { return Ok(0) };
    // If several generations replace each other in a circle, all of them are rivals.
    let is_rival = |other: &ClusterLineage| {
        best.relation(other) != LineageRelation::Same
            && !may_replace(best, other)
            && (!is_replaced(other) || is_replaced(best))
    };
    match formed().find(|(_, other)| is_rival(other)) {
        None => Ok(index),
        Some((_, rival)) => Err(ChoiceRefusal::Rivals(best.quoted_name(), rival.quoted_name())),
    }
}

impl<'a> SurveyedNode<'a> {
    /// Returns a listed node that states only its lineage.
    pub fn listed(node: NodeId, address: &'a str, lineage: &'a ClusterLineage) -> Self {
        SurveyedNode {
            address,
            cluster: None,
            name: None,
            lineage,
            is_listed: true,
            confirms_list: None,
            running: lineage.is_formed.then_some(node),
            members: None,
        }
    }

    fn shares_installation(&self, other: &SurveyedNode<'_>) -> bool {
        self.cluster == other.cluster
            && client_relation(self.lineage, other.lineage) != LineageRelation::OtherInstallation
    }

    fn installation_name(&self) -> String {
        let cluster = self.name.map_or("a cluster".into(), |name| format!("the cluster `{name}`"));
        format!("{cluster} (generation: {})", self.lineage.quoted_name())
    }
}

impl fmt::Display for ChoiceRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChoiceRefusal::NoListedNode => {
                write!(f, "no listed node has responded under its id: check the ids and the addresses")
            }
            ChoiceRefusal::Minority(only) => write!(
                f,
                "only {only} responds, and the other listed nodes seem to belong to another cluster: start them, or \
                 correct the list"
            ),
            ChoiceRefusal::Installations(all) => write!(
                f,
                "the listed nodes belong to several installations, and none has a majority of the list: {all}: correct \
                 the list"
            ),
            ChoiceRefusal::Rivals(first, second) => write!(
                f,
                "two generations of the cluster are running, {first} and {second}, and neither replaces the other: stop \
                 the nodes of one"
            ),
            ChoiceRefusal::UnknownIntent(earlier, later) => write!(
                f,
                "two generations of the cluster are running, {earlier} and {later}, and release 0.1.7 has not stored \
                 whether {later} replaces the other: stop the nodes of one, or list only those of the other"
            ),
        }
    }
}

impl core::error::Error for ChoiceRefusal {}
