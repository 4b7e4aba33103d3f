//! Compares the runs of stored bundles and regressions with `dev/fixtures/pins.txt`, whose header explains the table.
#![expect(clippy::disallowed_methods, reason = "a developer asks for the renewal through the environment")]

use crate::fixtures;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek, Write};

/// How the run of a stored file ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The violated invariant, or `None` if the run holds.
    pub invariant: Option<String>,
}

const HELD: &str = "HELD";

impl Pin {
    /// Reads the report of `replay`.
    ///
    /// # Panics
    /// If it is not the report of a whole run.
    pub fn of_report(report: &str) -> Self {
        assert!(report.contains("\n  trace  "), "no trace in:\n{report}");
        let line = |rest: &str| {
            let line = rest.lines().find_map(|line| line.strip_prefix("  "))?;
            line.trim_start().split("  ").next().map(str::to_owned)
        };
        Pin { invariant: report.split_once("BROKEN  ").and_then(|(_, rest)| line(rest)) }
    }

    fn verdict(&self) -> &str {
        self.invariant.as_deref().unwrap_or(HELD)
    }
}

/// Requires that the run of each named file has the verdict in the table. With `UPDATE_PINS=1`, it first adds missing rows.
///
/// # Panics
/// If a run differs or has no row.
#[track_caller]
pub fn assert_pinned<'a>(runs: impl IntoIterator<Item = (&'a str, &'a Pin)>) {
    let renews = is_renewing();
    let (mut file, text) = open_table();
    let (header, table) = text.split_once("\n\n").expect("an empty line ends the header");
    let mut rows: BTreeMap<&str, &str> = table.lines().map(parse_row).collect();

    let mut differences = Vec::new();
    for (name, run) in runs {
        if renews {
            rows.entry(name).or_insert(run.verdict());
        }
        if rows.get(name) != Some(&run.verdict()) {
            differences.push(format!("{name}: {run:?}, but the table has {:?}", rows.get(name)));
        }
    }
    if renews {
        let table: String = rows.iter().map(|(name, verdict)| format!("{name}  {verdict}\n")).collect();
        file.set_len(0).and_then(|()| file.rewind()).expect("the table is writable");
        write!(file, "{header}\n\n{table}").expect("the table is writable");
    }
    assert!(
        differences.is_empty(),
        "these runs differ from dev/fixtures/pins.txt:\n{}",
        differences.join("\n")
    );
}

/// Like [`assert_pinned`], for one report of `replay`.
#[track_caller]
pub fn assert_replay_pinned(name: &str, report: &str) {
    assert_pinned([(name, &Pin::of_report(report))]);
}

/// Requires that the rows of the releases have exactly these names, so that a lost file does not go unnoticed.
///
/// # Panics
/// If a row or a name has no counterpart.
#[track_caller]
pub fn assert_rows_of_releases<'a>(names: impl IntoIterator<Item = &'a str>) {
    let (_, text) = open_table();
    let (_, table) = text.split_once("\n\n").expect("an empty line ends the header");
    let is_of_release = |name: &&str| name.starts_with(|first: char| first.is_ascii_digit());
    let rows: BTreeSet<&str> = table.lines().map(|row| parse_row(row).0).filter(is_of_release).collect();
    let names: BTreeSet<&str> = names.into_iter().collect();
    let unused: Vec<_> = rows.difference(&names).collect();
    assert!(unused.is_empty(), "no stored file has these rows of dev/fixtures/pins.txt: {unused:?}");
    // During a renewal, other tests may still be adding their rows.
    let missing: Vec<_> = names.difference(&rows).collect();
    assert!(missing.is_empty() || is_renewing(), "dev/fixtures/pins.txt lacks these rows: {missing:?}");
}

fn is_renewing() -> bool {
    std::env::var_os("UPDATE_PINS").is_some_and(|value| value == "1")
}

/// Returns the locked file and its text.
fn open_table() -> (File, String) {
    let path = fixtures::directory().join("pins.txt");
    let mut file = File::options().read(true).write(is_renewing()).open(path).expect("the table exists");
    // Several tests may renew their rows at once.
    file.lock().expect("the table can be locked");
    let mut text = String::new();
    file.read_to_string(&mut text).expect("the table is text");
    (file, text)
}

fn parse_row(row: &str) -> (&str, &str) {
    row.split_once("  ").unwrap_or_else(|| panic!("`{row}` is not a row of two columns"))
}
