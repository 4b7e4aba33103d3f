//! The builder with which a program describes its protocol.

use crate::definition::{NodeConfig, NodeGroup, ProtocolDefinition, ProtocolSetting};
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, Geometry, NodeId};
use seedfast_protocol_core::crash_limit::NodeLimit;
use seedfast_typed::{Nesting, TypedProcess, TypedService};
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// A protocol whose clients use the requests and responses of `S`.
///
/// It collects statements about the protocol, and [`main`](Self::main) then gives the program its commands: `run` and
/// `replay` for the simulator, and `local`, `serve` and `call` for real processes. Both create their nodes in the same way.
///
/// | to state | begin with | feature |
/// |---|---|---|
/// | the nodes and their settings | [`new`](Self::new), [`nodes`](Self::nodes), [`setting`](Self::setting) | none |
/// | what the nodes support | [`changes_members`](Self::changes_members), [`ordered_links`](Self::ordered_links) | none |
/// | what clients and an operator do | [`clients`](Self::clients), [`operator`](Self::operator) | `sim` |
/// | what must hold | [`specification`](Self::specification), [`invariant`](Self::invariant), [`converges`](Self::converges), [`budget`](Self::budget) | `sim` |
/// | which faults it survives | [`tolerates`](Self::tolerates), [`sizes`](Self::sizes), [`faults`](Self::faults), [`rule`](Self::rule) | `sim` |
/// | one scripted run | [`directed`](Self::directed) | `sim` |
/// | a node inside your application | [`format_node`](Self::format_node), [`start_node`](Self::start_node) | `serve` |
///
/// A production build lacks the feature `sim`, so the statements that need it stand under a `cfg`:
///
/// ```no_run
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Debug, Serialize, Deserialize)]
/// # enum Request { Put(u64, u64), Get(u64) }
/// # struct Store { applied: u64, committed: u64 }
/// # impl Store { fn new(_: &NodeConfig) -> Self { Store { applied: 0, committed: 0 } } }
/// # impl TypedProcess for Store {
/// #     type Message = ();
/// #     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
/// #     fn receive(&mut self, _: NodeId, _: (), _: &mut Context<'_, Self>) {}
/// # }
/// # impl TypedService for Store {
/// #     type Request = Request;
/// #     type Response = Option<u64>;
/// #     fn request(&mut self, _: Request, _: ReplyTo, _: &mut Context<'_, Self>) {}
/// # }
/// fn main() -> ExitCode {
///     let store = Protocol::new("store", 3, Store::new).setting("batch", 64, 1..=8);
///     #[cfg(feature = "sim")]
///     let store = store
///         .clients(3, ClientWorkload::registers(Request::Put, Request::Get, |value| Returned::Value(*value)))
///         .invariant("nothing is applied early", |nodes: &[&Store]| {
///             nodes.iter().all(|node| node.applied <= node.committed)
///         })
///         .tolerates(NodeLimit::Minority, LastingFault::ALL);
///     store.main()
/// }
/// ```
#[must_use = "call `main`, or return the protocol from a test"]
pub struct Protocol<S> {
    pub(crate) definition: ProtocolDefinition,
    #[cfg(feature = "sim")]
    pub(crate) simulation: seedfast_protocol_core::simulation::SimulationSpec,
    service: PhantomData<fn() -> S>,
}

impl<S> fmt::Debug for Protocol<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Protocol")
            .field("name", &self.definition.name)
            .field("nodes", &self.definition.size())
            .finish_non_exhaustive()
    }
}

impl<S: TypedService> Protocol<S> {
    /// Describes a cluster of `nodes` nodes that serve clients. `node` is called for each incarnation of each of them.
    ///
    /// Data directories and recordings store the name, and a program with another name refuses them.
    ///
    /// # Panics
    /// Unless there are 1 to 64 nodes.
    #[track_caller]
    pub fn new(
        name: &'static str,
        nodes: u8,
        node: impl Fn(&NodeConfig) -> S + Send + Sync + 'static,
    ) -> Self {
        Self::empty(name).servers(nodes, node)
    }

    pub(crate) fn empty(name: &'static str) -> Self {
        Protocol {
            definition: ProtocolDefinition::new::<S>(name),
            #[cfg(feature = "sim")]
            simulation: seedfast_protocol_core::simulation::SimulationSpec::new(name),
            service: PhantomData,
        }
    }

