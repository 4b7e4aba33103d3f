//! The recent turns of all nodes, each with the output that has triggered it, and the critical path among them.

use super::label::SpanLabel;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// Maximum number of turns that are kept. A node may never respond to a request, which would keep all later ones.
const MAX_TURNS: usize = 100_000;
/// Maximum number of turns of a path.
const MAX_PATH: usize = 400;

/// A message, an operation or a timer, as the cause of a later turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TurnOutput {
    turn: u64,
    /// The outputs of a slow turn are later than the turn.
    pub(crate) at: u64,
    origin: Option<u64>,
}

/// The input of a turn.
pub(super) enum TurnTrigger {
    /// A message from a node.
    Message {
        /// The sender.
        from: u8,
        /// The send, if it is known.
        sent: Option<TurnOutput>,
        /// The message.
        label: SpanLabel,
    },
    /// The completion of an operation, with its submission and its label if they are known.
    Completion(Option<(TurnOutput, SpanLabel)>),
    /// A timer, with the messages of the node to itself if it delivers those.
    Timer(u16, Option<SpanLabel>),
    /// An input without a cause in the cluster, such as a request, under this name.
    External(&'static str),
    /// An input with nothing to process, so that the turn continues the work of its burst.
    Empty,
    /// The same, and the burst ends.
    EndOfBurst,
}

/// What a turn has waited for.
pub(crate) struct TurnWait {
    pub(crate) label: SpanLabel,
    /// The sender, if it is a message.
    pub(crate) from: Option<u8>,
}

/// The steps and the logged lines of a turn.
#[derive(Default)]
pub(crate) struct TurnEvents {
    pub(crate) kept: Vec<SpanLabel>,
    pub(crate) dropped: u64,
}

pub(crate) struct TracedTurn {
    pub(crate) number: u64,
    pub(crate) node: u8,
    pub(crate) at: u64,
    /// The number of the first turn of its burst.
    burst: u64,
    pub(crate) cause: Option<TurnOutput>,
    /// It is `None` if the turn continues its burst.
    pub(crate) wait: Option<TurnWait>,
    /// The attempt whose request began the work of this turn.
    pub(crate) origin: Cell<Option<u64>>,
    /// The number of its requests that wait for a response.
    pub(super) waiting: Cell<u32>,
    pub(crate) events: RefCell<TurnEvents>,
}

/// The turns from a request to its response, each of which has triggered the next.
#[derive(Default)]
pub(crate) struct CriticalPath {
    /// They begin after the turn of the request.
    pub(crate) turns: Vec<Rc<TracedTurn>>,
    /// Whether the first of them follows from the request. Otherwise the request has waited for other work.
    pub(crate) is_complete: bool,
}

struct OpenBurst {
    first: u64,
    /// Its last turn with a cause in the cluster, or else its last input. That is what the end of the burst waited for.
    decisive: Rc<TracedTurn>,
    first_attempt: Option<u64>,
}

#[derive(Default)]
struct NodeTriggers {
    latest: Option<Rc<TracedTurn>>,
    burst: Option<OpenBurst>,
    timers: BTreeMap<u16, TurnOutput>,
}

#[derive(Default)]
pub(super) struct TurnLog {
    /// The turns since the oldest request that waits.
    recent: VecDeque<Rc<TracedTurn>>,
    count: u64,
    /// The number of the latest turn with a request.
    last_request: Option<u64>,
    nodes: Vec<NodeTriggers>,
}

impl TracedTurn {
    fn output(&self, at: u64) -> TurnOutput {
        TurnOutput { turn: self.number, at, origin: self.origin.get() }
    }
}

impl NodeTriggers {
    fn resolve(&mut self, node: u8, trigger: TurnTrigger) -> (Option<TurnOutput>, Option<TurnWait>) {
        let local = |label| Some(TurnWait { label, from: None });
        match trigger {
            TurnTrigger::Message { from, sent, label } => (sent, Some(TurnWait { label, from: Some(from) })),
            TurnTrigger::Completion(Some((submitted, label))) => (Some(submitted), local(label)),
            TurnTrigger::Completion(None) => (None, local(SpanLabel::new("storage", None))),
            TurnTrigger::Timer(id, Some(label)) => {
                (self.timers.remove(&id), Some(TurnWait { label, from: Some(node) }))
            }
            // A periodic timer would pass an origin on forever.
            TurnTrigger::Timer(id, None) => {
                let set = self.timers.remove(&id).map(|set| TurnOutput { origin: None, ..set });
                (set, local(SpanLabel::new("timer", None)))
            }
            TurnTrigger::External(name) => (None, local(SpanLabel::new(name, None))),
            TurnTrigger::Empty | TurnTrigger::EndOfBurst => {
                let cause = self.burst.as_ref().map(|burst| {
                    let output = burst.decisive.output(burst.decisive.at);
                    TurnOutput { origin: burst.first_attempt.or(output.origin), ..output }
                });
                (cause, None)
            }
        }
    }
}

impl TurnLog {
    pub(super) fn begin(&mut self, node: u8, at: u64, trigger: TurnTrigger) {
        while self.recent.len() >= MAX_TURNS
            || self.recent.front().is_some_and(|turn| turn.waiting.get() == 0)
        {
            self.recent.pop_front();
        }
        if self.nodes.len() <= node.into() {
            self.nodes.resize_with(usize::from(node) + 1, NodeTriggers::default);
        }
        let own = &mut self.nodes[usize::from(node)];
        let ends_burst = matches!(trigger, TurnTrigger::EndOfBurst);
        let (cause, wait) = own.resolve(node, trigger);
        let turn = Rc::new(TracedTurn {
            number: self.count,
            node,
            at,
            burst: own.burst.as_ref().map_or(self.count, |burst| burst.first),
            cause,
            wait,
            origin: Cell::new(cause.and_then(|cause| cause.origin)),
            waiting: Cell::new(0),
            events: RefCell::default(),
        });
        match &mut own.burst {
            _ if ends_burst => own.burst = None,
            None => {
                own.burst =
                    Some(OpenBurst { first: turn.number, decisive: turn.clone(), first_attempt: None })
            }
            Some(burst) if turn.wait.is_some() && (cause.is_some() || burst.decisive.cause.is_none()) => {
                burst.decisive = turn.clone();
            }
            Some(_) => {}
        }
        own.latest = Some(turn.clone());
        self.recent.push_back(turn);
        self.count += 1;
    }

