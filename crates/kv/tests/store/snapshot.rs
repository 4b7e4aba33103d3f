//! Snapshots while commands are executed: they contain the state at one moment, whatever is applied meanwhile.

use crate::common::{Bytes, Op, apply, key, ops, snapshot, value};
use proptest::prelude::*;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_kv::snapshot::BESIDE;
use seedfast_kv::{Error, Limits, Reply, Store};

#[derive(Clone, Debug)]
enum Doing {
    Apply(Op),
    Chunk(usize),
}

/// Commands and chunks of any size, mixed. Some commands change many keys, so that changes occur before and after the
/// position of the snapshot.
fn doings() -> impl Strategy<Value = Vec<Doing>> {
    let wide = (any::<u8>(), value()).prop_map(|(key, value)| Op::set(vec![key % 32], value));
    let gone = any::<u8>().prop_map(|key| Op::Delete(vec![vec![key % 32]]));
    let one = prop_oneof![
        4 => crate::common::op().prop_map(Doing::Apply),
        4 => wide.prop_map(Doing::Apply),
        2 => gone.prop_map(Doing::Apply),
        4 => prop_oneof![1usize..12, 12usize..400, Just(4096)].prop_map(Doing::Chunk),
    ];
    proptest::collection::vec(one, 0..80)
}

fn many_keys() -> impl Strategy<Value = Vec<(Bytes, Bytes)>> {
    proptest::collection::vec((prop_oneof![key(), (0u8..32).prop_map(|key| vec![key])], value()), 0..24)
}

fn store(first: &[Op], pairs: &[(Bytes, Bytes)]) -> Store {
    let mut store = crate::common::store(first);
    for (key, value) in pairs {
        apply(&mut store, &Op::Append(key.clone(), value.clone()).encoded());
    }
    store
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn any_interleaving_of_commands_and_chunks_gives_the_state_at_the_freeze(
        before in ops(20), pairs in many_keys(), doings in doings()
    ) {
        let mut store = store(&before, &pairs);
        let (mut plain, frozen, digest) = (store.clone(), snapshot(&store), store.digest());
        store.freeze();
        let (mut bytes, mut ended) = (Vec::new(), false);
        for doing in &doings {
            match doing {
                Doing::Apply(op) => {
                    let command = op.encoded();
                    prop_assert_eq!(apply(&mut store, &command), apply(&mut plain, &command));
                }
                Doing::Chunk(most) if !ended => {
                    let had = bytes.len();
                    ended = store.chunk(*most, &mut bytes) == Chunk::Last;
                    prop_assert!(bytes.len() - had <= *most, "{} bytes of {}", bytes.len() - had, most);
                }
                Doing::Chunk(_) => {}
            }
        }
        while !ended {
            ended = store.chunk(100, &mut bytes) == Chunk::Last;
        }
        prop_assert_eq!(&bytes, &frozen);
        prop_assert_eq!(store.digest(), plain.digest());
        prop_assert!(store.audit());
        let mut copy = Store::new();
        prop_assert_eq!(copy.restore(&bytes), Ok(()));
        prop_assert_eq!(copy.digest(), digest);
        // Commands after a restore have the same results as without it.
        for doing in &doings {
            if let Doing::Apply(op) = doing {
                apply(&mut copy, &op.encoded());
            }
        }
        prop_assert_eq!(snapshot(&copy), snapshot(&plain));
    }

    #[test]
    fn a_restore_does_not_depend_on_how_the_bytes_are_cut(
        before in ops(20), pairs in many_keys(), cuts in proptest::collection::vec(1usize..200, 1..20)
    ) {
        let original = store(&before, &pairs);
        let bytes = snapshot(&original);
        let mut copy = store(&before[before.len() / 2..], &[]);
        let old = copy.digest();
        copy.restore_begin();
        let (mut rest, mut cuts) = (&bytes[..], cuts.iter().cycle());
        while !rest.is_empty() {
            let (now, later) = rest.split_at(rest.len().min(*cuts.next().expect("it is a cycle")));
            prop_assert_eq!(copy.restore_check(), Err(Malformed));
            prop_assert_eq!(copy.restore_chunk(now), Ok(()));
            prop_assert_eq!(copy.digest(), old, "the old state remains until the restore ends");
            rest = later;
        }
        prop_assert_eq!(copy.restore_check(), Ok(()));
        prop_assert_eq!(copy.digest(), old, "a check changes nothing");
        prop_assert_eq!(copy.restore_end(), Ok(()));
        prop_assert_eq!(snapshot(&copy), bytes);
        prop_assert!(copy.audit());
    }

    #[test]
    fn a_damaged_or_shortened_stream_is_refused_and_changes_nothing(
        before in ops(20),
        rubble in ops(10),
        at in any::<prop::sample::Index>(),
        flip in 1u8..,
        size in 1usize..300,
        dropped in any::<bool>(),
    ) {
        let mut bytes = snapshot(&store(&before, &[]));
        let at = at.index(bytes.len());
        if dropped {
            bytes.truncate(at);
        } else {
            bytes[at] ^= flip;
        }
        let mut target = store(&rubble, &[]);
        let old = (target.digest(), snapshot(&target));
        target.restore_begin();
        let taken = bytes.chunks(size).try_for_each(|chunk| target.restore_chunk(chunk));
        prop_assert_eq!(taken.and_then(|()| target.restore_end()), Err(Malformed));
        prop_assert_eq!((target.digest(), snapshot(&target)), old);
        prop_assert_eq!(target.restore_end(), Err(Malformed), "the restore is over");
    }

    #[test]
    fn an_abandoned_snapshot_does_not_affect_the_store(before in ops(20), after in ops(20), most in 1usize..300) {
        let mut store = store(&before, &[]);
        let mut plain = store.clone();
        store.freeze();
        store.chunk(most, &mut Vec::new());
        store.thaw();
        for op in &after {
            prop_assert_eq!(apply(&mut store, &op.encoded()), apply(&mut plain, &op.encoded()));
        }
        prop_assert_eq!(snapshot(&store), snapshot(&plain));
    }
}

