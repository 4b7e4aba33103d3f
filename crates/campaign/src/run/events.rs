//! Traces in readable form: one line for each event, with frames in the protocol's own terms.

use crate::base::user_error::UserError;
use crate::model::{self, Descriptions, ModelEvent, records};
use seedfast_boundary::{ObservationKind, one_line};
use seedfast_sim::is_verdict_on_process;
use seedfast_sim::trace::{Actor, Event, EventKind, TraceReader};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::str::FromStr;

/// A violation that the model of Linux detected: the invariant and what happened, separated by a line break.
pub const VIOLATION: ObservationKind = seedfast_sim::VIOLATION;

/// Explains the columns of a line and the marks in it; printed above the lines.
pub(crate) const LEGEND: &str =
    "     true time who /inc what, and indented below it, its outputs (docs/internals/trace.md)
                       #12 is a message, 2.7 operation 7 of incarnation 2; a time behind `to`: on its way
";

/// A node or a client whose events are printed: `1` or `n1`, or `c0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lane(pub(crate) Actor);

impl FromStr for Lane {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        let number = |digits: &str| digits.parse().ok();
        let found = match text.strip_prefix('c') {
            Some(digits) => number(digits).map(Actor::Client),
            None => number(text.strip_prefix('n').unwrap_or(text)).map(Actor::Node),
        };
        found.map(Lane).ok_or_else(|| {
            UserError::new(format!(
                "`{text}` is neither a node nor a client; write 1 or n1 for a node, c0 for a client"
            ))
        })
    }
}

/// Selects the lines that are printed.
#[derive(Clone, Copy)]
pub(crate) struct Filter<'a> {
    /// Only events of these nodes and clients, and faults that struck one of them or no single node; all if empty.
    pub(crate) lanes: &'a [Lane],
    /// Only lines that contain one of these words, or for `log` the logged lines; all if empty.
    pub(crate) words: &'a [String],
}

impl Filter<'_> {
    /// Whether an event is printed. `struck` maps the numbers of faults to the nodes that they struck.
    fn lets_through(&self, event: &Event<'_>, struck: &HashMap<u32, u8>, line: &str) -> bool {
        let wants = |who| self.lanes.contains(&Lane(who));
        let lane = match &event.what {
            // A fault that struck no single node, such as a partition, concerns all nodes.
            EventKind::Fault { number, .. } | EventKind::FaultEnded { number } => {
                struck.get(number).is_none_or(|node| wants(Actor::Node(*node)))
            }
            _ => wants(event.who),
        };
        (self.lanes.is_empty() || lane) && matches_words(&event.what, line, self.words)
    }
}

/// Whether the words of `--kind` select an event with this line.
pub fn matches_words(what: &EventKind<'_>, line: &str, words: &[String]) -> bool {
    let is_logged = matches!(*what, EventKind::Observe { kind, .. } if kind == ObservationKind::LOG.0 || kind == VIOLATION.0);
    // Nearly every message and write of a replication protocol mentions a log.
    let matches = |word: &String| if word == "log" { is_logged } else { line.contains(word.as_str()) };
    words.is_empty() || words.iter().any(matches)
}

/// Formats a trace's hash as it is printed everywhere.
pub fn hash(trace_hash: u128) -> String {
    format!("{trace_hash:032x}")
}

/// Returns all lines that `filter` selects. `labels` replaces the texts of faults, by the indices of their events.
pub(crate) fn lines<'a>(
    trace: &'a [u8],
    words: &'a Descriptions,
    labels: HashMap<u64, String>,
    filter: Filter<'a>,
) -> impl Iterator<Item = String> {
    let mut struck = HashMap::new();
    let with_library_lines = |event: ModelEvent<'a>| {
        let logged = |line: &'a String| {
            let what = EventKind::Observe { kind: ObservationKind::LOG.0, bytes: line.as_bytes() };
            let record = Event { index: 0, what, ..event.record };
            (record.to_string(), record)
        };
        let lines: Vec<_> = words.library_lines(event.index).iter().map(logged).collect();
        std::iter::once((event.line(words), event.record)).chain(lines)
    };
    model::read(trace).flat_map(with_library_lines).filter_map(move |(line, event)| {
        if let EventKind::Fault { number, target: Some(node), .. } = event.what {
            struck.insert(number, node);
        }
        let is_wanted = |line: &str| filter.lets_through(&event, &struck, line);
        if let EventKind::Fault { number, target, .. } = event.what
            && let Some(text) = labels.get(&event.index)
        {
            let labelled = Event { what: EventKind::Fault { number, target, text }, ..event }.to_string();
            // The trace's own words, such as `partition`, select it too.
            return (is_wanted(&line) || is_wanted(&labelled)).then_some(labelled);
        }
        is_wanted(&line).then_some(line)
    })
}

