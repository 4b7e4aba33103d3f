//! Scores the rows of a story, and selects those that it shows.

use super::{NAMED, ProtocolRow, RowRole, has_digit, words};
use crate::show::messages::slots;
use seedfast_harness::reporting::CAUGHT_PANIC_LEVEL;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet};

/// The distance in rows from the failure or a fault at which a row is half as relevant.
const HALF_DISTANCE: f64 = 8.0;
/// Number of faults, the latest ones, whose surroundings are relevant.
const FAULTS: usize = 4;
/// The relevance of the only row that shares a word or a slot with the violation.
const MENTION: f64 = 6.0;
/// The relevance of the latest row of a kind that occurs once. An election is rare, and may be long past.
const RARITY: f64 = 1.5;
/// The factors by which a selected row lowers the relevance of those that differ only in numbers, and of equal ones.
const SIMILAR: f64 = 0.75;
const EQUAL: f64 = 0.3;
/// The same factor for the rows of other nodes, unless those are principals.
const ELSEWHERE: f64 = 0.8;

/// The weight of a logged line.
pub(super) const LINE_WEIGHT: f64 = 1.5;
/// The relevance of a landmark at the end of the run. A routine delivery just before the failure has about 3.
const LANDMARK: f64 = 8.0;
/// Number of rows of a kind up to which they are rare. A line for each request is as routine as a heartbeat.
const RARE: f64 = 12.0;

/// Returns a function that weighs the lines of libraries by their levels, in the order of the run. A line without a
/// weight is left to `replay --verbose`. No judge and no trigger reads the lines of libraries.
pub(super) fn library_line_weights() -> impl FnMut(&str) -> Option<f64> {
    let mut has_panicked = false;
    move |line| match line.split(' ').next() {
        Some("TRACE" | "DEBUG") => None,
        // The first is the likely cause of the failure, however long ago. Later ones may only repeat it.
        Some(CAUGHT_PANIC_LEVEL) if !std::mem::replace(&mut has_panicked, true) => Some(NAMED),
        _ => Some(LINE_WEIGHT),
    }
}

pub(super) fn relevance(rows: &[ProtocolRow], what: &str) -> Vec<f64> {
    let named = words(what).collect::<BTreeSet<_>>();
    let slot = slots(what).map(|(first, _)| first);
    let mut mentions = BTreeMap::<&str, BTreeSet<usize>>::new();
    for (index, row) in rows.iter().enumerate() {
        // A word without a digit is prose, and a single digit occurs by chance.
        let shared =
            words(&row.text).filter(|word| word.len() > 1 && has_digit(word) && named.contains(word));
        let has_slot =
            row.slots.zip(slot).is_some_and(|((first, last), slot)| (first..=last).contains(&slot));
        for word in shared.chain(has_slot.then_some("slot")) {
            mentions.entry(word).or_default().insert(index);
        }
    }
    let latest_faults = (0..rows.len()).rev().filter(|index| rows[*index].is_fault());
    let of_principals = latest_faults.clone().filter(|index| rows[*index].is_principal);
    let faults = Vec::from_iter(of_principals.take(FAULTS / 2).chain(latest_faults).take(FAULTS));
    let mut scores = Vec::from_iter((0..rows.len()).map(|index| {
        let nearness = |anchor: usize| 1.0 / (1.0 + anchor.abs_diff(index) as f64 / HALF_DISTANCE);
        faults.iter().map(|fault| 0.6 * nearness(*fault)).fold(nearness(rows.len()), f64::max)
    }));
    for indices in mentions.values() {
        indices.iter().for_each(|index| scores[*index] += MENTION / (indices.len() as f64).sqrt());
    }
    let mut kinds = BTreeMap::<&str, Vec<usize>>::new();
    for (index, row) in rows.iter().enumerate() {
        kinds.entry(&row.shape).or_default().push(index);
    }
    for alike in kinds.values() {
        let rarity = RARITY / (alike.len() as f64).sqrt();
        let latest = alike.iter().rev();
        let of_principal = latest.clone().find(|index| rows[**index].is_principal);
        for index in latest.take(2).chain(of_principal) {
            // Much happens only once because it belongs to the start.
            scores[*index] += rarity * (*index as f64 / rows.len() as f64).sqrt();
        }
    }
    scores
}

/// Returns the relevance that each row has as a landmark, whatever its node. The rare outputs of deciding steps are
/// landmarks too, because they show which branch the node took.
pub(super) fn prominence(rows: &[ProtocolRow], is_of_decision: &dyn Fn(&ProtocolRow) -> bool) -> Vec<f64> {
    let mut counts = BTreeMap::<&str, f64>::new();
    for row in rows {
        *counts.entry(&row.shape).or_default() += 1.0;
    }
    // What nodes log while they start is rare too.
    let first_fault = rows.iter().position(ProtocolRow::is_fault).unwrap_or(0);
    let rate = |(index, row): (usize, &ProtocolRow)| {
        let rarity = (RARE / counts[&*row.shape]).min(1.0);
        let strength = match row.role {
            RowRole::Line | RowRole::Crash => rarity,
            // Without such a message, a node may wait forever.
            RowRole::Loss => 1.5 * rarity,
            RowRole::Routine if !row.copies.is_empty() && is_of_decision(row) => rarity * rarity,
            RowRole::Routine | RowRole::Fault => 0.0,
        };
        let recency = if index < first_fault { 0.4 } else { 0.6 + 0.4 * index as f64 / rows.len() as f64 };
        LANDMARK * strength * recency
    };
    rows.iter().enumerate().map(rate).collect()
}

pub(super) fn select(rows: &[ProtocolRow], scores: Vec<f64>, most: usize) -> BTreeSet<usize> {
    let mut candidates = Vec::from_iter(scores.into_iter().zip(0..rows.len()));
    candidates.retain(|(_, index)| !rows[*index].is_repeated);
    candidates.shared_sort_by(|one, other| other.0.total_cmp(&one.0));
    // Each selection passes over all candidates, and a long run has tens of thousands.
    candidates.truncate(50 * most);

    let mut selected = BTreeSet::new();
    while selected.len() < most
        && let Some(best) =
            (0..candidates.len()).max_by(|one, other| candidates[*one].0.total_cmp(&candidates[*other].0))
    {
        let (_, best): (_, usize) = candidates.swap_remove(best);
        selected.insert(best);
        for (score, index) in &mut candidates {
            let row = &rows[*index];
            *score *= match row.who == rows[best].who {
                _ if row.shape != rows[best].shape => 1.0,
                // Each line of a kind that is rare reports another decision.
                true if row.role == RowRole::Line && row.text != rows[best].text => SIMILAR.sqrt(),
                true if row.text == rows[best].text && row.role == RowRole::Routine => EQUAL,
                true => SIMILAR,
                false if row.is_principal => 1.0,
                false => ELSEWHERE,
            };
        }
    }
    selected
}
