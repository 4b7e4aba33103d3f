//! More keys expire at once than one slot removes. The scenario `store` checks all other cases against its model.

use crate::common::{Op, apply, single, snapshot};
use proptest::prelude::*;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Command, Condition, Expiry, Store};

fn at_millis(millis: i64) -> WallTime {
    WallTime(millis * 1_000_000)
}

fn set(store: &mut Store, key: &[u8], expiry: Expiry) {
    let command = Command::Set { key, value: b"1", condition: Condition::Always, return_old: false, expiry };
    store.execute(&command, &mut Vec::new());
}

/// Returns a store at time zero in which the keys `a` to `d` have expired, but wait for their removal behind others.
fn store_with_backlog() -> Store {
    let mut store = Store::new();
    store.advance(at_millis(-3));
    (0..1_100).for_each(|n| set(&mut store, format!("an earlier key {n}").as_bytes(), Expiry::After(1)));
    (b'a'..=b'd').for_each(|key| set(&mut store, &[key], Expiry::After(2)));
    store.advance(at_millis(0));
    assert_eq!(store.len(), 1_104 - 1_024);
    store
}

#[test]
fn expired_keys_are_removed_as_fast_as_transactions_add_new_ones() {
    let mut store = Store::new();
    for slot in 0..5 {
        store.advance(at_millis(slot));
        (0..3_000).for_each(|n| set(&mut store, format!("{slot}.{n}").as_bytes(), Expiry::After(1)));
        assert_eq!(store.len(), 3_000);
    }
    assert!(store.audit());
}

#[test]
fn a_restored_store_continues_to_remove_them() {
    let (store, mut restored) = (store_with_backlog(), Store::new());
    restored.restore(&snapshot(&store)).expect("a valid snapshot");
    assert_eq!(restored.digest(), store.digest());
    assert!(restored.is_outdated(at_millis(0), None));
    restored.advance(at_millis(1));
    assert!(restored.is_empty());
}

proptest! {
    #[test]
    fn commands_do_not_see_keys_that_wait_for_their_removal(ops in proptest::collection::vec(single(), 1..8)) {
        let (mut store, mut empty) = (store_with_backlog(), Store::new());
        for op in ops.iter().filter(|op| !matches!(op, Op::Count | Op::Revision)) {
            prop_assert_eq!(apply(&mut store, &op.encoded()), apply(&mut empty, &op.encoded()));
        }
        prop_assert!(store.audit());
    }
}
