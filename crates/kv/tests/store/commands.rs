//! The replies and the limits of the store. `scenarios/src/judging/oracles/model/tests.rs` compares it with a model.

use crate::common::{Op, When, apply, op, ops};
use proptest::prelude::*;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Error, Limits, Reply, Store};

fn decoded(reply: &[u8]) -> Reply<'_> {
    Reply::decode(reply).expect("a valid reply")
}

#[track_caller]
fn check(store: &mut Store, op: Op, expected: Reply<'_>) {
    assert_eq!(decoded(&apply(store, &op.encoded())), expected, "{op:?}");
}

fn b(text: &str) -> Vec<u8> {
    text.into()
}

proptest! {
    #[test]
    fn a_query_outside_the_log_has_the_same_reply_and_a_command_is_refused(
        ops in ops(20), last in op()
    ) {
        let mut store = crate::common::store(&ops);
        let (digest, mut asked) = (store.digest(), Vec::new());
        store.query(&last.encoded(), &mut asked);
        prop_assert_eq!(store.digest(), digest);
        if last.with(|command| command.is_read_only()) {
            prop_assert_eq!(asked, apply(&mut store, &last.encoded()));
        } else {
            prop_assert_eq!(decoded(&asked), Reply::Error(Error::NotAQuery));
        }
    }

    #[test]
    fn transactions_never_exceed_the_limits_of_store_and_replies(
        ops in ops(60), reply in 0usize..3000, total in 0usize..5000
    ) {
        let limits = Limits { reply, total, ..Limits::DEFAULT };
        let mut store = Store::with_limits(limits);
        for op in &ops {
            let estimate = store.reply_size(&op.encoded());
            let replied = apply(&mut store, &op.encoded());
            prop_assert!(store.bytes() <= total);
            if let Op::Transaction(_, parts) = op {
                // A reply has a few bytes in addition to the stored ones.
                prop_assert!(replied.len() <= reply + 20 * (parts.len() + 1), "{} bytes", replied.len());
            } else if let Reply::Bytes(bytes) = decoded(&replied)
                && !matches!(op, Op::Type(_))
            {
                let exact = bytes.len().min(reply);
                prop_assert!(estimate == exact || estimate == 0 && exact <= 256, "{estimate} for {exact}");
            }
        }
        prop_assert!(store.audit());
    }
}

#[test]
fn the_estimate_for_a_transaction_includes_what_it_writes_before_it_reads() {
    let (key, value) = (b"a".to_vec(), vec![b'v'; 100_000]);
    let write = Op::Set(key.clone(), value, When::Always, false);
    let reads = [vec![Op::Get(key.clone()); 20], vec![Op::MultiGet(vec![key; 20])]].concat();
    let mut store = Store::new();
    let late = Op::Transaction(Vec::new(), [&reads[..], std::slice::from_ref(&write)].concat()).encoded();
    assert!(store.reply_size(&late) < 1000, "nothing is stored yet");
    let early = Op::Transaction(Vec::new(), [&[write], &reads[..]].concat()).encoded();
    let estimate = store.reply_size(&early);
    let replied = apply(&mut store, &early).len();
    assert!(replied > 4_000_000 && estimate.abs_diff(replied) < 1000, "{estimate} for {replied}");
}

#[test]
fn a_transaction_whose_replies_reach_their_limit_still_executes_its_writes() {
    let mut store = Store::with_limits(Limits { reply: 100, ..Limits::DEFAULT });
    let (key, value) = (b"a".to_vec(), vec![b'v'; 80]);
    apply(&mut store, &Op::Set(key.clone(), value.clone(), When::Always, false).encoded());
    let get = Op::Get(key.clone());
    let ops = vec![get.clone(), get, Op::IncrementBy(b"n".to_vec(), 1), Op::Delete(vec![key])];
    let too_large = Reply::Error(Error::TooLarge);
    let expected = vec![Reply::Bytes(&value), too_large, Reply::Integer(1), Reply::Integer(1)];
    check(&mut store, Op::Transaction(Vec::new(), ops), Reply::Several(expected));
}

