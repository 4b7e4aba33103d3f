//! Small workloads on files, which run under a real kernel and in the crash models (`dev/guest/src/lib.rs`).
//!
//! `run DIRECTORY ROUND` runs all of them, `describe DIRECTORY` prints their states, and `check FILE_SYSTEM STATE..` prints
//! those of the states that the model does not leave after a power loss.

use seedfast_host::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{Cut, Fault, Loss, RunRequest, Target, Timed};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Error, Result};
use std::os::unix::fs::{FileExt, OpenOptionsExt};

const PAGE: usize = 4096;
/// The durable contents of the file `f` before each workload.
const OLD: [u8; 2 * PAGE] = [b'o'; 2 * PAGE];
/// The number of seeds within which the model has to leave a state.
const SEEDS: u64 = 3_000;

type FileWorkload = (&'static str, fn() -> Result<()>);

const WITH_SYNCS: &[FileWorkload] = &[
    ("synced-creation", || write("g", 0, 2).and(sync("g"))),
    ("synced-rename", || write("g", 0, 2).and(sync("g")).and(fs::rename("g", "f"))),
    ("synced-directory", || write("g", 0, 2).and(fs::rename("g", "f")).and(sync("."))),
    ("synced-neighbour", || write("g", 0, 1).and(write("f", 2, 1)).and(sync("f"))),
    ("synchronous-write", || {
        write("f", 0, 1).and(open("f", libc::O_DSYNC)?.write_all_at(&[b'n'; PAGE], PAGE as u64))
    }),
];
const WITHOUT_SYNCS: &[FileWorkload] = &[
    ("overwrite", || write("f", 0, 2)),
    ("append", || write("f", 2, 2)),
    ("rewrite", || fs::write("f", [b'n'; 2 * PAGE])),
    ("shorten-append", || open("f", 0)?.set_len(PAGE as u64).and(write("f", 1, 2))),
    ("shorten", || open("f", 0)?.set_len(5_000)),
    ("extend-write", || open("f", 0)?.set_len(4 * PAGE as u64).and(write("f", 2, 1))),
    ("rename", || write("g", 0, 2).and(fs::rename("g", "f"))),
    ("create-remove", || write("g", 0, 1).and(fs::remove_file("f"))),
];

fn open(name: &str, flags: i32) -> Result<File> {
    File::options().write(true).create(true).truncate(false).custom_flags(flags).open(name)
}

fn write(name: &str, page: usize, pages: usize) -> Result<()> {
    open(name, 0)?.write_all_at(&vec![b'n'; pages * PAGE], (page * PAGE) as u64)
}

fn sync(name: &str) -> Result<()> {
    File::open(name)?.sync_all()
}

/// Prints the length of each file, and for each page whether it is old, new, zeros, a mixture (`~`) or foreign (`?`).
fn describe(workload: &str) {
    let page = |bytes: &[u8]| match b"on\0".iter().find(|byte| [**byte; PAGE].starts_with(bytes)) {
        Some(0) => '0',
        Some(byte) => char::from(*byte),
        None if bytes.iter().all(|byte| b"on\0".contains(byte)) => '~',
        None => '?',
    };
    let [f, g] = ["f", "g"].map(|name| match fs::read(name) {
        Ok(bytes) => format!("{}:{}", bytes.len(), String::from_iter(bytes.chunks(PAGE).map(page))),
        Err(why) => format!("{:?}", why.kind()),
    });
    println!("{workload} f={f} g={g}");
}

fn check(file_system: FileSystem, (name, workload): FileWorkload, states: &[&str]) {
    let main = move || {
        if fs::exists("/data/started")? {
            describe(name);
            return Ok(());
        }
        File::create("/data/started").and(sync("/data")).and(workload())
    };
    let cluster = Cluster::new().faults([]).file_system(file_system).programs("case", 1, main).file("f", OLD);
    let mut missing: BTreeSet<&str> =
        states.iter().copied().filter(|state| state.split(' ').next() == Some(name)).collect();
    for seed in 0..SEEDS {
        if missing.is_empty() {
            return;
        }
        let (mut plan, mut trace) = (cluster.plan(seed), Memory::default());
        let fault = Fault::Crash {
            target: Target::Node(0),
            loss: Loss::Power,
            cut: Cut::Now,
            restart_after: Some(0),
        };
        plan.schedule.faults.insert(0, Timed { at: 1_000_000_000, fault });
        let executor = cluster.executor().expect("a cluster has one");
        executor.execute(RunRequest::whole(seed, &plan), &mut trace).expect("the plan is valid");
        for event in TraceReader::new(&trace.0).expect("it is a trace").flatten() {
            if let EventKind::Observe { bytes, .. } = event.what {
                missing.retain(|state| state.as_bytes() != bytes);
            }
        }
    }
    missing.iter().for_each(|state| println!("{state}"));
}

fn main() -> Result<()> {
    let (arguments, mut all) =
        (Vec::from_iter(std::env::args().skip(1)), [WITH_SYNCS, WITHOUT_SYNCS].concat());
    let enter = |directory: &str, name: &str| std::env::set_current_dir(format!("{directory}/{name}"));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["run", directory, round] => {
            for (name, _) in &all {
                fs::create_dir_all(format!("{directory}/{name}"))?;
                fs::write(format!("{directory}/{name}/f"), OLD)?;
            }
            std::process::Command::new("sync").status()?;
            // A sync also commits changes of the workloads before it, so the order varies.
            let (round, count) = (round.parse::<usize>().map_err(Error::other)?, all.len());
            all[..WITH_SYNCS.len()].rotate_left(round % WITH_SYNCS.len());
            all.rotate_left(round % 2 * round % count);
            all.iter().try_for_each(|(name, workload)| enter(directory, name).and_then(|()| workload()))
        }
        ["describe", directory] => {
            all.iter().try_for_each(|(name, _)| enter(directory, name).map(|()| describe(name)))
        }
        ["check", name, ref states @ ..] => {
            let models = [FileSystem::Posix, FileSystem::Ext4, FileSystem::Xfs, FileSystem::Btrfs];
            let model = models.into_iter().find(|model| format!("{model:?}").eq_ignore_ascii_case(name));
            let model = model.ok_or_else(|| Error::other("use posix, ext4, xfs or btrfs"))?;
            all.into_iter().for_each(|workload| check(model, workload, states));
            Ok(())
        }
        _ => Err(Error::other(
            "use `run DIRECTORY ROUND`, `describe DIRECTORY` or `check FILE_SYSTEM STATE..`",
        )),
    }
}
