//! Transactions: each is one command for the replicas, executed atomically, and not at all if the client received an
//! error.

use crate::harness::{Bench, service};
use allocation_counter::measure;
use proptest::prelude::*;
use seedfast_core::NodeId;
use seedfast_core::client::{Status, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::server::Limits;
use seedfast_kv::{Command, Condition, ExpireIf, Expiry, Store};
use std::cell::RefCell;
use std::rc::Rc;

fn bench() -> Bench {
    Bench::new(Limits::DEFAULT, 64)
}

#[test]
fn a_transaction_is_one_request_and_its_replies_are_one_array() {
    let mut bench = bench();
    let received =
        bench.pipeline(&["MULTI", "SET a 1", "INCR a", "PING", "RPUSH a x", "SETNX a 3", "GET a", "EXEC"]);
    let queued = r"+QUEUED\r\n".repeat(6);
    let wrong = r"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
    let replies = [r"*6\r\n+OK\r\n:2\r\n+PONG\r\n", wrong, r":0\r\n$1\r\n2\r\n"].concat();
    assert_eq!(received, [r"+OK\r\n", &queued, &replies].concat());
    assert_eq!(bench.seen.get(), 1);
    assert_eq!(bench.ask("GET a"), r"$1\r\n2\r\n");
}

#[test]
fn a_read_only_transaction_does_not_use_the_log() {
    let mut bench = bench();
    bench.send(&["MULTI", "GET a", "LLEN b", "EXEC"]);
    bench.turn();
    assert_eq!(bench.asked.iter().map(|asked| asked.verb).collect::<Vec<_>>(), [Verb::Query]);
    bench.settle();
    assert!(bench.received().ends_with(r"*2\r\n$-1\r\n:0\r\n"));
}

#[test]
fn a_refused_command_aborts_the_transaction() {
    let abort = r"-EXECABORT Transaction discarded because of previous errors.\r\n";
    for wrong in ["NONSENSE", "INCR", "KEYS", "CONFIG GET *", "SELECT 0"] {
        let mut bench = bench();
        let received = bench.pipeline(&["MULTI", "INCR n", wrong, "INCR n", "EXEC", "GET n"]);
        assert!(received.ends_with(&[r"+QUEUED\r\n", abort, r"$-1\r\n"].concat()), "{wrong}: {received}");
        assert_eq!(received.matches("-ERR").count(), 1, "{wrong}: {received}");
    }
}

#[test]
fn misuse_returns_the_errors_of_redis() {
    let mut bench = bench();
    assert_eq!(bench.ask("EXEC"), r"-ERR EXEC without MULTI\r\n");
    assert_eq!(bench.ask("DISCARD"), r"-ERR DISCARD without MULTI\r\n");
    assert_eq!(bench.ask("MULTI"), r"+OK\r\n");
    assert_eq!(bench.ask("MULTI"), r"-ERR MULTI calls can not be nested\r\n");
    assert_eq!(bench.ask("WATCH a"), r"-ERR WATCH inside MULTI is not allowed\r\n");
    assert_eq!(bench.ask("EXEC"), r"*0\r\n");
    assert_eq!(bench.pipeline(&["MULTI", "INCR n", "DISCARD", "GET n"]).matches("QUEUED").count(), 1);
    assert_eq!(bench.ask("GET n"), r"$-1\r\n");
    assert_eq!(bench.pipeline(&["MULTI", "UNWATCH", "EXEC"]), r"+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

#[test]
fn a_change_of_a_watched_key_on_any_connection_aborts_the_transaction() {
    let (service, store) = (service(Limits::DEFAULT), Rc::new(RefCell::new(Store::new())));
    // The store's revision passes 2^32 during the test.
    store.borrow_mut().set_revision((1 << 32) - 5);
    let connect = || Bench::with(service.clone(), Rc::clone(&store), 64);
    let (mut mine, mut other) = (connect(), connect());
    let changes = ["SET a 1", "INCR b", "RPUSH c x", "DEL a", "MSET x 1 b 5", "APPEND b 6", "GETDEL b"];
    for change in changes {
        assert_eq!(mine.ask("WATCH a b c"), r"+OK\r\n");
        other.ask(change);
        assert!(mine.pipeline(&["MULTI", "INCR n", "EXEC"]).ends_with(r"QUEUED\r\n*-1\r\n"), "{change}");
        // `EXEC` ends the watch.
        assert!(mine.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"*1\r\n+PONG\r\n"));
    }
    for harmless in ["SET d 1", "GET a", "DEL nothing", "SETNX c 1", "SET c x IFEQ y"] {
        mine.ask("WATCH a b c");
        other.ask(harmless);
        assert!(mine.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"*1\r\n+PONG\r\n"), "{harmless}");
    }
    for forget in ["UNWATCH", "RESET"] {
        mine.ask("WATCH a");
        mine.ask(forget);
        other.ask("SET a 2");
        assert!(mine.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"+PONG\r\n"), "{forget}");
    }
    assert_eq!(mine.ask("GET n"), r"$-1\r\n");
    // In RESP3 the null reply has its own type.
    mine.ask("HELLO 3");
    mine.ask("WATCH a");
    other.ask("SET a 3");
    assert!(mine.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"QUEUED\r\n_\r\n"));
}