    /// Adds nodes of another type that also serve clients. They get the next ids.
    ///
    /// # Panics
    /// If `count` is 0, or the cluster would have more than 64 nodes.
    #[track_caller]
    pub fn servers<T>(self, count: u8, node: impl Fn(&NodeConfig) -> T + Send + Sync + 'static) -> Self
    where
        T: TypedService<Message = S::Message, Request = S::Request, Response = S::Response>,
    {
        self.with_group(NodeGroup::serving(count, node))
    }

    /// Adds nodes of another type that serve no clients, such as managers or witnesses. They get the next ids.
    ///
    /// # Panics
    /// If `count` is 0, or the cluster would have more than 64 nodes.
    #[track_caller]
    pub fn nodes<T>(self, count: u8, node: impl Fn(&NodeConfig) -> T + Send + Sync + 'static) -> Self
    where
        T: TypedProcess<Message = S::Message> + 'static,
    {
        self.with_group(NodeGroup::without_clients(count, node))
    }

    #[track_caller]
    fn with_group(mut self, group: NodeGroup) -> Self {
        let name = self.definition.name;
        assert!(group.count > 0, "`{name}` has 0 nodes of one type: give it at least 1");
        self.definition.groups.push(group);
        let size = self.definition.size();
        assert!(size <= MAX_NODES, "`{name}` has {size} nodes: give it at most {MAX_NODES}");
        self
    }

    /// Formats the devices of the nodes that were added last with `format`, and not for a `TypedLog`. It returns the
    /// byte strings to write to a blank device, each with its offset.
    pub fn formatted_with<E: Display>(
        mut self,
        format: impl Fn(ClusterId, NodeId, &Geometry) -> Result<Vec<(u64, Vec<u8>)>, E> + Send + Sync + 'static,
    ) -> Self {
        let group = self.definition.groups.last_mut().expect("`new` adds a group");
        group.formatter = Some(Arc::new(move |cluster, node, geometry| {
            format(cluster, node, geometry).map_err(|error| error.to_string())
        }));
        self
    }

    /// Declares that nodes can join and leave. A new node starts empty, as a [`Spare`](crate::NodeOrigin::Spare) of the
    /// first type, and the protocol reports its decisions with `Context::set_members`.
    ///
    /// In the simulator, a protocol that has no operator chooses its members itself, and every seed has two spares.
    pub fn changes_members(mut self) -> Self {
        self.definition.changes_members = true;
        self
    }

    /// Declares that a node whose device is lost may return under its id with an empty one, because it recovers from
    /// the others. Its origin is then [`LostData`](crate::NodeOrigin::LostData). By default, its peers refuse it.
    ///
    /// Once the new directory has run, the peers refuse all earlier directories of that id.
    pub fn recovers_lost_data(mut self) -> Self {
        self.definition.recovers_lost_data = true;
        self
    }

    /// Declares that the log of one node is enough to found the cluster again, with any members. `restore --from-one` then
    /// gives a copy of it to each new founder, which gets a [`Refounding`](crate::Refounding) in its `NodeConfig`.
    pub fn founds_again(mut self) -> Self {
        self.definition.founds_again = true;
        self
    }

    /// States that only so many nodes may be down, impaired or recovering at once, as for a protocol whose state is in
    /// memory. A fault that would exceed the limit is not injected. Call it once for each type of node that recovers.
    ///
    /// The command `backup` refuses such a protocol, so state it outside of any `cfg`.
    ///
    /// # Panics
    /// If an earlier call had another limit.
    #[track_caller]
    pub fn max_down<T: TypedProcess + 'static>(
        mut self,
        nodes: NodeLimit,
        #[cfg_attr(not(feature = "sim"), expect(unused_variables, reason = "only seeds call it"))]
        is_recovering: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) -> Self {
        let earlier = self.definition.crash_limit.0.replace(nodes).unwrap_or(nodes);
        assert!(
            earlier == nodes,
            "`max_down` has both {earlier:?} and {nodes:?}: give all calls the same limit"
        );
        #[cfg(feature = "sim")]
        self.simulation.limit_down_nodes(nodes, is_recovering);
        self
    }

    /// Declares that a node continues correctly after it has caught a panic or a false contract.
    ///
    /// By default, a real `TokioNode` stops when one of its tasks panics, and any caught panic fails the seed.
    /// With this statement, the real node logs the panic, and reports mention it in a note.
    pub fn allow_caught_panics(mut self) -> Self {
        self.definition.allows_caught_panics = true;
        self
    }

    /// Declares that a healthy member may stay unready, as when only the leader passes `check_readiness`, so that a load
    /// balancer avoids the others. By default, a seed fails unless all healthy members become ready after the faults.
    pub fn allow_unready_members(mut self) -> Self {
        self.definition.allows_unready_members = true;
        self
    }

    /// Declares that messages must arrive in order, once and without gaps until their connection breaks, as over TCP.
    /// Both ends then get `TypedProcess::on_link_down`, and `on_link_up` when they can send again.
    ///
    /// It holds in the simulator and on real machines, where a node refuses peers without this declaration.
    ///
    /// A node connects to the members, and to any node to which it sends. Messages that were sent before the first
    /// connection are delivered when it begins. After an outage, a link needs up to half a second to work again.
    /// Acknowledgements count as messages in the costs, and the limit of a message is 41 bytes lower.
    pub fn ordered_links(mut self) -> Self {
        self.definition.messaging.is_ordered = true;
        self
    }

    /// Declares that messages, records or checkpoints may have more than 2,048 levels of nesting, as a boxed list of more
    /// than 1,000 links does. Messages may then have 32,768 levels, and stored values any number.
    ///
    /// Each node and each job then reserves 256 MiB of address space for its stack, instead of 8 MiB. Real nodes
    /// need it too, so state it outside of any `cfg`.
    pub fn deep_values(mut self) -> Self {
        self.definition.nesting = Nesting::Deep;
        self
    }

    /// Declares a number that nodes read with [`NodeConfig::setting`]. A real node gets `default`, unless it is started
    /// with `--set NAME=VALUE`. Some seeds have the defaults of all settings. The others draw a value from
    /// `simulated`, and shrinking moves it towards the start. `run --set` gives all seeds one value.
    ///
    /// A deadline that is missed only because of the defaults fails no seed, and the report names the setting.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn setting(mut self, name: &'static str, default: u64, simulated: RangeInclusive<u64>) -> Self {
        assert!(!simulated.is_empty(), "the range of the setting `{name}` is empty: swap its bounds");
        let setting = ProtocolSetting { default, simulated, is_always_drawn: false, is_fixed: false };
        self.definition.settings.insert(name, setting);
        self
    }

