//! The data directory of a node. Only `format`, `local` and `restore` create one: `serve` cannot distinguish a new node from one
//! whose disk is lost or not mounted.
//!
//! `protocol/tests/fixtures/identity-1` shows the file `identity`. `name` is missing if the cluster has none. A node
//! that was formatted for a running cluster has format 2, as in `identity-2-spare`. A node of a restored cluster has
//! format 3, as in `identity-3`, so that release 0.1.6 refuses it. If its restore has stated an intent, it has format 4, as in
//! `identity-4`.

use super::members::{self, LOCAL_NAME};
use super::options::{DeviceArgs, FormatNodeArgs};
use super::{addresses, incarnation, join};
use crate::definition::{NodeOrigin, ProtocolDefinition, Refounding, refounding_from};
use crate::stack::book::ClusterBook;
use seedfast_boundary::{ClusterId, Geometry, NodeId};
use seedfast_node::cluster::Cluster;
use seedfast_node::directory::{self, StorageKind};
use seedfast_node::exit_error::ExitError;
use seedfast_node::identity::{self, IdentityFormat, MissingIdentityAdvice, UnusableIdentity};
use seedfast_node::{history, size};
use seedfast_runtime::identity::{ClusterGeneration, ClusterLineage, IdentityRecord, parse_node};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::JournalId;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_128;

pub(super) use seedfast_node::directory::replace_file;

const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast protocol data directory", owner: "this program", newest: 4 };
/// Minimum size of a device in bytes.
const MIN_SIZE: u64 = 1 << 20;
/// The words for origins in the file.
const ORIGINS: [(NodeOrigin, &str); 2] = [(NodeOrigin::Spare, "spare"), (NodeOrigin::LostData, "lost data")];

/// Returns the advice for a node that has lost its data. It would break its promises if it started afresh.
pub(super) fn if_lost(definition: &ProtocolDefinition) -> &'static str {
    if definition.recovers_lost_data {
        "create a new directory for this node with `format --rejoin`"
    } else if definition.changes_members {
        "remove this node from the members, and add one that `format --join` creates in a new directory, under a new id"
    } else {
        "run the cluster without this node"
    }
}

/// The owner of a data directory.
#[derive(Clone, Debug)]
pub(super) struct NodeIdentity {
    pub(super) protocol: String,
    pub(super) cluster: ClusterId,
    pub(super) name: Option<String>,
    pub(super) node: NodeId,
    /// The founders, with their addresses at the time of formatting.
    pub(super) members: Cluster,
    pub(super) media: StorageKind,
    pub(super) size: u64,
    /// Identifies this formatting to the peers. It is stored here, because a protocol may have its own format on the
    /// device.
    pub(super) serial: u64,
    pub(super) joined: Option<JoinedNode>,
    /// It is `None` for a cluster that was never restored.
    pub(super) generation: Option<ClusterGeneration>,
    /// Whether `restore` has created this directory, so that it is a founder of its generation whatever its origin.
    pub(super) is_restored: bool,
    pub(super) refounding: Option<Refounding>,
}

/// What a new directory has beside its identity and its journal.
#[derive(Default)]
pub(super) struct InitialState {
    /// The book of the running cluster for which it is formatted.
    pub(super) book: Option<ClusterBook>,
    pub(super) record: IdentityRecord,
}

/// How a node was formatted for a running cluster.
#[derive(Clone, Debug)]
pub(super) struct JoinedNode {
    pub(super) origin: NodeOrigin,
    pub(super) address: String,
}

/// Returns the directory of one node within that of a local cluster.
pub(super) fn node_directory(cluster: &Path, node: NodeId) -> PathBuf {
    cluster.join(format!("node-{}", node.0))
}

pub(super) fn default_directory(definition: &ProtocolDefinition, node: NodeId) -> PathBuf {
    node_directory(Path::new(&format!("{}-data", definition.name)), node)
}

/// Returns the ID that every node computes for itself. Peers with another ID are refused.
fn cluster_id(protocol: &str, name: Option<&str>, members: &Cluster) -> ClusterId {
    let cluster = match name {
        Some(name) => format!("name {name}\nnodes {}", members.replicas.len()),
        None => format!("peers {}", members.peers()),
    };
    ClusterId(XxHash3_128::oneshot(format!("seedfast protocol {protocol}\n{cluster}\n").as_bytes()))
}

