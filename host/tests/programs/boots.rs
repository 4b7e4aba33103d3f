//! Clusters that boot once, and continue a copy of the booted world with each seed.

use super::*;
use seedfast_sim::explanation::ExplanationRequest;
use std::io::Write;
use std::sync::Mutex;

/// Both servers count in their memory, and the shell in a file too, so that any state that a run left behind would show.
fn counters() -> Cluster {
    fn serve() {
        let listener = std::net::TcpListener::bind("0.0.0.0:80").unwrap();
        for (count, stream) in listener.incoming().flatten().enumerate() {
            std::thread::spawn(move || writeln!(&stream, "count {count}"));
        }
    }
    let ticks =
        "echo booted $SRANDOM; while sleep 0.3; do echo $((++n)) >> log; echo $(< log) $SRANDOM; done";
    let servers =
        Cluster::new().programs("web", 1, serve).executables("shell", 1, "bash").args(["-c", ticks]);
    let cluster = servers
        .client_executables("a", 1, "bash")
        .args(["-c", "echo size $SIZE; sleep 1; cat < /dev/tcp/web/80"]);
    let second = Duration::from_secs(1);
    cluster.number("SIZE", 1..=1_000_000).warm_up(second).faults_for(second).boot_once()
}

#[test]
fn each_seed_continues_the_same_boot_and_replays_alone() {
    let cluster = counters();
    let runs: Vec<Ran> = (0..6).map(|seed| run(&cluster, seed)).collect();
    assert!(runs.iter().any(|ran| ran.lines.iter().filter(|line| line.starts_with("booted")).count() > 1));
    for (ran, seed) in runs.iter().zip(0..).skip(1) {
        let plan = cluster.plan(seed);
        assert_eq!(ran.printed()[..4], runs[0].printed()[..4]);
        assert_ne!(ran.printed(), runs[0].printed());
        assert!(ran.lines.contains(&format!("size {}", plan.workload[&"SIZE".into()])));
    }
    assert_eq!(run(&counters(), 5).hash, runs[5].hash);
}

#[test]
fn a_run_from_the_checkpoint_has_the_trace_of_a_diagnostic_replay_from_the_beginning() {
    let cluster = counters();
    let (executor, plan) = (cluster.executor().unwrap(), cluster.plan(3));
    let [mut continued, mut whole] = [Memory::default(), Memory::default()];
    run(&cluster, 2);
    executor.execute(RunRequest::whole(3, &plan), &mut continued).unwrap();
    executor.explain(ExplanationRequest::of(RunRequest::whole(3, &plan)), &mut whole).unwrap();
    assert!(continued.0 == whole.0);
}

#[test]
fn a_deadlock_after_the_boot_is_found() {
    fn main() {
        let lock = Mutex::new(());
        let _held = lock.lock();
        sleep(500);
        drop(lock.lock());
    }
    assert!(run(&calm().programs("a", 1, main).boot_once(), 1).failure().starts_with("deadlock: a-0"));
}

#[test]
fn a_failure_of_the_boot_is_the_verdict_of_every_seed() {
    let cluster = calm().programs("a", 1, || assert_eq!(seedfast_host::instance(), 1)).boot_once();
    (0..2).for_each(|seed| assert!(run(&cluster, seed).failure().starts_with("panic: a-0")));
}

#[test]
fn the_boot_that_measures_the_warm_up_serves_the_seeds_of_all_threads() {
    // A new job of another test would end this cluster's job while none of its threads exists.
    const ALONE: &str = "RUNS_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test.arg("the_boot_that_measures").env(ALONE, "").output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
    let log = tempfile::NamedTempFile::new().unwrap();
    let path = log.path().to_owned();
    let counter = move || {
        let path = path.clone();
        move |seen: seedfast_sim::Seen<'_>| {
            if seen.bytes == b"listening" {
                std::fs::File::options().append(true).open(&path).unwrap().write_all(b".").unwrap();
            }
            Ok(())
        }
    };
    let cluster = calm().executables("db", 1, "sh").args(["-c", "sleep 4; echo listening; sleep 100"]);
    let cluster = cluster.ready_on_line("listening").client_executables("a", 1, "true");
    let cluster = cluster.observer(counter).boot_once();
    let cluster = std::thread::spawn(|| cluster.warm_up_until_ready()).join().unwrap().unwrap();
    for seed in 0..2 {
        std::thread::scope(|scope| _ = scope.spawn(|| run(&cluster, seed)));
    }
    let (executor, plan) = (cluster.executor().unwrap(), cluster.plan(3));
    let [mut continued, mut whole] = [Memory::default(), Memory::default()];
    let outcome = executor.execute(RunRequest::whole(3, &plan), &mut continued).unwrap().outcome;
    assert_eq!(outcome.sim_nanos / (100 * MILLI), 50, "the client runs after 1.25 times the boot");
    assert_eq!(std::fs::read(&log).unwrap(), b".");
    executor.explain(ExplanationRequest::of(RunRequest::whole(3, &plan)), &mut whole).unwrap();
    assert!(continued.0 == whole.0);
}

#[test]
fn a_seed_that_overwrites_or_removes_the_files_of_the_boot_leaves_them_to_the_next() {
    let script = "cd /dev/shm; echo one >a; echo two >b; sleep 1; cat a b; echo new 1<>a; rm b; echo new >c; cat a; sleep 99";
    let cluster = calm().executables("db", 1, "sh").args(["-c", script]).boot_once();
    for seed in 0..2 {
        assert_eq!(run(&cluster, seed).printed(), ["one", "two", "new"]);
    }
}
