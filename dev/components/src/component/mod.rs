//! Scenarios that test one component alone, without a cluster or a simulated network.
//!
//! A run is one call of a function with the numbers of its plan: thousands of operations on the component, judged by a
//! model. Campaigns run them in addition to whole clusters, because a cluster reaches few of a component's states
//! during a run.
//!
//! - `journal`: the images that crashes leave of a journal, and damage at rest
//! - `replica`: one replica whose peers, clients and operator send valid and invalid inputs
//! - `store`: commands, snapshots and restores of the key-value store

mod journal;
mod replica;
mod store;

use seedfast_core::{Input, NodeId, Now, ObservationKind, Outbox, Process};
use seedfast_scenarios::probes;
use seedfast_sim::{Plan, Progress, Scenario, Scene, Schedule, Seen, Violation};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The numbers of a plan, by name.
type Numbers = BTreeMap<String, u64>;
/// How often each effect occurred.
type EffectCounts = BTreeMap<&'static str, u64>;
type ComponentResult = std::result::Result<EffectCounts, Violation>;

/// A scenario that tests one component.
pub struct Component {
    name: &'static str,
    about: &'static str,
    /// Draws the numbers of a seed.
    numbers: fn(u64) -> Numbers,
    /// The numbers that plans of earlier releases lack. They are 0 then.
    optional: &'static [&'static str],
    /// Tests the component with these numbers.
    test: fn(&Numbers, u64) -> ComponentResult,
}

/// See `journal`.
pub const JOURNAL: Component = Component {
    name: "journal",
    about: "a journal alone: after crashes and damage it is recovered or refused",
    numbers: journal::numbers,
    optional: &[],
    test: journal::test,
};

/// See `replica`.
pub const REPLICA: Component = Component {
    name: "replica",
    about: "a replica alone: sessions, frames, snapshots and settings at and beyond their limits",
    numbers: replica::numbers,
    optional: &replica::NAMES,
    test: replica::test,
};

/// See `store`.
pub const STORE: Component = Component {
    name: "store",
    about: "the key-value store alone: commands against a model, snapshots during changes",
    numbers: store::numbers,
    optional: &[
        "all-keys-percent",
        "comparisons",
        "edge-percent",
        "exact-percent",
        "large-case",
        "legacy",
        "small-cases",
        "value",
    ],
    test: store::test,
};

impl Scenario for Component {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn plan(&self, seed: u64) -> Plan {
        // Nothing happens except that one process starts.
        let schedule = Schedule { nodes: 1, end: 1_000_000, ..Schedule::default() };
        Plan {
            workload: (self.numbers)(seed).into_iter().map(|(name, value)| (name.into(), value)).collect(),
            schedule,
        }
    }

    fn scene(&self, plan: &Plan, seed: u64) -> std::result::Result<Box<dyn Scene>, String> {
        let expected = (self.numbers)(seed);
        let mut numbers: Numbers = self.optional.iter().map(|name| ((*name).to_owned(), 0)).collect();
        numbers.extend(plan.workload.iter().map(|(key, value)| (key.to_string(), *value)));
        if let Some(name) = expected.keys().find(|name| !numbers.contains_key(*name)) {
            return Err(format!("the workload of `{}` lacks `{name}`", self.name));
        }
        if let Some(name) = plan.workload.keys().find(|key| !expected.contains_key(&key.to_string())) {
            return Err(format!("the workload of `{}` has no number called `{name}`", self.name));
        }
        let result = Rc::default();
        Ok(Box::new(Alone { test: self.test, numbers, seed, result }))
    }
}

/// The scene of one run, and also its only process, which runs the test in its first turn.
#[derive(Clone)]
struct Alone {
    test: fn(&Numbers, u64) -> ComponentResult,
    numbers: Numbers,
    seed: u64,
    result: Rc<RefCell<Option<ComponentResult>>>,
}

/// The observation that the test has ended. It contains the effects, so that the trace differs if two runs do.
const ENDED: ObservationKind = ObservationKind(1);

impl Process for Alone {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        if !matches!(input, Input::Start(_)) {
            return;
        }
        let result = (self.test)(&self.numbers, self.seed);
        for name in probes::OF_SPACE {
            out.sometimes(result.as_ref().is_ok_and(|effects| effects.contains_key(name)), name);
        }
        out.observe(ENDED, |bytes| match &result {
            Ok(effects) => effects.iter().for_each(|(name, count)| {
                bytes.extend_from_slice(name.as_bytes());
                bytes.extend_from_slice(&count.to_le_bytes());
            }),
            Err(violation) => bytes.extend_from_slice(violation.what.as_bytes()),
        });
        *self.result.borrow_mut() = Some(result);
    }
}

impl Scene for Alone {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::new(self.clone())
    }

    fn observe(&mut self, _: Seen<'_>) -> std::result::Result<(), Violation> {
        Ok(())
    }

    fn progress(&self) -> Progress {
        if self.result.borrow().is_some() { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, _: seedfast_core::Instant) -> std::result::Result<(), Violation> {
        match &*self.result.borrow() {
            Some(Ok(_)) => Ok(()),
            Some(Err(violation)) => Err(violation.clone()),
            None => Err(Violation { invariant: "component".into(), what: "the test has not ended".into() }),
        }
    }

    fn effects(&self) -> EffectCounts {
        match &*self.result.borrow() {
            Some(Ok(effects)) => effects.clone(),
            _ => EffectCounts::new(),
        }
    }
}

/// Creates the violation of an invariant of the component.
fn broken(invariant: &str, what: impl Into<String>) -> Violation {
    Violation { invariant: invariant.into(), what: what.into() }
}
