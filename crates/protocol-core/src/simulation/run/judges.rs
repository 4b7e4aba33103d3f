//! Judges of the typed state of the nodes.

use super::cluster_state::ClusterState;
use super::host::LibraryHost;
use super::steps::SpecificationSet;
use super::upgrade::{ForeignEvent, RunBuilds};
use seedfast_boundary::{Instant, NodeId, Now, PeerSet};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::{Doubt, Evidence, SubjectEvidence, WarningKind};
use seedfast_sim::{FailureName, FailureRecord};
use seedfast_typed::{TypedProcess, decode};
use serde::de::DeserializeOwned;
use smallvec::SmallVec;
use std::cell::Cell;
use std::fmt::{self, Display};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// A judge with a state of its own, which outlasts the crashes of nodes. Each method returns what is wrong as its error.
///
/// Add it with `Protocol::judge`. It needs the feature `sim`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # struct Participant { outcome: Option<bool> }
/// # impl TypedProcess for Participant {
/// #     type Message = ();
/// #     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
/// #     fn receive(&mut self, _: NodeId, _: (), _: &mut Context<'_, Self>) {}
/// # }
/// /// All participants reach one outcome, also across their restarts.
/// #[derive(Default)]
/// struct Atomic(Option<bool>);
///
/// impl StateJudge for Atomic {
///     fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
///         for (id, participant) in cluster.nodes::<Participant>() {
///             if let Some(outcome) = participant.outcome
///                 && *self.0.get_or_insert(outcome) != outcome
///             {
///                 return Err(format!("{id} has the other outcome"));
///             }
///         }
///         Ok(())
///     }
/// }
/// ```
pub trait StateJudge: 'static {
    /// Checks the cluster after a turn of any node.
    fn after_turn(&mut self, _cluster: &ClusterState<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Checks a value that a node has passed to `cx.observe`.
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        event.was_ignored.set(true);
        Ok(())
    }

    /// Checks the cluster once the faults and the clients have ended. The run continues until this succeeds, and fails
    /// if that takes too long (`Protocol::recovers_within`).
    fn converged(&mut self, _cluster: &ClusterState<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Reports what a ready judge has examined.
    #[doc(hidden)]
    fn evidence(&self, _evidence: &mut SubjectEvidence) {}
}

/// A value that a node has passed to `cx.observe`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// /// Nodes call `cx.observe(|| token)` when they grant a lock.
/// struct TokensIncrease(u64);
///
/// impl StateJudge for TokensIncrease {
///     fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
///         let token: u64 = event.value();
///         if token <= self.0 {
///             return Err(format!("{} grants the token {token} after {}", event.node, self.0));
///         }
///         self.0 = token;
///         Ok(())
///     }
/// }
/// ```
pub struct ObservedEvent<'a> {
    /// The true time, which no node can read.
    pub at: Instant,
    /// The node that reported it.
    pub node: NodeId,
    pub(super) bytes: &'a [u8],
    pub(super) host: &'a LibraryHost,
    pub(super) impaired: PeerSet,
    pub(super) members: PeerSet,
    pub(super) was_read: &'a Cell<bool>,
    /// Whether it has reached the default of [`StateJudge::observe`].
    pub(super) was_ignored: &'a Cell<bool>,
    pub(super) is_of_old_build: bool,
}

impl fmt::Debug for ObservedEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObservedEvent")
            .field("at", &self.at)
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}

