//! The multi-register of Knossos. Values repeat, so no read identifies its write, and an order has to be searched for.

use super::keys::{self, StepFunction};
use super::{UNWRITTEN, explain};
use crate::checkers::object::DatumNumbers;
use crate::checkers::{Analysis, ClientHistory, Datum, MalformedHistory};
use crate::linearizable::general::{self, Finding, SequentialModel, TimedCall};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet};

/// Maximum number of bytes in which a search remembers what it has tried.
const SEARCH_MEMORY: usize = 512 << 20;

/// A step with the numbers of its key and value. The initial value is 0.
#[derive(Clone, Copy, PartialEq)]
struct NumberedStep {
    is_write: bool,
    key: usize,
    value: u32,
}

/// The registers of one independent object, and their transactions.
#[derive(Default)]
struct RegisterGroup<'a> {
    keys: DatumNumbers<'a>,
    calls: Vec<TimedCall<Vec<NumberedStep>>>,
    /// The operation of each call.
    operations: Vec<u32>,
}

impl SequentialModel for RegisterGroup<'_> {
    type State = Vec<u32>;
    type Call = Vec<NumberedStep>;

    fn initial(&self) -> Vec<u32> {
        vec![0; self.keys.values.len()]
    }

    fn step(&self, state: &Vec<u32>, call: &Self::Call) -> Option<Vec<u32>> {
        let mut state = state.clone();
        for step in call {
            if step.is_write {
                state[step.key] = step.value;
            } else if state[step.key] != step.value {
                return None;
            }
        }
        Some(state)
    }

    fn is_read(&self, call: &Self::Call) -> bool {
        call.iter().all(|step| !step.is_write)
    }
}

impl RegisterGroup<'_> {
    /// Searches the history up to an entry. What completes later may or may not have taken effect.
    fn search_until(&self, end: u32) -> Finding {
        let mut calls = self.calls[..self.calls.partition_point(|call| call.invoked < end)].to_vec();
        for call in &mut calls {
            call.returned.take_if(|returned| *returned > end);
        }
        calls.retain(|timed| timed.returned.is_some() || !self.is_read(&timed.call));
        let bytes_per_step = 128 + calls.len() / 8 + 4 * self.keys.values.len();
        general::check(self, &calls, (SEARCH_MEMORY / bytes_per_step) as u64)
    }

    /// Returns an operation that has read a value that none wrote to its key, and that read.
    fn garbage_read(&self) -> Option<(u32, NumberedStep)> {
        let writes = self.calls.iter().flat_map(|timed| &timed.call).filter(|step| step.is_write);
        let written = BTreeSet::from_iter(writes.map(|step| (step.key, step.value)));
        let is_garbage = |step: &&NumberedStep| step.value != 0 && !written.contains(&(step.key, step.value));
        self.operations
            .iter()
            .zip(&self.calls)
            .find_map(|(number, timed)| Some((*number, *timed.call.iter().find(is_garbage)?)))
    }

    /// Returns the operation from whose completion on there is no order.
    fn first_illegal(&self) -> u32 {
        let ends = self.calls.iter().zip(&self.operations);
        let mut ends = Vec::from_iter(ends.filter_map(|(call, number)| Some((call.returned?, *number))));
        ends.shared_sort();
        let earlier = &ends[..ends.len() - 1];
        ends[earlier.partition_point(|(end, _)| self.search_until(*end) != Finding::NotLinearizable)].1
    }
}

pub(super) fn check(
    history: &ClientHistory,
    initial: &Datum,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    let mut values = DatumNumbers::default();
    values.number(initial);
    let mut groups = BTreeMap::<_, RegisterGroup<'_>>::new();
    for (number, operation) in (0..).zip(history.operations()).filter(|(_, operation)| !operation.is_failed())
    {
        let (object, steps) = keys::steps(operation).map_err(|why| history.malformed(number, why))?;
        let group = groups.entry(object).or_default();
        let mut call = Vec::new();
        for step in steps.iter().filter(|step| step.f != StepFunction::Read || operation.is_ok()) {
            if step.f == StepFunction::Append {
                return Err(
                    history.malformed(number, "a register has no append: choose the model list-append")
                );
            }
            let is_write = step.f == StepFunction::Write;
            analysis.add(if is_write { "writes" } else { "reads" }, 1);
            call.push(NumberedStep {
                is_write,
                key: group.keys.number(step.key) as usize,
                value: values.number(step.value),
            });
        }
        let returned = operation.is_ok().then(|| operation.returned());
        group.calls.push(TimedCall { invoked: operation.invoked.index, returned, call });
        group.operations.push(number);
    }
    if analysis.count("reads") == 0 || analysis.count("writes") == 0 {
        analysis.unchecked = Some("no read or no write succeeded: write to the keys, and read them".into());
    }
    for group in groups.values() {
        if let Some((number, read)) = group.garbage_read() {
            analysis.note_unwritten(values.values[read.value as usize]);
            analysis.report("garbage-read", &[number], &|| {
                let [value, key] =
                    [values.values[read.value as usize], group.keys.values[read.key]].map(Datum::brief);
                format!("T1 read {value} from key {key}, {UNWRITTEN}{}", explain::legend(history, &[number]))
            });
            continue;
        }
        match group.search_until(u32::MAX) {
            Finding::Linearizable => {}
            Finding::Undecided => {
                analysis.undecided = Some(
                    "the search exceeded its budget: write each value only once, and choose rw-register"
                        .into(),
                );
            }
            Finding::NotLinearizable => {
                let last = [group.first_illegal()];
                analysis.report("no-order", &last, &|| {
                    format!(
                        "no order of the transactions explains the reads up to the end of T1{}",
                        explain::legend(history, &last)
                    )
                });
            }
        }
    }
    Ok(())
}
