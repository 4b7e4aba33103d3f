//! Finds conflicts without a search, from the values that have only one writer. It extends the zones of Gibbons and
//! Korach ("Testing Shared Memories", 1997) to compare-and-set and append.
//!
//! A write, the reads of its value, the swap of that value, the reads of the next value and so on form a *chain*. In
//! every legal order a chain is contiguous and in that order, and any sequence of whole chains that starts with that of
//! the initial value is legal. So the history is linearizable exactly if each chain respects real time, and the chains
//! can be ordered. Chain A must precede B if A's first completion precedes B's last invocation. Every cycle of that
//! relation has a cycle of two: its chain with the earliest first completion, and the predecessor of that chain.
//!
//! An operation that observed a value with several writers starts a chain of its own. That only drops constraints, so a
//! conflict is still real, but its absence decides nothing.

use super::RegisterAction::{Append, Clear, Differs, Read, Swap};
use super::{EMPTY, NEVER, RegisterConflict, RegisterHistory, RegisterStep};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// What can store a value. Steps are named by their places.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueWriters {
    None,
    Initial,
    /// One step, and the value that it must replace for that.
    One(u32, Option<u32>),
    Several,
}

/// The first completion and the last invocation of some steps, each as an entry and the number of its operation.
#[derive(Clone, Copy)]
struct StepZone {
    first_return: (u32, u32),
    last_call: (u32, u32),
}

impl StepZone {
    const NO_STEPS: StepZone = StepZone { first_return: (NEVER, 0), last_call: (0, 0) };

    fn of(step: &RegisterStep) -> StepZone {
        StepZone { first_return: (step.returned, step.number), last_call: (step.invoked, step.number) }
    }

    fn with(self, other: StepZone) -> StepZone {
        StepZone {
            first_return: self.first_return.min(other.first_return),
            last_call: self.last_call.max(other.last_call),
        }
    }

    /// Adds steps that must take effect after all of these.
    fn then(self, next: StepZone) -> Result<StepZone, RegisterConflict> {
        if next.first_return.0 < self.last_call.0 {
            return Err(RegisterConflict::Backwards {
                earlier: next.first_return.1,
                later: self.last_call.1,
            });
        }
        Ok(self.with(next))
    }
}

/// What is known about one value.
#[derive(Clone, Copy)]
struct ValueVersion {
    writers: ValueWriters,
    /// The first operation to complete that observed it, directly or through its successors.
    observer: Option<u32>,
    reads: StepZone,
    /// The place of the swap that replaced it.
    successor: Option<u32>,
}

impl ValueVersion {
    fn is_unique(&self) -> bool {
        self.writers != ValueWriters::Several
    }
}

/// Returns whether the history is certainly linearizable. Steps that were observed get a deadline, and appends whose
/// previous value is certain become swaps.
pub(super) fn check(
    register: &RegisterHistory,
    steps: &mut [RegisterStep],
) -> Result<bool, RegisterConflict> {
    let mut completions: Vec<(u32, u32)> =
        steps.iter().zip(0..).map(|(step, place)| (step.returned, place)).collect();
    completions.retain(|(returned, _)| *returned != NEVER);
    completions.shared_sort();
    let mut versions = find_writers(register, steps);
    for &(_, place) in &completions {
        trace_back(place, steps, &mut versions)?;
    }
    check_chains(steps, &mut versions)?;
    let is_decided = steps.iter().filter(|step| step.deadline != NEVER).all(|step| match step.action {
        Read(value) | Swap(value, _) => versions[value as usize].is_unique(),
        Differs(value) => versions[value as usize].writers == ValueWriters::None,
        action => action != Clear,
    });
    if !is_decided {
        check_mismatches(steps, &versions)?;
        check_predecessors(register, steps, &completions)?;
    }
    Ok(is_decided)
}

