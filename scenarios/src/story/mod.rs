//! Stories: directed tests that read as a sequence of events.
//!
//! ```
//! # use seedfast_scenarios as seedfast;
//! use seedfast::story::Story;
//!
//! let mut story = Story::new(3);
//! story.until_leader(0);
//! story.propose("x", 0);
//! story.advance_millis(100);
//! story.cut(&[&[0], &[1, 2]]);
//! story.propose("lost", 0);
//! story.until_leader(2);
//! story.mend();
//! story.advance_millis(1_000);
//! assert_eq!(story.applied(0), ["x"]);
//! assert_eq!(story.applied(0), story.applied(2));
//! ```
//!
//! A story runs in the same simulated world as campaigns and is judged by the same oracles; only its faults are chosen
//! by the test. Each node has its own client, which is partitioned together with it. Elections are predictable: the
//! lower a node's number, the shorter its election timeout, so n0 is the first leader. A node rejects pre-votes until
//! its own timeout has passed; hence the leader after n0 is n2 among three nodes, and n3 among five. [`script`] runs
//! stories from text files. [`Replicated::story`](crate::replicated::Replicated::story) begins a story of a user's state
//! machine, in which each word is a command.
//!
//! Messages take 1 ms, and nothing fails unless the story causes it. A proposal appends a word to one list, and does
//! not wait for its response. A story panics when an invariant breaks, or when it has waited 20 simulated seconds for a
//! condition.

mod scene;
pub mod script;

use crate::replicated::TestedMachine;
use scene::StoryScene;
use seedfast_core::client::{Request, Status, Verb};
use seedfast_core::paxos::Ballot;
use seedfast_core::{Buffer, Duration, Instant, NodeId, SessionId};
use seedfast_kv::Command;
use seedfast_sim::{ClientId, Disk, Network, NoTrace, Schedule, World};

pub use scene::{StoryEvent, StoryResponse, StorySettings};
pub use seedfast_sim::{Cut, Fault, Loss, Target};

/// The key of the list that stories append to.
const KEY: &[u8] = b"story";
/// Maximum time that a story waits for a condition, in simulated time.
const PATIENCE: Duration = Duration::from_secs(20);
/// A duration longer than any story, in nanoseconds.
const FOR_EVER: u64 = 3_600_000_000_000;

/// A simulated cluster whose events and faults the test controls.
pub struct Story {
    world: World,
    scene: StoryScene,
    nodes: u8,
    session: Option<SessionId>,
    sequence: u64,
    /// The words proposed so far, with their sequence numbers.
    words: Vec<(u64, Vec<u8>)>,
}

impl Story {
    /// Creates a cluster of `nodes` replicas that have just started, on a network without faults.
    pub fn new(nodes: u8) -> Self {
        Story::with_settings(nodes, 1, StorySettings::default())
    }

    /// Creates the same cluster with other settings and other random draws: a power loss keeps other parts of the data
    /// that was not durable, and timeouts differ by milliseconds.
    pub fn with_settings(nodes: u8, seed: u64, settings: StorySettings) -> Self {
        Story::of(nodes, seed, settings, None)
    }

    /// Creates a cluster whose replicas run `machine`, or the store if there is none.
    pub(crate) fn of(nodes: u8, seed: u64, settings: StorySettings, machine: Option<TestedMachine>) -> Self {
        let network = Network::between(1_000_000, 1_000_000);
        let disk = Disk {
            write_min: 50_000,
            write_max: 50_000,
            sync_min: 100_000,
            sync_max: 100_000,
            ..Disk::default()
        };
        let schedule =
            Schedule { nodes, clients: nodes, end: FOR_EVER, network, disk, ..Schedule::default() };
        let mut scene = StoryScene::new(nodes, settings, machine);
        let mut world = World::new();
        world.reset(seed, &schedule, &mut scene);
        Story { world, scene, nodes, session: None, sequence: 0, words: Vec::new() }
    }

    /// Returns the current simulated time.
    pub fn now(&self) -> Instant {
        self.world.now()
    }

    /// Advances simulated time by `time`.
    pub fn advance(&mut self, time: Duration) {
        let until = self.world.now() + time;
        self.world.run_until(until, &mut self.scene, &mut NoTrace);
        self.check();
    }

    /// Advances simulated time by `millis` milliseconds.
    pub fn advance_millis(&mut self, millis: u64) {
        self.advance(Duration::from_millis(millis));
    }

    /// Runs the cluster until `condition` holds.
    ///
    /// # Panics
    /// If the condition does not hold within 20 simulated seconds.
    pub fn until(&mut self, what: &str, mut condition: impl FnMut(&Story) -> bool) {
        let deadline = self.world.now() + PATIENCE;
        while !condition(self) {
            assert!(self.world.now() < deadline, "the story timed out waiting for {what}");
            if !self.world.step(&mut self.scene, &mut NoTrace) {
                self.check();
                panic!("the world ended before {what}");
            }
        }
        self.check();
    }