impl ObservedEvent<'_> {
    /// Calls a judge. One that implements `observe` may read only the public fields, which leaves no mark.
    pub(super) fn pass_to(&self, judge: &mut dyn StateJudge) -> Result<(), String> {
        let verdict = judge.observe(self);
        if !self.was_ignored.take() {
            self.was_read.set(true);
        }
        verdict
    }

    /// Whether a node is [impaired](ClusterState::is_impaired) at the time of the event.
    pub fn is_impaired(&self, node: NodeId) -> bool {
        self.impaired.contains(node)
    }

    /// Returns the [members](ClusterState::members) at the time of the event.
    pub fn members(&self) -> PeerSet {
        self.members
    }

    /// Returns the [clocks](ClusterState::clock) of a node at the time of the event.
    #[track_caller]
    pub fn clock(&self, node: NodeId) -> Now {
        self.host.clock(node)
    }

    /// Returns the value.
    ///
    /// # Panics
    /// If it does not have this type. The encoding names no type, so all nodes have to report the same one.
    #[track_caller]
    pub fn value<T: DeserializeOwned>(&self) -> T {
        self.was_read.set(true);
        match decode(self.bytes) {
            Ok(value) => value,
            Err(_) if self.is_of_old_build => resume_unwind(Box::new(ForeignEvent)),
            Err(_) => panic!("{} observed a value of another type: use one enum for all events", self.node),
        }
    }
}

/// What an invariant returns: a `bool`, or a `Result` whose error describes the violation.
pub trait IntoVerdict {
    /// Returns what is wrong as the error.
    fn into_verdict(self) -> Result<(), String>;
}

impl IntoVerdict for bool {
    fn into_verdict(self) -> Result<(), String> {
        if self { Ok(()) } else { Err("it is false".to_owned()) }
    }
}

impl<E: Display> IntoVerdict for Result<(), E> {
    fn into_verdict(self) -> Result<(), String> {
        self.map_err(|error| error.to_string())
    }
}

/// When a condition on the nodes has to hold.
#[derive(Clone, Copy, PartialEq)]
pub enum CheckedWhen {
    /// After each turn of a node.
    AfterEveryTurn,
    /// Eventually, once the faults and the clients have ended.
    Settled,
}

type ClusterCondition = Arc<dyn Fn(&ClusterState<'_>) -> Result<(), String> + Send + Sync>;

/// A condition on the nodes of one type.
pub struct NodesJudge {
    when: CheckedWhen,
    holds: ClusterCondition,
}

impl NodesJudge {
    /// Returns the function that creates this judge for each run.
    pub fn factory<T: TypedProcess + 'static, V: IntoVerdict, F: Fn(&[&T]) -> V + Send + Sync + 'static>(
        when: CheckedWhen,
        holds: F,
    ) -> Box<dyn Fn() -> Self + Send + Sync> {
        let holds: ClusterCondition = Arc::new(move |cluster| {
            let mut nodes = SmallVec::<&T, 8>::new();
            let mut has_excused = false;
            for (node, state) in cluster.nodes() {
                if when == CheckedWhen::Settled
                    && (cluster.is_impaired(node) || !cluster.members().contains(node))
                {
                    has_excused = true;
                } else {
                    nodes.push(state);
                }
            }
            has_excused |= !cluster.old.is_empty();
            // While all nodes of the type are down, an invariant has no state to violate it.
            if nodes.is_empty() && (when == CheckedWhen::AfterEveryTurn || has_excused) {
                return Ok(());
            }
            holds(&nodes).into_verdict()
        });
        Box::new(move || NodesJudge { when, holds: holds.clone() })
    }
}

impl StateJudge for NodesJudge {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        if self.when == CheckedWhen::AfterEveryTurn { (self.holds)(cluster) } else { Ok(()) }
    }

    fn converged(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        if self.when == CheckedWhen::Settled { (self.holds)(cluster) } else { Ok(()) }
    }
}

pub(in crate::simulation) type JudgeFactory = Arc<dyn Fn() -> Box<dyn StateJudge> + Send + Sync>;

/// The judges of the states, events and steps of one run.
#[derive(Default)]
pub(super) struct RunningJudges {
    pub(super) of_states: Vec<RunningJudge>,
    pub(super) specifications: SpecificationSet,
    /// Whether every healthy member has to end ready.
    pub(super) demands_readiness: bool,
}

impl RunningJudges {
    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        self.of_states.iter().for_each(|judge| judge.evidence(evidence));
        self.specifications.evidence(evidence);
    }
}

