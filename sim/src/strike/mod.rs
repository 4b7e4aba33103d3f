//! Strikes: the faults whose node or moment is chosen during the run, or that consist of several others.
//!
//! A [`Schedule`](crate::Schedule) holds one as a [`Fault::Strike`].

mod action;
pub(crate) mod directed;
pub(crate) mod lies;
pub(crate) mod links;
pub(crate) mod operator;
pub(crate) mod sentence;
pub(crate) mod triggers;

pub use action::OperatorAction;

use crate::plan::fields::EffectField;
use crate::schedule::{Fault, Nanos};
use directed::DirectedStep;
use lies::LieRule;
use operator::OperatorStep;
use serde::{Deserialize, Serialize};
use triggers::{LateSelection, TriggerRule};

/// What happens to which node, and at which moment after the time of its entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PlannedStrike {
    /// The name of the rule that drew it; empty for the default rules.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rule: String,
    /// The node that is struck. If a role or a moment selects another, the two [change places](Self::aimed_at).
    pub node: u8,
    /// The role whose holder is struck.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The event for which the strike waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<StrikeMoment>,
    /// Whether it waits until the clients have ended, and precedes the final read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
    /// Whether it is a long outage of a program: the heal waits for its end, and programs get time for their backoff.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delays_heal: bool,
    /// What happens.
    pub effect: StrikeEffect,
}

/// An occurrence of the event that the rule of a strike defines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct StrikeMoment {
    /// The event in words, such as `a change of /data/wal`.
    pub event: String,
    /// The number of occurrences that pass first.
    pub skip: u64,
    /// The time from the event to the strike.
    pub delay: Nanos,
    /// The class of the event, if a trigger has chosen it. The strike waits for the next one on its own node, and `event`
    /// has no subject: `sends Vote`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class: Option<u64>,
    /// The time after which a strike with a `class` takes effect although its event has not occurred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_max: Option<Nanos>,
}

