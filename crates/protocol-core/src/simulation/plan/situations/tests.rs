//! The table of the manual, and the mistakes that a new row can make.

use super::SITUATIONS;
use crate::simulation::plan::row::{Situation, SituationNeed};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocols/search.md");
const HEAD: &str = "| situation | share | needs | what happens |\n|---|---|---|---|\n";

fn row(Situation { name, share, needs, summary, .. }: &Situation) -> String {
    let words = |need: &SituationNeed| match *need {
        SituationNeed::Protocol(words, _) | SituationNeed::Seed(words, _) => words,
    };
    let needs: Vec<&str> = needs.iter().map(words).collect();
    format!("| {name} | {share} | {} | {summary} |\n", needs.join("; "))
}

#[test]
fn the_manual_has_the_table() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(HEAD).expect("the page has the table");
    let after: String = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
    let rows: String = SITUATIONS.iter().map(row).collect();
    expect_test::expect_file![PAGE].assert_eq(&format!("{before}{HEAD}{rows}{after}"));
}

#[test]
fn each_row_has_a_name_and_draws_of_its_own() {
    for (index, row) in SITUATIONS.iter().enumerate() {
        assert!(!row.name.is_empty() && !row.summary.is_empty(), "row {index} lacks its words");
        let is_taken = |other: &Situation| other.name == row.name || other.share.overlaps(&row.share);
        assert!(!SITUATIONS[..index].iter().any(is_taken), "`{}`", row.name);
    }
}
