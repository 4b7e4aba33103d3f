//! `format --join` and `format --rejoin`: the identity of a node for a running cluster.
//!
//! Both only read from the cluster, so they can be interrupted and repeated. The peers record the node when it first runs.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it runs outside of the simulation")]

use super::addresses::check_declared;
use super::data::{InitialState, JoinedNode, NodeIdentity};
use super::members;
use super::options::FormatNodeArgs;
use crate::client::{BlockingRuntime, ConnectFailure, ExpectedCluster, NodeDialer, SurveyReply, ask_node};
use crate::definition::{NodeOrigin, ProtocolDefinition};
use crate::retry::ATTEMPT_TIMEOUT;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::member_at;
use clap::{ArgGroup, Args};
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_node::access::Access;
use seedfast_node::cluster::HostPort;
use seedfast_node::exit_error::ExitError;
use seedfast_runtime::identity::{ChoiceRefusal, IdentityRecord, LineageRelation, client_relation};
use seedfast_runtime::journal::DeviceOrigin;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

const RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Args)]
#[command(next_help_heading = "For a running cluster", group(ArgGroup::new("running").conflicts_with_all(["cluster", "port", "absent"])))]
pub(super) struct JoinArgs {
    /// Create a spare under a new id, for the cluster of the node with this address for peers; several may be listed.
    /// Without --size, its device is at least as large as that node's
    #[arg(long, value_name = "HOST:PORT", group = "running", requires = "address", value_delimiter = ',', value_parser = members::parse_contact)]
    join: Vec<HostPort>,
    /// Like --join, but replace the lost data directory of this id, which can then never return
    #[arg(long, value_name = "HOST:PORT", group = "running", value_delimiter = ',', value_parser = members::parse_contact)]
    rejoin: Vec<HostPort>,
    /// The address of the new node, written as in --cluster [default for --rejoin: its former one]
    #[arg(long, value_name = "HOST:PORT", requires = "running", value_parser = members::parse_address)]
    address: Option<String>,
    /// Maximum time to wait for the running node
    #[arg(long, value_name = "DURATION", default_value = "10s", requires = "running", value_parser = super::options::timeout)]
    timeout: Duration,
    /// Use TLS, and trust the authorities in this file
    #[arg(long, value_name = "PEM", requires = "running")]
    tls_ca: Option<PathBuf>,
    /// Send the first password in this file
    #[arg(long, value_name = "FILE", requires = "running")]
    password_file: Option<PathBuf>,
}

impl JoinArgs {
    pub(super) fn origin(&self) -> NodeOrigin {
        match (&self.join[..], &self.rejoin[..]) {
            ([], []) => NodeOrigin::Founder,
            (_, []) => NodeOrigin::Spare,
            _ => NodeOrigin::LostData,
        }
    }

    /// Returns the introduction of a running node of the cluster that a client would choose from the contacts.
    fn ask(
        &self,
        dialer: &NodeDialer<BlockingRuntime>,
        name: Option<&str>,
    ) -> Result<NodeIntroduction, String> {
        let deadline = Instant::now() + self.timeout;
        let contacts: Vec<_> = self.join.iter().chain(&self.rejoin).map(HostPort::to_string).collect();
        let expected = ExpectedCluster::at_addresses(contacts.clone()).with_name(name);
        loop {
            let (mut replies, mut reasons, mut may_recover) = (Vec::new(), Vec::new(), false);
            for (contact, reply) in contacts.iter().zip(self.ask_all(dialer, &contacts)) {
                let why = match reply {
                    Ok(reply) => {
                        may_recover |= !reply.found.lineage.is_formed;
                        let why = check_contact(&reply.found, name).err();
                        replies.push(reply);
                        why
                    }
                    Err(ConnectFailure::Rejected(why)) => Some(why),
                    Err(ConnectFailure::Unreachable(why)) => {
                        may_recover = true;
                        Some(format!("{why}: name a running node by its address for peers"))
                    }
                };
                reasons.extend(why.map(|why| format!("the node with clients at {contact}: {why}")));
            }
            let further: Vec<_> =
                expected.further_members(&replies).iter().map(|member| member.clients.to_string()).collect();
            replies.extend(self.ask_all(dialer, &further).into_iter().flatten());
            match expected.choose(&replies) {
                Ok(SurveyReply { found: chosen, .. }) => {
                    let is_usable = |found: &&NodeIntroduction| {
                        found.cluster == chosen.cluster
                            && client_relation(&chosen.lineage, &found.lineage) == LineageRelation::Same
                            && check_contact(found, name).is_ok()
                    };
                    if let Some(found) = replies.iter().map(|reply| &reply.found).find(is_usable) {
                        return Ok(found.clone());
                    }
                }
                // The reasons explain that for each contact.
                Err(ChoiceRefusal::NoListedNode) => {}
                Err(why) => reasons.insert(0, why.to_string()),
            }
            if !may_recover || Instant::now() >= deadline {
                return Err(reasons.join("; "));
            }
            thread::sleep(RETRY_DELAY);
        }
    }