    /// It stays true until the next turn begins, because a turn may log after its response.
    pub(super) fn has_waiting_request(&self) -> bool {
        self.recent.len() > 1 || self.last_request.is_some_and(|turn| turn + 1 == self.count)
    }

    pub(super) fn latest(&self, node: u8) -> Option<&Rc<TracedTurn>> {
        self.nodes.get(usize::from(node))?.latest.as_ref()
    }

    pub(super) fn output(&self, node: u8, at: u64) -> Option<TurnOutput> {
        Some(self.latest(node)?.output(at))
    }

    pub(super) fn set_timer(&mut self, node: u8, at: u64, id: u16) {
        if let Some(output) = self.output(node, at) {
            self.nodes[usize::from(node)].timers.insert(id, output);
        }
    }

    /// Adds an event to the present turn of a node, unless its last `max_repeats` events have the same name.
    pub(super) fn add_event(
        &self,
        node: u8,
        name: &str,
        max_repeats: usize,
        label: impl FnOnce() -> SpanLabel,
    ) {
        let Some(turn) = self.latest(node) else { return };
        let mut events = turn.events.borrow_mut();
        if events.kept.iter().rev().take_while(|event| event.name == name).count() < max_repeats {
            events.kept.push(label());
        } else {
            events.dropped += 1;
        }
    }

    /// Adds a request to the present turn of a node, and returns that turn.
    pub(super) fn add_request(&mut self, node: u8, attempt: u64) -> Option<Rc<TracedTurn>> {
        let own = self.nodes.get_mut(usize::from(node))?;
        let turn = own.latest.clone()?;
        turn.waiting.update(|count| count + 1);
        turn.origin.set(Some(attempt));
        self.last_request = Some(turn.number);
        if let Some(burst) = &mut own.burst {
            burst.first_attempt.get_or_insert(attempt);
        }
        Some(turn)
    }

    fn get(&self, number: u64) -> Option<&Rc<TracedTurn>> {
        self.recent.get(usize::try_from(number.checked_sub(self.recent.front()?.number)?).ok()?)
    }

    /// Follows the triggers back from the present turn of the node that has received `request`.
    pub(super) fn path_to(&self, request: &TracedTurn) -> CriticalPath {
        let mut path = CriticalPath::default();
        let mut next = self.latest(request.node);
        while let Some(turn) =
            next.filter(|turn| turn.number >= request.number && path.turns.len() < MAX_PATH)
        {
            path.is_complete = turn.number == request.number;
            if path.is_complete {
                break;
            }
            path.turns.push(turn.clone());
            path.is_complete =
                turn.wait.is_none() && turn.node == request.node && turn.burst <= request.number;
            if path.is_complete {
                break;
            }
            next = turn.cause.and_then(|cause| self.get(cause.turn));
        }
        path.turns.reverse();
        path
    }
}
