//! Writes the manual's page of system calls from the tables. `UPDATE_EXPECT=1 cargo test -p seedfast-kernel manual` renews it.

use super::{CallEntry, SUBJECTS, pseudo};
use crate::kernel::base::arguments::{NamedConstant, Vocabulary};
use crate::kernel::base::call_name;
use seedfast_sim::sorting::SharedSort;

const HEAD: &str = "\
# System calls

These are the calls that [programs](programs.md) can make. Any other call, flag, option or command is *refused*: the run ends as
`unsupported`, with the line of code that asked. [Executables](executables.md) often test for features, so they get an error instead for
some calls, and for any socket option, `prctl` or `ioctl` (except of a terminal) that the model lacks.

The column \"others\" gives the errno for unlisted values, as from a kernel without that feature, or `IGNORED`; if it is empty, they are refused.
`SEEK_{SET END}` stands for `SEEK_SET` and `SEEK_END`.

<!-- written from the code by `UPDATE_EXPECT=1 cargo test -p seedfast-kernel manual` -->
";

/// Returns the part of `name` up to an underscore that saves the most bytes in its successors, and how many of them have it.
fn shared_prefix<'a>(name: &'a str, successors: &[NamedConstant]) -> (&'a str, usize) {
    let prefixes = name.match_indices('_').map(|(at, _)| &name[..=at]);
    let sharers = |prefix| successors.iter().take_while(|(next, _)| next.starts_with(prefix)).count();
    prefixes
        .map(|prefix| (prefix, sharers(prefix)))
        // A small saving is not worth a name that no search finds.
        .filter(|(prefix, count)| prefix.len() > 3 && *count > 1)
        .max_by_key(|(prefix, count)| prefix.len() * count)
        .unwrap_or_default()
}

fn quoted(mut constants: &[NamedConstant]) -> String {
    let mut words = Vec::new();
    while let [(name, _), successors @ ..] = constants {
        let (prefix, count) = shared_prefix(name, successors);
        let ends: Vec<_> = constants[..=count].iter().map(|(name, _)| &name[prefix.len()..]).collect();
        words.push(if count == 0 { (*name).to_owned() } else { format!("{prefix}{{{}}}", ends.join(" ")) });
        constants = &successors[count..];
    }
    if words.is_empty() { String::new() } else { format!("`{}`", words.join(" ")) }
}

/// Returns each key with the names of the calls that have it, in the order of the tables.
fn grouped<K: PartialEq>(pairs: impl Iterator<Item = (K, &'static CallEntry)>) -> Vec<(K, String)> {
    let mut groups: Vec<(K, Vec<String>)> = Vec::new();
    for (key, entry) in pairs {
        let name = call_name(entry.number);
        match groups.iter_mut().find(|(own, _)| *own == key) {
            Some((_, names)) if names.contains(&name) => {}
            Some((_, names)) => names.push(name),
            None => groups.push((key, vec![name])),
        }
    }
    groups.into_iter().map(|(key, names)| (key, format!("`{}`", names.join(" ")))).collect()
}

fn row((vocabulary, calls): (&Vocabulary, String)) -> String {
    let ignored: Vec<_> =
        vocabulary.ignored.iter().map(|(constants, why)| format!("{}: {why}", quoted(constants))).collect();
    let others = quoted(vocabulary.otherwise.as_slice());
    let (modelled, refused) = (quoted(vocabulary.modelled), quoted(vocabulary.refused));
    format!("|{calls}|{modelled}|{}|{refused}|{others}|\n", ignored.join("; "))
}

fn section((subject, tables): &(&str, &[&'static [CallEntry]])) -> String {
    let entries = || tables.iter().copied().flatten().filter(|entry| entry.number < pseudo::FIRST);
    let mut notes = grouped(entries().map(|entry| (entry.note, entry)));
    notes.shared_sort_by_key(|(note, _)| !note.is_empty());
    let list: String = notes.iter().map(|(note, calls)| format!("- {calls}.{note}\n")).collect();
    let vocabularies =
        entries().flat_map(|entry| entry.vocabularies.iter().flatten().map(move |own| (*own, entry)));
    let rows: String = grouped(vocabularies).into_iter().map(row).collect();
    format!(
        "\n## {subject}\n\n{list}\n| of | modelled | ignored, and why | refused | others |\n|---|---|---|---|---|\n{rows}"
    )
}

/// Returns the page of system calls.
pub fn page_of_calls() -> String {
    HEAD.to_owned() + &SUBJECTS.iter().map(section).collect::<String>()
}
