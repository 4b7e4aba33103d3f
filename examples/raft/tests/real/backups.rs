//! Backups of a cluster that takes writes: of real processes, and in seeds of the full stack.

use crate::nodes::{RealNodes, free_address};
use crate::{PATIENCE, RAFT, connect, increment, repeat_until};
use raft::StoreRequest::{AddNode, Get, Put, RemoveNode, Snapshot};
use raft::StoreResponse::{Done, Value, Written};
use raft::simulation::simulated;
use seedfast::prelude::*;
use seedfast::simulation::__private::{BackupCounts, with_backups};
use seedfast_node::launcher::{ChildProcess, POLL_INTERVAL, poll, run_to_success, signal};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

const BACKUPS: usize = 20;
const WRITERS: u64 = 16;

/// Ends the writers also if the test panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Restores a backup as a separate installation in `directory`, and starts it.
fn rehearse(directory: &Path, from: &str, ids: &[u8]) -> RealNodes {
    fs::create_dir(directory).unwrap();
    let mut nodes = RealNodes::unformatted(RAFT, directory, ids.iter().max().unwrap() + 1);
    nodes.cluster = nodes.list(ids);
    for node in ids {
        let restore =
            format!("restore {from} --id {node} --found drill --separate --cluster {}", nodes.cluster);
        run_to_success(&mut nodes.command(&restore)).unwrap();
        nodes.start(*node);
    }
    nodes
}

#[test]
fn every_backup_under_load_restores_with_the_writes_before_it() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    // The logs of such devices reuse their space all the time.
    let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB", "2MiB", "1MiB"]);
    let mut client = connect(&nodes);
    (0..WRITERS).for_each(|key| repeat_until(&mut client, Put(key, 0), Written));
    let acknowledged: Vec<_> = (0..WRITERS).map(|_| AtomicU64::new(0)).collect();
    let values = || acknowledged.iter().map(|value| value.load(Ordering::SeqCst)).collect::<Vec<_>>();
    let is_done = &AtomicBool::new(false);
    let mut bounds = Vec::new();
    thread::scope(|scope| {
        let _stop = StopOnDrop(is_done);
        for (key, last) in (0..).zip(&acknowledged) {
            let mut client = connect(&nodes);
            scope.spawn(move || {
                for value in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                    increment(&mut client, key, value);
                    last.store(value, Ordering::SeqCst);
                }
            });
        }
        let mut after = values();
        for number in 0..BACKUPS {
            let has_advanced = |now: &Vec<u64>| now.iter().zip(&after).all(|(now, after)| now > after);
            let before = poll(PATIENCE, POLL_INTERVAL, || Some(values()).filter(has_advanced)).unwrap();
            let _ = client.call(&Snapshot);
            let backup = format!("backup --cluster {} --timeout 60s --to backups/{number}", nodes.cluster);
            run_to_success(&mut nodes.command(&backup)).unwrap();
            after = values();
            bounds.push((before, after.clone()));
        }
    });
    drop(nodes);

    for (number, (before, after)) in bounds.into_iter().enumerate() {
        let drill = directory.path().join(format!("drill-{number}"));
        let nodes = rehearse(&drill, &format!("--from ../backups/{number}"), &[0, 1, 2]);
        let mut client = connect(&nodes);
        for (key, (before, after)) in (0..).zip(before.into_iter().zip(after)) {
            let found = client.call(&Get(key));
            let is_of_its_time =
                matches!(found, Ok(Value(Some(value))) if (before..=after + 1).contains(&value));
            assert!(is_of_its_time, "key {key} of backup {number} has {found:?}, not {before} to {after}");
        }
        let status = format!("status --cluster {}", nodes.cluster);
        let are_ready = poll(PATIENCE, POLL_INTERVAL, || run_to_success(&mut nodes.command(&status)).ok());
        assert!(are_ready.is_some(), "a node of backup {number} takes no part");
    }
}

#[test]
fn a_backup_has_the_present_members_and_one_of_its_directories_founds_a_cluster() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"; 2]);
    let mut client = connect(&nodes);
    repeat_until(&mut client, Put(1, 5), Written);
    nodes.join(3, free_address());
    repeat_until(&mut client, AddNode(NodeId(3)), Done);
    repeat_until(&mut client, RemoveNode(NodeId(0)), Done);
    repeat_until(&mut client, Put(2, 6), Written);
    nodes.kill(&[0]);
    let backup = format!("backup --cluster {} --timeout 60s --to backup", nodes.cluster);
    run_to_success(&mut nodes.command(&backup)).unwrap();
    assert!(!directory.path().join("backup/node-0").exists());

    let whole = format!("restore --from-one backup --id 0 --cluster {} --found x --separate", nodes.cluster);
    let refusal = run_to_success(&mut nodes.command(&whole)).unwrap_err().to_string();
    assert!(refusal.contains("such as backup/node-1"), "{refusal}");

    let sources =
        [("--from ../backup", &[1, 3][..]), ("--accept-loss --from-one ../backup/node-1", &[0, 1, 2])];
    for (from, ids) in sources {
        let restored = rehearse(&directory.path().join(format!("drill-{}", ids.len())), from, ids);
        let mut client = connect(&restored);
        assert_eq!([1, 2].map(|key| client.call(&Get(key))), [5, 6].map(|value| Ok(Value(Some(value)))));
        repeat_until(&mut client, Put(3, 7), Written);
    }
}

#[test]
fn a_stopped_command_delays_no_write_and_a_change_of_members_voids_the_backup() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB", "1MiB", "64MiB"]);
    let mut client = connect(&nodes);
    repeat_until(&mut client, Put(1, 5), Written);
    let log = directory.path().join("backup.log");
    let backup = format!("backup --cluster {} --timeout 60s --to backup", nodes.cluster);
    let mut command = ChildProcess::spawn(&mut nodes.command(&backup), &log).unwrap();
    let journal = directory.path().join("backup.unfinished/node-0/journal");
    poll(PATIENCE, Duration::ZERO, || journal.exists().then_some(())).unwrap();
    signal(&command, "STOP").unwrap();
    assert!(journal.exists(), "the backup has ended too early");
    repeat_until(&mut client, RemoveNode(NodeId(0)), Done);
    repeat_until(&mut client, Put(1, 6), Written);
    signal(&command, "CONT").unwrap();
    assert_eq!(command.wait_for(PATIENCE).unwrap().code(), Some(3));
    assert!(fs::read_to_string(log).unwrap().contains("the members have changed"));
    assert!(!journal.exists() && !directory.path().join("backup").exists());
}

#[test]
fn each_backup_that_a_seed_completes_is_of_one_instant() {
    let counts = Arc::new(BackupCounts::default());
    let protocol =
        simulated(raft::protocol()).faults(FaultFamily::DEFAULT.as_slice()).full_stack_percent(100);
    seedfast::check(with_backups(protocol, counts.clone())).seeds(12).run();
    let BackupCounts { whole, void, spilled } = &*counts;
    assert!([whole, void, spilled].iter().all(|count| count.load(Ordering::Relaxed) > 0), "{counts:?}");
}