fn find_writers(register: &RegisterHistory, steps: &[RegisterStep]) -> Vec<ValueVersion> {
    let unwritten = ValueVersion {
        writers: ValueWriters::None,
        observer: None,
        reads: StepZone::NO_STEPS,
        successor: None,
    };
    let mut versions = vec![unwritten; register.values];
    let mut add = |value: u32, writer| {
        let writers = &mut versions[value as usize].writers;
        *writers = if *writers == ValueWriters::None { writer } else { ValueWriters::Several };
    };
    add(EMPTY, ValueWriters::Initial);
    // For each suffix, the step that appends it, or `None` if several do.
    let mut appenders = BTreeMap::new();
    for (step, place) in steps.iter().zip(0..) {
        if let Some(value) = step.action.stores() {
            add(value, ValueWriters::One(place, step.action.needs()));
        } else if let Append(suffix) = step.action {
            appenders.entry(suffix).and_modify(|sole| *sole = None).or_insert(Some(place));
        }
    }
    for (&(before, suffix), &after) in &register.appends {
        if let Some(sole) = appenders.get(&suffix) {
            add(after, sole.map_or(ValueWriters::Several, |place| ValueWriters::One(place, Some(before))));
        }
    }
    versions
}

/// Follows the value that a completed step observed back through its writers, all of which must have taken effect.
fn trace_back(
    mut place: u32,
    steps: &mut [RegisterStep],
    versions: &mut [ValueVersion],
) -> Result<(), RegisterConflict> {
    let RegisterStep { number: reader, returned, .. } = steps[place as usize];
    // The operation that shows what a swap replaced: the swap itself, unless an observer of its value does.
    let witness = |swap: &RegisterStep, versions: &[ValueVersion]| {
        swap.action.stores().and_then(|value| versions[value as usize].observer).unwrap_or(swap.number)
    };
    while let Some(value) = steps[place as usize].action.needs() {
        let version = &mut versions[value as usize];
        if !version.is_unique() {
            break;
        }
        if !steps[place as usize].action.is_read_only()
            && let Some(rival) = version.successor.replace(place).filter(|rival| *rival != place)
        {
            return Err(RegisterConflict::Forked {
                first: witness(&steps[rival as usize], versions),
                second: reader,
            });
        }
        if version.observer.is_some() || version.writers == ValueWriters::Initial {
            break;
        }
        version.observer = Some(reader);
        let ValueWriters::One(writer, before) = version.writers else {
            return Err(RegisterConflict::Unwritten { reader });
        };
        let step = &mut steps[writer as usize];
        if step.action.stores().is_some_and(|stored| stored != value) {
            return Err(RegisterConflict::Moved {
                append: step.number,
                first: witness(step, versions),
                second: reader,
            });
        }
        step.action = before.map_or(step.action, |before| Swap(before, value));
        step.deadline = step.deadline.min(returned);
        place = writer;
    }
    Ok(())
}

fn check_chains(steps: &[RegisterStep], versions: &mut [ValueVersion]) -> Result<(), RegisterConflict> {
    let mut heads = Vec::new();
    let mut is_unreached = vec![false; steps.len()];
    for (place, step) in steps.iter().enumerate().filter(|(_, step)| step.deadline != NEVER) {
        match step.action {
            Read(value) if versions[value as usize].is_unique() => {
                let reads = &mut versions[value as usize].reads;
                *reads = reads.with(StepZone::of(step));
            }
            Swap(value, _) if versions[value as usize].is_unique() => is_unreached[place] = true,
            Differs(_) => {}
            _ => heads.push(step),
        }
    }
    let mut follow = |mut zone: StepZone, mut stored: Option<u32>| {
        while let Some(version) = stored.map(|value| &versions[value as usize]) {
            zone = zone.then(version.reads)?;
            let Some(place) = version.successor else { break };
            is_unreached[place as usize] = false;
            zone = zone.then(StepZone::of(&steps[place as usize]))?;
            stored = steps[place as usize].action.stores();
        }
        Ok(zone)
    };
    let initial = follow(StepZone::NO_STEPS, Some(EMPTY))?;
    let mut chains = Vec::with_capacity(heads.len());
    for head in heads {
        chains.push(follow(StepZone::of(head), head.action.stores())?);
    }
    // Swaps that no chain reaches have taken their values from each other.
    if let Some(place) = is_unreached.iter().position(|is_unreached| *is_unreached) {
        return Err(RegisterConflict::Unwritten { reader: steps[place].number });
    }
    chains.shared_sort_by_key(|chain| chain.first_return);
    // Of the initial chain and each prefix of the others: the last invocation, and the first completion of its chain.
    let mut latest = vec![(initial.last_call, None)];
    for (place, chain) in chains.iter().enumerate() {
        let preceding = chains[..place].partition_point(|other| other.first_return.0 < chain.last_call.0);
        let ((invoked, reader), source) = latest[preceding];
        if chain.first_return.0 < invoked {
            return Err(RegisterConflict::Stale {
                source,
                other: [chain.last_call.1, chain.first_return.1],
                reader,
            });
        }
        latest.push(latest[place].max((chain.last_call, Some(chain.first_return.1))));
    }
    Ok(())
}