    /// Gives a [setting](Self::setting) a value of its simulated range in every run, and never its default. Call it for
    /// all settings whose values have to fit each other, such as a heartbeat and a timeout.
    ///
    /// # Panics
    /// If no earlier call has declared the setting.
    #[track_caller]
    pub fn always_drawn(mut self, name: &str) -> Self {
        match self.definition.settings.get_mut(name) {
            Some(setting) => setting.is_always_drawn = true,
            None => panic!(
                "the protocol has no setting `{name}`: declare it with `setting` before `always_drawn`"
            ),
        }
        self
    }

    /// Declares that a [setting](Self::setting) must never change, and be equal on all nodes, as if the stored data depends
    /// on it. A real node then refuses to start with another value than before, and refuses peers that have one. Without
    /// this, seeds restart nodes with other values.
    ///
    /// ```
    /// # use seedfast_protocol as seedfast;
    /// use seedfast::prelude::*;
    ///
    /// fn sharded<S: TypedService>(protocol: Protocol<S>) -> Protocol<S> {
    ///     protocol.setting("shards", 16, 1..=4).fixed_setting("shards")
    /// }
    /// ```
    ///
    /// # Panics
    /// If no earlier call has declared the setting.
    #[track_caller]
    pub fn fixed_setting(mut self, name: &str) -> Self {
        match self.definition.settings.get_mut(name) {
            Some(setting) => setting.is_fixed = true,
            None => panic!(
                "the protocol has no setting `{name}`: declare it with `setting` before `fixed_setting`"
            ),
        }
        self
    }
}

// A derived implementation would require `S: Clone`.
impl<S> Clone for Protocol<S> {
    fn clone(&self) -> Self {
        Protocol {
            definition: self.definition.clone(),
            #[cfg(feature = "sim")]
            simulation: self.simulation.clone(),
            service: PhantomData,
        }
    }
}

// Our tests add intruders and backups to the definition.
#[doc(hidden)]
impl<S> AsRef<ProtocolDefinition> for Protocol<S> {
    fn as_ref(&self) -> &ProtocolDefinition {
        &self.definition
    }
}

#[doc(hidden)]
impl<S> AsMut<ProtocolDefinition> for Protocol<S> {
    fn as_mut(&mut self) -> &mut ProtocolDefinition {
        &mut self.definition
    }
}
