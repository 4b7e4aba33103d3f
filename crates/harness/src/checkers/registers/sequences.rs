//! Numbers the values of a list or string that is appended to.
//!
//! Only the prefixes of values in the history need numbers. From any other value, no appends lead to one that was
//! read, so all of those are one state, whatever the order of the appends that made them.

use super::lowering::FIRST_VALUE;
use super::{EMPTY, RegisterHistory, RegisterStep};
use crate::checkers::Datum;
use crate::checkers::object::DatumNumbers;
use seedfast_sim::{BTreeMap, BTreeSet};

const ROOT: u32 = 0;

/// A trie whose symbols are bytes or numbers of elements.
struct PrefixTree {
    /// For each node, the symbol of its first child and that child, or [`ROOT`] for a leaf. Few nodes have more.
    first: Vec<(u32, u32)>,
    further: BTreeMap<(u32, u32), u32>,
}

impl PrefixTree {
    fn new() -> PrefixTree {
        PrefixTree { first: vec![(0, ROOT)], further: BTreeMap::new() }
    }

    fn first_child(&self, node: u32) -> Option<(u32, u32)> {
        Some(self.first[node as usize]).filter(|(_, child)| *child != ROOT)
    }

    fn child(&self, node: u32, symbol: u32) -> Option<u32> {
        let (first, child) = self.first_child(node)?;
        if first == symbol { Some(child) } else { self.further.get(&(node, symbol)).copied() }
    }

    fn children(&self, node: u32) -> impl Iterator<Item = (u32, u32)> {
        let further =
            self.further.range((node, 0)..(node + 1, 0)).map(|((_, symbol), child)| (*symbol, *child));
        self.first_child(node).into_iter().chain(further)
    }

    fn insert(&mut self, node: u32, symbol: u32) -> u32 {
        self.child(node, symbol).unwrap_or_else(|| {
            let child = self.first.len() as u32;
            self.first.push((0, ROOT));
            match self.first_child(node) {
                None => self.first[node as usize] = (symbol, child),
                Some(_) => _ = self.further.insert((node, symbol), child),
            }
            child
        })
    }

    fn insert_text(&mut self, value: &Datum) -> u32 {
        let mut insert = |text: &str| text.bytes().fold(ROOT, |node, byte| self.insert(node, byte.into()));
        match value {
            Datum::Text(text) => insert(text),
            _ => insert(&value.to_string()),
        }
    }
}

pub(super) struct SequenceNumbers<'a> {
    /// The symbols of a list; `None` for a string.
    elements: Option<DatumNumbers<'a>>,
    values: PrefixTree,
    /// The numbers of the nodes of `values` that have one.
    numbers: BTreeMap<u32, u32>,
    /// What was appended. The number of a suffix is its node.
    suffixes: PrefixTree,
    suffix_ends: BTreeSet<u32>,
}

impl<'a> SequenceNumbers<'a> {
    /// The number of the empty suffix.
    pub(super) const NO_SUFFIX: u32 = ROOT;

    pub(super) fn new(is_list: bool) -> Self {
        SequenceNumbers {
            elements: is_list.then(DatumNumbers::default),
            values: PrefixTree::new(),
            numbers: BTreeMap::from([(ROOT, EMPTY)]),
            suffixes: PrefixTree::new(),
            suffix_ends: BTreeSet::new(),
        }
    }

    fn number(&mut self, node: u32) -> u32 {
        let unused = FIRST_VALUE + self.numbers.len() as u32;
        *self.numbers.entry(node).or_insert(unused)
    }

    /// Returns the number of a whole value; `None` if it should be a list and is not.
    pub(super) fn value(&mut self, value: &'a Datum) -> Option<u32> {
        let node = match &mut self.elements {
            None => self.values.insert_text(value),
            Some(elements) => {
                value.as_list()?.iter().fold(ROOT, |node, element| match self.values.first_child(node) {
                    // Reads mostly repeat earlier ones, and this spares them the lookup of each element.
                    Some((symbol, child)) if elements.values[symbol as usize] == element => child,
                    _ => self.values.insert(node, elements.number(element)),
                })
            }
        };
        Some(self.number(node))
    }

    /// Returns the number of an append's argument.
    pub(super) fn suffix(&mut self, suffix: &'a Datum) -> u32 {
        let node = match &mut self.elements {
            None => self.suffixes.insert_text(suffix),
            Some(elements) => self.suffixes.insert(ROOT, elements.number(suffix)),
        };
        self.suffix_ends.insert(node);
        node
    }

    /// Finds every append that leads from a numbered value to a prefix, which then gets a number too.
    pub(super) fn into_history(mut self, steps: Vec<RegisterStep>) -> RegisterHistory {
        let mut appends = BTreeMap::new();
        let mut pairs = Vec::new();
        let mut next = ROOT;
        // A child is higher than its parent, so the ascending walk also visits the nodes that it numbers.
        while let Some((&start, &before)) = self.numbers.range(next..).next() {
            next = start + 1;
            pairs.push((start, ROOT));
            while let Some((node, suffix)) = pairs.pop() {
                if suffix != ROOT && self.suffix_ends.contains(&suffix) {
                    appends.insert((before, suffix), self.number(node));
                }
                pairs.extend(
                    self.values
                        .children(node)
                        .filter_map(|(symbol, child)| Some((child, self.suffixes.child(suffix, symbol)?))),
                );
            }
        }
        RegisterHistory { steps, values: FIRST_VALUE as usize + self.numbers.len(), appends }
    }
}
