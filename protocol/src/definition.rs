//! What the simulator, the server and the replay of a recording all need of a protocol: its nodes and its settings.

use crate::crash_limit::CrashLimit;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, Geometry, Instant, NodeId, Now, Outbox, PeerSet, Process};
use seedfast_typed::{
    BranchOracle, InterceptedMessage, Messaging, MetricSet, Nesting, ServingProcess, TypeShapes, Typed,
    TypedProcess, TypedService, intercept_messages, release_messages, set_branch_oracle, set_messaging,
};
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// What the function that creates a node gets. A recording stores it, so a node must depend on nothing else.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// struct Proposer {
///     quorum: usize,
///     batch: u64,
/// }
///
/// fn create(config: &NodeConfig) -> Proposer {
///     Proposer { quorum: config.nodes.majority(), batch: config.setting("batch") }
/// }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The id of this node.
    pub node: NodeId,
    /// The founders of the cluster. Their ids are consecutive, from 0.
    pub nodes: PeerSet,
    /// The members of which this node's host has last learned, as of the start of this incarnation. A new node can contact
    /// them when no founder is left. They may be outdated, or ahead of this node's log, so no quorum may rely on them.
    pub present_members: PeerSet,
    /// How this node's device came into the cluster. It is the same in all incarnations on that device.
    pub origin: NodeOrigin,
    /// The latest restore that has founded the cluster again with this device. It is the same in all incarnations.
    pub refounding: Option<Refounding>,
    pub(crate) settings: BTreeMap<String, u64>,
    /// Whether the node sends through the transport, which is the case outside of the fast world.
    pub(crate) has_transport: bool,
}

/// How the device of a node came into the cluster.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// /// A node with an empty log may vote at once only if it has never been able to promise anything.
/// fn may_vote_with_empty_log(config: &NodeConfig) -> bool {
///     config.origin == NodeOrigin::Founder
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeOrigin {
    /// It was formatted with the cluster.
    Founder,
    /// It was formatted later, under a new id. The node is no member until the protocol adds it. Only a protocol that
    /// [changes its members](crate::Protocol::changes_members) has such nodes.
    Spare,
    /// It replaces a lost device of this id, so the node may have made promises of which it has no record. Only a
    /// protocol that [recovers lost data](crate::Protocol::recovers_lost_data) has such nodes.
    LostData,
}

/// A restore from one directory, for a protocol that [supports it](crate::Protocol::founds_again).
///
/// Every founder then begins with the same log, that of `source`. The members are [`NodeConfig::nodes`], whatever that
/// log states, and their ids have no relation to former ones. Nodes that join later start empty, and get no such value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refounding {
    /// It is at least 1, and above that of every earlier refounding of this log. Store it together with the new members,
    /// so that a restart does not apply them again.
    pub number: u64,
    /// The id of the node that wrote the log.
    pub source: NodeId,
}

impl NodeConfig {
    /// Returns the value of a [setting](crate::Protocol::setting).
    ///
    /// # Panics
    /// If the protocol has no such setting.
    #[track_caller]
    pub fn setting(&self, name: &str) -> u64 {
        match self.settings.get(name) {
            Some(value) => *value,
            None => panic!("the protocol has no setting `{name}`: declare it with `Protocol::setting`"),
        }
    }
}

pub(crate) type MessageEdit<'a> = &'a mut dyn FnMut(Vec<InterceptedMessage>) -> Vec<InterceptedMessage>;

/// A process whose typed state invariants and monitoring can read.
pub(crate) trait InspectableProcess: Process {
    fn set_messaging(&mut self, messaging: Messaging);
    fn set_branch_oracle(&mut self, oracle: BranchOracle);
    /// Keeps the messages of the following turns from leaving, until they are released as `edit` leaves them.
    fn intercept_messages(&mut self);
    fn release_messages(&mut self, now: Now, out: &mut Outbox, edit: MessageEdit<'_>);

    fn state(&self) -> &dyn Any;
    fn state_digest(&self) -> Option<u64>;
    fn report_metrics(&self, metrics: &mut MetricSet);
    fn check_readiness(&self, now: Instant) -> Result<(), String>;
}

impl<P: TypedProcess + 'static> InspectableProcess for Typed<P> {
    fn set_messaging(&mut self, messaging: Messaging) {
        set_messaging(self, messaging);
    }

    fn set_branch_oracle(&mut self, oracle: BranchOracle) {
        set_branch_oracle(self, oracle);
    }

