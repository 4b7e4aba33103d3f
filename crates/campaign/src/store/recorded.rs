//! The events of a run as a bundle keeps them, so that a later build can report the first one that differs: the first
//! events completely, as far as they fit, and marks at regular intervals for all of them.
//!
//! A mark is 16 bits of a hash over everything up to its event. So all marks from the first differing event on differ,
//! except that each is equal by chance with a probability of 1 in 65,536. The size is bounded: at most [`HEAD`] bytes
//! of compressed events and [`MARKS`] marks, about 110 KB of text, whatever the run.

use crate::model::Descriptions;
use crate::run::events::{self, LocatedEvent};
use crate::run::rerun::{self, Difference};
use base64::prelude::{BASE64_STANDARD, Engine};
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_sim::trace::TraceReader;
use serde::{Deserialize, Serialize};

/// Maximum size in bytes of the compressed events.
pub const HEAD: usize = 48 << 10;
/// Maximum number of marks.
pub const MARKS: usize = 16 << 10;

/// Compression level of the events, from 0 to 10.
const LEVEL: u8 = 8;
/// Size in bytes above which events are assumed not to fit, so that compression is first tried with this size.
const FIRST_TRY: usize = 6 * HEAD;
/// Maximum size in bytes of the events of any bundle.
const LONGEST: usize = 1 << 20;
/// Length of a line of base64.
const LINE: usize = 110;

/// The events of a run, as a bundle keeps them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordedEvents {
    /// Number of events in the trace.
    pub events: u64,
    /// Number of events, from the first on, that `head` contains completely.
    pub whole: u64,
    /// A mark follows each time after this number of events, and after the last event. 0 if there are no marks, because
    /// `head` contains all events or because the marks were removed.
    pub step: u64,
    /// The first bytes of the trace, deflated, in base64; empty if they were removed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub head: String,
    /// The marks as two bytes each, little-endian, in base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub marks: String,
}

/// The result of a comparison with the recorded events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// No event differs, as far as the marks show.
    Same,
    /// This event differs.
    Different(Box<Difference>),
    /// The bundle's events cannot be read.
    Unreadable(&'static str),
}

impl RecordedEvents {
    /// Returns the events to keep of a trace; `None` if it cannot be decoded completely.
    pub fn of(trace: &[u8]) -> Option<Self> {
        let ends = ends(trace)?;
        let (whole, head) = head(trace, &ends);
        let mut recorded = RecordedEvents {
            events: ends.len() as u64,
            whole: whole as u64,
            step: 0,
            head: lines(&BASE64_STANDARD.encode(head)),
            marks: String::new(),
        };
        if whole < ends.len() {
            recorded.mark(trace, &ends);
        }
        Some(recorded)
    }

    /// Returns only the marks, without any byte that was sent, stored or answered.
    pub fn redacted(trace: &[u8]) -> Option<Self> {
        let ends = ends(trace)?;
        let mut recorded = RecordedEvents { events: ends.len() as u64, ..RecordedEvents::default() };
        recorded.mark(trace, &ends);
        Some(recorded)
    }

    fn mark(&mut self, trace: &[u8], ends: &[usize]) {
        let step = ends.len().div_ceil(MARKS).max(1).next_power_of_two();
        let bytes: Vec<u8> = marks(trace, ends, step).into_iter().flat_map(u16::to_le_bytes).collect();
        self.step = step as u64;
        self.marks = lines(&BASE64_STANDARD.encode(bytes));
    }

    /// Compares the recorded events with the trace of a new run.
    pub(crate) fn compare(&self, trace: &[u8], words: &Descriptions) -> Comparison {
        const DAMAGED: &str = "the events in the bundle are damaged";
        let Some(ends) = ends(trace) else {
            return Comparison::Unreadable("the trace of this run does not decode");
        };
        let head = match from_lines(&self.head) {
            Some(bytes) if bytes.is_empty() => Vec::new(),
            Some(bytes) => match decompress_to_vec_with_limit(&bytes, LONGEST) {
                Ok(head) => head,
                Err(_) => return Comparison::Unreadable(DAMAGED),
            },
            None => return Comparison::Unreadable(DAMAGED),
        };
        let is_all = self.whole == self.events;
        let common = head.iter().zip(trace).take_while(|(a, b)| a == b).count();
        if common < head.len() || (is_all && common < trace.len()) {
            if TraceReader::new(&head).is_err() {
                return Comparison::Unreadable(
                    "the bundle's events are of a trace format that this build does not read",
                );
            }
            let difference = rerun::difference_at(common as u64, &head, trace, words);
            return Comparison::Different(Box::new(Difference { sides: SIDES, ..difference }));
        }
        if is_all {
            return Comparison::Same;
        }
        match self.first_other_mark(trace, &ends) {
            Ok(Some((first, last))) => Comparison::Different(Box::new(self.among(first, last, trace, words))),
            Ok(None) => Comparison::Same,
            Err(()) => Comparison::Unreadable(DAMAGED),
        }
    }

