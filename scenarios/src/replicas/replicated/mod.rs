//! A user's state machine under the faults and the oracles of `everything` (`docs/simulating/state-machine.md`).
//!
//! The scene and the clients are those of the key-value store. The clients draw their requests from the user's
//! generators, and the replies are compared with those of the copy in `checked`.

pub(crate) mod checked;

use crate::library::everything;
use crate::paxos_scene::PaxosScene;
use crate::sampler::{Sketch, shared};
use crate::story::{Story, StorySettings};
use crate::workload;
use seedfast_core::machine::{BoxedMachine, Buffered, ChunkedMachine, StateMachine};
use seedfast_core::paxos::Config;
use seedfast_core::random::Random;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Plan, PlanNumbers, Scenario, Scene};
use std::sync::Arc;

/// Maximum length of a generated command or query, in bytes. Batches and deadlines are dimensioned for it.
pub const LONGEST_REQUEST: usize = 1 << 10;
/// Maximum length of a snapshot, in bytes. The simulated devices are dimensioned for it.
pub const LONGEST_SNAPSHOT: usize = 128 << 10;
/// Maximum length of an initial state that fits the single snapshot piece of an [old device](crate::old_device).
const LONGEST_ON_OLD_DEVICE: usize = 512;
/// The [`Config::session_bytes`] that the first leader fits to the snapshot areas.
const FITTED_SESSION_BYTES: u64 = 0;
/// One request in this many is corrupted, because a server accepts any bytes from its clients.
const CORRUPTED: u64 = 32;

type Generator = Arc<dyn Fn(&mut Random) -> Vec<u8> + Send + Sync>;
type StateInvariant = Arc<dyn Fn(&BoxedMachine) -> bool + Send + Sync>;

/// A state machine of any type, with its generators and invariants.
#[derive(Clone)]
pub struct TestedMachine {
    initial: Arc<dyn Fn() -> BoxedMachine + Send + Sync>,
    commands: Generator,
    queries: Generator,
    invariants: Vec<(&'static str, StateInvariant)>,
}

impl TestedMachine {
    /// Creates the machine in its initial state.
    pub fn initial(&self) -> BoxedMachine {
        (self.initial)()
    }

    /// Draws a query or a command. A few are truncated or have one byte changed.
    pub fn draw(&self, is_query: bool, random: &mut Random) -> Vec<u8> {
        let mut request = if is_query { (self.queries)(random) } else { (self.commands)(random) };
        if !request.is_empty() && random.below(CORRUPTED) == 0 {
            let at = random.below(request.len() as u64) as usize;
            match random.below(2) {
                0 => request.truncate(at),
                _ => request[at] = random.next() as u8,
            }
        }
        request
    }

    /// Returns the name of the first invariant that does not hold in `state`.
    pub fn violated(&self, state: &BoxedMachine) -> Option<&'static str> {
        self.invariants.iter().find(|(_, holds)| !holds(state)).map(|(name, _)| *name)
    }
}

/// The scenario of a replicated state machine of type `M`.
pub struct Replicated<M> {
    name: &'static str,
    machine: TestedMachine,
    state: fn(&BoxedMachine) -> Option<&M>,
}

impl<M: StateMachine + 'static> Replicated<M> {
    /// Creates the scenario `name`. `initial` returns the initial state, and the generators draw one encoded command or
    /// query of at most [`LONGEST_REQUEST`] bytes.
    pub fn new<C: Into<Vec<u8>>, Q: Into<Vec<u8>>>(
        name: &'static str,
        initial: impl Fn() -> M + Send + Sync + 'static,
        commands: impl Fn(&mut Random) -> C + Send + Sync + 'static,
        queries: impl Fn(&mut Random) -> Q + Send + Sync + 'static,
    ) -> Self {
        let machine = Replicated::chunked(name, move || Buffered::new(initial()), commands, queries).machine;
        Replicated { name, machine, state: |boxed| boxed.downcast().map(Buffered::get) }
    }
}

impl<M: ChunkedMachine + 'static> Replicated<M> {
    /// Like [`new`](Replicated::new), for a machine with chunked snapshots.
    pub fn chunked<C: Into<Vec<u8>>, Q: Into<Vec<u8>>>(
        name: &'static str,
        initial: impl Fn() -> M + Send + Sync + 'static,
        commands: impl Fn(&mut Random) -> C + Send + Sync + 'static,
        queries: impl Fn(&mut Random) -> Q + Send + Sync + 'static,
    ) -> Self {
        let machine = TestedMachine {
            initial: Arc::new(move || BoxedMachine::new(initial())),
            commands: Arc::new(move |random| commands(random).into()),
            queries: Arc::new(move |random| queries(random).into()),
            invariants: Vec::new(),
        };
        Replicated { name, machine, state: BoxedMachine::downcast }
    }
}

impl<M: 'static> Replicated<M> {
    /// Adds an invariant that must hold after every command. A violation is reported under `name`.
    #[must_use]
    pub fn invariant(
        mut self,
        name: &'static str,
        holds: impl Fn(&M) -> bool + Send + Sync + 'static,
    ) -> Self {
        let state = self.state;
        let holds = move |boxed: &BoxedMachine| holds(state(boxed).expect("`initial` returned this type"));
        self.machine.invariants.push((name, Arc::new(holds)));
        self
    }

    /// Returns the machine without its type.
    pub fn machine(&self) -> &TestedMachine {
        &self.machine
    }

    /// Begins a story of `nodes` replicas of the machine.
    pub fn story(&self, nodes: u8) -> Story {
        self.story_with_settings(nodes, 1, StorySettings::default())
    }

    /// Begins a story with another seed and other settings, as [`Story::with_settings`] does.
    pub fn story_with_settings(&self, nodes: u8, seed: u64, settings: StorySettings) -> Story {
        Story::of(nodes, seed, settings, Some(self.machine.clone()))
    }
}

impl<M> Scenario for Replicated<M> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        "a replicated state machine under crashes, partitions, and faults of clocks, networks and disks"
    }

    fn plan(&self, seed: u64) -> Plan {
        let is_shared = shared::takes(seed);
        let draw = if is_shared { everything::sketch_for_shared_faults } else { everything::sketch };
        let mut sketch = draw(seed, LONGEST_REQUEST as u64);
        let mut initial = Vec::new();
        self.machine.initial().snapshot(&mut initial);
        if initial.len() > LONGEST_ON_OLD_DEVICE {
            sketch.workload.first_slot = 0;
        }
        // The areas are far smaller than a server's, and are not dimensioned for the replies of this machine.
        if sketch.workload.session_bytes == u64::from(Config::USUAL_SESSION_BYTES) {
            sketch.workload.session_bytes = FITTED_SESSION_BYTES;
        }
        if is_shared { shared::plan(sketch, seed, Sketch::plan) } else { sketch.plan() }
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        crate::library::small_scope::of_plan(self.plan(seed))
    }

    fn calm(&self) -> PlanNumbers {
        // With less padding, the devices could be too small for the state, which is another failure.
        let padding = LONGEST_REQUEST as u64;
        workload::Workload { padding, session_bytes: FITTED_SESSION_BYTES, ..workload::calm() }.to_plan()
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(PaxosScene::new(plan, seed)?.replicating(&self.machine)?))
    }
}
