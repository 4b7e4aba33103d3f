//! The write-back of old data, the size of a disk, the limit on data, and where damage strikes.
#![expect(unsafe_code, reason = "the standard library has neither `statvfs` nor `mmap`")]

use super::*;
use seedfast_sim::{Loss, NoTrace, Outcome, Place, Target};
use std::collections::BTreeSet;
use std::ffi::CStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;

const PAGE: usize = 4096;
const MIB: u64 = 1 << 20;

fn lasting(file_system: FileSystem) -> Cluster {
    calm().durable_boot(false).file_system(file_system).faults_for(Duration::from_secs(700))
}

fn outcome(cluster: &Cluster) -> Outcome {
    cluster.executor().unwrap().execute(RunRequest::whole(1, &cluster.plan(1)), &mut NoTrace).unwrap().outcome
}

/// Returns what a power loss can leave of the file `f`, some seconds after a change and a crash of the process.
fn left_after(file_system: FileSystem, seconds: u64, change: fn() -> io::Result<()>) -> Vec<String> {
    let main = move || {
        if !fs::exists("/data/changed")? {
            return File::create("/data/changed").and(File::open("/data")?.sync_all()).and(change());
        }
        println!("{}", fs::read_to_string("f").unwrap_or("gone".into()));
        Ok(())
    };
    let cluster = lasting(file_system).programs("a", 1, main).file("f", "old");
    let faults = [
        (seconds * 1_000 - 2_000, crash(Loss::Process, Some(0))),
        (seconds * 1_000, crash(Loss::Power, Some(0))),
    ];
    let left = (0..20).map(|seed| run_with(&cluster, seed, &faults).printed()[1].to_owned());
    BTreeSet::from_iter(left).into_iter().collect()
}

fn overwrite() -> io::Result<()> {
    File::options().write(true).open("f")?.write_all(b"new")
}

fn store_to_mapping() -> io::Result<()> {
    let file = File::options().read(true).write(true).open("f")?;
    // SAFETY: the mapping replaces nothing, and the file has three bytes.
    unsafe {
        let mapping =
            libc::mmap(std::ptr::null_mut(), 3, libc::PROT_WRITE, libc::MAP_SHARED, file.as_raw_fd(), 0);
        mapping.cast::<[u8; 3]>().write_volatile(*b"new");
    }
    sleep(999_000);
    Ok(())
}

#[test]
fn data_is_durable_when_it_has_expired_and_the_journal_is_committed() {
    for change in [overwrite, store_to_mapping] {
        for (file_system, seconds) in [(FileSystem::Ext4, 41), (FileSystem::Xfs, 66), (FileSystem::Btrfs, 66)]
        {
            assert_eq!(left_after(file_system, seconds - 7, change), ["new", "old"]);
            assert_eq!(left_after(file_system, seconds, change), ["new"]);
        }
        assert_eq!(left_after(FileSystem::Posix, 600, change), ["new", "old"]);
    }
}

#[test]
fn names_and_truncations_are_durable_with_the_next_commit() {
    for (file_system, seconds) in [(FileSystem::Ext4, 6), (FileSystem::Xfs, 31), (FileSystem::Btrfs, 31)] {
        assert_eq!(left_after(file_system, seconds - 2, || fs::remove_file("f")), ["gone", "old"]);
        assert_eq!(left_after(file_system, seconds, || fs::remove_file("f")), ["gone"]);
        assert_eq!(left_after(file_system, seconds, || fs::write("f", "")), [""]);
    }
    assert_eq!(left_after(FileSystem::Ext4, 11, || fs::write("g", "new").and(fs::rename("g", "f"))), ["new"]);
}

#[test]
fn a_failed_write_back_is_reported_once_by_a_later_sync_of_its_file() {
    let main = || {
        overwrite().unwrap();
        sleep(60_000);
        println!("{:?}", [".", "f", "f"].map(|path| File::open(path).unwrap().sync_all().is_ok()));
    };
    let cluster = lasting(FileSystem::Ext4).programs("a", 1, main).file("f", "old");
    let fault = Fault::FailSync { target: NODE_0, device: 0 };
    assert_eq!(run_with(&cluster, 1, &[(100, fault)]).printed(), ["[true, false, true]"]);
}

