//! What is durable without a sync: the files of the first boot in most seeds, and the caches of runtimes.

use super::*;
use seedfast_sim::Loss;
use std::fs;

/// Writes its identity at its first start without a sync, and prints it at a later one.
fn server() {
    match fs::read_to_string("/data/id") {
        Ok(id) => println!("found {id}"),
        Err(_) => fs::write("/data/id", "7").unwrap(),
    }
    sleep(99_000);
}

/// Counts the seeds of 100 in which the program prints this line after a power loss.
fn seeds_with(cluster: &Cluster, line: &str) -> usize {
    let power_loss = [(500, crash(Loss::Power, Some(0)))];
    (0..100).filter(|seed| run_with(cluster, *seed, &power_loss).printed().contains(&line)).count()
}

#[test]
fn most_seeds_keep_the_files_of_the_boot_unless_the_test_decides() {
    let cluster = || calm().programs("a", 1, server);
    assert!((70..97).contains(&seeds_with(&cluster(), "found 7")));
    assert!((70..97).contains(&seeds_with(&cluster().boot_once(), "found 7")));
    assert_eq!(seeds_with(&cluster().durable_boot(true), "found 7"), 100);
    assert!(seeds_with(&cluster().durable_boot(false), "found 7") < 50);
}

#[test]
fn a_write_in_the_first_turn_after_the_boot_is_not_durable() {
    fn main() {
        sleep(200);
        server();
    }
    assert!(seeds_with(&calm().durable_boot(true).programs("a", 1, main), "found 7") < 50);
}

#[test]
fn a_stored_plan_without_the_number_has_an_unsynced_boot() {
    let cluster = calm().programs("a", 1, server);
    let loses = |seed: &u64| {
        let mut plan = cluster.plan(*seed);
        plan.workload.remove(&"unsynced-boot".into()).unwrap();
        plan.schedule.faults.insert(0, Timed { at: 500 * MILLI, fault: crash(Loss::Power, Some(0)) });
        execute(&cluster, *seed, &plan).printed() != ["found 7"]
    };
    assert!((0..40).filter(loses).count() > 20);
}

#[test]
fn the_report_says_that_the_boot_was_not_durable() {
    let cluster = Cluster::new().faults([FaultFamily::PowerLosses]).programs("a", 1, || {
        assert_ne!(fs::read_to_string("/data/id").ok().as_deref(), Some(""));
        server();
    });
    let out = tempfile::tempdir().unwrap();
    let arguments = ["run", "--seeds", "0..200", "--no-shrink", "--out", out.path().to_str().unwrap()];
    let (code, report) = command_line(Box::leak(Box::new(cluster)), &arguments);
    assert!(code == 1 && report.contains("first boot  its files were not durable yet"), "{report}");
}

#[test]
fn a_cache_of_a_runtime_is_whole_or_absent_after_a_power_loss() {
    let torn = |directory: &'static str, name: &'static str| {
        let main = move || {
            sleep(200);
            let path = format!("{directory}/{name}");
            match fs::read(&path) {
                Ok(bytes) => println!("{}", if bytes == [1; 9_000] { "whole" } else { "torn" }),
                Err(_) => {
                    fs::create_dir_all(directory).unwrap();
                    fs::write(format!("{path}.123"), [1; 9_000]).unwrap();
                    fs::rename(format!("{path}.123"), &path).unwrap();
                }
            }
            sleep(99_000);
        };
        seeds_with(&calm().programs("a", 1, main), "torn")
    };
    assert_eq!(torn("/srv/__pycache__", "app.cpython-311.pyc"), 0);
    assert_eq!(torn("/srv/prefix", "app.cpython-311.pyc"), 0);
    assert_eq!(torn("/tmp/node-compile-cache/v22", "0a1b"), 0);
    assert!(torn("/srv/state", "app.json") > 0);
}
