//! `status`: asks the listed nodes for their reports, and then the members that those name.
#![expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]

use super::health::NodeStatus;
use super::members;
use super::options::StatusArgs;
use crate::client::{ExpectedCluster, SurveyReply, ask_for_status};
use crate::definition::ProtocolDefinition;
use crate::stack::introduction::NodeIntroduction;
use seedfast_boundary::{NodeId, PeerSet, one_line};
use seedfast_node::access::Access;
use seedfast_node::cluster::{Cluster, ClusterMember};
use seedfast_node::exit_error::ExitError;
use seedfast_node::shell::print_line;
use seedfast_runtime::identity::{
    ChoiceRefusal, LineageRelation, client_relation, describe_to_client, may_replace,
};
use serde::Serialize;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::thread;

const NOT_ALL_READY: u8 = 1;
const NO_RESPONSE: u8 = 3;

type StatusReply = Result<(NodeIntroduction, NodeStatus), String>;

/// The replies so far.
struct StatusSurvey<'a> {
    definition: &'a ProtocolDefinition,
    options: &'a StatusArgs,
    access: Access,
    expected: ExpectedCluster,
    asked: Vec<ClusterMember>,
    /// The introductions from all addresses, also those of other clusters and generations.
    introductions: Vec<SurveyReply>,
    replies: BTreeMap<NodeId, (ClusterMember, StatusReply)>,
    /// A node of the cluster and the generation that are reported.
    reference: Option<NodeIntroduction>,
    /// Why clients use no cluster.
    refusal: Option<ChoiceRefusal>,
    stale: Vec<StaleNode>,
}

/// A running node of another generation. It may have the id of a member.
#[derive(Serialize)]
struct StaleNode {
    node: NodeId,
    address: String,
    reason: String,
}

/// The output. It is also that of `--json`, whose fields scripts rely on.
#[derive(Serialize)]
struct ClusterOverview<'a> {
    protocol: &'a str,
    cluster: Option<String>,
    name: Option<&'a str>,
    /// The name of the latest restore.
    generation: Option<&'a str>,
    /// The newest members that any node has reported, or else the listed nodes.
    members: PeerSet,
    members_version: Option<u64>,
    ready: bool,
    nodes: Vec<NodeOverview<'a>>,
    stale: &'a [StaleNode],
    /// Names the running installations or generations between which clients cannot choose.
    rivalry: Option<String>,
}

#[derive(Serialize)]
struct NodeOverview<'a> {
    node: NodeId,
    address: Option<String>,
    member: bool,
    reachable: bool,
    ready: bool,
    reason: Option<&'a str>,
    report: Option<&'a NodeStatus>,
}

pub(super) fn run(definition: &ProtocolDefinition, options: &StatusArgs) -> Result<ExitCode, ExitError> {
    let list = members::or_default(definition, options.cluster.as_ref(), options.port)?;
    let access = Access::from_files(options.tls_ca.as_deref(), options.password_file.as_deref())
        .map_err(ExitError::usage)?;
    if !definition.has_servers() {
        return Err(ExitError::usage(
            "no node of this protocol has a port for clients: add `serve --metrics`, and ask /readyz",
        ));
    }
    if definition.servers(list.voters()).is_empty() {
        return Err(ExitError::usage(format!("{list} serves no clients: name another node")));
    }
    let mut survey = StatusSurvey {
        definition,
        options,
        access,
        expected: ExpectedCluster::of_flags(options.cluster.as_ref(), &list, options.name.as_deref()),
        asked: Vec::new(),
        introductions: Vec::new(),
        replies: BTreeMap::new(),
        reference: None,
        refusal: None,
        stale: Vec::new(),
    };
    survey.ask(list.replicas.clone());
    survey.keep_to_cluster();
    while survey.ask(survey.named_members()) {
        survey.keep_to_cluster();
    }
    survey.compare_passwords();
    let overview = survey.overview(&list);
    if options.json {
        print_line(serde_json::to_string_pretty(&overview).expect("all keys are strings"));
    } else {
        overview.print(options.id.is_none());
    }
    Ok(match overview.ready {
        true => ExitCode::SUCCESS,
        false if overview.rivalry.is_some() || overview.nodes.iter().any(|node| node.reachable) => {
            NOT_ALL_READY.into()
        }
        false => NO_RESPONSE.into(),
    })
}

