//! Lists small crates with the real rustdoc, and checks which changes of them count as incompatible.

use super::compare::{Incompatibility, compare};
use super::crates::Crates;
use super::exceptions::Exceptions;
use super::items::RUSTDOC_FLAGS;
use super::listing::ItemListing;
use super::{file, json, scratch};
use crate::shell;
use std::collections::BTreeMap;

const RELEASED: &str = "
    pub mod shapes {
        #[derive(Clone)] pub struct Open { pub a: u8 }
        pub struct Closed { pub a: u8, b: u8 }
        pub enum Kind { One, Two { a: u8 } }
        #[non_exhaustive] pub enum Growing { One }
        pub trait Shape { fn area(&self) -> u8; fn name(&self) {} }
        impl Closed { pub const fn new(open: Open) -> Self { Closed { a: open.a, b: 0 } } }
        pub const ALL: [u8; 1] = [0];
        #[doc(hidden)] pub fn hidden(_: &[Kind]) {}
    }
    pub use shapes::Open;";

/// Lists the crate `outer`, which may use the crate `inner`.
fn listing(test: &str, inner: &str, outer: &str, release: &ItemListing) -> ItemListing {
    let directory = scratch(test).expect("there is a directory of builds");
    let mut documents = BTreeMap::new();
    for (name, source) in
        [("inner", inner), ("outer", outer)].into_iter().filter(|(_, source)| !source.is_empty())
    {
        shell::write(&directory.join(format!("{name}.rs")), source).expect("the directory is writable");
        let run = |program: &std::path::Path, flags: &str| {
            let mut command = shell::command(program);
            command.current_dir(&directory).arg(format!("{name}.rs")).args(flags.split(' '));
            command.args(["--edition=2024", "--crate-type=lib", "-L."]);
            command.args((name == "outer" && !inner.is_empty()).then_some("--extern=inner"));
            shell::text(&mut command).expect("the crate compiles");
        };
        if name == "inner" {
            run("rustc".as_ref(), "--emit=metadata");
        }
        run(&file("rustdoc"), RUSTDOC_FLAGS);
        let document = shell::read(&directory.join(format!("{name}.json"))).expect("rustdoc wrote it");
        documents.insert(name.to_owned(), json(&document, name).expect("rustdoc writes JSON"));
    }
    let roots: Vec<String> = documents.keys().cloned().collect();
    ItemListing::of(&Crates::new(documents), &roots, release)
}

fn released(test: &str) -> ItemListing {
    let listing = listing(test, "", RELEASED, &ItemListing::default());
    assert_eq!(ItemListing::parse(&listing.to_string()), listing);
    listing
}

#[test]
fn each_kind_of_break_is_found() {
    let release = released("breaks");
    let breaks = [
        ("pub use shapes::Open;", "", "outer::Open"),
        ("#[derive(Clone)]", "", "outer::Open"),
        ("Open { pub a: u8 }", "Open { pub a: u8, pub c: u8 }", "outer::Open::c"),
        ("Open { pub a: u8 }", "Open { pub a: u8, c: u8 }", "outer::Open"),
        ("b: u8 }", "b: *const u8 }", "outer::shapes::Closed::Send"),
        ("One, Two", "One, Three, Two", "outer::shapes::Kind::Three"),
        ("Two { a: u8 }", "Two { a: u8, b: u8 }", "outer::shapes::Kind::Two.b"),
        ("pub enum Kind", "#[non_exhaustive] pub enum Kind", "outer::shapes::Kind"),
        ("fn name(&self) {}", "fn name(&self);", "outer::shapes::Shape::name"),
        ("fn name(&self) {}", "fn name(&self) {} fn more(&self);", "outer::shapes::Shape::more"),
        ("trait Shape", "trait Shape: Send", "outer::shapes::Shape"),
        ("[u8; 1] = [0]", "[u8; 2] = [0, 1]", "outer::shapes::ALL"),
        ("const fn new", "fn new", "outer::shapes::Closed::new"),
        ("&[Kind]", "&mut [Kind]", "outer::shapes::hidden"),
    ];
    for (before, after, item) in breaks {
        let found = compare(&release, &listing("breaks", "", &RELEASED.replace(before, after), &release));
        assert!(found.iter().any(|found| found.item == item), "`{before}` to `{after}`: {found:?}");
    }
}

#[test]
fn additions_and_items_that_moved_or_were_renamed_behind_their_paths_are_compatible() {
    let release = released("moves");
    let inner = RELEASED
        .replace("Closed", "Sealed")
        .replace("Growing { One }", "Growing { One, Two }")
        .replace("b: u8 }", "b: u8, pub c: u8 }")
        .replace("b: 0", "b: 0, c: 0")
        .replace("-> u8;", "-> u8 { 0 } fn more(&self) {}")
        .replace("pub use shapes::Open;", "");
    let outer =
        "pub mod shapes { pub use inner::shapes::*; pub type Closed = Sealed; } pub use shapes::Open;";
    let found = compare(&release, &listing("moves", &inner, outer, &release));
    assert!(found.is_empty(), "{found:?}");
}

#[test]
fn private_modules_are_not_recorded_but_what_is_exported_from_them_is() {
    let inner = "#[doc(hidden)] pub mod __private { pub struct Plumbing; pub struct Exported; }";
    let outer = "
        pub use inner::{__private, __private::Exported};
        pub mod all { pub use inner::*; }
        pub mod deep { pub mod __private { pub fn plumbing() {} } }";
    let recorded = listing("private", inner, outer, &ItemListing::default());
    let paths = Vec::from_iter(recorded.0.keys());
    assert_eq!(paths, ["inner", "outer", "outer::Exported", "outer::all", "outer::deep"]);
    assert!(recorded.0["outer::Exported"].contains("struct"));
}

#[test]
fn only_growth_can_be_permitted_since_the_second_release_and_only_with_a_note() {
    let found = |item: &str, is_growth| Incompatibility { item: item.into(), is_growth, fact: String::new() };
    let mut exceptions = Exceptions::parse("0.1.0 a::Old::*\n0.1.1 a::Kind::Three").expect("it is valid");
    assert_eq!(exceptions.problems("").len(), 2);
    assert!(exceptions.permit(0, &found("a::Old::field", false)));
    assert!(!exceptions.permit(0, &found("a::Older", false)));
    assert!(!exceptions.permit(1, &found("a::Old::field", true)));
    assert!(!exceptions.permit(1, &found("a::Kind::Three", false)));
    assert!(!exceptions.permit(1, &found("a::Kind::Four", true)));
    assert!(exceptions.permit(1, &found("a::Kind::Three", true)));
    assert_eq!(
        exceptions.problems("`Old`\n`Kind`\n`Three`"),
        ["a::Kind::Three has no line in the upgrade notes"]
    );
    assert!(exceptions.problems("`Old`\n`Kind` has the variant `Three`").is_empty());
    assert!(Exceptions::parse("0.0.9 a::Old").is_err());
}