#[test]
fn the_flusher_of_an_idle_node_stops() {
    let events = |seconds| {
        let cluster = lasting(FileSystem::Xfs).faults_for(Duration::from_secs(seconds));
        outcome(&cluster.programs("a", 1, store_to_mapping).file("f", "old")).events
    };
    assert_eq!(events(100), events(900));
}

fn status(path: &CStr) -> libc::statvfs {
    // SAFETY: the path is terminated, and zeros are a valid structure.
    unsafe {
        let mut status = std::mem::zeroed();
        assert_eq!(libc::statvfs(path.as_ptr(), &mut status), 0);
        status
    }
}

fn is_full<T>(result: io::Result<T>) -> bool {
    result.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull)
}

#[test]
fn a_disk_is_full_exactly_when_statvfs_reports_that() {
    fn main() -> io::Result<()> {
        let empty = status(c".");
        let mut file = File::create("/tmp/f")?;
        file.set_len(1 << 40)?;
        println!("{} {}", empty.f_blocks * empty.f_frsize, file.write(&vec![1; 3 << 20])?);
        assert!(status(c".").f_bavail == 0 && is_full(file.write(b"x")) && is_full(fs::create_dir("d")));
        file.write_all_at(b"overwritten", 0)?;
        fs::write("/dev/shm/f", "elsewhere")?;
        assert_eq!(status(c"/dev/shm").f_bavail + 1, status(c"/dev/shm").f_blocks);
        fs::remove_file("/tmp/f")?;
        assert_eq!(status(c".").f_bavail, 0);
        drop(file);
        assert_eq!(status(c".").f_bavail, empty.f_blocks);
        let files = (0..999).find(|number| is_full(File::create(number.to_string())));
        assert_eq!((files, status(c".").f_ffree), (Some(empty.f_ffree), 0));
        Ok(())
    }
    let cluster =
        calm().clients("a", 1, main).program_disk_size(2 * MIB).after_heal("b", main).disk_size(MIB);
    assert_eq!(run(&cluster, 1).printed(), ["2097152 2097152", "1048576 1048576"]);
}

#[test]
fn statvfs_reports_a_fault_that_fills_the_disk_until_its_end_or_the_heal() {
    let main = || {
        for millis in [0, 1_000, 1_000, 1_000, 8_000] {
            sleep(millis);
            let has_space = status(c".").f_bavail > 0;
            assert_eq!(has_space, !is_full(fs::write("f", "x")));
            fs::write("/dev/shm/f", "x").unwrap();
            println!("{has_space}");
        }
    };
    let full = |millis| Fault::DiskFull { target: NODE_0, device: 0, lasts: millis * MILLI };
    let ran = run_with(&calm().programs("a", 1, main), 1, &[(500, full(1_000)), (2_500, full(99_000))]);
    assert_eq!(ran.printed(), ["true", "false", "true", "false", "true"]);
}

#[test]
fn a_disk_has_to_hold_its_initial_files() {
    let cluster = calm().disk_size(MIB).programs("a", 1, || ()).file("f", vec![1; 2 << 20]);
    let refusal = cluster.scene(&cluster.plan(1), 1).err().unwrap();
    assert_eq!(refusal, "the disk of `a` is too small: raise `disk_size` to at least 2048KiB");
}

