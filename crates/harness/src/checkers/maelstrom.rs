//! Maelstrom's workloads `echo` and `pn-counter`.

use super::object::KeyHistory;
use super::{Analysis, CompletionType, MalformedHistory};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// Maximum number of separate ranges of the sums that a counter may have.
const MOST_RANGES: usize = 1 << 16;
/// Maximum number of ranges over all additions. Equal amounts above 1 would otherwise take quadratic time.
const MOST_WORK: usize = 1 << 24;

pub(super) fn echo(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    for (number, call) in object.operations().filter(|(_, call)| call.is_ok()) {
        if call.result != call.argument && call.result.get("echo") != Some(&call.argument) {
            object.report(analysis, "unexpected", &[number], &|| {
                format!("{} does not repeat its argument", object.describe(number))
            });
        }
    }
    Ok(())
}

/// Returns the sums of `certain` and any subset of `doubtful`, as ascending inclusive ranges, unless they are too many.
fn possible_sums(certain: i128, mut doubtful: Vec<i128>) -> Option<Vec<(i128, i128)>> {
    // Small amounts close the gaps that large ones would multiply.
    doubtful.shared_sort_by_key(|amount| amount.abs());
    let mut ranges = vec![(certain, certain)];
    let mut work = 0;
    for amount in doubtful {
        work += ranges.len();
        ranges.extend(ranges.clone().iter().map(|(low, high)| (low + amount, high + amount)));
        ranges.shared_sort();
        ranges.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1 + 1;
            if touches {
                kept.1 = kept.1.max(next.1);
            }
            touches
        });
        if ranges.len() > MOST_RANGES || work > MOST_WORK {
            return None;
        }
    }
    Some(ranges)
}

/// Checks a counter that is only eventually consistent.
pub(super) fn pn_counter(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    let mut certain = 0;
    let mut doubtful = Vec::new();
    let mut extremes = (0, 0);
    let mut last_change = 0;
    for number in object.calls(&["add"]) {
        let add = object.get(number);
        let amount = i128::from(object.integer(number, &add.argument, "the amount")?);
        match add.outcome {
            CompletionType::Ok => certain += amount,
            CompletionType::Info => doubtful.push(amount),
            CompletionType::Fail => continue,
        }
        analysis.add("writes", usize::from(add.is_ok()));
        extremes = (extremes.0 + amount.min(0), extremes.1 + amount.max(0));
        last_change = add.completed.unwrap_or(add.invoked).index.max(last_change);
    }
    let Some(sums) = possible_sums(certain, doubtful) else {
        analysis.undecided = Some("the additions in doubt have too many sums: use smaller amounts".into());
        return Ok(());
    };
    let marked = &object.history.marked_final;
    let last_calls = BTreeMap::from_iter(object.operations().map(|(number, call)| (call.process, number)));
    let mut final_reads = 0;
    for number in object.successes(&["read"]) {
        let read = object.get(number);
        let value = i128::from(if read.result.is_null() {
            0
        } else {
            object.integer(number, &read.result, "the result")?
        });
        // A log lacks the marks, but there every process that is still running ends with its final read.
        let is_last = last_calls[&read.process] == number && read.invoked.index >= last_change;
        let is_final = if marked.is_empty() { is_last } else { marked.contains(&number) };
        analysis.add("reads", 1);
        final_reads += usize::from(is_final);
        let ranges = if is_final { &sums[..] } else { std::slice::from_ref(&extremes) };
        let (name, why) = match ranges.partition_point(|(low, _)| *low <= value) {
            0 => ("too-low", format!("at least {}", ranges[0].0)),
            next if value <= ranges[next - 1].1 => continue,
            next if next == ranges.len() => ("too-high", format!("at most {}", ranges[next - 1].1)),
            next => ("unexpected", format!("no sum between {} and {}", ranges[next - 1].1, ranges[next].0)),
        };
        object.report(analysis, name, &[number], &|| {
            format!("{} is wrong: the additions give {why}", object.describe(number))
        });
    }
    analysis.add("final reads", final_reads);
    if final_reads == 0 {
        analysis.unchecked =
            Some("no final read succeeded: let each process end with a read, after all additions".into());
    }
    Ok(())
}