    fn intercept_messages(&mut self) {
        intercept_messages(self);
    }

    fn release_messages(&mut self, now: Now, out: &mut Outbox, edit: MessageEdit<'_>) {
        release_messages(self, now, out, edit);
    }

    fn state(&self) -> &dyn Any {
        self.protocol()
    }

    fn state_digest(&self) -> Option<u64> {
        self.protocol().state_digest()
    }

    fn report_metrics(&self, metrics: &mut MetricSet) {
        self.protocol().report_metrics(metrics);
    }

    fn check_readiness(&self, now: Instant) -> Result<(), String> {
        self.protocol().check_readiness(now)
    }
}

impl<S: TypedService> InspectableProcess for ServingProcess<S> {
    fn set_messaging(&mut self, messaging: Messaging) {
        set_messaging(&mut self.0, messaging);
    }

    fn set_branch_oracle(&mut self, oracle: BranchOracle) {
        set_branch_oracle(&mut self.0, oracle);
    }

    fn intercept_messages(&mut self) {
        intercept_messages(&mut self.0);
    }

    fn release_messages(&mut self, now: Now, out: &mut Outbox, edit: MessageEdit<'_>) {
        release_messages(&mut self.0, now, out, edit);
    }

    fn state(&self) -> &dyn Any {
        self.0.protocol()
    }

    fn state_digest(&self) -> Option<u64> {
        self.0.protocol().state_digest()
    }

    fn report_metrics(&self, metrics: &mut MetricSet) {
        self.0.protocol().report_metrics(metrics);
    }

    fn check_readiness(&self, now: Instant) -> Result<(), String> {
        self.0.protocol().check_readiness(now)
    }
}

/// Returns the first panic among the tasks of this thread's `TokioNode` since the last call.
#[cfg(any(feature = "serve", feature = "recordings"))]
pub(crate) fn take_task_panic() -> Option<String> {
    #[cfg(feature = "tokio-node")]
    return crate::tokio_node::refusals::take_panic();
    #[cfg(not(feature = "tokio-node"))]
    None
}

pub(crate) type NodeConstructor = Arc<dyn Fn(&NodeConfig) -> Box<dyn InspectableProcess> + Send + Sync>;

/// Byte strings to write to a blank device, each with its offset.
pub(crate) type DeviceWrites = Vec<(u64, Vec<u8>)>;

pub(crate) type DeviceFormatter =
    Arc<dyn Fn(ClusterId, NodeId, &Geometry) -> Result<DeviceWrites, String> + Send + Sync>;

/// Nodes of one type, with consecutive ids.
#[derive(Clone)]
pub(crate) struct NodeGroup {
    pub(crate) count: u8,
    pub(crate) factory: NodeConstructor,
    #[cfg_attr(not(feature = "sim"), allow(dead_code))]
    pub(crate) node_type: TypeId,
    pub(crate) serves_clients: bool,
    /// `None` formats the device for a `TypedLog`.
    pub(crate) formatter: Option<DeviceFormatter>,
}

/// A number that configures the nodes.
#[derive(Clone)]
pub(crate) struct ProtocolSetting {
    /// The value on real machines, unless the command line gives another.
    pub(crate) default: u64,
    pub(crate) simulated: RangeInclusive<u64>,
    /// Whether it is drawn also in the seeds in which the others have their defaults.
    pub(crate) is_always_drawn: bool,
    /// Whether it has one value on all nodes, and at all of their starts.
    pub(crate) is_fixed: bool,
}

/// A protocol without its types.
#[derive(Clone)]
pub(crate) struct ProtocolDefinition {
    pub(crate) name: &'static str,
    pub(crate) groups: Vec<NodeGroup>,
    pub(crate) settings: BTreeMap<&'static str, ProtocolSetting>,
    /// They return the shape of the messages, and those of the requests and responses.
    pub(crate) peer_shapes: fn() -> TypeShapes,
    pub(crate) client_shapes: fn() -> TypeShapes,
    /// Whether an encoded request needs an administrator's password.
    pub(crate) is_administrative: fn(&[u8]) -> bool,
    /// Whether an encoded response is the result of its request.
    pub(crate) is_completed: fn(&[u8]) -> bool,
    pub(crate) changes_members: bool,
    pub(crate) recovers_lost_data: bool,
    pub(crate) founds_again: bool,
    pub(crate) crash_limit: CrashLimit,
    #[cfg_attr(not(any(feature = "sim", feature = "serve")), allow(dead_code))]
    pub(crate) allows_caught_panics: bool,
    pub(crate) allows_unready_members: bool,
    pub(crate) messaging: Messaging,
    pub(crate) nesting: Nesting,
    #[cfg(feature = "sim")]
    pub(crate) intruders: Option<crate::simulation::IntruderPlan>,
    #[cfg(feature = "sim")]
    pub(crate) backups: Option<Arc<crate::simulation::__private::BackupCounts>>,
}

