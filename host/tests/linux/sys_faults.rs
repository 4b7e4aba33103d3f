//! What faults can lead to. No real machine is crashed: each case names an outcome, whether Linux allows it, and the
//! source that says so. The simulator agrees if it reaches an allowed outcome in some seed, and a forbidden one in none.
//!
//! ALICE is Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014. Ferrite is Bornholt et al., "Specifying
//! and Checking File System Crash-Consistency Models", ASPLOS 2016.

use crate::sys_support::{self as support, O_DSYNC, from_now, pause_for};
use seedfast_host::prelude::*;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::Instant;

const SEEDS_TO_REACH: u64 = 2_000;
const SEEDS_TO_EXCLUDE: u64 = 200;
const OUTCOME: &str = "outcome ";
const PAGE: usize = 4096;

pub struct Litmus {
    pub name: &'static str,
    cluster: fn() -> Cluster,
    outcome: &'static str,
    is_allowed: bool,
    source: &'static str,
}

const fn allowed(
    name: &'static str,
    cluster: fn() -> Cluster,
    outcome: &'static str,
    source: &'static str,
) -> Litmus {
    Litmus { name, cluster, outcome, is_allowed: true, source }
}

const fn forbidden(
    name: &'static str,
    cluster: fn() -> Cluster,
    outcome: &'static str,
    source: &'static str,
) -> Litmus {
    Litmus { name, cluster, outcome, is_allowed: false, source }
}

pub const CASES: &[Litmus] = &[
    allowed("replace_by_truncation", || power(rewrite), "f=", "ext4(5), auto_da_alloc: a zero-length file"),
    allowed("truncate_and_append", || power(truncate_and_append), "f=o", "ALICE: calls persist one by one"),
    allowed("replace_by_rename", || power(rename_unsynced), "f=", "Ferrite: replace via rename"),
    forbidden("replace_by_synced_rename", || power(rename_synced), "f=", "fsync(2)"),
    allowed("append_of_zeros", || power(append), "f=oo00", "ALICE: size before data"),
    allowed("append_of_garbage", || power(append), "f=oo??", "ext4(5), data=writeback: old data in files"),
    allowed("append_out_of_order", || power(append), "f=oo0n", "ALICE: appended blocks are reordered"),
    allowed("overwrite_out_of_order", || power(overwrite), "f=on", "Ferrite: blocks of a file are reordered"),
    allowed(
        "names_out_of_order",
        || power_loss(two_names, &["a", "b"]),
        "a=gone b=",
        "ALICE: btrfs reorders directory operations",
    ),
    allowed(
        "synchronous_write",
        || power(synchronous_write),
        "f=on",
        "open(2): O_DSYNC covers its own write",
    ),
    forbidden("file_with_sync_flag", || power_loss(flagged_file, &["f", "b"]), "f=oo b=", "chattr(1): S"),
    forbidden(
        "directory_with_sync_flag",
        || power_loss(flagged_directory, &["a", "b"]),
        "a=gone b=",
        "chattr(1): D",
    ),
    forbidden("allocated_space", || disk_errors(allocated_space), "ENOSPC", "posix_fallocate(3)"),
    forbidden("error_for_each_open", || disk_errors(two_opens), "EIO 0", "fsync(2): EIO, since Linux 4.13"),
    forbidden("space_is_reused", space_is_reused, "still taken", "unlink(2): the space is made available"),
    forbidden("wall_clock_deadline", clock_steps, "before the deadline", "clock_nanosleep(2)"),
    forbidden("address_of_another_host", foreign_address, "bound", "bind(2): EADDRNOTAVAIL"),
    allowed("keep_alive", keep_alive, "noticed", "tcp(7), SO_KEEPALIVE"),
    forbidden(
        "silence_of_a_minute",
        silence,
        "TimedOut within a minute",
        "tcp(7), tcp_retries2: 13 to 30 minutes",
    ),
];

fn sync(path: &str) -> Result<()> {
    File::open(path)?.sync_all()
}

/// Describes each page of a file: old, new, zeros, torn between them, or something that was never written.
fn describe(name: &str) -> String {
    let page = |bytes: &[u8]| match bytes[0] {
        _ if !bytes.iter().all(|byte| b"on\0".contains(byte)) => '?',
        first if bytes.iter().any(|byte| *byte != first) => '~',
        0 => '0',
        first => first.into(),
    };
    format!(
        "{name}={}",
        fs::read(name).map_or("gone".into(), |bytes| bytes.chunks(PAGE).map(page).collect::<String>())
    )
}

