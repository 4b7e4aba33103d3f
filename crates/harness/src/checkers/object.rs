//! Divides a history into independent objects, one for each key, and has what their checkers share.

use super::{Analysis, ClientHistory, ClientOperation, Datum, MalformedHistory};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// Numbers distinct values from 0, in the order of their first occurrence.
#[derive(Default)]
pub(super) struct DatumNumbers<'a> {
    pub(super) values: Vec<&'a Datum>,
    /// Integers have their own map, in which a comparison follows no pointer.
    integers: BTreeMap<i64, u32>,
    others: BTreeMap<&'a Datum, u32>,
}

impl<'a> DatumNumbers<'a> {
    pub(super) fn number(&mut self, value: &'a Datum) -> u32 {
        let unused = self.values.len() as u32;
        let number = match value {
            Datum::Int(integer) => *self.integers.entry(*integer).or_insert(unused),
            _ => *self.others.entry(value).or_insert(unused),
        };
        if number == unused {
            self.values.push(value);
        }
        number
    }
}

/// The operations of one key.
pub(super) struct KeyHistory<'a> {
    pub(super) history: &'a ClientHistory,
    pub(super) key: &'a Datum,
    numbers: Vec<u32>,
}

impl<'a> KeyHistory<'a> {
    pub(super) fn split(history: &'a ClientHistory) -> Vec<KeyHistory<'a>> {
        let mut keys = DatumNumbers::default();
        let mut objects = Vec::new();
        for (ClientOperation { key, .. }, number) in history.operations.iter().zip(0..) {
            let place = keys.number(key) as usize;
            if place == objects.len() {
                objects.push(KeyHistory { history, key, numbers: Vec::new() });
            }
            objects[place].numbers.push(number);
        }
        objects
    }

    pub(super) fn get(&self, number: u32) -> &'a ClientOperation {
        &self.history.operations[number as usize]
    }

    pub(super) fn invoked(&self, number: u32) -> u32 {
        self.get(number).invoked.index
    }

    pub(super) fn returned(&self, number: u32) -> u32 {
        self.get(number).returned()
    }

    pub(super) fn describe(&self, number: u32) -> String {
        self.history.describe(number)
    }

    /// Returns the operations with their numbers, in order of invocation.
    pub(super) fn operations(&self) -> impl Iterator<Item = (u32, &'a ClientOperation)> {
        self.numbers.iter().map(|number| (*number, self.get(*number)))
    }

    /// Returns the operations with one of these functions, in order of invocation.
    pub(super) fn calls(&self, functions: &[&str]) -> Vec<u32> {
        self.numbers.iter().copied().filter(|number| functions.contains(&&*self.get(*number).f)).collect()
    }

    /// Returns those of [`calls`](Self::calls) that succeeded.
    pub(super) fn successes(&self, functions: &[&str]) -> Vec<u32> {
        let mut calls = self.calls(functions);
        calls.retain(|number| self.get(*number).is_ok());
        calls
    }

    /// Returns the list that an operation returned. Null is the empty list.
    pub(super) fn elements(&self, number: u32) -> Result<&'a [Datum], MalformedHistory> {
        match &self.get(number).result {
            Datum::Null => Ok(&[]),
            Datum::List(elements) => Ok(elements),
            _ => Err(self.history.malformed(number, "the result must be a list")),
        }
    }

    /// Returns `value`, which is the `role` of an operation, as an integer.
    pub(super) fn integer(&self, number: u32, value: &Datum, role: &str) -> Result<i64, MalformedHistory> {
        value.as_int().ok_or_else(|| {
            self.history
                .malformed(number, &format!("{role} must be an integer of 64 bits, not {}", value.brief()))
        })
    }

    /// Reports an anomaly, and names the key if there is one.
    pub(super) fn report(
        &self,
        analysis: &mut Analysis,
        name: &'static str,
        operations: &[u32],
        what: &dyn Fn() -> String,
    ) {
        analysis.report(name, operations, &|| match self.key {
            Datum::Null => what(),
            key => format!("in key {}, {}", key.brief(), what()),
        });
    }

    /// Returns the pairs of an operation and one of lower rank that began after it had completed, one pair for each
    /// such later operation. `ranked` has operations with their ranks.
    pub(super) fn inversions(&self, ranked: &[(u32, i64)]) -> Vec<[u32; 2]> {
        let mut entries: Vec<(u32, u32)> = Vec::with_capacity(2 * ranked.len());
        for (&(number, _), place) in ranked.iter().zip(0..) {
            entries.extend([(self.invoked(number), place), (self.returned(number), place)]);
        }
        entries.shared_sort();
        let mut highest = None;
        let mut found = Vec::new();
        for (index, place) in entries {
            let (number, rank) = ranked[place as usize];
            match highest {
                _ if index != self.invoked(number) => highest = highest.max(Some((rank, number))),
                Some((floor, earlier)) if rank < floor => found.push([earlier, number]),
                _ => {}
            }
        }
        found
    }
}