/// What a strike does. An effect that the world does not execute is sent to the process of the node.
// Give a new variant named fields, other than those of `PlannedStrike`: bundles show both in one table.
// ARCHITECTURE.md names the other files that it needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum StrikeEffect {
    /// These faults strike together.
    Faults(Vec<Fault>),
    /// Two sides cannot reach each other. Every other endpoint reaches both.
    Split {
        /// The endpoints of each side.
        sides: [Vec<u8>; 2],
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// Each of these nodes reaches only its nearest neighbours, which with it are a majority of them.
    Ring {
        /// The nodes in their order around the ring.
        order: Vec<u8>,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// All faults end as at the heal, and judges may demand a recovery.
    Quiet {
        /// The time until faults may strike again.
        lasts: Nanos,
    },
    /// The machine is switched off and gets a new disk, whatever other nodes have lost.
    Wipe {
        /// The time until it starts again.
        lasts: Nanos,
    },
    /// An operator acts on the program.
    Action {
        /// What the operator does.
        action: OperatorAction,
        /// The time until a program that is stopped starts again.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lasts: Option<Nanos>,
    },
    /// The program is killed, while its machine keeps running.
    Kill {
        /// The least time until it starts again.
        lasts: Nanos,
    },
    /// A fault strikes one file of a program.
    File {
        /// The path, in which `*` stands for any text.
        path: String,
        /// What happens to the file.
        fault: FileFault,
    },
    /// One TCP connection of a program is reset, while both of its ends keep running.
    Reset {
        /// When it is reset.
        point: ResetPoint,
        /// The number of requests or replies that pass first. For a reset at once, it selects the connection.
        #[serde(default)]
        skip: u32,
        /// Whether the connections that the node has opened are spared.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        only_accepted: bool,
    },
    /// All threads and child processes of a program stall now and then, except for its main thread.
    SlowThreads {
        /// The most time that each of them loses.
        delay: Nanos,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// The links between two sides hold their messages back, and release them in order at the end.
    Hold {
        /// The endpoints of each side.
        sides: [Vec<u8>; 2],
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// No operation of the node's devices makes progress, including those in flight.
    Stall {
        /// Duration of the fault.
        lasts: Nanos,
        /// Whether the node is also cut off from the other nodes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_isolated: bool,
    },
    /// Some messages between nodes arrive very late, even if their link has been cut since they were sent.
    Late {
        /// The messages.
        messages: LateSelection,
        /// The longest delay.
        delay: Nanos,
        /// Duration of the fault, within which all of them arrive.
        lasts: Nanos,
    },
    /// A directed test acts.
    Directed(DirectedStep),
    /// Further strikes are drawn during the run.
    Triggers(Box<TriggerRule>),
    /// The operator of a protocol acts.
    Operator(OperatorStep),
    /// The process of a protocol's node is killed, and starts again as the other build.
    Upgrade {
        /// The time until it starts again.
        lasts: Nanos,
        /// Whether it returns to the old build.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_rollback: bool,
    },
    /// The node of a protocol is Byzantine for the rest of the run: judges and clients ignore it.
    Byzantine,
    /// A Byzantine node withholds or changes messages.
    Lie(LieRule),
    /// The node of a protocol takes a rare branch of its own code, when it asks for that.
    Branch {
        /// The name by which it asks.
        name: String,
        /// The number of its calls of `buggify` that return false first.
        #[serde(default)]
        skip: u32,
    },
}

/// When a connection is reset. A request is what the end sends that has opened it, and a reply what the other end sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ResetPoint {
    /// At once, or at a request if no connection is open.
    Now,
    /// In place of the delivery of a request.
    Request,
    /// In place of the delivery of a reply.
    Reply,
}

/// What happens to a file. For damage and truncation, the number selects among the files that match, and the place in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FileFault {
    /// A sync that has data to write fails, after this many have succeeded.
    FailedSync(u32),
    /// A bit flips.
    Damage(u32),
    /// The end is lost.
    Truncation(u32),
}

impl StrikeEffect {
    /// Whether it is only a [group](Self::Faults) of faults.
    pub fn is_group(&self) -> bool {
        matches!(self, Self::Faults(_))
    }

    /// Returns the faults by which the world executes it.
    pub fn parts(&self) -> Vec<Fault> {
        match self {
            Self::Faults(faults) => faults.clone(),
            Self::Split { sides, lasts } => links::split(sides, *lasts),
            Self::Hold { sides, lasts } => links::hold(sides, *lasts),
            Self::Ring { order, lasts } => links::ring(order, *lasts),
            Self::Quiet { .. }
            | Self::Wipe { .. }
            | Self::Action { .. }
            | Self::Kill { .. }
            | Self::File { .. }
            | Self::Reset { .. }
            | Self::SlowThreads { .. }
            | Self::Stall { .. }
            | Self::Late { .. }
            | Self::Directed(_)
            | Self::Triggers(_)
            | Self::Operator(_)
            | Self::Upgrade { .. }
            | Self::Byzantine
            | Self::Lie(_)
            | Self::Branch { .. } => Vec::new(),
        }
    }

    /// Returns all of its durations, including the times until a restart.
    pub fn durations_mut(&mut self) -> Vec<&mut Nanos> {
        self.fields().into_iter().filter_map(EffectField::duration).collect()
    }
}

impl PlannedStrike {
    /// Creates a strike of a fixed node, at the time of its entry.
    pub fn new(node: u8, effect: StrikeEffect) -> Self {
        PlannedStrike {
            rule: String::new(),
            node,
            role: None,
            moment: None,
            is_last: false,
            delays_heal: false,
            effect,
        }
    }

    /// Returns the strike of another node. The two change places everywhere, so that a partition keeps its shape.
    #[must_use]
    pub fn aimed_at(mut self, node: u8) -> Self {
        let former = self.node;
        self.each_endpoint(&mut |endpoint| {
            if *endpoint == former {
                *endpoint = node;
            } else if *endpoint == node {
                *endpoint = former;
            }
        });
        self
    }

    /// Whether a trigger has chosen its moment.
    pub fn is_triggered(&self) -> bool {
        self.moment.as_ref().is_some_and(|moment| moment.class.is_some())
    }

    /// Returns the longest of its durations.
    pub fn lasts(&self) -> Option<Nanos> {
        self.effect.clone().durations_mut().into_iter().map(|lasts| *lasts).max()
    }

    pub(crate) fn each_endpoint(&mut self, visit: &mut dyn FnMut(&mut u8)) {
        visit(&mut self.node);
        self.effect.fields().into_iter().for_each(|field| field.each_endpoint(visit));
    }
}
