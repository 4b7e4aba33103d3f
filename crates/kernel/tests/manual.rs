//! Compares the manual with the tables of calls. As a unit test, this would have every handler compiled a second time.
#![cfg(has_model)]

#[test]
fn the_manual_lists_what_the_tables_declare() {
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/simulating/calls.md")]
        .assert_eq(&seedfast_kernel::kernel::page_of_calls());
}