/// Finds a compare-and-set that failed between two operations which had the expected value from its only writer.
fn check_mismatches(steps: &[RegisterStep], versions: &[ValueVersion]) -> Result<(), RegisterConflict> {
    for step in steps {
        let Differs(value) = step.action else { continue };
        let version = &versions[value as usize];
        let with = |place: u32| version.reads.with(StepZone::of(&steps[place as usize]));
        let since = match version.writers {
            ValueWriters::Initial => None,
            ValueWriters::One(writer, _) => Some(with(writer).first_return),
            ValueWriters::None | ValueWriters::Several => continue,
        };
        let (until, _) = version.successor.map_or(version.reads, with).last_call;
        if since.is_none_or(|(since, _)| since < step.invoked) && step.returned < until {
            return Err(RegisterConflict::Unchanged {
                source: since.map(|(_, source)| source),
                cas: step.number,
            });
        }
    }
    Ok(())
}

/// Compares each step with the latest one that precedes it, and finds a change of the value that no write can have made
/// between them. This needs no unique values, and spares the search the refutation of every earlier order.
fn check_predecessors(
    register: &RegisterHistory,
    steps: &[RegisterStep],
    completions: &[(u32, u32)],
) -> Result<(), RegisterConflict> {
    // The deadline and number of the writer that can take effect last, of each value; and the last two of any value.
    let mut last_writers: Vec<Option<(u32, u32)>> = vec![None; register.values];
    let mut last_two = [None; 2];
    register.appends.values().for_each(|value| last_writers[*value as usize] = Some((NEVER, u32::MAX)));
    let mut predecessors = Vec::with_capacity(steps.len());
    // The last invoked of the completed steps, and the value after it.
    let mut latest: Option<(u32, u32)> = None;
    for &(returned, place) in completions {
        while let Some(step) = steps.get(predecessors.len()).filter(|step| step.invoked < returned) {
            predecessors.push(latest);
            let writer = (!step.action.is_read_only()).then_some((step.deadline, step.number));
            last_two = [last_two[0].max(writer), last_two[1].max(last_two[0].min(writer))];
            if let Some(value) = step.action.stores() {
                last_writers[value as usize] = last_writers[value as usize].max(writer);
            }
        }
        let step = &steps[place as usize];
        latest = latest.max(step.action.stores().or(step.action.needs()).map(|value| (place, value)));
        let Some((previous, held)) = predecessors[place as usize] else { continue };
        let previous = &steps[previous as usize];
        let is_over = |writer: &Option<(u32, u32)>| {
            writer.is_none_or(|(deadline, number)| deadline < previous.invoked || number == previous.number)
        };
        if step.action == Differs(held) && last_two.iter().all(is_over) {
            return Err(RegisterConflict::Unchanged { source: Some(previous.number), cas: step.number });
        }
        if let Some(value) =
            step.action.needs().filter(|value| *value != held && is_over(&last_writers[*value as usize]))
        {
            return Err(match last_writers[value as usize].map(|(_, number)| number) {
                None if value != EMPTY => RegisterConflict::Unwritten { reader: step.number },
                source => {
                    RegisterConflict::Stale { source, other: [previous.number; 2], reader: step.number }
                }
            });
        }
    }
    Ok(())
}