    /// Runs the cluster until `node` is the leader.
    pub fn until_leader(&mut self, node: u8) {
        self.until(&format!("n{node} to lead"), |story| story.leads(node).is_some());
    }

    /// Runs the cluster until some node is the leader, and returns that node.
    pub fn until_some_leader(&mut self) -> u8 {
        self.until("a leader", |story| story.leader().is_some());
        self.leader().unwrap_or_default()
    }

    /// Runs the cluster until `node` takes a step of the protocol. `what` is the step as [`events`](Self::events)
    /// describes it, or the beginning of that text. Earlier steps do not count.
    pub fn until_step(&mut self, node: u8, what: &str) {
        let since = self.scene.event_count();
        self.until(&format!("n{node}: {what}"), |story| story.scene.happened(since, node, what));
    }

    /// Partitions the cluster into groups. A node that is in no group is isolated. Messages in flight between groups
    /// are lost.
    pub fn cut(&mut self, groups: &[&[u8]]) {
        let groups = groups.iter().map(|group| self.with_clients(group)).collect();
        self.inject(Fault::Partition { groups, lasts: None });
    }

    /// Ends the partition.
    pub fn mend(&mut self) {
        let all: Vec<u8> = (0..self.nodes).collect();
        self.cut(&[&all]);
    }

    fn with_clients(&self, group: &[u8]) -> Vec<u8> {
        group.iter().copied().chain(group.iter().map(|node| node + self.nodes)).collect()
    }

    /// Crashes a node between two turns.
    pub fn crash(&mut self, node: u8, loss: Loss) {
        self.inject(Fault::Crash { target: Target::Node(node), loss, cut: Cut::Now, restart_after: None });
    }

    /// Crashes a node in its next turn that has more than `outputs` outputs, after that number of them. Observations do
    /// not count as outputs.
    pub fn crash_after(&mut self, node: u8, loss: Loss, outputs: u16) {
        let cut = Cut::AfterOutput(outputs);
        self.inject(Fault::Crash { target: Target::Node(node), loss, cut, restart_after: None });
    }

    /// Restarts a crashed node from the contents of its device.
    pub fn restart(&mut self, node: u8) {
        self.inject(Fault::Restart { node });
    }

    /// Replaces the device of a node by a new one that is formatted as a replacement. The node is down until it is
    /// restarted.
    pub fn lose(&mut self, node: u8) {
        self.inject(Fault::LoseDevices { target: Target::Node(node), restart_after: None });
    }

    /// Injects a fault now.
    pub fn inject(&mut self, fault: Fault) {
        self.world.inject(fault, &mut self.scene, &mut NoTrace);
        self.check();
    }

    /// Ends all faults and restarts crashed nodes.
    pub fn heal(&mut self) {
        self.inject(Fault::Heal);
    }

    /// Sends a request to `node` to append `word` to the list or, with a user's machine, to apply it as a command. The
    /// response arrives later, if at all.
    pub fn propose(&mut self, word: impl AsRef<[u8]>, node: u8) {
        // The request acknowledges no response, so that the story can retry it.
        self.propose_below(word.as_ref(), 1, node);
    }

    /// Like [`propose`](Self::propose), but the client also acknowledges the responses up to that of `known`: it will
    /// never retry those commands.
    ///
    /// # Panics
    /// If `known` was never proposed.
    pub fn propose_acknowledging(&mut self, word: impl AsRef<[u8]>, known: impl AsRef<[u8]>, node: u8) {
        self.propose_below(word.as_ref(), self.sequence_of(known.as_ref()) + 1, node);
    }

    /// Proposes `word` in the story's session, and acknowledges the responses below the sequence number `below`.
    fn propose_below(&mut self, word: &[u8], below: u64, node: u8) {
        let session = self.session(node);
        self.sequence += 1;
        self.words.push((self.sequence, word.to_owned()));
        self.scene.word(session, self.sequence, word);
        self.command(session, self.sequence, below, word, node);
    }

    /// Sends a request to `node` to append `word`, in a session that was never opened.
    pub fn propose_in_unknown_session(&mut self, word: impl AsRef<[u8]>, node: u8) {
        let (word, unknown) = (word.as_ref(), SessionId(u64::MAX));
        self.sequence += 1;
        self.scene.word(unknown, self.sequence, word);
        self.command(unknown, self.sequence, 1, word, node);
    }

    /// Opens `count` further sessions at `node`, all at once.
    pub fn open_sessions(&mut self, count: u32, node: u8) {
        for _ in 0..count {
            self.open(node);
        }
    }

