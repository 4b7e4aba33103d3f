//! The checkers of sums and tokens: counters, banks, unique identifiers and fenced locks.

use super::object::{DatumNumbers, KeyHistory};
use super::{Analysis, CheckSettings, CompletionType, Datum, EntrySource, MalformedHistory};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// Running sums of the additions, by the index of an entry.
struct RunningSums(Vec<(u32, i128, i128)>);

impl RunningSums {
    fn new(mut amounts: Vec<(u32, i64)>) -> RunningSums {
        amounts.shared_sort();
        let mut increments = 0;
        let mut decrements = 0;
        let sums = amounts.into_iter().map(|(index, amount)| {
            increments += i128::from(amount.max(0));
            decrements += i128::from(amount.min(0));
            (index, increments, decrements)
        });
        RunningSums(sums.collect())
    }

    /// Returns the sums of the positive and of the negative amounts before an entry.
    fn before(&self, index: u32) -> (i128, i128) {
        self.0[..self.0.partition_point(|sum| sum.0 < index)].last().map_or((0, 0), |sum| (sum.1, sum.2))
    }
}

pub(super) fn counter(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    let mut invoked = Vec::new();
    let mut acknowledged = Vec::new();
    for number in object.calls(&["add"]) {
        let add = object.get(number);
        let amount = object.integer(number, &add.argument, "the amount")?;
        analysis.add("writes", usize::from(add.is_ok()));
        if !add.is_failed() {
            invoked.push((add.invoked.index, amount));
            acknowledged.push((add.returned(), amount));
        }
    }
    let invoked = RunningSums::new(invoked);
    let acknowledged = RunningSums::new(acknowledged);
    for number in object.successes(&["read"]) {
        let read = object.get(number);
        let value =
            if read.result.is_null() { 0 } else { object.integer(number, &read.result, "the result")? };
        let (certain_increments, certain_decrements) = acknowledged.before(read.invoked.index);
        let (possible_increments, possible_decrements) = invoked.before(read.returned());
        let least = certain_increments + possible_decrements;
        let most = possible_increments + certain_decrements;
        analysis.add("reads", 1);
        let (name, error) = match i128::from(value) {
            value if value < least => ("too-low", least - value),
            value if value > most => ("too-high", value - most),
            _ => continue,
        };
        object.report(analysis, name, &[number], &|| {
            format!(
                "{} is off by {error}: the additions until then give at least {least} and at most {most}",
                object.describe(number)
            )
        });
    }
    Ok(())
}

pub(super) fn bank(
    object: &KeyHistory<'_>,
    settings: &CheckSettings,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    analysis.add("writes", object.successes(&["transfer"]).len());
    // The total, and the read that it was taken from.
    let mut expected = settings.total_amount.map(|total| (i128::from(total), None));
    let transfers = object.calls(&["transfer"]);
    let first_transfer = transfers.iter().find(|number| !object.get(**number).is_failed());
    // The latest read with the right total, and its balances in ascending order: they may come in any order.
    let mut previous: Option<(u32, Vec<&Datum>)> = None;
    for number in object.successes(&["read"]) {
        let mut balances: Vec<&Datum> = match &object.get(number).result {
            Datum::Map(accounts) => accounts.iter().map(|(_, balance)| balance).collect(),
            Datum::List(balances) => balances.iter().collect(),
            _ => {
                return Err(object.history.malformed(number, "the result must be a map or list of balances"));
            }
        };
        analysis.add("reads", 1);
        if balances.is_empty() || balances.iter().any(|balance| balance.is_null()) {
            object.report(analysis, "nil-balance", &[number], &|| {
                format!("{} lacks a balance", object.describe(number))
            });
            continue;
        }
        let mut sum = 0;
        let mut lowest = 0;
        for balance in &balances {
            let balance = object.integer(number, balance, "a balance")?;
            sum += i128::from(balance);
            lowest = balance.min(lowest);
        }
        let (total, first) = *expected.get_or_insert((sum, Some(number)));
        if sum != total {
            object.report(
                analysis,
                "wrong-total",
                &Vec::from_iter(first.into_iter().chain([number])),
                &|| {
                    let source = first
                        .map(|first| format!(" as in the first read ({})", object.history.locate(first)));
                    format!(
                        "{} sums to {sum}, not to {total}{}",
                        object.describe(number),
                        source.unwrap_or_default()
                    )
                },
            );
        } else if lowest < 0 && !settings.allow_negative_balances {
            object.report(analysis, "negative-value", &[number], &|| {
                format!("{} has a balance of {lowest}", object.describe(number))
            });
        } else {
            let result = &object.get(number).result;
            balances.shared_sort();
            if let Some((earlier, earlier_balances)) = &previous {
                analysis.add("changes", usize::from(object.get(*earlier).result != *result));
                let end = object.returned(number).max(object.returned(*earlier));
                // A history without any transfer may just not record them.
                let is_explained =
                    transfers.is_empty() || first_transfer.is_some_and(|first| object.invoked(*first) < end);
                if *earlier_balances != balances && !is_explained {
                    object.report(analysis, "unexpected", &[*earlier, number], &|| {
                        let [earlier, later] = [*earlier, number].map(|read| object.describe(read));
                        format!("{later} differs from {earlier}, although no transfer can have taken effect")
                    });
                }
            }
            previous = Some((number, balances));
        }
    }
    Ok(())
}