#[test]
fn endless_writing_names_the_node_and_the_setting() {
    fn fill(mut file: File) {
        while file.write_all(&[1; 16 * PAGE]).is_ok() {}
    }
    let cases: [(fn(), &str); 5] = [
        (|| fill(File::create("f").unwrap()), "data in files"),
        (|| fill(File::create("/dev/shm/f").unwrap()), "data in files"),
        // SAFETY: the name is terminated, and the descriptor has no other owner.
        (|| fill(unsafe { File::from_raw_fd(libc::memfd_create(c"f".as_ptr(), 0)) }), "data in files"),
        (|| while File::create("f").and(fs::remove_file("f")).is_ok() {}, "inodes and names"),
        (|| while fs::write("f", [1; 16 * PAGE]).is_ok() {}, "has written"),
    ];
    for (main, what) in cases {
        let failure = run(&calm().max_file_data(MIB).programs("a", 1, main), 1).failure();
        assert!(failure.starts_with("file data limit: a-0: "), "{failure}");
        assert!(failure.contains(what) && failure.contains("`max_file_data`"), "{failure}");
    }
}

#[test]
fn removed_files_are_not_kept_without_bound() {
    let churn = || {
        fs::remove_file("f")?;
        (0..100).try_for_each(|_| fs::write("g", vec![0; 4 << 20]).and(fs::remove_file("g")))
    };
    let main = move || if fs::exists("f")? { churn().map(|()| println!("removed")) } else { Ok(()) };
    let cluster = calm().programs("a", 1, main).file("f", "old");
    for seed in 0..3 {
        assert_eq!(run_with(&cluster, seed, &[(5_000, crash(Loss::Power, Some(0)))]).printed(), ["removed"]);
    }
}

#[test]
fn a_node_changes_only_its_own_copy_of_a_large_file() {
    let main = || {
        let own = seedfast_host::instance() as usize * PAGE + 1;
        File::options().write(true).open("f")?.write_all_at(&[0], own as u64)?;
        sleep(100);
        let changed = fs::read("f")?.into_iter().enumerate().filter(|(at, byte)| *byte != (at % 251) as u8);
        assert_eq!(Vec::from_iter(changed), [(own, 0)]);
        fs::metadata("f").map(|file| println!("{}", file.len()))
    };
    let contents = Vec::from_iter((0..200_000).map(|at| (at % 251) as u8));
    let cluster = calm().clients("a", 2, main).file("f", contents).boot_once();
    (0..2).for_each(|seed| assert_eq!(run(&cluster, seed).printed(), ["200000"; 2]));
}

#[test]
fn a_trace_depends_on_synced_data_without_holding_it() {
    let [one, other] =
        [1, 2].map(|byte| {
            outcome(&calm().clients("a", 1, move || {
                fs::write("f", vec![byte; 1 << 20]).and(File::open("f")?.sync_all())
            }))
        });
    assert!(one.trace_bytes < 10_000 && one.trace_hash != other.trace_hash, "{}", one.trace_bytes);
}

/// Aims damage at all instances of up to three servers, and returns the hosts that it strikes.
fn damaged(instances: &[u8], cluster: Cluster) -> Vec<String> {
    let main = || {
        sleep(500);
        if fs::read("f").unwrap() != [1; PAGE] {
            println!("{}", std::env::var("HOSTNAME").unwrap());
        }
    };
    let add =
        |cluster: Cluster, (count, name): (&u8, _)| cluster.programs(name, *count, main).file("f", [1; PAGE]);
    let cluster =
        instances.iter().zip(["a", "b", "c"]).fold(cluster, add).clients("client", 6, || sleep(900));
    let rot =
        |node| (200, Fault::Rot { target: Target::Node(node), device: 0, place: Place::Drawn(1), bits: 1 });
    let ran = run_with(&cluster, 1, &Vec::from_iter((0..instances.iter().sum()).map(rot)));
    BTreeSet::from_iter(ran.printed()).into_iter().map(str::to_owned).collect()
}

#[test]
fn damage_keeps_to_a_minority_of_each_server() {
    assert_eq!(damaged(&[3], calm()), ["a-0"]);
    assert_eq!(damaged(&[3], calm().boot_once()), ["a-0"]);
    assert_eq!(damaged(&[1, 4, 5], calm()), ["b-0", "c-0", "c-1"]);
    assert_eq!(damaged(&[2, 2, 1], calm()), ["a-0"]);
    assert!(damaged(&[1], calm()).is_empty());
}