#[test]
fn a_key_that_is_watched_again_keeps_its_first_revision_and_takes_no_space() {
    let limits = Limits { transaction: 100, ..Limits::DEFAULT };
    let mut bench = Bench::new(limits, 64);
    for _ in 0..100 {
        assert_eq!(bench.pipeline(&["WATCH lock lock", "GET lock"]), r"+OK\r\n$-1\r\n");
    }
    assert!(bench.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"*1\r\n+PONG\r\n"));
    for line in ["WATCH lock", "SET lock 1", "WATCH lock"] {
        assert_eq!(bench.ask(line), r"+OK\r\n");
    }
    assert!(bench.pipeline(&["MULTI", "PING", "EXEC"]).ends_with(r"QUEUED\r\n*-1\r\n"));
}

#[test]
fn commands_after_a_watch_wait_for_its_response() {
    let mut bench = bench();
    bench.send(&["WATCH a", "GET a", "MULTI", "SET a 1", "EXEC"]);
    bench.turn();
    assert_eq!(bench.asked.len(), 1, "a read could be answered from an earlier state than the watch");
    bench.settle();
    assert_eq!(bench.received(), r"+OK\r\n$-1\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

#[test]
fn a_watch_that_was_refused_discards_the_next_transaction() {
    let mut bench = bench();
    bench.fate = (Status::NotLeader, Some(NodeId(2)));
    assert!(bench.ask("WATCH a").starts_with("-MOVED"));
    bench.fate = (Status::Done, Some(NodeId(1)));
    let received = bench.pipeline(&["MULTI", "INCR n", "EXEC", "GET n"]);
    assert!(received.contains("-EXECABORT") && received.ends_with(r"$-1\r\n"), "{received}");
    assert!(bench.pipeline(&["MULTI", "INCR n", "EXEC"]).ends_with(r"*1\r\n:1\r\n"), "once");
    bench.ask("WATCH");
    assert!(bench.pipeline(&["MULTI", "INCR n", "EXEC"]).contains("-EXECABORT"));
}

#[test]
fn a_transaction_is_refused_as_soon_as_it_is_too_large() {
    let limits = Limits { transaction: 200, ..Limits::DEFAULT };
    // A transaction without commands has 9 bytes, a command 4 for its length, and this one 11 beside the value.
    for (length, fits) in [(200 - 24, true), (200 - 24 + 1, false)] {
        let mut bench = Bench::new(limits, 64);
        let set = format!("SET a {}", "v".repeat(length));
        let received = bench.pipeline(&["MULTI", &set, "EXEC", "EXISTS a"]);
        assert_eq!(received.ends_with(r"*1\r\n+OK\r\n:1\r\n"), fits, "{length}: {received}");
        assert_eq!(received.contains("-ERR the transaction is larger"), !fits, "{length}: {received}");
        assert_eq!(received.contains("-EXECABORT"), !fits, "{length}: {received}");
    }
    let mut bench = Bench::new(limits, 64);
    assert!(bench.ask(&format!("WATCH {}", "k".repeat(200))).starts_with("-ERR these are more watched keys"));
}

#[test]
fn a_large_command_in_a_transaction_leaves_no_memory_allocated() {
    let mut bench = bench();
    let delete = format!("DEL {}", "k".repeat(200_000));
    // The buffers of the test's own stream grow here.
    bench.ask(&delete);
    let left = measure(|| {
        for line in ["MULTI", delete.as_str(), "DISCARD"] {
            bench.ask(line);
        }
    });
    assert!(left.bytes_current < 100_000, "{} bytes", left.bytes_current);
}

#[test]
fn a_refused_command_that_affects_later_ones_ends_the_connection() {
    let refused = ["MULTI 1", "SELECT 1", "SUBSCRIBE news", "PSUBSCRIBE n*", "MONITOR", "CLIENT REPLY OFF"];
    for refused in refused.into_iter().chain(["CLIENT REPLY SKIP", "SWAPDB 0 1", "SYNC"]) {
        let mut bench = bench();
        let received = bench.pipeline(&["SET a 1", refused, "INCR n", "EXEC"]);
        assert!(received.starts_with(r"+OK\r\n-ERR"), "{refused}: {received}");
        assert_eq!(received.matches(r"\r\n").count(), 2, "{refused}: {received}");
        assert_eq!(bench.seen.get(), 1, "{refused}");
        assert!(bench.wire.0.borrow().closed);
    }
}

proptest! {
    /// Several clients increment one counter with `WATCH` as the manual of Redis shows, in any interleaving. The final
    /// value must equal the number of transactions that were reported as executed.
    #[test]
    fn optimistic_counters_are_exact(steps in proptest::collection::vec((0usize..3, any::<bool>()), 1..120)) {
        let (service, store) = (service(Limits::DEFAULT), Rc::default());
        let connect = |_| Bench::with(service.clone(), Rc::clone(&store), 64);
        let mut clients: Vec<(Bench, Option<i64>)> = (0..3).map(connect).map(|bench| (bench, None)).collect();
        let (mut added, mut other) = (0, connect(3));
        for (client, disturb) in steps {
            let (bench, read) = &mut clients[client];
            match read.take() {
                None => {
                    let received = bench.pipeline(&["WATCH n", "GET n"]);
                    let value = received.trim_end_matches(r"\r\n").rsplit(r"\n").next().unwrap_or_default();
                    *read = Some(value.parse().unwrap_or(0));
                }
                Some(value) => {
                    let set = format!("SET n {}", value + 1);
                    let received = bench.pipeline(&["MULTI", &set, "EXEC"]);
                    added += i64::from(received.ends_with(r"*1\r\n+OK\r\n"));
                }
            }
            if disturb {
                // The key changes, and changes back to the same value.
                other.pipeline(&["MULTI", "INCR n", "DECR n", "EXEC"]);
            }
        }
        prop_assert_eq!(clients[0].0.ask("INCRBY n 0"), format!(r":{added}\r\n"));
    }
}

/// I49.
#[test]
fn from_version_4_on_a_full_store_executes_all_of_a_transaction_or_nothing() {
    let outcome = |version, commands: &[&str]| {
        let mut store = Store::with_limits(seedfast_kv::Limits { total: 42, ..seedfast_kv::Limits::DEFAULT });
        store.set_version(version);
        let mut bench = Bench::with(service(Limits::DEFAULT), Rc::new(RefCell::new(store)), 64);
        bench.pipeline(&[&["MSET a 100 z 100", "MULTI"], commands].concat());
        let is_refused = bench.ask("EXEC").starts_with("-EXECABORT Transaction discarded because of: OOM");
        (is_refused, bench.ask("GET a"))
    };
    let (refused, executed) = ((true, r"$3\r\n100\r\n".to_owned()), (false, r"$2\r\n70\r\n".to_owned()));
    assert_eq!(outcome(3, &["DECRBY a 30", "INCRBY b 30"]), executed);
    assert_eq!(outcome(4, &["DECRBY a 30", "INCRBY b 30"]), refused);
    assert_eq!(outcome(4, &["DECRBY a 30", "INCRBY z 30"]), executed);
    assert_eq!(outcome(4, &["DECRBY a 30", "DELEX z IFEQ 100", "INCRBY b 30"]), executed);
    assert_eq!(outcome(4, &["DECRBY a 30", "DELEX z IFEQ 99", "INCRBY b 30"]), refused);
    assert_eq!(outcome(4, &["FLUSHALL", "MSET a 70 b 30"]), executed);
    assert_eq!(outcome(4, &["FLUSHALL", "MSET a 70 b 30", "SET c 1"]), refused);
}

#[test]
fn the_error_for_a_script_names_the_commands_for_locks() {
    for request in ["EVAL return 0", "evalsha 00 1 lock secret", "SCRIPT LOAD return"] {
        let reply = bench().ask(request);
        assert!(
            reply.starts_with("-ERR unknown command") && reply.contains("DELEX key IFEQ token"),
            "{reply}"
        );
    }
}

fn bench_of(version: u8, limits: seedfast_kv::Limits) -> (Bench, Rc<RefCell<Store>>) {
    let store = Rc::new(RefCell::new(Store::with_limits(limits)));
    store.borrow_mut().set_version(version);
    (Bench::with(service(Limits::DEFAULT), Rc::clone(&store), 64), store)
}

/// I49.
#[test]
fn from_version_4_on_no_limit_of_size_splits_a_transaction() {
    let limits = seedfast_kv::Limits { key: 4, value: 4, list: 9, reply: 7, ..seedfast_kv::Limits::DEFAULT };
    for write in ["RPUSH l x", "APPEND s x", "SET b 12345", "MSET b 12345", "INCR longer", "GETDEL s"] {
        for (version, left) in [(3, ":70"), (4, ":100")] {
            let (mut bench, _) = bench_of(version, limits);
            bench.pipeline(&[
                "MSET a 100 s full t full",
                "RPUSH l x",
                "MULTI",
                "GETDEL t",
                "DECRBY a 30",
                write,
            ]);
            assert_eq!(bench.ask("EXEC").starts_with("-EXECABORT"), version == 4, "{write}");
            assert!(bench.ask("INCRBY a 0").starts_with(left), "{write}");
        }
    }
}

#[test]
fn a_transaction_at_a_full_store_copies_no_value() {
    let (mut bench, _) = bench_of(4, seedfast_kv::Limits { total: 200_040, ..seedfast_kv::Limits::DEFAULT });
    let value = "v".repeat(100_000);
    assert_eq!(bench.pipeline(&[&format!("SET s {value}"), &format!("RPUSH l {value}")]), r"+OK\r\n:1\r\n");
    for (write, reply) in [("RPUSH l x", "-EXECABORT"), ("APPEND s x", "-EXECABORT"), ("DEL s l", "*1")] {
        bench.pipeline(&["MULTI", write]);
        let allocated = measure(|| assert!(bench.ask("EXEC").starts_with(reply), "{write}"));
        assert!(allocated.bytes_total < 50_000, "{write}: {} bytes", allocated.bytes_total);
    }
}

/// I38.
#[test]
fn a_store_below_version_4_refuses_later_commands_itself() {
    for version in 0..=4 {
        let (mut bench, store) = bench_of(version, seedfast_kv::Limits::DEFAULT);
        bench.pipeline(&["SET a 1", "DELEX a IFEQ 1", "MULTI", "DEL a", "DIGEST a", "EXEC"]);
        assert_eq!(store.borrow().len(), usize::from(version < 4), "version {version}");
    }
}

#[test]
fn extending_a_lock_needs_no_quota_and_the_reply_of_a_transaction_is_not_underestimated() {
    let (mut bench, store) = bench_of(4, seedfast_kv::Limits { reply: 300, ..seedfast_kv::Limits::DEFAULT });
    bench.pipeline(&["SET lock me PX 1000", "SET kept me", &format!("SET long {}", "v".repeat(300))]);
    let encoded = |command: Command<'_>| {
        let mut bytes = Vec::new();
        command.encode(&mut bytes);
        bytes
    };
    let expiry = Expiry::At(1 << 50);
    for (key, growth) in [(b"lock", 0), (b"kept", 8)] {
        let set = Command::Set {
            key,
            value: b"me",
            condition: Condition::IfEqual(b"me"),
            return_old: false,
            expiry,
        };
        for command in [set, Command::Expire { key, expiry, condition: ExpireIf::Always }] {
            assert_eq!(store.borrow().growth(&encoded(command)), Some(growth));
        }
    }
    let [get, take] = [Command::Get { key: b"long" }, Command::Take { key: b"long" }].map(encoded);
    let parts = [&get[..], &take[..]];
    let both = encoded(Command::Transaction { watched: parts[..0].into(), commands: parts[..].into() });
    assert_eq!(store.borrow().reply_size(&both), 600);
}
