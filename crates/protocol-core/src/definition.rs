//! What the simulator, the server and the replay of a recording all need of a protocol: its nodes and its settings.

use crate::crash_limit::CrashLimit;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, Geometry, Instant, NodeId, Now, Outbox, PeerSet, Process};
use seedfast_typed::{
    BranchOracle, InterceptedMessage, Messaging, MetricSet, Nesting, ServingProcess, TypeShapes, Typed,
    TypedProcess, TypedService, intercept_messages, protocol_node, release_messages, set_branch_oracle,
    set_messaging,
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
    /// changes its members (`Protocol::changes_members`) has such nodes.
    Spare,
    /// It replaces a lost device of this id, so the node may have made promises of which it has no record. Only a
    /// protocol that recovers lost data (`Protocol::recovers_lost_data`) has such nodes.
    LostData,
}

/// A restore from one directory, for a protocol that supports it (`Protocol::founds_again`).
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
    /// Returns the value of a setting (`Protocol::setting`).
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

/// Returns the configuration of a real node, or of the replay of its recording.
pub fn served_config(
    node: NodeId,
    nodes: PeerSet,
    present_members: PeerSet,
    origin: NodeOrigin,
    refounding: Option<Refounding>,
    settings: BTreeMap<String, u64>,
) -> NodeConfig {
    NodeConfig { node, nodes, present_members, origin, refounding, settings, has_transport: true }
}

/// Returns the values of all settings of a node.
pub fn settings_of(config: &NodeConfig) -> &BTreeMap<String, u64> {
    &config.settings
}

/// Returns the restore with this number, from the log of `source`.
pub fn refounding_from(number: u64, source: NodeId) -> Refounding {
    Refounding { number, source }
}

pub(crate) type MessageEdit<'a> = &'a mut dyn FnMut(Vec<InterceptedMessage>) -> Vec<InterceptedMessage>;

