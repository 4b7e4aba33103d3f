//! Bytes that are not a valid command, reply or snapshot are refused with an error, without a panic and without a
//! change of the state.

use crate::common::{Op, apply, op, ops, snapshot, store};
use proptest::prelude::*;
use seedfast_core::codec::{Malformed, Write};
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Command, Error, Limits, Reply, Store};

/// Applies `bytes` and checks that they are refused and that the state is unchanged.
fn refused(store: &mut Store, bytes: &[u8]) {
    let before = (store.digest(), snapshot(store));
    let reply = apply(store, bytes);
    assert_eq!(Reply::decode(&reply), Ok(Reply::Error(Error::Malformed)));
    let mut answer = Vec::new();
    store.query(bytes, &mut answer);
    assert_eq!(answer, reply);
    assert_eq!((store.digest(), snapshot(store)), before);
}

proptest! {
    #[test]
    fn a_decoded_command_equals_the_encoded_one(op in op()) {
        let bytes = op.encoded();
        op.with(|command| assert_eq!(Command::decode(&bytes).as_ref(), Ok(command)));
    }

    #[test]
    fn no_prefix_and_no_extension_of_a_command_is_a_command(ops in ops(8), op in op(), more in any::<u8>()) {
        let (mut store, mut bytes) = (store(&ops), op.encoded());
        for end in (0..bytes.len()).rev().take(40).chain(0..bytes.len().min(40)) {
            refused(&mut store, &bytes[..end]);
        }
        bytes.push(more);
        refused(&mut store, &bytes);
    }

    #[test]
    fn random_bytes_are_a_command_only_in_canonical_encoding(
        mut bytes in proptest::collection::vec(any::<u8>(), 0..40), verb in 0u8..24
    ) {
        if let Some(first) = bytes.first_mut() {
            *first = verb;
        }
        let mut store = store(&[]);
        match Command::decode(&bytes) {
            Err(Malformed) => refused(&mut store, &bytes),
            Ok(command) => {
                let mut again = Vec::new();
                command.encode(&mut again);
                prop_assert_eq!(&again, &bytes);
                apply(&mut store, &bytes);
                prop_assert!(store.audit());
            }
        }
    }

    #[test]
    fn a_damaged_command_is_refused_or_is_another_command(
        ops in ops(8), op in op(), at in any::<prop::sample::Index>(), flip in 1u8..
    ) {
        let (mut store, mut bytes) = (store(&ops), op.encoded());
        *at.get_mut(&mut bytes) ^= flip;
        if Command::decode(&bytes).is_err() {
            refused(&mut store, &bytes);
        } else {
            apply(&mut store, &bytes);
            prop_assert!(store.audit());
        }
    }

    #[test]
    fn random_bytes_as_a_reply_never_panic(
        mut bytes in proptest::collection::vec(any::<u8>(), 0..40), tag in 0u8..10
    ) {
        if let Some(first) = bytes.first_mut() {
            *first = tag;
        }
        if let Ok(reply) = Reply::decode(&bytes) {
            let mut again = Vec::new();
            reply.encode(&mut again);
            prop_assert_eq!(again, bytes);
        }
    }

    #[test]
    fn a_snapshot_restores_the_state_and_is_canonical(ops in ops(40), previous in ops(10)) {
        let original = store(&ops);
        let bytes = snapshot(&original);
        let mut copy = store(&previous);
        prop_assert_eq!(copy.restore(&bytes), Ok(()));
        prop_assert_eq!((copy.digest(), copy.bytes()), (original.digest(), original.bytes()));
        prop_assert_eq!(snapshot(&copy), bytes);
        prop_assert!(copy.audit());
    }

    #[test]
    fn a_damaged_snapshot_is_refused_and_changes_nothing(
        ops in ops(20), previous in ops(10), at in any::<prop::sample::Index>(), flip in 1u8..
    ) {
        let whole = snapshot(&store(&ops));
        let mut target = store(&previous);
        let before = (target.digest(), snapshot(&target));
        let mut damaged = whole.clone();
        *at.get_mut(&mut damaged) ^= flip;
        prop_assert_eq!(target.restore(&damaged), Err(Malformed));
        prop_assert_eq!(target.restore(&whole[..at.index(whole.len())]), Err(Malformed));
        prop_assert_eq!(target.restore(&[&whole[..], &[0]].concat()), Err(Malformed));
        prop_assert_eq!((target.digest(), snapshot(&target)), before);
    }
}