/// The elements of a set, queue or stream, with the operations that inserted them.
pub(super) struct Insertions<'a> {
    object: &'a KeyHistory<'a>,
    numbers: DatumNumbers<'a>,
    /// For each element, its insertions that did not fail, in order of invocation.
    pub(super) attempts: Vec<Vec<u32>>,
    failures: BTreeMap<usize, u32>,
}

impl<'a> Insertions<'a> {
    pub(super) fn new(object: &'a KeyHistory<'a>, f: &str) -> Result<Self, MalformedHistory> {
        let mut insertions = Insertions {
            object,
            numbers: DatumNumbers::default(),
            attempts: Vec::new(),
            failures: BTreeMap::new(),
        };
        for number in object.calls(&[f]) {
            let operation = object.get(number);
            if operation.argument.is_null() {
                return Err(object
                    .history
                    .malformed(number, "the invocation needs the element as its value"));
            }
            let element = insertions.element(&operation.argument);
            if operation.is_failed() {
                insertions.failures.insert(element, number);
            } else {
                insertions.attempts[element].push(number);
            }
        }
        Ok(insertions)
    }

    /// Returns the number of an element, also of one that was never inserted.
    pub(super) fn element(&mut self, value: &'a Datum) -> usize {
        let element = self.numbers.number(value) as usize;
        self.attempts.resize(self.numbers.values.len(), Vec::new());
        element
    }

    pub(super) fn name(&self, element: usize) -> String {
        self.numbers.values[element].brief()
    }

    /// Whether any client has tried to insert the element.
    pub(super) fn was_invoked(&self, element: usize) -> bool {
        !self.attempts[element].is_empty() || self.failures.contains_key(&element)
    }

    /// Returns the insertion that was acknowledged first.
    pub(super) fn acknowledged(&self, element: usize) -> Option<u32> {
        let first = self.attempts[element].iter().copied().min_by_key(|number| self.object.returned(*number));
        first.filter(|number| self.object.get(*number).is_ok())
    }

    /// Returns whether an insertion explains that `reader` returned the element, and reports it otherwise.
    pub(super) fn check_origin(&self, element: usize, reader: u32, analysis: &mut Analysis) -> bool {
        let object = self.object;
        let (insertion, why) = match (self.attempts[element].first(), self.failures.get(&element)) {
            (Some(&first), _) if object.invoked(first) < object.returned(reader) => {
                analysis.add("recovered", usize::from(self.acknowledged(element).is_none()));
                return true;
            }
            (_, Some(&failed)) => (Some(failed), "despite "),
            (Some(&first), None) => (Some(first), "before the invocation of "),
            (None, None) => (None, "which no client inserted"),
        };
        object.report(
            analysis,
            "unexpected",
            &Vec::from_iter(insertion.into_iter().chain([reader])),
            &|| {
                let insertion = insertion.map(|number| object.describe(number)).unwrap_or_default();
                format!("{} returned {}, {why}{insertion}", object.describe(reader), self.name(element))
            },
        );
        false
    }
}

/// Returns whether the values are the pairs `[key, value]` of `jepsen.independent`. Only the invocation of a function
/// without an argument distinguishes them from values that happen to be pairs.
pub(super) fn has_keys_in_values(history: &ClientHistory) -> bool {
    let mut is_certain = false;
    for operation in &history.operations {
        let (Datum::Null, Some([key, argument])) = (&operation.key, operation.argument.as_list()) else {
            return false;
        };
        let has_result = operation.is_ok() && !operation.result.is_null();
        if has_result && !matches!(operation.result.as_list(), Some([same, _]) if same == key) {
            return false;
        }
        is_certain |= argument.is_null()
            && matches!(&*operation.f, "read" | "get" | "dequeue" | "acquire" | "generate");
    }
    is_certain
}

/// Moves the keys out of such pairs.
pub(super) fn with_keys_extracted(history: &ClientHistory) -> ClientHistory {
    let part = |pair: &Datum, place: usize| {
        pair.as_list().and_then(|pair| pair.get(place)).cloned().unwrap_or_default()
    };
    let mut extracted = history.clone();
    for operation in &mut extracted.operations {
        operation.key = part(&operation.argument, 0);
        operation.argument = part(&operation.argument, 1);
        operation.result = part(&operation.result, 1);
    }
    extracted
}