    /// Sends the same command to `node` again.
    ///
    /// # Panics
    /// If `word` was never proposed.
    pub fn retry(&mut self, word: impl AsRef<[u8]>, node: u8) {
        let word = word.as_ref();
        let sequence = self.sequence_of(word);
        let session = self.session(node);
        self.command(session, sequence, 1, word, node);
    }

    fn sequence_of(&self, word: &[u8]) -> u64 {
        let found = self.words.iter().find(|(_, known)| known == word);
        found.unwrap_or_else(|| panic!("`{}` was never proposed", word.escape_ascii())).0
    }

    fn command(&mut self, session: SessionId, sequence: u64, below: u64, word: &[u8], node: u8) {
        let mut payload = Vec::new();
        match self.scene.has_store() {
            true => Command::PushRight { key: KEY, elements: [word].as_slice().into() }.encode(&mut payload),
            false => payload.extend_from_slice(word),
        }
        let request = Request { verb: Verb::Command, acknowledged_below: below, payload: &payload };
        self.request(&request, session, sequence, node);
    }

    /// Sends a request to `node` to read the list.
    pub fn read(&mut self, node: u8) {
        let mut payload = Vec::new();
        Command::ListRange { key: KEY, start: 0, stop: -1 }.encode(&mut payload);
        self.query(payload, node);
    }

    /// Sends a query to `node`. The response arrives later, if at all.
    pub fn query(&mut self, query: impl AsRef<[u8]>, node: u8) {
        let request = Request { verb: Verb::Query, acknowledged_below: 1, payload: query.as_ref() };
        self.request(&request, SessionId::NONE, u64::MAX, node);
    }

    /// Runs the cluster until there is a response, takes it, and returns the state machine's reply.
    ///
    /// # Panics
    /// If there is no response in time, if there are several, or if the request was not executed.
    #[track_caller]
    pub fn reply(&mut self) -> Vec<u8> {
        self.until("a response", |story| story.answered() > 0);
        match &self.answers()[..] {
            [StoryResponse { status: Status::Done, reply, .. }] => reply.clone(),
            responses => panic!("the story expected one reply, but there are {responses:?}"),
        }
    }

    fn request(&mut self, request: &Request<'_>, session: SessionId, sequence: u64, node: u8) {
        let mut bytes = Vec::new();
        request.encode(&mut bytes);
        self.world.request(ClientId(node), NodeId(node), session, sequence, Buffer::from(bytes));
        self.check();
    }

    /// Returns the story's session. The first call opens it at the current leader, or at `node` if there is none.
    fn session(&mut self, node: u8) -> SessionId {
        if let Some(session) = self.session {
            return session;
        }
        let node = self.leader().unwrap_or(node);
        self.open(node);
        self.until("a session", |story| story.scene.opened().is_some());
        let session = self.scene.opened().unwrap_or(SessionId::NONE);
        self.session = Some(session);
        session
    }

    fn open(&mut self, node: u8) {
        let request = Request { verb: Verb::OpenSession, acknowledged_below: 0, payload: &[] };
        self.request(&request, SessionId::NONE, 0, node);
    }

    /// The ballot under which `node` believes that it is the leader.
    pub fn leads(&self, node: u8) -> Option<Ballot> {
        self.scene.node(node).leads
    }

    /// The leader of the highest ballot.
    pub fn leader(&self) -> Option<u8> {
        (0..self.nodes).filter(|node| self.leads(*node).is_some()).max_by_key(|node| self.leads(*node))
    }

    /// Whether the process of `node` is running.
    pub fn is_up(&self, node: u8) -> bool {
        self.world.is_up(NodeId(node))
    }

    /// The words that `node` has applied in its current incarnation, in order.
    pub fn applied(&self, node: u8) -> Vec<String> {
        self.scene.node(node).applied.clone()
    }

    /// The highest ballot that `node` is known to have promised.
    pub fn promised(&self, node: u8) -> Ballot {
        self.scene.node(node).promised
    }

    /// Number of responses since they were last [taken](Self::answers).
    pub fn answered(&self) -> usize {
        self.scene.answer_count()
    }

    /// Returns the responses since the last call.
    pub fn answers(&mut self) -> Vec<StoryResponse> {
        self.scene.take_answers()
    }

    /// Returns the steps of the protocol since the last call.
    pub fn events(&mut self) -> Vec<StoryEvent> {
        self.scene.take_events()
    }

    /// Whether the probe `name` was reached so far. A story uses it to check that it really tested the intended case.
    pub fn reached(&self, name: &str) -> bool {
        self.world.probes().contains_key(name)
    }

    /// Number of nodes.
    pub fn nodes(&self) -> u8 {
        self.nodes
    }

    fn check(&self) {
        if let Some(broken) = self.world.broken() {
            let (violation, now) = (&broken.violation, self.world.now());
            let text = format!("{} was violated at {now}: {}", violation.invariant, violation.what);
            panic!("{}", seedfast_harness::inert::text(&text));
        }
    }
}
