//! Jepsen's test for long forks: every key is written once, so the reads of one group of keys must be totally ordered.

use super::keys::KeyAccesses;
use super::{UNWRITTEN, explain};
use crate::checkers::{Analysis, CheckSettings, ClientHistory, MalformedHistory};
use seedfast_sim::sorting::SharedSort;

/// The keys that a transaction read, and those among them that had a value, both in ascending order.
#[derive(Default)]
struct GroupRead {
    transaction: u32,
    group: Vec<u32>,
    present: Vec<u32>,
}

pub(super) fn check(
    history: &ClientHistory,
    keys: &[KeyAccesses<'_>],
    settings: &CheckSettings,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    for key in keys.iter().filter(|_| !settings.allow_unwritten_values) {
        for read in key.accesses.iter().filter(|access| !access.is_write) {
            let Some(value) = key.unwritten_in(read) else { continue };
            analysis.note_unwritten(value);
            analysis.report("garbage-read", &[read.transaction], &|| {
                let legend = explain::legend(history, &[read.transaction]);
                format!("T1 read {} from {key}, {UNWRITTEN}{legend}", value.brief())
            });
        }
    }
    if !analysis.anomalies.is_empty() {
        return Ok(());
    }
    let transactions = 0..history.operations().len() as u32;
    let mut reads: Vec<_> =
        transactions.map(|transaction| GroupRead { transaction, ..GroupRead::default() }).collect();
    for key in keys {
        let mut only_value = None;
        for access in key.by_transaction().map(|steps| steps[0]) {
            let is_present = !access.value.is_null();
            if is_present && *only_value.get_or_insert(access.value) != access.value {
                let why =
                    format!("{key} has a second value: write each key once, or choose snapshot-isolation");
                return Err(history.malformed(access.transaction, &why));
            }
            if !access.is_write {
                let read = &mut reads[access.transaction as usize];
                read.group.push(key.number);
                read.present.extend(is_present.then_some(key.number));
            }
        }
    }
    reads.retain(|read| read.group.len() > 1);
    reads.shared_sort_by(|one, other| {
        (&one.group, one.present.len()).cmp(&(&other.group, other.present.len()))
    });
    let only_in = |one: &GroupRead, other: &GroupRead| {
        one.present
            .iter()
            .find(|key| other.present.binary_search(key).is_err())
            .map(|key| &keys[*key as usize])
    };
    for pair in reads.windows(2).filter(|pair| pair[0].group == pair[1].group) {
        analysis.add("compared reads", 1);
        if let (Some(first), Some(second)) = (only_in(&pair[0], &pair[1]), only_in(&pair[1], &pair[0])) {
            let readers = [pair[0].transaction, pair[1].transaction];
            analysis.report("long-fork", &readers, &|| {
                let legend = explain::legend(history, &readers);
                format!(
                    "T1 observed the write of {first} without that of {second}, and T2 the opposite{legend}"
                )
            });
        }
    }
    if analysis.count("compared reads") == 0 {
        analysis.unchecked =
            Some("no two transactions read the same group of keys: read each group repeatedly".into());
    }
    Ok(())
}
