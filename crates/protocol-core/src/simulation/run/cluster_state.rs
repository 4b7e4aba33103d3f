//! What a judge sees of the running nodes.

use super::host::LibraryHost;
use super::nodes::BorrowedProcess;
use seedfast_boundary::{NodeId, Now, PeerSet, one_line};
use seedfast_typed::TypedProcess;
use std::any::Any;
use std::cell::{Cell, Ref};
use std::fmt;

/// The typed state of all running nodes, except for Byzantine (`Protocol::byzantine`) ones.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # struct Replica { is_leader: bool }
/// # impl TypedProcess for Replica {
/// #     type Message = ();
/// #     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
/// #     fn receive(&mut self, _: NodeId, _: (), _: &mut Context<'_, Self>) {}
/// # }
/// fn healthy_leaders(cluster: &ClusterState<'_>) -> usize {
///     cluster.nodes::<Replica>().filter(|(id, node)| node.is_leader && !cluster.is_impaired(*id)).count()
/// }
/// ```
pub struct ClusterState<'a> {
    /// The nodes with the lowest ids, which need no allocation. A `SmallVec` would make the lifetime invariant.
    pub(super) first: [Option<(NodeId, BorrowedProcess<'a>)>; 8],
    pub(super) rest: Vec<(NodeId, BorrowedProcess<'a>)>,
    pub(super) host: &'a LibraryHost,
    pub(super) impaired: PeerSet,
    pub(super) members: PeerSet,
    pub(super) old: PeerSet,
    /// Whether a judge has found a node of the type that it asked for.
    pub(super) was_read: Cell<bool>,
}

impl fmt::Debug for ClusterState<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterState")
            .field("members", &self.members)
            .field("impaired", &self.impaired)
            .finish_non_exhaustive()
    }
}

// Programs that take a `&'a ClusterState<'a>` rely on covariance.
const _: for<'a> fn(&'a ClusterState<'static>) -> &'a ClusterState<'a> = |state| state;

impl ClusterState<'_> {
    fn processes(&self) -> impl Iterator<Item = &(NodeId, BorrowedProcess<'_>)> {
        self.first.iter().flatten().chain(&self.rest)
    }

    /// Returns the running nodes of one type, in the order of their ids. They include spares and removed nodes, but no
    /// [old ones](Self::is_old).
    pub fn nodes<T: TypedProcess + 'static>(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.processes().filter_map(|(node, process)| {
            let state = process.state().downcast_ref()?;
            self.was_read.set(true);
            Some((*node, state))
        })
    }

    /// Returns what `cx.now` of a node would be at this moment, also between its turns. A lease is valid by this clock.
    ///
    /// # Panics
    /// If the run has no such node.
    #[track_caller]
    pub fn clock(&self, node: NodeId) -> Now {
        self.host.clock(node)
    }

    /// Whether a node has a lasting fault that the protocol tolerates (`Protocol::tolerates`), so that it need not
    /// keep up. That is true of both ends of a cut link, and of a Byzantine node.
    pub fn is_impaired(&self, node: NodeId) -> bool {
        self.impaired.contains(node)
    }

    /// Returns the members of the highest version that any node has reported, or else the founders.
    pub fn members(&self) -> PeerSet {
        self.members
    }

    /// Whether a node has the build of `--upgrade-from`. Its state is in another process, where no judge can read it.
    pub fn is_old(&self, node: NodeId) -> bool {
        self.old.contains(node)
    }

    pub(super) fn running(&self) -> PeerSet {
        self.processes().map(|(node, _)| *node).collect()
    }

    pub(super) fn nodes_where(&self, holds: impl Fn(&dyn Any) -> bool) -> PeerSet {
        self.processes().filter(|(_, process)| holds(process.state())).map(|(node, _)| *node).collect()
    }

    /// Returns the state without all other nodes.
    pub(super) fn only(&self, node: NodeId) -> ClusterState<'_> {
        let own = self.first.iter().flatten().chain(&self.rest).filter(|(own, _)| *own == node);
        let rest = own.map(|(node, process)| (*node, Ref::clone(process))).collect();
        ClusterState { first: Default::default(), rest, was_read: Cell::new(false), ..*self }
    }

    /// Returns the beginning of the state of each node that describes it, one on a line.
    pub(super) fn describe(&self) -> String {
        let lines = self.processes().filter_map(|(node, process)| {
            Some(format!("\n{node}: {:.200}", one_line(&process.describe_state()?)))
        });
        lines.collect()
    }
}
