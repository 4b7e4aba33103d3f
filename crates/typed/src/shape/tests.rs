//! Shapes of ordinary and of awkward types, and the changes that they allow.
#![expect(dead_code, reason = "the types are only traced")]

use super::TypeShapes;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU8;
use std::time::Duration;

fn shape<T: DeserializeOwned>() -> TypeShapes {
    let shapes = TypeShapes::default().with::<T>("records");
    assert_eq!(shapes.to_string().parse(), Ok(shapes.clone()));
    shapes
}

fn change<Old: DeserializeOwned, New: DeserializeOwned>() -> Result<Option<String>, String> {
    shape::<New>().compare(&shape::<Old>())
}

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Deserialize)] $item)* };
}

types! {
    enum Ledger<T = u64> { Fee(T), Deposit(T) }
    enum Shifted { Deposit(u64) }
    enum Appended { Fee(u64), Deposit { amount: u64 }, Interest }
    enum Diverged { Fee(u64), Deposit(u64), Bonus }
    enum Renamed { #[serde(alias = "Fee")] Toll(u64), Deposit(u64) }
    struct Move { from: u8, to: u8 }
    struct Swapped { to: u8, from: u8 }
    struct Longer { from: u8, to: u8, #[serde(default)] memo: String }
    struct Confirmed { #[serde(alias = "from")] source: u8, to: u8 }
    struct Term(u64);
    struct Index(u64);
    struct Vote { index: Index, term: Term }
    enum Tree { Pair(Box<Tree>, Box<Tree>), Leaf(BTreeMap<NonZeroU8, Duration>), #[serde(rename = "a: b")] Odd }
    #[serde(from = "String")]
    struct Picky;
    struct Holder<T> { first: Picky, second: T }
    #[serde(transparent)]
    struct Endless(Vec<(Endless, Endless)>);
}

impl From<String> for Picky {
    fn from(_: String) -> Self {
        panic!("no sample will do")
    }
}

#[test]
fn the_text_of_a_shape_is_pinned() {
    let text = "\
records: enum
  Pair: struct
    (Tree): recursive 1
    (Tree): recursive 1
  Leaf: list
    (): struct
      (): u8
      (Duration): struct
        secs: u64
        nanos: u32
  a\\u{3a}\\u{20}b: struct
";
    assert_eq!(shape::<Tree>().to_string(), text);
    assert_eq!(format!("\u{feff}# note\n\n{text}").replace('\n', " \r\n").parse(), Ok(shape::<Tree>()));
    for broken in ["records", "records: u", "  Pair: struct", "records: enum\n\tPair: struct"] {
        assert!(broken.parse::<TypeShapes>().is_err(), "{broken}");
    }
}

#[test]
fn a_change_that_could_be_misread_is_named() {
    type Deep<T> = (SocketAddr, Result<u8, u8>, Result<String, Vec<Option<Holder<T>>>>);
    for (found, expected) in [
        (change::<Ledger, Shifted>(), "variant 0 of `records` is `Deposit` here and `Fee` there"),
        (change::<Ledger, Ledger<i64>>(), "`records.Fee` is i64 here and u64 there"),
        (change::<(Term, Index), Vote>(), "field 0 of `records` is `index` here and `(Term)` there"),
        (change::<u8, u16>(), "`records` is u16 here and u8 there"),
        (change::<Move, Swapped>(), "field 0 of `records` is `to` here and `from` there"),
        (change::<Move, Longer>(), "`records` has the field `memo` only here"),
        (change::<[u8; 3], [u8; 2]>(), "`records` has the field 2 only there"),
        (
            change::<(Term, Index), (Index, Term)>(),
            "field 0 of `records` is `(Index)` here and `(Term)` there",
        ),
        (
            change::<Deep<Appended>, Deep<Diverged>>(),
            "variant 2 of `records.Err.second` is `Bonus` here and `Interest` there",
        ),
    ] {
        assert_eq!(found, Err(expected.to_owned()));
    }
}

#[test]
fn harmless_changes_pass() {
    let changes = [
        change::<Ledger, Appended>(),
        change::<Ledger, Renamed>(),
        change::<Renamed, Ledger>(),
        change::<Move, Confirmed>(),
        change::<(u8, u8), Move>(),
        change::<(u32, u64), (Term, Index)>(),
        change::<Vec<(u8, String)>, BTreeMap<u8, String>>(),
        change::<(), Tree>(),
    ];
    assert!(changes.iter().all(|change| *change == Ok(None)), "{changes:?}");
}

#[test]
fn a_rollback_keeps_the_shape_of_the_newer_build() {
    assert_eq!(
        change::<Appended, Ledger>(),
        Ok(Some("`records` has the variant `Interest` only there".into()))
    );
    let stored = shape::<Ledger>().succeeding(&shape::<Appended>());
    assert!(shape::<Diverged>().compare(&stored).is_err());
    assert_eq!(shape::<Appended>().succeeding(&stored), shape::<Appended>());
}

#[test]
fn what_cannot_be_traced_is_reported_and_the_rest_is_compared() {
    assert_eq!(shape::<Holder<(Picky, u8)>>().untraceable().as_deref(), Some("records.second"));
    assert!(shape::<Endless>().untraceable().is_some());
    assert_eq!(change::<(u8, Picky, u8), (u8, String, u8)>(), Ok(None));
    assert!(change::<(u8, Picky, u8), (i8, Picky, u8)>().is_err());
}
