//! The shipped server under Debian's kernel, in QEMU without KVM.
//!
//! - `packages`, `image`: the kernel and the initial file system; `machine`: a running guest and its shell
//! - `disk`, `nbd`: disks that lose what was not flushed, by the simulator's crash model
//! - `replicas`: the server's processes in the guest; `writers`: its clients, and the check of their writes
//! - [`hardware()`]: RDMA, persistent memory and a block device; [`power()`]: power cuts
//! - [`file_systems()`]: the crash models of `seedfast-host` against real file systems
//!
//! These tasks test what needs special devices or a real power loss. They need Debian on x86-64.
//!
//! # `guest`
//!
//! `cargo xtask guest` runs three replicas over soft-RoCE, on a block device and on emulated persistent memory. Writes
//! have to survive a killed leader, also with one-sided accepts. It also runs a mixed cluster of RDMA and TCP, the
//! example Raft, and the runtimes' conformance suite.
//!
//! # `power`
//!
//! `cargo xtask power --cuts 100` cuts the power of three replicas on ext4. Each unflushed sector then gets its durable
//! value or any value written since. Half of the boots use forced unit access. Each draws a runtime, unless
//! `SEEDFAST_RUNTIME` names one. Half of the cuts fall into writes, and the others into starts, `format`, `restore` and
//! changes of the members. Some wait for a forced or short write that becomes durable before an earlier long one. After
//! each:
//!
//! - `verify` accepts all directories, and the replicas start and have equal digests.
//! - Every acknowledged write is there, once and in order.
//! - An interrupted `format` or `restore` has left a sound directory, or one that is refused and can be formatted
//!   again.
//!
//! Every row of the recovery table (`docs/internals/journal.md`) that a real cut reaches must also occur in the
//! scenario `torn-disk`. `--controls` checks that the test detects a disk that ignores flushes, and each missing sync
//! in the server, on io_uring or the named runtime.
//!
//! It does not cover cache flushes on persistent memory, sectors of 4 KiB or disk errors. Timing is real, so a seed
//! does not repeat a run.
//!
//! # `file-systems`
//!
//! `cargo xtask file-systems --cuts 12` cuts the power under ext4, XFS and btrfs. The crash models of files
//! (`docs/simulating/files.md`) have to produce every state that it sees. The converse is not checked. No page is
//! torn under btrfs, which would then not mount.
#![forbid(unsafe_code)]

mod disk;
mod file_systems;
mod hardware;
mod image;
mod machine;
mod nbd;
mod packages;
mod power;
mod raft;
mod replicas;
mod writers;

pub use file_systems::run as file_systems;
pub use hardware::run as hardware;
pub use packages::install;
pub use power::{PowerControl, PowerSettings, run as power};
pub use raft::run as raft;

use seedfast_torture::TortureError;
use std::process::{Command, Stdio};

/// Why work with a guest ended early.
#[derive(Debug)]
enum GuestStop {
    /// The power was cut, as planned.
    PowerOff,
    /// A check found a violation.
    Violation(String),
    /// This machine or the guest could not do what the check needs.
    Cannot(String),
}

type GuestResult<T = ()> = Result<T, GuestStop>;

impl From<std::io::Error> for GuestStop {
    fn from(why: std::io::Error) -> Self {
        GuestStop::Cannot(format!("the guest cannot be prepared: {why}"))
    }
}

impl From<GuestStop> for TortureError {
    fn from(stop: GuestStop) -> Self {
        match stop {
            GuestStop::PowerOff => unreachable!("the code that cuts the power handles that"),
            GuestStop::Violation(what) => TortureError::Failed(what),
            GuestStop::Cannot(why) => TortureError::Cannot(why),
        }
    }
}

/// Returns a violation unless `holds`.
fn require(holds: bool, what: impl FnOnce() -> String) -> GuestResult {
    if holds { Ok(()) } else { Err(GuestStop::Violation(what())) }
}

/// Runs a program of this machine, and returns its output.
fn output(command: &mut Command) -> GuestResult<Vec<u8>> {
    let program = command.get_program().to_string_lossy().into_owned();
    let ended = command.stdin(Stdio::null()).output();
    match ended.map_err(|why| GuestStop::Cannot(format!("`{program}` cannot be run: {why}")))? {
        ended if ended.status.success() => Ok(ended.stdout),
        ended => Err(GuestStop::Cannot(format!(
            "`{program}` failed: {}",
            String::from_utf8_lossy(&ended.stderr).trim()
        ))),
    }
}

fn text(command: &mut Command) -> GuestResult<String> {
    output(command).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}