#[test]
fn commands_with_lists_of_arguments_need_at_least_one() {
    let mut store = store(&[]);
    for verb in [3, 4, 11, 12] {
        refused(&mut store, &[verb, 0, 0, 0, 0]);
    }
    refused(&mut store, &[8, 0, 0, 0, 0, 0, 0, 0, 0]);
    // A multi-set of a key without a value.
    refused(&mut store, &[12, 1, 0, 0, 0, 1, 0, 0, 0, b'k']);
    // A transaction within a transaction, one with invalid bytes, and a watched key without its revision.
    let transaction = |watched: &[&[u8]], commands: &[&[u8]]| {
        let mut bytes = vec![17];
        for blocks in [watched, commands] {
            bytes.u32(blocks.len() as u32);
            blocks.iter().for_each(|block| bytes.block(block));
        }
        bytes
    };
    let empty = transaction(&[], &[]);
    assert!(Command::decode(&empty).is_ok());
    refused(&mut store, &transaction(&[], &[&[13], &empty]));
    refused(&mut store, &transaction(&[], &[&[13], &[99]]));
    refused(&mut store, &transaction(&[&[0; 7]], &[&[13]]));
    assert!(Command::decode(&transaction(&[&[0; 8]], &[&[13]])).is_ok());
    // A set with an undefined flag.
    refused(&mut store, &[2, 32, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn a_count_that_the_bytes_cannot_hold_reserves_no_memory() {
    let mut reply = vec![4];
    reply.u32(u32::MAX);
    assert_eq!(Reply::decode(&reply), Err(Malformed));
    let mut snapshot = head(u64::MAX, 0);
    snapshot.u8(0);
    snapshot.u64(0);
    snapshot.u32(u32::MAX);
    let mut store = Store::new();
    store.restore_begin();
    assert_eq!(store.restore_chunk(&snapshot), Err(Malformed), "a length of 4 GiB is refused at once");
    let mut command = vec![3];
    command.u32(u32::MAX);
    refused(&mut Store::new(), &command);
}

/// Returns the bytes before the entries of a snapshot without removals.
fn head(entries: u64, revision: u64) -> Vec<u8> {
    let mut bytes = vec![3];
    bytes.u64(entries);
    bytes.u64(revision);
    bytes.u32(0);
    bytes
}

#[test]
fn a_snapshot_that_is_not_sorted_or_beyond_the_limits_is_refused() {
    let build = |keys: &[&[u8]], revisions: &[u64]| {
        let mut bytes = head(keys.len() as u64, 2);
        for (key, revision) in keys.iter().zip(revisions) {
            bytes.u8(0);
            bytes.u64(*revision);
            bytes.block(key);
            bytes.block(b"value");
        }
        // The digest of b, set first, and a.
        bytes.u64(store(&[Op::set("b", "value"), Op::set("a", "value")]).digest());
        bytes
    };
    // The order of hashes puts b before a.
    let whole = build(&[b"b", b"a"], &[1, 2]);
    assert_eq!(Store::new().restore(&whole), Ok(()));
    assert_eq!(Store::new().restore(&build(&[b"a", b"b"], &[2, 1])), Err(Malformed));
    assert_eq!(Store::new().restore(&build(&[b"a", b"a"], &[1, 2])), Err(Malformed));
    assert_eq!(Store::new().restore(&build(&[b"b", b"a"], &[1, 3])), Err(Malformed), "a later revision");
    assert_eq!(Store::new().restore(&build(&[b"b", b"a"], &[2, 1])), Err(Malformed), "another digest");
    let entries = 2 * (17 + 1 + 5);
    for (limits, expected) in [
        (Limits { key: 0, ..Limits::DEFAULT }, Err(Malformed)),
        (Limits { value: 4, ..Limits::DEFAULT }, Err(Malformed)),
        (Limits { total: entries - 1, ..Limits::DEFAULT }, Err(Malformed)),
        (Limits { total: entries, ..Limits::DEFAULT }, Ok(())),
    ] {
        assert_eq!(Store::with_limits(limits).restore(&whole), expected);
    }
    // An empty list: type 1, key "a", no element.
    let mut bytes = head(1, 1);
    bytes.u8(1);
    bytes.u64(1);
    bytes.block(b"a");
    bytes.u32(0);
    bytes.u64(0);
    assert_eq!(Store::new().restore(&bytes), Err(Malformed));
    // More groups of removed keys than there are.
    let mut bytes = head(0, 1);
    bytes.truncate(17);
    bytes.u32(1025);
    let mut store = Store::new();
    store.restore_begin();
    assert_eq!(store.restore_chunk(&bytes), Err(Malformed));
}
