//! Sets that only grow.

use super::object::{Insertions, KeyHistory};
use super::{Analysis, ConsistencyModel, MalformedHistory};
use seedfast_sim::BTreeSet;
use seedfast_sim::sorting::SharedSort;

/// A read that succeeded, with its distinct elements in ascending order.
struct SetRead {
    number: u32,
    elements: Vec<usize>,
}

impl SetRead {
    fn lacks(&self, element: usize) -> bool {
        self.elements.binary_search(&element).is_err()
    }
}

pub(super) fn check(
    object: &KeyHistory<'_>,
    model: ConsistencyModel,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    let insert = model.functions()[0];
    let mut added = Insertions::new(object, insert)?;
    let reads = collect_reads(object, model, &mut added, analysis)?;
    let Some(last) = reads.last() else {
        analysis.add("unread", object.successes(&[insert]).len());
        return Ok(());
    };
    let earlier = |first: Option<u32>, second: u32| {
        first.filter(|first| object.returned(*first) < object.returned(second)).or(Some(second))
    };
    // For each element, the first operation to complete that proves its presence.
    let mut proofs = vec![None; added.attempts.len()];
    for read in &reads {
        read.elements.iter().for_each(|&element| proofs[element] = earlier(proofs[element], read.number));
    }
    for (element, proof) in proofs.iter_mut().enumerate() {
        *proof = proof.filter(|reader| added.check_origin(element, *reader, analysis));
        if let Some(add) = added.acknowledged(element) {
            *proof = earlier(*proof, add);
        }
    }
    // For each element, the first read that must have it. It then advances over the reads that do.
    let first_after =
        |proof: u32| reads.partition_point(|read| object.invoked(read.number) < object.returned(proof));
    let mut due: Vec<usize> = proofs.iter().map(|proof| proof.map_or(reads.len(), first_after)).collect();
    analysis.add("elements", due.iter().filter(|place| **place < reads.len()).count());
    for (place, read) in reads.iter().enumerate() {
        read.elements.iter().for_each(|&element| due[element] += usize::from(due[element] == place));
    }
    for (element, proof) in proofs.iter().enumerate() {
        let Some(proof) = *proof else { continue };
        let (name, read) = match reads.get(due[element]) {
            Some(_) if last.lacks(element) && added.acknowledged(element).is_some() => ("lost", last.number),
            Some(_) if last.lacks(element) => ("vanished", last.number),
            Some(read) if model == ConsistencyModel::LinearizableSet => ("stale", read.number),
            Some(_) => {
                analysis.add("stale", 1);
                continue;
            }
            None => {
                analysis.add("unread", usize::from(last.lacks(element)));
                continue;
            }
        };
        object.report(analysis, name, &[proof, read], &|| {
            let what = format!(
                "{} lacks {}, although it began after {}",
                object.describe(read),
                added.name(element),
                object.describe(proof)
            );
            match name {
                "vanished" => what + "; that element was never acknowledged, so the model `set` permits this",
                _ => what,
            }
        });
    }
    if model == ConsistencyModel::LinearizableSet && analysis.anomalies.is_empty() {
        check_order(object, &added, reads, &proofs, analysis);
    }
    Ok(())
}

/// Returns the reads that the model examines, in order of invocation, and reports duplicates in them.
fn collect_reads<'a>(
    object: &KeyHistory<'a>,
    model: ConsistencyModel,
    added: &mut Insertions<'a>,
    analysis: &mut Analysis,
) -> Result<Vec<SetRead>, MalformedHistory> {
    let numbers = object.successes(&["read"]);
    let skipped = if model == ConsistencyModel::Set { numbers.len().saturating_sub(1) } else { 0 };
    // What earlier reads lack does not matter then, but none may invent an element.
    let mut invented = BTreeSet::new();
    for &number in &numbers[..skipped] {
        for value in object.get(number).result.as_list().unwrap_or_default() {
            let element = added.element(value);
            if !added.was_invoked(element) && invented.insert(element) {
                added.check_origin(element, number, analysis);
            }
        }
    }
    let mut reads = Vec::new();
    let mut duplicated = BTreeSet::new();
    for &number in &numbers[skipped..] {
        let mut elements: Vec<usize> =
            object.elements(number)?.iter().map(|value| added.element(value)).collect();
        elements.retain(|element| !invented.contains(element));
        elements.shared_sort();
        for copies in elements.chunk_by(usize::eq) {
            if copies.len() <= added.attempts[copies[0]].len().max(1) || !duplicated.insert(copies[0]) {
                continue;
            }
            if model == ConsistencyModel::Set {
                analysis.add("duplicated", 1);
            } else {
                object.report(analysis, "duplicated", &[number], &|| {
                    format!(
                        "{} has {} copies of {}",
                        object.describe(number),
                        copies.len(),
                        added.name(copies[0])
                    )
                });
            }
        }
        elements.dedup();
        reads.push(SetRead { number, elements });
    }
    analysis.add("reads", reads.len());
    Ok(reads)
}

/// Checks what linearizability requires besides fresh reads: of two reads one includes the other, and elements become
/// visible in an order that respects real time.
fn check_order(
    object: &KeyHistory<'_>,
    added: &Insertions<'_>,
    mut reads: Vec<SetRead>,
    proofs: &[Option<u32>],
    analysis: &mut Analysis,
) {
    let mut proven: Vec<(usize, u32)> =
        proofs.iter().enumerate().filter_map(|(element, proof)| Some((element, (*proof)?))).collect();
    proven.shared_sort_by_key(|(_, proof)| object.returned(*proof));
    for read in &reads {
        let Some(&newest) = read.elements.iter().filter_map(|element| added.attempts[*element].first()).max()
        else {
            continue;
        };
        let mut older =
            proven.iter().take_while(|(_, proof)| object.returned(*proof) < object.invoked(newest));
        if let Some(&(element, proof)) = older.find(|(element, _)| read.lacks(*element)) {
            let operations = [proof, newest, read.number];
            object.report(analysis, "reordered", &operations, &|| {
                let [proof, newest, read] = operations.map(|number| object.describe(number));
                format!(
                    "{read} lacks {}, but observed {newest}, which began after {proof}",
                    added.name(element)
                )
            });
        }
    }
    reads.shared_sort_by_key(|read| (read.elements.len(), read.number));
    for (smaller, larger) in reads.iter().zip(&reads[1..]) {
        if let Some(&element) = smaller.elements.iter().find(|element| larger.lacks(**element)) {
            let operations = [smaller.number, larger.number];
            object.report(analysis, "diverged", &operations, &|| {
                let [smaller, larger] = operations.map(|number| object.describe(number));
                format!(
                    "{smaller} and {larger} each have an element that the other lacks, such as {}",
                    added.name(element)
                )
            });
        }
    }
}