proptest! {
    /// A device with room for [`Limits::total`] and [`BESIDE`] can store every state that a store accepts, whatever its
    /// entries are.
    #[test]
    fn a_full_store_fits_on_a_device_for_its_limit(
        key in 1usize..12, value in 0usize..20, list in any::<bool>(), total in 200usize..40_000, removed in 0u32..3000
    ) {
        let mut store = Store::with_limits(Limits { total, ..Limits::DEFAULT });
        for number in 0..removed {
            let key = number.to_le_bytes().to_vec();
            apply(&mut store, &Op::Append(key.clone(), Vec::new()).encoded());
            apply(&mut store, &Op::Delete(vec![key]).encoded());
        }
        for number in 0u64.. {
            let key = number.to_le_bytes().into_iter().cycle().take(key.max(3)).collect();
            let value = vec![b'v'; value];
            let op = match list {
                true => Op::PushRight(key, vec![value.clone(), value]),
                false => Op::set(key, value),
            };
            if Reply::decode(&apply(&mut store, &op.encoded())) == Ok(Reply::Error(Error::Full)) {
                break;
            }
        }
        let length = snapshot(&store).len();
        prop_assert!(length <= total + BESIDE, "{length} bytes where {total} are the limit");
        prop_assert!(length > total - 100, "the limit is used: {length} of {total}");
    }
}

#[test]
fn a_chunk_skips_a_bounded_number_of_new_keys() {
    let mut store = Store::new();
    store.freeze();
    for number in 0..10_000u32 {
        let op = Op::set(number.to_le_bytes().to_vec(), Vec::new());
        apply(&mut store, &op.encoded());
    }
    let (mut bytes, mut chunks) = (Vec::new(), 1);
    while store.chunk(160, &mut bytes) == Chunk::More {
        chunks += 1;
    }
    assert!(chunks > 900, "10,000 new keys were skipped in {chunks} chunks of 160 bytes");
    assert_eq!(Store::new().restore(&bytes), Ok(()));
}

#[test]
fn a_list_that_is_pushed_to_between_its_chunks_keeps_its_frozen_form() {
    let push = |element: &[u8]| Op::PushRight(b"list".to_vec(), vec![element.to_vec()]).encoded();
    let mut store = Store::new();
    for number in 0..100u32 {
        apply(&mut store, &push(&number.to_le_bytes()));
    }
    let frozen = snapshot(&store);
    store.freeze();
    let mut bytes = Vec::new();
    while store.chunk(7, &mut bytes) == Chunk::More {
        apply(&mut store, &push(b"later"));
    }
    assert_eq!(bytes, frozen);
}

/// The limit of a legacy store does not count the fields of an entry, so they have to stay as small as they were.
#[test]
fn a_migrated_store_has_no_larger_snapshot_and_is_restored_from_single_bytes() {
    let (mut store, set) =
        (Store::legacy(Limits::DEFAULT), |key: u32| Op::set(key.to_le_bytes().to_vec(), vec![7; 200]));
    (0..300).for_each(|key| drop(apply(&mut store, &set(key).encoded())));
    let (bytes, legacy) = (store.bytes(), snapshot(&store));
    assert_eq!((bytes, legacy[0], legacy.len()), (300 * 204, 2, 17 + 300 * 213));
    store.migrate();
    store.set_revision(1 << 34);
    (0..300).for_each(|key| drop(apply(&mut store, &set(key).encoded())));
    let migrated = snapshot(&store);
    assert_eq!((store.bytes(), migrated[0], migrated.len()), (bytes, 5, 29 + 300 * 213));
    for encoded in [legacy, migrated] {
        let mut restored = Store::new();
        restored.restore_begin();
        encoded.chunks(1).for_each(|byte| restored.restore_chunk(byte).expect("it is valid"));
        restored.restore_end().expect("it is complete");
        assert!(restored.audit() && restored.bytes() == bytes && snapshot(&restored) == encoded);
    }
}

#[test]
fn a_command_that_the_first_release_lacked_migrates_its_store() {
    let (mut store, mut command) = (Store::legacy(Limits::DEFAULT), Vec::new());
    let (condition, expiry) = (seedfast_kv::Condition::Always, seedfast_kv::Expiry::After(1_000));
    seedfast_kv::Command::Set { key: b"k", value: b"v", condition, return_old: false, expiry }
        .encode(&mut command);
    apply(&mut store, &command);
    let (bytes, mut restored) = (snapshot(&store), Store::new());
    restored.restore(&bytes).expect("it is valid");
    assert_eq!((bytes[0], restored.volatile(), restored.digest()), (6, 1, store.digest()));
}
