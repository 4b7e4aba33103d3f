//! Threads, statics, clocks, randomness and signals.

use super::*;
use seedfast_sim::Loss;
use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::time::{Instant, SystemTime};

fn race() {
    let (sender, receiver) = mpsc::channel();
    for number in 0..4 {
        let sender = sender.clone();
        std::thread::spawn(move || sender.send(number));
    }
    drop(sender);
    let address = Box::into_raw(Box::new(0)) as usize;
    println!("{:?}", receiver.iter().collect::<Vec<_>>());
    println!("{:?} {address:x} {:?}", HashSet::from([1, 2, 3, 4, 5]), SystemTime::now());
}

#[test]
fn the_seed_decides_the_order_of_threads_and_everything_else() {
    let cluster = calm().clients("race", 2, race);
    let runs: Vec<Ran> = (0..30).map(|seed| run(&cluster, seed)).collect();
    assert!(runs.iter().map(|ran| ran.printed()[0]).collect::<BTreeSet<_>>().len() > 8);
    // Another cluster has another job, whose process has run nothing before.
    for seed in (0..30).step_by(7) {
        assert_eq!(run(&calm().clients("race", 2, race), seed).hash, runs[seed as usize].hash);
    }
}

#[test]
fn statics_arguments_and_variables_belong_to_one_start_of_one_node() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    fn main() {
        let arguments: Vec<_> = std::env::args().collect();
        println!("{} {arguments:?} {}", STARTS.fetch_add(1, SeqCst), std::env::var("PEER").unwrap());
        assert!(std::env::var("CARGO").is_err());
        sleep(60_000);
    }
    STARTS.store(7, SeqCst);
    let cluster = calm().programs("a", 2, main).args(["--id={instance}"]).env("PEER", "{host}:80");
    let first = r#"0 ["a", "--id=0"] a-0:80"#;
    let ran = run_with(&cluster, 1, &[(500, crash(Loss::Process, Some(0)))]);
    assert_eq!(ran.printed(), [first, r#"0 ["a", "--id=1"] a-1:80"#, first]);
}

#[test]
fn thread_locals_start_fresh_and_are_destroyed() {
    struct Noisy(u32);
    impl Drop for Noisy {
        fn drop(&mut self) {
            println!("dropped {}", self.0);
        }
    }
    thread_local!(static LOCAL: std::cell::RefCell<Noisy> = const { std::cell::RefCell::new(Noisy(10)) });
    let ran = alone(|| {
        for number in 1..3 {
            std::thread::spawn(move || LOCAL.with_borrow_mut(|local| local.0 += number)).join().unwrap();
        }
    });
    assert_eq!(ran.printed(), ["dropped 11", "dropped 12"]);
}

#[test]
fn timeouts_and_polling_loops_take_simulated_time() {
    let ran = alone(|| {
        let start = Instant::now();
        let (lock, signal) = (Mutex::new(()), Condvar::new());
        assert!(signal.wait_timeout(lock.lock().unwrap(), Duration::from_secs(30)).unwrap().1.timed_out());
        while start.elapsed() < Duration::from_millis(30_100) {}
        let is_set = Arc::new(AtomicBool::new(false));
        let shared = is_set.clone();
        std::thread::spawn(move || (sleep(900), shared.store(true, SeqCst)));
        while !is_set.load(SeqCst) {
            std::thread::yield_now();
        }
        println!("{}", start.elapsed().as_millis() / 100);
    });
    assert_eq!(ran.printed(), ["310"]);
}

#[test]
fn the_wall_clock_jumps_and_a_paused_program_oversleeps() {
    fn main() {
        let (wall, monotonic) = (SystemTime::now(), Instant::now());
        sleep(1_000);
        println!("{} {}", wall.elapsed().unwrap_err().duration().as_secs(), monotonic.elapsed().as_secs());
    }
    let step = Fault::Step { target: NODE_0, by: -10_000 * MILLI as i64 };
    let pause = Fault::Pause { target: NODE_0, lasts: 3_000 * MILLI, sampled: false };
    assert_eq!(run_with(&calm().programs("a", 1, main), 1, &[(200, step), (500, pause)]).printed(), ["6 3"]);
}

#[test]
fn a_signal_without_a_handler_ends_a_server_which_then_restarts() {
    let terminate = to_program(seedfast_sim::ProgramFault::Terminate);
    let ran = run_with(&calm().programs("a", 1, || sleep(60_000)), 1, &[(500, terminate)]);
    let expected = ["started", "received signal 15", "killed by signal 15", "started"];
    assert_eq!(ran.lines, expected.map(|line| format!("[seedfast] {line}")));
}

#[test]
fn threads_outside_of_a_cluster_have_the_real_machine() {
    assert!(std::fs::metadata("Cargo.toml").is_ok() && std::env::var("CARGO").is_ok());
    assert!(std::process::Command::new("true").status().unwrap().success());
}