impl StatusSurvey<'_> {
    /// Asks at once all of these nodes whose reports are missing, each address only once. Returns whether there were any.
    fn ask(&mut self, mut nodes: Vec<ClusterMember>) -> bool {
        nodes.retain(|member| {
            self.definition.group_of(member.node).serves_clients
                && !self.asked.contains(member)
                && !matches!(self.replies.get(&member.node), Some((_, Ok(_))))
        });
        let mut successors = Vec::new();
        for (member, mut reply) in nodes.iter().zip(self.fetch(&nodes)) {
            // A node that has taken over the address still leads to the members.
            if let Ok((_, NodeStatus { node, .. })) = reply
                && node != member.node
            {
                let why = format!("node {} has this address", node.0);
                successors.push((node, (member.clone(), std::mem::replace(&mut reply, Err(why)))));
            }
            self.note_introduction(member, &reply);
            self.replies.insert(member.node, (member.clone(), reply));
        }
        let are_listed = self.asked.is_empty();
        for (node, (member, reply)) in successors {
            // An unlisted node must not displace the one that was asked under its id.
            if are_listed || !self.replies.contains_key(&node) {
                self.note_introduction(&member, &reply);
            }
            self.replies.entry(node).or_insert((member, reply));
        }
        self.asked.extend_from_slice(&nodes);
        !nodes.is_empty()
    }

    /// Asks these nodes at once.
    fn fetch(&self, nodes: &[ClusterMember]) -> Vec<StatusReply> {
        let (access, protocol, timeout) = (&self.access, self.definition.name, self.options.timeout);
        thread::scope(|scope| {
            let ask = |member| scope.spawn(move || ask_for_status(access, member, protocol, timeout));
            let threads: Vec<_> = nodes.iter().map(ask).collect();
            threads.into_iter().map(|thread| thread.join().expect("it does not panic")).collect()
        })
    }

    fn note_introduction(&mut self, asked: &ClusterMember, reply: &StatusReply) {
        let address = asked.clients.to_string();
        if let Ok((found, report)) = reply
            && self.introductions.iter().all(|known| known.address != address)
        {
            self.introductions.push(SurveyReply { address, node: report.node, found: found.clone() });
        }
    }

    /// Returns the nodes that the chosen cluster names.
    fn named_members(&self) -> Vec<ClusterMember> {
        match self.newest() {
            Some((found, report)) => found
                .addresses(report.members.or(report.connected).with(self.options.id.unwrap_or(report.node))),
            // A stale node has had the id of the only one that responded.
            None => self.reference.iter().flat_map(|found| found.addresses(found.servers())).collect(),
        }
    }

    fn reports(&self) -> impl Iterator<Item = &(NodeIntroduction, NodeStatus)> {
        self.replies.values().filter_map(|(_, reply)| reply.as_ref().ok())
    }

    fn newest(&self) -> Option<&(NodeIntroduction, NodeStatus)> {
        self.reports().max_by_key(|(_, report)| report.members_version)
    }

    /// Returns a node of the cluster that `call` would use with these flags.
    fn choose_cluster(&mut self) -> Result<NodeIntroduction, ChoiceRefusal> {
        let further = self.expected.further_members(&self.introductions);
        for (member, reply) in further.iter().zip(self.fetch(&further)) {
            self.note_introduction(member, &reply);
        }
        self.expected.choose(&self.introductions).map(|chosen| chosen.found.clone())
    }

    /// Sets aside the replies of other clusters, and those of other generations than the latest.
    fn keep_to_cluster(&mut self) {
        self.refusal = self.choose_cluster().map(|chosen| self.reference = Some(chosen)).err();
        let mut their_peers = Vec::new();
        for (asked, reply) in self.replies.values_mut() {
            let Ok((found, report)) = reply else { continue };
            let Some(own) = self.reference.as_ref().filter(|own| own.cluster == found.cluster) else {
                *reply = Err(match &self.refusal {
                    Some(why @ ChoiceRefusal::Minority(_)) => why.to_string(),
                    Some(ChoiceRefusal::NoListedNode) | None => {
                        format!("it belongs to {found}: check --cluster and --name")
                    }
                    Some(_) => format!("clients do not use it (generation: {})", found.lineage.quoted_name()),
                });
                continue;
            };
            let reason = format!("it belongs to {}", describe_to_client(&own.lineage, &found.lineage));
            let is_stale = match client_relation(&own.lineage, &found.lineage) {
                LineageRelation::Same => continue,
                LineageRelation::OtherInstallation => false,
                LineageRelation::Rival => may_replace(&own.lineage, &found.lineage),
                LineageRelation::Predecessor | LineageRelation::Successor => true,
            };
            if is_stale {
                their_peers.extend(found.addresses(report.connected));
                let address = asked.clients.to_string();
                self.stale.push(StaleNode { node: report.node, address, reason: reason.clone() });
            }
            *reply = Err(reason);
        }
        // Stale nodes that reach only each other still serve clients.
        if self.ask(their_peers) {
            self.keep_to_cluster();
        }
    }

    /// Warns about the nodes that lack the protection of the others. No node can detect that alone.
    fn compare_passwords(&mut self) {
        if !self.reports().any(|(_, report)| report.has_admin_password) {
            return;
        }
        for (_, report) in self.replies.values_mut().filter_map(|(_, reply)| reply.as_mut().ok()) {
            if !report.has_admin_password {
                report.warnings.push(
                    "unlike other nodes, it has no administrator's password: restart it with --admin-password-file".into(),
                );
            }
        }
    }

    fn overview(&self, list: &Cluster) -> ClusterOverview<'_> {
        let newest = self.newest();
        let members = newest.map_or(list.voters(), |(_, report)| report.members);
        // A spare or a removed node is shown while it runs, and does not affect the result.
        let responding = self.reports().map(|(_, report)| report.node).collect();
        let shown = self.options.id.map_or(members.or(responding), PeerSet::one);
        let required = self.options.id.map_or(members, PeerSet::one);
        let nodes: Vec<_> = shown.iter().map(|node| self.node(node, members.contains(node))).collect();
        let rivalry = match &self.refusal {
            None | Some(ChoiceRefusal::NoListedNode | ChoiceRefusal::Minority(_)) => None,
            Some(why) => Some(why.to_string()),
        };
        ClusterOverview {
            protocol: self.definition.name,
            cluster: newest.map(|(found, _)| format!("{:032x}", found.cluster.0)),
            name: newest.and_then(|(found, _)| found.name.as_deref()),
            generation: newest.and_then(|(found, _)| Some(found.lineage.generation.as_ref()?.name())),
            members,
            members_version: newest.map(|(_, report)| report.members_version),
            ready: rivalry.is_none() && nodes.iter().all(|node| node.ready || !required.contains(node.node)),
            nodes,
            stale: &self.stale,
            rivalry,
        }
    }

    fn node(&self, node: NodeId, member: bool) -> NodeOverview<'_> {
        let (asked, reply) = self.replies.get(&node).map(|(asked, reply)| (asked, reply)).unzip();
        let (reachable, reason, report) = match reply {
            Some(Ok((_, report))) => (true, report.reason.as_deref(), Some(report)),
            Some(Err(why)) => (false, Some(why.as_str()), None),
            None if self.definition.group_of(node).serves_clients => {
                (false, Some("its address is unknown"), None)
            }
            // It has no port at which it could be asked.
            None if self.reports().any(|(_, report)| report.connected.contains(node)) => (true, None, None),
            None => (false, Some("none of the nodes that responded is connected to it"), None),
        };
        let address = asked.map(|asked| asked.clients.to_string());
        NodeOverview { node, address, member, reachable, ready: reason.is_none(), reason, report }
    }
}