    /// Returns the first and the last of the events among which the first differing one is, according to the marks.
    fn first_other_mark(&self, trace: &[u8], ends: &[usize]) -> Result<Option<(u64, u64)>, ()> {
        let bytes = from_lines(&self.marks).ok_or(())?;
        let step = usize::try_from(self.step).map_err(|_| ())?;
        let count = usize::try_from(self.events).map_err(|_| ())?;
        if step == 0 || bytes.len() % 2 != 0 || bytes.len() / 2 != count.div_ceil(step) {
            return Err(());
        }
        let theirs = bytes.chunks(2).map(|two| u16::from_le_bytes([two[0], two[1]]));
        let ours = marks(trace, ends, step);
        let same = theirs.zip(&ours).take_while(|(theirs, ours)| theirs == *ours).count();
        if same == ours.len() && ends.len() == count {
            return Ok(None);
        }
        let first = (same * step).max(self.whole as usize) + 1;
        let last = ((same + 1) * step).min(count.max(ends.len())).max(first);
        Ok(Some((first as u64, last as u64)))
    }

    fn among(&self, first: u64, last: u64, trace: &[u8], words: &Descriptions) -> Difference {
        let LocatedEvent { before, text, origin, .. } = events::numbered(trace, first, words);
        let kept = if first > self.events {
            "(the trace ends here)".to_owned()
        } else {
            "(the bundle contains only a mark of it)".to_owned()
        };
        Difference {
            offset: None,
            event: first,
            last,
            before,
            first: kept,
            second: text,
            origin,
            sides: SIDES,
        }
    }
}

/// Names of the two sides of a comparison.
const SIDES: [&str; 2] = ["bundle", "here"];

/// Returns where each event of a trace ends; `None` if the trace cannot be decoded completely.
fn ends(trace: &[u8]) -> Option<Vec<usize>> {
    let mut begins = Vec::new();
    for event in TraceReader::new(trace).ok()? {
        begins.push(event.ok()?.offset as usize);
    }
    begins.push(trace.len());
    begins.remove(0);
    Some(begins)
}

/// Returns how many whole events fit, and their compressed bytes.
fn head(trace: &[u8], ends: &[usize]) -> (usize, Vec<u8>) {
    let mut room = FIRST_TRY;
    loop {
        let whole = ends.partition_point(|end| *end <= room);
        let Some(end) = whole.checked_sub(1).map(|last| ends[last]) else { return (0, Vec::new()) };
        let packed = compress_to_vec(&trace[..end], LEVEL);
        if packed.len() <= HEAD {
            return (whole, packed);
        }
        // Slightly less than the share that would fit.
        room = (end as u64 * HEAD as u64 / packed.len() as u64 * 15 / 16) as usize;
    }
}

/// Returns the marks of every `step`-th event and of the last one.
fn marks(trace: &[u8], ends: &[usize], step: usize) -> Vec<u16> {
    let mut marks = Vec::with_capacity(ends.len().div_ceil(step));
    let (mut state, mut begin) = (0, 0);
    for (index, end) in ends.iter().enumerate() {
        state = xxh3_64_with_seed(&trace[begin..*end], state);
        begin = *end;
        if (index + 1).is_multiple_of(step) || index + 1 == ends.len() {
            marks.push(state as u16);
        }
    }
    marks
}

/// Decodes base64 with line breaks anywhere.
fn from_lines(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.split_ascii_whitespace().collect::<String>()).ok()
}