/// Runs `format`, and returns the line to print.
pub(super) fn format(definition: &ProtocolDefinition, options: &FormatNodeArgs) -> Result<String, ExitError> {
    let FormatNodeArgs { id, cluster, port, data, name, device, absent, running } = options;
    let (identity, initial) = if running.origin() == NodeOrigin::Founder {
        let name = name.as_deref().or(cluster.is_none().then_some(LOCAL_NAME));
        let cluster = members::or_default(definition, cluster.as_ref(), *port)?;
        members::check(definition, &cluster)?;
        cluster.replica(*id).map_err(|why| match definition.changes_members {
            true => ExitError::usage(format!("{why}; for a running cluster, use --join")),
            false => ExitError::usage(why),
        })?;
        let record = IdentityRecord::new(ClusterLineage::default(), absent.among(cluster.voters(), *id)?);
        (NodeIdentity::new(definition, name, &cluster, *id, device), InitialState { book: None, record })
    } else {
        join::prepare(definition, options)?
    };
    let data = data.clone().unwrap_or_else(|| default_directory(definition, *id));
    identity.create(definition, &data, &initial)?;
    Ok(format!(
        "{}: node {} of cluster {:032x}, with a device of {}",
        data.display(),
        id.0,
        identity.cluster.0,
        size::print(identity.size)
    ))
}

impl NodeIdentity {
    pub(super) fn new(
        definition: &ProtocolDefinition,
        name: Option<&str>,
        members: &Cluster,
        node: NodeId,
        device: &DeviceArgs,
    ) -> Self {
        NodeIdentity {
            protocol: definition.name.to_owned(),
            cluster: cluster_id(definition.name, name, members),
            name: name.map(str::to_owned),
            node,
            members: members.clone(),
            media: device.media(),
            size: device.bytes(),
            serial: directory::draw_serial(),
            joined: None,
            generation: None,
            is_restored: false,
            refounding: None,
        }
    }

    pub(super) fn origin(&self) -> NodeOrigin {
        self.joined.as_ref().map_or(NodeOrigin::Founder, |joined| joined.origin)
    }

    /// Returns what identifies this formatting to the peers.
    pub(super) fn journal(&self) -> JournalId {
        let is_replacement = self.origin() == NodeOrigin::LostData && !self.is_restored;
        JournalId {
            serial: self.serial,
            origin: if is_replacement { DeviceOrigin::Replacement } else { DeviceOrigin::Founding },
        }
    }

    /// Creates the data directory, or nothing.
    pub(super) fn create(
        &self,
        definition: &ProtocolDefinition,
        data: &Path,
        initial: &InitialState,
    ) -> Result<(), ExitError> {
        let NodeIdentity { cluster, node, serial, media, size, .. } = *self;
        directory::check_size(size, MIN_SIZE)?;
        let formatter = definition.group_of(node).formatter.clone();
        let contents = move |geometry: &Geometry| match formatter {
            Some(format) => format(cluster, node, geometry),
            None => crate::log::format(cluster, node, serial, geometry, Some(crate::log::ADAPTIVE_INTERVAL)),
        };
        directory::make(data, &self.encode(), &[incarnation::UNUSED, addresses::FILE], || {
            directory::create_journal(data, media, size, contents)?;
            history::create(data, &IdentityRecord { owner: Some(serial), ..initial.record.clone() })?;
            incarnation::create(&data.join(incarnation::UNUSED))
                .and_then(|()| initial.book.as_ref().map_or(Ok(()), |book| addresses::store(data, book)))
                .map_err(|why| ExitError::usage(format!("{} cannot be created: {why}", data.display())))
        })
    }

    /// Reads the identity of a data directory of this protocol.
    pub(super) fn read(definition: &ProtocolDefinition, data: &Path) -> Result<Self, ExitError> {
        let lost = if_lost(definition);
        let advice = MissingIdentityAdvice {
            create: &format!(
                "create it with `format` if this node has never run, and otherwise put its data back; if that is lost, {lost}"
            ),
            creators: "`format`, `local` or `restore`",
            lost,
        };
        let mut identity = identity::read(data, &advice, NodeIdentity::parse)?;
        identity.size = super::grow::permitted_size(data).unwrap_or(identity.size);
        if identity.protocol != definition.name {
            return Err(ExitError::usage(format!(
                "{} belongs to the protocol `{}`, and this program runs `{}`: check --data",
                data.display(),
                identity.protocol,
                definition.name
            )));
        }
        Ok(identity)
    }

    /// Checks that `data` belongs to this node of this cluster, and that its device is complete.
    pub(super) fn check(
        &self,
        definition: &ProtocolDefinition,
        data: &Path,
        node: NodeId,
        cluster: &Cluster,
    ) -> Result<(), ExitError> {
        let at = data.display();
        // A restored cluster keeps its id at other addresses.
        let id_of = |members| cluster_id(&self.protocol, self.name.as_deref(), members);
        if id_of(cluster) != id_of(&self.members) {
            return Err(ExitError::usage(format!(
                "{at} belongs to another cluster: it was formatted for {}, not for {cluster}; check --data",
                self.members
            )));
        }
        if node != self.node {
            return Err(ExitError::usage(format!(
                "{at} belongs to node {}, not to node {}: check --data and --id",
                self.node.0, node.0
            )));
        }
        directory::check_length(
            data,
            self.size,
            true,
            &format!(
                "put the original back, which `grow --size` can enlarge; if it is lost, {}",
                if_lost(definition)
            ),
        )
    }