impl ProtocolDefinition {
    /// Returns the number of nodes that the protocol declares.
    pub(crate) fn size(&self) -> usize {
        self.groups.iter().map(|group| usize::from(group.count)).sum()
    }

    /// Checks that a cluster can have `nodes` nodes. With several types of node, the ids determine the types, so only
    /// the declared size is possible.
    pub(crate) fn check_size(&self, nodes: usize) -> Result<(), String> {
        let (name, declared) = (self.name, self.size());
        if !(1..=MAX_NODES).contains(&nodes) {
            return Err(format!("a cluster of `{name}` cannot have {nodes} nodes: give it 1 to {MAX_NODES}"));
        }
        if self.groups.len() > 1 && nodes != declared {
            return Err(format!("`{name}` has several types of node: give it {declared} nodes, not {nodes}"));
        }
        Ok(())
    }

    /// Whether nodes can appear at new addresses, so that their hosts keep an address book.
    pub(crate) fn has_address_book(&self) -> bool {
        self.changes_members || self.recovers_lost_data
    }

    /// Returns the values that the settings have on real machines by default.
    pub(crate) fn default_settings(&self) -> BTreeMap<String, u64> {
        self.settings.iter().map(|(name, setting)| ((*name).to_owned(), setting.default)).collect()
    }

    /// Looks up a name that `--set` gives.
    pub(crate) fn setting_named(&self, name: &str) -> Result<&'static str, String> {
        let known: Vec<&str> = self.settings.keys().copied().collect();
        known.iter().copied().find(|own| *own == name).ok_or_else(|| {
            let advice = match known.is_empty() {
                true => "declare it with `Protocol::setting`".to_owned(),
                false => format!("its settings are {}", known.join(", ")),
            };
            format!("--set: `{}` has no setting `{name}`: {advice}", self.name)
        })
    }

    /// Returns the group of a node, in a cluster whose size has been checked.
    pub(crate) fn group_of(&self, node: NodeId) -> &NodeGroup {
        let mut by_node = self.groups.iter().flat_map(|group| std::iter::repeat_n(group, group.count.into()));
        by_node.nth(node.0.into()).unwrap_or(&self.groups[0])
    }

    pub(crate) fn has_servers(&self) -> bool {
        self.groups.iter().any(|group| group.serves_clients)
    }

    /// Returns those of `nodes` to which clients send requests.
    pub(crate) fn servers(&self, nodes: PeerSet) -> PeerSet {
        nodes.iter().filter(|node| self.group_of(*node).serves_clients).collect()
    }

    /// Returns a copy whose messages have the kinds that new plans give them, and not those of 0.1.5.
    pub(crate) fn with_inner_kinds(&self) -> Self {
        let has_inner_kinds = (self.peer_shapes)().hides_its_kind();
        let messaging = Messaging { has_inner_kinds, names_variants: true, ..self.messaging };
        ProtocolDefinition { messaging, ..self.clone() }
    }

    /// Returns the writes that format a simulated device. A log asks for a checkpoint after `interval` records.
    pub(crate) fn format_simulated(
        &self,
        cluster: ClusterId,
        node: NodeId,
        geometry: &Geometry,
        interval: Option<u32>,
    ) -> Result<DeviceWrites, String> {
        let writes = match &self.group_of(node).formatter {
            Some(format) => format(cluster, node, geometry),
            None => crate::log::format(cluster, node, 1 + u64::from(node.0), geometry, interval),
        };
        writes.map_err(|why| format!("the device of {node} cannot be formatted ({why}): check `device_size`"))
    }

    /// Creates the process of a node, for one incarnation.
    pub(crate) fn process(&self, config: &NodeConfig) -> Box<dyn InspectableProcess> {
        let mut process = (self.group_of(config.node).factory)(config);
        process.set_messaging(self.messaging);
        process
    }
}
