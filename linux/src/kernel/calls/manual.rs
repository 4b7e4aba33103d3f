//! Writes the manual's page of system calls from the tables. `UPDATE_EXPECT=1 cargo test -p seedfast-linux --lib` renews it.

use super::{CallEntry, SUBJECTS, call_name, pseudo};
use crate::kernel::arguments::{NamedConstant, Vocabulary};

const HEAD: &str = "\
# System calls

What the model of Linux does with the calls of [programs](programs.md). A call, flag, option or command that is not on this page is
refused: the run ends as `unsupported`, with the line of code that asked. Where an error stands for the others, it is that of a Linux which
lacks them.

`cargo test -p seedfast-host --test linux` runs each of its cases on the real kernel and in the model, and compares the results.

<!-- written from the code by `UPDATE_EXPECT=1 cargo test -p seedfast-linux --lib` -->
";

fn quoted(constants: &[NamedConstant]) -> String {
    constants.iter().map(|(name, _)| format!("`{name}`")).collect::<Vec<_>>().join(" ")
}

/// Returns each key with the names of the calls that have it, in the order of the tables.
fn grouped<K: PartialEq>(pairs: impl Iterator<Item = (K, &'static CallEntry)>) -> Vec<(K, String)> {
    let mut groups: Vec<(K, String)> = Vec::new();
    for (key, entry) in pairs {
        let name = format!("`{}`", call_name(entry.number));
        match groups.iter_mut().find(|(own, _)| *own == key) {
            Some((_, names)) if names.ends_with(&name) => {}
            Some((_, names)) => *names += &format!(", {name}"),
            None => groups.push((key, name)),
        }
    }
    groups
}

fn row((vocabulary, calls): (&Vocabulary, String)) -> String {
    let ignored: Vec<_> =
        vocabulary.ignored.iter().map(|(constants, why)| format!("{}: {why}", quoted(constants))).collect();
    let others = vocabulary.otherwise.map_or("refused".to_owned(), |error| quoted(&[error]));
    let (modelled, refused) = (quoted(vocabulary.modelled), quoted(vocabulary.refused));
    format!("| {calls} | {modelled} | {} | {refused} | {others} |\n", ignored.join("; "))
}

fn section((subject, tables): &(&str, &[&'static [CallEntry]])) -> String {
    let entries = || tables.iter().copied().flatten().filter(|entry| entry.number < pseudo::FIRST);
    let mut notes = grouped(entries().map(|entry| (entry.note, entry)));
    notes.sort_by_key(|(note, _)| !note.is_empty());
    let list: String = notes.iter().map(|(note, calls)| format!("- {calls}.{note}\n")).collect();
    let vocabularies =
        entries().flat_map(|entry| entry.vocabularies.iter().flatten().map(move |own| (*own, entry)));
    let rows: String = grouped(vocabularies).into_iter().map(row).collect();
    format!(
        "\n## {subject}\n\n{list}\n| of | modelled | ignored, and why | refused | others |\n|---|---|---|---|---|\n{rows}"
    )
}

#[test]
fn the_manual_lists_what_the_tables_declare() {
    let page = HEAD.to_owned() + &SUBJECTS.iter().map(section).collect::<String>();
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/simulating/calls.md")]
        .assert_eq(&page);
}