fn under(family: FaultFamily) -> Cluster {
    Cluster::new().faults([family]).warm_up(Duration::from_secs(1))
}

/// Changes a durable file `f` of two old pages before the faults begin, and describes what a power loss leaves.
fn power_loss(change: fn() -> Result<()>, names: &'static [&str]) -> Cluster {
    let main = move || {
        if fs::exists("/data/changed")? {
            println!("{OUTCOME}{}", names.iter().map(|name| describe(name)).collect::<Vec<_>>().join(" "));
            return Ok(());
        }
        File::create("/data/changed").and(sync("/data"))?;
        change()
    };
    under(FaultFamily::PowerLosses).programs("case", 1, main).file("f", [b'o'; 2 * PAGE])
}

fn power(change: fn() -> Result<()>) -> Cluster {
    power_loss(change, &["f"])
}

fn new_pages(count: usize) -> Vec<u8> {
    vec![b'n'; count * PAGE]
}

fn set_flags(name: &str, flags: u32) -> Result<()> {
    // SAFETY: the request reads one integer.
    assert_eq!(unsafe { libc::ioctl(File::open(name)?.as_raw_fd(), libc::FS_IOC_SETFLAGS, &flags) }, 0);
    Ok(())
}

fn flagged_file() -> Result<()> {
    const FS_SYNC_FL: u32 = 0x8;
    set_flags("f", FS_SYNC_FL)?;
    overwrite()?;
    fs::write("b", "")
}

fn flagged_directory() -> Result<()> {
    const FS_DIRSYNC_FL: u32 = 0x1_0000;
    set_flags(".", FS_DIRSYNC_FL)?;
    two_names()
}

fn rewrite() -> Result<()> {
    fs::write("f", new_pages(2))
}

fn truncate_and_append() -> Result<()> {
    let mut file = File::options().append(true).open("f")?;
    file.set_len(PAGE as u64)?;
    file.write_all(&new_pages(2))
}

fn rename_unsynced() -> Result<()> {
    fs::write("new", new_pages(2))?;
    fs::rename("new", "f")
}

fn rename_synced() -> Result<()> {
    fs::write("new", new_pages(2))?;
    sync("new")?;
    fs::rename("new", "f")
}

fn append() -> Result<()> {
    File::options().append(true).open("f")?.write_all(&new_pages(2))
}

fn overwrite() -> Result<()> {
    let file = File::options().write(true).open("f")?;
    file.write_all_at(&new_pages(1), 0)?;
    pause_for(10);
    file.write_all_at(&new_pages(1), PAGE as u64)
}

fn two_names() -> Result<()> {
    File::create("a")?;
    File::create("b").map(drop)
}

fn synchronous_write() -> Result<()> {
    File::options().write(true).open("f")?.write_all_at(&new_pages(1), 0)?;
    File::options().write(true).custom_flags(O_DSYNC).open("f")?.write_all_at(&new_pages(1), PAGE as u64)
}

fn disk_errors(main: fn() -> Result<()>) -> Cluster {
    under(FaultFamily::DiskErrors).programs("case", 1, main)
}

fn error_of(result: Result<()>) -> String {
    support::error_name(result.err().and_then(|error| error.raw_os_error()).unwrap_or(0))
}

fn allocated_space() -> Result<()> {
    let file = File::create("f")?;
    // SAFETY: the file is open.
    assert_eq!(unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, 50 * PAGE as i64) }, 0);
    file.sync_all()?;
    for page in 0..50 {
        pause_for(200);
        if let Err(error) = file.write_all_at(&new_pages(1), page * PAGE as u64) {
            println!("{OUTCOME}{}", error_of(Err(error)));
            break;
        }
    }
    Ok(())
}

fn two_opens() -> Result<()> {
    fs::write("f", new_pages(1))?;
    let (first, second) = (File::options().write(true).open("f")?, File::options().write(true).open("f")?);
    for _ in 0..50 {
        pause_for(200);
        first.write_all_at(b"n", 0)?;
        if error_of(first.sync_all()) == "EIO" {
            println!("{OUTCOME}EIO {}", error_of(second.sync_all()));
        }
    }
    Ok(())
}

