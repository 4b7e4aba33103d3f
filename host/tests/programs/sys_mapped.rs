//! Mapped files, locks and the initial tree across crashes. The suite `linux` compares the calls themselves.
#![expect(unsafe_code, reason = "files are mapped")]

use super::*;
use seedfast_sim::Loss;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::fd::AsRawFd;

const PAGE: usize = 4096;

/// Maps a durable file of three pages, and holds its lock.
fn map() -> &'static mut [u8] {
    let file = File::options().read(true).write(true).create(true).truncate(false).open("f").unwrap();
    file.try_lock().unwrap();
    file.set_len(3 * PAGE as u64).unwrap();
    // SAFETY: the mapping lies within the file, and is never removed.
    unsafe {
        libc::sync();
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let start =
            libc::mmap(std::ptr::null_mut(), 3 * PAGE, protection, libc::MAP_SHARED, file.as_raw_fd(), 0);
        std::slice::from_raw_parts_mut(start.cast(), 3 * PAGE)
    }
}

/// Prints the state of each page, then fills all and syncs the first.
fn fill_pages() {
    let bytes = map();
    let state = |page: &[u8]| match (page.contains(&0), page.contains(&1)) {
        (true, true) => "torn",
        (true, false) => "old",
        _ => "new",
    };
    println!("{}", bytes.chunks(PAGE).map(state).collect::<Vec<_>>().join(" "));
    bytes.fill(1);
    // SAFETY: the page is mapped.
    assert_eq!(unsafe { libc::msync(bytes.as_mut_ptr().cast(), PAGE, libc::MS_SYNC) }, 0);
    sleep(60_000);
}

/// Returns the last lines that a program prints in these seeds, after one crash.
fn after_crash(main: fn(), loss: Loss, seeds: u64) -> BTreeSet<String> {
    let cluster = calm().programs("store", 1, main);
    let last = |seed| run_with(&cluster, seed, &[(1_000, crash(loss, Some(MILLI)))]).printed()[1].to_owned();
    (0..seeds).map(last).collect()
}

#[test]
fn stores_survive_a_crash_of_the_program_and_its_lock_does_not() {
    assert_eq!(after_crash(fill_pages, Loss::Process, 5), ["new new new".into()].into());
}

#[test]
fn a_power_loss_loses_reorders_and_tears_only_stores_that_were_not_synced() {
    let states = after_crash(fill_pages, Loss::Power, 300);
    assert!(states.iter().all(|state| state.starts_with("new")), "{states:?}");
    for expected in ["new old old", "new new new", "new old new", "torn"] {
        assert!(states.iter().any(|state| state.contains(expected)), "{expected}: {states:?}");
    }
}

#[test]
fn no_store_survives_without_the_outputs_before_it() {
    let count = || {
        let bytes = map();
        println!("found {}", bytes[0]);
        for value in bytes[0]..200 {
            println!("stores {}", value + 1);
            bytes[0] = value + 1;
            sleep(50);
        }
    };
    let cluster = calm().programs("store", 1, count);
    let cut = Fault::Crash {
        target: NODE_0,
        loss: Loss::Process,
        cut: seedfast_sim::Cut::AfterOutput(0),
        restart_after: Some(MILLI),
    };
    for seed in 0..10 {
        let ran = run_with(&cluster, seed, &[(1_000, cut.clone())]);
        let lines = ran.printed();
        let found = lines.iter().rfind(|line| line.starts_with("found")).unwrap();
        assert!(lines.contains(&found.replace("found", "stores").as_str()), "{lines:?}");
    }
}

#[test]
fn shared_memory_lasts_until_a_power_loss() {
    let main = || {
        println!("{:?}", fs::read_to_string("/dev/shm/f").ok());
        fs::write("/dev/shm/f", "kept").unwrap();
        sleep(60_000);
    };
    assert_eq!(after_crash(main, Loss::Process, 2), ["Some(\"kept\")".into()].into());
    assert_eq!(after_crash(main, Loss::Power, 10), ["None".into()].into());
}

#[test]
fn a_test_adds_roots_and_replaces_system_files() {
    let main = || {
        println!("{}", fs::read_to_string("/etc/ssl/cert.pem").unwrap().matches("BEGIN").count());
        print!("{}", fs::read_to_string("/etc/hostname").unwrap());
        println!("{:?}", std::env::home_dir());
    };
    let cluster =
        calm().clients("shop", 1, main).env("HOME", "").file("/etc/passwd", "shop:x:1000:1000::/shop:\n");
    let cluster = cluster.root_certificate("-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----");
    assert_eq!(run(&cluster, 0).printed(), ["2", "shop-0", "Some(\"/shop\")"]);
}

#[test]
fn a_file_replaces_that_of_a_process() {
    let main = || {
        assert!(fs::read_dir("/proc").unwrap().count() > 2);
        for name in ["self/cgroup", "self/limits", "1/cgroup", "self/comm"] {
            println!("{}", fs::read_to_string(format!("/proc/{name}")).unwrap().trim());
        }
    };
    let cluster = calm().clients("shop", 1, main).file("/proc/self/cgroup", "a");
    let cluster = cluster.file("/proc/1000/limits", "b").file("/proc/1/cgroup", "c");
    assert_eq!(run(&cluster, 0).printed(), ["a", "b", "c", "shop"]);
}

#[test]
fn every_file_of_the_initial_tree_can_be_read() {
    fn visit(directory: &std::path::Path) {
        for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
            match entry.file_type().unwrap() {
                // Process 1 belongs to root, and the program has neither locks nor children.
                _ if ["/proc/1", "locks", "children"].iter().any(|end| entry.path().ends_with(end)) => {}
                kind if kind.is_dir() => visit(&entry.path()),
                kind if kind.is_file() => assert!(!fs::read(entry.path()).unwrap().is_empty()),
                _ => assert!(entry.path().exists(), "{entry:?}"),
            }
            println!("{}", entry.path().display());
        }
    }
    assert!(alone(|| visit("/".as_ref())).printed().contains(&"/proc/1000/task/1000/status"));
}
