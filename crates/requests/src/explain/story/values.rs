//! Finds the steps that carried a value.
//!
//! The number 2 occurs in `/pay/2` and in `pool has 2 connections`. Only the first *slot*, the place after `pay`, also
//! takes the other values that the offending line has in its place, and so only that counts.

use super::steps::StoryStep;
use super::words::{has_digit, without_timestamp, words};
use crate::wire::timeline::{is_small_number, occurrences};
use seedfast_sim::explanation::ActionKind;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet};

/// The number of steps from which a slot with one word is a constant, and up to which a value is rare in a slot.
const FEW: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ValueSlot<'a> {
    kind: ActionKind,
    /// The first word of the step, and the last before the value, that have no digit.
    head: &'a str,
    label: &'a str,
    /// Whether another value stands between the label and this one.
    is_later: bool,
}

/// A word of a violation that may be a value.
pub(super) struct SoughtValue<'a> {
    pub(super) word: &'a str,
    label: &'a str,
    /// The words that printed lines have in its place.
    domain: BTreeSet<&'a str>,
}

impl SoughtValue<'_> {
    /// Whether it names one of many things, which a sum does not.
    pub(super) fn is_identifier(&self) -> bool {
        self.domain.len() > 1 || (has_digit(self.word) && self.word.parse::<f64>().is_err())
    }
}

fn slots_of<'a>(step: &'a StoryStep<'_>) -> Vec<(ValueSlot<'a>, &'a str)> {
    let mut found = Vec::new();
    let mut slot = ValueSlot { kind: step.kind, head: "", label: "", is_later: false };
    for text in [without_timestamp(&step.text), step.reply()] {
        for word in words(text) {
            found.push((slot, word));
            let (label, number) = word.split_at(word.trim_end_matches(|c: char| c.is_ascii_digit()).len());
            if step.kind != ActionKind::Log && !number.is_empty() && label.len() > 1 && !has_digit(label) {
                found.push((ValueSlot { label, is_later: false, ..slot }, number));
            }
            slot.is_later = has_digit(word);
            if !slot.is_later {
                slot.label = word;
                slot.head = if slot.head.is_empty() { word } else { slot.head };
            }
        }
        slot.kind = ActionKind::Receive;
    }
    found
}

pub(super) struct ValueIndex<'a> {
    steps: &'a [StoryStep<'a>],
    /// The steps that have each word in each slot.
    slots: BTreeMap<ValueSlot<'a>, BTreeMap<&'a str, Vec<usize>>>,
}

