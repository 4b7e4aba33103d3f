//! What a run reports beside its trace.

use crate::kernel::settings::switches::CountingLoop;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Default)]
pub struct RunFindings {
    /// The files of the machine that were executed or mapped as code.
    pub executed: RefCell<BTreeSet<PathBuf>>,
    /// The `sometimes` assertions that programs have declared.
    pub declared: RefCell<BTreeSet<String>>,
    /// Whether a thread was interrupted at an arbitrary instruction, so that the process should not be used again.
    pub is_tainted: Cell<bool>,
    /// The locks of each node that a repetition of the run has to watch, to decide whether there is a deadlock.
    pub suspect_locks: RefCell<Vec<(usize, Vec<LockAddress>)>>,
    /// The loop that has ended the run as `spin`, if another thread might have ended it.
    pub counting_loop: Cell<Option<CountingLoop>>,
    /// Whether the time was up before the clients had succeeded.
    pub has_late_clients: Cell<bool>,
    /// Whether a process has continued a template.
    pub has_cached_start: Cell<bool>,
    /// Why the core file for a debugger could not be written.
    pub core_error: RefCell<Option<String>>,
    /// What power losses took that ext4 would have kept.
    pub losses_beyond_ext4: RefCell<Vec<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LockLayout {
    Mutex,
    ReadWrite,
    ParkingLot,
}

/// A lock in the memory of a program.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockAddress(pub(in crate::kernel) usize, pub(in crate::kernel) LockLayout);
