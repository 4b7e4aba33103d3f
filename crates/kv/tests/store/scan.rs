//! The guarantee of `SCAN`, the bounds of `SCAN` and `KEYS`, and what a flush means for watches and snapshots.

use crate::common::{Bytes, Op, apply, snapshot};
use proptest::prelude::*;
use seedfast_core::WallTime;
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_kv::limits::{KEYS_EXAMINED, PAGE_BYTES};
use seedfast_kv::{Command, Error, ExpireIf, Expiry, Limits, Reply, ScanCursor, Store};
use std::collections::BTreeSet;

fn encoded(command: &Command<'_>) -> Bytes {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

fn run(store: &mut Store, command: &Command<'_>) -> Bytes {
    apply(store, &encoded(command))
}

fn filled(limits: Limits, keys: impl IntoIterator<Item = String>) -> Store {
    let mut store = Store::with_limits(limits);
    keys.into_iter().for_each(|key| _ = run(&mut store, &Command::set(key.as_bytes(), b"v")));
    store
}

fn numbered(count: usize) -> Store {
    filled(Limits::DEFAULT, (0..count).map(|number| number.to_string()))
}

fn scan(cursor: u64, count: u32, pattern: &[u8]) -> Command<'_> {
    Command::Scan { cursor: ScanCursor::new(cursor), count, pattern, kind: None }
}

fn list(store: &Store, query: &Command<'_>) -> Result<Vec<String>, Error> {
    let mut reply = Vec::new();
    store.query(&encoded(query), &mut reply);
    match Reply::decode(&reply).expect("a reply") {
        Reply::List(items) => {
            Ok(items.iter().flatten().map(|item| item.escape_ascii().to_string()).collect())
        }
        Reply::Error(error) => Err(error),
        other => panic!("{other:?}"),
    }
}

/// Returns the next cursor and the keys of a page.
fn page(store: &Store, query: &Command<'_>) -> (u64, Vec<String>) {
    let mut items = list(store, query).expect("a page");
    (items.remove(0).parse().expect("a cursor"), items)
}

/// Returns the pages of a whole iteration.
fn pages(store: &Store, pattern: &[u8]) -> Vec<Vec<String>> {
    let (mut cursor, mut pages) = (0, Vec::new());
    while cursor != 0 || pages.is_empty() {
        let (next, keys) = page(store, &scan(cursor, u32::MAX, pattern));
        cursor = next;
        pages.push(keys);
    }
    pages
}

/// What happens between two calls of an iteration.
#[derive(Clone, Debug)]
enum Between {
    Insert(std::ops::Range<u32>),
    Remove(std::ops::Range<u32>),
    Restore,
}