impl<'a> ValueIndex<'a> {
    pub(super) fn new(steps: &'a [StoryStep<'a>]) -> Self {
        let mut slots = BTreeMap::<_, BTreeMap<_, Vec<usize>>>::new();
        for (index, step) in steps.iter().enumerate().filter(|(_, step)| Self::can_carry(step)) {
            for (slot, word) in slots_of(step) {
                let uses = slots.entry(slot).or_default().entry(word).or_default();
                uses.extend((uses.last() != Some(&index)).then_some(index));
            }
        }
        ValueIndex { steps, slots }
    }

    /// The files of a database count only if a power loss may have taken the value from them.
    fn can_carry(step: &StoryStep<'_>) -> bool {
        (step.exchange.is_some() && !step.is_minor)
            || step.kind == ActionKind::Log
            || (!step.calls.is_empty() && (!step.is_minor || !step.remark.is_empty()))
    }

    fn is_constant(&self, slot: &ValueSlot<'a>) -> bool {
        self.slots
            .get(slot)
            .is_none_or(|uses| uses.len() == 1 && uses.values().all(|steps| steps.len() >= FEW))
    }

    /// Returns a value that the violation does not quote in a line. A history may show what it is one of.
    pub(super) fn value(&self, word: &'a str) -> SoughtValue<'a> {
        let is_of_history = |uses: &&BTreeMap<&str, Vec<usize>>| {
            uses.get(word).is_some_and(|steps| self.steps[steps[0]].history().is_some())
        };
        let widest = self
            .slots
            .values()
            .filter(is_of_history)
            .max_by_key(|uses| uses.len())
            .filter(|_| has_digit(word));
        SoughtValue {
            word,
            label: "",
            domain: widest.into_iter().flat_map(BTreeMap::keys).copied().collect(),
        }
    }

    /// Returns the word after which a long message has a small number as a value, and not by chance.
    pub(super) fn label_of(&self, value: &SoughtValue<'_>) -> Option<&'a str> {
        let shared = |uses: &BTreeMap<&str, Vec<usize>>| {
            value.domain.iter().filter(|word| uses.contains_key(*word)).count()
        };
        let requests = self
            .slots
            .iter()
            .filter(|(slot, uses)| slot.kind == ActionKind::Send && uses.contains_key(value.word));
        let (slot, _) = requests.max_by_key(|(_, uses)| shared(uses)).filter(|(_, uses)| shared(uses) > 1)?;
        (is_small_number(value.word) && slot.label.len() > 1).then_some(slot.label)
    }

    /// Returns the words of a line or a request that differ among those of its kind.
    pub(super) fn values_of(&self, step: usize) -> Vec<SoughtValue<'a>> {
        let mut slots = slots_of(&self.steps[step]);
        slots.retain(|(slot, word)| {
            slot.kind != ActionKind::Receive
                && !self.is_constant(slot)
                && (has_digit(word) || !slot.head.is_empty())
        });
        let sought = |(slot, word): (ValueSlot<'a>, &'a str)| {
            let alike =
                self.slots.iter().filter(|(other, _)| slot == ValueSlot { head: slot.head, ..**other });
            let domain = alike
                .flat_map(|(_, uses)| uses.keys().copied())
                .filter(|other| has_digit(other) == has_digit(word));
            SoughtValue { word, label: slot.label, domain: domain.collect() }
        };
        slots.shared_sort_by_key(|(_, word)| !has_digit(word));
        slots.into_iter().take(24).map(sought).collect()
    }

    /// Returns the steps with a value, each with a weight up to 1. Of many, the first and those near `anchor` count.
    pub(super) fn carriers(
        &self,
        SoughtValue { word, label, domain }: &SoughtValue<'_>,
        anchor: usize,
    ) -> BTreeMap<usize, f64> {
        let mut weights = BTreeMap::<usize, f64>::new();
        for (slot, uses) in &self.slots {
            let Some(steps) = uses.get(word) else { continue };
            let confidence = match domain.len() {
                _ if has_digit(word) && !is_small_number(word) => 1.0,
                _ if self.is_constant(slot) => continue,
                _ if slot.label == *label && !label.is_empty() && has_digit(word) => 1.0,
                0 | 1 if slot.kind == ActionKind::Log || uses.len() == 1 => continue,
                0 | 1 => 0.45,
                all => {
                    let shared = domain.iter().filter(|other| uses.contains_key(*other)).count();
                    ((shared.max(1) - 1) as f64 / (all - 1) as f64 * 1.5).min(1.0).powi(2)
                }
            };
            let nearest = steps.partition_point(|step| *step < anchor);
            for (rank, step) in steps.iter().enumerate() {
                let is_origin = rank == 0 && uses.len() > steps.len() / 2;
                let closeness = if steps.len() <= FEW || is_origin {
                    1.0
                } else {
                    0.7 / (1.0 + rank.abs_diff(nearest) as f64 / 4.0)
                };
                let weight = weights.entry(*step).or_default();
                *weight = weight.max(confidence * closeness);
            }
        }
        // Binary formats put values next to each other.
        let is_written = |step: &StoryStep<'_>| {
            step.kind == ActionKind::FileChange
                && Self::can_carry(step)
                && occurrences(&step.text, word).next().is_some()
        };
        if has_digit(word) && !is_small_number(word) {
            weights.extend(self.steps.iter().position(is_written).map(|step| (step, 1.0)));
        }
        weights
    }

    /// Returns the lines with a value that no other kind of line has, although most of their values recur. A judge that
    /// compares two sets in a function cannot name what is missing.
    pub(super) fn unmatched_lines(&self) -> Vec<usize> {
        let printed =
            self.slots.iter().filter(|(slot, _)| slot.kind == ActionKind::Log).map(|(_, uses)| uses);
        let mut counts = BTreeMap::<&str, usize>::new();
        printed.clone().flat_map(BTreeMap::keys).for_each(|word| *counts.entry(word).or_default() += 1);
        let exceptions = |uses: &BTreeMap<&str, Vec<usize>>| {
            let values = uses.iter().filter(|(word, _)| has_digit(word));
            let unmatched = Vec::from_iter(
                values.clone().filter(|(word, _)| counts[*word] == 1).map(|(_, steps)| steps[0]),
            );
            (values.count() >= FEW.max(2 * unmatched.len())).then_some(unmatched)
        };
        printed.filter_map(exceptions).filter_map(|lines| lines.into_iter().min()).take(2).collect()
    }
}
