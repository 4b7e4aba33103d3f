//! Builds the shape of a type by probing each of its parts.
//!
//! `serde-reflection` has the same aim, but its caller must name every nested enum, and a protocol names only the
//! outermost types. It also identifies types by their bare names, so it refuses two different `Result`s.

use super::probe::{KEYED_ATTEMPTS, ProbeEnd, ProbeStep, ProbedPart, ShapeProbe};
use super::{MAX_LEVELS, ShapeKind, ShapePart};
use seedfast_boundary::random::Random;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Maximum number of parts that are traced. A type counts at each place where it is used.
const MAX_PARTS: usize = 4000;
/// Number of sets of samples with which a probe tries to pass the elements of a tuple.
const ATTEMPTS: usize = 2 * KEYED_ATTEMPTS;

type Deserialization<'a> = &'a dyn Fn(ShapeProbe<'_>) -> Result<(), ProbeEnd>;

struct ShapeTracer<'a> {
    deserialize: Deserialization<'a>,
    path: Vec<ProbeStep>,
    /// The parts on the way to the current one.
    enclosing: Vec<ProbedPart>,
    traced: usize,
}

pub(super) fn trace(deserialize: Deserialization<'_>) -> ShapePart {
    ShapeTracer { deserialize, path: Vec::new(), enclosing: Vec::new(), traced: 0 }.part()
}

impl ShapeTracer<'_> {
    fn probe(&self) -> ProbeEnd {
        let random = RefCell::new(Random::from_seed(0));
        for attempt in 0..ATTEMPTS {
            let probe = ShapeProbe::new(&self.path, attempt, &random);
            // A conversion of the user's may panic on a sample.
            match catch_unwind(AssertUnwindSafe(|| (self.deserialize)(probe))) {
                Ok(Ok(()) | Err(ProbeEnd::Refused)) => {}
                Ok(Err(end)) => return end,
                Err(_) => break,
            }
        }
        ProbeEnd::Refused
    }

    fn after<T>(&mut self, step: ProbeStep, work: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(step);
        let result = work(self);
        self.path.pop();
        result
    }

    /// Returns the shape at the end of the path.
    fn part(&mut self) -> ShapePart {
        self.traced += 1;
        if self.traced > MAX_PARTS || self.path.len() >= MAX_LEVELS {
            return ShapePart::leaf(ShapeKind::Untraceable);
        }
        let ProbeEnd::Found(found) = self.probe() else { return ShapePart::leaf(ShapeKind::Untraceable) };
        let name = format!("({})", printable(found.name));
        let is_same = |outer: &ProbedPart| found.identity.is_some() && outer.identity == found.identity;
        if let Some(outer) = self.enclosing.iter().position(is_same) {
            let levels = self.enclosing[outer..].iter().filter(|part| part.kind != ShapeKind::Struct).count();
            return ShapePart { name, ..ShapePart::leaf(ShapeKind::Recursive(levels as u8)) };
        }
        self.enclosing.push(found);
        let mut parts = Vec::new();
        for (index, name) in self.names_of_parts(&found).into_iter().enumerate() {
            let part = self.after(ProbeStep::Part(index), Self::part);
            let name = name.map_or(part.name.clone(), |name| name + part.name.trim_start_matches("()"));
            parts.push(ShapePart { name, ..part });
        }
        self.enclosing.pop();
        match (found.kind, &parts[..]) {
            (ShapeKind::Struct, [only]) if !only.is_named() => ShapePart { name, ..parts.remove(0) },
            (ShapeKind::List, [_key, _value]) => {
                let pair = ShapePart { parts, ..ShapePart::leaf(ShapeKind::Struct) };
                ShapePart { name, kind: ShapeKind::List, parts: vec![pair] }
            }
            (kind, _) => ShapePart { name, kind, parts },
        }
    }

    /// Serde lists aliases among the names of fields and variants. Adjacent names that select the same part are joined.
    fn names_of_parts(&mut self, found: &ProbedPart) -> Vec<Option<String>> {
        if found.names.is_empty() {
            return vec![None; found.count];
        }
        let mut groups: Vec<(ProbeEnd, Vec<String>)> = Vec::new();
        for name in found.names {
            let selected = self.after(ProbeStep::Select(name), |tracer| tracer.probe());
            match groups.last_mut() {
                Some((last @ ProbeEnd::Selected(_), names)) if *last == selected => {
                    names.push(printable(name))
                }
                _ => groups.push((selected, vec![printable(name)])),
            }
        }
        // An implementation by hand may read names into a type without variants, and then all seem to be one.
        if groups.len() == 1
            && matches!(self.after(ProbeStep::Part(1), |tracer| tracer.probe()), ProbeEnd::Found(_))
        {
            return found.names.iter().map(|name| Some(printable(name))).collect();
        }
        groups.into_iter().map(|(_, names)| Some(names.join("|"))).collect()
    }
}

/// Escapes the characters that have a meaning in the text of a shape. `rename` allows any.
fn printable(name: &str) -> String {
    let escape = |letter: char| match letter.is_alphanumeric() || "_-".contains(letter) {
        true => letter.to_string(),
        false => letter.escape_unicode().to_string(),
    };
    name.chars().map(escape).collect()
}
