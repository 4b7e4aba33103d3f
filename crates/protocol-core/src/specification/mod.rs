//! Specifications, which judge each step of an algorithm by named rules (`docs/protocols/specifying.md`).
//!
//! A forbidden step comes long before a symptom that a client sees, and most unsafe states heal without one. Nodes report
//! their steps with `cx.step` and [`TypedLog::step_when_durable`](crate::TypedLog::step_when_durable). Nothing here
//! needs the feature `sim`, except for adding a specification to a `Protocol`.

mod paxos;
mod raft;

pub use paxos::{PaxosSpecification, PaxosStep, PaxosVote};
pub use raft::{RaftSpecification, RaftStep};

use seedfast_boundary::{Incarnation, Instant, NodeId, PeerSet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Display};

/// A state machine that takes the steps of all nodes in the order of true time, and rejects those that the algorithm
/// forbids. Each run gets a clone, whose state outlasts the crashes of nodes.
///
/// A protocol may have several specifications, each with its own name and type of steps. They judge every seed, directed
/// test and exploration, and change no seed's faults. Steps that no specification takes are ignored.
///
/// In `run --json`, the field `rules` has `scenario`, `specification`, `rule`, `checks` and `off` for each rule. A campaign
/// is doubtful if a specification has seen no step, or if all of its rules are off or unchecked.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::{BrokenRule, RuleChecker, Specification};
/// # use serde::{Deserialize, Serialize};
/// # use std::collections::BTreeMap;
/// /// Nodes call `cx.step(|| Leads { term })`.
/// #[derive(Debug, Serialize, Deserialize)]
/// struct Leads {
///     term: u64,
/// }
///
/// #[derive(Clone, Default)]
/// struct Elections {
///     leaders: BTreeMap<u64, NodeId>,
/// }
///
/// impl Specification for Elections {
///     type Step = Leads;
///     const NAME: &'static str = "elections";
///     const RULES: &'static [&'static str] = &["is the only leader of its term"];
///
///     fn step(&mut self, step: Leads, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
///         let first = *self.leaders.entry(step.term).or_insert(rules.node());
///         rules.require("is the only leader of its term", first == rules.node(), || format!("{first} has led it"))
///     }
/// }
/// ```
pub trait Specification: Clone + Send + Sync + 'static {
    /// What nodes pass to `cx.step`: an enum or a struct. Steps find their specification by serde's name of this type.
    type Step: Serialize + DeserializeOwned + Debug + 'static;

    /// The name in reports and in the kinds of failures, such as "Raft".
    const NAME: &'static str;

    /// The names of all rules, so that a report can list those that were never checked.
    const RULES: &'static [&'static str];

    /// The variants of [`Step`](Self::Step) without which rules would check too little. A campaign that lacks one is doubtful.
    const REQUIRED_STEPS: &'static [&'static str] = &[];

    /// The page of the manual that describes the steps of a ready specification.
    #[doc(hidden)]
    const PAGE: Option<&'static str> = None;

    /// The steps of which a protocol reports only one kind. A report misses none of them once the run has had one.
    #[doc(hidden)]
    const ALTERNATIVE_STEPS: &'static [&'static str] = &[];

    /// Checks a step of [`rules.node()`](RuleChecker::node), and applies it to the state.
    ///
    /// # Errors
    /// The first rule that the step breaks, from [`RuleChecker::require`].
    fn step(&mut self, step: Self::Step, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule>;

    /// Notes that the device of a node was replaced by an empty one.
    fn lose_data(&mut self, _node: NodeId) {}
}

/// Where and when a step was taken.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StepOrigin {
    pub(crate) node: NodeId,
    pub(crate) at: Instant,
    pub(crate) incarnation: Incarnation,
    pub(crate) founders: PeerSet,
    pub(crate) members: PeerSet,
}

/// One rule of a specification in one run.
#[derive(Clone, Debug)]
pub(crate) struct RuleTally {
    pub(crate) name: &'static str,
    pub(crate) is_on: bool,
    pub(crate) checks: u64,
}

impl RuleTally {
    /// Returns the rules of a specification, all turned on.
    pub(crate) fn all_of<S: Specification>() -> Vec<RuleTally> {
        S::RULES.iter().map(|name| RuleTally { name, is_on: true, checks: 0 }).collect()
    }
}

/// Checks the rules of one step, and knows where and when it was taken.
///
/// ```
/// # use seedfast_protocol::{BrokenRule, RuleChecker};
/// fn check_quorum(votes: usize, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
///     let quorum = rules.members().majority();
///     rules.require("is elected by a quorum", votes >= quorum, || format!("it has {votes} of {quorum} votes"))
/// }
/// ```
#[derive(Debug)]
pub struct RuleChecker<'a> {
    pub(crate) origin: StepOrigin,
    pub(crate) rules: &'a mut [RuleTally],
}

impl RuleChecker<'_> {
    /// Returns the node that takes the step.
    pub fn node(&self) -> NodeId {
        self.origin.node
    }

    /// Returns the true time, which no node can read.
    pub fn at(&self) -> Instant {
        self.origin.at
    }

    /// Returns the incarnation of the node. It grows with each restart, also across the loss of a disk.
    pub fn incarnation(&self) -> Incarnation {
        self.origin.incarnation
    }

    /// Returns the members with which the cluster began.
    pub fn founders(&self) -> PeerSet {
        self.origin.founders
    }

    /// Returns the members of the highest version that any node has passed to `cx.set_members`, or else the founders.
    pub fn members(&self) -> PeerSet {
        self.origin.members
    }

    /// Counts a check of `rule`. `describe` is called only if the rule is broken, and says what is wrong.
    ///
    /// # Errors
    /// If `holds` is false, unless the rule is turned off.
    ///
    /// # Panics
    /// If `rule` is not in [`Specification::RULES`].
    #[track_caller]
    pub fn require(
        &mut self,
        rule: &str,
        holds: bool,
        describe: impl FnOnce() -> String,
    ) -> Result<(), BrokenRule> {
        let tally = self.count(rule);
        if holds || !tally.is_on { Ok(()) } else { Err(BrokenRule { rule: tally.name, what: describe() }) }
    }

    fn is_on(&self, rule: &str) -> bool {
        self.rules.iter().any(|tally| tally.name == rule && tally.is_on)
    }

    #[track_caller]
    fn count(&mut self, rule: &str) -> &RuleTally {
        let Some(tally) = self.rules.iter_mut().find(|tally| tally.name == rule) else {
            panic!("the specification requires the rule `{rule}`, which it does not list: add it to `RULES`");
        };
        tally.checks += 1;
        tally
    }
}

/// A rule that a step has broken.
///
/// Only [`RuleChecker::require`] creates it, and a specification passes it on with `?`.
///
/// ```
/// # use seedfast_protocol::{BrokenRule, RuleChecker};
/// fn check_term(term: u64, previous: u64, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
///     rules.require("has a term", term > 0, || "its term is 0".to_owned())?;
///     rules.require("keeps its term", term >= previous, || format!("it had {previous}"))
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenRule {
    pub(crate) rule: &'static str,
    pub(crate) what: String,
}

impl Display for BrokenRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.what)
    }
}

impl std::error::Error for BrokenRule {}
