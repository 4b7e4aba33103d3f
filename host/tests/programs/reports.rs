//! The report of a failing test leads to the line of the cause, and deadlocks and leaks are judged.

use super::*;
use seedfast_sim::explanation::ExplanationRequest;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, RwLock, mpsc};
use std::thread::spawn;

/// Returns the place of the line that ends with this comment.
fn line_of(comment: &str) -> String {
    let index = include_str!("reports.rs").lines().position(|line| line.ends_with(&format!("// {comment}")));
    format!("reports.rs:{}", index.expect("a line has the comment") + 1)
}

/// Asserts that for each list of parts, one line has them all.
#[track_caller]
pub(super) fn assert_lines(text: &str, expected: &[&[&str]]) {
    println!("{text}");
    for parts in expected {
        assert!(
            text.lines().any(|line| parts.iter().all(|part| line.contains(part))),
            "no line has {parts:?}"
        );
    }
}

fn report(check: seedfast::Check) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| check.jobs(1).run())).expect_err("the bug is found");
    let text = *panic.downcast::<String>().expect("the report is text");
    assert!(
        text.lines().count() <= 58 && !text.contains("unreliable") && !text.contains("end-of-burst"),
        "{text}"
    );
    text
}

pub(super) fn unshrunk(cluster: Cluster) -> String {
    report(seedfast::check(cluster).shrink_for(Duration::ZERO))
}

fn store() {
    if let Ok(state) = fs::read("/data/state") {
        assert_eq!(state, b"ready"); // reads the state
    }
    fs::write("/data/new", "ready").unwrap();
    fs::rename("/data/new", "/data/state").unwrap(); // renames without a sync
    File::open("/data").unwrap().sync_all().unwrap();
    println!("stored at the level {:?}", std::env::var("RUST_LOG"));
    sleep(100_000); // idles
}

fn stores() -> Cluster {
    Cluster::new().faults([FaultFamily::PowerLosses]).programs("store", 1, store)
}

#[test]
fn a_lost_file_is_shown_with_its_rename_and_the_backtrace() {
    assert_lines(
        &report(seedfast::check(stores()).shrink_for(std::time::Duration::from_secs(600))),
        &[
            &["the shrunk run follows"],
            &["store-0 loses power"],
            &["rename /data/new to /data/state", &line_of("renames without a sync")],
            &["power loss: /data/state"],
            &[&format!("{}  ", line_of("reads the state")), "store"],
        ],
    );
}

fn opposite_orders() {
    static ACCOUNTS: Mutex<()> = Mutex::new(());
    let index = RwLock::new(());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _index = index.read();
            sleep(5);
            let _accounts = ACCOUNTS.lock(); // second mutex
        });
        let _accounts = ACCOUNTS.lock();
        sleep(5);
        let _index = index.write(); // second write
    });
}

fn beside_a_client(server: fn()) -> Cluster {
    calm().programs("server", 1, server).clients("client", 1, || sleep(500))
}

#[test]
fn a_deadlock_is_judged_although_the_client_succeeds() {
    assert_lines(
        &unshrunk(beside_a_client(opposite_orders)),
        &[
            &["deadlock  server-0: threads main, #1"],
            &["thread #1 waits", &line_of("second mutex"), "thread main took"],
            &["thread main waits", &line_of("second write"), "thread #1 took"],
        ],
    );
    let twice = beside_a_client(|| {
        let lock = Box::new(Mutex::new(()));
        let _guards = (lock.lock(), lock.lock());
    });
    let joins = beside_a_client(|| {
        static LOCK: Mutex<()> = Mutex::new(());
        let _guard = LOCK.lock();
        spawn(|| drop(LOCK.lock())).join().unwrap();
    });
    for seed in 0..2 {
        assert_eq!(
            run(&twice, seed).failure(),
            "deadlock: server-0: thread main waits for a lock that it holds"
        );
        assert!(run(&joins, seed).failure().starts_with("deadlock"));
    }
}

fn idle_pools() {
    let _senders = [0, 1, 7].map(|jobs| {
        let (sender, receiver) = mpsc::channel();
        for receiver in std::iter::repeat_n(Arc::new(Mutex::new(receiver)), 3) {
            let next = move || receiver.lock().unwrap().recv().ok();
            spawn(|| std::iter::from_fn(next).for_each(sleep));
        }
        (0..jobs).for_each(|job| sender.send(job).unwrap());
        sender
    });
    drop(Condvar::new().wait_while(Mutex::new(()).lock().unwrap(), |()| true));
}

#[test]
fn idle_pools_are_no_deadlock_and_their_diagnosis_has_the_same_trace() {
    let cluster = Cluster::new().programs("pools", 1, idle_pools).max_threads(10).max_memory(1 << 20);
    for seed in 0..30 {
        let ran = run(&cluster, seed);
        assert_eq!(ran.broken, None);
        if seed < 3 {
            let plan = cluster.plan(seed);
            let request = ExplanationRequest::of(RunRequest::whole(seed, &plan));
            let explanation = cluster.executor().unwrap().explain(request, &mut seedfast_sim::NoTrace);
            assert_eq!(explanation.unwrap().unwrap().trace_hash, ran.hash);
        }
    }
}

