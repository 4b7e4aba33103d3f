//! The store returns the same replies as a naive model of Redis, command by command.

mod common;

use common::{Bytes, Op, When, apply, op, ops, single};
use proptest::prelude::*;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Error, Limits, Reply, Store};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq)]
enum Held {
    Text(Bytes),
    List(Vec<Bytes>),
}

/// A reply that owns its bytes.
#[derive(Clone, Debug, PartialEq)]
enum Answer {
    Nil,
    Ok,
    Integer(i64),
    Bytes(Bytes),
    List(Vec<Option<Bytes>>),
    NotSwapped,
    Error(Error),
    Several(Vec<Answer>),
    Aborted,
}

#[derive(Clone, Debug, Default)]
struct Model {
    held: BTreeMap<Bytes, Held>,
    /// Number of changes, and the number of the last change of each key that ever existed.
    changes: u64,
    changed: BTreeMap<Bytes, u64>,
}

/// The store distinguishes removed keys only by their groups.
fn group(key: &[u8]) -> u64 {
    seedfast_core::checksum::xxh3_64(key) % 1024
}

impl Model {
    fn put(&mut self, key: Bytes, held: Held) {
        self.changes += 1;
        self.changed.insert(key.clone(), self.changes);
        self.held.insert(key, held);
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        let there = self.held.remove(key).is_some();
        if there {
            self.changes += 1;
            self.changed.insert(key.clone(), self.changes);
        }
        there
    }

    fn last_change(&self, key: &Bytes) -> u64 {
        if self.held.contains_key(key) {
            return self.changed[key];
        }
        let gone = self.changed.iter().filter(|(other, _)| !self.held.contains_key(*other));
        gone.filter(|(other, _)| group(other) == group(key)).map(|(_, change)| *change).max().unwrap_or(0)
    }

    fn text(&self, key: &Bytes) -> Result<Option<Bytes>, Answer> {
        match self.held.get(key) {
            None => Ok(None),
            Some(Held::Text(text)) => Ok(Some(text.clone())),
            Some(Held::List(_)) => Err(Answer::Error(Error::WrongType)),
        }
    }

    fn list(&self, key: &Bytes) -> Result<Vec<Bytes>, Answer> {
        match self.held.get(key) {
            None => Ok(Vec::new()),
            Some(Held::List(list)) => Ok(list.clone()),
            Some(Held::Text(_)) => Err(Answer::Error(Error::WrongType)),
        }
    }

    fn run(&mut self, op: &Op) -> Answer {
        self.try_run(op).unwrap_or_else(|error| error)
    }

    fn try_run(&mut self, op: &Op) -> Result<Answer, Answer> {
        let count = |number: usize| Ok(Answer::Integer(number as i64));
        let bytes = |text: Option<Bytes>| text.map_or(Answer::Nil, Answer::Bytes);
        match op.clone() {
            Op::Get(key) => Ok(bytes(self.text(&key)?)),
            Op::Set(key, value, when, return_old) => {
                let there = self.held.contains_key(&key);
                let holds = match when {
                    When::Always => true,
                    When::IfAbsent => !there,
                    When::IfPresent => there,
                    When::IfEqual(old) => self.text(&key)? == Some(old),
                };
                let old = if return_old { Some(self.text(&key)?) } else { None };
                if holds {
                    self.put(key, Held::Text(value));
                }
                Ok(match (old, holds) {
                    (Some(old), _) => bytes(old),
                    (None, true) => Answer::Ok,
                    (None, false) => Answer::NotSwapped,
                })
            }
            Op::Delete(keys) => count(keys.iter().filter(|key| self.remove(key)).count()),
            Op::Exists(keys) => count(keys.iter().filter(|key| self.held.contains_key(*key)).count()),
            Op::IncrementBy(key, by) => {
                let text = self.text(&key)?.unwrap_or_else(|| b"0".to_vec());
                let wrong = Answer::Error(Error::NotAnInteger);
                let number: i64 = String::from_utf8(text.clone())
                    .ok()
                    .and_then(|text| text.parse().ok())
                    .ok_or(wrong.clone())?;
                if number.to_string().into_bytes() != text {
                    return Err(wrong);
                }
                let sum = number.checked_add(by).ok_or(Answer::Error(Error::Overflow))?;
                self.put(key, Held::Text(sum.to_string().into_bytes()));
                Ok(Answer::Integer(sum))
            }
            Op::Append(key, suffix) => {
                let text = [self.text(&key)?.unwrap_or_default(), suffix].concat();
                let length = text.len();
                self.put(key, Held::Text(text));
                count(length)
            }
            Op::StringLength(key) => count(self.text(&key)?.unwrap_or_default().len()),
            Op::PushRight(key, elements) => {
                let list = [self.list(&key)?, elements].concat();
                let length = list.len();
                self.put(key, Held::List(list));
                count(length)
            }
            Op::ListRange(key, start, stop) => {
                let list = self.list(&key)?;
                let length = list.len() as i128;
                let absolute = |index: i64| i128::from(index) + if index < 0 { length } else { 0 };
                let within =
                    |index: &(usize, Bytes)| (absolute(start)..=absolute(stop)).contains(&(index.0 as i128));
                let chosen = list.into_iter().enumerate().filter(within);
                Ok(Answer::List(chosen.map(|(_, element)| Some(element)).collect()))
            }
            Op::ListLength(key) => count(self.list(&key)?.len()),
            Op::MultiGet(keys) => {
                Ok(Answer::List(keys.iter().map(|key| self.text(key).ok().flatten()).collect()))
            }
            Op::MultiSet(pairs) => {
                pairs.into_iter().for_each(|(key, value)| self.put(key, Held::Text(value)));
                Ok(Answer::Ok)
            }
            Op::Count => count(self.held.len()),
            Op::Take(key) => {
                let text = self.text(&key)?;
                self.remove(&key);
                Ok(bytes(text))
            }
            Op::Type(key) => Ok(Answer::Bytes(match self.held.get(&key) {
                None => b"none".to_vec(),
                Some(Held::Text(_)) => b"string".to_vec(),
                Some(Held::List(_)) => b"list".to_vec(),
            })),
            Op::Revision => Ok(Answer::Integer(self.changes as i64)),
            Op::Transaction(watched, ops) => {
                if watched.iter().any(|(revision, key)| self.last_change(key) > *revision) {
                    return Ok(Answer::Aborted);
                }
                Ok(Answer::Several(ops.iter().map(|op| self.run(op)).collect()))
            }
        }
    }
}

