//! Two of Jepsen's tests of the order in which inserts become visible. Both permit stale reads.

use super::object::{Insertions, KeyHistory};
use super::{Analysis, Datum, MalformedHistory};
use seedfast_sim::BTreeSet;
use seedfast_sim::sorting::SharedSort;

/// Checks that elements become visible in the real-time order of their writes.
pub(super) fn comments(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    let mut written = Insertions::new(object, "write")?;
    let elements = 0..written.attempts.len();
    let mut acknowledged =
        Vec::from_iter(elements.filter_map(|element| Some((element, written.acknowledged(element)?))));
    acknowledged.shared_sort_by_key(|(_, write)| object.returned(*write));
    let mut reads = object.successes(&["read"]);
    reads.shared_sort_by_key(|read| object.returned(*read));
    analysis.add("reads", reads.len());
    let mut observed = BTreeSet::new();
    for read in reads {
        let elements = BTreeSet::from_iter(object.elements(read)?.iter().map(|value| written.element(value)));
        for &element in elements.iter().filter(|element| observed.insert(**element)) {
            written.check_origin(element, read, analysis);
        }
        let Some(&newest) = elements.iter().filter_map(|element| written.attempts[*element].first()).max()
        else {
            continue;
        };
        let mut older =
            acknowledged.iter().take_while(|(_, write)| object.returned(*write) < object.invoked(newest));
        if let Some(&(_, missed)) = older.find(|(element, _)| !elements.contains(element)) {
            let operations = [missed, newest, read];
            object.report(analysis, "reordered", &operations, &|| {
                let [missed, newest, read] = operations.map(|number| object.describe(number));
                format!("{read} observed {newest}, but not the earlier {missed}")
            });
        }
    }
    analysis.add("elements", observed.len());
    Ok(())
}

/// Checks reads of the rows that one `write` has inserted in turn. A read goes from the last row to the first.
pub(super) fn sequential(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    // A write that failed may have inserted its first rows, each in a transaction of its own.
    let written =
        BTreeSet::from_iter(object.calls(&["write"]).iter().map(|write| &object.get(*write).argument));
    for read in object.successes(&["read"]) {
        let Some([key, Datum::List(rows)]) = object.get(read).result.as_list() else {
            return Err(object
                .history
                .malformed(read, "the result must be [key, [last row, .., first row]]"));
        };
        analysis.add("reads", 1);
        let Some(newest) = rows.iter().position(|row| !row.is_null()) else { continue };
        analysis.add("elements", rows.len() - newest);
        let observation = || format!("{} observed {}", object.describe(read), rows[newest].brief());
        if !written.contains(key) {
            object.report(analysis, "unexpected", &[read], &|| observation() + ", which no client inserted");
        } else if rows[newest..].contains(&Datum::Null) {
            object.report(analysis, "reordered", &[read], &|| {
                observation() + ", and then missed an earlier row"
            });
        }
    }
    Ok(())
}
