//! The store returns the same replies as the model, command by command.

#[path = "../../../../../crates/kv/tests/store/common.rs"]
mod generators;

use super::*;
use generators::{Op, apply, ops, single};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Limits, Reply, Store};

/// Returns the revision at which the store considers a key last changed. It distinguishes removed keys only by 1,024
/// groups of their hashes, which the model permits but does not require.
fn last_change(model: &StoreModel, key: &[u8]) -> u64 {
    if model.values.contains_key(key) {
        return model.changed[key];
    }
    let group = model.removals.iter().filter(|(other, _)| xxh3_64(other) % 1024 == xxh3_64(key) % 1024);
    group.map(|(_, change)| *change).max().unwrap_or(0)
}

/// Executes a command in both, compares the replies, and returns the store's.
fn compare(store: &mut Store, model: &mut StoreModel, op: &Op) -> Vec<u8> {
    let (command, digest) = (op.encoded(), store.digest());
    // The model shares the decoder with the store, so the decoder is checked against the command itself.
    op.with(|expected| assert_eq!(Command::decode(&command).as_ref(), Ok(expected)));
    let aborts = matches!(op, Op::Transaction(watched, _)
        if watched.iter().any(|(since, key)| last_change(model, key) > *since));
    let reply = apply(store, &command);
    assert_eq!(model.execute(&command, &reply), Ok(()), "the reply to {op:?} was {reply:?}");
    let (decoded, mut again) = (Reply::decode(&reply).expect("a valid reply"), Vec::new());
    decoded.encode(&mut again);
    assert_eq!(again, reply, "{decoded:?}");
    assert_eq!(decoded == Reply::Aborted, aborts, "{op:?}");
    if matches!(decoded, Reply::Error(_) | Reply::NotSwapped | Reply::Aborted) {
        assert_eq!(store.digest(), digest, "a refused command changes nothing: {op:?}");
    }
    assert_eq!(store.len(), model.values.len());
    reply
}

proptest! {
    #[test]
    fn every_reply_equals_that_of_the_model(ops in ops(60)) {
        let (mut store, mut model) = (Store::new(), StoreModel::default());
        for op in &ops {
            let reply = compare(&mut store, &mut model, op);
            // The model accepts any refusal for size, but these commands are far below the default limits.
            let replies = parts(&reply).unwrap_or_else(|| vec![&reply]);
            prop_assert!(!replies.iter().any(|reply| REFUSED.contains(reply)), "{:?}", op);
        }
    }

    #[test]
    fn a_store_never_exceeds_its_limits(
        ops in proptest::collection::vec(single(), 0..60), value in 0usize..2100, list in 0usize..100, total in 0usize..5000
    ) {
        let limits = Limits { key: 4, value, list, reply: 50, total };
        let (mut store, mut model) = (Store::with_limits(limits), StoreModel::default());
        for op in &ops {
            compare(&mut store, &mut model, op);
            prop_assert!(store.bytes() <= total);
        }
        prop_assert!(store.audit());
    }
}

#[test]
fn property_tests_are_seeded() {
    assert_ne!(ProptestConfig::default().rng_seed, RngSeed::Random, "see .cargo/config.toml");
}

#[test]
fn a_removal_aborts_the_watch_of_an_absent_key_in_its_group_also_if_the_removed_key_exists_again() {
    let (mut store, mut model) = (Store::new(), StoreModel::default());
    let key = b"a".to_vec();
    for op in [Op::Append(key.clone(), b"0".to_vec()), Op::Delete(vec![key.clone()]), Op::IncrementBy(key, 0)]
    {
        compare(&mut store, &mut model, &op);
    }
    let watch = Op::Transaction(vec![(0, vec![19, 203, 53, 48, 231])], Vec::new());
    assert_eq!(Reply::decode(&compare(&mut store, &mut model, &watch)), Ok(Reply::Aborted));
}

#[test]
fn the_store_and_the_model_agree_on_any_commands() {
    let scope = crate::client::commands::CommandScope {
        prefix: "k",
        keys: 12,
        longest: 300,
        large_percent: 5,
        wild: true,
    };
    let (mut random, mut store, mut model) = (Random::new(&[7; 32]), Store::new(), StoreModel::default());
    for fresh in 0..20_000 {
        let command = scope.draw(&mut random, fresh).payload;
        let mut reply = Vec::new();
        store.apply(WallTime(0), &command, &mut reply);
        let result = model.execute(&command, &reply);
        assert_eq!(result, Ok(()), "the reply to {:?} was {reply:?}", Command::decode(&command));
        assert_eq!(model.bytes(), store.bytes());
    }
}

#[test]
fn a_wrong_reply_is_detected() {
    let encoded = |command: Command<'_>| {
        let mut bytes = Vec::new();
        command.encode(&mut bytes);
        bytes
    };
    let mut model = StoreModel::default();
    let set = encoded(Command::set(b"a", b"1"));
    assert_eq!(model.execute(&set, NOT_SWAPPED), Err(OK.to_vec()));
    let get = encoded(Command::Get { key: b"a" });
    assert_eq!(model.execute(&get, NIL), Err(text(b"1")));
    assert_eq!(model.execute(&get, REFUSED[0]), Ok(()));
}
