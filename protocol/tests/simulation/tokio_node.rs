//! Async code on a `TokioNode`: its clock, its tasks, its log, and what it refuses.

#[path = "../program/adder.rs"]
mod adder;

use crate::commands::command;
use crate::{violation_of, violations};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{PeerEvent, TokioHandle, TokioNode, TokioProcess};
use serde::{Serialize, de::DeserializeOwned};
use std::cell::Cell;
use std::error::Error;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(crate) type TestFuture = Pin<Box<dyn Future<Output = Result<(), Box<dyn Error>>>>>;

/// Runs a test's function, and notes its end.
pub(crate) struct AsyncCase<M: Serialize + DeserializeOwned + Debug + Send + 'static = u64> {
    pub(crate) body: fn(TokioHandle<Self>) -> TestFuture,
    pub(crate) is_done: Cell<bool>,
}

impl<M: Serialize + DeserializeOwned + Debug + Send> TokioProcess for AsyncCase<M> {
    type Message = M;
    type Request = ();
    type Response = ();

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        (self.body)(node).await?;
        self.is_done.set(true);
        Ok(())
    }
}

type AsyncCases = Protocol<NoClients<TokioNode<AsyncCase>>>;

pub(crate) fn cases(body: fn(TokioHandle<AsyncCase>) -> TestFuture) -> AsyncCases {
    let node = move |_: &NodeConfig| TokioNode::new(AsyncCase { body, is_done: false.into() }).tick(TICK);
    Protocol::without_clients("cases", 2, node).converges("done", |nodes: &[&TokioNode<AsyncCase>]| {
        nodes.iter().all(|node| node.state().is_done.get())
    })
}

/// Creates a protocol whose nodes run the block.
macro_rules! running {
    (|$node:pat_param| $body:block) => {
        cases(|$node| {
            Box::pin(async move {
                $body;
                Ok(())
            })
        })
    };
}
pub(crate) use running;

const TICK: Duration = Duration::from_millis(50);

#[track_caller]
pub(crate) fn assert_holds(protocol: AsyncCases, seeds: u64) {
    let violation = violations(&protocol, seeds).next();
    assert_eq!(violation.map(|violation| violation.what), None);
}

#[test]
fn the_clock_of_tokio_is_that_of_the_node_under_all_faults() {
    let protocol = running!(|node| {
        let origins = (Instant::now(), node.now().monotonic);
        // A runtime that parks would move its clock to this timer.
        tokio::spawn(sleep(Duration::from_secs(3600)));
        for _ in 0..20 {
            let before = Instant::now();
            sleep(Duration::from_millis(70)).await;
            assert!(before.elapsed() >= Duration::from_millis(70));
            assert_eq!(origins.0.elapsed(), node.now().monotonic.since(origins.1).into());
        }
    });
    assert_holds(protocol.safe_with_any_timing(), 30);
}

#[test]
fn a_timer_is_at_most_one_tick_late_and_ready_tasks_run_in_the_same_turn() {
    let protocol = running!(|node| {
        let began = Instant::now();
        let chain = async move {
            sleep(Duration::from_millis(120)).await;
            let woken = node.now();
            for _ in 0..100 {
                tokio::spawn(tokio::task::yield_now()).await.unwrap();
            }
            assert_eq!(node.now(), woken);
        };
        tokio::task::spawn_local(async { tokio::spawn(chain).await.unwrap() }).await?;
        assert!(began.elapsed() < Duration::from_millis(120) + TICK, "{:?}", began.elapsed());
    });
    assert_holds(protocol.faults(&[]).full_stack_percent(0), 3);
}

#[test]
fn a_task_that_yields_in_a_loop_does_not_stop_time() {
    let protocol = running!(|_| {
        let is_due = Arc::new(AtomicBool::new(false));
        let flag = is_due.clone();
        let waiter = tokio::spawn(async move {
            while !flag.load(Relaxed) {
                tokio::task::yield_now().await;
            }
        });
        sleep(2 * TICK).await;
        is_due.store(true, Relaxed);
        waiter.await?;
    });
    assert_holds(protocol.faults(&[]), 2);
}

