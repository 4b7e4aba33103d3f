//! The tables of the manual, and the mistakes that a new row can make.

use super::{SEED_ADDITIONS, SEED_KINDS};
use crate::rules::search::{SeedCondition, SeedShare};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocols/search.md");

fn row(name: &str, share: &SeedShare, requires: &[SeedCondition], summary: &str) -> String {
    let conditions: Vec<&str> = requires.iter().map(|condition| condition.text).collect();
    format!("| {name} | {share} | {} | {summary} |\n", conditions.join("; "))
}

/// Replaces the rows of the table that has this heading.
fn with_rows(page: &str, heading: &str, rows: &str) -> String {
    let head = format!("{heading}\n|---|---|---|---|\n");
    let (before, rest) = page.split_once(&head).expect("the page has the table");
    let after: String = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
    format!("{before}{head}{rows}{after}")
}

#[test]
fn the_manual_has_the_tables() {
    let kinds: String =
        SEED_KINDS.iter().map(|kind| row(kind.name, &kind.share, kind.requires, kind.summary)).collect();
    let additions: String =
        SEED_ADDITIONS.iter().map(|own| row(own.name, &own.share, own.requires, own.summary)).collect();
    let page = std::fs::read_to_string(PAGE).unwrap();
    let page = with_rows(&page, "| kind of seed | share | needs | faults |", &kinds);
    let page = with_rows(&page, "| addition | share | needs | what happens |", &additions);
    expect_test::expect_file![PAGE].assert_eq(&page);
}

#[test]
fn each_kind_has_a_name_and_a_share_and_the_last_takes_every_seed() {
    for (index, kind) in SEED_KINDS.iter().enumerate() {
        assert!(!kind.name.is_empty() && !kind.summary.is_empty(), "row {index} lacks its words");
        assert!(SEED_KINDS[..index].iter().all(|other| other.name != kind.name), "`{}` is taken", kind.name);
        let SeedShare { range, total, .. } = &kind.share;
        assert!(!range.is_empty() && range.end <= *total, "`{}` has no valid share", kind.name);
    }
    let last = SEED_KINDS.last().unwrap();
    assert!(last.requires.is_empty() && last.share.range == (0..last.share.total));
}
