//! What the operator of a simulated cluster can request (`docs/protocols/operator.md`).

use super::SimulationSpec;
use crate::simulation::RequestId;
use seedfast_boundary::{Buffer, BufferMut, NodeId, PeerSet};
use seedfast_typed::{Disposition, TypedProcess, TypedService, decode, encode};
use std::any::{Any, TypeId, type_name};
use std::fmt;
use std::sync::Arc;

/// What one of the operator's requests is for.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::simulation) enum RequestPurpose {
    Add,
    Promote,
    Remove,
    SetMembers,
    Action(&'static str, ActionScope),
}

#[derive(Clone, Copy, PartialEq)]
pub(in crate::simulation) enum ActionScope {
    /// It names a node, and goes to the cluster.
    Targeted,
    Cluster,
    /// Only the node that it names receives it.
    Local,
}

type RequestBuilder<Q> = Arc<dyn Fn(RequestId, PeerSet) -> Q + Send + Sync>;
type ResponseReader = Arc<dyn Fn(&[u8]) -> Option<OperatorResponse> + Send + Sync>;
/// Returns whether the state of a node has the data of its lost disk again; `None` for another type of node.
type StatePredicate = Arc<dyn Fn(&dyn Any) -> Option<bool> + Send + Sync>;

/// What `restored_when` has stated for one type of nodes.
#[derive(Clone)]
pub(in crate::simulation) struct RestoredCondition {
    pub(in crate::simulation) node_type: TypeId,
    pub(in crate::simulation) type_name: &'static str,
    pub(in crate::simulation) holds: StatePredicate,
}

/// What an operator can request of a protocol whose requests have the type `Q`, and whose responses have the type `R`.
///
/// It needs the feature `sim`.
///
/// Two different sets of members for one version fail the run. Include nodes of other types, such as a manager, in the set,
/// or `converges` skips them. A request that was redirected must not change the members.
///
/// With `sizes([3, 5])`, [`members`](Self::members) keeps 3 to 5 members, and [`member_sets`](Self::member_sets) exactly 3
/// or 5. With `sizes([3])`, the former may add a fourth. Without `sizes`, the cluster grows or shrinks by one node.
///
/// The limits of `tolerates` and `max_down` hold for a new membership as soon as the operator has requested it, and for an
/// old one until all healthy members have reported a later one.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// enum Request {
///     AddNode(NodeId),
///     RemoveNode(NodeId),
///     HandOver(NodeId),
/// }
///
/// let operator: Operator<Request, bool> =
///     Operator::members(Request::AddNode, Request::RemoveNode).action("hand over", Request::HandOver);
/// ```
#[must_use = "pass it to `Protocol::operator`"]
pub struct Operator<Q, R> {
    requests: Vec<(RequestPurpose, RequestBuilder<Q>)>,
    is_final_refusal: fn(&R) -> bool,
    reuses_ids: bool,
}

impl<Q, R> fmt::Debug for Operator<Q, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Operator").field("requests", &self.requests.len()).finish_non_exhaustive()
    }
}

impl<Q, R> Default for Operator<Q, R> {
    fn default() -> Self {
        Operator { requests: Vec::new(), is_final_refusal: |_| false, reuses_ids: true }
    }
}

impl<Q: 'static, R> Operator<Q, R> {
    /// Creates an operator that changes no members. Give it an [action](Self::action).
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an operator that adds and removes single nodes. It repeats a request, whatever the response is, until a
    /// node reports the change with `Context::set_members`.
    pub fn members(
        add: impl Fn(NodeId) -> Q + Send + Sync + 'static,
        remove: impl Fn(NodeId) -> Q + Send + Sync + 'static,
    ) -> Self {
        Self::new().with_node(RequestPurpose::Add, add).with_node(RequestPurpose::Remove, remove)
    }

    /// Creates an operator that requests whole sets of members, as for joint consensus or stop signs.
    pub fn member_sets(request: impl Fn(PeerSet) -> Q + Send + Sync + 'static) -> Self {
        Self::new().with(RequestPurpose::SetMembers, request)
    }

    /// States that a node is added as a learner, and becomes a member by this second request.
    ///
    /// # Panics
    /// Unless the operator was created with [`members`](Self::members).
    #[track_caller]
    pub fn promotes(self, request: impl Fn(NodeId) -> Q + Send + Sync + 'static) -> Self {
        assert!(
            self.requests.iter().any(|(purpose, _)| *purpose == RequestPurpose::Add),
            "`promotes` follows a request that adds a node: begin with `Operator::members`"
        );
        self.with_node(RequestPurpose::Promote, request)
    }

    /// Adds a request to the cluster that names a node, such as a handover. That node is usually a member.
    ///
    /// # Panics
    /// If the name is empty, or another action has it. Plans and reports refer to an action by its name.
    #[track_caller]
    pub fn action(self, name: &'static str, request: impl Fn(NodeId) -> Q + Send + Sync + 'static) -> Self {
        self.with_node(RequestPurpose::Action(name, ActionScope::Targeted), request)
    }

    /// Adds an [action](Self::action) that names no node.
    #[track_caller]
    pub fn cluster_action(self, name: &'static str, request: impl Fn() -> Q + Send + Sync + 'static) -> Self {
        self.with(RequestPurpose::Action(name, ActionScope::Cluster), move |_| request())
    }

    /// Adds an [action](Self::action) that only the given node receives, such as a snapshot. It follows no redirect.
    #[track_caller]
    pub fn node_action(
        self,
        name: &'static str,
        request: impl Fn(NodeId) -> Q + Send + Sync + 'static,
    ) -> Self {
        self.with_node(RequestPurpose::Action(name, ActionScope::Local), request)
    }

    /// States which responses refuse a request permanently, and without any effect. Such a change need not complete.
    pub fn gives_up_on(mut self, is_final_refusal: fn(&R) -> bool) -> Self {
        self.is_final_refusal = is_final_refusal;
        self
    }

    /// States that a node must not be added again once its removal was requested.
    pub fn never_reuses_ids(mut self) -> Self {
        self.reuses_ids = false;
        self
    }

    /// Combines each request so far with an id, for a protocol that deduplicates requests. The operator's requests
    /// overlap, so each has a client number of its own, from 64.
    pub fn with_ids<P: 'static>(
        self,
        combine: impl Fn(RequestId, Q) -> P + Send + Sync + 'static,
    ) -> Operator<P, R> {
        let combine = Arc::new(combine);
        let requests = self.requests.into_iter().map(|(purpose, build)| -> (_, RequestBuilder<P>) {
            let combine = combine.clone();
            (purpose, Arc::new(move |id, nodes| combine(id, build(id, nodes))))
        });
        Operator {
            requests: requests.collect(),
            is_final_refusal: self.is_final_refusal,
            reuses_ids: self.reuses_ids,
        }
    }

    #[track_caller]
    fn with_node(
        self,
        purpose: RequestPurpose,
        request: impl Fn(NodeId) -> Q + Send + Sync + 'static,
    ) -> Self {
        self.with(purpose, move |nodes| request(nodes.iter().next().expect("the step has been checked")))
    }

    #[track_caller]
    fn with(
        mut self,
        purpose: RequestPurpose,
        request: impl Fn(PeerSet) -> Q + Send + Sync + 'static,
    ) -> Self {
        if let RequestPurpose::Action(name, _) = purpose {
            let is_taken = self
                .requests
                .iter()
                .any(|(other, _)| matches!(other, RequestPurpose::Action(own, _) if *own == name));
            assert!(!name.is_empty() && !is_taken, "the operator's action `{name}` needs a name of its own");
        }
        self.requests.push((purpose, Arc::new(move |_, nodes| request(nodes))));
        self
    }
}

