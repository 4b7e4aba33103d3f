//! `explore` for programs: a crash at every call that changes a file.

use super::*;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;

fn sync(path: &str) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn server(main: fn() -> io::Result<()>) -> Cluster {
    Cluster::new().programs("store", 1, main)
}

/// Returns the report of an exploration that must fail, after its bundle has failed too.
#[track_caller]
fn failure(cluster: Cluster, bound: &str) -> String {
    let (cluster, out) = (Box::leak(Box::new(cluster)), tempfile::tempdir().unwrap());
    let arguments = ["explore", "cluster", "-j", "1", "-k", bound, "--out", out.path().to_str().unwrap()];
    let (code, report) = command_line(cluster, &arguments);
    assert_eq!(code, 1, "{report}");
    let bundle = report.lines().find_map(|line| line.strip_prefix("  its bundle   ")).unwrap();
    for bundle in [bundle, &bundle.replace(".repro", "-shrunk.repro")] {
        assert_eq!(command_line(cluster, &["replay", bundle]).0, 1, "{report}");
    }
    report
}

/// Opens a store as redb does: a file that is not empty must have the magic number, which is written last.
fn open_with_magic(path: &str) -> io::Result<()> {
    let file = File::options().write(true).create(true).truncate(false).open(path)?;
    if file.metadata()?.len() == 0 {
        file.set_len(8192).and(file.write_all_at(b"magic", 0)).and(file.sync_all())?;
    }
    if fs::read(path)?.starts_with(b"magic") { Ok(()) } else { Err(io::Error::other("wrong magic number")) }
}

#[test]
fn one_deviation_finds_a_creation_that_is_not_atomic() {
    let report = failure(server(|| open_with_magic("db")), "1");
    assert!(
        report.contains("wrong magic number") && report.contains("is killed at its crash point 3"),
        "{report}"
    );
    // As fjall does: the marker of a complete store follows a file that must be new.
    let with_marker = || match fs::exists("version")? {
        true => Ok(()),
        false => File::create_new("journal").and_then(|_| fs::write("version", "3")),
    };
    assert!(failure(server(with_marker), "1").contains("AlreadyExists"));
}

#[test]
fn an_atomic_creation_holds() {
    let main = || {
        if !fs::exists("db")? {
            File::create("new").and(open_with_magic("new")).and(fs::rename("new", "db")).and(sync("."))?;
        }
        open_with_magic("db")
    };
    // Three kinds of crashes, at four changes, two syncs and the end of the faults.
    seedfast::check(server(main)).jobs(1).explore(1).expect_schedules(1 + 3 * 7).run();
}

#[test]
fn a_power_loss_follows_the_last_change() {
    let main = || match fs::exists("/data/started")? {
        true => Ok(()),
        false => {
            fs::write("log", "entry").and(sync(".")).and(fs::create_dir("/data/started")).and(sync("/data"))
        }
    };
    let cluster = server(main).audit_disk(|| assert_eq!(fs::read("log").unwrap(), b"entry"));
    let report = failure(cluster, "1");
    assert!(
        report.contains("the file was not synced")
            && report.contains("all unsynced writes at its crash point 6"),
        "{report}"
    );
}

#[test]
fn a_crash_in_a_recovery_takes_two_deviations() {
    let main = || {
        assert!(!fs::exists("repairing")?);
        if fs::exists("open")? {
            File::create("repairing").and(fs::remove_file("repairing"))?;
        }
        File::create("open").and(fs::remove_file("open"))
    };
    seedfast::check(server(main)).jobs(1).explore(1).run();
    assert!(failure(server(main), "2").contains("and every one with up to 1"));
}