fn peers(server: fn(TcpStream), client: fn(TcpStream)) -> Cluster {
    calm()
        .programs("server", 1, move || {
            TcpListener::bind("0.0.0.0:80").unwrap().incoming().flatten().for_each(server)
        })
        .clients("client", 1, move || TcpStream::connect("server:80").into_iter().for_each(client))
        .faults_for(Duration::from_secs(1))
        .settle(Duration::from_secs(2))
}

#[test]
fn two_blocked_writes_are_named() {
    let flood = |mut stream: TcpStream| while stream.write_all(&[0; 1 << 16]).is_ok() {}; // floods
    let place = line_of("floods");
    assert_lines(
        &unshrunk(peers(flood, flood)),
        &[&["both peers wait to write"], &["server-0, ", &place], &["client-0, ", &place]],
    );
}

#[test]
fn a_half_open_connection_is_named() {
    let read = |mut stream: TcpStream| drop(stream.read(&mut [0])); // has no timeout
    let cluster = peers(|_stream| sleep(1_000), read).faults([FaultFamily::PowerLosses]);
    assert_lines(
        &unshrunk(cluster),
        &[&["peer is gone"], &["client-0: thread main waits in read", &line_of("has no timeout")]],
    );
}

#[test]
fn a_busy_loop_is_named() {
    let read = |mut stream: TcpStream| while stream.read(&mut [0]).unwrap() == 0 {}; // misses the end
    assert_lines(
        &unshrunk(peers(drop, read)),
        &[&["a busy loop", &line_of("misses the end")], &["repeats read", "returns 0"]],
    );
}

#[test]
fn a_leak_is_reported_with_its_line() {
    let leaks = || {
        beside_a_client(|| {
            for _ in 0..20 {
                std::mem::forget(File::open("/data")); // leaks descriptors
                spawn(|| sleep(100_000)); // leaks threads
                std::hint::black_box(vec![1u8; 100_000].leak()); // leaks bytes
                sleep(1);
            }
        })
    };
    assert_eq!(run(&leaks().max_descriptors(23).max_threads(21).max_memory(3 << 20), 0).broken, None);
    for (cluster, unit) in [
        (leaks().max_descriptors(22), "descriptors"),
        (leaks().max_threads(20), "threads"),
        (leaks().max_memory(1 << 20), "bytes"),
    ] {
        assert_lines(&unshrunk(cluster), &[&[unit, "originate", &line_of(&format!("leaks {unit}"))]]);
    }
}

#[test]
fn a_program_can_take_its_own_backtrace() {
    assert!(!alone(|| println!("{}", std::backtrace::Backtrace::force_capture())).printed().is_empty());
}

#[seedfast::test(seeds = 1)]
#[ignore = "other tests run it in a process of its own"]
fn subject() -> impl Scenario {
    stores().faults([]).env("KEY", std::process::id().to_string())
}

/// Runs `subject` with variables, and returns what it printed.
fn run_subject(variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--nocapture", "--exact", "reports::subject"]).envs(variables.iter().copied());
    let output = command.stdin(Stdio::null()).output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn a_replay_shows_the_state_at_a_time_and_passes_variables() {
    assert_lines(
        &run_subject(&[("SEEDFAST", "replay 0 --at 2s --verbose --kind level"), ("RUST_LOG", "debug")]),
        &[
            &["vector clock [store-0 "],
            &["thread main waits in sleep"],
            &[&line_of("idles")],
            &["file /data/state: 5 bytes"],
            &["Ok(\"debug\")"],
            &["RUST_LOG", "changed only what they logged"],
        ],
    );
}

#[test]
fn an_input_that_differs_between_processes_causes_a_warning() {
    run_subject(&[]);
    assert_lines(&run_subject(&[]), &[&["warning: the variable KEY of `store` was different"]]);
}

#[test]
fn gdb_stops_on_the_stack_of_the_program() {
    if Command::new("gdb").arg("--version").output().is_err() {
        return seedfast_testkit::skip::leave_out("gdb is not installed");
    }
    assert_lines(
        &run_subject(&[("SEEDFAST", "replay 0 --gdb --node 0 --at 1us")]),
        &[&["#0", "debugger_stop"], &["#", "reports.rs:"]],
    );
}

#[test]
fn a_cycle_of_locks_is_named_when_a_limit_ends_the_run() {
    fn main() {
        spawn(opposite_orders);
        sleep(5_000);
        (0..10).for_each(|_| drop(spawn(std::thread::park)));
        std::thread::park();
    }
    let cluster = calm().programs("pool", 1, main).max_threads(10);
    assert_lines(&unshrunk(cluster), &[&["thread limit"], &["a cycle of locks"]]);
}
