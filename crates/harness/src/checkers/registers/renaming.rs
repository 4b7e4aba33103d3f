//! Renumbers the values before a search, so that it distinguishes only what an operation can observe.

use super::RegisterAction::{Append, Differs, Read, Swap, Write};
use super::lowering::FIRST_VALUE;
use super::{EMPTY, NEVER, RegisterHistory, RegisterStep, UNOBSERVED};
use seedfast_sim::sorting::SharedSort;

/// Returns an upper bound of the new numbers.
pub(super) fn rename(register: &RegisterHistory, steps: &mut [RegisterStep]) -> usize {
    // The table of appends refers to the old numbers.
    let values =
        if register.appends.is_empty() { separate_periods(register.values, steps) } else { register.values };
    merge_unobserved(register, values, steps);
    values
}

/// Gives a value a new number whenever its earlier writes are certainly overwritten and its observers have completed.
/// A value that repeats only seldom is then as cheap as a unique one.
fn separate_periods(values: usize, steps: &mut [RegisterStep]) -> usize {
    // For each place, the first deadline of the writes from there on.
    let mut overwritten = vec![NEVER; steps.len() + 1];
    for (place, step) in steps.iter().enumerate().rev() {
        let deadline = if step.action.is_read_only() { NEVER } else { step.deadline };
        overwritten[place] = deadline.min(overwritten[place + 1]);
    }
    // For each value, its current number, and the entry until which that is in use.
    let mut periods = vec![(UNOBSERVED, 0); values];
    periods[EMPTY as usize] = (EMPTY, NEVER);
    let mut unused = FIRST_VALUE;
    for place in 0..steps.len() {
        let RegisterStep { action, invoked, deadline, .. } = steps[place];
        let expiry = || overwritten[steps.partition_point(|step| step.invoked < deadline)];
        let mut renamed = |value: u32, until: u32| {
            let (number, end) = &mut periods[value as usize];
            if *end <= invoked {
                *number = unused;
                unused += 1;
            }
            *end = until.max(*end);
            *number
        };
        steps[place].action = match action {
            Read(value) => Read(renamed(value, deadline)),
            Differs(value) => Differs(renamed(value, deadline)),
            Write(value) => Write(renamed(value, expiry())),
            Swap(old, new) => Swap(renamed(old, deadline), renamed(new, expiry())),
            action => action,
        };
    }
    unused as usize
}

/// Replaces the values that no step observes by [`UNOBSERVED`].
fn merge_unobserved(register: &RegisterHistory, values: usize, steps: &mut [RegisterStep]) {
    let mut merged = vec![UNOBSERVED; values];
    merged[EMPTY as usize] = EMPTY;
    let mut suffixes = Vec::new();
    for &(before, suffix) in register.appends.keys() {
        merged[before as usize] = before;
        suffixes.push(suffix);
    }
    suffixes.shared_sort();
    for step in &*steps {
        if let Read(value) | Differs(value) | Swap(value, _) = step.action {
            merged[value as usize] = value;
        }
    }
    for step in steps {
        match &mut step.action {
            Write(value) | Swap(_, value) => *value = merged[*value as usize],
            Append(suffix) if suffixes.binary_search(suffix).is_err() => step.action = Write(UNOBSERVED),
            _ => {}
        }
    }
}
