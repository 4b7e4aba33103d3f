//! The scene of a story: replicas, one client per node, the oracles, and a record of the observations.

use crate::deadlines::Deadlines;
use crate::oracles::reference::ReferenceMachine;
use crate::oracles::{By, Judge, ProtocolStep, Verdict};
use crate::replicated::checked::CheckedMachine;
use crate::replicated::{LONGEST_SNAPSHOT, TestedMachine};
use seedfast_core::client::{Response, Status};
use seedfast_core::journal::{DeviceOrigin, Identity, Options};
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::observe::{CommandSeen, TIME_STEP, VERSION_DECIDED};
use seedfast_core::paxos::{Ballot, Config, Replica, Slot, format, founding};
use seedfast_core::{Duration, Geometry, GroupId, Incarnation, Instant, NodeId, PeerSet, Process, SessionId};
use seedfast_kv::{Reply, Store};
use seedfast_sim::{
    BTreeMap, CLUSTER, ClientId, ClientInput, ClientOutbox, Formatted, Scene, Seen, Violation,
};

/// The group that clients send requests to.
const GROUP: GroupId = GroupId(0);
/// The layout of a replica's journal. It is large enough that no story fills it.
const FORMAT: Options = Options { copy: 512, area: 4 << 10, segment: 272 << 10, segments: 4 };

/// How the replicas of a story differ from the usual ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct StorySettings {
    /// A snapshot is taken after this number of slots, and only the last slot before it stays in memory.
    pub snapshot_slots: Option<u64>,
    /// Whether leases are used, for clocks that drift by at most a tenth.
    pub leases: bool,
}

/// Returns the configuration of `node`: the server's defaults, but with election timeouts that differ between nodes.
pub(super) fn config(nodes: u8, node: u8, settings: StorySettings) -> Config {
    let mut config = Config::new(GROUP, PeerSet::first(usize::from(nodes)));
    config.session_bytes = Config::USUAL_SESSION_BYTES;
    config.election_min = Duration::from_millis(300 + 200 * u64::from(node));
    config.election_max = config.election_min + Duration::from_millis(20);
    // Stories refer to slots, so every command gets its own slot, and the idle mark follows each group at once.
    (config.eager, config.gather, config.rest) = (config.window, Duration::ZERO, Duration::ZERO);
    config.clock_drift = if settings.leases { 100_000 } else { 0 };
    if let Some(slots) = settings.snapshot_slots {
        (config.snapshot_slots, config.tail_slots, config.piece_bytes) = (slots, 1, 128);
    }
    config
}

/// A response that a client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoryResponse {
    /// The node that sent it.
    pub node: u8,
    /// The word or the command that was proposed; `None` for a read.
    pub word: Option<String>,
    /// The status of the request.
    pub status: Status,
    /// The leader, if the response names one.
    pub leader: Option<NodeId>,
    /// For a read, the words in the list.
    pub list: Vec<String>,
    /// The reply of the state machine.
    pub reply: Vec<u8>,
}

/// A step of the protocol as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoryEvent {
    /// The time of the step.
    pub at: Instant,
    /// The node that took the step.
    pub node: u8,
    /// The description of the step.
    pub what: String,
}

/// The observed state of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct ObservedNode {
    pub(super) leads: Option<Ballot>,
    pub(super) promised: Ballot,
    pub(super) applied: Vec<String>,
    /// The first slot that it has not applied.
    pub(super) slots: u64,
}

pub(super) struct StoryScene {
    pub(super) settings: StorySettings,
    nodes: Vec<ObservedNode>,
    judge: Judge,
    opened: Option<SessionId>,
    /// The state machine of the replicas and the copy that checks it, unless it is the store.
    machine: Option<(TestedMachine, CheckedMachine)>,
    words: BTreeMap<CommandSeen, Vec<u8>>,
    /// The words that took effect at each slot.
    by_slot: BTreeMap<Slot, Vec<String>>,
    answers: Vec<StoryResponse>,
    events: Vec<StoryEvent>,
    /// A violation that the judge found in a response. It is reported with the next observation.
    broken: Option<Violation>,
}

impl StoryScene {
    pub(super) fn new(nodes: u8, settings: StorySettings, machine: Option<TestedMachine>) -> Self {
        // Liveness is checked by the story itself, so the judge's bound is longer than any story.
        let deadlines =
            Deadlines { election: Duration::from_secs(100_000), command: Duration::ZERO, refused: 100 };
        let mut judge = Judge::new(usize::from(nodes), deadlines, 0);
        judge.sent(CommandSeen { session: SessionId::NONE, sequence: 0 });
        StoryScene {
            settings,
            nodes: vec![ObservedNode::default(); usize::from(nodes)],
            judge,
            opened: None,
            machine: machine.map(|machine| (machine.clone(), CheckedMachine::new(&machine))),
            words: BTreeMap::new(),
            by_slot: BTreeMap::new(),
            answers: Vec::new(),
            events: Vec::new(),
            broken: None,
        }
    }