#[test]
fn a_crash_drops_all_tasks_and_their_destructors_have_no_effect() {
    static ALIVE: AtomicI64 = AtomicI64::new(0);
    static RESTARTS: AtomicI64 = AtomicI64::new(0);
    struct TaskGuard(TokioHandle<AsyncCase>);
    impl Drop for TaskGuard {
        fn drop(&mut self) {
            ALIVE.fetch_sub(1, Relaxed);
            self.0.log("a destructor has an effect");
            tokio::spawn(async { unreachable!() });
            panic!("in a destructor");
        }
    }
    let protocol = running!(|node| {
        RESTARTS.fetch_add((node.incarnation().0 > 1).into(), Relaxed);
        let guarded = || {
            ALIVE.fetch_add(1, Relaxed);
            let guard = TaskGuard(node.clone());
            async move {
                std::future::pending::<()>().await;
                drop(guard);
            }
        };
        tokio::spawn(guarded());
        tokio::task::spawn_local(guarded());
        assert!(ALIVE.load(Relaxed) <= 4);
    });
    assert_holds(
        protocol.faults(&[FaultFamily::Crashes]).never("effects", |line| line.contains("effect")),
        20,
    );
    assert_eq!(ALIVE.load(Relaxed), 0);
    assert!(RESTARTS.load(Relaxed) > 0);
}

#[test]
fn a_cancelled_receiver_loses_no_message_and_links_report_their_start() {
    let protocol = running!(|node| {
        let peer = NodeId(1 - node.id().0);
        assert_eq!(node.recv_event().await, PeerEvent::LinkUp(peer));
        let other = node.clone();
        let cancelled = tokio::spawn(async move { tokio::time::timeout(TICK, other.recv()).await });
        assert!(cancelled.await?.is_err());
        sleep(Duration::from_secs(1)).await;
        (0..5).for_each(|number| node.send(peer, number));
        for number in 0..5 {
            assert_eq!(node.recv().await, (peer, number));
        }
    });
    assert_holds(protocol.ordered_links().faults(&[]), 4);
}

#[test]
fn unread_messages_are_bounded() {
    let flood = running!(|node| {
        if node.id() != NodeId(0) {
            return Ok(());
        }
        (0..=65_536).for_each(|number| node.send(node.id(), number));
        sleep(TICK).await;
        node.send(node.id(), 0);
        for number in (0..65_536).chain([0]) {
            assert_eq!(node.recv().await.1, number);
        }
    });
    assert_holds(flood.faults(&[]).full_stack_percent(0), 1);
}

#[test]
fn the_sum_of_a_tokio_log_survives_crashes() {
    let workload = ClientWorkload::counter(|amount| amount, || 0, |sum: &u64| Returned::Value(Some(*sum)));
    let protocol = adder::adder().clients(2, workload.operations(40));
    assert_eq!(violations(&protocol, 15).next().map(|violation| violation.what), None);
}

#[test]
fn the_digests_of_tokio_nodes_are_compared() {
    struct DigestOfId(NodeId);
    impl TokioProcess for DigestOfId {
        type Message = ();
        type Request = ();
        type Response = ();

        async fn run(&self, _: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
            Ok(())
        }

        fn state_digest(&self) -> Option<u64> {
            Some(self.0.0.into())
        }
    }
    let protocol = Protocol::without_clients("digests", 2, |config| TokioNode::new(DigestOfId(config.node)));
    let what = violation_of(&protocol.faults(&[]), "state digests agree");
    assert!(what.contains("n0 has the digest 0, and n1 has 1"), "{what}");
}

#[test]
fn an_error_of_the_function_and_a_panic_of_a_task_fail_the_seed() {
    let what = violation_of(&running!(|_| { "x".parse::<u8>()? }), "panic");
    assert!(what.contains("`TokioProcess::run` has failed: invalid digit"), "{what}");
    let protocol = running!(|_| { tokio::spawn(async { panic!("in a task") }) });
    assert!(violation_of(&protocol, "panic").contains("in a task"));
    let twice = running!(|node| { (node.open_log::<u8, ()>().await, node.open_log::<u8, ()>().await) });
    assert!(violation_of(&twice, "panic").contains("`open_log` was called twice"));
}