fn answer(reply: &[u8]) -> Answer {
    owned(Reply::decode(reply).expect("a valid reply"))
}

fn owned(reply: Reply<'_>) -> Answer {
    match reply {
        Reply::Nil => Answer::Nil,
        Reply::Ok => Answer::Ok,
        Reply::Integer(number) => Answer::Integer(number),
        Reply::Bytes(bytes) => Answer::Bytes(bytes.to_vec()),
        Reply::List(items) => Answer::List(items.into_iter().map(|item| item.map(<[u8]>::to_vec)).collect()),
        Reply::NotSwapped => Answer::NotSwapped,
        Reply::Error(error) => Answer::Error(error),
        Reply::Several(replies) => Answer::Several(replies.into_iter().map(owned).collect()),
        Reply::Aborted => Answer::Aborted,
    }
}

proptest! {
    #[test]
    fn every_reply_equals_that_of_the_model(ops in ops(60)) {
        let (mut store, mut model) = (Store::new(), Model::default());
        for op in &ops {
            let digest = store.digest();
            let expected = model.run(op);
            let got = answer(&apply(&mut store, &op.encoded()));
            prop_assert_eq!(&got, &expected, "{:?}", op);
            if matches!(expected, Answer::Error(_) | Answer::NotSwapped | Answer::Aborted) {
                prop_assert_eq!(store.digest(), digest, "a refused command changes nothing: {:?}", op);
            }
            prop_assert_eq!(store.len(), model.held.len());
        }
    }

    #[test]
    fn a_query_outside_the_log_has_the_same_reply_and_a_command_is_refused(
        ops in ops(20), last in op()
    ) {
        let mut store = common::store(&ops);
        let (digest, mut asked) = (store.digest(), Vec::new());
        store.query(&last.encoded(), &mut asked);
        prop_assert_eq!(store.digest(), digest);
        if last.with(|command| command.is_read_only()) {
            prop_assert_eq!(asked, apply(&mut store, &last.encoded()));
        } else {
            prop_assert_eq!(answer(&asked), Answer::Error(Error::NotAQuery));
        }
    }

    #[test]
    fn a_store_never_exceeds_its_limits(
        ops in proptest::collection::vec(single(), 0..60), value in 0usize..2100, list in 0usize..100, total in 0usize..5000
    ) {
        let limits = Limits { key: 4, value, list, reply: 50, total };
        let (mut store, mut model) = (Store::with_limits(limits), Model::default());
        for op in &ops {
            let digest = store.digest();
            let reply = apply(&mut store, &op.encoded());
            prop_assert!(store.bytes() <= total);
            match answer(&reply) {
                Answer::Error(Error::TooLarge | Error::Full) => prop_assert_eq!(store.digest(), digest),
                got => prop_assert_eq!(got, model.run(op), "{:?}", op),
            }
        }
        prop_assert!(store.audit());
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
            } else if let Answer::Bytes(bytes) = answer(&replied)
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
    let replies = answer(&apply(&mut store, &Op::Transaction(Vec::new(), ops).encoded()));
    let too_large = Answer::Error(Error::TooLarge);
    let expected = vec![Answer::Bytes(value), too_large, Answer::Integer(1), Answer::Integer(1)];
    assert_eq!(replies, Answer::Several(expected));
}