/// Maximum width of a line of an excerpt.
const WIDTH: usize = 150;
/// Maximum number of faults that are shown in front of the last events.
const EARLIER_FAULTS: usize = 8;

/// Returns the last events up to and including number `end`, at most `count`, in lines that fit a terminal. The
/// latest faults before them come first, because the cause of a violation is seldom among the last events.
pub(crate) fn last_before(trace: &[u8], end: u64, count: usize, words: &Descriptions) -> Vec<String> {
    let end = records(trace).take(end as usize).count() as u64;
    let first = (end + 1).saturating_sub(count as u64);
    let before = records(trace).take_while(|event| event.index < first);
    let faults: Vec<_> = before.filter(|event| matches!(event.what, EventKind::Fault { .. })).collect();
    let earlier = faults[faults.len().saturating_sub(EARLIER_FAULTS)..].iter().map(Event::to_string);
    let gap = (!faults.is_empty()).then(|| format!("{:>13}", "..."));
    let last = model::read_excerpt(trace, first..=end).map(|event| event.line(words));
    earlier.chain(gap).chain(last).map(|line| shortened(&line)).collect()
}

fn shortened(line: &str) -> String {
    match line.char_indices().nth(WIDTH) {
        Some((cut, _)) => format!("{}..", &line[..cut]),
        None => line.to_owned(),
    }
}

/// Maximum number of reasons for halts that are printed.
const HALTS: usize = 8;

/// Returns why processes halted: each node's reasons once, in the order in which they first occurred.
pub(crate) fn halts(trace: &[u8]) -> Vec<String> {
    let mut found: Vec<(String, u64)> = Vec::new();
    for event in records(trace) {
        let EventKind::Halt { why } = event.what else { continue };
        let line = shortened(&format!("{}: {}", event.who, one_line(&String::from_utf8_lossy(why))));
        match found.iter_mut().find(|(earlier, _)| *earlier == line) {
            Some((_, times)) => *times += 1,
            None => found.push((line, 1)),
        }
    }
    let more = found.len().saturating_sub(HALTS);
    let with_count =
        |(line, times): (String, u64)| if times > 1 { format!("{line} ({times} times)") } else { line };
    let mut lines: Vec<String> = found.into_iter().take(HALTS).map(with_count).collect();
    if more > 0 {
        lines.push(format!("and {more} more"));
    }
    lines
}

/// The origin of the first event in which two runs differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Origin {
    /// A process, as far as the trace shows.
    Process,
    /// A client, which the scene simulates.
    Client,
    /// The scene's judge.
    Judge,
}

impl Origin {
    fn of(event: &Event<'_>) -> Self {
        match (event.who, &event.what) {
            (Actor::Client(_), _) => Origin::Client,
            (_, EventKind::Verdict { invariant, what }) if is_verdict_on_process(invariant, what) => {
                Origin::Process
            }
            (_, EventKind::Verdict { .. }) => Origin::Judge,
            _ => Origin::Process,
        }
    }
}

/// An event, found by its number or by its offset in the trace.
pub(crate) struct LocatedEvent {
    /// The event's number, from 1.
    pub(crate) number: u64,
    /// The event before it.
    pub(crate) before: Option<String>,
    /// The event as a line.
    pub(crate) text: String,
    /// The origin of the event; `None` if there is no event.
    pub(crate) origin: Option<Origin>,
}

/// Returns the event that the byte at `offset` belongs to.
pub(crate) fn at_offset(trace: &[u8], offset: u64, words: &Descriptions) -> LocatedEvent {
    let head =
        LocatedEvent { number: 0, before: None, text: "(the head of the trace)".to_owned(), origin: None };
    let Ok(reader) = TraceReader::new(trace) else { return head };
    let mut offsets = reader.map_while(Result::ok).map(|event| event.offset).peekable();
    // Only the head lies before the first event.
    if offsets.peek().is_some_and(|first| *first > offset) {
        return head;
    }
    let begun = offsets.take_while(|begin| *begin <= offset).count() as u64;
    numbered(trace, if offset < trace.len() as u64 { begun.max(1) } else { begun + 1 }, words)
}