/// Each line is a command from the manual of Redis.
#[test]
fn edge_cases_match_redis() {
    let store = &mut Store::new();

    check(store, Op::IncrementBy(b("n"), i64::MAX), Reply::Integer(i64::MAX));
    check(store, Op::IncrementBy(b("n"), 1), Reply::Error(Error::Overflow));
    check(store, Op::Get(b("n")), Reply::Bytes(b"9223372036854775807"));
    check(store, Op::Append(b("n"), b("0")), Reply::Integer(20));
    check(store, Op::IncrementBy(b("n"), 0), Reply::Error(Error::NotAnInteger));

    check(store, Op::PushRight(b("l"), vec![b("x"), b("y"), b("z")]), Reply::Integer(3));
    check(store, Op::ListRange(b("l"), -2, -1), Reply::List(vec![Some(b"y"), Some(b"z")]));
    check(store, Op::Get(b("l")), Reply::Error(Error::WrongType));
    check(store, Op::Append(b("l"), b("x")), Reply::Error(Error::WrongType));
    check(store, Op::Set(b("l"), b("v"), When::Always, true), Reply::Error(Error::WrongType));
    check(store, Op::Set(b("l"), b("v"), When::IfAbsent, false), Reply::NotSwapped);
    check(
        store,
        Op::MultiGet(vec![b("l"), b("no"), b("n")]),
        Reply::List(vec![None, None, Some(b"92233720368547758070")]),
    );
    check(store, Op::Set(b("l"), b("v"), When::Always, false), Reply::Ok); // A plain set replaces a list.
    check(store, Op::PushRight(b("l"), vec![b("x")]), Reply::Error(Error::WrongType));

    check(store, Op::Set(b("l"), b("w"), When::IfEqual(b("u")), true), Reply::Bytes(b"v"));
    check(store, Op::Set(b("l"), b("w"), When::IfEqual(b("v")), false), Reply::Ok);
    check(store, Op::Set(b("no"), b("w"), When::IfEqual(b("")), false), Reply::NotSwapped);
    check(store, Op::Delete(vec![b("l"), b("l"), b("no")]), Reply::Integer(1));
    check(store, Op::Exists(vec![b("n"), b("n"), b("l")]), Reply::Integer(2));
    // Of a key that is named twice, the last value stands.
    check(store, Op::MultiSet(vec![(b("k"), b("1")), (b("k"), b("2"))]), Reply::Ok);
    check(store, Op::Get(b("k")), Reply::Bytes(b"2"));
}

#[test]
fn a_transaction_depends_on_watched_keys_and_on_nothing_else() {
    let store = &mut Store::new();
    let watch = |revision, key| Op::Transaction(vec![(revision, b(key))], vec![Op::Get(b(key))]);

    check(store, Op::set("a", "1"), Reply::Ok);
    let Reply::Integer(revision) = decoded(&apply(store, &Op::Revision.encoded())) else {
        panic!("a number")
    };
    let revision = revision as u64;
    check(store, Op::set("b", "1"), Reply::Ok);
    check(store, watch(revision, "a"), Reply::Several(vec![Reply::Bytes(b"1")]));
    // The key was changed and changed back: a client that read it in between must be aborted.
    check(store, Op::set("a", "2"), Reply::Ok);
    check(store, Op::set("a", "1"), Reply::Ok);
    check(store, watch(revision, "a"), Reply::Aborted);
    // The same holds for a key that was created and removed again.
    let revision = revision + 3;
    check(store, watch(revision, "c"), Reply::Several(vec![Reply::Nil]));
    check(store, Op::set("c", "1"), Reply::Ok);
    check(store, watch(revision, "c"), Reply::Aborted);
    check(store, Op::Delete(vec![b("c")]), Reply::Integer(1));
    check(store, watch(revision, "c"), Reply::Aborted);
    // A refused command does not prevent the execution of the others.
    let wrong = Op::IncrementBy(b("b"), i64::MAX);
    check(
        store,
        Op::Transaction(vec![], vec![Op::set("a", "3"), wrong, Op::Get(b("a"))]),
        Reply::Several(vec![Reply::Ok, Reply::Error(Error::Overflow), Reply::Bytes(b"3")]),
    );
    check(store, Op::Transaction(vec![], vec![]), Reply::Several(vec![]));
}