/// Breaks long base64 into lines, because some editors cannot handle very long ones.
fn lines(text: &str) -> String {
    let mut broken = String::with_capacity(text.len() + text.len() / LINE + 2);
    for line in text.as_bytes().chunks(LINE) {
        broken.push_str(std::str::from_utf8(line).unwrap_or_default());
        broken.push('\n');
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::rerun::Subject;
    use seedfast_scenarios::toy::TOY;
    use seedfast_sim::{Scenario, World};

    /// Returns the trace of a seed of the toy whose messages take `slower` nanoseconds longer from the beginning.
    fn trace(seed: u64, slower: u64) -> Vec<u8> {
        let mut plan = TOY.plan(4);
        plan.schedule.network.latency_max += slower;
        Subject { scenario: &TOY, seed, plan: &plan }.record(&mut World::new()).expect("a valid plan").1
    }

    /// Returns a trace with the same events as `trace` up to a number, and with another byte in that event.
    fn changed(trace: &[u8], ends: &[usize], event: usize) -> Vec<u8> {
        let mut other = trace.to_vec();
        // The lowest byte of the event's time.
        other[ends[event - 2] + 1] ^= 1;
        other
    }

    fn found(recorded: &RecordedEvents, trace: &[u8]) -> (u64, u64) {
        match recorded.compare(trace, &Descriptions::none()) {
            Comparison::Different(difference) => (difference.event, difference.last),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_short_run_is_stored_completely_and_both_versions_of_the_event_are_reported() {
        let one = trace(4, 0);
        let recorded = RecordedEvents::of(&one).expect("it decodes");
        assert_eq!((recorded.whole, recorded.step, recorded.marks.as_str()), (recorded.events, 0, ""));
        assert_eq!(recorded.compare(&one, &Descriptions::none()), Comparison::Same);
        let ends = ends(&one).expect("it decodes");
        for event in [2, 3, ends.len() / 2, ends.len()] {
            let other = changed(&one, &ends, event);
            let Comparison::Different(difference) = recorded.compare(&other, &Descriptions::none()) else {
                panic!("{event}")
            };
            assert_eq!((difference.event, difference.last), (event as u64, event as u64));
            assert_ne!(difference.first, difference.second);
            assert_eq!(difference.sides, SIDES);
        }
        let slower = trace(4, 1_000_000);
        let Comparison::Different(difference) = recorded.compare(&slower, &Descriptions::none()) else {
            panic!("slower")
        };
        assert!(difference.first.contains("send") && difference.second.contains("send"), "{difference:?}");
        let cut = &one[..ends[9]];
        assert_eq!(found(&recorded, cut), (11, 11), "it ends earlier here");
        assert_eq!(found(&RecordedEvents::of(cut).expect("it decodes"), &one), (11, 11), "and there");
    }

    #[test]
    fn marks_locate_the_first_difference_within_a_few_events() {
        let one = trace(4, 0);
        let ends = ends(&one).expect("it decodes");
        let recorded = RecordedEvents::redacted(&one).expect("it decodes");
        assert_eq!((recorded.whole, recorded.step, recorded.head.as_str()), (0, 1, ""));
        assert_eq!(recorded.compare(&one, &Descriptions::none()), Comparison::Same);
        let mut sparse = recorded.clone();
        sparse.step = 4;
        let bytes: Vec<u8> = marks(&one, &ends, 4).into_iter().flat_map(u16::to_le_bytes).collect();
        sparse.marks = BASE64_STANDARD.encode(bytes);
        assert_eq!(sparse.compare(&one, &Descriptions::none()), Comparison::Same);
        for event in 2..=ends.len() {
            let other = changed(&one, &ends, event);
            assert_eq!(found(&recorded, &other), (event as u64, event as u64));
            let (first, last) = found(&sparse, &other);
            assert!(
                (first..=last).contains(&(event as u64)) && last - first < 4,
                "{event}: {first} to {last}"
            );
        }
        for kept in [5, 6, 7, 8, 9] {
            let (first, last) = found(&sparse, &one[..ends[kept - 1]]);
            assert!((first..=last).contains(&(kept as u64 + 1)), "{kept}: {first} to {last}");
        }
    }

    #[test]
    fn a_long_run_uses_bounded_space_and_late_differences_are_located() {
        let scenario =
            crate::store::scenarios::find(&seedfast_scenarios::all(), "standard").expect("there is one");
        let subject = Subject { scenario, seed: 5, plan: &scenario.plan(5) };
        let (_, long) = subject.record(&mut World::new()).expect("a valid plan");
        let ends = ends(&long).expect("it decodes");
        assert!(ends.len() > MARKS, "too short for this test: {} events", ends.len());
        let recorded = RecordedEvents::of(&long).expect("it decodes");
        let text = toml::to_string(&recorded).expect("it is a table");
        assert!(text.len() < 112 << 10, "{} bytes", text.len());
        assert!(text.len() > 80 << 10, "room is used: {} bytes", text.len());
        assert_eq!(toml::from_str::<RecordedEvents>(&text).expect("a valid event"), recorded);
        assert_eq!(recorded.compare(&long, &Descriptions::none()), Comparison::Same);
        let whole = recorded.whole as usize;
        for event in [2, whole, whole + 1, whole + 2, ends.len() - 1, ends.len()] {
            let (first, last) = found(&recorded, &changed(&long, &ends, event));
            assert!((first..=last).contains(&(event as u64)), "{event}: {first} to {last}");
            assert_eq!(
                first == last,
                event <= whole || recorded.step == 1 || (event == ends.len() && first == last)
            );
        }
    }

    #[test]
    fn damaged_events_are_reported_as_unreadable() {
        let one = trace(4, 0);
        let recorded = RecordedEvents::of(&one).expect("it decodes");
        let redacted = RecordedEvents::redacted(&one).expect("it decodes");
        for damaged in [
            RecordedEvents { head: "not base64!".to_owned(), ..recorded.clone() },
            RecordedEvents { head: BASE64_STANDARD.encode(b"not deflated"), ..recorded.clone() },
            RecordedEvents { whole: 3, head: String::new(), ..recorded.clone() },
            RecordedEvents { marks: String::new(), ..redacted.clone() },
            RecordedEvents { step: 0, ..redacted.clone() },
            RecordedEvents { events: u64::MAX, ..redacted },
        ] {
            let found = damaged.compare(&one, &Descriptions::none());
            assert!(matches!(found, Comparison::Unreadable(_)), "{damaged:?}: {found:?}");
        }
        assert_eq!(RecordedEvents::of(b"no trace"), None);
    }
}
