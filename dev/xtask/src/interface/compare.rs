//! Finds what would keep a program that was written against one listing from compiling against another.

use super::listing::ItemListing;
use std::collections::BTreeSet;

/// One incompatible difference from a release.
#[derive(Debug)]
pub(super) struct Incompatibility {
    /// The path of the item or member, such as `seedfast_core::Input::Start`.
    pub(super) item: String,
    /// Whether something was added that literals, exhaustive matches or implementations would have to mention.
    pub(super) is_growth: bool,
    /// The fact that was lost or added.
    pub(super) fact: String,
}

/// Splits a fact into its first word and the member that it is about, which is empty for the item itself.
fn subject(fact: &str) -> (&str, &str) {
    let (kind, rest) = fact.split_once(' ').unwrap_or((fact, ""));
    let is_of_member = [
        "fn",
        "const",
        "const-fn",
        "type",
        "field",
        "variant",
        "discriminant",
        "literal",
        "required",
        "provided",
    ];
    let member = rest.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '.').next();
    (kind, member.filter(|_| is_of_member.contains(&kind)).unwrap_or_default())
}

fn has(facts: &BTreeSet<String>, kinds: &[&str], member: &str) -> bool {
    facts.iter().map(|fact| subject(fact)).any(|(kind, name)| kinds.contains(&kind) && name == member)
}

/// Whether a lost fact only allows programs more than before.
fn is_relaxed(fact: &str, today: &BTreeSet<String>) -> bool {
    match subject(fact) {
        ("required", member) => has(today, &["provided"], member),
        // A constant can stand in for a variant without fields, also in patterns.
        ("variant" | "literal" | "discriminant", member) => {
            !fact.ends_with([')', '}']) && has(today, &["const"], member)
        }
        _ => false,
    }
}

/// Whether a lost fact is about an array constant, such as a list of all variants, that only became longer.
fn is_longer(fact: &str, today: &BTreeSet<String>) -> bool {
    let split = |fact: &str| {
        let (array, length) = fact.strip_prefix("const ")?.strip_suffix(']')?.rsplit_once("; ")?;
        Some((array.to_owned(), length.parse::<usize>().ok()?))
    };
    split(fact).is_some_and(|before| {
        today.iter().filter_map(|fact| split(fact)).any(|now| now.0 == before.0 && now.1 > before.1)
    })
}

/// Whether programs that relied on `released` would have to mention a new fact.
fn is_growth(fact: &str, released: &BTreeSet<String>) -> bool {
    match subject(fact) {
        ("variant", _) => released.contains("exhaustive"),
        ("required", member) => !has(released, &["provided"], member),
        ("field", member) => {
            let variant = member.split_once('.').map_or("", |(variant, _)| variant);
            has(released, &["literal"], variant) && !has(released, &["field"], member)
        }
        _ => false,
    }
}

/// Returns every incompatibility of `today` with `release`. What is inside a missing item is not reported again.
pub(super) fn compare(release: &ItemListing, today: &ItemListing) -> Vec<Incompatibility> {
    let mut found = Vec::new();
    for (path, released) in &release.0 {
        let Some(facts) = today.0.get(path) else {
            if path.rsplit_once("::").is_none_or(|(parent, _)| today.0.contains_key(parent)) {
                found.push(Incompatibility { item: path.clone(), is_growth: false, fact: "the item".into() });
            }
            continue;
        };
        let lost = released
            .difference(facts)
            .filter(|fact| !is_relaxed(fact, facts))
            .map(|fact| (fact, is_longer(fact, facts)));
        let grown =
            facts.difference(released).filter(|fact| is_growth(fact, released)).map(|fact| (fact, true));
        found.extend(lost.chain(grown).map(|(fact, is_growth)| {
            let marker =
                ["Send", "Sync"].into_iter().find(|marker| fact.split(' ').any(|word| word == *marker));
            let item = match marker.filter(|_| fact.starts_with("impl")).unwrap_or(subject(fact).1) {
                "" => path.clone(),
                member => format!("{path}::{member}"),
            };
            Incompatibility { item, is_growth, fact: fact.clone() }
        }));
    }
    found
}