/// A judge in one run.
pub(super) struct RunningJudge {
    name: &'static str,
    judge: Box<dyn StateJudge>,
    /// Number of calls in which it has read a node or an event.
    checks: u64,
    /// Whether it has read the states of nodes while some were old.
    has_skipped_old_nodes: bool,
    /// Whether its method `converged` has read a node.
    pub(super) has_read_end: bool,
    /// Why it judges nothing in a run with old nodes.
    pub(super) why_off: Option<&'static str>,
}

impl RunningJudge {
    pub(super) fn new(name: &'static str, factory: &JudgeFactory) -> Self {
        RunningJudge {
            name,
            judge: factory(),
            checks: 0,
            has_skipped_old_nodes: false,
            has_read_end: false,
            why_off: None,
        }
    }

    /// Calls one method of the judge. `was_read` is the flag of that method's argument.
    pub(super) fn check(
        &mut self,
        was_read: &Cell<bool>,
        method: impl FnOnce(&mut (dyn StateJudge + 'static)) -> Result<(), String>,
    ) -> Option<FailureRecord> {
        if self.why_off.is_some() {
            return None;
        }
        let verdict = method(&mut *self.judge);
        self.checks += u64::from(was_read.take());
        verdict.err().map(|what| FailureRecord::with_message(FailureName::user(self.name), what))
    }

    #[inline]
    pub(super) fn check_state(
        &mut self,
        state: &ClusterState<'_>,
        method: impl FnOnce(&mut (dyn StateJudge + 'static), &ClusterState<'_>) -> Result<(), String>,
    ) -> Option<FailureRecord> {
        let before = self.checks;
        let failure = self.check(&state.was_read, |judge| method(judge, state));
        self.has_skipped_old_nodes |= self.checks > before && !state.old.is_empty();
        failure
    }

    /// Checks convergence. While it cannot see some members, only a disagreement counts: a failure of nodes that each pass
    /// alone. A condition such as "some node leads" may be true of an old one.
    pub(super) fn check_converged(&mut self, state: &ClusterState<'_>) -> Option<FailureRecord> {
        if state.old.and(state.members()).is_empty() {
            let before = self.checks;
            let failure = self.check_state(state, StateJudge::converged);
            self.has_read_end |= self.checks > before;
            return failure;
        }
        // It may also panic, because it expects all nodes.
        let mut verdict = |state: &ClusterState<'_>| {
            catch_unwind(AssertUnwindSafe(|| self.check_state(state, StateJudge::converged)))
        };
        let failure = verdict(state).ok()??;
        let mut visible = state.running().and_not(state.old).iter();
        visible.all(|node| matches!(verdict(&state.only(node)), Ok(None))).then_some(failure)
    }

    /// Checks an event of a run with old nodes. A judge that would miss some of their events stops.
    pub(super) fn check_mixed_event(
        &mut self,
        event: &ObservedEvent<'_>,
        builds: &RunBuilds,
    ) -> Option<FailureRecord> {
        let before = self.checks;
        match catch_unwind(AssertUnwindSafe(|| self.check(event.was_read, |judge| event.pass_to(judge)))) {
            Ok(failure) if builds.has_old_events || self.checks == before => return failure,
            Err(panic) if !panic.is::<ForeignEvent>() => resume_unwind(panic),
            Ok(_) | Err(_) => self.why_off = Some("the old build lacks its events"),
        }
        event.was_read.set(false);
        None
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        let subject = || format!("`{}`", self.name);
        if let Some(why) = self.why_off {
            add_note(evidence, &subject(), &format!("not judged, because {why}")).count("seeds", 1);
            return;
        }
        if self.has_skipped_old_nodes {
            add_note(
                evidence,
                &subject(),
                "it sees only the new nodes; `state_digest` can cover both builds",
            );
        }
        evidence.of(self.name).count("checks", self.checks).expect(
            WarningKind::NoMatch,
            self.checks > 0,
            || Doubt::new("it has read no node and no event", "check the type that it asks for"),
        );
        self.judge.evidence(evidence.of(self.name));
    }
}