/// Returns the event with this number, counted from 1.
pub(crate) fn numbered(trace: &[u8], number: u64, words: &Descriptions) -> LocatedEvent {
    let (mut before, mut found) = (None, None);
    for event in model::read_records(records(trace).take(number as usize)) {
        if event.index == number {
            found = Some(event);
        } else {
            before = Some(event);
        }
    }
    LocatedEvent {
        number,
        before: before.map(|event| shortened(&event.line(words))),
        text: found.as_ref().map_or("(the trace ends here)".to_owned(), |event| event.line(words)),
        origin: found.map(|event| Origin::of(&event.record)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::{Scenario, World};

    /// The trace of a seed of the toy.
    fn trace() -> (Vec<u8>, Descriptions) {
        let toy = &seedfast_scenarios::toy::TOY;
        let plan = toy.plan(4);
        let subject = crate::run::rerun::Subject { scenario: toy, seed: 4, plan: &plan };
        (subject.record(&mut World::new()).expect("a valid plan").1, Descriptions::of(toy, 4, &plan))
    }

    #[test]
    fn every_byte_of_a_trace_belongs_to_an_event() {
        let (trace, words) = trace();
        let first = records(&trace).next().expect("a valid event").offset;
        let head = at_offset(&trace, first - 1, &words);
        assert_eq!((head.number, head.text.as_str()), (0, "(the head of the trace)"));
        let count = TraceReader::new(&trace).expect("a trace").count() as u64;
        let mut number = 0;
        for offset in (first..trace.len() as u64).step_by(7) {
            let found = at_offset(&trace, offset, &words);
            assert!(found.number == number || found.number == number + 1, "{offset}");
            assert_eq!(found.before.is_some(), found.number > 1);
            number = found.number;
        }
        assert_eq!(number, count);
        let end = at_offset(&trace, trace.len() as u64, &words);
        assert_eq!((end.number, end.text.as_str()), (count + 1, "(the trace ends here)"));
    }

    #[test]
    fn frames_are_described_by_the_protocol() {
        let (trace, words) = trace();
        let formatted = |words| {
            lines(&trace, words, HashMap::new(), Filter { lanes: &[], words: &[] }).collect::<Vec<_>>()
        };
        let none = Descriptions::none();
        let (with, without) = (formatted(&words), formatted(&none));
        assert_eq!(with.len(), without.len());
        assert!(with.iter().any(|line| line.contains("receive") && line.contains("vote")), "{with:#?}");
        let last = last_before(&trace, 30, 4, &words);
        assert_eq!(last, with[26..30].iter().map(|line| shortened(line)).collect::<Vec<_>>());
    }

    #[test]
    fn events_are_attributed_to_processes_clients_and_the_judge() {
        let of = |who, what| {
            let at = seedfast_boundary::Instant::from_nanos(0);
            Origin::of(&Event { index: 1, offset: 0, at, who, incarnation: 0, what })
        };
        let verdict = |invariant, what| of(Actor::World, EventKind::Verdict { invariant, what });
        assert_eq!(of(Actor::Client(0), EventKind::ClientTimer { id: 1 }), Origin::Client);
        assert_eq!(of(Actor::Node(0), EventKind::SetTimer { id: 1, due: None }), Origin::Process);
        assert_eq!(verdict("", ""), Origin::Judge);
        assert_eq!(verdict("I1", "two values in slot 3"), Origin::Judge);
        assert_eq!(verdict("panic", "n2: out of bounds"), Origin::Process);
        assert_eq!(verdict("I7", "n2: contract I7 (ensures): a promise regressed"), Origin::Process);
        assert_eq!(verdict("panic", "n2, in the old build: out of bounds"), Origin::Process);
        assert_eq!(verdict("panic", "the scene: out of bounds"), Origin::Process);
        assert_eq!(verdict("one", "n2: contract one vote (ensures): it has two"), Origin::Process);
        assert_eq!(verdict("storage", "after a turn of n2, it is full"), Origin::Judge);
        assert_eq!(verdict("owned", "after a turn of n2, order 3: contract 17 has no owner"), Origin::Judge);
    }
}
