//! Runs a seed again, compares the bytes of the traces, and reports the first event that differs.

use crate::base::names::{self, Name};
use crate::base::user_error::UserError;
use crate::model::Descriptions;
use crate::run::events;
pub use crate::run::events::Origin;
use crate::run::execute::execute;
use seedfast_sim::trace::{Compare, Memory, NoTrace, TraceSink};
use seedfast_sim::{Outcome, Plan, Scenario, World};
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;

/// Two runs of one seed that differed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    /// The scenario.
    #[serde(deserialize_with = "names::one")]
    pub scenario: Name,
    /// The seed.
    pub seed: u64,
    /// Describes which two runs were compared.
    pub between: String,
    /// The first difference; `None` if the further runs did not show it again.
    pub difference: Option<Difference>,
}

/// The first event that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// Offset in the trace of the first byte that differs, if that is known.
    pub offset: Option<u64>,
    /// Number of the event that it belongs to, from 1.
    pub event: u64,
    /// The last event that may be the first one to differ: equal to `event`, unless only marks could be compared.
    pub last: u64,
    /// The event before it, which is the same in both runs.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub before: Option<String>,
    /// The event in the first run.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub first: String,
    /// The event in the second run.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub second: String,
    /// The origin of the event; `None` if it has none.
    pub origin: Option<Origin>,
    /// The names of the two runs.
    #[serde(deserialize_with = "names::two")]
    pub sides: [&'static str; 2],
}

/// The results of the first run that are available for a comparison.
#[derive(Clone, Copy)]
pub(crate) struct Reference<'a> {
    /// The bytes of its trace, if they were kept.
    pub(crate) bytes: Option<&'a [u8]>,
    /// The hash of its trace.
    pub(crate) hash: u128,
}

/// A plan to run, with its scenario and seed.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) scenario: &'static dyn Scenario,
    pub(crate) seed: u64,
    pub(crate) plan: &'a Plan,
}

impl Subject<'_> {
    pub(crate) fn run(&self, world: &mut World, sink: &mut dyn TraceSink) -> Result<Outcome, UserError> {
        execute(world, self.scenario, self.seed, self.plan, sink)
    }

    /// Runs the plan and returns the outcome and the trace.
    pub(crate) fn record(&self, world: &mut World) -> Result<(Outcome, Vec<u8>), UserError> {
        let mut memory = Memory::default();
        let outcome = self.run(world, &mut memory)?;
        Ok((outcome, memory.0))
    }
}

/// Runs `subject` again and compares the traces; `between` describes the two runs.
pub(crate) fn compare(
    world: &mut World,
    subject: Subject<'_>,
    reference: Reference<'_>,
    between: &str,
) -> Result<Option<Mismatch>, UserError> {
    let mismatch = |between: String, difference| {
        Ok(Some(Mismatch { scenario: subject.scenario.name(), seed: subject.seed, between, difference }))
    };
    if let Some(bytes) = reference.bytes {
        let difference = against(world, subject, bytes)?;
        return if difference.is_some() { mismatch(between.to_owned(), difference) } else { Ok(None) };
    }
    // This trace was too long to keep and may have gigabytes, so it is recorded only if the hashes differ.
    let outcome = subject.run(world, &mut NoTrace)?;
    if outcome.trace_hash == reference.hash {
        return Ok(None);
    }
    // The bytes of the first run were not kept, but runs that differ once usually differ again.
    // The mismatch stands even if these runs are refused.
    if let Ok((_, bytes)) = subject.record(world)
        && let Some(difference) = (0..3).find_map(|_| against(world, subject, &bytes).ok()?)
    {
        return mismatch(format!("{between}; shown by two further runs"), Some(difference));
    }
    let hashes =
        format!("hash {} and then {}", events::hash(reference.hash), events::hash(outcome.trace_hash));
    mismatch(format!("{between}; {hashes}"), None)
}

/// Runs `subject` and compares its trace with the bytes of an earlier run.
fn against(
    world: &mut World,
    subject: Subject<'_>,
    reference: &[u8],
) -> Result<Option<Difference>, UserError> {
    let mut sink = Against { compare: Compare::new(reference), passed: 0, last: Vec::new() };
    subject.run(world, &mut sink)?;
    Ok(sink.compare.difference().map(|offset| {
        let mut second = reference[..sink.passed.min(reference.len())].to_vec();
        second.extend_from_slice(&sink.last);
        let words = Descriptions::of(subject.scenario, subject.seed, subject.plan);
        difference_at(offset, reference, &second, &words)
    }))
}

/// Describes the difference between two traces whose first differing byte is at `offset`.
pub(crate) fn difference_at(offset: u64, first: &[u8], second: &[u8], words: &Descriptions) -> Difference {
    let (in_first, in_second) =
        (events::at_offset(first, offset, words), events::at_offset(second, offset, words));
    let (mut first_text, mut second_text) = (in_first.text, in_second.text);
    if first_text == second_text {
        // The difference is in a part that the lines omit: the rest of a long frame, or an offset.
        first_text.push_str(&bytes_at(first, offset));
        second_text.push_str(&bytes_at(second, offset));
    }
    // If one run has a verdict or a client's event where the other one continued, that event is the one that differs.
    let origin = in_first.origin.max(in_second.origin);
    let event = in_first.number.min(in_second.number);
    Difference {
        offset: Some(offset),
        origin,
        event,
        last: event,
        before: in_first.before,
        first: first_text,
        second: second_text,
        sides: ["first", "second"],
    }
}

fn bytes_at(trace: &[u8], offset: u64) -> String {
    let bytes: String =
        trace.iter().skip(offset as usize).take(8).map(|byte| format!("{byte:02x}")).collect();
    format!("  (byte {offset} on: {bytes})")
}

/// Compares traces, and keeps the piece that contains the difference, so that it can be decoded.
struct Against<'a> {
    compare: Compare<'a>,
    passed: usize,
    last: Vec<u8>,
}

impl TraceSink for Against<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        let flow = self.compare.write(bytes);
        if flow.is_continue() {
            self.passed += bytes.len();
        } else if self.last.is_empty() {
            self.last = bytes.to_vec();
        }
        flow
    }
}

/// Keeps the trace as long as it fits, and discards it otherwise.
pub(crate) struct Capped {
    /// The whole trace so far; `None` once it has not fitted.
    pub(crate) bytes: Option<Vec<u8>>,
    room: usize,
}

impl Capped {
    pub(crate) fn new(room: usize) -> Self {
        Capped { bytes: Some(Vec::new()), room }
    }
}

impl TraceSink for Capped {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        match &mut self.bytes {
            Some(kept) if kept.len() + bytes.len() <= self.room => kept.extend_from_slice(bytes),
            _ => self.bytes = None,
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_that_exceeds_the_limit_is_discarded() {
        let mut sink = Capped::new(4);
        assert!(sink.write(b"abc").is_continue());
        assert!(sink.write(b"de").is_continue());
        assert!(sink.write(b"f").is_continue());
        assert_eq!(sink.bytes, None);
        let mut sink = Capped::new(4);
        assert!(sink.write(b"abcd").is_continue());
        assert_eq!(sink.bytes.as_deref(), Some(&b"abcd"[..]));
    }
}
