//! Stores each listing of a release as its difference from that of the release before.
//!
//! A listing has entries, and below each its indented facts. A difference has the new lines, and the removed ones behind
//! a `-`. It repeats an entry whose facts have changed.

use super::{RELEASES, entries, file};
use crate::{TaskResult, shell};
use std::collections::{BTreeMap, BTreeSet};

type FactsByEntry = BTreeMap<String, BTreeSet<String>>;

fn apply(mut listing: FactsByEntry, difference: &str) -> FactsByEntry {
    let mut entry = "";
    for line in entries(difference) {
        if !line.trim_start_matches('-').starts_with(' ') {
            entry = line.trim_start_matches('-');
        }
        let facts = listing.entry(entry.to_owned()).or_default();
        match line.strip_prefix('-') {
            Some(removed) if removed == entry => _ = listing.remove(entry),
            Some(removed) => _ = facts.remove(removed),
            None if line == entry => {}
            None => _ = facts.insert(line.to_owned()),
        }
    }
    listing
}

fn difference(old: &FactsByEntry, new: &FactsByEntry) -> String {
    let removed = old.keys().filter(|entry| !new.contains_key(*entry));
    let mut text = String::from_iter(removed.map(|entry| format!("-{entry}\n")));
    for (entry, facts) in new.iter().filter(|(entry, facts)| old.get(*entry) != Some(facts)) {
        let before = old.get(entry).cloned().unwrap_or_default();
        text += &format!("{entry}\n");
        text.extend(before.difference(facts).map(|fact| format!("-{fact}\n")));
        text.extend(facts.difference(&before).map(|fact| format!("{fact}\n")));
    }
    text
}

fn apply_file(listing: FactsByEntry, version: &str, kind: &str) -> TaskResult<FactsByEntry> {
    Ok(apply(listing, &shell::read(&file(&format!("{version}.{kind}")))?))
}

/// Returns the listing of the last release before `version`.
fn previous(version: &str, kind: &str) -> TaskResult<FactsByEntry> {
    let mut earlier = RELEASES.iter().take_while(|release| release.version != version);
    earlier.try_fold(FactsByEntry::new(), |listing, release| apply_file(listing, release.version, kind))
}

/// Returns a whole listing of a release.
pub(super) fn read(version: &str, kind: &str) -> TaskResult<String> {
    Ok(difference(&FactsByEntry::new(), &apply_file(previous(version, kind)?, version, kind)?))
}

/// Stores a whole listing of a release.
pub(super) fn write(version: &str, kind: &str, listing: &str) -> TaskResult {
    let text = difference(&previous(version, kind)?, &apply(FactsByEntry::new(), listing));
    shell::write(&file(&format!("{version}.{kind}")), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_has_only_the_changes_and_restores_the_listing() {
        let [old, new] = ["a\n x\nb\n x\n y\nc\n x\n", "b\n x\n z\nc\n x\nd\n"]
            .map(|text| apply(FactsByEntry::new(), text));
        let text = difference(&old, &new);
        assert_eq!(text, "-a\nb\n- y\n z\nd\n");
        assert_eq!(apply(old, &text), new);
    }
}