impl ClusterOverview<'_> {
    fn print(&self, with_summary: bool) {
        for node in &self.nodes {
            node.lines(self.members).iter().for_each(|line| print_line(one_line(line)));
        }
        self.rivalry.iter().for_each(|why| print_line(one_line(why)));
        if with_summary {
            for StaleNode { node: NodeId(node), address, reason } in self.stale {
                print_line(one_line(&format!("node {node} ({address}): stale, because {reason}: stop it")));
            }
            if let Some(name) = self.generation {
                print_line(one_line(&format!("generation: {name}")));
            }
            let ready = self.nodes.iter().filter(|node| node.member && node.ready).count();
            print_line(format_args!("{ready} of {} members are ready", self.members.len()));
        }
    }
}

impl NodeOverview<'_> {
    fn lines(&self, members: PeerSet) -> Vec<String> {
        let address = self.address.as_ref().map(|address| format!(" ({address})")).unwrap_or_default();
        let condition = match self.reason {
            Some(why) if !self.reachable => format!("unreachable: {why}"),
            _ if !self.member => "not a member".into(),
            Some(why) => format!("not ready: {why}"),
            None if self.report.is_none() => "connected; it serves no clients".into(),
            None => "ready".into(),
        };
        let mut lines = vec![format!("node {}{address}: {condition}", self.node.0)];
        let Some(report) = self.report else { return lines };
        lines.extend(report.state.iter().map(|state| format!("  state: {state}")));
        let missing = members.without(self.node).and_not(report.connected);
        lines.extend(missing.iter().map(|NodeId(peer)| match report.connection_failures.get(&peer) {
            Some(why) => format!("  not connected to node {peer}: {why}"),
            None => format!("  not connected to node {peer}"),
        }));
        lines.extend(report.warnings.iter().map(|warning| format!("  warning: {warning}")));
        lines
    }
}