#[test]
fn sockets_and_threads_name_the_host_even_if_their_errors_are_ignored() {
    let socket = running!(|_| { tokio::spawn(tokio::net::UdpSocket::bind("127.0.0.1:0")) });
    let thread = running!(|_| { tokio::task::spawn_blocking(|| std::process::abort()) });
    let caught = running!(|_| { _ = std::panic::catch_unwind(|| tokio::task::spawn_blocking(|| ())) });
    let nested = running!(|_| { tokio::runtime::Handle::current().block_on(async {}) });
    for (protocol, cause) in
        [(socket, "sockets"), (thread, "threads"), (caught, "threads"), (nested, "runtime")]
    {
        let what = violation_of(&protocol.allow_caught_panics(), "panic");
        assert!(what.contains(cause) && what.contains("seedfast-host"), "{what}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_refusal_names_its_caller() {
    #[inline(never)]
    fn compute_in_thread() {
        std::hint::black_box(tokio::task::spawn_blocking(|| ()));
    }
    let protocol = running!(|_| { tokio::spawn(async { compute_in_thread() }) });
    let text = command(protocol, "replay cases", "0", 1);
    let callers = text.split_once("called from ").expect(&text).1;
    // A build with debug information has the file instead of the function.
    let first = callers.split_whitespace().next().unwrap();
    assert!(first.ends_with("compute_in_thread") || first.contains("simulation/tokio_node.rs"), "{text}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_socket_is_refused_before_it_exists() {
    let protocol = running!(|_| { assert!(std::net::UdpSocket::bind("127.0.0.1:0").is_err()) });
    assert!(violation_of(&protocol, "panic").contains("seedfast-host"));
}

#[test]
#[cfg(target_os = "linux")]
#[expect(clippy::disallowed_methods, reason = "the test is about threads")]
fn a_node_is_dropped_on_the_thread_that_has_run_it() {
    static DROPS_ON_OWNER: AtomicI64 = AtomicI64::new(0);
    static DROPS_ELSEWHERE: AtomicI64 = AtomicI64::new(0);
    struct ThreadGuard(std::thread::ThreadId);
    impl Drop for ThreadGuard {
        fn drop(&mut self) {
            let is_owner = self.0 == std::thread::current().id();
            let drops = if is_owner { &DROPS_ON_OWNER } else { &DROPS_ELSEWHERE };
            drops.fetch_add(1, Relaxed);
        }
    }
    let protocol = running!(|_| {
        let guard = ThreadGuard(std::thread::current().id());
        tokio::task::spawn_local(async move { (std::future::pending::<()>().await, guard) })
    });
    // The first seed runs on the worker, and the second on a thread of its own.
    command(protocol.faults(&[]), "run --jobs 1 --seeds", "0..3", 0);
    assert!(DROPS_ON_OWNER.load(Relaxed) >= 4);
    assert_eq!(DROPS_ELSEWHERE.load(Relaxed), 0);
}

#[test]
#[cfg(target_os = "linux")]
fn only_a_node_that_reads_the_clock_of_std_itself_gets_a_note() {
    let report = |protocol: AsyncCases| command(protocol.faults(&[]), "run --jobs 1 --seeds", "0..3", 0);
    let plain = report(running!(|_| { sleep(TICK).await }));
    assert!(!plain.contains("may not replay"), "{plain}");
    async fn read_clock() {
        sleep(TICK).await;
        _ = std::time::UNIX_EPOCH.elapsed();
    }
    for reader in [running!(|_| { read_clock().await }), running!(|_| { tokio::spawn(read_clock()) })] {
        assert!(report(reader).contains("clocks of std: n"));
    }
}

#[test]
fn a_mismatch_recommends_the_flag_of_tokio() {
    static RUNS: AtomicI64 = AtomicI64::new(0);
    let protocol = running!(|node| { node.log(RUNS.fetch_add(1, Relaxed)) });
    assert!(command(protocol, "replay --check cases", "0", 3).contains("`--cfg tokio_unstable`"));
}

#[test]
#[should_panic(expected = "give it at least 1 ms")]
fn a_tick_of_zero_is_refused() {
    _ = TokioNode::new(adder::TokioAdder).tick(Duration::ZERO);
}

#[test]
fn the_guide_shows_compiled_code() {
    let guide = include_str!("../../../docs/protocols/tokio.md");
    // The example `tickets` checks the last section.
    let (guide, _) = guide.split_once("## Async code without Tokio").expect("the guide has the section");
    let counter =
        include_str!("../../../crates/protocol-core/src/tokio_node/log.rs").replace("///         ", "");
    let echo = include_str!("../../../crates/protocol-core/src/tokio_node/net/mod.rs")
        .replace("//! ", "")
        .replace("//!", "");
    let sources = [include_str!("../../../examples/tokio/src/bin/chitchat/main.rs"), &counter, &echo];
    for block in guide.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        assert!(sources.iter().any(|source| source.contains(block)), "{block}");
    }
    assert!(guide.contains(include_str!("../../../examples/tokio/.cargo/config.toml")));
}