pub(in crate::simulation) struct OperatorRequest {
    pub(in crate::simulation) bytes: Buffer,
    pub(in crate::simulation) text: String,
    pub(in crate::simulation) is_idempotent: bool,
    pub(in crate::simulation) is_administrative: bool,
}

pub(in crate::simulation) struct OperatorResponse {
    pub(in crate::simulation) sequence: u64,
    pub(in crate::simulation) disposition: Disposition,
    pub(in crate::simulation) is_final_refusal: bool,
    pub(in crate::simulation) text: String,
}

/// An [`Operator`] without the types of its protocol.
#[derive(Clone)]
pub(in crate::simulation) struct OperatorSpec {
    requests: Vec<(RequestPurpose, RequestBuilder<OperatorRequest>)>,
    pub(in crate::simulation) read: ResponseReader,
    pub(in crate::simulation) reuses_ids: bool,
}

impl OperatorSpec {
    pub(in crate::simulation) fn builder(
        &self,
        purpose: RequestPurpose,
    ) -> Option<&RequestBuilder<OperatorRequest>> {
        self.requests.iter().rfind(|(own, _)| *own == purpose).map(|(_, build)| build)
    }

    pub(in crate::simulation) fn has(&self, purpose: RequestPurpose) -> bool {
        self.builder(purpose).is_some()
    }

    pub(in crate::simulation) fn changes_members(&self) -> bool {
        self.has(RequestPurpose::Add) || self.has(RequestPurpose::SetMembers)
    }

    /// Returns the operator for a cluster with fixed members, unless it has nothing left to request.
    pub(in crate::simulation) fn with_only_actions(mut self) -> Option<Self> {
        self.requests.retain(|(purpose, _)| matches!(purpose, RequestPurpose::Action(..)));
        (!self.requests.is_empty()).then_some(self)
    }

    pub(in crate::simulation) fn actions(&self) -> impl Iterator<Item = (&'static str, ActionScope)> {
        self.requests.iter().filter_map(|(purpose, _)| match *purpose {
            RequestPurpose::Action(name, scope) => Some((name, scope)),
            _ => None,
        })
    }
}

impl SimulationSpec {
    /// Does the work of `Protocol::operator`, and panics as that does.
    #[track_caller]
    pub fn set_operator<S: TypedService>(&mut self, operator: Operator<S::Request, S::Response>) {
        assert!(!operator.requests.is_empty(), "the operator has nothing to request: give it an `action`");
        assert!(self.operator.is_none(), "the protocol already has an operator: give that one all actions");
        let Operator { requests, is_final_refusal, reuses_ids } =
            operator.with_ids(|_, request| OperatorRequest {
                bytes: encode(&request, BufferMut::new()),
                text: format!("{request:?}"),
                is_idempotent: S::is_idempotent(&request),
                is_administrative: S::is_administrative(&request),
            });
        let read: ResponseReader = Arc::new(move |bytes| {
            let (sequence, response) = decode::<(u64, S::Response)>(bytes).ok()?;
            Some(OperatorResponse {
                sequence,
                disposition: S::disposition(&response),
                is_final_refusal: is_final_refusal(&response),
                text: format!("{response:?}"),
            })
        });
        self.operator = Some(OperatorSpec { requests, read, reuses_ids });
    }

    /// States when a node of the type `T` has recovered its lost data.
    pub fn add_restored<T: TypedProcess + 'static>(
        &mut self,
        is_restored: impl Fn(&T) -> bool + Send + Sync + 'static,
    ) {
        self.restored.push(RestoredCondition {
            node_type: TypeId::of::<T>(),
            type_name: type_name::<T>(),
            holds: Arc::new(move |state| state.downcast_ref().map(&is_restored)),
        });
    }
}