/// Each line is a command from the manual of Redis.
#[test]
fn edge_cases_match_redis() {
    let mut store = Store::new();
    let mut run = |op: Op| answer(&apply(&mut store, &op.encoded()));
    let b = |text: &str| text.as_bytes().to_vec();

    assert_eq!(run(Op::IncrementBy(b("n"), i64::MAX)), Answer::Integer(i64::MAX));
    assert_eq!(run(Op::IncrementBy(b("n"), 1)), Answer::Error(Error::Overflow));
    assert_eq!(run(Op::Get(b("n"))), Answer::Bytes(b("9223372036854775807")));
    assert_eq!(run(Op::Append(b("n"), b("0"))), Answer::Integer(20));
    assert_eq!(run(Op::IncrementBy(b("n"), 0)), Answer::Error(Error::NotAnInteger));

    assert_eq!(run(Op::PushRight(b("l"), vec![b("x"), b("y"), b("z")])), Answer::Integer(3));
    assert_eq!(run(Op::ListRange(b("l"), -2, -1)), Answer::List(vec![Some(b("y")), Some(b("z"))]));
    assert_eq!(run(Op::Get(b("l"))), Answer::Error(Error::WrongType));
    assert_eq!(run(Op::Append(b("l"), b("x"))), Answer::Error(Error::WrongType));
    assert_eq!(run(Op::Set(b("l"), b("v"), When::Always, true)), Answer::Error(Error::WrongType));
    assert_eq!(run(Op::Set(b("l"), b("v"), When::IfAbsent, false)), Answer::NotSwapped);
    assert_eq!(
        run(Op::MultiGet(vec![b("l"), b("no"), b("n")])),
        Answer::List(vec![None, None, Some(b("92233720368547758070"))])
    );
    assert_eq!(run(Op::Set(b("l"), b("v"), When::Always, false)), Answer::Ok, "a plain set replaces a list");
    assert_eq!(run(Op::PushRight(b("l"), vec![b("x")])), Answer::Error(Error::WrongType));

    assert_eq!(run(Op::Set(b("l"), b("w"), When::IfEqual(b("u")), true)), Answer::Bytes(b("v")));
    assert_eq!(run(Op::Set(b("l"), b("w"), When::IfEqual(b("v")), false)), Answer::Ok);
    assert_eq!(run(Op::Set(b("no"), b("w"), When::IfEqual(b("")), false)), Answer::NotSwapped);
    assert_eq!(run(Op::Delete(vec![b("l"), b("l"), b("no")])), Answer::Integer(1));
    assert_eq!(run(Op::Exists(vec![b("n"), b("n"), b("l")])), Answer::Integer(2));
    assert_eq!(
        run(Op::MultiSet(vec![(b("k"), b("1")), (b("k"), b("2"))])),
        Answer::Ok,
        "of a key named twice the last one stands"
    );
    assert_eq!(run(Op::Get(b("k"))), Answer::Bytes(b("2")));
}

#[test]
fn a_transaction_depends_on_watched_keys_and_on_nothing_else() {
    let mut store = Store::new();
    let mut run = |op: Op| answer(&apply(&mut store, &op.encoded()));
    let b = |text: &str| text.as_bytes().to_vec();
    let watch = |revision, key| Op::Transaction(vec![(revision, b(key))], vec![Op::Get(b(key))]);

    run(Op::set("a", "1"));
    let Answer::Integer(revision) = run(Op::Revision) else { panic!("a number") };
    let revision = revision as u64;
    run(Op::set("b", "1"));
    assert_eq!(run(watch(revision, "a")), Answer::Several(vec![Answer::Bytes(b("1"))]));
    // The key was changed and changed back: a client that read it in between must be aborted.
    run(Op::set("a", "2"));
    run(Op::set("a", "1"));
    assert_eq!(run(watch(revision, "a")), Answer::Aborted);
    // The same holds for a key that was created and removed again.
    let revision = revision + 3;
    assert_eq!(run(watch(revision, "c")), Answer::Several(vec![Answer::Nil]));
    run(Op::set("c", "1"));
    assert_eq!(run(watch(revision, "c")), Answer::Aborted);
    run(Op::Delete(vec![b("c")]));
    assert_eq!(run(watch(revision, "c")), Answer::Aborted);
    // A refused command does not prevent the execution of the others.
    let wrong = Op::IncrementBy(b("b"), i64::MAX);
    assert_eq!(
        run(Op::Transaction(vec![], vec![Op::set("a", "3"), wrong, Op::Get(b("a"))])),
        Answer::Several(vec![Answer::Ok, Answer::Error(Error::Overflow), Answer::Bytes(b("3"))])
    );
    assert_eq!(run(Op::Transaction(vec![], vec![])), Answer::Several(vec![]));
}