fn between() -> impl Strategy<Value = Between> {
    let range = || (0..600_u32, 0..150_u32).prop_map(|(start, length)| start..start + length);
    prop_oneof![range().prop_map(Between::Insert), range().prop_map(Between::Remove), Just(Between::Restore)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_key_that_exists_throughout_an_iteration_is_returned_once(
        initial in 0..300_usize, count in 1..40_u32, changes in prop::collection::vec(between(), 0..16)
    ) {
        let mut store = numbered(initial);
        let mut present: BTreeSet<String> = (0..initial).map(|number| number.to_string()).collect();
        let (mut lasting, mut returned) = (present.clone(), BTreeSet::new());
        let (mut cursor, mut changes) = (0, changes.into_iter());
        loop {
            let (next, keys) = page(&store, &scan(cursor, count, b"*"));
            prop_assert!(keys.len() <= count as usize && next < 1 << 53 && (next == 0 || next > cursor));
            for key in keys {
                prop_assert!(present.contains(&key) && returned.insert(key));
            }
            cursor = next;
            match changes.next() {
                _ if cursor == 0 => break,
                Some(Between::Insert(numbers)) => for key in numbers.map(|number| number.to_string()) {
                    run(&mut store, &Command::set(key.as_bytes(), b"w"));
                    present.insert(key);
                },
                Some(Between::Remove(numbers)) => for key in numbers.map(|number| number.to_string()) {
                    run(&mut store, &Command::Take { key: key.as_bytes() });
                    present.remove(&key);
                    lasting.remove(&key);
                },
                Some(Between::Restore) => {
                    let bytes = snapshot(&store);
                    store = Store::new();
                    store.restore(&bytes).expect("its own snapshot");
                }
                None => {}
            }
        }
        prop_assert!(lasting.is_subset(&returned));
    }

    #[test]
    fn a_snapshot_is_that_of_the_freeze_whenever_flushes_follow(
        before in crate::common::ops(30), after in prop::collection::vec((crate::common::ops(4), any::<bool>(), 1..60_usize), 1..8)
    ) {
        let mut store = crate::common::store(&before);
        let (expected, mut unfrozen, mut written) = (snapshot(&store), store.clone(), Vec::new());
        store.freeze();
        let mut last = Chunk::More;
        for (ops, flushes, most) in after {
            for command in ops.iter().map(Op::encoded).chain(flushes.then(|| encoded(&Command::Flush))) {
                prop_assert_eq!(apply(&mut store, &command), apply(&mut unfrozen, &command));
            }
            last = if last == Chunk::More { store.chunk(most, &mut written) } else { last };
        }
        while last == Chunk::More {
            last = store.chunk(100, &mut written);
        }
        prop_assert_eq!(written, expected);
        let mut restored = Store::new();
        prop_assert!(store.audit() && restored.restore(&snapshot(&store)).is_ok());
        prop_assert_eq!(restored.digest(), unfrozen.digest());
    }
}

#[test]
fn expired_keys_are_not_listed_while_their_entries_remain() {
    let mut store = numbered(3_000);
    for key in (1..3_000).map(|number| number.to_string()) {
        let expire =
            Command::Expire { key: key.as_bytes(), expiry: Expiry::At(5), condition: ExpireIf::Always };
        run(&mut store, &expire);
    }
    let (later, keys) = (WallTime(5_000_000), Command::Keys { pattern: b"*" });
    for query in [keys, scan(0, 1, b"*")].iter().map(encoded) {
        assert!(store.is_outdated(later, Some(&query)) && !store.is_outdated(WallTime(0), Some(&query)));
    }
    store.advance(later);
    assert!(store.len() > 1_000);
    assert_eq!(list(&store, &keys), Ok(vec!["0".into()]));
    assert_eq!(pages(&store, b"*").concat(), ["0"]);
}

#[test]
fn a_scan_returns_in_pages_what_is_too_large_for_one_reply() {
    for (reply, length, count) in [(1_000, 20, 300), (Limits::DEFAULT.reply, 4_000, 300)] {
        let store =
            filled(Limits { reply, ..Limits::DEFAULT }, (0..count).map(|key| format!("{key:0length$}")));
        let keys = Command::Keys { pattern: b"*" };
        assert_eq!(list(&store, &keys).err(), (reply == 1_000).then_some(Error::TooLarge));
        assert_eq!(store.reply_size(&encoded(&keys)), reply.min(count * (5 + length)));
        let pages = pages(&store, b"*");
        assert!(pages.iter().all(|page| page.len() * (5 + length) <= reply.min(PAGE_BYTES + 5 + length)));
        assert_eq!(pages.concat().iter().collect::<BTreeSet<_>>().len(), count);
    }
}

#[test]
fn an_expensive_pattern_shortens_pages_and_is_refused_at_the_limit() {
    let store = filled(Limits::DEFAULT, (0..3).map(|key| format!("{key:04000}")));
    let class = |length| format!("*[{}]x", "a".repeat(length)).into_bytes();
    assert_eq!(pages(&store, &class(1_100)).len(), 3);
    assert_eq!(list(&store, &scan(0, 10, &class(17_000))), Err(Error::TooLarge));
}

#[test]
fn the_commands_of_a_transaction_share_the_limit_of_keys() {
    let (mut store, keys) = (numbered(4_096), encoded(&Command::Keys { pattern: b"" }));
    let parts = vec![keys.as_slice(); KEYS_EXAMINED / 4_096 + 1];
    let transaction =
        Command::Transaction { watched: [].as_slice().into(), commands: parts.as_slice().into() };
    let mut expected = vec![Reply::List(Vec::new()); parts.len() - 1];
    expected.push(Reply::Error(Error::TooLarge));
    assert_eq!(Reply::decode(&run(&mut store, &transaction)), Ok(Reply::Several(expected)));
}

#[test]
fn a_flush_empties_a_full_store_and_aborts_the_watches_of_its_keys() {
    let keys = || (0..9_000).map(|number| number.to_string());
    let mut store = filled(Limits { total: 190_000, ..Limits::DEFAULT }, keys());
    let count = store.len();
    assert_eq!(
        Reply::decode(&run(&mut store, &Command::set(b"further", b"v"))),
        Ok(Reply::Error(Error::Full))
    );
    assert_eq!(Reply::decode(&run(&mut store, &Command::Flush)), Ok(Reply::Ok));
    assert!(store.is_empty() && store.bytes() == 0 && store.audit());
    for key in keys().take(count) {
        let watching = Op::Transaction(vec![(count as u64, key.into())], Vec::new());
        assert_eq!(Reply::decode(&apply(&mut store, &watching.encoded())), Ok(Reply::Aborted));
    }
    assert_eq!(Reply::decode(&run(&mut store, &Command::set(b"further", b"v"))), Ok(Reply::Ok));
}