    pub(super) fn encode(&self) -> String {
        let NodeIdentity {
            protocol,
            cluster: ClusterId(cluster),
            name,
            node: NodeId(node),
            members,
            media,
            size,
            serial,
            joined,
            generation,
            is_restored,
            refounding,
        } = self;
        let title = FORMAT.title;
        // A founder keeps format 1, so that 0.1.5 still opens its directory.
        let (mut format, mut further) =
            match joined.as_ref().zip(ORIGINS.iter().find(|(origin, _)| *origin == self.origin())) {
                Some((joined, (_, word))) => (2, format!("origin: {word}\naddress: {}\n", joined.address)),
                None => (1, String::new()),
            };
        if let Some(generation) = generation {
            format = if generation.intent.is_some() { 4 } else { 3 };
            further += &format!("{generation}from a backup: {is_restored}\n");
        }
        if let Some(Refounding { number, source: NodeId(source), .. }) = refounding {
            further += &format!("refounding: {number} {source}\n");
        }
        let name = name.as_ref().map(|name| format!("name: {name}\n")).unwrap_or_default();
        identity::with_checksum(format!(
            "{title}\nformat: {format}\nprotocol: {protocol}\ncluster: {cluster:032x}\n{name}node: {node}\n\
             members: {members}\nmedia: {}\nsize: {size}\nserial: {serial:016x}\n{further}",
            media.name()
        ))
    }

    fn parse(bytes: &[u8]) -> Result<Self, UnusableIdentity> {
        NodeIdentity::decode(&FORMAT.verify(bytes)?).ok_or(UnusableIdentity::Unknown)
    }

    fn decode(body: &str) -> Option<Self> {
        let field = |name| identity::field(body, name);
        Some(NodeIdentity {
            protocol: field("protocol")?.to_owned(),
            cluster: ClusterId(u128::from_str_radix(field("cluster")?, 16).ok()?),
            name: field("name").map(str::to_owned),
            node: NodeId(field("node")?.parse().ok()?),
            members: field("members")?.parse().ok()?,
            media: StorageKind::from_name(field("media")?)?,
            size: field("size")?.parse().ok()?,
            serial: u64::from_str_radix(field("serial")?, 16).ok()?,
            joined: match field("origin") {
                Some(word) => Some(JoinedNode {
                    origin: ORIGINS.iter().find(|(_, known)| *known == word)?.0,
                    address: field("address")?.to_owned(),
                }),
                None => None,
            },
            generation: match field("generation") {
                Some(_) => Some(ClusterGeneration::parse(body)?),
                None => None,
            },
            is_restored: field("from a backup") == Some("true"),
            refounding: match field("refounding") {
                Some(words) => {
                    let (number, source) = words.split_once(' ')?;
                    Some(refounding_from(number.parse().ok()?, parse_node(source)?))
                }
                None => None,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_of_restored_nodes_stay_valid() {
        let third = include_str!("../../tests/fixtures/identity-3");
        let fourth = include_str!("../../tests/fixtures/identity-4");
        for (text, has_intent) in [(third, false), (fourth, true)] {
            let stored = NodeIdentity::parse(text.as_bytes()).unwrap();
            assert_eq!(stored.encode(), text);
            assert_eq!(stored.generation.unwrap().intent.is_some(), has_intent);
        }
    }

    #[test]
    fn identities_of_format_2_stay_valid() {
        let spare = include_str!("../../tests/fixtures/identity-2-spare");
        let lost = include_str!("../../tests/fixtures/identity-2-lost-data");
        for (text, origin) in [(spare, NodeOrigin::Spare), (lost, NodeOrigin::LostData)] {
            let stored = NodeIdentity::parse(text.as_bytes()).unwrap();
            assert_eq!((stored.origin(), stored.encode().as_str()), (origin, text));
        }
    }

    #[test]
    fn identities_of_format_1_and_their_cluster_ids_stay_valid() {
        let named = include_str!("../../tests/fixtures/identity-1");
        let unnamed = include_str!("../../tests/fixtures/identity-1-unnamed");
        for (text, media) in [(named, StorageKind::Disk), (unnamed, StorageKind::Nvm)] {
            let stored = NodeIdentity::parse(text.as_bytes()).unwrap();
            assert_eq!((stored.node, stored.media, stored.size), (NodeId(1), media, 1 << 20));
            assert_eq!(cluster_id("tally", stored.name.as_deref(), &stored.members), stored.cluster);
            assert_eq!(stored.encode(), text);
        }
    }
}