    pub(super) fn node(&self, node: u8) -> &ObservedNode {
        &self.nodes[usize::from(node)]
    }

    pub(super) fn opened(&self) -> Option<SessionId> {
        self.opened
    }

    pub(super) fn has_store(&self) -> bool {
        self.machine.is_none()
    }

    pub(super) fn word(&mut self, session: SessionId, sequence: u64, word: &[u8]) {
        let command = CommandSeen { session, sequence };
        self.judge.sent(command);
        self.words.insert(command, word.to_owned());
    }

    pub(super) fn take_answers(&mut self) -> Vec<StoryResponse> {
        std::mem::take(&mut self.answers)
    }

    pub(super) fn answer_count(&self) -> usize {
        self.answers.len()
    }

    pub(super) fn event_count(&self) -> usize {
        self.events.len()
    }

    /// Whether `node` took the step `what` after the first `since` events. `what` is the beginning of the event's text,
    /// in whole words.
    pub(super) fn happened(&self, since: usize, node: u8, what: &str) -> bool {
        self.events.iter().skip(since).any(|event| {
            let rest = event.what.strip_prefix(what).map(|rest| rest.as_bytes().first());
            event.node == node && matches!(rest, Some(None | Some(b' ' | b',')))
        })
    }

    pub(super) fn take_events(&mut self) -> Vec<StoryEvent> {
        std::mem::take(&mut self.events)
    }

    fn words_of(&self, commands: impl Iterator<Item = CommandSeen>) -> Vec<String> {
        commands.map(|command| self.word_of(command).unwrap_or_else(|| "(session)".into())).collect()
    }

    fn word_of(&self, command: CommandSeen) -> Option<String> {
        self.words.get(&command).map(|word| String::from_utf8_lossy(word).into_owned())
    }

    /// Applies a slot to the copy of a user's machine when the first replica applies it.
    fn check_machine(&mut self, step: &ProtocolStep<'_>) -> Verdict {
        if let (Some((_, copy)), ProtocolStep::Apply { slot, time, executed, .. }) = (&mut self.machine, step)
            && !self.by_slot.contains_key(slot)
        {
            copy.advance(*time);
            for command in executed.iter().filter_map(|command| self.words.get(&command)) {
                copy.apply(*time, command, &mut Vec::new())?;
            }
        }
        Ok(())
    }

    fn device(&self, identity: &Identity) -> Formatted {
        // A piece of 128 bytes takes a unit of 512, and the sessions need room too.
        let area = if self.has_store() { FORMAT.area } else { 5 * LONGEST_SNAPSHOT as u64 };
        let device = Geometry::disk((1092 << 10) + 2 * area);
        vec![(
            device,
            format(identity, &device, &Options { area, ..FORMAT }).expect("the journal fits its device"),
        )]
    }

    /// Updates the observed state with a step, and returns the step's text unless stories do not show it.
    fn record(&mut self, by: By, step: &ProtocolStep<'_>) -> Option<String> {
        let index = by.index();
        let numbers = |nodes: PeerSet| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
        let raise = |known: &mut ObservedNode, ballot: Ballot| known.promised = known.promised.max(ballot);
        Some(match step {
            ProtocolStep::Prepare { ballot, from } => format!("prepares {ballot} from slot {from}"),
            ProtocolStep::Promise { ballot, votes, .. } => {
                raise(&mut self.nodes[index], *ballot);
                let votes: Vec<String> =
                    votes.iter().map(|vote| format!("{}@{}", vote.slot, vote.ballot)).collect();
                let votes =
                    if votes.is_empty() { "no votes".into() } else { format!("votes {}", votes.join(" ")) };
                format!("promises {ballot}, {votes}")
            }
            ProtocolStep::Leader { ballot } => {
                self.nodes[index].leads = Some(*ballot);
                format!("leads {ballot}")
            }
            ProtocolStep::StepDown { ballot } => {
                self.nodes[index].leads = None;
                format!("steps down from {ballot}")
            }
            ProtocolStep::Propose { ballot, slot, commands, .. } => {
                let words = self.words_of(commands.iter()).join(" ");
                let words = if words.is_empty() { "a no-op".into() } else { words };
                format!("proposes {words} at {slot} under {ballot}")
            }
            ProtocolStep::Accept { vote } => {
                raise(&mut self.nodes[index], vote.ballot);
                format!("accepts slot {} under {}", vote.slot, vote.ballot)
            }
            ProtocolStep::RemoteVote { voter, vote, .. } => {
                format!("counts its write to {voter} as a vote at slot {}", vote.slot)
            }
            ProtocolStep::Decide { slot, .. } => format!("learns that slot {slot} is decided"),
            ProtocolStep::Restart { promised, first, votes } => {
                self.nodes[index] = ObservedNode { promised: *promised, ..ObservedNode::default() };
                if by.incarnation.0 <= 1 {
                    return None;
                }
                let behind = if first.0 > 0 {
                    format!(" behind a snapshot below slot {first}")
                } else {
                    String::new()
                };
                format!("restarts, promised {promised}, {} votes{behind}", votes.iter().count())
            }
            ProtocolStep::Apply { slot, executed, .. } => {
                let words = self.words_of(executed.iter());
                self.nodes[index].applied.extend(words.iter().cloned());
                self.nodes[index].slots = slot.0 + 1;
                self.by_slot.insert(*slot, words);
                return None;
            }
            ProtocolStep::Snapshot { slot, .. } => format!("has a durable snapshot below slot {slot}"),
            ProtocolStep::Install { slot, .. } => {
                let words =
                    self.by_slot.range(..*slot).flat_map(|(_, words)| words.iter().cloned()).collect();
                self.nodes[index].applied = words;
                self.nodes[index].slots = slot.0;
                format!("installs a snapshot below slot {slot}")
            }
            ProtocolStep::Trim { below } => format!("trims its log below slot {below}"),
            ProtocolStep::Amnesiac => "lost its durable state and is only a learner".into(),
            ProtocolStep::Halt { why, .. } => format!("halts: {why}"),
            ProtocolStep::Read { index, ballot, .. } => {
                format!("answers a read below slot {index} under {ballot}")
            }
            ProtocolStep::StopSign { next, .. } => {
                format!("proposes configuration {} of {:?}", next.epoch, numbers(next.voters))
            }
            ProtocolStep::Configure { members } => {
                format!("enters configuration {} of {:?}", members.epoch, numbers(members.voters))
            }
            ProtocolStep::Ask { .. }
            | ProtocolStep::Refused { .. }
            | ProtocolStep::Durable { .. }
            | ProtocolStep::RegionClosed { .. } => return None,
        })
    }
}

