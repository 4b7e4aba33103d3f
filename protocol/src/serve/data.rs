//! The data directory of a node. Only `format` and `local` create one: `serve` cannot distinguish a new node from one
//! whose disk is lost or not mounted.
//!
//! `protocol/tests/fixtures/identity-1` shows the file `identity`. `name` is missing if the cluster has none.

use super::incarnation;
use super::members::{self, LOCAL_NAME};
use super::options::{DeviceArgs, FormatNodeArgs};
use crate::definition::ProtocolDefinition;
use seedfast_boundary::{ClusterId, Geometry, NodeId};
use seedfast_node::__private::cluster::Cluster;
use seedfast_node::__private::directory::{self, StorageKind};
use seedfast_node::__private::exit_error::ExitError;
use seedfast_node::__private::identity::{self, IdentityFormat, MissingIdentityAdvice, UnusableIdentity};
use seedfast_node::__private::size;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_128;

const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast protocol data directory", owner: "this program", newest: 1 };
/// Minimum size of a device in bytes.
const MIN_SIZE: u64 = 1 << 20;
/// The advice for a node that has lost its data. It would break its promises if it started afresh.
pub(super) const IF_LOST: &str = "run the cluster without this node";

/// The owner of a data directory.
#[derive(Debug)]
pub(super) struct NodeIdentity {
    protocol: String,
    pub(super) cluster: ClusterId,
    pub(super) name: Option<String>,
    pub(super) node: NodeId,
    /// The nodes at the time of formatting.
    pub(super) members: Cluster,
    pub(super) media: StorageKind,
    pub(super) size: u64,
    /// Identifies this formatting to the peers. It is stored here, because a protocol may have its own format on the
    /// device.
    pub(super) serial: u64,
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
    let FormatNodeArgs { id, cluster, port, data, name, device } = options;
    let name = name.as_deref().or(cluster.is_none().then_some(LOCAL_NAME));
    let cluster = members::or_default(definition, cluster.as_ref(), *port)?;
    members::check(definition, &cluster)?;
    cluster.replica(*id).map_err(ExitError::usage)?;
    let data = data.clone().unwrap_or_else(|| default_directory(definition, *id));
    let identity = NodeIdentity::new(definition, name, &cluster, *id, device);
    identity.create(definition, &data)?;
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
        }
    }

    /// Creates the data directory, or nothing.
    pub(super) fn create(&self, definition: &ProtocolDefinition, data: &Path) -> Result<(), ExitError> {
        let NodeIdentity { cluster, node, serial, media, size, .. } = *self;
        directory::check_size(size, MIN_SIZE)?;
        let formatter = definition.group_of(node).formatter.clone();
        let contents = move |geometry: &Geometry| match formatter {
            Some(format) => format(cluster, node, geometry),
            None => crate::log::format(cluster, node, serial, geometry, None),
        };
        directory::make(data, &self.encode(), &[incarnation::UNUSED], || {
            directory::create_journal(data, media, size, contents)?;
            incarnation::create(&data.join(incarnation::UNUSED))
                .map_err(|why| ExitError::usage(format!("{} cannot be created: {why}", data.display())))
        })
    }

    /// Reads the identity of a data directory of this protocol.
    pub(super) fn read(definition: &ProtocolDefinition, data: &Path) -> Result<Self, ExitError> {
        let advice = MissingIdentityAdvice {
            create: "create it with `format` if this node has never run, and otherwise put its data back",
            creators: "`format` or `local`",
            lost: IF_LOST,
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
    pub(super) fn check(&self, data: &Path, node: NodeId, cluster: &Cluster) -> Result<(), ExitError> {
        let at = data.display();
        if cluster_id(&self.protocol, self.name.as_deref(), cluster) != self.cluster {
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
            &format!("put the original back, which `grow --size` can enlarge; if it is lost, {IF_LOST}"),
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
        } = self;
        let IdentityFormat { title, newest, .. } = FORMAT;
        let name = name.as_ref().map(|name| format!("name: {name}\n")).unwrap_or_default();
        identity::with_checksum(format!(
            "{title}\nformat: {newest}\nprotocol: {protocol}\ncluster: {cluster:032x}\n{name}node: {node}\n\
             members: {members}\nmedia: {}\nsize: {size}\nserial: {serial:016x}\n",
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
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
