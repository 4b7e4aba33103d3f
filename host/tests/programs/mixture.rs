//! Correct programs that mix threads, children, signals, timers and rings hold under pauses and preemption.

use super::*;
use std::process::Command;

fn disturbed() -> Cluster {
    let cluster = Cluster::new().faults([FaultFamily::Pauses, FaultFamily::SlowDisks]).with_preemption();
    cluster.warm_up(Duration::from_millis(1)).faults_for(Duration::from_millis(300))
}

#[test]
fn a_correct_program_holds_under_pauses_and_preemption() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("mixture");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/mixture.c");
    assert!(
        Command::new("cc").args(["-O1", "-pthread", source, "-o"]).arg(&program).status().unwrap().success()
    );
    for seed in 0..6 {
        // The run on Linux shows that the program's checks are right.
        let native = Command::new(&program).arg(seed.to_string()).current_dir(&directory).output().unwrap();
        assert_eq!(native.stdout, b"done\n", "seed {seed} on Linux: {native:?}");
        let cluster = disturbed()
            .machine_path_at(&program, "/opt/mixture")
            .executables("server", 1, "/opt/mixture")
            .args([seed.to_string()]);
        assert_eq!(run(&cluster, seed).printed(), ["done"], "seed {seed}");
    }
}

#[test]
fn the_threads_of_a_function_wait_while_others_spawn_children() {
    fn main() {
        let spawner = |path: Option<&'static str>| {
            std::thread::spawn(move || {
                for _ in 0..5 {
                    // With another `PATH` the standard library forks, and otherwise it shares the memory.
                    let output =
                        Command::new("echo").arg("child").envs(path.map(|path| ("PATH", path))).output();
                    assert_eq!(output.unwrap().stdout, b"child\n");
                }
            })
        };
        let spawners = [None, None, Some("/bin")].map(spawner);
        let waiter = std::thread::spawn(move || {
            while !spawners.iter().all(|spawner| spawner.is_finished()) {
                std::thread::park_timeout(Duration::from_micros(100));
                std::thread::sleep(Duration::from_micros(100));
            }
        });
        waiter.join().unwrap();
        println!("done");
    }
    let cluster = disturbed().programs("server", 1, main);
    for seed in 0..20 {
        assert_eq!(run(&cluster, seed).printed(), ["done"], "seed {seed}");
    }
}