    /// Asks the nodes at these addresses at once, so that one which hangs delays no other.
    fn ask_all(
        &self,
        dialer: &NodeDialer<BlockingRuntime>,
        addresses: &[String],
    ) -> Vec<Result<SurveyReply, ConnectFailure>> {
        let timeout = self.timeout.min(ATTEMPT_TIMEOUT.into());
        let ask = |address: &String| {
            let (node, found) = ask_node(dialer, address, timeout, timeout)?;
            Ok(SurveyReply { address: address.clone(), node, found })
        };
        thread::scope(|scope| {
            let threads: Vec<_> = addresses.iter().map(|address| scope.spawn(move || ask(address))).collect();
            threads.into_iter().map(|thread| thread.join().expect("it does not panic")).collect()
        })
    }
}

/// Checks that a new node can take its identity from this one.
fn check_contact(found: &NodeIntroduction, name: Option<&str>) -> Result<(), String> {
    if let Some(name) = name.filter(|name| found.name.as_deref() != Some(name)) {
        return Err(format!("it belongs to {found}, and not to `{name}`: check its address"));
    }
    if let Some(why) = &found.obstacle {
        return Err(why.clone());
    }
    if found.book.is_none() {
        return Err("its build has fixed members: upgrade all nodes first".to_owned());
    }
    Ok(())
}

/// Returns the identity of the new node, and what it takes from the cluster.
pub(super) fn prepare(
    definition: &ProtocolDefinition,
    options: &FormatNodeArgs,
) -> Result<(NodeIdentity, InitialState), ExitError> {
    let FormatNodeArgs { id, name, device, running, .. } = options;
    let origin = running.origin();
    check_declared(definition, origin)?;
    let access = Access::from_files(running.tls_ca.as_deref(), running.password_file.as_deref());
    let dialer = NodeDialer::new(BlockingRuntime, definition.name, access.map_err(ExitError::usage)?);
    let found = running.ask(&dialer, name.as_deref()).map_err(ExitError::usage)?;
    members::check(definition, &found.founders)?;
    let mut book = found.book.unwrap_or_default();
    // A restore clears the journals, and every spare that has run has a version.
    let have_run = book.entries.iter().filter(|(_, entry)| entry.journal.is_some() || entry.version > 0);
    let have_run = have_run.map(|(node, _)| *node);
    check_id(*id, origin, found.founders.voters().or(have_run.collect())).map_err(ExitError::usage)?;

    let former = book.entries.get(id).cloned().unwrap_or_default();
    let address = running.address.clone().unwrap_or_else(|| former.address.clone());
    let new = member_at(*id, &address);
    for known in book.entries.iter().filter_map(|(node, entry)| member_at(*node, &entry.address)) {
        if (known.node == *id || new.as_ref().is_some_and(|new| new.shares_address(&known)))
            && let Ok((node, other)) =
                ask_node(&dialer, &known.clients.to_string(), running.timeout, ATTEMPT_TIMEOUT.into())
            && (node, other.cluster) == (known.node, found.cluster)
            && found.lineage.relation(&other.lineage) == LineageRelation::Same
        {
            let flag = if node == *id { "--id" } else { "--address" };
            return Err(ExitError::usage(format!(
                "node {} is running at {}: stop it first, or correct {flag}",
                node.0, known.peers
            )));
        }
    }

    let mut identity = NodeIdentity::new(definition, found.name.as_deref(), &found.founders, *id, device);
    identity.cluster = found.cluster;
    identity.generation = found.lineage.generation.clone();
    if device.size.is_none() {
        // The cluster's devices may have grown, and its state would then halt a node of the default size.
        identity.size = identity.size.max(found.size.unwrap_or_default());
    }
    if origin == NodeOrigin::LostData {
        // The highest serial wins. The clock covers a replacement that the asked node has missed.
        let replaced = former.journal.filter(|journal| journal.origin == DeviceOrigin::Replacement);
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64;
        identity.serial =
            now.max(replaced.map_or(0, |journal| journal.serial.saturating_add(1 + (identity.serial >> 40))));
    }
    identity.joined = Some(JoinedNode { origin, address: address.clone() });
    book.enter(*id, &address, identity.journal());
    let record = IdentityRecord::new(found.lineage, PeerSet::EMPTY);
    Ok((identity, InitialState { book: Some(book), record }))
}

fn check_id(node: NodeId, origin: NodeOrigin, used: PeerSet) -> Result<(), String> {
    let id = node.0;
    match (origin, used.contains(node)) {
        (NodeOrigin::Spare, true) => Err(match PeerSet::first(MAX_NODES).and_not(used).iter().next() {
            Some(NodeId(free)) => {
                format!("the id {id} has been used in this cluster: choose a new one, such as --id {free}")
            }
            None => format!(
                "this cluster has used all {MAX_NODES} ids: add a removed node again, or free them with `restore --from-one`"
            ),
        }),
        (NodeOrigin::LostData, false) => {
            Err(format!("this cluster has never had a node {id}: correct --id, or use --join for a new node"))
        }
        _ => Ok(()),
    }
}