/// Reports each of these operations that returned the same as an earlier one, unless the pair `is_permitted`.
fn check_distinct(
    object: &KeyHistory<'_>,
    numbers: &[u32],
    is_permitted: &dyn Fn(u32, u32) -> bool,
    analysis: &mut Analysis,
) {
    let mut results = DatumNumbers::default();
    let mut firsts = Vec::new();
    for &number in numbers {
        match firsts.get(results.number(&object.get(number).result) as usize) {
            None => firsts.push(number),
            Some(&first) if is_permitted(first, number) => {}
            Some(&first) => object.report(analysis, "duplicated", &[first, number], &|| {
                format!("{} and {} returned the same value", object.describe(first), object.describe(number))
            }),
        }
    }
}

pub(super) fn unique_ids(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    let numbers = object.successes(&["generate"]);
    if let Some(&number) = numbers.iter().find(|number| object.get(**number).result.is_null()) {
        return Err(object.history.malformed(number, "the completion needs the identifier as its value"));
    }
    check_distinct(object, &numbers, &|_, _| false, analysis);
    Ok(())
}

/// A lease can expire while its holder is paused, so two clients may both assume that they hold the lock. Safety then
/// rests on the tokens alone.
pub(super) fn fenced_lock(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    // A reentrant lock returns the same token to its holder, which continues as a new process after an operation in doubt.
    let mut beginnings = BTreeMap::new();
    let mut retirements = BTreeMap::new();
    for (number, operation) in object.operations() {
        beginnings.entry(operation.process).or_insert(number);
        if operation.outcome == CompletionType::Info {
            retirements.entry(operation.process).or_insert(number);
        }
    }
    let is_same_client = |first, second| {
        // A fault retires the processes of all clients, so only their nodes distinguish them afterwards.
        let sources = [first, second].map(|number| object.get(number).invoked.source);
        if matches!(sources, [EntrySource::Node(one), EntrySource::Node(other)] if one != other) {
            return false;
        }
        let [first, second] = [first, second].map(|number| object.get(number).process);
        first == second || retirements.get(&first).is_some_and(|retired| *retired < beginnings[&second])
    };
    check_distinct(object, &object.successes(&["acquire"]), &is_same_client, analysis);
    for (f, counted, name) in [("acquire", "acquired", "stale-token"), ("write", "writes", "stale-write")] {
        let mut tokens = Vec::new();
        for number in object.successes(&[f]) {
            let operation = object.get(number);
            let token = if f == "write" { &operation.argument } else { &operation.result };
            tokens.push((number, object.integer(number, token, "the token")?));
        }
        analysis.add(counted, tokens.len());
        for pair in object.inversions(&tokens) {
            object.report(analysis, name, &pair, &|| {
                format!(
                    "{} began after {}, but succeeded with a lower token",
                    object.describe(pair[1]),
                    object.describe(pair[0])
                )
            });
        }
    }
    Ok(())
}