/// A process whose typed state invariants and monitoring can read.
pub trait InspectableProcess: Process {
    /// Sets how the messages of the process are framed and delivered.
    fn set_messaging(&mut self, messaging: Messaging);
    /// Sets what decides the rare branches of the process.
    fn set_branch_oracle(&mut self, oracle: BranchOracle);
    /// Keeps the messages of the following turns from leaving, until they are released as `edit` leaves them.
    fn intercept_messages(&mut self);
    /// Sends the intercepted messages as `edit` returns them.
    fn release_messages(&mut self, now: Now, out: &mut Outbox, edit: MessageEdit<'_>);

    /// Returns the user's node.
    fn state(&self) -> &dyn Any;
    /// Calls the method of this name of the user's node.
    fn state_digest(&self) -> Option<u64>;
    /// Calls the method of this name of the user's node.
    fn report_metrics(&self, metrics: &mut MetricSet);
    /// Calls the method of this name of the user's node.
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
pub fn take_task_panic() -> Option<String> {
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
pub struct NodeGroup {
    /// The number of nodes.
    pub count: u8,
    pub(crate) factory: NodeConstructor,
    pub(crate) node_type: TypeId,
    /// Whether clients send requests to these nodes.
    pub serves_clients: bool,
    /// `None` formats the device for a `TypedLog`.
    pub formatter: Option<DeviceFormatter>,
}

impl NodeGroup {
    /// Describes nodes that serve clients.
    pub fn serving<T: TypedService>(
        count: u8,
        node: impl Fn(&NodeConfig) -> T + Send + Sync + 'static,
    ) -> Self {
        let factory: NodeConstructor = Arc::new(move |config| {
            Box::new(ServingProcess(protocol_node(node(config), config.nodes, config.has_transport)))
        });
        NodeGroup { count, factory, node_type: TypeId::of::<T>(), serves_clients: true, formatter: None }
    }

    /// Describes nodes that serve no clients.
    pub fn without_clients<T: TypedProcess + 'static>(
        count: u8,
        node: impl Fn(&NodeConfig) -> T + Send + Sync + 'static,
    ) -> Self {
        let factory: NodeConstructor =
            Arc::new(move |config| Box::new(protocol_node(node(config), config.nodes, config.has_transport)));
        NodeGroup { count, factory, node_type: TypeId::of::<T>(), serves_clients: false, formatter: None }
    }
}

/// A number that configures the nodes.
#[derive(Clone)]
pub struct ProtocolSetting {
    /// The value on real machines, unless the command line gives another.
    pub default: u64,
    /// The values that seeds draw.
    pub simulated: RangeInclusive<u64>,
    /// Whether it is drawn also in the seeds in which the others have their defaults.
    pub is_always_drawn: bool,
    /// Whether it has one value on all nodes, and at all of their starts.
    pub is_fixed: bool,
}

/// A protocol without its types.
#[derive(Clone)]
pub struct ProtocolDefinition {
    /// The name that data directories and recordings store.
    pub name: &'static str,
    /// The nodes, in the order of their ids.
    pub groups: Vec<NodeGroup>,
    /// The settings, by name.
    pub settings: BTreeMap<&'static str, ProtocolSetting>,
    /// They return the shape of the messages, and those of the requests and responses.
    pub peer_shapes: fn() -> TypeShapes,
    /// Returns the shapes of the requests and responses.
    pub client_shapes: fn() -> TypeShapes,
    /// Whether an encoded request needs an administrator's password.
    pub is_administrative: fn(&[u8]) -> bool,
    /// Whether an encoded response is the result of its request.
    pub is_completed: fn(&[u8]) -> bool,
    /// Whether nodes can join and leave.
    pub changes_members: bool,
    /// Whether a node may return with an empty device.
    pub recovers_lost_data: bool,
    /// Whether the log of one node is enough to found the cluster again.
    pub founds_again: bool,
    /// How many nodes may be down at once.
    pub crash_limit: CrashLimit,
    /// Whether a node continues correctly after it has caught a panic.
    pub allows_caught_panics: bool,
    /// Whether a healthy member may stay unready.
    pub allows_unready_members: bool,
    /// How messages are framed and delivered.
    pub messaging: Messaging,
    /// How deeply values may be nested.
    pub nesting: Nesting,
    #[cfg(feature = "sim")]
    pub(crate) intruders: Option<crate::simulation::IntruderPlan>,
    #[cfg(feature = "sim")]
    pub(crate) backups: Option<Arc<crate::simulation::BackupCounts>>,
}

impl ProtocolDefinition {
    /// Describes a protocol that has the types of `S`, and no nodes yet.
    pub fn new<S: TypedService>(name: &'static str) -> Self {
        ProtocolDefinition {
            name,
            groups: Vec::new(),
            settings: BTreeMap::new(),
            peer_shapes: crate::types::peer_shapes::<S>,
            client_shapes: crate::types::client_shapes::<S>,
            is_administrative: seedfast_typed::is_administrative::<S>,
            is_completed: seedfast_typed::is_completed::<S>,
            changes_members: false,
            recovers_lost_data: false,
            founds_again: false,
            crash_limit: CrashLimit::default(),
            allows_caught_panics: false,
            allows_unready_members: false,
            messaging: Messaging::default(),
            nesting: Nesting::Ordinary,
            #[cfg(feature = "sim")]
            intruders: None,
            #[cfg(feature = "sim")]
            backups: None,
        }
    }

    /// Returns the number of nodes that the protocol declares.
    pub fn size(&self) -> usize {
        self.groups.iter().map(|group| usize::from(group.count)).sum()
    }

    /// Checks that a cluster can have `nodes` nodes. With several types of node, the ids determine the types, so only
    /// the declared size is possible.
    pub fn check_size(&self, nodes: usize) -> Result<(), String> {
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
    pub fn has_address_book(&self) -> bool {
        self.changes_members || self.recovers_lost_data
    }

    /// Returns the values that the settings have on real machines by default.
    pub fn default_settings(&self) -> BTreeMap<String, u64> {
        self.settings.iter().map(|(name, setting)| ((*name).to_owned(), setting.default)).collect()
    }

    /// Looks up a name that `--set` gives.
    pub fn setting_named(&self, name: &str) -> Result<&'static str, String> {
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
    pub fn group_of(&self, node: NodeId) -> &NodeGroup {
        let mut by_node = self.groups.iter().flat_map(|group| std::iter::repeat_n(group, group.count.into()));
        by_node.nth(node.0.into()).unwrap_or(&self.groups[0])
    }

    /// Whether any node serves clients.
    pub fn has_servers(&self) -> bool {
        self.groups.iter().any(|group| group.serves_clients)
    }

    /// Returns those of `nodes` to which clients send requests.
    pub fn servers(&self, nodes: PeerSet) -> PeerSet {
        nodes.iter().filter(|node| self.group_of(*node).serves_clients).collect()
    }

    /// Returns a copy whose messages have the kinds that they have in a seed.
    pub fn with_inner_kinds(&self) -> Self {
        let has_inner_kinds = (self.peer_shapes)().hides_its_kind();
        let messaging = Messaging { has_inner_kinds, ..self.messaging };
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
    pub fn process(&self, config: &NodeConfig) -> Box<dyn InspectableProcess> {
        let mut process = (self.group_of(config.node).factory)(config);
        process.set_messaging(self.messaging);
        process
    }
}
