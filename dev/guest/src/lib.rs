//! The shipped server under Debian's kernel, in QEMU without KVM (`docs/internals/guest.md`).
//!
//! - `packages`, `image`: the kernel and the initial file system; `machine`: a running guest and its shell
//! - `disk`, `nbd`: disks that lose what was not flushed, by the simulator's crash model
//! - `replicas`: the server's processes in the guest; `writers`: its clients, and the check of their writes
//! - [`hardware()`]: RDMA, persistent memory and a block device; [`power()`]: power cuts
//! - [`file_systems()`]: the crash models of `seedfast-host` against real file systems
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

/// What only the tasks of this repository need. It may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::raft::run as raft;
}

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