fn space_is_reused() -> Cluster {
    // SAFETY: the path is terminated, and zeros are a valid structure.
    let free = || unsafe {
        let mut about: libc::statvfs = std::mem::zeroed();
        libc::statvfs(c".".as_ptr(), &mut about);
        about.f_bavail
    };
    Cluster::new().faults([]).clients("case", 1, move || -> Result<()> {
        let before = free();
        fs::write("f", new_pages(16)).and(fs::remove_file("f")).and(sync("."))?;
        println!("{OUTCOME}{}", if free() + 16 <= before { "still taken" } else { "free again" });
        Ok(())
    })
}

fn clock_steps() -> Cluster {
    // SAFETY: the deadline outlasts the call.
    under(FaultFamily::Clocks).programs("case", 1, || unsafe {
        for _ in 0..12 {
            let deadline = from_now(libc::CLOCK_REALTIME, 1000);
            libc::clock_nanosleep(libc::CLOCK_REALTIME, libc::TIMER_ABSTIME, &deadline, std::ptr::null_mut());
            if from_now(libc::CLOCK_REALTIME, 0).tv_sec + 2 < deadline.tv_sec {
                println!("{OUTCOME}before the deadline");
            }
        }
    })
}

fn foreign_address() -> Cluster {
    let client = || println!("{OUTCOME}{}", TcpListener::bind("server:7001").map_or("refused", |_| "bound"));
    Cluster::new().faults([]).programs("server", 1, echo_server).clients("case", 1, client)
}

fn echo_server() -> Result<()> {
    for stream in TcpListener::bind("127.0.0.1:7000")?.incoming() {
        let (mut stream, mut byte) = (stream?, [0]);
        while stream.read_exact(&mut byte).and_then(|()| stream.write_all(&byte)).is_ok() {}
    }
    Ok(())
}

fn exchange(mut stream: &TcpStream) -> Result<()> {
    stream.write_all(b"x")?;
    stream.read_exact(&mut [0])
}

fn keep_alive() -> Cluster {
    let client = || {
        let Ok(mut stream) = TcpStream::connect("server:7000") else { return };
        // SAFETY: the options are integers.
        unsafe {
            support::set(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
            for name in [libc::TCP_KEEPIDLE, libc::TCP_KEEPINTVL, libc::TCP_KEEPCNT] {
                support::set(stream.as_raw_fd(), libc::IPPROTO_TCP, name, 2);
            }
        }
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        // Only a connection that was healthy when it fell silent counts.
        let began = Instant::now();
        if exchange(&stream).is_ok() {
            let is_noticed =
                stream.read(&mut [0]).is_err_and(|error| error.kind() != std::io::ErrorKind::WouldBlock);
            if began.elapsed() > Duration::from_secs(1) {
                println!("{OUTCOME}{}", if is_noticed { "noticed" } else { "not noticed" });
            }
        }
    };
    under(FaultFamily::PowerLosses).programs("server", 1, echo_server).clients("case", 1, client)
}

fn silence() -> Cluster {
    let client = || {
        let Ok(stream) = TcpStream::connect("server:7000") else { return };
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        for _ in 0..30 {
            pause_for(5000);
            match exchange(&stream).map_err(|error| error.kind()) {
                Ok(()) => {}
                Err(kind) => return println!("{OUTCOME}{kind:?} within a minute"),
            }
        }
    };
    let cluster = under(FaultFamily::Partitions).faults_for(Duration::from_secs(200));
    cluster.settle(Duration::from_secs(300)).programs("server", 1, echo_server).clients("case", 1, client)
}

impl Litmus {
    pub fn check(&self) -> std::result::Result<(), String> {
        let (cluster, mut seen) = ((self.cluster)(), BTreeMap::new());
        for seed in 0..if self.is_allowed { SEEDS_TO_REACH } else { SEEDS_TO_EXCLUDE } {
            let (lines, broken) = crate::sys_runner::simulate(&cluster, seed);
            if let Some(violation) = broken {
                return Err(format!("seed {seed}: {violation:?}"));
            }
            for outcome in lines.iter().filter_map(|line| line.strip_prefix(OUTCOME)) {
                *seen.entry(outcome.to_owned()).or_insert(0) += 1;
            }
            if seen.contains_key(self.outcome) {
                break;
            }
        }
        if seen.contains_key(self.outcome) == self.is_allowed {
            return Ok(());
        }
        let verdict = if self.is_allowed { "never occurs" } else { "must not occur" };
        Err(format!("`{}` {verdict} ({}); seen: {seen:?}", self.outcome, self.source))
    }
}
