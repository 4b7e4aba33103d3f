//! The digest is updated incrementally with every change, and depends only on the state.

use crate::common::{Op, apply, ops, snapshot, store};
use proptest::prelude::*;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::Store;

fn push(key: &str, elements: &[&str]) -> Op {
    Op::PushRight(key.into(), elements.iter().map(|element| element.as_bytes().to_vec()).collect())
}

proptest! {
    #[test]
    fn the_digest_equals_a_full_recomputation(ops in ops(60)) {
        let mut store = Store::new();
        for op in &ops {
            apply(&mut store, &op.encoded());
            prop_assert!(store.audit(), "after {:?}", op);
        }
    }

    #[test]
    fn equal_states_have_equal_digests_and_different_states_different_ones(
        left in ops(12), right in ops(12)
    ) {
        let (left, right) = (store(&left), store(&right));
        prop_assert_eq!(snapshot(&left) == snapshot(&right), left.digest() == right.digest());
    }
}

#[test]
fn similar_states_have_different_digests() {
    let states = [
        vec![],
        vec![Op::set("a", "")],
        vec![Op::set("", "a")],
        vec![Op::set("a", "b")],
        vec![Op::set("b", "a")],
        vec![Op::set("ab", "")],
        vec![push("a", &["b"])],
        vec![push("a", &[""])],
        vec![push("a", &["b", "c"])],
        vec![push("a", &["c", "b"])],
        vec![push("a", &["bc"])],
        vec![push("a", &["bc", ""])],
        vec![push("a", &["", "bc"])],
        vec![push("b", &["b"])],
        vec![Op::set("a", "1"), Op::set("b", "2")],
        vec![Op::set("a", "2"), Op::set("b", "1")],
        vec![Op::set("a", "1"), Op::set("b", "1")],
        vec![Op::set("a", "2"), Op::set("b", "2")],
        vec![push("a", &["1"]), push("b", &["2"])],
        vec![push("a", &["2"]), push("b", &["1"])],
        vec![push("a", &["1"]), Op::set("b", "1")],
        vec![Op::set("a", "1"), push("b", &["1"])],
    ];
    let digests: Vec<u64> = states.iter().map(|ops| store(ops).digest()).collect();
    for (index, digest) in digests.iter().enumerate() {
        assert!(!digests[..index].contains(digest), "{:?} has the digest of an earlier state", states[index]);
    }
}

/// Replicas of two builds and two machines compare digests: these must never change by accident.
#[test]
fn digests_are_pinned() {
    let states = [
        vec![],
        vec![Op::set("key", "value")],
        vec![push("key", &["one", "two"]), Op::set("key2", "block".repeat(1000))],
        vec![Op::set("key", "value"), Op::Delete(vec![b"key".to_vec()])],
    ];
    let digests = states.map(|ops| format!("{:#018x}", store(&ops).digest()));
    assert_eq!(
        digests,
        ["0x8d9fc0cedd3edd12", "0x9b4abf745986f81f", "0x8389443a2f1e5a43", "0x507a9379fbc57107"]
    );
}