impl Scene for StoryScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let config = config(self.nodes.len() as u8, node.0, self.settings);
        let machine = self
            .machine
            .as_ref()
            .map_or_else(|| BoxedMachine::new(Store::new()), |(machine, _)| machine.initial());
        let mut replica = Replica::new(config, machine).expect("the story's configuration is valid");
        // The log holds a whole story, whose state need not fit the tiny snapshot areas.
        replica.disable_quota();
        Box::new(replica)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        self.device(&founding(CLUSTER, GROUP, node))
    }

    fn replacement_devices(&mut self, node: NodeId, _: &[Geometry]) -> Formatted {
        self.judge.struck(node);
        let founding = founding(CLUSTER, GROUP, node);
        let identity = Identity { serial: !founding.serial, origin: DeviceOrigin::Replacement, ..founding };
        self.device(&identity)
    }

    fn client(&mut self, client: ClientId, _: Instant, input: ClientInput, _: &mut dyn ClientOutbox) {
        let ClientInput::Response { bytes, .. } = input else { return };
        let response = Response::decode(&bytes).expect("a replica sends well-formed responses");
        if response.sequence == 0 {
            if response.status == Status::Done {
                self.opened = Some(response.session);
            }
            return;
        }
        let command = CommandSeen { session: response.session, sequence: response.sequence };
        let word = self.word_of(command);
        if word.is_some() && response.status == Status::Done {
            self.broken = self.judge.acknowledge(command).err().or(self.broken.take());
        }
        let list = match Reply::decode(response.payload) {
            Ok(Reply::List(elements)) if word.is_none() && self.has_store() => elements
                .iter()
                .flatten()
                .map(|element| String::from_utf8_lossy(element).into_owned())
                .collect(),
            _ => Vec::new(),
        };
        self.answers.push(StoryResponse {
            node: client.0,
            word,
            status: response.status,
            leader: response.leader,
            list,
            reply: response.payload.to_vec(),
        });
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        if let Some(broken) = self.broken.take() {
            return Err(broken);
        }
        let by = By { at: seen.at, node: seen.node, incarnation: seen.incarnation };
        if matches!(seen.kind, VERSION_DECIDED | TIME_STEP | seedfast_core::ObservationKind::LOG) {
            return Ok(());
        }
        let Ok(Some(step)) = ProtocolStep::decode(seen.kind, seen.bytes) else {
            return Err(Violation {
                invariant: "observation".into(),
                what: "an observation is malformed".into(),
            });
        };
        self.judge.see(by, &step)?;
        self.check_machine(&step)?;
        if let Some(what) = self.record(by, &step) {
            self.events.push(StoryEvent { at: by.at, node: by.node.0, what });
        }
        Ok(())
    }

    fn lifecycle(&mut self, _: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        self.judge.lifecycle(node, incarnation, up);
        if !up {
            self.nodes[usize::from(node.0)].leads = None;
        }
    }

    fn focus(&self) -> Option<NodeId> {
        let nodes = (0..self.nodes.len()).filter(|node| self.nodes[*node].leads.is_some());
        nodes.max_by_key(|node| self.nodes[*node].leads).map(|node| NodeId(node as u8))
    }
}
