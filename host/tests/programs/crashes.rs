//! The crash models, crashes in starts, and the audit of a disk.

use super::*;
use seedfast_sim::Loss;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;

fn sync(path: &str) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the lengths that a power loss leaves of a file of 3 bytes after a change.
fn lengths(file_system: FileSystem, change: fn() -> io::Result<()>) -> Vec<u64> {
    let main = move || {
        if fs::exists("/data/changed")? {
            return fs::metadata("f").map(|file| println!("{}", file.len()));
        }
        File::create("/data/changed").and(sync("/data")).and(change())
    };
    let cluster = calm().file_system(file_system).programs("a", 1, main).file("f", "old");
    let left = |seed| run_with(&cluster, seed, &[(100, crash(Loss::Power, Some(0)))]).printed()[0].parse();
    (0..80).map(|seed| left(seed).unwrap()).collect::<BTreeSet<u64>>().into_iter().collect()
}

#[test]
fn a_file_has_a_length_that_it_once_had() {
    assert_eq!(
        lengths(FileSystem::Posix, || File::options().write(true).open("f")?.set_len(99_999)),
        [3, 99_999]
    );
    assert_eq!(lengths(FileSystem::Posix, || fs::write("f", [1; 5_000])), [0, 3, 4_096, 5_000]);
}

#[test]
fn only_ext4_keeps_the_length_of_a_file_that_replaces_another() {
    let replace = || fs::write("new", "newer").and(fs::rename("new", "f"));
    assert_eq!(lengths(FileSystem::Ext4, replace), [3, 5]);
    assert_eq!(lengths(FileSystem::Xfs, replace), [0, 3, 5]);
    assert_eq!(lengths(FileSystem::Btrfs, replace), [0, 3, 5]);
}

#[test]
fn a_failure_that_ext4_rules_out_names_the_missing_sync() {
    let failures = |syncs_file: bool| {
        let main = move || {
            if fs::exists("/data/started")? {
                return Ok(());
            }
            File::create("/data/started").and(sync("/data")).and(fs::write("log", "entry"))?;
            if syncs_file { sync("log") } else { Ok(()) }
        };
        let cluster = calm().programs("a", 1, main).audit_disk(|| assert!(fs::exists("log").unwrap()));
        let failure = |seed| run_with(&cluster, seed, &[(100, crash(Loss::Power, Some(0)))]).broken;
        (0..20).find_map(failure).unwrap().what
    };
    let what = failures(true);
    assert!(
        what.contains("FileSystem::Ext4") && what.contains("the directory /srv was not synced"),
        "{what}"
    );
    assert!(!failures(false).contains("Ext4"));
}

#[test]
fn the_default_faults_find_a_creation_that_is_not_atomic() {
    let store = |draft: &'static str, family| {
        Cluster::new().faults([family]).programs("a", 1, move || {
            if !fs::exists("store")? {
                fs::write(draft, "header").and(sync(draft)).and(fs::rename(draft, "store")).and(sync("."))?;
            }
            fs::read("store").map(|contents| assert_eq!(contents, b"header"))
        })
    };
    let fails = |cluster: Cluster| (0..100).any(|seed| run(&cluster, seed).broken.is_some());
    for family in [FaultFamily::Crashes, FaultFamily::PowerLosses] {
        assert!(fails(store("store", family)));
        assert!(!fails(store("draft", family)));
        assert!(!fails(store("store", family).warm_up(Duration::from_millis(100))));
    }
}

#[test]
fn a_crash_strikes_a_recovery_and_a_client_finds_its_server_after_the_warm_up() {
    let server = || {
        let _listener = std::net::TcpListener::bind("0.0.0.0:80")?;
        fs::write("f", "new").and(sync("f")).map(|()| sleep(99_000))
    };
    let client = || drop(std::net::TcpStream::connect("a:80").unwrap());
    let cluster = calm().programs("a", 1, server).audit_disk(|| println!("audit")).clients("b", 1, client);
    let faults = [
        (0, crash_in_write(Loss::Power, 2, false)),
        (500, crash_in_write(Loss::Process, 1, true)),
        (600, signal_fault(9)),
    ];
    for seed in 0..8 {
        let ran = run_with(&cluster, seed, &faults);
        assert_eq!(ran.printed(), ["audit"]);
        assert_eq!(ran.lines.iter().filter(|line| line.contains("killed by")).count(), 3, "{:#?}", ran.lines);
    }
}

#[test]
fn a_fault_of_a_program_that_is_written_as_a_command_is_refused() {
    use seedfast_sim::strike::{PlannedStrike, StrikeEffect};

    let cluster = calm().clients("a", 1, || sleep(1));
    for command in ["kill after 3", "power off after 3 in the next start", "signal 9"] {
        let alone = Fault::Control { target: NODE_0, command: command.into() };
        let group = Fault::Strike(PlannedStrike::new(0, StrikeEffect::Faults(vec![alone.clone()])));
        for fault in [alone, group] {
            let mut plan = cluster.plan(0);
            plan.schedule.faults.push(Timed { at: 0, fault });
            let refusal = cluster.scene(&plan, 0).err().unwrap();
            assert!(refusal.contains("write `Fault::Program`"), "{refusal}");
        }
    }
}
